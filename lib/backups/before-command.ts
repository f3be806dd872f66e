import { invalidArgument } from '../errors.ts';
import { DAY_MS, formatDuration, HOUR_MS, MS_PER_SECOND, parseDurationMs } from '../text/units.ts';

/** The time limit of the command before a backup. It is long, because the dump of a large database takes hours. */
export const DEFAULT_BEFORE_TIMEOUT_MS = 6 * HOUR_MS;
const MAX_BEFORE_TIMEOUT_MS = 7 * DAY_MS;

function invalidTimeout(text: string) {
  return invalidArgument(`invalid time limit "${text}" for the pre-backup command`, {
    help: `use a duration from 1s to ${MAX_BEFORE_TIMEOUT_MS / HOUR_MS}h, such as 30m`,
  });
}

/** Throws INVALID_ARGUMENT unless the time limit is in the allowed range. */
export function requireBeforeTimeout(timeoutMs: number, text = formatDuration(timeoutMs)): void {
  if (!(timeoutMs >= MS_PER_SECOND && timeoutMs <= MAX_BEFORE_TIMEOUT_MS)) throw invalidTimeout(text);
}

/** Parses `30m`. Throws INVALID_ARGUMENT. */
export function parseBeforeTimeout(text: string): number {
  const timeoutMs = parseDurationMs(text) ?? 0;
  requireBeforeTimeout(timeoutMs, text);
  return timeoutMs;
}
