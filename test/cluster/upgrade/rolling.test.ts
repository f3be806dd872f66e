import assert from 'node:assert/strict';
import { after, before, describe, it } from 'node:test';

import { skip } from '../test-cluster.ts';
import { bringUpRelease, type MixedCluster } from './mixed-cluster.ts';
import { buildRelease, FIRST_RELEASE, isInHistory, PRESENT, type Release } from './release.ts';
import { type Rolling, startRolling } from './rolling.ts';

const unreachable = (await isInHistory(FIRST_RELEASE))
  ? false
  : 'the first release is not in the history of this checkout';

const TOKEN = ['token', 'create', 'ci', '--role', 'deployer', '--stack', 'shop'];

describe('a swarm of the first release that is upgraded under load', {
  skip: skip || unreachable,
}, () => {
  let cluster: MixedCluster;
  let released: Release;
  let rolling: Rolling;

  before(async () => {
    released = await buildRelease(FIRST_RELEASE);
    cluster = await bringUpRelease('upgrade', { managers: 3, workers: 0 }, released);
    rolling = await startRolling(cluster);
  });

  after(async () => {
    await rolling?.stop();
    await cluster?.close();
  });

  it('accepts a new manager, and managers of both versions accept changes', async () => {
    await rolling.install('h3', PRESENT);
    await rolling.tryService('h3');
    await rolling.tryService('h1');
  });

  it('refuses new features until all managers are upgraded', async () => {
    const earlier = /(?:manager|leader) "h\d" runs an earlier version of Skep/;
    await assert.rejects(cluster.run('h3', 'secret', 'create', 'word', '/etc/hostname'), earlier);
    const flags = ['--detach', '--name', 'eager', '--priority', '5'];
    await assert.rejects(cluster.run('h3', 'service', 'create', ...flags, 'hello-web:1'), earlier);
    await assert.rejects(cluster.run('h3', ...TOKEN), earlier);
    await assert.rejects(cluster.run('h3', 'alert', 'silence', 'all', '--for', '1h'), earlier);
  });

  it('can be downgraded until the last manager is upgraded', async () => {
    await rolling.install('h2', PRESENT);
    await rolling.tryService('h2');
    await rolling.install('h3', released);
    await rolling.install('h3', PRESENT);
  });

  it('supports all features after the last manager is upgraded', async () => {
    await rolling.install('h1', PRESENT);
    await rolling.tryService('h1');
    await cluster.run('h1', 'secret', 'create', 'word', '/etc/hostname');
    await cluster.run('h1', ...TOKEN);
  });
});
