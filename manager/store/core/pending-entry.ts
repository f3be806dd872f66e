import type { Change, Task } from '../../../lib/domain/objects.ts';
import type { Transaction } from '../../../proto/messages.ts';
import type { StoreView } from '../store.ts';
import { findObject } from './indexes.ts';
import { applyChanges, copyState, type MemoryState, putObject, viewOfState } from './memory-state.ts';

/** The state of the store as it will be after all pending entries. New decisions are based on it. */
export interface PendingState {
  /** Always shows the newest state, with each added transaction. */
  readonly view: StoreView;
  /**
   * Applies a transaction of the log entry that will probably get this index, and returns the stored changes. The index
   * must be above every applied index, and the same for all transactions of one entry.
   */
  add(transaction: Transaction, expectedIndex: number): readonly Change[];
  /**
   * Corrects the versions of objects, because an entry got another index than expected. `laterEntries` is the number of
   * entries that are still pending.
   */
  confirm(changes: readonly Change[], expectedIndex: number, index: number, laterEntries?: number): void;
}

/** Creates a pending state, which begins as a copy of `base` and changes independently. */
export function createPendingState(base: MemoryState): PendingState {
  const state = copyState(base);
  return {
    view: viewOfState(state),
    add(transaction, expectedIndex) {
      const newest = state.index;
      const storedChanges = applyChanges(state, transaction, expectedIndex);
      state.index = Math.max(newest, expectedIndex);
      return storedChanges;
    },
    confirm(changes, expectedIndex, index, laterEntries = 0) {
      // Only the last change of each object in an entry counts.
      const seen = new Set<string>();
      for (const change of changes.toReversed()) {
        if (change.kind === 'remove') continue;
        const { kind, id } = change.object;
        if (seen.has(`${kind}/${id}`)) continue;
        seen.add(`${kind}/${id}`);
        // Leave the object alone if a later entry has written it, which gave it a higher version.
        const current = findObject(state, kind, id);
        if (current?.version === expectedIndex) putObject(state, change.object, current);
      }
      state.index = Math.max(state.index, index + laterEntries);
    },
  };
}

/** The maximum number of changes in a log entry. Further transactions begin a new entry. */
export const MAX_CHANGES_PER_ENTRY = 2_000;
/** The size limit of a log entry. Writing and sending must take much less time than the interval of heartbeats. */
export const MAX_ENTRY_BYTES = 1024 * 1024;

/** Returns the changes that the limits apply to. A deploy has its own, so that it takes no room from its stack. */
export function countedChanges(changes: readonly Change[]): readonly Change[] {
  return changes.filter((change) => change.kind === 'remove' || change.object.kind !== 'deploy');
}

/** The promise of an update, which waits until its log entry is applied. */
export interface Waiter {
  readonly resolve: (index: number) => void;
  readonly reject: (error: Error) => void;
}

/**
 * A log entry that was not applied yet. It contains the transactions of several updates, which succeed or fail
 * together.
 */
export interface PendingEntry {
  /** The time of all changes in the entry: that of its first update. */
  readonly proposedAtMs: number;
  /**
   * The changes as stored in the pending state. If several updates write the same task, which is common among
   * controllers, there is only the last change.
   */
  changes: Change[];
  /** The positions of tasks in `changes`, by ID. Removed tasks have none. */
  readonly taskPositions: Map<string, number>;
  /** The changed tasks as they were before the entry, by ID; undefined for new tasks. */
  readonly previousTasks: Map<string, Task | undefined>;
  /** The approximate size in the log. */
  estimatedBytes: number;
  /** The encoded entry, once it is proposed. */
  bytes: Uint8Array | undefined;
  readonly waiters: Waiter[];
  /** The index that the entry will probably get. */
  expectedIndex: number;
}

export function createPendingEntry(proposedAtMs: number, expectedIndex: number): PendingEntry {
  return {
    proposedAtMs,
    changes: [],
    taskPositions: new Map(),
    previousTasks: new Map(),
    estimatedBytes: 0,
    bytes: undefined,
    waiters: [],
    expectedIndex,
  };
}

export function hasCapacity(entry: PendingEntry, changeCount: number, bytes: number): boolean {
  const totalChanges = entry.changes.length + changeCount;
  return totalChanges <= MAX_CHANGES_PER_ENTRY && entry.estimatedBytes + bytes <= MAX_ENTRY_BYTES;
}

/** Adds the changes of an update to an entry that was not proposed yet, and to the pending state. */
export function addChanges(
  entry: PendingEntry,
  newChanges: readonly Change[],
  pendingState: PendingState,
): void {
  const { changes, taskPositions, previousTasks, proposedAtMs, expectedIndex } = entry;
  for (const change of newChanges) {
    const id = idOfTask(change);
    if (id !== undefined && !previousTasks.has(id)) previousTasks.set(id, pendingState.view.tasks.get(id));
  }
  for (const change of pendingState.add({ changes: newChanges, proposedAtMs }, expectedIndex)) {
    const id = idOfTask(change);
    const position = id === undefined ? undefined : taskPositions.get(id);
    if (change.kind === 'put' && position !== undefined) {
      changes[position] = change;
      continue;
    }
    if (id !== undefined && change.kind === 'put') taskPositions.set(id, changes.length);
    else if (id !== undefined) taskPositions.delete(id);
    changes.push(change);
  }
}

/** Applies an entry that was not proposed yet to a new pending state. */
export function reapplyEntry(entry: PendingEntry, pendingState: PendingState): void {
  const { changes } = entry;
  entry.changes = [];
  entry.taskPositions.clear();
  entry.previousTasks.clear();
  addChanges(entry, changes, pendingState);
}

function idOfTask(change: Change): string | undefined {
  if (change.kind === 'remove') return change.objectKind === 'task' ? change.id : undefined;
  return change.object.kind === 'task' ? change.object.id : undefined;
}
