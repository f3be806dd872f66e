import { isSameData, ownEntry } from '../../lib/same-data.ts';
import { isRecord } from '../../lib/text/json-fields.ts';

type Fields = Readonly<Record<string, unknown>>;

/** Items that the client left unchanged keep their full value from `current`. Other items come from `wanted`. */
function changeList(
  current: readonly unknown[],
  shown: readonly unknown[],
  wanted: readonly unknown[],
): unknown {
  return wanted.map((item) => {
    const index = shown.findIndex((other) => isSameData(other, item));
    return index < 0 ? item : current[index];
  });
}

function changeFields(current: Fields, shown: Fields, wanted: Fields): unknown {
  const names = new Set([...Object.keys(current), ...Object.keys(wanted)]);
  const changed = [...names].map((name) => [
    name,
    change(ownEntry(current, name), ownEntry(shown, name), ownEntry(wanted, name)),
  ]);
  return Object.fromEntries(changed.filter(([, value]) => value !== undefined));
}

function change(current: unknown, shown: unknown, wanted: unknown): unknown {
  if (isSameData(shown, wanted)) return current;
  if (Array.isArray(current) && Array.isArray(shown) && Array.isArray(wanted)) {
    return current.length === shown.length ? changeList(current, shown, wanted) : wanted;
  }
  // If the client saw nothing of an object, it only adds to it.
  const seen = shown ?? {};
  return isRecord(current) && isRecord(seen) && isRecord(wanted)
    ? changeFields(current, seen, wanted)
    : wanted;
}

/**
 * Performs a three-way merge. `shown` is the part of `current` that a client saw, and `wanted` is what it sent back.
 * Returns `current` with the differences between these two applied.
 */
export function withChanges<Data>(current: Data, shown: Data, wanted: Data): Data {
  return change(current, shown, wanted) as Data;
}
