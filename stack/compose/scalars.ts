import { quote } from '../../lib/text/requirements.ts';
import { formatDuration, parseByteCount, parseDurationMs } from '../../lib/text/units.ts';
import { type Entry, type Mapping, type Scalar, scalar, type Value } from '../text/tree.ts';
import { listOf, mergeMappings, type ReadContext, reportWrongType, type Schema, schema } from './schema.ts';

/** Formats a number. An integer that is too large to represent exactly is returned as written. */
function numberText({ value, written }: Scalar): string {
  const isExact = typeof value === 'number' && (Number.isSafeInteger(value) || !Number.isInteger(value));
  return isExact || written === undefined || !/^[-+]?\d+$/.test(written) ? String(value) : written;
}

/** Formats a number, with a warning when the result differs from what the user wrote, as for `1.50`. */
function plainText(value: Scalar, path: string, context: ReadContext): string {
  const text = numberText(value);
  if (value.written !== undefined && value.written !== text) {
    context.findings.warn(
      value.place,
      `${path}: ${value.written} is parsed as the number ${text}`,
      `write "${value.written}" in quotes to keep it`,
    );
  }
  return text;
}

/** A string. An empty string counts as missing. */
export const text: Schema = schema((value, path, context) => {
  if (value.kind === 'scalar' && typeof value.value === 'string')
    return value.value === '' ? undefined : value;
  const help =
    value.kind === 'scalar' && value.value !== null ? `write "${value.written ?? value.value}"` : '';
  return reportWrongType(value, path, 'a string', context, help);
});

/** A file name, made absolute. */
export const filePath: Schema = schema((value, path, context) => {
  const read = text.read(value, path, context);
  return read?.kind === 'scalar' ? scalar(context.resolvePath(String(read.value)), read.place) : undefined;
});

/** Reads a string in a list. Unlike `text`, this keeps an empty string. */
export function readTextItem(value: Value, path: string, context: ReadContext): Value | undefined {
  if (value.kind === 'scalar' && value.value === '') return value;
  return text.read(value, path, context);
}

/** A string or a number, as text. */
export const textOrNumber: Schema = schema((value, path, context) => {
  if (value.kind !== 'scalar' || value.value === null || typeof value.value === 'boolean') {
    return reportWrongType(value, path, 'a string or a number', context);
  }
  return typeof value.value === 'string'
    ? text.read(value, path, context)
    : scalar(numberText(value), value.place);
});

/** A keyword, ignoring case. */
export const word: Schema = schema((value, path, context) => {
  const read = text.read(value, path, context);
  return read?.kind === 'scalar' ? scalar(String(read.value).trim().toLowerCase(), read.place) : undefined;
});

function numeric(value: Value): number | undefined {
  if (value.kind !== 'scalar') return undefined;
  if (typeof value.value === 'number') return value.value;
  const isNumber = typeof value.value === 'string' && /^[-+]?(?:\d+\.?\d*|\.\d+)$/.test(value.value.trim());
  return isNumber ? Number(value.value) : undefined;
}

/** A number, also from a variable or in quotes. */
export const number: Schema = schema((value, path, context) => {
  const found = numeric(value);
  return found === undefined ? reportWrongType(value, path, 'a number', context) : scalar(found, value.place);
});

export function integer(minimum = 0): Schema {
  return schema((value, path, context) => {
    const found = numeric(value);
    if (found === undefined) return reportWrongType(value, path, 'an integer', context);
    if (Number.isSafeInteger(found) && found >= minimum) return scalar(found, value.place);
    context.findings.error(value.place, `${path} must be an integer of at least ${minimum}, not ${found}`);
    return undefined;
  });
}

/** Permission bits, usually octal: `0440`, `0o440`, or the string `"0440"`. */
export const fileMode: Schema = schema((value, path, context) => {
  if (value.kind === 'scalar' && typeof value.value === 'string' && /^0?o?[0-7]{1,5}$/.test(value.value)) {
    return scalar(Number.parseInt(value.value.replace('o', ''), 8), value.place);
  }
  const read = integer().read(value, path, context);
  if (value.kind === 'scalar' && value.written === undefined && /^[1-7][0-7]{2}$/.test(String(value.value))) {
    context.findings.warn(
      value.place,
      `${path}: ${value.value} is parsed as a decimal number`,
      `write 0${value.value} for octal permissions`,
    );
  }
  return read;
});

const BOOLEANS: ReadonlyMap<string, boolean> = new Map([
  ...['true', 'yes', 'on', 'y', 't', '1'].map((word) => [word, true] as const),
  ...['false', 'no', 'off', 'n', 'f', '0'].map((word) => [word, false] as const),
]);

/** A boolean, also from a variable or in quotes. */
export const boolean: Schema = schema((value, path, context) => {
  if (value.kind === 'scalar' && typeof value.value === 'boolean') return value;
  const word = value.kind === 'scalar' && typeof value.value === 'string' ? value.value.toLowerCase() : '';
  const found = BOOLEANS.get(word);
  return found === undefined
    ? reportWrongType(value, path, 'a boolean', context)
    : scalar(found, value.place);
});

/** A duration in Go's format. */
export const duration: Schema = schema((value, path, context) => {
  const help = 'use a number with a unit: 10s, 1m30s, 500ms';
  if (value.kind !== 'scalar' || typeof value.value !== 'string') {
    return reportWrongType(value, path, 'a duration', context, help);
  }
  if (value.value === '') return undefined;
  const durationMs = parseDurationMs(value.value.trim());
  if (durationMs !== undefined && value.value !== '0') return scalar(formatDuration(durationMs), value.place);
  context.findings.error(value.place, `${path}: invalid duration ${quote(value.value)}`, help);
  return undefined;
});

/** A size such as `64M`, converted to bytes as a string. `numbers` allows unquoted numbers; `unlimited` allows -1. */
export function bytes({ numbers = false, unlimited = false } = {}): Schema {
  return schema((value, path, context) => {
    const help = 'use a number with a unit: 64M, 1.5g';
    const isNumber = value.kind === 'scalar' && typeof value.value === 'number';
    if (value.kind !== 'scalar' || (typeof value.value !== 'string' && !(numbers && isNumber))) {
      return reportWrongType(
        value,
        path,
        'a number of bytes',
        context,
        isNumber ? `write "${value.value}"` : help,
      );
    }
    if (value.value === '') return undefined;
    const written = String(value.value).trim();
    const found = unlimited && written === '-1' ? -1 : parseByteCount(written);
    if (found !== undefined) return scalar(String(found), value.place);
    const withoutI = /^(\d[\d.]*\s*[kmgtp])i$/i.exec(written)?.[1];
    const hint = withoutI === undefined ? help : `did you mean ${withoutI} or ${withoutI}iB?`;
    context.findings.error(value.place, `${path}: invalid number of bytes ${quote(written)}`, hint);
    return undefined;
  });
}

export const byteCount: Schema = schema((value, path, context) => {
  const read = bytes({ numbers: true }).read(value, path, context);
  return read?.kind === 'scalar' ? scalar(Number(read.value), read.place) : undefined;
});

export function texts(options: Parameters<typeof listOf>[1] = {}): Schema {
  return listOf(readTextItem, options);
}

/** A `keyOf` function for lists: scalars with the same text count as the same item. */
export function sameText(item: Value): string {
  return item.kind === 'scalar' ? String(item.value) : '';
}

function readPair(
  item: Value,
  path: string,
  context: ReadContext,
  empty: string | null,
): [string, Entry] | undefined {
  if (item.kind !== 'scalar' || typeof item.value !== 'string') {
    const help = item.kind === 'mapping' ? 'use KEY=value, or remove the "- "' : '';
    return reportWrongType(item, path, 'a string of the form KEY=value', context, help);
  }
  const equals = item.value.indexOf('=');
  const key = equals < 0 ? item.value : item.value.slice(0, equals);
  const value = scalar(equals < 0 ? empty : item.value.slice(equals + 1), item.place);
  return [key, { keyPlace: item.place, value }];
}

function readPairValue(
  value: Value,
  path: string,
  context: ReadContext,
  empty: string | null,
): Value | undefined {
  if (value.kind !== 'scalar')
    return reportWrongType(value, path, 'a string, a number or a boolean', context);
  if (value.value === null) return scalar(empty, value.place);
  if (typeof value.value === 'number') return scalar(plainText(value, path, context), value.place);
  return typeof value.value === 'string' ? value : scalar(String(value.value), value.place);
}

/** Key-value pairs, as a mapping or a list of `KEY=value`. A key without a value gets the value `empty`. */
export function keyValues(empty: string | null = ''): Schema {
  return schema((value, path, context): Mapping | undefined => {
    const entries = new Map<string, Entry>();
    if (value.kind === 'list') {
      for (const [index, item] of value.items.entries()) {
        const pair = readPair(item, `${path}.${index}`, context, empty);
        if (pair !== undefined) entries.set(...pair);
      }
    } else if (value.kind === 'mapping') {
      for (const [key, entry] of value.entries) {
        const isReset = entry.value.tag === 'reset';
        const read = isReset ? entry.value : readPairValue(entry.value, `${path}.${key}`, context, empty);
        if (read !== undefined) entries.set(key, { ...entry, value: read });
      }
    } else return reportWrongType(value, path, 'a mapping or a list of KEY=value', context);
    return { kind: 'mapping', entries, place: value.place };
  }, mergeMappings);
}
