import { invalidArgument } from '../lib/errors.ts';
import { parseMoment } from '../lib/time/moment.ts';

/** Parses a time to milliseconds since 1970. Returns undefined for an empty text or `0`. Throws INVALID_ARGUMENT. */
export function parseTime(name: string, text: string, nowMs: number): number | undefined {
  if (text === '' || text === '0') return undefined;
  const momentMs = parseMoment(text, nowMs);
  if (momentMs !== undefined) return momentMs;
  throw invalidArgument(`${name} must be a time, not ${JSON.stringify(text.slice(0, 60))}`, {
    help: 'use seconds since 1970, a date, or an age such as 10m',
  });
}

/** Returns the earliest value of the `until` filter; undefined if it is not set. Throws INVALID_ARGUMENT. */
export function untilOf(texts: readonly string[], nowMs: number): number | undefined {
  const moments = texts.map((text) => parseTime('until', text, nowMs) ?? 0);
  return moments.length === 0 ? undefined : Math.min(...moments);
}
