import { SkepError } from '../../lib/errors.ts';

/**
 * Parsers for the values of JSON files from other programs. `where` is the path of the value in the file, for errors.
 */

export type Entry = Readonly<Record<string, unknown>>;
export type Read<Value> = (where: string, value: unknown) => Value;
/** A field's parser, preceded by the field's JSON name if that differs from the property name. */
type Field = Read<unknown> | readonly [nameInFile: string, read: Read<unknown>];
type ValueOf<Parser extends Field> = Parser extends readonly [string, Read<infer Value>]
  ? Value
  : Parser extends Read<infer Value>
    ? Value
    : never;
type EntryOf<Fields> = {
  readonly [Name in keyof Fields]: Fields[Name] extends Field ? ValueOf<Fields[Name]> : never;
};

const MAX_SHOWN_LENGTH = 80;

function show(value: unknown): string {
  const text = JSON.stringify(value) ?? 'nothing';
  return text.length > MAX_SHOWN_LENGTH ? `${text.slice(0, MAX_SHOWN_LENGTH)}…` : text;
}

function wrongType(where: string, expected: string, value: unknown): SkepError {
  return new SkepError('INVALID_ARGUMENT', `${where} must be ${expected}, not ${show(value)}`);
}

export function unsupported(where: string, reason = ''): SkepError {
  return new SkepError('UNIMPLEMENTED', `${where} is not supported${reason === '' ? '' : `: ${reason}`}`);
}

/** Returns true for an unset field. Go programs write many of these as empty values. */
export function isBlank(value: unknown): boolean {
  if (value === undefined || value === null || value === '' || value === false) return true;
  if (typeof value !== 'object') return false;
  return Array.isArray(value) ? value.length === 0 : Object.values(value).every(isBlank);
}

export function readEntry(where: string, value: unknown): Entry {
  if (typeof value !== 'object' || value === null || Array.isArray(value))
    throw wrongType(where, 'an object', value);
  return Object.fromEntries(Object.entries(value));
}

/** Parses an object; empty when absent. Throws UNIMPLEMENTED if one of the unsupported fields is set. */
export function readFields(where: string, value: unknown, unsupportedNames: readonly string[] = []): Entry {
  if (value === undefined || value === null) return {};
  const entry = readEntry(where, value);
  const unsupportedField = unsupportedNames.find((name) => !isBlank(entry[name]));
  if (unsupportedField !== undefined)
    throw unsupported(where === '' ? unsupportedField : `${where}.${unsupportedField}`);
  return entry;
}

/** Parses text; empty when absent. */
export function readText(where: string, value: unknown): string {
  if (value === undefined || value === null) return '';
  if (typeof value !== 'string') throw wrongType(where, 'a string', value);
  return value;
}

/** Parses a boolean; false when absent. */
export function readFlag(where: string, value: unknown): boolean {
  if (value === undefined || value === null) return false;
  if (typeof value !== 'boolean') throw wrongType(where, 'true or false', value);
  return value;
}

/** Parses a whole number; null when absent. */
export function readNumber(where: string, value: unknown): number | null {
  if (value === undefined || value === null) return null;
  if (typeof value !== 'number' || !Number.isInteger(value)) throw wrongType(where, 'a whole number', value);
  return value;
}

/** Parses a list; empty when absent. */
export function readList(where: string, value: unknown): readonly unknown[] {
  if (value === undefined || value === null) return [];
  if (!Array.isArray(value)) throw wrongType(where, 'a list', value);
  return value;
}

export function readTexts(where: string, value: unknown): readonly string[] {
  return readList(where, value).map((text, index) => {
    if (typeof text !== 'string') throw wrongType(`${where}[${index}]`, 'a string', text);
    return text;
  });
}

export function readTextMap(where: string, value: unknown): Readonly<Record<string, string>> {
  if (value === undefined || value === null) return {};
  return Object.fromEntries(
    Object.entries(readEntry(where, value)).map(([name, text]) => [name, readText(`${where}.${name}`, text)]),
  );
}

export function numberOr(defaultValue: number): Read<number> {
  return (where, value) => readNumber(where, value) ?? defaultValue;
}

export function listOf<Value>(read: Read<Value>): Read<readonly Value[]> {
  return (where, value) => readList(where, value).map((item, index) => read(`${where}[${index}]`, item));
}

/** Returns a parser for objects with these fields. Unknown fields are ignored, unsupported ones refused. */
export function entryOf<const Fields extends Readonly<Record<string, Field>>>(
  fields: Fields,
  unsupportedNames: readonly string[] = [],
): Read<EntryOf<Fields>> {
  const table = Object.entries(fields).map(([name, field]) => {
    const [nameInFile, read] = typeof field === 'function' ? [name, field] : field;
    return { name, nameInFile, read };
  });
  return (where, value) => {
    const entry = readFields(where, value, unsupportedNames);
    const values = table.map(({ name, nameInFile, read }) => {
      const path = where === '' ? nameInFile : `${where}.${nameInFile}`;
      return [name, read(path, entry[nameInFile])];
    });
    return Object.fromEntries(values) as EntryOf<Fields>;
  };
}
