import assert from 'node:assert/strict';
import { readFile } from 'node:fs/promises';
import { after, before, describe, it } from 'node:test';
import { killDaemon, killHost, startHost, stopHost } from '../../playground/playground.ts';
import { awaitApi, pingApi, SOCKET_MOUNT } from './mounted-sockets.ts';
import { bringUp, containersOn, eventually, requireSkep, skip, type TestCluster } from './test-cluster.ts';

describe("containers that mount Docker's socket", { skip }, () => {
  let cluster: TestCluster;
  const run = (...words: string[]) => requireSkep(cluster, 'h1', ...words);
  const awaitAll = async () => {
    await eventually('all containers run', async () =>
      (await containersOn(cluster, 'h1')).length === 3 ? '' : 'not yet',
    );
    for (const container of await containersOn(cluster, 'h1')) await awaitApi(container);
  };

  before(async () => {
    const daemonOptions = ['--docker-socket', '/run/skep/second.sock'];
    cluster = await bringUp('sockets', { managers: 1, workers: 0, daemonOptions });
    await run('service', 'create', '--detach', '--name', 'proxy', '--mount', SOCKET_MOUNT, 'hello-web:1');
    for (const name of ['docker', 'second']) {
      const flags = [
        '--restart=always',
        '--read-only',
        `--volume=/run/skep/${name}.sock:/var/run/docker.sock:ro`,
      ];
      await run('run', '--detach', '--name', name, ...flags, 'hello-web:1', 'sleep', '1000');
    }
    await awaitAll();
  });
  after(() => cluster?.close());

  for (const signal of ['KILL', 'TERM'] as const) {
    it(`are refused after SIG${signal}, and reach the next daemon without a restart`, async () => {
      const containers = await containersOn(cluster, 'h1');
      await killDaemon(cluster.name, 'h1', { signal, hold: true });
      for (const container of containers) {
        await eventually('a refusal', async () => {
          const answer = await pingApi(container);
          return answer === 'ECONNREFUSED' ? '' : answer;
        });
      }
      await startHost(cluster.name, 'h1');
      for (const container of containers) {
        await awaitApi(container);
        const mounts = await readFile(`/proc/${container.pid}/mountinfo`, 'utf8');
        assert.deepEqual(mounts.match(/(?<= \/var\/run\/docker\.sock )r[ow]/g), ['ro']);
      }
    });
  }

  it('get the new socket while they are paused', async () => {
    await run('pause', 'second');
    await killHost(cluster.name, 'h1');
    await startHost(cluster.name, 'h1');
    await awaitAll().finally(() => run('unpause', 'second'));
  });

  it('find the socket when they start with the machine', async () => {
    await stopHost(cluster.name, 'h1');
    await startHost(cluster.name, 'h1');
    await awaitAll();
  });
});
