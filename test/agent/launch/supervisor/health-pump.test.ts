import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { setImmediate as turn } from 'node:timers/promises';
import type { ContainerState, ExecResult } from '../../../../agent/containers/executor/executor.ts';
import {
  createHealthPump,
  MAX_PROBES,
  type ProbedRecord,
} from '../../../../agent/launch/supervisor/health-pump.ts';
import { steppedClock } from '../../../harness/stepped-clock.ts';
import { healthCheck } from '../../../samples/container.ts';

const CHECK = healthCheck();
const CONTAINERS = 1_000;

/** Creates a pump with a clock and programs that the test controls. */
function createPump() {
  const { clock, advance } = steppedClock();
  const runningProbes: { readonly id: string; readonly end: (result: ExecResult) => void }[] = [];
  const probed: string[] = [];
  const paused = new Set<string>();
  let most = 0;
  const pump = createHealthPump<ProbedRecord>({
    executor: {
      list: async () => [...paused].map((id) => ({ ...running(id), paused: true })),
      exec: (id) =>
        new Promise((resolve) => {
          runningProbes.push({ id, end: resolve });
          most = Math.max(most, runningProbes.length);
        }),
    },
    clock,
    probeSettingsOf: () => ({ env: [], workdir: '/', user: '' }),
    changed: () => {},
  });
  return {
    pump,
    probed,
    paused,
    runningProbes,
    most: () => most,
    advance,
    /** Ends all running probes and those that start afterwards. */
    finish: async () => {
      while (runningProbes.length > 0) {
        for (const { id, end } of runningProbes.splice(0)) {
          probed.push(id);
          end({ exitCode: 0, timedOut: false, output: '' });
        }
        await turn();
      }
    },
  };
}

function running(id: string, pid = 1): ContainerState {
  return { id, pid, startedAtMs: 0, exit: null, paused: false };
}

function record(id: string): ProbedRecord & { container: ContainerState | undefined } {
  return { container: running(id), health: null, healthLog: [], cancelProbe: () => {} };
}

describe('the health checks of many containers', () => {
  it('run with limited parallelism, and each only once', async () => {
    const { pump, advance, finish, most, probed } = createPump();
    const records = Array.from({ length: CONTAINERS }, (_, index) => record(`c${index}`));
    for (const each of records) pump.watch(each, CHECK, false);
    advance(20);
    await turn();
    await finish();
    assert.equal(most(), MAX_PROBES);
    assert.equal(probed.length, CONTAINERS);
    assert.equal(new Set(probed).size, CONTAINERS);
    assert.ok(records.every(({ health }) => health?.status === 'healthy'));
  });

  it('are distributed over one interval after a restart of the agent, and the containers remain healthy', async () => {
    const { pump, advance, finish, probed } = createPump();
    const records = Array.from({ length: CONTAINERS }, (_, index) => record(`c${index}`));
    for (const each of records) pump.watch(each, CHECK, true);
    assert.ok(records.every(({ health }) => health?.status === 'healthy'));
    for (let second = 1; second <= 30; second++) {
      const before = probed.length;
      advance(1_000);
      await turn();
      await finish();
      const count = probed.length - before;
      assert.ok(count > 0 && count < CONTAINERS / 10, `${count} in second ${second}`);
    }
    assert.equal(new Set(probed).size, CONTAINERS);
  });

  it('are ignored while the container is paused', async () => {
    const { pump, advance, runningProbes, paused } = createPump();
    const one = record('c');
    pump.watch(one, { ...CHECK, retries: 1 }, true);
    paused.add('c');
    for (let round = 0; round < 3; round++) {
      advance(CHECK.intervalMs);
      await turn();
      for (const { end } of runningProbes.splice(0)) end({ exitCode: -1, timedOut: true, output: '' });
      await turn();
    }
    assert.equal(one.health?.status, 'healthy');
    paused.clear();
    advance(CHECK.intervalMs);
    await turn();
    for (const { end } of runningProbes.splice(0)) end({ exitCode: 1, timedOut: false, output: '' });
    await turn();
    assert.equal(one.health?.status, 'unhealthy');
  });

  it('are logged, but only the last five of a run', async () => {
    const { pump, advance, finish } = createPump();
    const one = record('c');
    pump.watch(one, CHECK, false);
    for (let round = 0; round < 8; round++) {
      advance(CHECK.intervalMs);
      await turn();
      await finish();
    }
    assert.deepEqual(
      one.healthLog.map(({ exitCode }) => exitCode),
      [0, 0, 0, 0, 0],
    );
    pump.watch(one, CHECK, false);
    assert.deepEqual(one.healthLog, []);
  });

  it('are skipped if the container stopped while they were waiting, and ignored after its restart', async () => {
    const { pump, advance, finish, probed, runningProbes } = createPump();
    const first = Array.from({ length: MAX_PROBES }, (_, index) => record(`c${index}`));
    for (const each of first) pump.watch(each, CHECK, false);
    const last = record('last');
    pump.watch(last, CHECK, false);
    advance(20);
    await turn();
    assert.ok(!runningProbes.some(({ id }) => id === 'last'), 'the last check is waiting');
    // After the restart, the first check must run only once.
    last.container = running('last', 2);
    pump.watch(last, CHECK, false);
    await finish();
    advance(20);
    await turn();
    await finish();
    assert.equal(probed.filter((id) => id === 'last').length, 1);
  });
});
