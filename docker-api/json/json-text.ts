import { invalidArgument } from '../../lib/errors.ts';
import { NANOSECONDS_PER_MS } from '../../lib/text/units.ts';

/** Go's int64 exceeds JavaScript's 53 bits: larger numbers are bigints. */
export type WholeNumber = number | bigint;

const MAX_INT64 = 2n ** 63n - 1n;

/** Returns null for an empty list, as Docker does. */
export function orNull<Item>(items: readonly Item[] | undefined): readonly Item[] | null {
  return items === undefined || items.length === 0 ? null : items;
}

export function nanoseconds(ms: number): WholeNumber {
  const rounded = Math.round(ms * NANOSECONDS_PER_MS);
  if (Number.isSafeInteger(rounded)) return rounded;
  const wholeMs = Math.trunc(ms);
  const exact =
    BigInt(wholeMs) * BigInt(NANOSECONDS_PER_MS) + BigInt(Math.round((ms - wholeMs) * NANOSECONDS_PER_MS));
  return exact > MAX_INT64 ? MAX_INT64 : exact;
}

function hasBigint(value: unknown): boolean {
  if (typeof value === 'bigint') return true;
  return typeof value === 'object' && value !== null && Object.values(value).some(hasBigint);
}

function bigintJson(value: unknown): string {
  if (typeof value === 'bigint') return String(value);
  if (!hasBigint(value)) return JSON.stringify(value) ?? 'null';
  if (Array.isArray(value)) return `[${value.map(bigintJson).join(',')}]`;
  const fields = Object.entries(value as object).filter(([, field]) => field !== undefined);
  return `{${fields.map(([name, field]) => `${JSON.stringify(name)}:${bigintJson(field)}`).join(',')}}`;
}

/** The key under which an object holds its encoded JSON: see {@link cacheJson}. */
const BYTES = Symbol('bytes');

interface CachedJson {
  readonly [BYTES]: Uint8Array;
}

function isCachedJson(value: unknown): value is CachedJson {
  return typeof value === 'object' && value !== null && BYTES in value;
}

/**
 * Caches the JSON of immutable objects, so that long lists only copy bytes. Use the result only as a whole response or
 * as an item of a top-level list. The cache ignores `context`, so `context` must not change an object's JSON.
 */
export function cacheJson<Source extends object, Context extends readonly unknown[]>(
  translate: (source: Source, ...context: Context) => object,
): (source: Source, ...context: Context) => object {
  const cache = new WeakMap<Source, CachedJson>();
  return (source, ...context) => {
    const cached = cache.get(source);
    if (cached !== undefined) return cached;
    const entry = { [BYTES]: jsonBytes(translate(source, ...context)) };
    cache.set(source, entry);
    return entry;
  };
}

/** Adds a field at the end of a cached, non-empty object. */
export function withField(object: object, name: string, value: unknown): object {
  const start = jsonBytes(object).subarray(0, -1);
  return {
    [BYTES]: Buffer.concat([
      start,
      Buffer.from(`,${JSON.stringify(name)}:`),
      jsonBytes(value),
      Buffer.from('}'),
    ]),
  };
}

function listBytes(items: readonly Uint8Array[]): Buffer {
  const [start, comma, end] = Buffer.from('[,]');
  const list = Buffer.allocUnsafe(items.reduce((sum, item) => sum + item.length + 1, 1));
  let offset = 0;
  for (const item of items) {
    list[offset] = (offset === 0 ? start : comma) ?? 0;
    list.set(item, offset + 1);
    offset += item.length + 1;
  }
  list[offset] = end ?? 0;
  return list;
}

/** Encodes JSON with integers of any size. */
export function jsonBytes(value: unknown): Uint8Array {
  if (isCachedJson(value)) return value[BYTES];
  if (Array.isArray(value) && value.some(isCachedJson)) return listBytes(value.map(jsonBytes));
  return Buffer.from(jsonText(value));
}

/** Encodes JSON with integers of any size, for values without cached parts. */
export function jsonText(value: unknown): string {
  try {
    return JSON.stringify(value) ?? 'null';
  } catch (thrown) {
    if (!hasBigint(value)) throw thrown;
    return bigintJson(value);
  }
}

/** Numbers with this many digits may exceed 2^53. */
const LONG_NUMBER = /\d{16}/;
const TOKEN = /"(?:[^"\\]|\\.)*"|-?\d+(?:\.\d+)?(?:[eE][+-]?\d+)?/g;

/** Parses JSON with integers above 2^53 as bigints. Throws SyntaxError. */
function parseLongNumbers(text: string): unknown {
  // Long integers are parsed as strings with a unique marker. Normalize escapes first: they could hide the marker.
  const plain = text.replace(TOKEN, (token) =>
    token.startsWith('"') && token.includes('\\') ? JSON.stringify(JSON.parse(token)) : token,
  );
  let mark = 'int64:';
  while (plain.includes(mark)) mark = `:${mark}`;
  const marked = plain.replace(TOKEN, (token) =>
    /^-?\d{16,}$/.test(token) && !Number.isSafeInteger(Number(token)) ? `"${mark}${token}"` : token,
  );
  return JSON.parse(marked, (_key, value: unknown) =>
    typeof value === 'string' && value.startsWith(mark) ? BigInt(value.slice(mark.length)) : value,
  );
}

/** Throws INVALID_ARGUMENT. `subject` names the text in the error message. */
export function parseJson(text: string, subject: string): unknown {
  try {
    return LONG_NUMBER.test(text) ? parseLongNumbers(text) : JSON.parse(text);
  } catch (cause) {
    throw invalidArgument(`${subject} is not valid JSON`, { cause });
  }
}
