import { invalidArgument, type SkepError } from '../errors.ts';

/** Longer values are truncated in messages. */
const MAX_SHOWN_LENGTH = 80;
/** The longest duration in a specification: one year. */
export const MAX_DURATION_MS = 365 * 24 * 3_600_000;
/** The maximum number of entries of a list or map in a specification. */
export const MAX_LIST_LENGTH = 1_000;
/** The maximum length of a string (an argument, an environment line, a label). */
export const MAX_TEXT_LENGTH = 128 * 1_024;

/** Returns the error for an invalid value, with the object it belongs to, in one line. */
export function invalid(subject: string, problem: string, help = ''): SkepError {
  return invalidArgument(`${subject}: ${problem}`, { help });
}

/** Quotes a value and truncates it to fit a line. */
export function quote(text: string): string {
  return `"${text.length > MAX_SHOWN_LENGTH ? `${text.slice(0, MAX_SHOWN_LENGTH)}…` : text}"`;
}

/** Throws when a required field is undefined or null. */
export function requirePresent(subject: string, name: string, value: unknown): void {
  if (value === undefined || value === null) throw invalid(subject, `${name} is missing`);
}

/** Throws unless the value is an integer within the bounds, inclusive. */
export function requireInteger(
  subject: string,
  name: string,
  value: number,
  bounds: { readonly min: number; readonly max: number },
): void {
  if (!Number.isSafeInteger(value)) throw invalid(subject, `${name} must be an integer, not ${value}`);
  if (value < bounds.min || value > bounds.max) {
    throw invalid(subject, `${name} must be between ${bounds.min} and ${bounds.max}, not ${value}`);
  }
}

/** Throws unless the value is a duration in milliseconds from `minMs` to one year. */
export function requireDuration(subject: string, name: string, valueMs: number, minMs = 0): void {
  if (!Number.isFinite(valueMs)) throw invalid(subject, `${name} must be a duration, not ${valueMs}`);
  if (valueMs < minMs || valueMs > MAX_DURATION_MS) {
    throw invalid(subject, `${name} must be between ${minMs} ms and one year, not ${valueMs} ms`);
  }
}

export function requireOneOf(subject: string, name: string, value: string, allowed: readonly string[]): void {
  if (!allowed.includes(value)) {
    throw invalid(subject, `${name} must be ${listOr(allowed)}, not ${quote(String(value))}`);
  }
}

/** Formats `a`, `a or b`, `a, b or c`. */
export function listOr(words: readonly string[]): string {
  const last = words.at(-1) ?? '';
  return words.length < 2 ? last : `${words.slice(0, -1).join(', ')} or ${last}`;
}

export function requireShortList(subject: string, name: string, list: readonly unknown[]): void {
  if (list.length > MAX_LIST_LENGTH) {
    throw invalid(subject, `${name} has ${list.length} entries, more than the ${MAX_LIST_LENGTH} allowed`);
  }
}

/** Throws when a string is too long or contains a NUL character, which system calls do not accept. */
export function requireText(subject: string, name: string, text: string): void {
  if (text.length > MAX_TEXT_LENGTH)
    throw invalid(subject, `${name} is longer than ${MAX_TEXT_LENGTH} characters`);
  if (text.includes('\0')) throw invalid(subject, `${name} ${quote(text)} contains a NUL character`);
}
