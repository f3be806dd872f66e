import type { Position } from './position.ts';

/** How a value is merged with an earlier file: `!reset` removes the earlier value, `!override` replaces it. */
export type MergeTag = 'reset' | 'override';

interface Placed {
  readonly place: Position;
  readonly tag?: MergeTag;
  /** True if aliases can refer to the value. */
  readonly hasAnchor?: boolean;
}

/** A string, a number, a boolean, or null. */
export interface Scalar extends Placed {
  readonly kind: 'scalar';
  readonly value: string | number | boolean | null;
  /** The original text of a number, if formatting the value would not reproduce it: `0440`, `1.50`. */
  readonly written?: string;
  /** The text before its variables were replaced; absent if it had none. */
  readonly template?: string;
}

export interface List extends Placed {
  readonly kind: 'list';
  readonly items: readonly Value[];
}

export interface Entry {
  readonly keyPlace: Position;
  readonly value: Value;
}

export interface Mapping extends Placed {
  readonly kind: 'mapping';
  readonly entries: ReadonlyMap<string, Entry>;
}

/** A value in a stack file with its position. */
export type Value = Scalar | List | Mapping;

export function scalar(value: Scalar['value'], place: Position): Scalar {
  return { kind: 'scalar', value, place };
}

export function list(items: readonly Value[], place: Position): List {
  return { kind: 'list', items, place };
}

/** Returns a mapping; each key has the position of its value. */
export function mapping(pairs: Iterable<readonly [key: string, value: Value]>, place: Position): Mapping {
  const entries = new Map<string, Entry>();
  for (const [key, value] of pairs) entries.set(key, { keyPlace: value.place, value });
  return { kind: 'mapping', entries, place };
}

export function valueAt(value: Value | undefined, ...keys: readonly string[]): Value | undefined {
  let found = value;
  for (const key of keys) found = found?.kind === 'mapping' ? found.entries.get(key)?.value : undefined;
  return found;
}

/** Returns the entries of a mapping; none for other values. */
export function entriesOf(value: Value | undefined): readonly (readonly [key: string, value: Value])[] {
  if (value?.kind !== 'mapping') return [];
  return [...value.entries].map(([key, entry]) => [key, entry.value]);
}

/** Returns the items of a list; none for other values. */
export function itemsOf(value: Value | undefined): readonly Value[] {
  return value?.kind === 'list' ? value.items : [];
}

/** Returns a scalar as text; undefined for null and other values. */
export function textOf(value: Value | undefined): string | undefined {
  return value?.kind === 'scalar' && value.value !== null ? String(value.value) : undefined;
}

/** Returns the texts of a list, without items of other types. */
export function textListOf(value: Value | undefined): readonly string[] {
  return itemsOf(value).flatMap((item) => textOf(item) ?? []);
}

export function isTrue(value: Value | undefined): boolean {
  return value?.kind === 'scalar' && value.value === true;
}

/** Returns plain data without positions. All keys become own properties, including `__proto__`. */
export function toData(value: Value): unknown {
  if (value.kind === 'scalar') return value.value;
  if (value.kind === 'list') return value.items.map(toData);
  return Object.fromEntries([...value.entries].map(([key, entry]) => [key, toData(entry.value)]));
}

/** Returns the type of a value for messages. */
export function kindOf(value: Value): string {
  if (value.kind === 'list') return 'a list';
  if (value.kind === 'mapping') return 'a mapping';
  if (value.value === null) return 'empty';
  if (typeof value.value === 'boolean') return `${value.value}`;
  return typeof value.value === 'number' ? 'a number' : 'a string';
}

/** Returns a mapping whose values are texts; empty for anything else. */
export function textMapOf(value: Value | undefined): Readonly<Record<string, string>> {
  return Object.fromEntries(entriesOf(value).map(([name, item]) => [name, textOf(item) ?? '']));
}
