import { MAX_CLOCK_SKEW_MS } from '../../lib/defaults.ts';
import { ABILITIES } from '../../lib/domain/abilities.ts';
import type { Change } from '../../lib/domain/objects.ts';
import { assert, describeError, ensureError, SkepError } from '../../lib/errors.ts';
import type { Log } from '../../lib/seams.ts';
import { formatOfKind, LOG_FORMAT } from '../../proto/log-format.ts';
import { loggedTransactionCodec, type Transaction } from '../../proto/messages.ts';
import { objectsOf } from './core/indexes.ts';
import { asReadFromLog, type PreviousState, readEntry, withEdits } from './core/logged-changes.ts';
import { commonFormat, withoutLaterFields } from './core/manager-formats.ts';
import {
  applyTransaction,
  copyChanges,
  createState,
  type MemoryState,
  restoreObjects,
  viewOfState,
} from './core/memory-state.ts';
import {
  addChanges,
  countedChanges,
  createPendingEntry,
  createPendingState,
  hasCapacity,
  MAX_CHANGES_PER_ENTRY,
  MAX_ENTRY_BYTES,
  type PendingEntry,
  type PendingState,
  reapplyEntry,
  type Waiter,
} from './core/pending-entry.ts';
import { decodePart, encodeParts, notLeading, type Restoration } from './replica.ts';
import type { WriteGuard } from './store.ts';
import { mayAffect, type Proposer, type Store, type StoreView } from './store.ts';

/** The maximum number of proposed log entries that are not applied yet. More entries would only wait for the disk. */
const MAX_ENTRIES_IN_FLIGHT = 8;
/** The maximum number of log entries that wait to be proposed. When it is reached, updates are refused. */
const MAX_ENTRIES_WAITING = 64;

export interface StoreOptions {
  /** Absent if {@link ReplicatedStore.connect} provides it later. */
  readonly proposer?: Proposer;
  /** Sees every update before it is proposed, and no entry that is replayed. */
  readonly guard?: WriteGuard;
  readonly nowMs: () => number;
  readonly log: Log;
  /** Runs the callback after the current turn of the event loop; default: `setImmediate`. */
  readonly defer?: (callback: () => void) => void;
}

export interface ReplicatedStore extends Store {
  /** Sets the proposer, which may already have replayed its log with `apply`. Updates fail before this call. */
  connect(proposer: Proposer): void;
  /** Applies a committed entry; indexes must increase. Throws DATA_LOSS when the entry is invalid. */
  apply(entry: Uint8Array, index: number): void;
  /** Returns the state after the last applied entry. Each part is encoded when it is read. */
  snapshot(): Iterable<Uint8Array>;
  /**
   * Begins to replace the state by the snapshot of entry `index`. When it is complete, pending updates are rejected.
   */
  restore(index: number): Restoration;
  /** Rejects waiting and future updates. */
  close(): void;
}

/**
 * Creates a store in memory. Its changes are first proposed as log entries, and applied when these are committed. The
 * proposer must keep the order: an entry is committed only after all those proposed before it.
 */
export function createStore(options: StoreOptions): ReplicatedStore {
  const { nowMs, log, defer = setImmediate } = options;
  let { proposer } = options;
  let state: MemoryState = createState();
  let view: StoreView = viewOfState(state);
  /** Only set on a leader that makes changes. Rebuilt after any entry other than the pending ones was applied. */
  let pendingState: PendingState | undefined;
  /** The newest log format that every manager can read; undefined when it must be determined again. */
  let commonLogFormat: number | undefined;
  /** The entries that were proposed and are not applied yet. */
  let inFlight: PendingEntry[] = [];
  /** The entries to propose next. Updates are added to the last one. */
  let waiting: PendingEntry[] = [];
  let flushIsScheduled = false;
  let isClosed = false;
  /** Times in the store only decrease if a clock is set back by more than MAX_CLOCK_SKEW_MS. */
  let latestTimeMs = 0;
  const listeners = new Set<Parameters<Store['watch']>[0]>();

  const entryTimeMs = (): number => {
    const clockMs = nowMs();
    if (clockMs > latestTimeMs || clockMs < latestTimeMs - MAX_CLOCK_SKEW_MS) latestTimeMs = clockMs;
    return latestTimeMs;
  };

  const currentPendingState = (): PendingState => {
    if (pendingState === undefined) {
      pendingState = createPendingState(state);
      commonLogFormat = undefined;
      for (const entry of [...inFlight, ...waiting]) {
        const index = pendingState.view.index + 1;
        entry.expectedIndex = index;
        if (entry.bytes === undefined) {
          reapplyEntry(entry, pendingState);
          continue;
        }
        // A proposed entry can no longer change, but its task edits may have a different result in the new state.
        const transaction = decodeEntry(entry.bytes, index, pendingState.view);
        entry.changes = [...pendingState.add(transaction, index)];
      }
    }
    return pendingState;
  };

  const entryWithSpace = (changeCount: number, bytes: number, expectedIndex: number): PendingEntry => {
    const last = waiting.at(-1);
    if (last !== undefined && hasCapacity(last, changeCount, bytes)) return last;
    if (waiting.length >= MAX_ENTRIES_WAITING) {
      throw new SkepError(
        'RESOURCE_EXHAUSTED',
        `${waiting.length} log entries are already waiting for the disk`,
        { help: 'try again in a moment' },
      );
    }
    const entry = createPendingEntry(entryTimeMs(), expectedIndex);
    waiting.push(entry);
    return entry;
  };

  const enqueue = (decided: readonly Change[], waiter: Waiter): void => {
    if (countedChanges(decided).length > MAX_CHANGES_PER_ENTRY) throw tooManyChanges(decided.length);
    const pending = currentPendingState();
    // The first entry of a swarm is written before its only manager has reported a format.
    const isFirstEntry = pending.view.cluster === undefined && pending.view.nodes.size === 0;
    const readable =
      isFirstEntry || isReadableByAll(LOG_FORMAT)
        ? decided
        : decided.map((change) => withoutLaterFields(pending.view, change, readableFormat()));
    const mayEdit = isReadableByAll(ABILITIES.taskEdits);
    const { changes, bytes } = asReadFromLog(readable, pending.view, mayEdit);
    if (
      bytes > MAX_ENTRY_BYTES &&
      asReadFromLog(countedChanges(readable), pending.view, mayEdit).bytes > MAX_ENTRY_BYTES
    )
      throw tooManyBytes(bytes, changes.length);
    const entry = entryWithSpace(changes.length, bytes, pending.view.index + 1);
    entry.estimatedBytes += bytes;
    entry.waiters.push(waiter);
    addChanges(entry, changes, pending);
    if (mayAffect(changes, 'node')) commonLogFormat = undefined;
    scheduleFlush();
  };

  const readableFormat = (): number => {
    commonLogFormat ??= commonFormat(currentPendingState().view);
    return commonLogFormat;
  };
  const isReadableByAll = (format: number): boolean => readableFormat() >= format;

  /** Throws if a manager cannot store one of the new objects. Existing objects can always be removed. */
  const checkKinds = (changes: readonly Change[]): void => {
    for (const change of changes) {
      if (change.kind !== 'put' || isReadableByAll(formatOfKind(change.object.kind))) continue;
      const message = `cannot store a ${change.object.kind}: not every manager has reported support for it`;
      throw new SkepError('FAILED_PRECONDITION', message, {
        help: 'upgrade all managers; a manager that just joined reports it shortly',
      });
    }
  };

  const encodeEntry = ({ changes, previousTasks, proposedAtMs }: PendingEntry): Uint8Array => {
    const logged = isReadableByAll(ABILITIES.taskEdits) ? withEdits(changes, previousTasks) : changes;
    return loggedTransactionCodec.encode({ changes: logged, proposedAtMs });
  };

  const scheduleFlush = (): void => {
    if (flushIsScheduled) return;
    flushIsScheduled = true;
    defer(() => {
      flushIsScheduled = false;
      flush();
    });
  };

  const flush = (): void => {
    while (inFlight.length < MAX_ENTRIES_IN_FLIGHT) {
      const entry = waiting.shift();
      if (entry === undefined) return;
      const bytes = encodeEntry(entry);
      entry.bytes = bytes;
      inFlight.push(entry);
      void send(entry, bytes);
    }
  };

  const send = async (entry: PendingEntry, bytes: Uint8Array): Promise<void> => {
    try {
      if (proposer === undefined) throw notLeading();
      const index = await proposer.propose(bytes);
      inFlight = inFlight.filter((other) => other !== entry);
      for (const waiter of entry.waiters) waiter.resolve(index);
    } catch (thrown) {
      failFrom(entry, ensureError(thrown));
    }
    if (!isClosed) flush();
  };

  /** Rejects the updates of the entry and of all later ones, because these are based on a state that does not exist. */
  const failFrom = (entry: PendingEntry, error: Error): void => {
    const position = inFlight.indexOf(entry);
    const lost = position < 0 ? [entry] : [...inFlight.slice(position), ...waiting];
    if (position >= 0) {
      inFlight = inFlight.slice(0, position);
      waiting = [];
      pendingState = undefined;
    }
    rejectEntries(lost, error);
  };

  const failAll = (error: Error): void => {
    const lost = [...inFlight, ...waiting];
    inFlight = [];
    waiting = [];
    pendingState = undefined;
    rejectEntries(lost, error);
  };

  /**
   * Applies an entry of this manager. The changes in the pending state are correct, because all earlier entries were
   * applied as proposed.
   */
  const applyLocalEntry = (
    localEntry: PendingEntry,
    pending: PendingState,
    index: number,
  ): readonly Change[] => {
    latestTimeMs = Math.max(latestTimeMs, localEntry.proposedAtMs);
    if (localEntry.expectedIndex === index) {
      copyChanges(state, localEntry.changes, index);
      return localEntry.changes;
    }
    const changes = localEntry.changes.map((change) => withVersion(change, index));
    copyChanges(state, changes, index);
    pending.confirm(changes, localEntry.expectedIndex, index, inFlight.length + waiting.length);
    return changes;
  };

  const applyRemoteEntry = (transaction: Transaction, index: number): readonly Change[] => {
    latestTimeMs = Math.max(latestTimeMs, transaction.proposedAtMs);
    // The pending state does not contain these changes.
    pendingState = undefined;
    return applyTransaction(state, transaction, index);
  };

  const notify = (changes: readonly Change[], index: number, proposedAtMs: number): void => {
    for (const listener of [...listeners]) {
      try {
        listener(changes, index, proposedAtMs);
      } catch (thrown) {
        log('error', 'A store listener failed.', { index, error: describeError(thrown) });
      }
    }
  };

  return {
    view: () => view,

    connect(connected) {
      proposer = connected;
    },

    update: (decide) =>
      new Promise((resolve, reject) => {
        if (isClosed) throw new SkepError('UNAVAILABLE', 'this manager is stopping');
        if (proposer?.isLeader() !== true) throw notLeading();
        proposer.requireSettled?.();
        const pendingView = currentPendingState().view;
        const changes = decide(pendingView);
        checkChanges(changes, pendingView);
        checkKinds(changes);
        if (changes.length > 0) {
          enqueue(options.guard?.(pendingView, changes) ?? changes, { resolve, reject });
          return;
        }
        // The decision to change nothing may depend on pending entries, so wait until these are applied.
        const lastEntry = waiting.at(-1) ?? inFlight.at(-1);
        if (lastEntry === undefined) resolve(state.index);
        else lastEntry.waiters.push({ resolve, reject });
      }),

    watch(listener) {
      // A new function, so that the same listener can be added twice.
      const added: typeof listener = (...change) => listener(...change);
      listeners.add(added);
      return () => listeners.delete(added);
    },

    apply(bytes, index) {
      const [first] = inFlight;
      const isLocal = first?.bytes !== undefined && Buffer.compare(first.bytes, bytes) === 0;
      if (isLocal) inFlight.shift();
      if (isLocal && pendingState !== undefined) {
        notify(applyLocalEntry(first, pendingState, index), index, first.proposedAtMs);
        return;
      }
      const transaction = decodeEntry(bytes, index, view);
      notify(applyRemoteEntry(transaction, index), index, transaction.proposedAtMs);
    },

    // Objects are replaced and never modified, so a shallow copy is a consistent snapshot.
    snapshot: () => encodeParts([...objectsOf(view)]),

    restore(index) {
      const restored = createState();
      return {
        add: (part) => {
          const objects = readPart(part, index);
          for (const { updatedAtMs } of objects) latestTimeMs = Math.max(latestTimeMs, updatedAtMs);
          restoreObjects(restored, objects);
        },
        finish: () => {
          restored.index = index;
          state = restored;
          view = viewOfState(state);
          failAll(new SkepError('UNAVAILABLE', 'the state of this manager was replaced by a snapshot'));
          notify([], index, latestTimeMs);
        },
      };
    },

    close() {
      isClosed = true;
      listeners.clear();
      failAll(new SkepError('UNAVAILABLE', 'this manager is stopping'));
    },
  };
}

function rejectEntries(entries: readonly PendingEntry[], error: Error): void {
  for (const { waiters } of entries) for (const waiter of waiters) waiter.reject(error);
}

function checkChanges(changes: readonly Change[], view: StoreView): void {
  for (const change of changes) {
    const id = change.kind === 'put' ? change.object.id : change.id;
    assert(id !== '', 'every stored object has an id');
    if (change.kind !== 'put' || change.object.kind !== 'cluster') continue;
    if (view.cluster !== undefined && view.cluster.id !== id) {
      throw new SkepError('CONFLICT', `this manager already belongs to cluster ${view.cluster.id}`);
    }
  }
}

function tooManyChanges(count: number): SkepError {
  return new SkepError(
    'RESOURCE_EXHAUSTED',
    `a transaction of ${count} changes exceeds the log entry limit of ${MAX_CHANGES_PER_ENTRY}`,
    { help: 'split the request' },
  );
}

function tooManyBytes(bytes: number, count: number): SkepError {
  return new SkepError(
    'RESOURCE_EXHAUSTED',
    `a transaction of ${bytes} bytes in ${count} changes exceeds the log entry limit of ${MAX_ENTRY_BYTES} bytes`,
    { help: 'use smaller objects or split the request' },
  );
}

function withVersion(change: Change, version: number): Change {
  return change.kind === 'put' ? { kind: 'put', object: { ...change.object, version } } : change;
}

function decodeEntry(bytes: Uint8Array, index: number, previous: PreviousState): Transaction {
  try {
    return readEntry(bytes, previous);
  } catch (cause) {
    throw new SkepError('DATA_LOSS', `cannot read log entry ${index}`, { cause });
  }
}

function readPart(part: Uint8Array, index: number): ReturnType<typeof decodePart> {
  try {
    return decodePart(part);
  } catch (cause) {
    throw new SkepError('DATA_LOSS', `cannot read the snapshot of entry ${index}`, { cause });
  }
}
