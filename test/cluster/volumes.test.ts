import assert from 'node:assert/strict';
import { readdir } from 'node:fs/promises';
import { after, before, describe, it } from 'node:test';
import { hostPaths } from '../../playground/core/names.ts';
import { execInHost, killDaemon, releaseDaemon } from '../../playground/playground.ts';
import {
  awaitUp,
  bringUp,
  containersOn,
  eventually,
  formatTask,
  isUp,
  requireSkep,
  skep,
  skip,
  type TestCluster,
  tasksOf,
  withServiceOn,
} from './test-cluster.ts';

const HOST = 'h1';
const IMAGE = 'hello-web:1';
/** The image has a file `healthz` in /www. Each start of a task adds a line to another file there. */
const RECORD_START = 'echo start >> /www/starts; exec sleep 100000';

describe('volumes of services', { skip }, () => {
  let cluster: TestCluster;
  before(async () => {
    cluster = await bringUp('volumes', { managers: 1, workers: 0 });
  });
  after(() => cluster?.close());

  const manage = (...words: string[]) => requireSkep(cluster, HOST, ...words);

  const withService = (name: string, words: readonly string[], use: () => Promise<void>) =>
    withServiceOn(cluster, name, ['--detach', ...words], use);

  /** Returns the content of a file in a volume, as the node sees it. */
  async function read(volume: string, file: string): Promise<string> {
    const folder = (await manage('volume', 'inspect', '--format', '{{.Mountpoint}}', volume)).trim();
    return (await execInHost(cluster.name, HOST, ['cat', `${folder}/${file}`], { timeoutMs: 10_000 })).stdout;
  }

  async function awaitStarts(volume: string, expected: number): Promise<void> {
    await eventually(`${expected} starts are noted in ${volume}`, async () => {
      const starts = (await read(volume, 'starts')).split('\n').filter(Boolean).length;
      return starts === expected ? '' : `${starts} are`;
    });
  }

  /** Removes a volume after the last task has released it. */
  async function removeOnceFree(volume: string): Promise<void> {
    await eventually(`${volume} is free`, async () => {
      const { exitCode, stderr } = await skep(cluster, HOST, 'volume', 'rm', volume);
      return exitCode === 0 ? '' : stderr;
    });
  }

  it('keep their data when a task is restarted or updated', async () => {
    const flags = [
      '--mount',
      'source=site,target=/www',
      '--restart-delay',
      '0s',
      '--stop-grace-period',
      '0s',
      '--update-monitor',
      '0s',
    ];
    await withService('web', [...flags, IMAGE, 'sh', '-c', RECORD_START], async () => {
      await awaitUp(cluster, 'web', 1);
      await awaitStarts('site', 1);
      assert.equal(await read('site', 'healthz'), 'ok\n');
      const [container] = await containersOn(cluster, HOST);
      process.kill(container?.pid ?? Number.NaN, 'SIGKILL');
      await awaitStarts('site', 2);
      await awaitUp(cluster, 'web', 1);
      await manage('service', 'update', '--quiet', '--env-add', 'A=b', 'web');
      await awaitStarts('site', 3);
      const pretty = await manage('service', 'inspect', '--pretty', 'web');
      assert.match(pretty, /Mounts:\s+volume site → \/www/);
    });
    await awaitStarts('site', 3);
    await removeOnceFree('site');
  });

  it('are shared by the tasks of a node, and cannot be removed while one of them exists', async () => {
    const flags = [
      '--mount',
      'type=volume,src=shared,dst=/www',
      '--replicas',
      '2',
      '--stop-grace-period',
      '0s',
    ];
    await withService('pair', [...flags, IMAGE, 'sh', '-c', RECORD_START], async () => {
      const tasks = await awaitUp(cluster, 'pair', 2);
      await awaitStarts('shared', 2);
      const { exitCode, stderr } = await skep(cluster, HOST, 'volume', 'rm', '--force', 'shared');
      assert.equal(exitCode, 1);
      const names = tasks.map(({ slot, id }) => `pair.${slot}.${id}`).sort();
      assert.equal(stderr, `Error: remove shared: volume is in use - [${names.join(', ')}]\n`);
      assert.match(await manage('volume', 'prune', '--all', '--force'), /^Total reclaimed space: 0B\n$/);
      assert.equal(await manage('volume', 'ls', '--quiet'), 'shared\n');
    });
    await removeOnceFree('shared');
  });

  it('remain in use after a restart of the daemon, which does not stop the task', async () => {
    const flags = ['--mount', 'source=site,target=/www,volume-nocopy', '--stop-grace-period', '0s'];
    await withService('web', [...flags, IMAGE, 'sh', '-c', RECORD_START], async () => {
      await awaitUp(cluster, 'web', 1);
      await awaitStarts('site', 1);
      const [before] = await containersOn(cluster, HOST);
      await killDaemon(cluster.name, HOST, { hold: true });
      await releaseDaemon(cluster.name, HOST);
      await awaitUp(cluster, 'web', 1);
      const [now] = await containersOn(cluster, HOST);
      assert.deepEqual(now, before);
      const { stderr } = await skep(cluster, HOST, 'volume', 'rm', 'site');
      assert.match(stderr, /volume is in use - \[web\.1\./);
      await awaitStarts('site', 1);
      assert.equal(await read('site', 'healthz'), '');
    });
    await removeOnceFree('site');
  });

  it('are removed with their task if they have no name, and refuse writes if they are read-only', async () => {
    const flags = ['--mount', 'target=/www', '--mount', 'source=fixed,target=/www/cgi-bin,readonly'];
    const script =
      'echo start >> /www/starts && ! echo x > /www/cgi-bin/x && test -f /www/cgi-bin/index.cgi && exec sleep 100000';
    const words = [...flags, '--stop-grace-period', '0s', IMAGE, 'sh', '-c', script];
    await withService('own', words, async () => {
      const [task] = await awaitUp(cluster, 'own', 1);
      const listed = await manage('volume', 'ls', '--format', '{{.Driver}} {{.Name}}');
      assert.equal(listed, `${[`local ${task?.id}-0`, 'local fixed'].sort().join('\n')}\n`);
      await awaitStarts(`${task?.id}-0`, 1);
    });
    await eventually('only the volume with a name is left', async () => {
      const listed = await manage('volume', 'ls', '--quiet');
      return listed === 'fixed\n' ? '' : listed;
    });
    await removeOnceFree('fixed');
    const folder = `${hostPaths(cluster.name, HOST).data}/volumes`;
    assert.deepEqual(await readdir(folder), ['.temporary']);
  });

  it('cannot refer to another folder with a template, which rejects the task', async () => {
    const flags = ['--mount', 'source=../../x{{.Task.Slot}},target=/www', '--restart-condition', 'none'];
    await withService('bad', [...flags, IMAGE], async () => {
      await eventually('the task is rejected', async () => {
        const tasks = await tasksOf(cluster, 'bad');
        const rejected = tasks.some(
          ({ status }) =>
            status.state === 'REJECTED' &&
            /volume name "\.\.\/\.\.\/x1" is not allowed/.test(status.error ?? ''),
        );
        return rejected && !tasks.some(isUp) ? '' : tasks.map(formatTask).join('; ');
      });
    });
  });
});
