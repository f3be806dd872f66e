import { type CountOutput, Misuse, type TemplateFunction } from './misuse.ts';
import {
  FormattedValue,
  isList,
  isTable,
  isTrue,
  jsonText,
  NIL_LIST,
  NIL_TABLE,
  numberText,
  plain,
  type Table,
  TemplateObject,
  textOf,
  typeName,
} from './values.ts';

const VERBS = /%([-+# 0]*)(\*|\d+)?(?:\.(\*|\d+)?)?([\s\S]?)/gu;
const HAS_PRECISION = /^%[-+# 0]*(?:\*|\d+)?\./;
const DEFAULT_PRECISION = 6;
/** The largest precision that JavaScript's number formatting supports. */
const MAX_PRECISION = 100;

interface Verb {
  readonly flags: string;
  readonly width: number;
  readonly precision: number | undefined;
  readonly letter: string;
}

/** Returns the name of the type in Go, which `printf` shows for `%T` and for mismatched values. */
function goTypeName(value: unknown): string {
  const data = plain(value);
  if (typeof data === 'string') return 'string';
  if (typeof data === 'boolean') return 'bool';
  if (typeof data === 'bigint') return 'int';
  if (typeof data === 'number') return Number.isInteger(data) ? 'int' : 'float64';
  return isList(data) ? '[]interface {}' : 'map[string]interface {}';
}

function quote(text: string): string {
  return JSON.stringify(text).replace(/\\u00([0-7][\da-f])/g, '\\x$1');
}

function withSign(text: string, flags: string): string {
  if (text.startsWith('-')) return text;
  return flags.includes('+') ? `+${text}` : flags.includes(' ') ? ` ${text}` : text;
}

const BASES: Readonly<Record<string, number>> = { d: 10, b: 2, o: 8, x: 16, X: 16 };
const BASE_PREFIXES: Readonly<Record<string, string>> = { b: '0b', o: '0', x: '0x', X: '0X' };

function formatInteger(value: number | bigint, { letter, flags, precision }: Verb): string {
  const number = BigInt(value);
  const digits = (number < 0n ? -number : number).toString(BASES[letter]).padStart(precision ?? 0, '0');
  const prefix = flags.includes('#') ? (BASE_PREFIXES[letter] ?? '') : '';
  const text = `${number < 0n ? '-' : ''}${prefix}${letter === 'X' ? digits.toUpperCase() : digits}`;
  return withSign(text, flags);
}

function exponential(value: number, precision: number | undefined): string {
  const [digits = '', power = '+0'] = value.toExponential(precision).split('e');
  return `${digits}e${power.charAt(0)}${power.slice(1).padStart(2, '0')}`;
}

/** Formats a number for %e, %f or %g. */
function formatFloat(value: number | bigint, { letter, flags, precision }: Verb): string {
  const number = Number(value);
  const digits = Math.min(precision ?? DEFAULT_PRECISION, MAX_PRECISION);
  if (letter === 'f' || letter === 'F') return withSign(number.toFixed(digits), flags);
  if (letter === 'e' || letter === 'E') {
    const text = exponential(number, digits);
    return withSign(letter === 'E' ? text.toUpperCase() : text, flags);
  }
  const rounded = precision === undefined ? number : Number(number.toPrecision(Math.max(1, digits)));
  return withSign(numberText(rounded), flags);
}

function hexadecimal(text: string, letter: string): string {
  const bytes = [...new TextEncoder().encode(text)]
    .map((byte) => byte.toString(16).padStart(2, '0'))
    .join('');
  return letter === 'X' ? bytes.toUpperCase() : bytes;
}

/** Formats a value for a verb of `printf`; undefined if they do not match. */
function formatValue(value: unknown, verb: Verb): string | undefined {
  const { letter, flags, precision } = verb;
  if (value instanceof FormattedValue && value.content !== undefined && letter === 's') return value.content;
  const data = plain(value);
  const isNumber = typeof data === 'number' || typeof data === 'bigint';
  if (letter === 'v') {
    if (flags.includes('#') && typeof data === 'string') return quote(data);
    return isNumber && data === value ? withSign(textOf(value), flags) : textOf(value);
  }
  if (letter === 'T') return goTypeName(value);
  if (letter === 't') return typeof data === 'boolean' ? String(data) : undefined;
  if (isList(data)) {
    const parts = data.map((item) => formatValue(item, verb) ?? mismatch(item, letter));
    return `[${parts.join(' ')}]`;
  }
  if (typeof data === 'string') {
    const shortened = precision === undefined ? data : [...data].slice(0, precision).join('');
    if (letter === 's') return shortened;
    if (letter === 'q') return quote(shortened);
    return letter === 'x' || letter === 'X' ? hexadecimal(shortened, letter) : undefined;
  }
  if (value !== data && letter === 's') return textOf(value);
  if (!isNumber) return undefined;
  if ('eEfFgG'.includes(letter)) return typeof data === 'bigint' ? undefined : formatFloat(data, verb);
  const isWhole = typeof data === 'bigint' || Number.isInteger(data);
  if (!isWhole) return undefined;
  if (letter in BASES) return formatInteger(data, verb);
  if ('cqU'.includes(letter) && data >= 0 && data <= 0x10ffff) {
    const character = String.fromCodePoint(Number(data));
    if (letter === 'U') return `U+${Number(data).toString(16).toUpperCase().padStart(4, '0')}`;
    return letter === 'c' ? character : `'${character}'`;
  }
  return undefined;
}

/** Returns the text that Go shows for a value that does not match its verb. */
function mismatch(value: unknown, letter: string): string {
  if (value === undefined || value === null) return `%!${letter}(<nil>)`;
  if (isTable(value) || value instanceof TemplateObject) return textOf(value);
  return `%!${letter}(${goTypeName(value)}=${textOf(value)})`;
}

function padToWidth(text: string, { flags, width, letter }: Verb): string {
  const missing = width - [...text].length;
  if (missing <= 0) return text;
  if (flags.includes('-')) return text + ' '.repeat(missing);
  if (!flags.includes('0') || letter === 'v') return ' '.repeat(missing) + text;
  const sign = /^[-+ ]/.exec(text)?.[0] ?? '';
  return sign + '0'.repeat(missing) + text.slice(sign.length);
}

/** Implements Go's `fmt.Sprintf`, including the texts for missing, unused and mismatched values. */
function sprintf(format: string, values: readonly unknown[], spend: CountOutput): string {
  let next = 0;
  const numberFor = (text: string | undefined): number | undefined => {
    if (text !== '*') return text === undefined ? undefined : Number(text);
    const value = plain(values[next++]);
    if (typeof value !== 'number') throw new Misuse('a "*" in the format needs an integer');
    return value;
  };
  const text = format.replace(VERBS, (whole, flags: string, width?: string, digits?: string, letter = '') => {
    if (letter === '%') return '%';
    if (letter === '') return '%!(NOVERB)';
    const requestedWidth = numberFor(width) ?? 0;
    const precision = numberFor(digits) ?? (HAS_PRECISION.test(whole) ? 0 : undefined);
    const verb: Verb = {
      flags: requestedWidth < 0 ? `${flags}-` : flags,
      width: Math.abs(requestedWidth),
      precision: precision === undefined || precision < 0 ? undefined : precision,
      letter,
    };
    spend(verb.width + (verb.precision ?? 0));
    if (next >= values.length) return `%!${letter}(MISSING)`;
    const value = values[next++];
    const result = padToWidth(formatValue(value, verb) ?? mismatch(value, letter), verb);
    spend(result.length);
    return result;
  });
  if (next >= values.length) return text;
  const extra = values
    .slice(next)
    .map((value) =>
      value === null || value === undefined ? '<nil>' : `${goTypeName(value)}=${textOf(value)}`,
    );
  return `${text}%!(EXTRA ${extra.join(', ')})`;
}

type Comparable = string | number | bigint | boolean;

function comparableOf(value: unknown): Comparable | null {
  const data = plain(value);
  if (data === undefined || data === null) return null;
  if (isList(data) || isTable(data) || data instanceof TemplateObject || typeof data === 'function') {
    throw new Misuse(`${typeName(data)} cannot be compared`);
  }
  return data as Comparable;
}

function isNumber(value: Comparable): value is number | bigint {
  return typeof value === 'number' || typeof value === 'bigint';
}

function requireComparable(left: Comparable, right: Comparable): void {
  if (typeof left === typeof right || (isNumber(left) && isNumber(right))) return;
  throw new Misuse(`${typeName(left)} and ${typeName(right)} cannot be compared`);
}

function isEqual(left: unknown, right: unknown): boolean {
  const [leftValue, rightValue] = [comparableOf(left), comparableOf(right)];
  if (leftValue === null || rightValue === null) return leftValue === rightValue;
  requireComparable(leftValue, rightValue);
  // A bigint equals the number with the same value.
  return isNumber(leftValue) && isNumber(rightValue)
    ? Number(leftValue) === Number(rightValue)
    : leftValue === rightValue;
}

function isLess(left: unknown, right: unknown): boolean {
  const [leftValue, rightValue] = [comparableOf(left), comparableOf(right)];
  if (leftValue === null || rightValue === null || typeof leftValue === 'boolean')
    throw new Misuse(`${typeName(left)} cannot be ordered`);
  requireComparable(leftValue, rightValue);
  return leftValue < rightValue;
}

function comparison(name: string, compare: (left: unknown, right: unknown) => boolean): TemplateFunction {
  return (values) => {
    if (values.length !== 2) throw new Misuse(`${name} takes two arguments, not ${values.length}`);
    return compare(values[0], values[1]);
  };
}

/** Go's comparison functions; `eq` compares the first value with each of the others. */
const COMPARISONS: readonly (readonly [name: string, call: TemplateFunction])[] = [
  [
    'eq',
    ([first, ...others]) => {
      if (others.length === 0) throw new Misuse('eq takes at least two arguments');
      return others.some((other) => isEqual(first, other));
    },
  ],
  ['ne', comparison('ne', (left, right) => !isEqual(left, right))],
  ['lt', comparison('lt', isLess)],
  ['le', comparison('le', (left, right) => isLess(left, right) || isEqual(left, right))],
  ['gt', comparison('gt', (left, right) => !isLess(left, right) && !isEqual(left, right))],
  ['ge', comparison('ge', (left, right) => !isLess(left, right))],
];

function textAt(values: readonly unknown[], index: number, name: string): string {
  const value = plain(values[index]);
  if (typeof value !== 'string') throw new Misuse(`${name} expects a string, not ${typeName(value)}`);
  return value;
}

function integerAt(values: readonly unknown[], index: number, name: string): number {
  const value = plain(values[index]);
  if (typeof value === 'number' && Number.isInteger(value) && value >= 0) return value;
  throw new Misuse(
    `${name} expects an integer of at least 0, not ${typeof value === 'number' ? value : typeName(value)}`,
  );
}

function requireCount(values: readonly unknown[], count: number, name: string, example: string): void {
  if (values.length === count) return;
  throw new Misuse(`${name} takes ${count} value${count === 1 ? '' : 's'}, not ${values.length}: ${example}`);
}

/** Returns the value for a missing key, as in Go: an empty string in a map of strings, such as labels. */
function missingIn(table: Table): unknown {
  return Object.values(table).every((value) => typeof value === 'string') ? '' : undefined;
}

/** Implements `index` for one key. */
function itemOf(value: unknown, keyValue: unknown): unknown {
  const data = value === NIL_TABLE ? {} : value === NIL_LIST ? [] : plain(value);
  const key = plain(keyValue);
  if (isTable(data)) {
    if (typeof key !== 'string') throw new Misuse(`the keys of an object are strings, not ${typeName(key)}`);
    return Object.hasOwn(data, key) ? data[key] : missingIn(data);
  }
  if (data instanceof TemplateObject && typeof key === 'string') {
    const field = data.field(key);
    if (field !== undefined) return field;
    throw new Misuse(`unknown field ${key}`);
  }
  const items = typeof data === 'string' ? new TextEncoder().encode(data) : data;
  if (!isList(items) && !(items instanceof Uint8Array))
    throw new Misuse(`${typeName(data)} cannot be indexed`);
  if (typeof key !== 'number') throw new Misuse(`a list is indexed by numbers, not ${typeName(key)}`);
  if (key < 0 || key >= items.length) throw new Misuse(`index out of range: ${key}`);
  return items[key];
}

function sliceOf([value, ...bounds]: readonly unknown[]): unknown {
  const data = plain(value);
  if (typeof data !== 'string' && !isList(data)) throw new Misuse(`${typeName(data)} cannot be sliced`);
  if (bounds.length > 3) throw new Misuse('slice takes a value and at most three indexes');
  const indexes = bounds.map((_, index) => integerAt(bounds, index, 'slice'));
  const bytes = typeof data === 'string' ? new TextEncoder().encode(data) : data;
  const [from = 0, to = bytes.length] = indexes;
  if (from > to || to > bytes.length) throw new Misuse(`index out of range: ${Math.max(from, to)}`);
  return isList(bytes) ? bytes.slice(from, to) : new TextDecoder().decode(bytes.slice(from, to));
}

function lengthOf(value: unknown): number {
  if (value === NIL_LIST || value === NIL_TABLE) return 0;
  const data = plain(value);
  if (typeof data === 'string') return new TextEncoder().encode(data).length;
  if (isList(data)) return data.length;
  if (isTable(data)) return Object.keys(data).length;
  throw new Misuse(`${typeName(data)} has no length`);
}

/** Implements Go's `fmt.Sprint`: adds spaces only between two values that are not strings. */
function sprint(values: readonly unknown[]): string {
  const isText = (value: unknown) => typeof value === 'string';
  return values
    .map(
      (value, index) =>
        `${index > 0 && !isText(value) && !isText(values[index - 1]) ? ' ' : ''}${textOf(value)}`,
    )
    .join('');
}

const HTML_ENTITIES: Readonly<Record<string, string>> = {
  '&': '&amp;',
  '<': '&lt;',
  '>': '&gt;',
  '"': '&#34;',
  "'": '&#39;',
  '\0': '\ufffd',
};

/** Escapes text for a JavaScript string, which may be part of an HTML page. */
function escapeJavaScript(text: string): string {
  return text
    .replace(/[\\'"]/g, '\\$&')
    .replace(
      /[<>&=\p{Cc}]/gu,
      (character) => `\\u${character.charCodeAt(0).toString(16).toUpperCase().padStart(4, '0')}`,
    );
}

/** The built-in functions of Go's text/template. */
const BUILT_IN: readonly (readonly [name: string, call: TemplateFunction])[] = [
  ...COMPARISONS,
  [
    'not',
    (values) => {
      requireCount(values, 1, 'not', 'not .Self');
      return !isTrue(values[0]);
    },
  ],
  [
    'len',
    (values) => {
      requireCount(values, 1, 'len', 'len .Names');
      return lengthOf(values[0]);
    },
  ],
  [
    'index',
    ([value, ...keys]) => {
      if (value === undefined || value === null) throw new Misuse('index of untyped nil');
      return keys.reduce(itemOf, value);
    },
  ],
  ['slice', sliceOf],
  ['print', sprint],
  ['println', (values) => `${values.map(textOf).join(' ')}\n`],
  ['printf', (values, spend) => sprintf(textAt(values, 0, 'printf'), values.slice(1), spend)],
  ['html', (values) => sprint(values).replace(/[&<>"'\0]/g, (character) => HTML_ENTITIES[character] ?? '')],
  ['js', (values) => escapeJavaScript(sprint(values))],
  [
    'urlquery',
    (values) => new URLSearchParams([['', sprint(values)]]).toString().slice(1).replaceAll('*', '%2A'),
  ],
];

/** Capitalizes the first letter of each word. */
function titleCase(text: string): string {
  return text.replace(/(?<![\p{L}\p{Nd}_])\p{L}/gu, (letter) => letter.toUpperCase());
}

function truncate(text: string, length: number): string {
  const bytes = new TextEncoder().encode(text);
  if (bytes.length <= length) return text;
  let end = length;
  // Do not cut a character in two.
  while (end > 0 && ((bytes[end] ?? 0) & 0xc0) === 0x80) end--;
  return new TextDecoder().decode(bytes.slice(0, end));
}

function textFunction(name: string, change: (text: string) => string): TemplateFunction {
  return (values) => {
    requireCount(values, 1, name, `${name} .Name`);
    return change(textAt(values, 0, name));
  };
}

/** The functions that Docker's command line adds. */
const DOCKER: readonly (readonly [name: string, call: TemplateFunction])[] = [
  [
    'json',
    (values) => {
      requireCount(values, 1, 'json', 'json .');
      return jsonText(values[0]);
    },
  ],
  [
    'split',
    (values) => {
      requireCount(values, 2, 'split', 'split .Image ":"');
      return textAt(values, 0, 'split').split(textAt(values, 1, 'split'));
    },
  ],
  [
    'join',
    (values) => {
      requireCount(values, 2, 'join', 'join .Args " "');
      const list = plain(values[0]) ?? [];
      if (!isList(list)) throw new Misuse(`join takes a list, not ${typeName(list)}`);
      return list.map((_, index) => textAt(list, index, 'join')).join(textAt(values, 1, 'join'));
    },
  ],
  ['title', textFunction('title', titleCase)],
  ['lower', textFunction('lower', (text) => text.toLowerCase())],
  ['upper', textFunction('upper', (text) => text.toUpperCase())],
  [
    'pad',
    (values, spend) => {
      requireCount(values, 3, 'pad', 'pad .Name 1 2');
      const text = textAt(values, 0, 'pad');
      const [before, after] = [integerAt(values, 1, 'pad'), integerAt(values, 2, 'pad')];
      spend(before + after);
      return text === '' ? '' : `${' '.repeat(before)}${text}${' '.repeat(after)}`;
    },
  ],
  [
    'truncate',
    (values) => {
      requireCount(values, 2, 'truncate', 'truncate .ID 12');
      return truncate(textAt(values, 0, 'truncate'), integerAt(values, 1, 'truncate'));
    },
  ],
];

export type Functions = ReadonlyMap<string, TemplateFunction>;

/**
 * The functions for templates of the command line; `and` and `or` are part of the language because they short-circuit.
 */
export const FUNCTIONS: Functions = new Map([...BUILT_IN, ...DOCKER]);

export const FUNCTION_NAMES: readonly string[] = ['and', 'or', ...FUNCTIONS.keys()].sort();

function unchanged([value]: readonly unknown[]): unknown {
  return value;
}

/** The functions for the headings of a table. Functions that transform values leave a heading unchanged. */
export const HEADING_FUNCTIONS: Functions = new Map([
  ...FUNCTIONS,
  ...['json', 'split', 'join', 'title', 'lower', 'upper', 'truncate'].map(
    (name) => [name, unchanged] as const,
  ),
]);
