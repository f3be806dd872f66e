import type { AssignmentItem, AssignmentKey } from '../../../lib/domain/assignment.ts';
import { type Bookmark, bookmark, changedSince } from '../../store/core/journal.ts';
import type { StoreView } from '../../store/store.ts';
import {
  type AssignmentDelta,
  type AssignmentSet,
  changedItems,
  isSameAssignment,
  NO_DELTA,
  networkItems,
} from './assignment-set.ts';

/** The maximum number of recorded changes for streams that have not sent them yet. */
const MAX_CHANGES_KEPT = 200_000;
/** The maximum number of cached deltas for streams that need the same one. */
const MAX_DELTAS_KEPT = 16;

/** The part of the assignments that is the same for every node, computed once. */
export interface NetworkStates {
  /** Updates and returns the network state. The next call modifies the returned set in place. */
  update(view: StoreView): AssignmentSet;
  version(): number;
  /** Returns the first version that includes a log entry; infinity if `update` has not seen the entry yet. */
  versionAt(index: number): number;
  /** Returns the changes since a version; undefined when that is too old. */
  deltaFrom(version: number): AssignmentDelta | undefined;
}

interface VersionChanges {
  readonly version: number;
  /** The last log entry that the version before includes. */
  readonly afterIndex: number;
  /** The kinds and IDs of the changed items. */
  readonly keys: ReadonlyMap<string, AssignmentKey>;
}

export function createNetworkStates(): NetworkStates {
  const itemsByKey = new Map<string, AssignmentItem>();
  let mark: Bookmark | undefined;
  let index = -1;
  let version = 0;
  const history: VersionChanges[] = [];
  let historySize = 0;
  let deltas = new Map<number, AssignmentDelta>();

  const put = (
    key: string,
    next: AssignmentItem | undefined,
    changedKeys: Map<string, AssignmentKey>,
  ): void => {
    const current = itemsByKey.get(key);
    if (current === next || (current !== undefined && next !== undefined && isSameAssignment(current, next)))
      return;
    const { kind, id } = (current ?? next) as AssignmentItem;
    changedKeys.set(key, { kind, id });
    if (next === undefined) itemsByKey.delete(key);
    else itemsByKey.set(key, next);
  };

  const applyChanges = (view: StoreView, changedKeys: Map<string, AssignmentKey>): void => {
    const changed = changedSince(view.journal, mark);
    const items = changed === undefined ? undefined : changedItems(view, changed);
    if (items !== undefined) {
      for (const [key, item] of items) put(key, item, changedKeys);
      return;
    }
    const all = networkItems(view);
    for (const key of [...itemsByKey.keys()]) if (!all.has(key)) put(key, undefined, changedKeys);
    for (const [key, item] of all) put(key, item, changedKeys);
  };

  const trimHistory = (): void => {
    while (historySize > MAX_CHANGES_KEPT && history.length > 1)
      historySize -= history.shift()?.keys.size ?? 0;
  };

  return {
    update(view) {
      if (view.index === index && mark?.journal === view.journal) return itemsByKey;
      const changedKeys = new Map<string, AssignmentKey>();
      applyChanges(view, changedKeys);
      mark = bookmark(view.journal);
      const afterIndex = index;
      index = view.index;
      if (changedKeys.size === 0) return itemsByKey;
      version += 1;
      history.push({ version, afterIndex, keys: changedKeys });
      historySize += changedKeys.size;
      deltas = new Map();
      trimHistory();
      return itemsByKey;
    },
    version: () => version,
    versionAt(wanted) {
      if (wanted > index) return Number.POSITIVE_INFINITY;
      return (history.findLast(({ afterIndex }) => afterIndex < wanted) ?? history[0])?.version ?? version;
    },
    deltaFrom(from) {
      if (from === version) return NO_DELTA;
      const cached = deltas.get(from);
      if (cached !== undefined) return cached;
      if ((history[0]?.version ?? Number.POSITIVE_INFINITY) > from + 1) return undefined;
      const keys = new Map<string, AssignmentKey>();
      for (const entry of history)
        if (entry.version > from) for (const [key, item] of entry.keys) keys.set(key, item);
      const updates: AssignmentItem[] = [];
      const removals: AssignmentKey[] = [];
      for (const [key, { kind, id }] of keys) {
        const item = itemsByKey.get(key);
        if (item === undefined) removals.push({ kind, id });
        else updates.push(item);
      }
      const delta = { updates, removals };
      if (deltas.size < MAX_DELTAS_KEPT) deltas.set(from, delta);
      return delta;
    },
  };
}
