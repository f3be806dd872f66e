import assert from 'node:assert/strict';
import { it } from 'node:test';
import { nextMoveStep } from '../../../manager/operations/volumes/core/move-step.ts';
import { NOW_MS, task, viewOf } from '../api/cluster-samples.ts';
import { app, bound, host } from '../operations/recovery/old-swarm.ts';

it('ends a move at once if its service has got another volume on the old node', () => {
  const move = {
    id: 'move',
    toNodeId: 'b',
    phase: 'switching',
    startedAtMs: NOW_MS,
    phaseAtMs: NOW_MS,
  } as const;
  const files = { ...bound('files', 'a'), move };
  const stepWith = (...volumes: readonly string[]) => {
    const shop = app('shop', volumes);
    const running = task('t', 'shop', 'RUNNING', { nodeId: 'a', spec: shop.spec.task });
    return nextMoveStep(
      viewOf(host('a'), host('b'), files, bound('index', 'a'), shop, running),
      [files],
      NOW_MS,
    );
  };
  assert.equal(stepWith('files').kind, 'wait');
  assert.deepEqual(stepWith('files', 'index'), {
    kind: 'fail',
    problem: 'shop also uses volume index, which is not part of this move',
  });
});
