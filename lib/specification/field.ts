import type { Labels } from '../domain/objects.ts';
import { type SkepError, UsageError } from '../errors.ts';
import { listOr } from '../text/requirements.ts';
import { parseBoolean, parseByteCount, parseDurationMs, parseNanoCpus } from '../text/units.ts';
import type { Inputs } from './inputs.ts';

/** A value of a specification: how to parse it and how to set it. */
export interface Field<Spec, Value> {
  readonly read: ReadValue<Value>;
  readonly set: (spec: Spec, value: Value) => Spec;
}

/** A list that values can be added to. One input text may yield several values, or none. */
export interface AppendableField<Spec, Item> {
  readonly read: ReadValue<readonly Item[]>;
  readonly add: (spec: Spec, items: readonly Item[], inputs: Inputs) => Spec;
}

/** A list whose values can be removed one by one. */
export interface ListField<Spec, Item> extends AppendableField<Spec, Item> {
  readonly remove: (spec: Spec, names: readonly string[], inputs: Inputs) => Spec;
}

/** Returns the field for a single value. `none` is the value, such as 0, that removes the setting. */
export function valueField<Spec, Value, None = never>(
  lens: Lens<Spec, Value>,
  read: ReadValue<Value | None>,
  none?: Value | None,
): Field<Spec, Value | None> {
  return {
    read,
    set: (spec, value) => lens.put(spec, value === none ? undefined : (value as Value)),
  };
}

interface ListRules<Item> {
  /** The last item with a key wins. */
  readonly keyOf: (item: Item) => string;
  /** Returns a test for the items to remove when the user gives `name`. By default, `name` is compared with the key. */
  readonly named?: (name: string) => (item: Item) => boolean;
  /**
   * True to append new items at the end, keeping duplicates among them for validation to reject. By default, a new item
   * takes the position of the item that it replaces.
   */
  readonly newLast?: boolean;
}

/** Returns the field for a list where items replace those with the same key. */
export function listField<Spec, Item>(
  lens: Lens<Spec, readonly Item[]>,
  read: ReadValue<readonly Item[]>,
  { keyOf, named = (name) => (item) => keyOf(item) === name, newLast = false }: ListRules<Item>,
): ListField<Spec, Item> {
  const itemsOf = (spec: Spec) => lens.get(spec) ?? [];
  const merge = (existing: readonly Item[], added: readonly Item[]): readonly Item[] => {
    if (!newLast) return [...new Map([...existing, ...added].map((item) => [keyOf(item), item])).values()];
    const keys = new Set(added.map(keyOf));
    return [...existing.filter((item) => !keys.has(keyOf(item))), ...added];
  };
  return {
    read,
    add: (spec, items) => lens.put(spec, merge(itemsOf(spec), items)),
    remove: (spec, names) => {
      const tests = names.map(named);
      const remaining = itemsOf(spec).filter((item) => !tests.some((isRemoved) => isRemoved(item)));
      return lens.put(spec, remaining);
    },
  };
}

/** Returns the field for a list of unique words. */
export function wordsField<Spec>(lens: Lens<Spec, readonly string[]>): ListField<Spec, string> {
  return listField(lens, (text, refuse) => [readText(text, refuse)], { keyOf: (word) => word });
}

export function labelsField<Spec>(
  lens: Lens<Spec, Labels>,
  read: ReadValue<readonly [name: string, value: string]>,
): ListField<Spec, readonly [name: string, value: string]> {
  const entries: Lens<Spec, readonly (readonly [string, string])[]> = {
    get: (spec) => Object.entries(lens.get(spec) ?? {}),
    put: (spec, pairs) => lens.put(spec, Object.fromEntries(pairs ?? [])),
  };
  return listField(entries, (text, refuse, inputs) => [read(text, refuse, inputs)], {
    keyOf: ([name]) => name,
  });
}

/** Changes a field so that zero leaves the stored value unchanged. */
export function unchangedByZero<Spec>({ read, set }: Field<Spec, number>): Field<Spec, number> {
  return { read, set: (spec, value) => (value === 0 ? spec : set(spec, value)) };
}

/** A lens: gets and replaces one value in a specification, as in `lens('image').put(spec, 'nginx')`. */
export interface Lens<Spec, Value> {
  readonly get: (spec: Spec) => Value | undefined;
  /** Undefined removes an optional value. */
  readonly put: (spec: Spec, value: Value | undefined) => Spec;
}

type Defined<Value> = Exclude<Value, undefined>;

/** Returns the lenses of an object's fields by name. */
export function lensesOf<Spec extends object>() {
  return <Key extends keyof Spec>(key: Key): Lens<Spec, Defined<Spec[Key]>> => ({
    get: (spec) => spec[key] as Defined<Spec[Key]> | undefined,
    put: (spec, value) => {
      if (value !== undefined) return { ...spec, [key]: value };
      const { [key]: _, ...others } = spec;
      return others as Spec;
    },
  });
}

/** Returns the lens of a nested value. `blank` is used as the outer value when that is missing. */
export function inside<Whole, Part, Value>(
  outer: Lens<Whole, Part>,
  inner: Lens<Part, Value>,
  blank?: Part,
): Lens<Whole, Value> {
  return {
    get: (whole) => {
      const part = outer.get(whole);
      return part === undefined ? undefined : inner.get(part);
    },
    put: (whole, value) => {
      const part = outer.get(whole) ?? blank;
      return part === undefined ? whole : outer.put(whole, inner.put(part, value));
    },
  };
}

/** Returns the lens for a value that is removed instead of stored when it is empty. */
export function withoutEmpty<Spec, Value>(
  lens: Lens<Spec, Value>,
  isEmpty: (value: Value) => boolean,
): Lens<Spec, Value> {
  return {
    get: lens.get,
    put: (spec, value) => lens.put(spec, value === undefined || isEmpty(value) ? undefined : value),
  };
}

function refuse(flag: string, text: string, why: string): UsageError {
  return new UsageError(`invalid value "${text}" for --${flag}: ${why}`);
}

/** Splits a line of CSV: a field in double quotes may contain commas. */
function splitFields(text: string): readonly string[] {
  if (!text.includes('"')) return text.split(',');
  return [...text.matchAll(/(?:^|,)(?:"((?:[^"]|"")*)"|([^,]*))/g)].map(
    ([, quoted, plain = '']) => quoted?.replaceAll('""', '"') ?? plain,
  );
}

/** Parses `a=1,b=2,word` as pairs in order; a word without `=` has no value. Throws UsageError for an empty part. */
export function parseFields(
  flag: string,
  text: string,
): readonly { readonly name: string; readonly value?: string }[] {
  return splitFields(text).map((part) => {
    const equals = part.indexOf('=');
    const name = (equals < 0 ? part : part.slice(0, equals)).trim().toLowerCase();
    if (name === '') throw refuse(flag, text, 'a part between commas is empty');
    return equals < 0 ? { name } : { name, value: part.slice(equals + 1) };
  });
}

/** Parses a boolean field; without a value it is true. Throws UsageError. */
export function readBooleanField(flag: string, name: string, value: string | undefined): boolean {
  const parsed = value === undefined ? true : parseBoolean(value);
  if (parsed === undefined) throw refuse(flag, value ?? '', `${name} must be true or false`);
  return parsed;
}

/** Creates the error for an invalid value. The error also names the flag or key that the value came from. */
export type Refuse = (why: string, help?: string) => SkepError;

/** Parses a value from the user's text. For an invalid text, throws the error that `refuse` returns. */
export type ReadValue<Value> = (text: string, refuse: Refuse, inputs: Inputs) => Value;

/** Parses a value that does not depend on inputs. */
type ReadPlain<Value> = (text: string, refuse: Refuse) => Value;

function reader<Value>(expected: string, parse: (text: string) => Value | undefined): ReadPlain<Value> {
  return (text, refuse) => {
    const value = parse(text);
    if (value === undefined) throw refuse(expected);
    return value;
  };
}

export const readText: ReadPlain<string> = (text) => text;

export const readDuration = reader('expected a duration such as 1m30s or 500ms', parseDurationMs);

export const readBytes = reader('expected a size such as 64m or 1g', parseByteCount);

export const readCpus = reader('expected a number of CPUs such as 0.5', parseNanoCpus);

/** Parses a non-negative integer; undefined when it is invalid. */
export function parseCount(text: string): number | undefined {
  return /^\d{1,15}$/.test(text) ? Number(text) : undefined;
}

export const readCount = reader('expected an integer of at least 0', parseCount);

export const readInteger = reader('expected an integer', (text) =>
  /^[-+]?\d{1,15}$/.test(text) ? Number(text) : undefined,
);

export const readRatio = reader('expected a number from 0 to 1', (text) => {
  const value = Number(text);
  return /^\d*\.?\d+$/.test(text) && value <= 1 ? value : undefined;
});

export const readBoolean = reader('expected true or false', parseBoolean);

export function readWord<const Word extends string>(words: readonly Word[]): ReadPlain<Word> {
  return reader(`expected ${listOr(words)}`, (text) => words.find((word) => word === text));
}

/** Splits a command like a POSIX shell, without expanding anything. */
export const readCommand: ReadPlain<readonly string[]> = (text, refuse) => {
  const words: string[] = [];
  let word: string | undefined;
  let quoteMark = '';
  for (let index = 0; index < text.length; index++) {
    const character = text.charAt(index);
    if (quoteMark !== '') {
      const escapes = character === '\\' && quoteMark === '"' && /["\\$`]/.test(text.charAt(index + 1));
      if (character === quoteMark) quoteMark = '';
      else word = (word ?? '') + (escapes ? text.charAt(++index) : character);
    } else if (character === '"' || character === "'") {
      quoteMark = character;
      word ??= '';
    } else if (character === '\\' && index + 1 < text.length) {
      word = (word ?? '') + text.charAt(++index);
    } else if (/\s/.test(character)) {
      if (word !== undefined) words.push(word);
      word = undefined;
    } else {
      word = (word ?? '') + character;
    }
  }
  if (quoteMark !== '') throw refuse(`unclosed quotation mark ${quoteMark}`);
  if (word !== undefined) words.push(word);
  return words;
};

/** Parses `key=value`; a key alone gets an empty value. */
export const readLabel: ReadPlain<readonly [key: string, value: string]> = (text, refuse) => {
  const equals = text.indexOf('=');
  const key = equals < 0 ? text : text.slice(0, equals);
  if (key.trim() === '') throw refuse('expected key=value');
  return [key, equals < 0 ? '' : text.slice(equals + 1)];
};
