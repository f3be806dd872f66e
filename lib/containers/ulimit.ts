import type { Ulimit } from '../domain/container-spec.ts';

/** Means "no limit" in specifications and on the command line. */
export const UNLIMITED = -1;

/**
 * Docker's resource names with the kernel's numbers (asm-generic/resource.h). As in Docker, `as` is missing: it would
 * also limit the program that starts the container.
 */
export const ULIMIT_RESOURCES: ReadonlyMap<string, number> = new Map([
  ['core', 4],
  ['cpu', 0],
  ['data', 2],
  ['fsize', 1],
  ['locks', 10],
  ['memlock', 8],
  ['msgqueue', 12],
  ['nice', 13],
  ['nofile', 7],
  ['nproc', 6],
  ['rss', 5],
  ['rtprio', 14],
  ['rttime', 15],
  ['sigpending', 11],
  ['stack', 3],
]);

const ULIMIT_PATTERN = /^([a-z]+)=(-1|\d{1,16})(?::(-1|\d{1,16}))?$/;

/**
 * Parses `nofile=1024:2048`, or `nofile=1024` for both limits; -1 = unlimited. Returns undefined for other formats.
 * Names and numbers are validated with the service.
 */
export function parseUlimit(text: string): Ulimit | undefined {
  const [, name, soft, hard = soft] = ULIMIT_PATTERN.exec(text) ?? [];
  if (name === undefined || soft === undefined) return undefined;
  const limit = { name, soft: Number(soft), hard: Number(hard) };
  return Number.isSafeInteger(limit.soft) && Number.isSafeInteger(limit.hard) ? limit : undefined;
}

/** Formats the two limits for `parseUlimit`: `1024:2048`. */
export function formatUlimitRange({ soft, hard }: Ulimit): string {
  return `${soft}:${hard}`;
}
