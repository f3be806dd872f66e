/** The items that are in only one of two lists, compared by identity. An item that moved may be listed as both. */
export interface ListDifference<T> {
  readonly removed: readonly T[];
  readonly added: readonly T[];
}

/**
 * Compares the lists item by item, because they usually differ in only a few places. After the first difference of more
 * than one item, compares the rest as sets.
 */
export function listDifference<T extends object>(
  before: readonly T[],
  after: readonly T[],
): ListDifference<T> {
  const removed: T[] = [];
  const added: T[] = [];
  let [left, right] = [0, 0];
  for (;;) {
    const [oldItem, newItem] = [before[left], after[right]];
    if (oldItem === undefined || newItem === undefined) break;
    if (oldItem === newItem) {
      left++;
      right++;
      continue;
    }
    // The next items show whether one was removed, added, or replaced.
    const [nextOld, nextNew] = [before[left + 1], after[right + 1]];
    const isReplaced = nextOld === nextNew;
    const isRemoved = isReplaced || nextOld === newItem;
    const isAdded = nextOld !== newItem && (isReplaced || oldItem === nextNew);
    if (!isRemoved && !isAdded) break;
    if (isRemoved) {
      removed.push(oldItem);
      left++;
    }
    if (isAdded) {
      added.push(newItem);
      right++;
    }
  }
  const [remainingBefore, remainingAfter] = [new Set(before.slice(left)), new Set(after.slice(right))];
  for (const item of remainingBefore) if (!remainingAfter.has(item)) removed.push(item);
  for (const item of remainingAfter) if (!remainingBefore.has(item)) added.push(item);
  return { removed, added };
}

/** A map with a short list of unique values for each key. A key is deleted with its last value. */
export type Multimap<K, V> = Map<K, readonly V[]>;

export function addValue<K, V>(map: Multimap<K, V>, key: K, value: V): void {
  const values = map.get(key);
  map.set(key, values === undefined ? [value] : [...values, value]);
}

export function removeValue<K, V>(map: Multimap<K, V>, key: K, value: V): void {
  const remaining = map.get(key)?.filter((other) => other !== value) ?? [];
  if (remaining.length === 0) map.delete(key);
  else map.set(key, remaining);
}

/** The maximum number of names in a sentence. */
const MAX_NAMES = 5;

/** Returns the first names and the number of the others: `a, b, c, d, e and 3 more`; empty without names. */
export function shortList(names: readonly string[], limit = MAX_NAMES): string {
  const more = names.length > limit ? ` and ${names.length - limit} more` : '';
  return `${names.slice(0, limit).join(', ')}${more}`;
}
