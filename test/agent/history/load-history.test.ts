import assert from 'node:assert/strict';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { type Counters, loadBetween } from '../../../agent/history/core/differences.ts';
import { addSample, bytesOfRings, emptyRings, pointsOf } from '../../../agent/history/core/rings.ts';
import { openLoadHistory } from '../../../agent/history/load-history.ts';
import { scaleOf } from '../../../lib/services/load-history.ts';
import { DAY_MS, HOUR_MS, MINUTE_MS } from '../../../lib/text/units.ts';

const START_MS = Date.UTC(2026, 0, 1);
const countsOf = (requests: number) => ({ requests, errors: requests / 2, responseTimes: [requests] });

function sampleOf(minute: number, ids: readonly string[], cpus = 1) {
  const usage = new Map(ids.map((id) => [id, { cpus, memoryBytes: 1_024 }]));
  return {
    atMs: START_MS + minute * MINUTE_MS,
    usage,
    requests: new Map(ids.map((id) => [id, countsOf(120)])),
  };
}

describe('the history of the load on a node', () => {
  it('has the averages of the last hour and day, and forgets a service after a day', () => {
    const rings = emptyRings();
    addSample(rings, sampleOf(0, ['gone']));
    for (let minute = 1; minute < 2 * 1_440; minute++) addSample(rings, sampleOf(minute, ['web'], minute));
    const read = (spanMs: number) => pointsOf(rings, 'web', scaleOf(spanMs), START_MS + 2 * DAY_MS);
    const cpusOf = (spanMs: number) => read(spanMs).map(({ cpus }) => cpus);
    assert.deepEqual(
      cpusOf(HOUR_MS),
      Array.from({ length: 60 }, (_, n) => 2_820 + n),
    );
    assert.deepEqual(
      cpusOf(DAY_MS),
      Array.from({ length: 144 }, (_, n) => 1_444.5 + 10 * n),
    );
    const { memoryBytes, requests, errors, responseTimes } = read(DAY_MS)[0] ?? assert.fail();
    assert.deepEqual([memoryBytes, requests, errors, responseTimes[0]], [1_024, 2, 1, 2]);
    assert.deepEqual([...rings.usage.keys(), ...rings.requests.keys()], ['web', 'web']);
  });

  it('leaves out the time before a service, and the time without a daemon', () => {
    const rings = emptyRings();
    for (const minute of [0, 1, 2, 5]) addSample(rings, sampleOf(minute, minute === 1 ? ['web'] : []));
    const points = pointsOf(rings, 'web', scaleOf(HOUR_MS), START_MS + 6 * MINUTE_MS);
    const shown = points.map(({ atMs, cpus }) => `${(atMs - START_MS) / MINUTE_MS}: ${cpus}`);
    assert.deepEqual(shown, ['1: 1', '2: 0', '5: 0']);
  });

  it('holds 1,000 services with requests, and never more than 25 MB', () => {
    const rings = emptyRings();
    const ids = Array.from({ length: 3_000 }, (_, n) => `s${n}`);
    addSample(rings, sampleOf(0, ids.slice(0, 1_000)));
    assert.deepEqual([rings.fullAtMs, Math.round(bytesOfRings(rings) / 1e6)], [undefined, 16]);
    addSample(rings, sampleOf(1, ids));
    const series = [...rings.usage.values(), ...rings.requests.values()];
    assert.ok(series.reduce((bytes, { sums }) => bytes + sums.byteLength, 0) <= 25e6);
    assert.equal(rings.fullAtMs, START_MS + MINUTE_MS);
  });

  it('gives a service no requests of an earlier one with its name', () => {
    const at = (serviceId: string, requests: number): Counters => ({
      atMs: requests,
      tasks: new Map(),
      requests: new Map([['web', { serviceId, ...countsOf(requests) }]]),
    });
    assert.deepEqual([...loadBetween(at('old', 10), at('new', 20)).requests], []);
    assert.deepEqual([...loadBetween(at('new', 20), at('new', 24)).requests], [['new', countsOf(4)]]);
  });

  it('survives a restart, and begins anew with a damaged file', async (test) => {
    const folder = mkdtempSync(join(tmpdir(), 'skep-history-'));
    test.after(() => rmSync(folder, { recursive: true }));
    let nowMs = START_MS;
    let timer = { delayMs: 0, run: (): unknown => undefined };
    const schedule = (delayMs: number, run: () => void) => {
      timer = { delayMs, run };
      return () => undefined;
    };
    const warnings: string[] = [];
    const task = () => ({ serviceId: 'web', startedAtMs: 0, cpuTimeMs: nowMs / 2, memoryBytes: 7 });
    const open = () =>
      openLoadHistory({
        path: join(folder, 'file'),
        hostname: 'h1',
        readTasks: async () => new Map([['task', task()]]),
        readRequests: async () => new Map(),
        clock: { nowMs: () => nowMs, schedule },
        log: (_, message) => warnings.push(message),
      });
    const first = open();
    for (let count = 0; count < 3; count++) {
      const due = timer;
      nowMs += due.delayMs;
      due.run();
      while (timer === due) await new Promise(setImmediate);
    }
    await first.close();
    const read = async () => (await open().read({ reference: 'web', spanMs: HOUR_MS })).points;
    assert.deepEqual(
      (await read()).map(({ atMs, cpus, memoryBytes }) => [atMs - START_MS, cpus, memoryBytes]),
      [0, MINUTE_MS].map((atMs) => [atMs, 0.5, 7]),
    );
    writeFileSync(join(folder, 'file'), 'damaged');
    assert.deepEqual([await read(), warnings.length], [[], 1]);
  });
});
