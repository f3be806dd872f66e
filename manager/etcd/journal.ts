import { SkepError } from '../../lib/errors.ts';
import type { Clock } from '../../lib/seams.ts';
import type { ReplicatedStore } from '../store/memory-store.ts';
import type { Restoration } from '../store/replica.ts';
import { stopping, tooMany } from './core/etcd-request.ts';
import type { LogEntry, SnapshotReference } from './core/records.ts';

/** The maximum number of callers that wait for an entry. */
const MAX_WAITING = 4_096;

/**
 * Applies log entries and snapshots to the store of this manager. Remembers at which revision of etcd each entry was
 * written, so that the audit can find changes by other programs.
 */
export interface Journal {
  /** Returns the index of the last applied entry. */
  index(): number;
  /** Returns the index of the newest snapshot in etcd, before which entries may be deleted there. */
  snapshotIndex(): number;
  /** Returns number and size of the entries applied after that snapshot. */
  sinceSnapshot(): { readonly entries: number; readonly bytes: number };
  /** Returns the revision of an entry; undefined when it is before the newest snapshot or not applied. */
  revisionOf(index: number): number | undefined;
  /** Applies an entry, unless it was already applied (`known`) or an earlier one is missing (`gap`). */
  apply(entry: LogEntry, revision: number): 'applied' | 'known' | 'gap';
  /** Begins to replace the state by the snapshot of entry `index`. */
  restore(index: number): Restoration;
  /** Records a new snapshot in etcd. The entries before it are no longer needed here. */
  noteSnapshot(reference: SnapshotReference): void;
  /** Resolves once entry `index` is applied. Rejects with UNAVAILABLE on a timeout, or RESOURCE_EXHAUSTED. */
  reached(index: number, timeoutMs: number): Promise<void>;
  onApplied(listener: () => void): void;
  close(): void;
}

interface Waiter {
  readonly index: number;
  readonly resolve: () => void;
  readonly reject: (error: Error) => void;
  readonly cancelTimer: () => void;
}

export function createJournal(store: ReplicatedStore, clock: Clock): Journal {
  let index = 0;
  let snapshotIndex = 0;
  let bytes = 0;
  const applied = new Map<number, { readonly revision: number; readonly byteLength: number }>();
  const waiters = new Set<Waiter>();
  const listeners: (() => void)[] = [];

  const removeWaiter = (waiter: Waiter): void => {
    waiters.delete(waiter);
    waiter.cancelTimer();
  };
  const wake = (): void => {
    for (const waiter of waiters) {
      if (waiter.index > index) continue;
      removeWaiter(waiter);
      waiter.resolve();
    }
  };

  return {
    index: () => index,
    snapshotIndex: () => snapshotIndex,
    sinceSnapshot: () => ({ entries: applied.size, bytes }),
    revisionOf: (entryIndex) => applied.get(entryIndex)?.revision,
    apply(entry, revision) {
      if (entry.index <= index) return 'known';
      if (entry.index > index + 1) return 'gap';
      store.apply(entry.payload, entry.index);
      index = entry.index;
      const { byteLength } = entry.payload;
      applied.set(index, { revision, byteLength });
      bytes += byteLength;
      wake();
      for (const listener of listeners) listener();
      return 'applied';
    },
    restore(restoredIndex) {
      const restoration = store.restore(restoredIndex);
      return {
        add: restoration.add,
        finish: () => {
          restoration.finish();
          index = restoredIndex;
          snapshotIndex = restoredIndex;
          applied.clear();
          bytes = 0;
          wake();
        },
      };
    },
    noteSnapshot(reference) {
      if (reference.index <= snapshotIndex) return;
      snapshotIndex = reference.index;
      for (const [entryIndex, { byteLength }] of applied) {
        if (entryIndex > snapshotIndex) break;
        applied.delete(entryIndex);
        bytes -= byteLength;
      }
    },
    reached: (wanted, timeoutMs) =>
      new Promise((resolve, reject) => {
        if (wanted <= index) return resolve();
        if (waiters.size >= MAX_WAITING) throw tooMany('reads', waiters.size);
        const cancelTimer = clock.schedule(timeoutMs, () => {
          waiters.delete(waiter);
          reject(entryNotReceived(wanted, index));
        });
        const waiter: Waiter = { index: wanted, resolve, reject, cancelTimer };
        waiters.add(waiter);
      }),
    onApplied: (listener) => void listeners.push(listener),
    close() {
      for (const waiter of [...waiters]) {
        removeWaiter(waiter);
        waiter.reject(stopping());
      }
    },
  };
}

function entryNotReceived(wanted: number, index: number): SkepError {
  return new SkepError(
    'UNAVAILABLE',
    `this manager has not received log entry ${wanted} yet: its last entry is ${index}`,
    { help: 'check that etcd is reachable from here' },
  );
}
