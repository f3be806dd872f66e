import { type Entry, entryBytes } from '../core/entry.ts';
import type { MemoryStorage } from '../core/log/memory-storage.ts';
import {
  EMPTY_HARD_STATE,
  type HardState,
  isEmptyHardState,
  type Message,
  type Snapshot,
} from '../core/message.ts';
import type { DiskLog, LogEntry } from '../disk-log.ts';

/** The size limit of a write that combines several messages; a single larger message is written alone. */
const MAX_WRITE_BYTES = 4 * 1024 * 1024;
/**
 * How far the commit index on disk may be behind the current one, while term and vote are unchanged. After a restart,
 * the leader sends the current commit index anyway (Raft paper, figure 2). For a membership change, the commit index is
 * written at once, so that a restarted member does not return to the earlier configuration.
 */
const MAX_COMMIT_LAG = 64;

export interface WriteQueueOptions {
  readonly diskLog: DiskLog;
  readonly storage: MemoryStorage;
  /** Makes a received snapshot durable before the log continues after it. */
  readonly saveSnapshot: (snapshot: Snapshot) => Promise<void>;
  /** Called when everything in these messages is durable and in `storage`, so that their responses can be delivered. */
  readonly onDone: (work: readonly Message[]) => void;
  readonly onFailure: (thrown: unknown) => void;
  /**
   * Reports whether entries are about to be sent to other members. They are sent before they are written here, so that
   * all members write at the same time (Raft thesis, section 10.2.1).
   */
  readonly isSending: () => boolean;
}

/** Writes the core's entries, hard states and snapshots to disk, in order. Waiting writes are combined into one. */
export interface WriteQueue {
  /** Adds a MsgStorageAppend of the core. */
  push(work: Message): void;
  /** Begins a new segment between two writes. */
  startSegment(): void;
  /** Returns the number of the write in progress, if there is one. */
  currentWrite(): number | undefined;
  idle(): Promise<void>;
}

type Job = Message | 'start-segment';

/** Creates an empty queue over an open log. It stops after an error. */
export function createWriteQueue(options: WriteQueueOptions): WriteQueue {
  const { diskLog, storage } = options;
  let jobs: Job[] = [];
  let running: Promise<void> | undefined;
  let hasFailed = false;
  let finishedWrites = 0;
  let hardStateOnDisk = diskLog.hardState();
  /** Index of the last entry that may be a membership change. */
  let lastChangeIndex = diskLog.lastIndex();

  const writeBatch = async (work: readonly Message[]): Promise<void> => {
    const entries = joinEntries(work);
    const hardState = lastHardState(work);
    const latest = hardState ?? storage.initialState().hardState;
    const { term, vote, commit } = hardStateOnDisk ?? EMPTY_HARD_STATE;
    const isNewTermOrVote = latest.term !== term || latest.vote !== vote;
    lastChangeIndex = entries.findLast(({ type }) => type !== 'EntryNormal')?.index ?? lastChangeIndex;
    const mayCommitChange = commit < lastChangeIndex && commit < latest.commit;
    // Any other commit index causes no write of its own: it is stored with later entries.
    const isCommitDue = entries.length > 0 && latest.commit - commit >= MAX_COMMIT_LAG;
    const mustWriteHardState = isNewTermOrVote || mayCommitChange || isCommitDue;
    if (entries.length > 0 || mustWriteHardState) {
      await diskLog.append(entries.map(toLogEntry), mustWriteHardState ? latest : undefined);
      if (mustWriteHardState) hardStateOnDisk = latest;
    }
    // The commit index of a write ends before its own entries (`encodeBatch`).
    if (mayCommitChange && entries.some(({ index }) => index <= latest.commit))
      await diskLog.append([], latest);
    storage.append(entries);
    if (hardState !== undefined) storage.setHardState(hardState);
    options.onDone(work);
  };

  const writeSnapshot = async (work: Message, snapshot: Snapshot): Promise<void> => {
    const latest = lastHardState([work]) ?? storage.initialState().hardState;
    // A crash can leave the snapshot without the entries after it.
    const hardState = { ...latest, commit: Math.min(latest.commit, snapshot.index) };
    await options.saveSnapshot(snapshot);
    await diskLog.restartAfter({ index: snapshot.index, term: snapshot.term }, hardState);
    hardStateOnDisk = hardState;
    await diskLog.removeThrough(snapshot.index);
    storage.applySnapshot({ ...snapshot, data: new Uint8Array(0) });
    storage.setHardState(hardState);
    await writeBatch([work]);
  };

  const run = async (): Promise<void> => {
    try {
      // Encrypting the entries takes time, so let the waiting messages to other members be sent first.
      if (options.isSending()) await new Promise((resolve) => setImmediate(resolve));
      while (jobs.length > 0) {
        const [first] = jobs;
        if (first === 'start-segment') {
          jobs.shift();
          await diskLog.startSegment();
        } else if (first?.snapshot !== undefined) {
          jobs.shift();
          await writeSnapshot(first, first.snapshot);
        } else {
          const work = firstBatch(jobs);
          jobs = jobs.slice(work.length);
          await writeBatch(work);
        }
        finishedWrites++;
      }
    } catch (thrown) {
      hasFailed = true;
      jobs = [];
      options.onFailure(thrown);
    }
    running = undefined;
  };

  const add = (job: Job): void => {
    if (hasFailed) return;
    jobs.push(job);
    running ??= run();
  };

  return {
    push: add,
    startSegment: () => add('start-segment'),
    currentWrite: () => (running === undefined ? undefined : finishedWrites),
    idle: async () => {
      while (running !== undefined) await running;
    },
  };
}

/** Returns the first jobs that can be combined in one write. */
function firstBatch(jobs: readonly Job[]): Message[] {
  const work: Message[] = [];
  let bytes = 0;
  for (const job of jobs) {
    if (job === 'start-segment' || job.snapshot !== undefined) break;
    for (const entry of job.entries) bytes += entryBytes(entry);
    if (work.length > 0 && bytes > MAX_WRITE_BYTES) break;
    work.push(job);
  }
  return work;
}

/** Returns the entries of all messages, without those that a later message replaces. */
function joinEntries(work: readonly Message[]): readonly Entry[] {
  const joined: Entry[] = [];
  for (const { entries } of work) {
    const first = entries[0];
    const start = joined[0];
    if (first === undefined) continue;
    if (start !== undefined) joined.length = Math.max(0, first.index - start.index);
    for (const entry of entries) joined.push(entry);
  }
  return joined;
}

function lastHardState(work: readonly Message[]): HardState | undefined {
  for (const { term, vote, commit } of work.toReversed()) {
    const hardState = { term, vote, commit };
    if (!isEmptyHardState(hardState)) return hardState;
  }
  return undefined;
}

function toLogEntry({ index, term, type, data }: Entry): LogEntry {
  return { index, term, payload: data, ...(type === 'EntryNormal' ? {} : { type }) };
}

/**
 * Passes inputs to the core, and then processes its output (`Ready`), once for all inputs of one turn of the event
 * loop.
 */
export interface ReadyLoop {
  /** Runs `input`, which calls the core, and schedules the processing. An error in either stops the loop. */
  readonly run: (input: () => void) => void;
  /** Stops the loop because of an error elsewhere. */
  readonly fail: (thrown: unknown) => void;
  isStopped(): boolean;
  stop(): void;
}

/** `onFailure` is called at most once, and not after `stop`. */
export function createReadyLoop(processReady: () => void, onFailure: (thrown: unknown) => void): ReadyLoop {
  let isScheduled = false;
  let isStopped = false;

  const fail = (thrown: unknown): void => {
    if (isStopped) return;
    isStopped = true;
    onFailure(thrown);
  };
  const attempt = (step: () => void): void => {
    if (isStopped) return;
    try {
      step();
    } catch (thrown) {
      fail(thrown);
    }
  };
  const schedule = (): void => {
    if (isScheduled || isStopped) return;
    isScheduled = true;
    setImmediate(() => {
      isScheduled = false;
      attempt(processReady);
    });
  };

  return {
    run: (input) => {
      attempt(input);
      schedule();
    },
    fail,
    isStopped: () => isStopped,
    stop: () => {
      isStopped = true;
    },
  };
}
