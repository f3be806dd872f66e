import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import {
  isWanted,
  type Schedule,
  type Service,
  type ServiceRun,
  type Task,
} from '../../../lib/domain/objects.ts';
import { withSuspension } from '../../../lib/schedules/runs.ts';
import { scheduleWarnings } from '../../../lib/schedules/schedule.ts';
import { decideJobs } from '../../../manager/orchestrator/jobs.ts';
import { decideReaper } from '../../../manager/orchestrator/reaper.ts';
import { decideReplicated } from '../../../manager/orchestrator/replicated.ts';
import { decideRestart } from '../../../manager/orchestrator/restart.ts';
import { decideSchedules } from '../../../manager/orchestrator/schedules.ts';
import { replaceSpec } from '../../../manager/rules/versions/service-revisions.ts';
import { LOG_FORMAT } from '../../../proto/log-format.ts';
import {
  type ModelStore,
  modelStore,
  newId,
  setObject,
  settle,
  step,
  tasksOf,
  webOf,
} from './model-store.ts';
import { node, type ServiceOptions, service } from './objects.ts';

const CONTROLLERS = [decideSchedules, decideRestart, decideReplicated, decideJobs, decideReaper];
const MINUTE_MS = 60_000;
const HOUR_MS = 60 * MINUTE_MS;

const rest = (store: ModelStore) => settle(store, undefined, CONTROLLERS);
const at = (text: string) => Date.parse(`2026-${text}:00Z`);

/** Returns a manager that supports schedules. */
const manager = () => {
  const { description, ...worker } = node('n1');
  assert.ok(description !== undefined);
  const spec = { ...worker.spec, role: 'manager' } as const;
  return { ...worker, spec, description: { ...description, logFormat: LOG_FORMAT } };
};

function scheduled(schedule: Schedule, options: ServiceOptions = {}): Service {
  const restart = { condition: 'none', ...options.restart } as const;
  const job = service({ mode: { kind: 'replicated-job', replicas: 1 }, ...options, restart });
  return { ...job, spec: { ...job.spec, schedule } };
}

/** Returns a store with a service that was created on 1 January at noon. */
function started(schedule: Schedule, options?: ServiceOptions): ModelStore {
  const store = modelStore([manager(), scheduled(schedule, options)], at('01-01T12:00'));
  rest(store);
  return store;
}

function later(store: ModelStore, atMs: number): void {
  store.nowMs = atMs;
  rest(store);
}

const wanted = (store: ModelStore, id?: string) => tasksOf(store, id).filter(isWanted);

function end(store: ModelStore, task: Task, exitCode = 0): void {
  noteEnd(store, task, exitCode);
  rest(store);
}

function noteEnd(store: ModelStore, task: Task, exitCode: number): void {
  const state = exitCode === 0 ? 'COMPLETE' : 'FAILED';
  const status = { ...task.status, state, container: { containerId: 'c', exitCode } } as const;
  setObject(store, { ...task, nodeId: task.nodeId || 'n1', status, statusAppliedAtMs: store.nowMs });
}

const runsOf = (store: ModelStore) => webOf(store).runs?.items ?? [];
const summaryOf = ({ state, cause, plannedAtMs }: ServiceRun) =>
  `${new Date(plannedAtMs).toISOString().slice(5, 16)} ${state}${cause === undefined ? '' : ` ${cause}`}`;

describe('a service with a schedule', () => {
  it('runs at the scheduled times, not when it is created or updated, or when its node returns', () => {
    const store = started({ cron: '0 3 * * *' });
    assert.equal(wanted(store).length, 0);
    assert.equal(store.wakeAtMs, at('01-02T03:00'));
    const { spec } = webOf(store);
    const image = { ...spec.task, container: { ...spec.task.container, image: 'web:2' } };
    setObject(store, { ...webOf(store), spec: { ...spec, task: image }, specVersion: 2 });
    setObject(store, { ...manager(), status: { state: 'down', message: '', address: '' } });
    rest(store);
    setObject(store, manager());
    later(store, at('01-02T02:59'));
    assert.equal(tasksOf(store).length, 0);
    later(store, at('01-02T03:00'));
    const [task] = wanted(store);
    assert.equal(task?.spec.container.image, 'web:2');
    store.nowMs += 5_000;
    end(store, task as Task);
    assert.deepEqual(runsOf(store), [
      {
        ...{ plannedAtMs: at('01-02T03:00'), startedAtMs: at('01-02T03:00'), state: 'succeeded' },
        ...{ endedAtMs: at('01-02T03:00') + 5_000, specVersion: 3, replicas: 1 },
      },
    ]);
    assert.equal(webOf(store).runs?.nextAtMs, at('01-03T03:00'));
    assert.equal(wanted(store).length, 0);
  });

  it('does not count a run without replicas as a success', () => {
    const store = started({ cron: '0 * * * *' }, { mode: { kind: 'replicated-job', replicas: 0 } });
    assert.match(scheduleWarnings(webOf(store).spec).join(), /0 replicas/);
    later(store, at('01-01T13:00'));
    assert.deepEqual(
      runsOf(store).map(({ state, error }) => [state, error]),
      [['skipped', 'the service has 0 replicas']],
    );
  });

  it('gets a warning if a step is longer than its field', () => {
    const warnings = (cron: string) => scheduleWarnings(scheduled({ cron }).spec).join();
    assert.match(warnings('*/90 * * * *'), /"@every 90m"/);
    assert.match(warnings('0 */36 * * *'), /"@every 36h"/);
    assert.equal(warnings('*/60 */24 * * *') + warnings('@every 90m'), '');
  });

  it('completes a run with the version with which it started', () => {
    const mode = { kind: 'replicated-job', replicas: 2, maxConcurrent: 1 } as const;
    const store = started({ cron: '0 * * * *' }, { mode });
    later(store, at('01-01T13:00'));
    const { spec, specVersion, ...others } = webOf(store);
    const image = { ...spec.task, container: { ...spec.task.container, image: 'web:2' } };
    setObject(store, { ...others, spec: { ...spec, task: image }, specVersion: specVersion + 1 });
    rest(store);
    end(store, wanted(store)[0] as Task);
    assert.deepEqual(
      wanted(store).map((task) => [task.slot, task.spec.container.image]),
      [[2, 'web:1']],
    );
    end(store, wanted(store)[0] as Task);
    assert.deepEqual(runsOf(store).map(summaryOf), ['01-01T13:00 succeeded']);
    assert.equal(wanted(store).length, 0);
  });

  it('records why a run failed, and repeats a task only if the restart policy allows it', () => {
    const store = started({ cron: '0 * * * *' });
    later(store, at('01-01T13:00'));
    end(store, wanted(store)[0] as Task, 3);
    assert.deepEqual(
      runsOf(store).map(({ state, exitCode }) => [state, exitCode]),
      [['failed', 3]],
    );
    const withRestarts = started({ cron: '0 * * * *' }, { restart: { condition: 'on-failure', delayMs: 0 } });
    later(withRestarts, at('01-01T13:00'));
    end(withRestarts, wanted(withRestarts)[0] as Task, 3);
    assert.equal(wanted(withRestarts).length, 1);
    end(withRestarts, wanted(withRestarts)[0] as Task);
    assert.deepEqual(runsOf(withRestarts).map(summaryOf), ['01-01T13:00 succeeded']);
  });

  it('skips a run, replaces the current one or allows both, as configured', () => {
    const results = { skip: 'skipped overlap', replace: 'running', allow: 'running' } as const;
    for (const overlap of ['skip', 'replace', 'allow'] as const) {
      const store = started({ cron: '0 * * * *', overlap });
      later(store, at('01-01T13:00'));
      const [first] = wanted(store) as [Task];
      setObject(store, { ...first, nodeId: 'n1', status: { ...first.status, state: 'RUNNING' } });
      later(store, at('01-01T14:00'));
      assert.equal(runsOf(store).map(summaryOf)[1], `01-01T14:00 ${results[overlap]}`);
      assert.equal(wanted(store).length, overlap === 'allow' ? 2 : 1);
      assert.equal(wanted(store).includes(store.view.tasks.get(first.id) as Task), overlap !== 'replace');
      assert.equal(new Set(wanted(store).map(({ slot }) => slot)).size, wanted(store).length);
      if (overlap === 'replace')
        assert.equal(summaryOf(runsOf(store)[0] as ServiceRun), '01-01T13:00 stopped replaced');
    }
  });

  it('starts the last missed run within the deadline', () => {
    for (const [deadlineMs, result] of [
      [undefined, '01-02T03:00 running'],
      [HOUR_MS, '01-02T03:00 running'],
      [5 * MINUTE_MS, '01-02T03:00 skipped late'],
    ] as const) {
      const store = started({ cron: '0 * * * *', ...(deadlineMs === undefined ? {} : { deadlineMs }) });
      later(store, at('01-02T03:10'));
      assert.deepEqual(runsOf(store).map(summaryOf), [result]);
      assert.equal(runsOf(store)[0]?.missed, 14);
    }
  });

  it('counts missed runs quickly after a long time without a leader', () => {
    const store = started({ cron: '* * * * *' });
    later(store, at('12-24T12:00'));
    assert.deepEqual(runsOf(store).map(summaryOf), ['12-24T12:00 running']);
    assert.equal(runsOf(store)[0]?.missed, 1_000);
  });

  it('skips a run that finds no node before the deadline', () => {
    const store = started({ cron: '0 3 * * *', deadlineMs: 5 * MINUTE_MS });
    later(store, at('01-02T03:00'));
    assert.equal(store.wakeAtMs, at('01-02T03:05') + 1);
    later(store, store.wakeAtMs ?? 0);
    assert.deepEqual(runsOf(store).map(summaryOf), ['01-02T03:00 skipped late']);
    assert.equal(wanted(store).length, 0);
  });

  it('completes a running job that gets a schedule', () => {
    const job = service({ mode: { kind: 'replicated-job', replicas: 2 }, restart: { condition: 'none' } });
    const store = modelStore([manager(), job], at('01-01T12:00'));
    rest(store);
    setObject(store, { ...job, spec: { ...job.spec, schedule: { cron: '0 3 * * *' } } });
    store.nowMs += 1_000;
    rest(store);
    assert.equal(wanted(store).length, 2);
    for (const task of wanted(store)) end(store, task);
    assert.deepEqual(runsOf(store).map(summaryOf), ['01-01T12:00 succeeded']);
    assert.equal(wanted(store).length, 0);
  });

  for (const [exitCodes, result] of [
    [[0], 'succeeded'],
    [[3, 3], 'failed'],
  ] as const) {
    it(`continues a running job that gets a schedule and another restart policy, until it has ${result}`, () => {
      const restart = { condition: 'on-failure', delayMs: 0 } as const;
      const job = service({ mode: { kind: 'replicated-job', replicas: 1 }, restart });
      const store = modelStore([manager(), job], at('01-01T12:00'));
      rest(store);
      const working = wanted(store);
      setObject(store, replaceSpec(job, scheduled({ cron: '0 3 * * *' }, { image: 'web:2' }).spec));
      rest(store);
      assert.deepEqual(wanted(store), working);
      for (const exitCode of exitCodes) {
        const task = wanted(store)[0] ?? assert.fail();
        assert.equal(task.spec.container.image, 'web:1');
        end(store, task, exitCode);
      }
      assert.deepEqual(runsOf(store).map(summaryOf), [`01-01T12:00 ${result}`]);
      assert.equal(wanted(store).length, 0);
    });
  }

  it('does not repeat a completed job whose schedule is added and taken back', () => {
    const job = service({
      mode: { kind: 'replicated-job', replicas: 1 },
      restart: { condition: 'on-failure' },
    });
    const store = modelStore([manager(), job], at('01-01T12:00'));
    rest(store);
    end(store, wanted(store)[0] as Task);
    for (const spec of [scheduled({ cron: '@yearly' }).spec, job.spec]) {
      setObject(store, replaceSpec(webOf(store), spec));
      rest(store);
    }
    assert.equal(tasksOf(store).length, 1);
  });

  it('starts no run when its schedule is created or changed', () => {
    const store = started({ cron: '0 3 * * *' });
    store.nowMs = at('01-01T18:30');
    const { spec, ...others } = webOf(store);
    setObject(store, { ...others, spec: { ...spec, schedule: { cron: '0 * * * *' } } });
    rest(store);
    assert.equal(tasksOf(store).length, 0);
    assert.equal(webOf(store).runs?.nextAtMs, at('01-01T19:00'));
  });

  it('keeps the configured number of results, in addition to skipped runs', () => {
    const store = started({ cron: '* * * * *', history: 2 });
    for (let hour = 13; hour < 16; hour++) {
      later(store, at(`01-01T${hour}:00`));
      later(store, at(`01-01T${hour}:01`));
      later(store, at(`01-01T${hour}:02`));
      end(store, wanted(store)[0] as Task);
    }
    assert.deepEqual(runsOf(store).map(summaryOf), [
      '01-01T14:00 succeeded',
      '01-01T15:00 succeeded',
      '01-01T15:01 skipped overlap',
      '01-01T15:02 skipped overlap',
    ]);
  });
});

describe('a schedule whose clock is set back', () => {
  const runAt = (store: ModelStore, atMs: number, exitCode = 0) => {
    later(store, atMs);
    for (const task of wanted(store)) end(store, task, exitCode);
  };

  it('continues at once, and its newest run is the last one that began', () => {
    const store = started({ cron: '* * * * *', history: 2 });
    runAt(store, at('03-22T12:00'));
    later(store, at('01-01T12:00') + 15_000);
    assert.equal(webOf(store).runs?.nextAtMs, at('01-01T12:01'));
    runAt(store, at('01-01T12:01'), 1);
    assert.deepEqual(runsOf(store).map(summaryOf), ['03-22T12:00 succeeded', '01-01T12:01 failed']);
    runAt(store, at('01-01T12:02'));
    assert.deepEqual(runsOf(store).map(summaryOf), ['01-01T12:01 failed', '01-01T12:02 succeeded']);
  });

  it('does not repeat a run', () => {
    const store = started({ cron: '0 3 * * *' });
    runAt(store, at('01-02T03:00'));
    later(store, at('01-02T02:58'));
    assert.equal(webOf(store).runs?.nextAtMs, at('01-03T03:00'));
    runAt(store, at('01-02T03:00'));
    assert.equal(tasksOf(store).length, 1);
  });

  it('still stops a run at its timeout', () => {
    const store = started({ cron: '0 3 * * *', timeoutMs: MINUTE_MS });
    later(store, at('03-22T03:00'));
    later(store, at('01-01T12:00'));
    later(store, at('01-01T12:01'));
    assert.deepEqual(runsOf(store).map(summaryOf), ['03-22T03:00 failed timeout']);
  });
});

describe('the runs of a schedule', () => {
  it('fail at their timeout, so that the next one can start', () => {
    const store = started({ cron: '0 * * * *', timeoutMs: 10 * MINUTE_MS });
    later(store, at('01-01T13:00'));
    assert.equal(store.wakeAtMs, at('01-01T13:10'));
    later(store, at('01-01T13:10'));
    assert.equal(wanted(store).length, 0);
    later(store, at('01-01T14:00'));
    for (const task of wanted(store)) noteEnd(store, task, 0);
    // The run ended in time, although the leader sees this only later.
    later(store, at('01-01T14:30'));
    assert.deepEqual(runsOf(store).map(summaryOf), ['01-01T13:00 failed timeout', '01-01T14:00 succeeded']);
  });

  it('keep their tasks, and so their logs, as long as they are listed', () => {
    const store = started({ cron: '0 * * * *' });
    for (let hour = 1; hour <= 14; hour++) {
      later(store, at('01-01T12:00') + hour * HOUR_MS);
      for (const task of wanted(store)) end(store, task, hour % 2);
    }
    const versions = runsOf(store).map(({ specVersion }) => specVersion);
    assert.equal(versions.length, 10);
    assert.deepEqual(
      tasksOf(store).map(({ specVersion }) => specVersion),
      versions,
    );
  });
});

describe('labels of swarm-cronjob', () => {
  const labels = { 'swarm.cronjob.enable': 'true', 'swarm.cronjob.schedule': '0 0 * * * *' };
  const withLabels = (more: Record<string, string>, replicas = 0) => {
    const web = service({ mode: { kind: 'replicated', replicas }, restart: { condition: 'none' } });
    const spec = { ...web.spec, labels: { ...labels, ...more } };
    const store = modelStore([manager(), { ...web, spec }], at('01-01T12:00'));
    rest(store);
    return store;
  };

  it('schedule a service without replicas', () => {
    const store = withLabels({ 'swarm.cronjob.replicas': '3', 'swarm.cronjob.skip-running': 'true' });
    assert.equal(wanted(store).length, 0);
    later(store, at('01-01T13:00'));
    assert.equal(wanted(store).length, 3);
    later(store, at('01-01T14:00'));
    for (const task of wanted(store)) end(store, task);
    assert.deepEqual(runsOf(store).map(summaryOf), ['01-01T13:00 succeeded', '01-01T14:00 skipped overlap']);
  });

  for (const [schedule, next] of [
    ['CRON_TZ=Asia/Tokyo 0 3 * * *', '01-01T18:00'],
    ['TZ=Asia/Tokyo  0 0 3 * * *', '01-01T18:00'],
    ['CRON_TZ=Asia/Tokyo @daily', '01-01T15:00'],
    ['0 0 */2 * mon', '01-03T00:00'],
    ['0 0 * * mon', '01-05T00:00'],
  ] as const) {
    it(`are due as in swarm-cronjob: ${schedule}`, () => {
      assert.equal(webOf(withLabels({ 'swarm.cronjob.schedule': schedule })).runs?.nextAtMs, at(next));
    });
  }

  for (const isSuspended of [true, false]) {
    it(`keep their runs${isSuspended ? ' and suspension' : ''} while the service is scaled up`, () => {
      const store = withLabels({});
      later(store, at('01-01T13:00'));
      end(store, wanted(store)[0] as Task);
      later(store, at('01-01T14:00'));
      setObject(store, withSuspension(webOf(store), isSuspended, store.nowMs));
      for (const replicas of [1, 0]) {
        const web = webOf(store);
        setObject(store, replaceSpec(web, { ...web.spec, mode: { kind: 'replicated', replicas } }));
        later(store, at(replicas === 1 ? '01-01T14:10' : '01-01T15:10'));
      }
      assert.deepEqual(runsOf(store).map(summaryOf), ['01-01T13:00 succeeded', '01-01T14:00 stopped']);
      assert.equal(webOf(store).runs?.nextAtMs, isSuspended ? undefined : at('01-01T16:00'));
      assert.equal(wanted(store).length, 0);
    });
  }

  it('do not affect a service with replicas, or with invalid labels', () => {
    const withReplicas = withLabels({}, 2);
    later(withReplicas, at('01-01T13:00'));
    assert.deepEqual([wanted(withReplicas).length, webOf(withReplicas).runs], [2, undefined]);
    const invalid = withLabels({ 'swarm.cronjob.schedule': '0 25 * * *' });
    later(invalid, at('01-03T13:00'));
    assert.equal(tasksOf(invalid).length, 0);
  });
});

describe('schedules during one year', () => {
  const ZONES = [
    ...['Europe/Berlin', 'Australia/Lord_Howe', 'America/New_York', 'America/St_Johns', 'Asia/Kolkata'],
    ...['Pacific/Auckland', 'America/Santiago', 'Africa/Casablanca', 'Pacific/Chatham', 'UTC'],
  ];
  /** SCHEDULE_ROUNDS=100 runs more seeds. */
  const rounds = Number(process.env.SCHEDULE_ROUNDS ?? 1);

  /** Simulates a year with random changes of the leader, and returns the planned times of all runs of each service. */
  function simulateYear(seed: number): ReadonlyMap<string, readonly number[]> {
    let state = seed;
    const chance = (): number => {
      state = (Math.imul(state, 1_664_525) + 1_013_904_223) >>> 0;
      return state / 2 ** 32;
    };
    const services = ZONES.map((timeZone) => scheduled({ cron: '30 2 * * *', timeZone }, { id: timeZone }));
    const fromMs = Date.parse('2028-01-01T12:00:00Z');
    const store = modelStore([manager(), ...services], fromMs);
    rest(store);
    const started = new Map<string, number[]>(ZONES.map((zone) => [zone, []]));
    const seen = new Set<string>();
    while (store.nowMs < fromMs + 365 * 24 * HOUR_MS) {
      // There is no leader for up to an hour, and the clock of the next leader differs slightly.
      const gapMs = chance() < 0.2 ? chance() * HOUR_MS : 0;
      store.nowMs = Math.max(store.nowMs, store.wakeAtMs ?? 0) + gapMs + Math.floor(chance() * 2_000) - 1_000;
      // One leader fails before its decision is stored.
      if (chance() < 0.2) decideSchedules(store.view, { nowMs: store.nowMs, newId });
      // Another leader fails after the run is stored, before it creates tasks.
      if (chance() < 0.2) step(store, decideSchedules);
      rest(store);
      for (const task of [...store.view.tasks.values()]) {
        if (!isWanted(task)) continue;
        const run = store.view.services
          .get(task.serviceId)
          ?.runs?.items.find(({ specVersion }) => specVersion === task.specVersion);
        assert.ok(run !== undefined && !seen.has(task.id));
        seen.add(task.id);
        started.get(task.serviceId)?.push(run.plannedAtMs);
        noteEnd(store, task, 0);
      }
    }
    return started;
  }

  it('start each planned run exactly once, even when daylight saving time or the leader changes', () => {
    let count = 0;
    for (let seed = 1; seed <= rounds; seed++) {
      for (const [timeZone, plannedMs] of simulateYear(seed)) {
        const day = new Intl.DateTimeFormat('en-CA', { timeZone });
        assert.equal(new Set(plannedMs.map((timeMs) => day.format(timeMs))).size, plannedMs.length, timeZone);
        assert.ok(plannedMs.length >= 364 && plannedMs.length <= 366, `${timeZone}: ${plannedMs.length}`);
        const gaps = plannedMs.slice(1).map((timeMs, place) => timeMs - (plannedMs[place] ?? 0));
        assert.ok(Math.max(...gaps) <= 25 * HOUR_MS && Math.min(...gaps) >= 23 * HOUR_MS, timeZone);
        count += plannedMs.length;
      }
    }
    assert.ok(count > 3_600 * rounds);
    if (rounds > 1) console.log(`${count} runs, each exactly once`);
  });
});
