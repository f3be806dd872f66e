import { MS_PER_SECOND, parseDurationMs } from '../text/units.ts';

/** Parses a point in time as Docker does, in milliseconds: an age (`10m`), seconds since 1970, or a date. */
export function parseMoment(text: string, nowMs: number): number | undefined {
  const durationMs = parseDurationMs(text);
  if (durationMs !== undefined && text !== '0') return nowMs - durationMs;
  const timeMs = /^\d+(\.\d+)?$/.test(text) ? Number(text) * MS_PER_SECOND : Date.parse(text);
  return Number.isNaN(timeMs) ? undefined : timeMs;
}
