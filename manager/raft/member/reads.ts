// Both ends of linearizable reads (Raft thesis, section 6.4): first in the main thread, then in the consensus thread.
import { SkepError } from '../../../lib/errors.ts';
import type { ReadState } from '../core/message.ts';
import type { ToConsensus } from './thread-messages.ts';

const MAX_WAITING = 4_096;
/** The time limit of a read. With a quorum, this is enough for an election and the confirmation. */
const TIMEOUT_MS = 10_000;

interface Reader {
  readonly resolve: (index: number) => void;
  readonly reject: (error: Error) => void;
}

/** The reads of one turn of the event loop, which share a request. */
interface ReadGroup {
  readonly readers: Reader[];
  timer: NodeJS.Timeout | undefined;
  /** The index that must be applied before the reads; undefined until a leader has confirmed it. */
  index: number | undefined;
}

/**
 * Runs in the main thread: reads wait until the leader has confirmed an index, and until that index is applied here.
 */
export interface Reads {
  /** Resolves with the confirmed index. */
  read(): Promise<number>;
  confirmed(readIds: readonly number[], index: number, appliedIndex: number): void;
  /** Must be called when entries were applied. */
  applied(appliedIndex: number): void;
  rejectAll(error: SkepError): void;
}

export function createReads(post: (message: ToConsensus) => void): Reads {
  const groups = new Map<number, ReadGroup>();
  let nextId = 1;
  let openGroup: ReadGroup | undefined;
  let waiting = 0;

  const finish = (readId: number, settle: (reader: Reader) => void): void => {
    const group = groups.get(readId);
    if (group === undefined) return;
    groups.delete(readId);
    clearTimeout(group.timer);
    waiting -= group.readers.length;
    for (const reader of group.readers) settle(reader);
  };
  const send = (group: ReadGroup): void => {
    openGroup = undefined;
    const readId = nextId++;
    groups.set(readId, group);
    group.timer = setTimeout(() => finish(readId, ({ reject }) => reject(unconfirmed())), TIMEOUT_MS);
    post({ kind: 'read', readId });
  };
  const finishApplied = (appliedIndex: number): void => {
    for (const [readId, { index }] of groups) {
      if (index !== undefined && index <= appliedIndex) finish(readId, ({ resolve }) => resolve(index));
    }
  };

  return {
    read: () =>
      new Promise((resolve, reject) => {
        if (waiting >= MAX_WAITING) {
          throw new SkepError('RESOURCE_EXHAUSTED', `${waiting} reads are already waiting for the managers`, {
            help: 'try again in a moment',
          });
        }
        waiting++;
        if (openGroup === undefined) {
          const group: ReadGroup = { readers: [], timer: undefined, index: undefined };
          openGroup = group;
          setImmediate(() => send(group));
        }
        openGroup.readers.push({ resolve, reject });
      }),
    confirmed: (readIds, index, appliedIndex) => {
      for (const readId of readIds) {
        const group = groups.get(readId);
        if (group !== undefined) group.index = index;
      }
      finishApplied(appliedIndex);
    },
    applied: finishApplied,
    rejectAll: (error) => {
      for (const readId of [...groups.keys()]) finish(readId, ({ reject }) => reject(error));
    },
  };
}

function unconfirmed(): SkepError {
  return new SkepError('UNAVAILABLE', `no leader confirmed a read within ${TIMEOUT_MS / 1_000} s`, {
    help: 'check that a majority of the managers is up and can reach one another',
  });
}

/** After this time, an unconfirmed request is repeated, because its messages may be lost. */
const RETRY_TICKS = 5;

interface ReadBatchOptions {
  /** The prefix of each request's context, which is unique for each start of each member. */
  readonly contextPrefix: string;
  readonly ask: (context: string) => void;
  readonly onConfirmed: (readIds: readonly number[], index: number) => void;
}

/**
 * Runs in the consensus thread: asks the core for the read index, one request at a time. Later reads wait for the next
 * request.
 */
export interface ReadBatches {
  add(readId: number): void;
  confirm(states: readonly ReadState[]): void;
  tick(): void;
}

export function createReadBatches(options: ReadBatchOptions): ReadBatches {
  let queued: number[] = [];
  let inFlight: number[] = [];
  let context = '';
  let requests = 0;
  let ticks = 0;

  const ask = (): void => {
    ticks = 0;
    context = `${options.contextPrefix}.${++requests}`;
    options.ask(context);
  };
  const askNext = (): void => {
    if (inFlight.length > 0 || queued.length === 0) return;
    inFlight = queued;
    queued = [];
    ask();
  };

  return {
    add: (readId) => {
      queued.push(readId);
      askNext();
    },
    confirm: (states) => {
      const state = states.find((candidate) => candidate.context === context);
      if (state === undefined || inFlight.length === 0) return;
      const confirmed = inFlight;
      inFlight = [];
      options.onConfirmed(confirmed, state.index);
      askNext();
    },
    tick: () => {
      if (inFlight.length > 0 && ++ticks >= RETRY_TICKS) ask();
    },
  };
}
