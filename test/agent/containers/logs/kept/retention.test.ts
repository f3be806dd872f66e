import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import {
  isFirstFailure,
  type KeptLog,
  logsToRemove,
  MAX_LOGS,
  totalBytes,
} from '../../../../../agent/containers/logs/kept/core/retention.ts';
import { DAY_MS, HOUR_MS, MINUTE_MS } from '../../../../../lib/text/units.ts';

const SETTINGS = { maxAgeMs: 7 * DAY_MS, maxBytes: 1_000_000 };
type Ended = Partial<KeptLog> & Pick<KeptLog, 'serviceId' | 'endedAtMs'>;

function logOf(ended: Ended): KeptLog {
  const taskId = `${ended.serviceId}@${ended.endedAtMs}`;
  const usual = { serviceName: '', slot: 1, specVersion: 1, isFirstFailure: false, bytes: 10 };
  return { ...usual, taskId, state: 'FAILED', ...ended };
}

/** Returns what a node keeps after these tasks have ended one after another. */
function keptAfter(tasks: readonly Ended[], freeBytes = 1e12): readonly KeptLog[] {
  let logs: readonly KeptLog[] = [];
  for (const log of tasks.map(logOf)) {
    const all = [...logs, { ...log, isFirstFailure: isFirstFailure(log, logs) }];
    const now = { nowMs: log.endedAtMs, freeBytes: freeBytes - totalBytes(all) };
    const removed = logsToRemove(all, SETTINGS, now);
    logs = all.filter((one) => !removed.includes(one));
  }
  return logs;
}

const series = (count: number, periodMs: number, like: Partial<Ended> = {}, fromMs = 0): Ended[] =>
  Array.from({ length: count }, (_, n) => ({ serviceId: 'loop', endedAtMs: fromMs + n * periodMs, ...like }));
const timesOf = (logs: readonly KeptLog[]) => logs.map(({ endedAtMs }) => endedAtMs);

describe('the retention of logs', () => {
  it('keeps the first crash of a loop and the newest ones', () => {
    const tasks = series(600, MINUTE_MS);
    assert.deepEqual(timesOf(keptAfter(tasks)), [0, ...timesOf(tasks.slice(-99).map(logOf))]);
  });

  it('keeps the first crash of a later loop, of a new version, and of a job that always fails', () => {
    const later = series(200, MINUTE_MS, {}, 5 * HOUR_MS);
    const updated = series(200, MINUTE_MS, { specVersion: 2 }, 5 * HOUR_MS + 200 * MINUTE_MS);
    assert.deepEqual(timesOf(keptAfter([...series(3, MINUTE_MS), ...later, ...updated])).slice(0, 3), [
      0,
      later[0]?.endedAtMs,
      updated[0]?.endedAtMs,
    ]);
    const hourly = timesOf(keptAfter(series(150, HOUR_MS)));
    assert.deepEqual([hourly[0], hourly.at(-1), hourly.length], [0, 149 * HOUR_MS, 100]);
  });

  it('keeps one failure among many successful runs', () => {
    const runs = series(300, MINUTE_MS, { state: 'COMPLETE' }, MINUTE_MS);
    assert.equal(keptAfter([{ serviceId: 'loop', endedAtMs: 0 }, ...runs])[0]?.state, 'FAILED');
  });

  it('takes space from the service that has the most', () => {
    const quiet = series(3, 1, { serviceId: 'quiet', state: 'SHUTDOWN', bytes: 15_000 });
    const kept = keptAfter([...quiet, ...series(200, MINUTE_MS, { bytes: 15_000 }, 10)]);
    assert.deepEqual(timesOf(kept).slice(0, 4), [0, 1, 2, 10]);
    assert.equal(totalBytes(kept), 990_000);
  });

  it('takes a tenth of the free space at most', () => {
    assert.equal(totalBytes(keptAfter(series(50, MINUTE_MS, { bytes: 1_000 }), 100_000)), 10_000);
  });

  it('removes old logs, also first failures', () => {
    assert.deepEqual(timesOf(keptAfter(series(3, 4 * DAY_MS))), [4 * DAY_MS, 8 * DAY_MS]);
  });

  it('limits the number of logs of a node', () => {
    const many = Array.from({ length: 101 }, (_, n) => series(100, 1, { serviceId: `s${n}` })).flat();
    const logs = [logOf({ serviceId: 'quiet', endedAtMs: 0 }), ...many.map(logOf)];
    const removed = logsToRemove(logs, SETTINGS, { nowMs: 100, freeBytes: 1e12 });
    assert.equal(logs.length - removed.length, MAX_LOGS);
    assert.ok(removed.every(({ serviceId }) => serviceId !== 'quiet'));
  });
});
