import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import {
  backupsToRemove,
  type DatedBackup,
  formatRetention,
  KEEP_ALL,
  parseRetention,
} from '../../../lib/backups/retention.ts';
import { refusal } from '../../harness/refusal.ts';

const DAY_MS = 86_400_000;
const START_MS = Date.UTC(2026, 0, 1, 3);

const history = (...daysAgo: number[]): readonly DatedBackup[] =>
  daysAgo.map((days) => ({ id: `d${days}`, createdAtMs: START_MS - days * DAY_MS }));

function kept(backups: readonly DatedBackup[], text: string, timeZone = 'UTC'): readonly string[] {
  const removed = backupsToRemove(backups, parseRetention(text), timeZone);
  return backups.filter(({ id }) => !removed.includes(id)).map(({ id }) => id);
}

describe('the retention of backups', () => {
  it('keeps the latest ones, and the latest of each day, week and month', () => {
    const backups = history(0, 0.25, 1, 2, 3, 9, 10, 40, 41, 80);
    assert.deepEqual(kept(backups, '2'), ['d0', 'd0.25']);
    assert.deepEqual(kept(backups, 'daily=3'), ['d0', 'd0.25', 'd2']);
    assert.deepEqual(kept(backups, 'weekly=2'), ['d0', 'd9']);
    assert.deepEqual(kept(backups, '1,monthly=3'), ['d0', 'd0.25', 'd40']);
  });

  it('uses the days of the time zone', () => {
    // In UTC, both are on 1 January. In New York, they are on different days.
    const backups = [0, 4].map((hours) => ({ id: `h${hours}`, createdAtMs: START_MS + hours * 3_600_000 }));
    assert.deepEqual(kept(backups, 'daily=2', 'UTC'), ['h4']);
    assert.deepEqual(kept(backups, 'daily=2', 'America/New_York'), ['h0', 'h4']);
  });

  it('keeps the correct backups of any history', async () => {
    const counts = fc.nat(5);
    const keeps = fc.record({ last: counts, daily: counts, weekly: counts, monthly: counts });
    const times = fc.uniqueArray(fc.integer({ min: 0, max: 400 * 24 }), { maxLength: 60 });
    await fc.assert(
      fc.property(times, keeps, (hours, keep) => {
        const backups = hours.map((hour) => ({ id: `${hour}`, createdAtMs: START_MS + hour * 3_600_000 }));
        const removed = new Set(backupsToRemove(backups, keep, 'UTC'));
        const keptBackups = backups.filter(({ id }) => !removed.has(id));
        const sum = keep.last + keep.daily + keep.weekly + keep.monthly;
        if (sum === 0) return removed.size === 0;
        const newest = [...backups].sort((left, right) => right.createdAtMs - left.createdAtMs);
        assert.ok(keptBackups.length <= Math.max(1, sum), 'too many backups');
        for (const { id } of newest.slice(0, Math.max(1, keep.last))) assert.ok(!removed.has(id));
        // Each of the last days with a backup keeps its latest one.
        const days = new Map<number, string>();
        for (const { id, createdAtMs } of newest) {
          const day = Math.floor(createdAtMs / DAY_MS);
          if (!days.has(day)) days.set(day, id);
        }
        for (const id of [...days.values()].slice(0, keep.daily)) assert.ok(!removed.has(id));
        // Another pass removes no further backups.
        assert.deepEqual(backupsToRemove(keptBackups, keep, 'UTC'), []);
        return true;
      }),
    );
  });

  it('is parsed and formatted without a change', () => {
    for (const text of ['7', '7,daily=14,weekly=8,monthly=12', 'weekly=1']) {
      assert.equal(formatRetention(parseRetention(text)), text);
    }
    assert.equal(formatRetention(KEEP_ALL), '');
    for (const text of ['', '0', '-1', 'yearly=1', '7;8', 'daily=', '1.5', '99999999']) {
      assert.throws(() => parseRetention(text), refusal('INVALID_ARGUMENT', /number of backups/));
    }
  });
});
