// Upgrades five hosts from the first release and back, under load: `npm run test:upgrade`. This takes minutes, mostly
// for testing services through managers of both versions.
import assert from 'node:assert/strict';
import { after, before, describe, it } from 'node:test';

import { skip } from '../test-cluster.ts';
import { bringUpRelease, type MixedCluster } from './mixed-cluster.ts';
import { buildRelease, FIRST_RELEASE, PRESENT, type Release } from './release.ts';
import { type Rolling, startRolling } from './rolling.ts';

describe('five hosts of the first release under load', { skip }, () => {
  let cluster: MixedCluster;
  let released: Release;
  let rolling: Rolling;

  before(async () => {
    released = await buildRelease(FIRST_RELEASE);
    cluster = await bringUpRelease('five', { managers: 3, workers: 2 }, released);
    rolling = await startRolling(cluster);
  });

  after(async () => {
    await rolling?.stop();
    await cluster?.close();
  });

  const roll = async (release: Release, hosts: readonly string[]) => {
    for (const host of hosts) await rolling.install(host, release);
  };

  it('can be upgraded except for one manager, and managers of both versions accept changes', async () => {
    await roll(PRESENT, ['h4', 'h5']);
    await rolling.tryService('h1');
    await roll(PRESENT, ['h3', 'h2']);
    await rolling.tryService('h2');
    await rolling.tryService('h1');
  });

  it('can be downgraded to the first release', async () => {
    await roll(released, ['h2', 'h3', 'h5', 'h4']);
    await rolling.tryService('h1');
  });

  it('can all be upgraded in the planned order', async () => {
    const plan: { readonly Steps: readonly { readonly node: string }[] } = JSON.parse(
      await cluster.runPresent('h1', 'system', 'upgrade', '--plan', '--format', 'json'),
    );
    const order = plan.Steps.map(({ node }) => node);
    assert.deepEqual(order.slice(0, 2), ['h4', 'h5']);
    assert.deepEqual([...order].sort(), ['h1', 'h2', 'h3', 'h4', 'h5']);
    await roll(PRESENT, order);
    await rolling.tryService('h1');
    await cluster.run('h1', 'secret', 'create', 'word', '/etc/hostname');
  });

  it('accept downgraded workers', async () => {
    await roll(released, ['h5', 'h4']);
    await rolling.tryService('h2');
  });
});
