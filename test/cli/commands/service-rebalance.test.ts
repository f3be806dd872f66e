import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { Rebalancing } from '../../../lib/domain/objects.ts';
import { SkepError } from '../../../lib/errors.ts';
import { withDaemon } from '../daemon-double.ts';
import { sampleService, THEN_MS } from '../sample-objects.ts';

const moving = (changes: Partial<Rebalancing>) =>
  sampleService(
    {},
    {
      rebalancing: { state: 'moving', startedAtMs: THEN_MS, taskIds: [], moved: 0, message: '', ...changes },
    },
  );

describe('skep service rebalance', () => {
  it('prints progress, and returns when no task needs to move', async () => {
    const looks = [
      moving({}),
      moving({ taskIds: ['a', 'b'], moved: 1 }),
      moving({ state: 'completed', moved: 3, message: 'no task needs to move' }),
    ];
    const control = {
      rebalanceService: async () => moving({}),
      getService: async () => looks.shift() ?? moving({}),
    };
    await withDaemon({ control }, async ({ run }) => {
      const { exitCode, stdout } = await run(['service', 'rebalance', 'web']);
      assert.equal(exitCode, 0);
      assert.deepEqual(stdout.split('\n'), [
        'web',
        '0 tasks of web moved, waiting until all tasks are running',
        '1 task of web moved, moving 2',
        'verify: 3 tasks of web moved; no task needs to move',
        '',
      ]);
    });
  });

  it('prints why a service cannot be rebalanced', async () => {
    const control = {
      rebalanceService: async () => {
        throw new SkepError(
          'FAILED_PRECONDITION',
          'service "web": only a replicated service can be rebalanced',
        );
      },
    };
    await withDaemon({ control }, async ({ run }) => {
      const { exitCode, stderr } = await run(['service', 'rebalance', 'web']);
      assert.equal(exitCode, 1);
      assert.match(stderr, /only a replicated service/);
    });
  });
});
