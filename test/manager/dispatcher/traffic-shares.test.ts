import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import type { Release, Service } from '../../../lib/domain/objects.ts';
import { createTrafficShares, splitOf, weightsOf } from '../../../manager/dispatcher/core/traffic-shares.ts';
import { modelStore } from '../orchestrator/model-store.ts';
import { node, service, task } from '../orchestrator/objects.ts';

const RELEASE: Release = {
  ...{ state: 'watching', sinceMs: 0, startedAtMs: 0, newVersion: 2, step: 0, share: 10 },
  policy: { kind: 'canary', steps: [10] },
};

/** Returns the shares of three tasks of the old version and one of the new version. */
function sharesOf(release: Partial<Release>, lost: readonly string[] = []) {
  const owner: Service = { ...service(), specVersion: 2, release: { ...RELEASE, ...release } };
  const tasks = ['old1', 'old2', 'old3', 'new1'].map((id) =>
    task(
      id,
      owner,
      { state: lost.includes(id) ? 'FAILED' : 'RUNNING' },
      { specVersion: id === 'new1' ? 2 : 1 },
    ),
  );
  const { view } = modelStore([owner, node('n1'), ...tasks]);
  const shareOf = createTrafficShares(view);
  return tasks.map(shareOf);
}

describe('the traffic shares of two versions', () => {
  it('divide connections by the weights of the tasks', () => {
    const weights = sharesOf({}).map(({ weight = 4 }) => weight);
    const sum = weights.reduce((total, weight) => total + weight, 0);
    assert.equal((weights[3] ?? 0) / sum, 0.1);
    assert.deepEqual(
      sharesOf({}).map(({ isNew }) => isNew),
      [undefined, undefined, undefined, true],
    );
  });

  it('exclude the version without traffic, unless it is the old one and no other task is ready', () => {
    const ready = (...input: Parameters<typeof sharesOf>) => sharesOf(...input).map((share) => share.ready);
    assert.deepEqual(ready({ share: 0 }), [true, true, true, false]);
    assert.deepEqual(ready({ share: 100 }), [false, false, false, true]);
    assert.deepEqual(ready({ share: 0 }, ['old1', 'old2', 'old3']), [false, false, false, false]);
    assert.deepEqual(ready({ share: 100 }, ['new1']), [true, true, true, false]);
    assert.deepEqual(ready({ share: 0, state: 'withdrawn' }), [true, true, true, true]);
  });

  it('are close to the configured share with any number of replicas', async () => {
    await fc.assert(
      fc.property(fc.integer({ min: 1, max: 90 }), fc.integer({ min: 1, max: 100 }), (share, replicas) => {
        const newTasks = Math.ceil((share * replicas) / 100);
        const weights = weightsOf((share * replicas) / ((100 - share) * newTasks), replicas + newTasks);
        const newWeight = weights.forNew * newTasks;
        const actual = (100 * newWeight) / (newWeight + weights.forOld * replicas);
        assert(Math.abs(actual - share) <= 2.5, `${actual} % instead of ${share} %`);
      }),
      { numRuns: 1_000 },
    );
  });

  it('are sent to the nodes before a canary starts, so that the web servers need no reload', () => {
    const routed = { ingress: { routes: [{ host: 'a.example', path: '', port: 80 }], redirects: [] } };
    const base = service({ release: RELEASE.policy });
    const owner: Service = { ...base, spec: { ...base.spec, ...routed } };
    assert.deepEqual(splitOf(owner), { release: '', share: 0 });
    assert.deepEqual(splitOf({ ...owner, release: RELEASE }), { release: 'web-2', share: 10 });
    assert.equal(splitOf(service({ release: RELEASE.policy })), undefined);
  });
});
