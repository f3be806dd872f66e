import { isRecord } from './text/json-fields.ts';

/** The recursion limit of `isSameData`, which returns false beyond it. Real data is never nested this deeply. */
const MAX_DEPTH = 64;

type Fields = Readonly<Record<string, unknown>>;

/**
 * Reports whether two plain values are equal: the order of keys is irrelevant, and an absent field equals an undefined
 * one.
 */
export function isSameData(left: unknown, right: unknown, depth = 0): boolean {
  if (left === right || Object.is(left, right)) return true;
  if (typeof left !== 'object' || typeof right !== 'object' || left === null || right === null) return false;
  if (depth > MAX_DEPTH) return false;
  if (Array.isArray(left) || Array.isArray(right)) {
    if (!Array.isArray(left) || !Array.isArray(right) || left.length !== right.length) return false;
    return left.every((item, index) => isSameData(item, right[index], depth + 1));
  }
  const [leftFields, rightFields] = [left as Fields, right as Fields];
  return (
    Object.keys(leftFields).every((name) =>
      isSameData(leftFields[name], ownEntry(rightFields, name), depth + 1),
    ) &&
    Object.keys(rightFields).every(
      (name) => rightFields[name] === undefined || Object.hasOwn(leftFields, name),
    )
  );
}

export interface DataDifference {
  /** Field names from the top, separated by dots: `task.container.image`. */
  readonly path: string;
  /** Undefined if the field did not exist. */
  readonly before: unknown;
  readonly after: unknown;
}

/** Returns the deepest differences between two pieces of plain data. Lists are compared as a whole. */
export function dataDifferences(before: unknown, after: unknown, path = ''): readonly DataDifference[] {
  if (isSameData(before, after)) return [];
  if (!isRecord(before) || !isRecord(after)) return [{ path, before, after }];
  const names = [...new Set([...Object.keys(before), ...Object.keys(after)])];
  return names.flatMap((name) =>
    dataDifferences(before[name], after[name], path === '' ? name : `${path}.${name}`),
  );
}

/** Returns an own property of a table, never an inherited one such as `constructor`. */
export function ownEntry<Value>(table: Readonly<Record<string, Value>>, word: string): Value | undefined {
  return Object.hasOwn(table, word) ? table[word] : undefined;
}
