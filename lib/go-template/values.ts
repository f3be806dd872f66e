/** A value with a fixed set of fields, like a Go struct. Plain objects act as Go maps instead. */
export abstract class TemplateObject {
  /** Returns a field; undefined if it is unknown. A field that is a function is called with the arguments after it. */
  abstract field(name: string): unknown;
  /** Returns the names of the fields, for error messages. */
  abstract names(): readonly string[];
  /** Returns the fields for `json`, in order. */
  abstract entries(): readonly (readonly [name: string, value: unknown])[];

  /** Returns the printed form. The default looks like a Go struct. */
  text(): string {
    return `{${this.entries()
      .map(([, field]) => textOf(field))
      .join(' ')}}`;
  }
}

/**
 * A value whose text differs from its JSON, such as a time, a duration or a nil pointer. If `value` is undefined, all
 * its fields are undefined too.
 */
export class FormattedValue {
  readonly value: unknown;
  readonly text: string;
  /** The decoded text for `printf "%s"`, if the JSON is base64. */
  readonly content: string | undefined;

  constructor(value: unknown, text: string, content?: string) {
    this.value = value;
    this.text = text;
    this.content = content;
  }
}

/** Go's value for an omitted pointer, list or map. */
export const NIL_POINTER = new FormattedValue(null, '<nil>');
export const NIL_LIST = new FormattedValue(null, '[]');
export const NIL_TABLE = new FormattedValue(null, 'map[]');

export type Table = Readonly<Record<string, unknown>>;

/** Call {@link plain} first if the value may be a {@link FormattedValue}. */
export function isList(value: unknown): value is readonly unknown[] {
  return Array.isArray(value);
}

export function isTable(value: unknown): value is Table {
  return (
    typeof value === 'object' &&
    value !== null &&
    !Array.isArray(value) &&
    !(value instanceof TemplateObject) &&
    !(value instanceof FormattedValue)
  );
}

/** Unwraps a {@link FormattedValue}. */
export function plain(value: unknown): unknown {
  return value instanceof FormattedValue ? value.value : value;
}

/** Returns the entries in the order in which Go prints and encodes maps. */
export function sortedEntries(table: Table): readonly (readonly [key: string, value: unknown])[] {
  return Object.entries(table)
    .filter(([, value]) => value !== undefined)
    .sort(([left], [right]) => (left < right ? -1 : 1));
}

export function typeName(value: unknown): string {
  const data = plain(value);
  if (data === undefined || data === null) return 'nil';
  if (typeof data === 'string') return 'a string';
  if (typeof data === 'boolean') return 'a boolean';
  if (typeof data === 'number' || typeof data === 'bigint') return 'a number';
  if (typeof data === 'function') return 'a function';
  return isList(data) ? 'a list' : 'an object';
}

/** Reports whether Go's `if` treats the value as true: everything except false, 0, nil and empty values. */
export function isTrue(value: unknown): boolean {
  const data = plain(value);
  if (isList(data)) return data.length > 0;
  if (isTable(data)) return Object.keys(data).length > 0;
  return data !== 0n && Boolean(data);
}

const MIN_EXPONENT = -4;
const MAX_EXPONENT = 6;

/** Formats a number as Go does: with an exponent of two digits, only for very large or small numbers. */
export function numberText(value: number | bigint): string {
  if (typeof value === 'bigint' || Number.isInteger(value)) return BigInt(value).toString();
  if (!Number.isFinite(value)) return Number.isNaN(value) ? 'NaN' : value > 0 ? '+Inf' : '-Inf';
  const [digits = '', exponent = '0'] = value.toExponential().split('e');
  const power = Number(exponent);
  if (power >= MIN_EXPONENT && power < MAX_EXPONENT) return String(value);
  return `${digits}e${power < 0 ? '-' : '+'}${String(Math.abs(power)).padStart(2, '0')}`;
}

/** Formats a value like Go's `%v`: `[a b]`, `map[a:1]`. */
export function textOf(value: unknown): string {
  if (value instanceof FormattedValue) return value.text;
  if (value === undefined || value === null) return '<nil>';
  if (typeof value === 'number' || typeof value === 'bigint') return numberText(value);
  if (isList(value)) return `[${value.map(textOf).join(' ')}]`;
  if (value instanceof TemplateObject) return value.text();
  if (!isTable(value)) return String(value);
  const parts = sortedEntries(value).map(([key, item]) => `${key}:${textOf(item)}`);
  return `map[${parts.join(' ')}]`;
}

/** Formats a value for the output of an action. */
export function shownText(value: unknown): string {
  return value === undefined || value === null ? '<no value>' : textOf(value);
}

function jsonOf(key: string, value: unknown): string {
  return `${JSON.stringify(key)}:${jsonText(value)}`;
}

/** Encodes JSON like Docker's `json`: on one line, maps sorted by key, objects in field order. */
export function jsonText(value: unknown): string {
  const data = plain(value);
  if (typeof data === 'bigint') return data.toString();
  if (isList(data)) return `[${data.map(jsonText).join(',')}]`;
  if (data instanceof TemplateObject)
    return `{${data
      .entries()
      .map(([key, item]) => jsonOf(key, item))
      .join(',')}}`;
  if (isTable(data))
    return `{${sortedEntries(data)
      .map(([key, item]) => jsonOf(key, item))
      .join(',')}}`;
  return (JSON.stringify(data) ?? 'null').replaceAll('\u2028', '\\u2028').replaceAll('\u2029', '\\u2029');
}
