/** A simulated process. Its events only happen while it is alive. */
export interface SimProcess {
  readonly name: string;
  /** The process that contains it, for a thread. It ends with this process. */
  readonly parent: SimProcess | undefined;
  isAlive: boolean;
  /** The process is paused until this time, as if stopped by a signal. Its events happen afterwards. */
  pausedUntilMs: number;
  /** The part of a core that it gets; undefined = calls cost no time. */
  coreShare?: number | undefined;
  /** Like a pause, but without its threads. */
  busyUntilMs?: number;
  /** Factor for its delays. */
  slowness: number;
  /** Difference between its clock and virtual time. */
  clockOffsetMs: number;
}

interface Event {
  readonly atMs: number;
  readonly sequence: number;
  /** Returns the process at the time of the event. Without one, the event is skipped. */
  readonly owner: () => SimProcess | undefined;
  readonly label: string;
  readonly run: () => void;
  isCancelled: boolean;
}

/** Virtual time and all future events. */
export interface Schedule {
  nowMs(): number;
  /** Returns the process whose event is running. */
  current(): SimProcess;
  /** Calls `run` for `process` after `delayMs`. Returns a function that cancels this. */
  after(process: SimProcess, delayMs: number, label: string, run: () => void): () => void;
  /** The same, but calls `owner` for the process when the time has come. */
  arrive(owner: () => SimProcess | undefined, delayMs: number, label: string, run: () => void): void;
  /** Runs the next event and its immediate effects. Returns its label, or undefined if no event is left. */
  next(): Promise<string | undefined>;
  /** Returns a checksum of all events so far, including their order. */
  digest(): number;
  /** Adds a text to the checksum. */
  note(text: string): void;
}

/** The owner of events that belong to no process. It never ends or pauses. */
export const WORLD = createProcess('world');

export function createProcess(name: string, parent?: SimProcess): SimProcess {
  return { name, parent, isAlive: true, pausedUntilMs: 0, slowness: 1, clockOffsetMs: 0 };
}

/** Returns whether the process and its parents are alive. */
export function isAlive(process: SimProcess): boolean {
  return process.isAlive && (process.parent === undefined || isAlive(process.parent));
}

/** Returns the outermost process, which has the clock and can be paused or slow. */
export function hostOf(process: SimProcess): SimProcess {
  return process.parent === undefined ? process : hostOf(process.parent);
}

/** Waits until all promises of the event are settled. Node.js only runs the next tick after that. */
function allSettled(): Promise<void> {
  return new Promise((resolve) => {
    void Promise.resolve().then(() => process.nextTick(resolve));
  });
}

export function createSchedule(): Schedule {
  const heap: Event[] = [];
  let nowMs = 0;
  let sequence = 0;
  let current = WORLD;
  let digest = 0x811c9dc5;

  const note = (text: string): void => {
    for (let place = 0; place < text.length; place++) {
      digest = Math.imul(digest ^ text.charCodeAt(place), 0x01000193) >>> 0;
    }
  };
  const add = (atMs: number, owner: Event['owner'], label: string, run: () => void): Event => {
    const event = { atMs, sequence: sequence++, owner, label, run, isCancelled: false };
    push(heap, event);
    return event;
  };
  const runEvent = async (event: Event, owner: SimProcess): Promise<void> => {
    current = owner;
    note(`${Math.round(nowMs * 1_000)} ${owner.name} ${event.label}`);
    event.run();
    await allSettled();
    current = WORLD;
  };

  return {
    nowMs: () => nowMs,
    current: () => current,
    after: (owner, delayMs, label, run) => {
      const event = add(nowMs + Math.max(0, delayMs) * hostOf(owner).slowness, () => owner, label, run);
      return () => {
        event.isCancelled = true;
      };
    },
    arrive: (owner, delayMs, label, run) => void add(nowMs + delayMs, owner, label, run),
    next: async () => {
      for (;;) {
        const event = pop(heap);
        if (event === undefined) return undefined;
        if (event.isCancelled) continue;
        nowMs = Math.max(nowMs, event.atMs);
        const owner = event.owner();
        if (owner === undefined || !isAlive(owner)) continue;
        const pausedUntilMs = Math.max(hostOf(owner).pausedUntilMs, owner.busyUntilMs ?? 0);
        if (pausedUntilMs > nowMs) {
          add(
            pausedUntilMs,
            () => owner,
            event.label,
            () => {
              if (!event.isCancelled) event.run();
            },
          );
          continue;
        }
        await runEvent(event, owner);
        return event.label;
      }
    },
    digest: () => digest,
    note,
  };
}

function isBefore(left: Event, right: Event): boolean {
  return left.atMs < right.atMs || (left.atMs === right.atMs && left.sequence < right.sequence);
}

function push(heap: Event[], event: Event): void {
  let place = heap.length;
  heap.push(event);
  while (place > 0) {
    const above = (place - 1) >> 1;
    const parent = heap[above];
    if (parent === undefined || !isBefore(event, parent)) break;
    heap[place] = parent;
    place = above;
  }
  heap[place] = event;
}

function pop(heap: Event[]): Event | undefined {
  const first = heap[0];
  const last = heap.pop();
  if (first === undefined || last === undefined || heap.length === 0) return first;
  let place = 0;
  for (;;) {
    const left = heap[2 * place + 1];
    const right = heap[2 * place + 2];
    const isRight = left !== undefined && right !== undefined && isBefore(right, left);
    const child = isRight ? right : left;
    if (child === undefined || !isBefore(child, last)) break;
    heap[place] = child;
    place = 2 * place + (isRight ? 2 : 1);
  }
  heap[place] = last;
  return first;
}
