import assert from 'node:assert/strict';
import { after, before, describe, it } from 'node:test';
import { execInHost, killDaemon, releaseDaemon } from '../../playground/playground.ts';
import { COUNTING, countOn, placeOf } from './counting-service.ts';
import {
  awaitUp,
  bringUp,
  eventually,
  requireSkep,
  skep,
  skip,
  type TestCluster,
  tasksOf,
  withServiceOn,
} from './test-cluster.ts';

const HOST = 'h1';
const MEBIBYTE = 1024 * 1024;
describe('a service that moves with its volume', { skip }, () => {
  let cluster: TestCluster;
  before(async () => {
    cluster = await bringUp('moves', {
      managers: 1,
      workers: 2,
      dataLimitBytes: 220 * MEBIBYTE,
      replaceAfter: '0s',
    });
  });
  after(() => cluster?.close());

  const manage = (...words: string[]) => requireSkep(cluster, HOST, ...words);
  const run = async (host: string, ...words: string[]): Promise<string> =>
    (await execInHost(cluster.name, host, words, { timeoutMs: 60_000 })).stdout;

  it('keeps its data on the new node, or stays in place if the move fails', async () => {
    // Keeps the service off the only manager, so that the test can stop the node of the service.
    const onWorkers = ['--constraint', 'node.role==worker'];
    await withServiceOn(cluster, 'db', ['--detach', ...onWorkers, ...COUNTING], async () => {
      const first = await placeOf(cluster, 'db');
      const [second = ''] = cluster.hosts.filter((host) => host !== first && host !== HOST);
      const before = await countOn(cluster, first);
      await manage('service', 'move', 'db', '--to', second);
      assert.equal(await placeOf(cluster, 'db'), second);
      assert.ok((await countOn(cluster, second)) >= before);
      assert.match(await manage('volume', 'ls'), new RegExp(`data_moved_\\S+ +${first}`));
      const stderrOn = async (host: string) =>
        (await skep(cluster, host, 'run', '--rm', '-v', 'data:/data', 'hello-web:1', 'sh', '-c', ':')).stderr;
      assert.match(await stderrOn(HOST), new RegExp(`volume data of service db is on ${second}`));
      assert.equal(await stderrOn(second), '');

      // Fill the disk of the old node.
      const folder = '/var/lib/skep/volumes';
      await run(second, 'sh', '-c', `head -c ${60 * MEBIBYTE} /dev/urandom > ${folder}/data/data/large`);
      await run(first, 'sh', '-c', `head -c ${400 * MEBIBYTE} /dev/zero > ${folder}/ballast; true`);
      const noRoom = await skep(cluster, HOST, 'service', 'move', 'db', '--to', first);
      assert.match(noRoom.stderr, /volume data was not moved: .* the disk of the node is full/);
      await run(first, 'truncate', '-s', '-20M', `${folder}/ballast`);
      const full = await skep(cluster, HOST, 'service', 'move', 'db', '--to', first);
      assert.equal(full.exitCode, 1);
      assert.match(full.stderr, /volume data was not moved: volume data needs .*, but the new node has/);
      await run(first, 'rm', `${folder}/ballast`);
      assert.equal(await placeOf(cluster, 'db'), second);

      await killDaemon(cluster.name, first, { hold: true });
      await eventually('the node is down', async () => {
        const nodes = await manage('node', 'ls');
        return new RegExp(`${first} +Down`).test(nodes) ? '' : nodes;
      });
      assert.match((await skep(cluster, HOST, 'service', 'move', 'db', '--to', first)).stderr, /is down/);
      await releaseDaemon(cluster.name, first);
      const after = await countOn(cluster, second);

      // The task must wait for its node instead of starting without data.
      await awaitUp(cluster, 'db', 1);
      const [task] = await tasksOf(cluster, 'db');
      await killDaemon(cluster.name, second, { hold: true });
      await eventually('the task waits', async () => {
        const listed = await manage('service', 'ps', 'db', '--no-trunc');
        return new RegExp(`${second}, which is down: it has volume data|lost: ${second} is down`).test(listed)
          ? ''
          : listed;
      });
      await releaseDaemon(cluster.name, second);
      assert.equal(await placeOf(cluster, 'db'), second);
      assert.equal((await tasksOf(cluster, 'db'))[0]?.id, task?.id, 'the task was not replaced');
      assert.ok((await countOn(cluster, second)) > after);
    });
  });
});
