import { isSameData, ownEntry } from './same-data.ts';
import { isRecord } from './text/json-fields.ts';

interface MergeOptions {
  /**
   * True if `before` is what a client saw of `current`, which may lack fields. List items that it left unchanged then
   * keep their full value, and it only adds to an object of which it saw nothing. Otherwise, these change as a whole.
   */
  readonly isView?: boolean;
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
  const seen = isView ? (before ?? {}) : before;
  if (!isRecord(current) || !isRecord(seen) || !isRecord(after)) return after as Data;
  const entries = [...new Set([...Object.keys(current), ...Object.keys(after)])].map((name) => [
    name,
    withChanges(ownEntry(current, name), ownEntry(seen, name), ownEntry(after, name), options),
  ]);
  return Object.fromEntries(entries.filter(([, value]) => value !== undefined));
}
