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
