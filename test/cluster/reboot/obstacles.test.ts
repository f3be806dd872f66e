import assert from 'node:assert/strict';
import { after, before, describe, it } from 'node:test';
import { CLIENT_HOST } from '../../../playground/core/names.ts';
import { execInHost, killHost, startHost } from '../../../playground/playground.ts';
import {
  bringUp,
  eventually,
  isUp,
  nodeOf,
  requireSkep,
  skip,
  type TestCluster,
  tasksOf,
} from '../test-cluster.ts';
import { addAddressOn, REBOOT, reboot, saveAsCluster, shell } from './servers.ts';

describe('skep machine reboot, with one manager and a worker', { skip }, () => {
  let cluster: TestCluster;
  const run = (...words: string[]) => requireSkep(cluster, 'h1', ...words);
  const availabilityOf = async (host: string) => (await nodeOf(cluster, host)).spec.availability;
  const holder = async () => (await run('address', 'ls', '--format={{.Node}}')).trim();
  const create = (...flags: string[]) =>
    run('service', 'create', '--stop-grace-period=1s', '--restart-delay=0s', ...flags, 'hello-web:1');
  const refused = async (reason: RegExp, ...words: string[]) => {
    const { exitCode, text, booted } = await reboot(cluster, ...words);
    assert.deepEqual([exitCode, booted], [1, []], text);
    assert.match(text, reason);
  };

  before(async () => {
    cluster = await bringUp('reboots', { managers: 1, workers: 1 });
    await saveAsCluster(cluster);
  });
  after(() => cluster?.close());

  it('refuses an unknown server, and the one on which it runs', async () => {
    await refused(/client is not a server of the cluster/, 'h2', CLIENT_HOST);
    const { stderr } = await execInHost(cluster.name, CLIENT_HOST, ['ssh', 'root@h1', ...REBOOT]);
    assert.match(stderr, /no server was rebooted, because this command runs on root@h1/);
  });

  it('needs --force in a faulty swarm, and ends the drain of a server that does not reboot', async () => {
    await create('--detach', '--name=homeless', '--constraint=node.hostname==none');
    await refused(/service homeless lacks 1 of its tasks/);
    await shell(cluster, 'h2', 'touch /run/inhibited');
    await refused(/root@h2 refuses to reboot: Operation inhibited/, '--force');
    assert.equal(await availabilityOf('h2'), 'active');
    await shell(cluster, 'h2', 'rm /run/inhibited');
    await run('service', 'rm', 'homeless');
  });

  it('reboots the server that needs it, and waits for the tasks that cannot leave', async () => {
    await create('--name=db', '--constraint=node.hostname==h2', '--mount=source=data,target=/data');
    await create('--name=pinned', '--constraint=node.hostname==h2');
    await create('--name=everywhere', '--mode=global');
    await shell(cluster, 'h2', 'touch /run/reboot-required');
    await killHost(cluster.name, 'h2');
    await startHost(cluster.name, 'h2');
    await eventually('the hint', async () =>
      (await run('alert', 'ls')).includes('h2 needs a reboot') ? '' : 'none',
    );
    await addAddressOn(cluster, 'h2');
    assert.equal(await holder(), 'h2');
    const earlier = new Set((await tasksOf(cluster)).map(({ id }) => id));
    const { exitCode, text, booted } = await reboot(cluster, '--if-required');
    assert.deepEqual([exitCode, booted], [0, ['h2']], text);
    assert.match(text, /db is down until the server is back: it stays with volume data/);
    assert.match(text, /pinned is down until the server is back: no other node can run it/);
    const started = (await tasksOf(cluster)).filter((task) => isUp(task) && !earlier.has(task.id));
    assert.deepEqual(started.map(({ serviceName }) => serviceName).sort(), ['db', 'everywhere', 'pinned']);
    assert.equal(await holder(), 'h1');
    assert.doesNotMatch(await run('alert', 'ls'), /reboot/);
  });

  it('stops at a locked manager, whose drain the next run ends', async () => {
    await run('swarm', 'update', '--autolock');
    const key = (await run('swarm', 'unlock-key', '--quiet')).trim();
    const locked = await reboot(cluster, 'h1');
    assert.deepEqual([locked.exitCode, locked.booted], [1, ['h1']], locked.text);
    assert.match(locked.text, /accepts no changes.*is locked after the reboot/s);
    await shell(cluster, 'h1', 'echo "$1" | skep swarm unlock', key);
    assert.equal(await availabilityOf('h1'), 'drain');
    const next = await reboot(cluster, '--if-required');
    assert.deepEqual([next.exitCode, next.booted], [0, []], next.text);
    assert.equal(await availabilityOf('h1'), 'active');
  });
});
