import type { BackupRetention } from '../domain/objects.ts';
import { invalidArgument } from '../errors.ts';
import { DAY_MS } from '../text/units.ts';

export interface DatedBackup {
  readonly id: string;
  readonly createdAtMs: number;
}

export const KEEP_ALL: BackupRetention = { last: 0, daily: 0, weekly: 0, monthly: 0 };

const RULES = ['last', 'daily', 'weekly', 'monthly'] as const;
const MAX_KEPT = 10_000;

/** Parses `7`, or `7,daily=14,weekly=8`. Throws INVALID_ARGUMENT. */
export function parseRetention(text: string): BackupRetention {
  const keep = { ...KEEP_ALL };
  for (const part of text.split(',')) {
    const [, name = 'last', digits = ''] = /^(?:([a-z]+)=)?(\d+)$/.exec(part.trim()) ?? [];
    const rule = RULES.find((candidate) => candidate === name);
    const count = Number(digits);
    if (digits === '' || rule === undefined || count < 1 || count > MAX_KEPT) {
      throw invalidArgument(`invalid number of backups to keep "${text}"`, {
        help: 'for example 7, or 7,daily=14,weekly=8,monthly=12',
      });
    }
    keep[rule] = count;
  }
  return keep;
}

export function formatRetention(keep: BackupRetention): string {
  const parts = RULES.filter((rule) => keep[rule] > 0);
  return parts.map((rule) => (rule === 'last' ? `${keep.last}` : `${rule}=${keep[rule]}`)).join(',');
}

/** Returns a function that numbers the day, the week (from Monday) and the month of a time in the time zone. */
function periodsOf(timeZone: string): (timeMs: number) => Record<'daily' | 'weekly' | 'monthly', number> {
  // The Swedish locale is used because it formats dates as in ISO 8601: 2026-12-21.
  const format = new Intl.DateTimeFormat('sv-SE', { timeZone });
  return (timeMs) => {
    const date = format.format(timeMs);
    const daily = Date.parse(date) / DAY_MS;
    // Day 0, 1 January 1970, was a Thursday, so adding 3 makes weeks start on Monday.
    return { daily, weekly: Math.floor((daily + 3) / 7), monthly: Number(date.slice(0, 7).replace('-', '')) };
  };
}

/** Returns the IDs of the backups that no rule keeps. The newest backup is always kept. */
export function backupsToRemove(
  backups: readonly DatedBackup[],
  keep: BackupRetention,
  timeZone: string,
): readonly string[] {
  if (RULES.every((rule) => keep[rule] === 0)) return [];
  const newestFirst = [...backups].sort((left, right) => right.createdAtMs - left.createdAtMs);
  const kept = new Set(newestFirst.slice(0, Math.max(1, keep.last)).map(({ id }) => id));
  const periods = periodsOf(timeZone);
  for (const rule of ['daily', 'weekly', 'monthly'] as const) {
    const seen = new Set<number>();
    for (const { id, createdAtMs } of newestFirst) {
      const period = periods(createdAtMs)[rule];
      if (seen.has(period) || seen.size >= keep[rule]) continue;
      seen.add(period);
      kept.add(id);
    }
  }
  return newestFirst.filter(({ id }) => !kept.has(id)).map(({ id }) => id);
}

/**
 * Returns the lineage for data that begins in a folder. It differs each time, because a folder can become the data of a
 * volume again, and must then not push out the backups that were made in between.
 */
export function newLineage(identity: string, atMs: number): string {
  return `${identity}-${atMs}`;
}

/** Reports whether the data of a lineage began in this folder. A volume that the managers do not track has no time. */
export function beganIn(lineage: string | undefined, identity: string | undefined): boolean {
  return lineage === identity || lineage?.startsWith(`${identity}-`) === true;
}
