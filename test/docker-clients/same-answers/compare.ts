import type { Reply } from './engine-side.ts';

/** A difference between two responses. */
export interface Difference {
  /** Such as `container inspect State.Status`. List items are written as `[]`. */
  readonly where: string;
  readonly real: unknown;
  readonly own: unknown;
}

const NEVER = '0001-01-01T00:00:00Z';

/** Replaces IDs, times and other values that always differ. */
function comparableText(text: string, names: ReadonlyMap<string, string>): string {
  if (text === NEVER) return text;
  if (/^\d{4}-\d\d-\d\dT[\d:.]+(?:Z|[+-]\d\d:\d\d)$/.test(text)) return '(time)';
  // Volumes without a name have a generated one.
  const plain = text.replace(/\b[0-9a-f]{64}(?:-image)?-\d+\b/g, '(id)');
  // IDs of swarm objects.
  if (/^[0-9a-z]{25}$/.test(text)) return '(id)';
  const named = plain.replace(/\b[0-9a-f]{64}\b|\b[0-9a-f]{12}\b/g, (id) => {
    for (const [known, name] of names) if (known === id || known.startsWith(id)) return `(${name})`;
    return '(id)';
  });
  return named
    .replace(/^[a-z]+_[a-z]+$/, '(made-up name)')
    .replace(/^(?:[0-9a-f]{2}:){5}[0-9a-f]{2}$/, '(mac)')
    .replace(/^(?:Up|Exited \(\d+\)) .*/, (status) =>
      status.replace(/Less than a second|About a minute|\d+ (?:seconds?|minutes?)/, '(age)'),
    );
}

/** Returns all values by their path. Sorts lists of objects, whose order is undefined. */
function leavesOf(
  value: unknown,
  names: ReadonlyMap<string, string>,
  place = '',
): ReadonlyMap<string, unknown> {
  const leaves = new Map<string, unknown>();
  const put = (inner: ReadonlyMap<string, unknown>) => {
    for (const [key, leaf] of inner) leaves.set(key, leaf);
  };
  if (Array.isArray(value)) {
    const texts = value.map((item) => JSON.stringify([...leavesOf(item, names)]));
    if (value.every((item) => typeof item !== 'object' || item === null)) {
      const items = value.map((item) => (typeof item === 'string' ? comparableText(item, names) : item));
      // The order of removed objects is undefined.
      leaves.set(place, (place.endsWith('Deleted') ? items.sort() : items).join(' | '));
    } else {
      // Sorts items with equal names by their other fields.
      const order = value.map((item, at) => ({
        item,
        key: `${comparableText(keyOf(item), names)} ${texts[at]}`,
      }));
      order.sort((one, other) => (one.key < other.key ? -1 : 1));
      leaves.set(`${place}.length`, value.length);
      for (const [at, { item }] of order.entries()) put(leavesOf(item, names, `${place}[${at}]`));
    }
    if (value.length === 0) leaves.set(place, null);
  } else if (typeof value === 'object' && value !== null) {
    const entries = Object.entries(value);
    // Go clients treat `{}`, `[]`, null and a missing field the same.
    if (entries.length === 0) leaves.set(place, null);
    for (const [name, item] of entries) {
      put(leavesOf(item, names, `${place}.${comparableText(name, names)}`));
    }
  } else {
    leaves.set(place, typeof value === 'string' ? comparableText(value, names) : value);
  }
  return leaves;
}

function keyOf(item: unknown): string {
  const { Names, Name, Destination, Spec, Slot } = (item ?? {}) as Readonly<Record<string, unknown>>;
  const ofService = (Spec as { readonly Name?: string } | undefined)?.Name;
  return String(Names ?? Name ?? Destination ?? ofService ?? Slot ?? '');
}

const isNothing = (value: unknown) =>
  value === undefined || value === null || value === '' || value === 0 || value === false;

/** Returns the differences between two responses. Compares only the status of errors. */
export function differencesOf(
  kind: string,
  replies: readonly [Reply, Reply],
  names: readonly [ReadonlyMap<string, string>, ReadonlyMap<string, string>],
): readonly Difference[] {
  const [real, own] = replies;
  if (real.status !== own.status) {
    const describe = ({ status, value }: Reply) => `${status} ${JSON.stringify(value)?.slice(0, 300) ?? ''}`;
    return [{ where: `${kind} status`, real: describe(real), own: describe(own) }];
  }
  if (real.status >= 400) return [];
  const [ofReal, ofOwn] = [leavesOf(real.value, names[0]), leavesOf(own.value, names[1])];
  return [...new Set([...ofReal.keys(), ...ofOwn.keys()])].flatMap((place) => {
    const [one, other] = [ofReal.get(place), ofOwn.get(place)];
    if (one === other || (isNothing(one) && isNothing(other))) return [];
    return [{ where: `${kind} ${place.replace(/\[\d+\]/g, '[]')}`, real: one, own: other }];
  });
}
