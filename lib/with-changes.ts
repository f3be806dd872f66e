import { isSameData, ownEntry } from './same-data.ts';
import { isRecord } from './text/json-fields.ts';

interface MergeOptions {
  /**
   * True if `before` is what a client saw of `current`, which may lack fields. List items that it left unchanged then
   * keep their full value, and it only adds to an object of which it saw nothing. Otherwise, these change as a whole.
   */
  readonly isView?: boolean;
  /** Identifies the items of lists, which are then merged one by one. */
  readonly keyOf?: (item: unknown) => string;
}

/** Performs a three-way merge: returns `current` with the differences between `before` and `after` applied. */
export function withChanges<Data>(
  current: Data,
  before: unknown,
  after: unknown,
  options: MergeOptions = {},
): Data {
  if (isSameData(before, after)) return current;
  const { isView = false } = options;
  if (
    isView &&
    Array.isArray(current) &&
    Array.isArray(before) &&
    Array.isArray(after) &&
    current.length === before.length
  ) {
    return after.map((item) => {
      const index = before.findIndex((other) => isSameData(other, item));
      return index < 0 ? item : current[index];
    }) as Data;
  }
  const { keyOf } = options;
  if (keyOf !== undefined && Array.isArray(current) && Array.isArray(after) && !isSameData(current, before))
    return withChangedItems(current, Array.isArray(before) ? before : [], after, keyOf) as Data;
  const seen = isView ? (before ?? {}) : before;
  if (!isRecord(current) || !isRecord(seen) || !isRecord(after)) return after as Data;
  const entries = [...new Set([...Object.keys(current), ...Object.keys(after)])].map((name) => [
    name,
    withChanges(ownEntry(current, name), ownEntry(seen, name), ownEntry(after, name), options),
  ]);
  return Object.fromEntries(entries.filter(([, value]) => value !== undefined));
}

/** A list never becomes empty by the merge alone, because an empty list of users or clients keeps nobody out. */
function withChangedItems(
  current: readonly unknown[],
  before: readonly unknown[],
  after: readonly unknown[],
  keyOf: (item: unknown) => string,
): readonly unknown[] {
  const byKey = (items: readonly unknown[]) => new Map(items.map((item) => [keyOf(item), item]));
  const [merged, earlier, later] = [byKey(current), byKey(before), byKey(after)];
  if (merged.size < current.length || later.size < after.length) return after;
  for (const key of earlier.keys()) if (!later.has(key)) merged.delete(key);
  for (const [key, item] of later) {
    if (!isSameData(earlier.get(key), item))
      merged.set(key, withChanges(merged.get(key), earlier.get(key), item, { keyOf }));
  }
  return merged.size === 0 ? after : [...merged.values()];
}
