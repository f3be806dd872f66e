import { invalidArgument, tryOr } from '../errors.ts';

export type JsonRecord = Readonly<Record<string, unknown>>;

export function isRecord(value: unknown): value is JsonRecord {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

export function parseRecord(text: string): JsonRecord | null {
  const value: unknown = tryOr(() => JSON.parse(text), null);
  return isRecord(value) ? value : null;
}

function refuse(what: string, expected: string): never {
  throw invalidArgument(`${what} must be ${expected}`);
}

/** Parses a JSON object or list in UTF-8. `what` names it in errors (INVALID_ARGUMENT). */
export function parseJson(bytes: Uint8Array, what: string): unknown {
  try {
    return JSON.parse(new TextDecoder('utf-8', { fatal: true }).decode(bytes));
  } catch (error) {
    throw invalidArgument(`${what} is not valid JSON`, { cause: error });
  }
}

/** Returns the value as an object; throws INVALID_ARGUMENT naming `what`. */
export function asRecord(value: unknown, what: string): JsonRecord {
  return isRecord(value) ? value : refuse(what, 'an object');
}

/** Returns the value as a string; throws INVALID_ARGUMENT naming `what`. */
export function asText(value: unknown, what: string): string {
  return typeof value === 'string' ? value : refuse(what, 'a string');
}

/** Returns the value as a list; throws INVALID_ARGUMENT naming `what`. */
export function asList(value: unknown, what: string): readonly unknown[] {
  return Array.isArray(value) ? value : refuse(what, 'a list');
}

/** Converts absent and null to {}, because Go's encoder writes an unset map as null. */
export function recordOrEmpty(value: unknown, what: string): JsonRecord {
  return value === undefined || value === null ? {} : asRecord(value, what);
}

/** Converts absent and null to ''. */
export function textOrEmpty(value: unknown, what: string): string {
  return value === undefined || value === null ? '' : asText(value, what);
}

/** Converts absent and null to []. */
export function textsOrEmpty(value: unknown, what: string): readonly string[] {
  return value === undefined || value === null ? [] : asList(value, what).map((item) => asText(item, what));
}

/** Converts absent and null to 0. */
export function countOrZero(value: unknown, what: string): number {
  if (value === undefined || value === null) return 0;
  return typeof value === 'number' && Number.isFinite(value) && value >= 0
    ? value
    : refuse(what, 'a number of at least 0');
}
