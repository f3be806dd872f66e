import assert from 'node:assert/strict';
import { access, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, before, describe, it } from 'node:test';
import { requireCommand } from '../../playground/command.ts';
import { hostPaths } from '../../playground/core/names.ts';
import { startHost, stopHost } from '../../playground/playground.ts';
import {
  awaitUp,
  bringUp,
  containersOn,
  destroyHost,
  eventually,
  nodeOf,
  requireSkep,
  skep,
  skip,
  type TestCluster,
} from './test-cluster.ts';

describe('the disk image of a manager', { skip }, () => {
  let cluster: TestCluster;
  const dataOf = (host: string) => hostPaths(cluster.name, host).data;
  const image = () => join(cluster.folder, 'image');

  async function bootImage(host: string): Promise<void> {
    await destroyHost(cluster, host);
    await requireCommand(['cp', '-a', image(), dataOf(host)]);
    await startHost(cluster.name, host);
  }

  const awaitOutput = (host: string, words: readonly string[], expected: RegExp) =>
    eventually(`${host} prints ${expected}`, async () => {
      const { stdout, stderr } = await skep(cluster, host, ...words);
      return expected.test(stdout) ? '' : `it prints ${stdout}${stderr}`;
    });

  before(async () => {
    cluster = await bringUp('disks', { managers: 3, workers: 1 });
    await stopHost(cluster.name, 'h3');
    await requireCommand(['cp', '-a', dataOf('h3'), image()]);
    await startHost(cluster.name, 'h3');
    const flags = [
      '--detach',
      '--name',
      'web',
      '--constraint',
      `node.id==${(await nodeOf(cluster, 'h3')).id}`,
    ];
    await requireSkep(cluster, 'h1', 'service', 'create', ...flags, 'hello-web:1');
    await awaitUp(cluster, 'web', 1);
  });

  after(() => cluster?.close());

  it('takes nothing from the living node when another machine boots it', async () => {
    const { manager } = await nodeOf(cluster, 'h3');
    const containers = await containersOn(cluster, 'h3');
    await bootImage('h4');
    await awaitOutput('h4', ['info'], /is a copy of node.*skep swarm leave --force/s);
    await awaitOutput('h1', ['alert', 'ls'], /node h3 at \S+ has a copy at/);
    assert.deepEqual(await containersOn(cluster, 'h4'), []);
    await requireSkep(cluster, 'h4', 'swarm', 'leave', '--force');
    assert.equal((await nodeOf(cluster, 'h3')).manager?.raftAddress, manager?.raftAddress);
    assert.deepEqual(await containersOn(cluster, 'h3'), containers);
  });

  it('catches up when the manager returns from it', async () => {
    const raftIdIn = async (folder: string): Promise<number> =>
      JSON.parse(await readFile(join(folder, 'node.json'), 'utf8')).raftId;
    await awaitOutput('h3', ['service', 'ls'], /web/);
    await bootImage('h3');
    await awaitOutput('h3', ['service', 'ls'], /web/);
    // A leader that was elected meanwhile just sends the missing entries.
    if ((await raftIdIn(dataOf('h3'))) !== (await raftIdIn(image())))
      await access(join(dataOf('h3'), 'manager.outdated'));
  });
});
