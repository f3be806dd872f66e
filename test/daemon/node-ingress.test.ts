import assert from 'node:assert/strict';
import { it } from 'node:test';
import { createNodeIngress, type NodeIngressOptions } from '../../daemon/engine/node-ingress.ts';
import { systemClock, systemRandom } from '../../platform/system-clock.ts';
import { makeFolder } from '../harness/folder.ts';

it('a daemon reports no requests until it knows its routes', async () => {
  const folder = makeFolder();
  const ignore = () => () => undefined;
  const ingress = await createNodeIngress({
    options: { dataRoot: folder, runRoot: folder, web: {} },
    peers: { isAvoided: () => false, onAvoided: ignore, onReported: ignore, reported: () => [] },
    networkApplied: async () => undefined,
    ...{ clock: systemClock, random: systemRandom, log: () => undefined },
  } as unknown as NodeIngressOptions);
  try {
    await assert.rejects(ingress.load(['shop']), /does not know its routes/);
    ingress.apply({ networkId: '', balancers: [], backends: [], certificates: [], challenges: [] });
    assert.deepEqual(await ingress.load(['shop']), new Map());
  } finally {
    await ingress.close();
  }
});
