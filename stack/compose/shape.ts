import { nearestWord } from '../../lib/text/user-text.ts';
import { listOr, quote } from '../../lib/validation/rule.ts';
import { MAX_ITEMS } from '../bounds.ts';
import { type Findings, MAX_FINDINGS } from '../text/findings.ts';
import { type Entry, itemsOf, kindOf, type Mapping, toData, type Value } from '../text/tree.ts';

/** The context for reading the values of a file. */
export interface Reading {
  readonly findings: Findings;
  /** Makes a path absolute that starts with a dot or `~`. */
  readonly resolvePath: (path: string) => string;
}

/**
 * The allowed values at one place of a stack file. `read` returns a value in long form, or undefined after an error.
 * `merge` applies the value of a later file to an earlier one.
 */
export interface Shape {
  readonly read: (value: Value, path: string, reading: Reading) => Value | undefined;
  readonly merge: (base: Value, over: Value) => Value;
}

type Read = Shape['read'];

const takeLater: Shape['merge'] = (_base, over) => over;

/** Returns a shape whose later value replaces the earlier one. */
export function shape(read: Read, merge: Shape['merge'] = takeLater): Shape {
  return { read, merge };
}

/** Reports a value of the wrong type. */
export function refuseKind(
  value: Value,
  path: string,
  expected: string,
  reading: Reading,
  help = '',
): undefined {
  const isEmpty = value.kind === 'scalar' && value.value === null;
  const hint = isEmpty ? 'remove the key, or add a value' : help;
  reading.findings.refuse(value.place, `${path} must be ${expected}, not ${kindOf(value)}`, hint);
  return undefined;
}

/** Any value, unchanged. */
export const anything: Shape = shape((value) => value);

/** Extension keys, for notes and other programs. */
export function isExtension(key: string): boolean {
  return key.startsWith('x-');
}

/** Merges mappings by key: the later value wins, or is merged with the earlier one by `mergeOf`. */
export function mergeMappings(
  base: Value,
  over: Value,
  mergeOf: (key: string) => Shape['merge'] = () => takeLater,
): Value {
  if (base.kind !== 'mapping' || over.kind !== 'mapping') return over;
  const entries = new Map<string, Entry>(base.entries);
  for (const [key, entry] of over.entries) {
    const before = entries.get(key);
    const { value } = entry;
    if (value.tag === 'reset') entries.delete(key);
    else if (before === undefined || value.tag === 'override')
      entries.set(key, { ...entry, value: untagged(value) });
    else entries.set(key, { ...entry, value: mergeOf(key)(before.value, value) });
  }
  return { ...base, entries };
}

export function untagged(value: Value): Value {
  if (value.tag === undefined) return value;
  const { tag: _, ...plain } = value;
  return plain as Value;
}

interface FieldsOptions {
  /** Allows null instead of an empty mapping. */
  readonly nullable?: boolean;
  readonly required?: readonly string[];
}

function refuseUnknownKey(
  key: string,
  entry: Entry,
  path: string,
  known: readonly string[],
  reading: Reading,
): void {
  // With many errors, suggestions are useless and take time.
  const near = reading.findings.errorCount() > MAX_FINDINGS ? null : nearestWord(key, known);
  const help = near === null ? `use ${listOr([...known].sort())}` : `did you mean ${near}?`;
  reading.findings.refuse(
    entry.keyPlace,
    `${path === '' ? 'the file' : path} has the unknown key ${quote(key)}`,
    help,
  );
}

function inside(path: string, key: string | number): string {
  return path === '' ? `${key}` : `${path}.${key}`;
}

/** A mapping with the keys of a table, and `x-…`. */
export function fields(table: Readonly<Record<string, Shape>>, options: FieldsOptions = {}): Shape {
  const known = new Map(Object.entries(table));
  const read: Read = (value, path, reading) => {
    if (value.kind === 'scalar' && value.value === null && options.nullable === true) {
      return { kind: 'mapping', entries: new Map(), place: value.place };
    }
    if (value.kind !== 'mapping') return refuseKind(value, path, 'a mapping', reading);
    const entries = new Map<string, Entry>();
    for (const [key, entry] of value.entries) {
      const rule = known.get(key) ?? (isExtension(key) ? anything : undefined);
      if (rule === undefined) refuseUnknownKey(key, entry, path, [...known.keys()], reading);
      else addEntry(entries, key, entry, rule, inside(path, key), reading);
    }
    for (const key of options.required ?? []) {
      if (!value.entries.has(key)) reading.findings.refuse(value.place, `${path} needs ${quote(key)}`);
    }
    return { ...value, entries };
  };
  return shape(read, (base, over) => mergeMappings(base, over, (key) => known.get(key)?.merge ?? takeLater));
}

/** Reads the value of a key, and stores the result below the same key. */
function addEntry(
  entries: Map<string, Entry>,
  key: string,
  entry: Entry,
  rule: Shape,
  path: string,
  reading: Reading,
): void {
  const { value } = entry;
  const read = value.tag === 'reset' ? value : rule.read(value, path, reading);
  if (read !== undefined) {
    entries.set(key, { ...entry, value: value.tag === undefined ? read : { ...read, tag: value.tag } });
  } else if (value.kind === 'scalar' && (value.value === '' || value.value === null)) {
    // An empty value removes that of an earlier file.
    entries.set(key, { ...entry, value: { ...value, tag: 'reset' } });
  }
}

interface RecordOptions {
  readonly nullable?: boolean;
  /** The pattern of keys; absent = any. */
  readonly names?: RegExp;
}

/** A mapping from user-defined names to values of one shape. */
export function record(of: Shape, { nullable = false, names }: RecordOptions = {}): Shape {
  const read: Read = (value, path, reading) => {
    if (value.kind !== 'mapping') return refuseKind(value, path, 'a mapping', reading);
    const entries = new Map<string, Entry>();
    for (const [key, entry] of value.entries) {
      const { value: item, keyPlace } = entry;
      if (names !== undefined && !names.test(key)) {
        const help = 'use letters, digits, ".", "_" and "-"; variables in names are not replaced';
        reading.findings.refuse(keyPlace, `${path}: invalid name ${quote(key)}`, help);
      } else if (nullable && item.kind === 'scalar' && item.value === null) entries.set(key, entry);
      else addEntry(entries, key, entry, of, inside(path, key), reading);
    }
    return { ...value, entries };
  };
  return shape(read, (base, over) =>
    mergeMappings(
      base,
      over,
      () => (before, after) => (before.kind === 'mapping' ? of.merge(before, after) : after),
    ),
  );
}

interface ListOptions {
  /** Allows a single value without a list. */
  readonly single?: boolean;
  readonly unique?: boolean;
  /** When merging, the later item with a key wins; absent = all are kept. */
  readonly keyOf?: (item: Value) => string;
}

function refuseDuplicates(items: readonly Value[], path: string, reading: Reading): void {
  const seen = new Map<string, Value>();
  for (const item of items) {
    const text = JSON.stringify(toData(item));
    const first = seen.get(text);
    if (first === undefined) seen.set(text, item);
    else {
      const where = `line ${first.place.line}`;
      reading.findings.refuse(item.place, `${path} has ${quote(text)} twice`, `already defined at ${where}`);
    }
  }
}

export function joinLists(base: Value, over: Value, keyOf: (item: Value) => string): Value {
  const items = new Map<string, Value>();
  for (const item of [...itemsOf(base), ...itemsOf(over)]) items.set(keyOf(item), item);
  return { ...base, kind: 'list', items: [...items.values()] };
}

export function listOf(
  readItem: (item: Value, path: string, reading: Reading) => Value | readonly Value[] | undefined,
  { single = false, unique = false, keyOf }: ListOptions = {},
): Shape {
  const read: Read = (value, path, reading) => {
    const isSingle = single && value.kind === 'scalar' && value.value !== null;
    if (value.kind !== 'list' && !isSingle) {
      const help = value.kind === 'scalar' && value.value !== null ? 'add "- " before the value' : '';
      return refuseKind(value, path, 'a list', reading, help);
    }
    const items = value.kind === 'list' ? value.items : [value];
    if (unique) refuseDuplicates(items, path, reading);
    const found: Value[] = [];
    for (const [index, item] of items.entries()) {
      const read = readItem(item, inside(path, index), reading) ?? [];
      found.push(...('kind' in read ? [read] : read));
      if (found.length <= MAX_ITEMS) continue;
      reading.findings.refuse(item.place, `${path} has more than ${MAX_ITEMS} items`);
      break;
    }
    return { kind: 'list', items: found, place: value.place };
  };
  return shape(read, (base, over) =>
    keyOf === undefined
      ? { ...base, kind: 'list', items: [...itemsOf(base), ...itemsOf(over)] }
      : joinLists(base, over, keyOf),
  );
}

export function emptyMapping({ place }: Value): Mapping {
  return { kind: 'mapping', entries: new Map(), place };
}
