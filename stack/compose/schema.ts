import { listOr, quote } from '../../lib/text/requirements.ts';
import { nearestWord } from '../../lib/text/user-text.ts';
import { MAX_ITEMS } from '../bounds.ts';
import { type Findings, MAX_FINDINGS } from '../text/findings.ts';
import { type Entry, itemsOf, kindOf, type Mapping, toData, type Value } from '../text/tree.ts';
import { checkIgnoredExtension } from './extension-keys.ts';

/** The context for reading the values of a file. */
export interface ReadContext {
  readonly findings: Findings;
  /** Resolves a path that starts with `.` or `~` to an absolute path. */
  readonly resolvePath: (path: string) => string;
  readonly isPasted?: boolean | undefined;
  /** True for containers of one node, whose ports differ from those of services. */
  readonly isOneNode?: boolean | undefined;
}

/**
 * The schema of one key in a stack file. `read` validates a value and converts it to Compose's long syntax; it returns
 * undefined after an error. `merge` combines the value from an earlier file with the value from a later file.
 */
export interface Schema {
  readonly read: (value: Value, path: string, context: ReadContext) => Value | undefined;
  readonly merge: (base: Value, over: Value) => Value;
  /** The schemas below a mapping with fixed keys. */
  readonly keys?: Readonly<Record<string, Schema>>;
}

type Read = Schema['read'];

const takeLater: Schema['merge'] = (_base, over) => over;

/** Creates a schema. By default, the value from a later file replaces the earlier value. */
export function schema(read: Read, merge: Schema['merge'] = takeLater): Schema {
  return { read, merge };
}

export function reportWrongType(
  value: Value,
  path: string,
  expected: string,
  context: ReadContext,
  help = '',
): undefined {
  const isEmpty = value.kind === 'scalar' && value.value === null;
  const hint = isEmpty ? 'remove the key, or add a value' : help;
  context.findings.error(value.place, `${path} must be ${expected}, not ${kindOf(value)}`, hint);
  return undefined;
}

/** Any value, unchanged. */
export const anything: Schema = schema((value) => value);

/** Reports whether a key is a Compose extension (`x-...`), which may hold any value. */
export function isExtension(key: string): boolean {
  return key.startsWith('x-');
}

/** Merges mappings by key: the later value wins, or is merged with the earlier one by `mergeOf`. */
export function mergeMappings(
  base: Value,
  over: Value,
  mergeOf: (key: string) => Schema['merge'] = () => takeLater,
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
  context: ReadContext,
): void {
  // With many errors, suggestions are useless and take time.
  const suggestion = context.findings.errorCount() > MAX_FINDINGS ? null : nearestWord(key, known);
  const help = suggestion === null ? `use ${listOr([...known].sort())}` : `did you mean ${suggestion}?`;
  context.findings.error(
    entry.keyPlace,
    `${path === '' ? 'the file' : path} has the unknown key ${quote(key)}`,
    help,
  );
}

function childPath(path: string, key: string | number): string {
  return path === '' ? `${key}` : `${path}.${key}`;
}

/** A mapping that accepts the keys of `table` and any extension keys. */
export function fields(table: Readonly<Record<string, Schema>>, options: FieldsOptions = {}): Schema {
  const known = new Map(Object.entries(table));
  const read: Read = (value, path, context) => {
    if (value.kind === 'scalar' && value.value === null && options.nullable === true) {
      return { kind: 'mapping', entries: new Map(), place: value.place };
    }
    if (value.kind !== 'mapping') return reportWrongType(value, path, 'a mapping', context);
    const entries = new Map<string, Entry>();
    for (const [key, entry] of value.entries) {
      const rule = known.get(key) ?? (isExtension(key) ? anything : undefined);
      if (!known.has(key) && isExtension(key) && context.findings.errorCount() <= MAX_FINDINGS)
        checkIgnoredExtension(key, entry, path, context.findings);
      if (rule === undefined) refuseUnknownKey(key, entry, path, [...known.keys()], context);
      else addEntry(entries, key, entry, rule, childPath(path, key), context);
    }
    for (const key of options.required ?? []) {
      if (!value.entries.has(key)) context.findings.error(value.place, `${path} needs ${quote(key)}`);
    }
    return { ...value, entries };
  };
  const merge: Schema['merge'] = (base, over) =>
    mergeMappings(base, over, (key) => known.get(key)?.merge ?? takeLater);
  return { read, merge, keys: table };
}

/** Reads the value of a key, and stores the result below the same key. */
function addEntry(
  entries: Map<string, Entry>,
  key: string,
  entry: Entry,
  rule: Schema,
  path: string,
  context: ReadContext,
): void {
  const { value } = entry;
  const read = value.tag === 'reset' ? value : rule.read(value, path, context);
  if (read !== undefined) {
    entries.set(key, { ...entry, value: value.tag === undefined ? read : { ...read, tag: value.tag } });
  } else if (value.kind === 'scalar' && (value.value === '' || value.value === null)) {
    // An empty value removes the value from an earlier file.
    entries.set(key, { ...entry, value: { ...value, tag: 'reset' } });
  }
}

interface RecordOptions {
  readonly nullable?: boolean;
  /** The pattern of keys; absent = any. */
  readonly names?: RegExp;
}

/** A mapping from user-defined names to values of one schema. */
export function record(of: Schema, { nullable = false, names }: RecordOptions = {}): Schema {
  const read: Read = (value, path, context) => {
    if (value.kind !== 'mapping') return reportWrongType(value, path, 'a mapping', context);
    const entries = new Map<string, Entry>();
    for (const [key, entry] of value.entries) {
      const { value: item, keyPlace } = entry;
      if (names !== undefined && !names.test(key)) {
        const help = 'use letters, digits, ".", "_" and "-"; variables in names are not replaced';
        context.findings.error(keyPlace, `${path}: invalid name ${quote(key)}`, help);
      } else if (nullable && item.kind === 'scalar' && item.value === null) entries.set(key, entry);
      else addEntry(entries, key, entry, of, childPath(path, key), context);
    }
    return { ...value, entries };
  };
  return schema(read, (base, over) =>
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
  /** Identifies items when files are merged: a later item replaces an item with the same key. Absent = append. */
  readonly keyOf?: (item: Value) => string;
}

function refuseDuplicates(items: readonly Value[], path: string, context: ReadContext): void {
  const seen = new Map<string, Value>();
  for (const item of items) {
    const text = JSON.stringify(toData(item));
    const first = seen.get(text);
    if (first === undefined) seen.set(text, item);
    else {
      const where = `line ${first.place.line}`;
      context.findings.error(item.place, `${path} has ${quote(text)} twice`, `already defined at ${where}`);
    }
  }
}

export function joinLists(base: Value, over: Value, keyOf: (item: Value) => string): Value {
  const items = new Map<string, Value>();
  for (const item of [...itemsOf(base), ...itemsOf(over)]) items.set(keyOf(item), item);
  return { ...base, kind: 'list', items: [...items.values()] };
}

export function listOf(
  readItem: (item: Value, path: string, context: ReadContext) => Value | readonly Value[] | undefined,
  { single = false, unique = false, keyOf }: ListOptions = {},
): Schema {
  const read: Read = (value, path, context) => {
    const isSingle = single && value.kind === 'scalar' && value.value !== null;
    if (value.kind !== 'list' && !isSingle) {
      const help = value.kind === 'scalar' && value.value !== null ? 'add "- " before the value' : '';
      return reportWrongType(value, path, 'a list', context, help);
    }
    const items = value.kind === 'list' ? value.items : [value];
    if (unique) refuseDuplicates(items, path, context);
    const found: Value[] = [];
    for (const [index, item] of items.entries()) {
      const read = readItem(item, childPath(path, index), context) ?? [];
      found.push(...('kind' in read ? [read] : read));
      if (found.length <= MAX_ITEMS) continue;
      context.findings.error(item.place, `${path} has more than ${MAX_ITEMS} items`);
      break;
    }
    return { kind: 'list', items: found, place: value.place };
  };
  return schema(read, (base, over) =>
    keyOf === undefined
      ? { ...base, kind: 'list', items: [...itemsOf(base), ...itemsOf(over)] }
      : joinLists(base, over, keyOf),
  );
}

export function emptyMapping({ place }: Value): Mapping {
  return { kind: 'mapping', entries: new Map(), place };
}
