import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { Service } from '../../../lib/domain/objects.ts';
import { service } from '../../manager/api/cluster-samples.ts';
import { withDaemon } from '../daemon-double.ts';

const JOB: Service = service(
  'job',
  { mode: { kind: 'replicated-job', replicas: 1 }, schedule: { cron: '@yearly' } },
  { runs: { plannedBy: '@yearly UTC', nextAtMs: Date.UTC(2100, 0), items: [] } },
);

describe('skep service run-now', () => {
  it('fails if the schedule is removed before the run has ended', () => {
    const items = [{ plannedAtMs: 1, state: 'running', manual: true }] as const;
    const control = {
      runService: async () => ({ ...JOB, runs: { plannedBy: '', items } }),
      getService: async () => service('job', { mode: JOB.spec.mode }),
    };
    return withDaemon({ control }, async ({ run }) => {
      const { exitCode, stderr } = await run(['service', 'run-now', 'job']);
      assert.equal(exitCode, 1);
      assert.match(stderr, /the result of the run of job is unknown: its schedule was removed/);
    });
  });
});

describe('skep service update of a scheduled job', () => {
  it('prints the next run of the new schedule, and says that --force starts none', () =>
    withDaemon(
      {
        control: {
          getService: async () => JOB,
          updateService: async ({ spec = JOB.spec }) => ({ service: { ...JOB, spec }, warnings: [] }),
        },
      },
      async ({ run }) => {
        const flags = ['--force', '--schedule', '* * * * *'];
        const { exitCode, stdout, stderr } = await run(['service', 'update', ...flags, 'job']);
        assert.equal(exitCode, 0, stderr);
        assert.match(stdout, /^job\njob runs at "\* \* \* \* \*"; next run in .*(?:second|minute)/);
        assert.match(stderr, /--force starts no run: use skep service run-now job/);
      },
    ));
});
