import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { applyUpdateFlags, specOfCreate } from '../../../cli/commands/service/core/service-flags.ts';
import { formatRuns } from '../../../cli/commands/service/runs.ts';
import type { Flags } from '../../../cli/flag-values.ts';
import type { Schedule, Service, ServiceSpec } from '../../../lib/domain/objects.ts';
import { scheduleSentence } from '../../../lib/schedules/run-text.ts';
import { validateServiceSpec } from '../../../lib/validation/service-spec.ts';
import { refusal } from '../../harness/refusal.ts';
import { sampleService } from '../sample-objects.ts';

const INPUTS = { environment: {}, files: {} };

function create(flags: Flags): ServiceSpec {
  const spec = specOfCreate('job:1', [], { name: 'job', ...flags }, INPUTS);
  validateServiceSpec(spec);
  return spec;
}

describe('the flags for schedules', () => {
  const cron = '0 3 * * *';
  const rows: readonly (readonly [flags: Flags, expected: Schedule])[] = [
    [{}, { cron }],
    [{ timeZone: 'Europe/Berlin' }, { cron, timeZone: 'Europe/Berlin' }],
    [{ timeZone: 'UTC', overlap: 'skip', scheduleHistory: '10', scheduleDeadline: '0' }, { cron }],
    [
      { overlap: 'allow', scheduleDeadline: '10m', scheduleHistory: '3' },
      { cron, overlap: 'allow', deadlineMs: 600_000, history: 3 },
    ],
  ];
  for (const [flags, expected] of rows) {
    it(`create a job with ${JSON.stringify(flags)}`, () => {
      const { mode, schedule } = create({ schedule: ` ${cron} `, ...flags });
      assert.deepEqual([mode, schedule], [{ kind: 'replicated-job', replicas: 1 }, expected]);
    });
  }

  it('change and remove a schedule', () => {
    const before = create({ schedule: cron, timeZone: 'Europe/Berlin' });
    const after = (flags: Flags) => applyUpdateFlags(before, flags, INPUTS).schedule;
    assert.deepEqual(after({ schedule: '@daily' }), { cron: '@daily', timeZone: 'Europe/Berlin' });
    assert.equal(after({ schedule: 'none' }), undefined);
    assert.equal(create({ schedule: 'none' }).mode.kind, 'replicated');
  });

  for (const [created, flags, condition] of [
    [{}, { schedule: cron }, 'none'],
    [{}, { schedule: cron, restartCondition: 'on-failure' }, 'on-failure'],
    [{}, { schedule: cron, restartMaxAttempts: '3' }, 'on-failure'],
    [{}, { schedule: 'none' }, 'on-failure'],
    [{ restartMaxAttempts: '3' }, { schedule: cron }, 'on-failure'],
    [{ schedule: '@daily' }, { schedule: cron }, 'on-failure'],
  ] as const) {
    it(`leave the restart condition ${condition} after ${JSON.stringify([created, flags])}`, () => {
      const job = create({ mode: 'replicated-job', restartCondition: 'on-failure', ...created });
      assert.equal(applyUpdateFlags(job, flags, INPUTS).task.restart.condition, condition);
    });
  }

  for (const [flags, reason] of [
    [{ timeZone: 'Europe/Berlin' }, /the schedule is missing/],
    [{ schedule: cron, mode: 'global' }, /only a job/],
    [{ schedule: '0 25 * * *' }, /invalid schedule.*use 0 to 23/],
    [{ schedule: cron, timeZone: 'Berlin' }, /invalid time zone/],
    [{ schedule: cron, mode: 'global-job', overlap: 'allow' }, /global job cannot run twice/],
    [{ schedule: cron, scheduleHistory: '0' }, /schedule-history/],
  ] as const) {
    it(`refuse ${JSON.stringify(flags)}`, () => {
      assert.throws(() => create(flags), refusal('INVALID_ARGUMENT', reason));
    });
  }
});

describe('the runs of a scheduled job', () => {
  const atMs = Date.parse('2026-07-01T01:00:00Z');
  const run = { plannedAtMs: atMs, startedAtMs: atMs + 10, endedAtMs: atMs + 65_010, specVersion: 2 };
  const service: Service = {
    ...sampleService({}),
    spec: create({ schedule: '0 3 * * *', timeZone: 'Europe/Berlin' }),
    runs: {
      plannedBy: '0 3 * * * Europe/Berlin',
      nextAtMs: atMs + 48 * 3_600_000,
      items: [
        { ...run, state: 'failed', exitCode: 3 },
        { plannedAtMs: atMs + 24 * 3_600_000, state: 'skipped', cause: 'overlap', missed: 2 },
      ],
    },
  };

  it('are shown in the time zone of the schedule', () => {
    const [, skipped = '', failed = ''] = formatRuns(service, {}, atMs).split('\n');
    assert.match(
      skipped,
      /^2026-07-02 03:00:00 +skipped +another run had not ended; 2 earlier runs were missed/,
    );
    assert.match(failed, /^2026-07-01 03:00:00 +2026-07-01 03:00:00 +1m5s +failed +exit code 3$/);
  });

  it('are summarized in a sentence', () => {
    const sentence = 'job runs at "0 3 * * * Europe/Berlin"; next run in 2 days; last run failed (3)';
    assert.equal(scheduleSentence(service, atMs), sentence);
    assert.equal(scheduleSentence(sampleService({}), atMs), undefined);
  });
});

describe('the flags for commands before and after a deployment', () => {
  it('split commands like a shell, and remove them', () => {
    const flags = { beforeDeploy: "sh -c 'a && b'", beforeDeployTimeout: '10m', afterDeploy: './announce' };
    const before = create(flags);
    const deployCommands = {
      before: { command: ['sh', '-c', 'a && b'], timeoutMs: 600_000 },
      after: { command: ['./announce'] },
    };
    assert.deepEqual(before.deployCommands, deployCommands);
    const after = (more: Flags) => applyUpdateFlags(before, more, INPUTS).deployCommands;
    assert.deepEqual(after({ beforeDeploy: 'none' }), { after: deployCommands.after });
    assert.equal(after({ beforeDeploy: 'none', afterDeploy: '' }), undefined);
  });

  for (const [flags, reason] of [
    [{ beforeDeployTimeout: '1m' }, /the command of before-deploy is missing/],
    [{ beforeDeploy: 'a', schedule: '@daily' }, /a job cannot have before-deploy or after-deploy commands/],
    [{ afterDeploy: 'a', afterDeployTimeout: '1ms' }, /after-deploy-timeout/],
  ] as const) {
    it(`refuse ${JSON.stringify(flags)}`, () => {
      assert.throws(() => create(flags), refusal('INVALID_ARGUMENT', reason));
    });
  }
});
