import { invalidArgument, type SkepError } from '../../lib/errors.ts';
import { isRecord } from '../../lib/text/json-fields.ts';
import { NANOSECONDS_PER_MS } from '../../lib/text/units.ts';
import type { WholeNumber } from './json-text.ts';

const MAX_SHOWN_LENGTH = 60;
const INT64_BITS = 64;

/**
 * A JSON object from a client. As in Go, field names are case-insensitive, and an absent or null field has the zero
 * value of its type. A value of the wrong type throws INVALID_ARGUMENT with the field's path.
 */
export interface Fields {
  /** The path in the body: `HostConfig`. */
  readonly path: string;
  /** Reports whether the field exists and is not null. */
  has(name: string): boolean;
  raw(name: string): unknown;
  text(name: string): string;
  flag(name: string): boolean;
  /** Returns undefined when absent. Numbers above 2^53 are rounded. */
  number(name: string): number | undefined;
  /** Converts nanoseconds to milliseconds; undefined when absent. */
  durationMs(name: string): number | undefined;
  fields(name: string): Fields;
  list(name: string): readonly Fields[];
  texts(name: string): readonly string[];
  textMap(name: string): Readonly<Record<string, string>>;
  entries(): readonly (readonly [string, unknown])[];
}

function describeValue(value: unknown): string {
  if (typeof value === 'bigint') return String(value);
  if (Array.isArray(value)) return 'a list';
  if (typeof value === 'object') return 'an object';
  const text = JSON.stringify(value);
  return text.length > MAX_SHOWN_LENGTH ? `${text.slice(0, MAX_SHOWN_LENGTH)}…` : text;
}

export function wrongKind(path: string, expected: string, value: unknown): SkepError {
  return invalidArgument(`${path || 'the body'} must be ${expected}, not ${describeValue(value)}`);
}

function requireText(path: string, value: unknown): string {
  if (value === null) return '';
  if (typeof value !== 'string') throw wrongKind(path, 'a string', value);
  return value;
}

function requireInteger(path: string, value: unknown): WholeNumber {
  if (typeof value === 'bigint' && BigInt.asIntN(INT64_BITS, value) === value) return value;
  if (typeof value === 'number' && Number.isInteger(value)) return value;
  throw wrongKind(path, 'a 64-bit integer', value);
}

function requireList(path: string, value: unknown): readonly unknown[] {
  if (value === undefined || value === null) return [];
  if (!Array.isArray(value)) throw wrongKind(path, 'a list', value);
  return value;
}

/** `path` identifies the object in error messages. */
export function fieldsOf(value: unknown, path = ''): Fields {
  const source = value === undefined || value === null ? {} : value;
  if (!isRecord(source)) throw wrongKind(path, 'an object', value);
  // If names differ only in case, the last one wins, as with duplicate names.
  const byName = new Map(Object.entries(source).map(([name, field]) => [name.toLowerCase(), field]));
  const raw = (name: string) => byName.get(name.toLowerCase()) ?? undefined;
  const pathOf = (name: string) => (path === '' ? name : `${path}.${name}`);
  return {
    path,
    has: (name) => raw(name) !== undefined,
    raw,
    text: (name) => requireText(pathOf(name), raw(name) ?? null),
    flag: (name) => {
      const field = raw(name) ?? false;
      if (typeof field !== 'boolean') throw wrongKind(pathOf(name), 'a boolean', field);
      return field;
    },
    number: (name) => {
      const field = raw(name);
      return field === undefined ? undefined : Number(requireInteger(pathOf(name), field));
    },
    durationMs: (name) => {
      const field = raw(name);
      return field === undefined
        ? undefined
        : Number(requireInteger(pathOf(name), field)) / NANOSECONDS_PER_MS;
    },
    fields: (name) => fieldsOf(raw(name), pathOf(name)),
    list: (name) =>
      requireList(pathOf(name), raw(name)).map((item, index) => fieldsOf(item, `${pathOf(name)}[${index}]`)),
    texts: (name) =>
      requireList(pathOf(name), raw(name)).map((item, index) =>
        requireText(`${pathOf(name)}[${index}]`, item),
      ),
    textMap: (name) => {
      const field = raw(name) ?? {};
      if (!isRecord(field)) throw wrongKind(pathOf(name), 'an object', field);
      return Object.fromEntries(
        Object.entries(field).map(([key, text]) => [key, requireText(`${pathOf(name)}.${key}`, text)]),
      );
    },
    entries: () => Object.entries(source),
  };
}
