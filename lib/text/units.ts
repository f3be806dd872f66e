export const MS_PER_SECOND = 1_000;
export const MINUTE_MS = 60_000;
export const HOUR_MS = 3_600_000;
export const DAY_MS = 86_400_000;
export const NANOSECONDS_PER_MS = 1_000_000;
export const NANO_PER_CPU = 1_000_000_000;
export const KIB = 1_024;

const DURATION_UNITS_MS: Readonly<Record<string, number>> = {
  ns: 1e-6,
  us: 1e-3,
  µs: 1e-3,
  μs: 1e-3,
  ms: 1,
  s: 1_000,
  m: 60_000,
  h: 3_600_000,
};
const DURATION_PART = /(\d+(?:\.\d*)?|\.\d+)(ns|us|\u00b5s|\u03bcs|ms|s|m|h)/gy;

/**
 * Parses a duration like Go's time.ParseDuration (`1m30s`, `1.5h`, `500ms`, `0`) as milliseconds; undefined when it is
 * invalid or negative.
 */
export function parseDurationMs(text: string): number | undefined {
  if (text === '0') return 0;
  if (text === '') return undefined;
  let totalMs = 0;
  let position = 0;
  for (const match of text.matchAll(DURATION_PART)) {
    totalMs += Number(match[1]) * (DURATION_UNITS_MS[match[2] ?? ''] ?? Number.NaN);
    position = match.index + match[0].length;
  }
  // Rounds to nanoseconds, because sums of decimal fractions are inexact in binary.
  return position === text.length ? Math.round(totalMs * 1e6) / 1e6 : undefined;
}

/** Like {@link parseDurationMs}, but also accepts whole days, such as `90d`. */
export function parseLongDurationMs(text: string): number | undefined {
  return /^\d+d$/.test(text) ? Number.parseInt(text, 10) * DAY_MS : parseDurationMs(text);
}

/** Formats a duration in milliseconds like Go: `1m30s`, `500ms`, `0s`. */
export function formatDuration(durationMs: number): string {
  if (durationMs === 0) return '0s';
  if (durationMs < 1) return `${Math.round(durationMs * 1e6) / 1e3}µs`;
  if (durationMs < 1_000) return `${durationMs}ms`;
  const hours = Math.floor(durationMs / 3_600_000);
  const minutes = Math.floor((durationMs % 3_600_000) / 60_000);
  const seconds = Math.round((durationMs % 60_000) * 1e6) / 1e9;
  if (hours > 0) return `${hours}h${minutes}m${seconds}s`;
  return minutes > 0 ? `${minutes}m${seconds}s` : `${seconds}s`;
}

const BYTE_PATTERN = /^(\d+(?:\.\d+)?) ?([kmgtp]?)(?:i?b)?$/i;
const BYTE_PREFIXES = ['', 'k', 'm', 'g', 't', 'p'];

/** Parses an amount of memory: `64m`, `1g`, `1.5GiB`, `4096`; all prefixes are powers of 1024. */
export function parseByteCount(text: string): number | undefined {
  const match = BYTE_PATTERN.exec(text);
  if (match === null) return undefined;
  const power = BYTE_PREFIXES.indexOf((match[2] ?? '').toLowerCase());
  const bytes = Math.floor(Number(match[1]) * 1024 ** power);
  return Number.isSafeInteger(bytes) ? bytes : undefined;
}

/** Formats bytes for {@link parseByteCount}, without loss: `512m`, `1g`, `1500`. */
export function formatByteCount(bytes: number): string {
  let [value, power] = [bytes, 0];
  while (value > 0 && value % 1024 === 0 && power < BYTE_PREFIXES.length - 1) {
    value /= 1024;
    power++;
  }
  return `${value}${BYTE_PREFIXES[power] ?? ''}`;
}

function scaled(bytes: number, base: number, units: readonly string[], digits: number): string {
  let value = bytes;
  let step = 0;
  while (value >= base && step < units.length - 1) {
    value /= base;
    step++;
  }
  return `${Number(value.toPrecision(digits))}${units[step] ?? ''}`;
}

/** Formats bytes in powers of 1000 with three digits, for the sizes of images: `5.59MB`. */
export function formatByteSize(bytes: number): string {
  return scaled(bytes, 1000, ['B', 'kB', 'MB', 'GB', 'TB', 'PB'], 3);
}

/** Formats bytes in powers of 1024 with four digits, for memory: `64MiB`. */
export function formatMemory(bytes: number): string {
  return scaled(bytes, 1024, ['B', 'KiB', 'MiB', 'GiB', 'TiB', 'PiB'], 4);
}

/**
 * Parses a number of CPUs such as `0.5` into billionths of a CPU; undefined if it is invalid or has over nine decimals.
 */
export function parseNanoCpus(text: string): number | undefined {
  const match = /^(\d*)(?:\.(\d{0,9}))?$/.exec(text);
  if (match === null || text === '' || text === '.') return undefined;
  const nanoCpus = Number(`${match[1] || '0'}${(match[2] ?? '').padEnd(9, '0')}`);
  return Number.isSafeInteger(nanoCpus) ? nanoCpus : undefined;
}

export function joinBytes(parts: readonly Uint8Array[]): Uint8Array {
  const joined = new Uint8Array(parts.reduce((sum, part) => sum + part.length, 0));
  let offset = 0;
  for (const part of parts) {
    joined.set(part, offset);
    offset += part.length;
  }
  return joined;
}

export function hexOf(bytes: Uint8Array): string {
  return Array.from(bytes, (byte) => byte.toString(16).padStart(2, '0')).join('');
}

/** Formats a duration like Docker's lists: `12 seconds`, `About an hour`. */
export function formatAge(durationMs: number): string {
  if (durationMs < MS_PER_SECOND) return 'Less than a second';
  if (durationMs < 2 * MS_PER_SECOND) return '1 second';
  if (durationMs < MINUTE_MS) return `${Math.floor(durationMs / MS_PER_SECOND)} seconds`;
  if (durationMs < 2 * MINUTE_MS) return 'About a minute';
  if (durationMs < HOUR_MS) return `${Math.floor(durationMs / MINUTE_MS)} minutes`;
  const hours = Math.floor(durationMs / HOUR_MS + 0.5);
  if (hours === 1) return 'About an hour';
  if (hours < 48) return `${hours} hours`;
  // The hours are rounded, so they reach 48 before two days have passed.
  const days = Math.max(2, Math.floor(durationMs / DAY_MS));
  if (days < 14) return `${days} days`;
  if (days < 60) return `${Math.floor(days / 7)} weeks`;
  if (days < 730) return `${Math.floor(days / 30)} months`;
  return `${Math.floor(days / 365)} years`;
}

/** Formats the time from `thenMs` to `nowMs`; never negative, even when clocks disagree. */
export function formatAgo(thenMs: number, nowMs: number): string {
  return `${formatAge(Math.max(0, nowMs - thenMs))
    .replace(/^A/, 'a')
    .replace(/^L/, 'l')} ago`;
}

/** Like {@link formatAgo}, but keeps the capital letter, as Docker's lists do: `About an hour ago`. */
export function formatSince(thenMs: number, nowMs: number): string {
  return `${formatAge(Math.max(0, nowMs - thenMs))} ago`;
}

const TRUE = ['1', 't', 'T', 'true', 'TRUE', 'True'];
const FALSE = ['0', 'f', 'F', 'false', 'FALSE', 'False'];

/** Parses the boolean words of Go's strconv.ParseBool, as Docker does; undefined for any other text. */
export function parseBoolean(text: string): boolean | undefined {
  if (TRUE.includes(text)) return true;
  return FALSE.includes(text) ? false : undefined;
}

/** Formats a number of things: `1 task`, `2 tasks`. */
export function counted(count: number, thing: string): string {
  return `${count} ${thing}${count === 1 ? '' : 's'}`;
}
