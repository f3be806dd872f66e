import assert from 'node:assert/strict';
import { it } from 'node:test';
import { withDaemon } from '../daemon-double.ts';
import { sampleService } from '../sample-objects.ts';

it('service scale to the present number does not repeat a failed command', async () => {
  const failed = { ...sampleService({ replicas: '2' }), deployment: { phase: 'failed' } } as const;
  const requested: unknown[] = [];
  await withDaemon(
    {
      control: {
        getService: async () => failed,
        updateService: async ({ spec }) => {
          requested.push(spec?.mode);
          return { service: failed, warnings: [] };
        },
      },
    },
    async ({ run }) => {
      for (const word of ['web=2', 'web=3']) {
        assert.equal((await run(['service', 'scale', '--detach', word])).exitCode, 0);
      }
    },
  );
  assert.deepEqual(requested, [{ kind: 'replicated', replicas: 3 }]);
});
