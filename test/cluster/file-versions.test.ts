import assert from 'node:assert/strict';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, before, describe, it } from 'node:test';

import { execInHost, killDaemon, releaseDaemon } from '../../playground/playground.ts';
import {
  bringUp,
  eventually,
  logOf,
  requireSkep,
  serviceOf,
  skep,
  skip,
  type TestCluster,
  tasksOf,
} from './test-cluster.ts';

const MANAGERS = ['h1', 'h2', 'h3'];
const WORKER = 'h4';
const FILE = '/run/secrets/key';
/** Prints the secret at the start and after each signal. */
const REREAD = `say() { cat ${FILE}; echo; }; trap say HUP; say; while :; do sleep 0.2; done`;
/** Exits if the content starts with `bad`. */
const FAIL_IF_BAD = `cat ${FILE}; echo; grep -q ^bad ${FILE} && exit 1; exec sleep 1000`;
const POLICY = [
  ...['--update-monitor', '1s', '--update-failure-action', 'rollback', '--rollback-monitor', '0s'],
  ...['--restart-delay', '0s', '--drain', '0s', '--stop-grace-period', '0s', '--quiet'],
];

describe('a new version of a secret', { skip }, () => {
  let cluster: TestCluster;

  before(async () => {
    cluster = await bringUp('versions', { managers: 3, workers: 1 });
  });

  after(() => cluster?.close());

  const manage = (...words: string[]) => requireSkep(cluster, 'h1', ...words);
  const value = (word: string) => `${word}-${process.pid}-of-a-secret`;

  async function fileWith(content: string, name = 'key'): Promise<string> {
    const path = join(cluster.folder, name);
    await writeFile(path, content);
    return path;
  }

  const update = async (word: string) => manage('secret', 'update', 'key', await fileWith(value(word)));
  const create = (name: string, program: string, reference: string, ...more: string[]) =>
    manage(
      ...['service', 'create', '--name', name, '--secret', reference, ...POLICY, ...more],
      ...['--constraint', `node.hostname==${WORKER}`, 'hello-web:1', 'sh', '-c', program],
    );

  /** Waits until all running tasks have read this content. */
  const allRead = (service: string, word: string, count: number) =>
    eventually(`${service} reads ${word}`, async () => {
      const tasks = (await tasksOf(cluster, service)).filter(({ status }) => status.state === 'RUNNING');
      const texts = await Promise.all(tasks.map(({ id }) => logOf(cluster, id)));
      const last = texts.map((text) => text.trim().split('\n').at(-1));
      return last.length === count && last.every((line) => line === value(word)) ? '' : last.join(', ');
    });

  it('restarts or signals its tasks despite the loss of the leader, and can be rolled back', async () => {
    await manage('secret', 'create', 'key', await fileWith(value('one')));
    await create('picky', FAIL_IF_BAD, 'key', '--replicas', '2');
    await create('reread', REREAD, 'source=key,on-change=signal=HUP', '--replicas', '2');
    await create('fixed', REREAD, 'source=key,version=1');
    await allRead('reread', 'one', 2);
    const before = (await tasksOf(cluster, 'reread')).map(({ id }) => id);

    const leader = (await manage('node', 'ls', '--format', '{{.Hostname}} {{.ManagerStatus}}'))
      .split('\n')
      .find((line) => line.endsWith('Leader'))
      ?.split(' ')[0];
    const manager = MANAGERS.find((host) => host !== leader) ?? 'h1';
    const file = await fileWith(value('two'));
    const output = await requireSkep(cluster, manager, 'secret', 'update', 'key', file);
    assert.match(
      output,
      /^The secret key is now at version 2\nfixed: it is pinned .*\npicky: .*replaced.*\nreread: .*HUP\n$/,
    );
    await killDaemon(cluster.name, leader ?? 'h1', { hold: true });
    try {
      await eventually('the new leader continues', async () => {
        const { stdout } = await skep(cluster, manager, 'service', 'inspect', '--pretty', 'picky');
        return /key \(version 2\)/.test(stdout) ? '' : stdout;
      });
    } finally {
      await releaseDaemon(cluster.name, leader ?? 'h1');
    }
    await allRead('picky', 'two', 2);
    await allRead('reread', 'two', 2);
    await allRead('fixed', 'one', 1);
    assert.deepEqual(
      (await tasksOf(cluster, 'reread')).map(({ id }) => id),
      before,
      'no task was replaced',
    );
    assert.match(await manage('service', 'history', 'picky'), /secret key, version 2/);

    // A rollback only returns to a version whose update has completed.
    await eventually('the end of the update', async () => {
      const { updateStatus } = await serviceOf(cluster, 'picky');
      return updateStatus?.state === 'completed' ? '' : `${updateStatus?.message}`;
    });
    await update('bad');
    await eventually('the rollback', async () => {
      const { updateStatus } = await serviceOf(cluster, 'picky');
      return updateStatus?.state === 'rollback_completed' ? '' : `${updateStatus?.message}`;
    });
    await allRead('picky', 'two', 2);
    await allRead('reread', 'bad', 2);
    await manage('service', 'rollback', '--quiet', 'reread');
    await allRead('reread', 'two', 2);
  });

  it("is never written to a disk of a worker or to a daemon's log", async () => {
    const search = ['grep', '-rl', '--exclude=*-json.log*', 'of-a-secret', '/var/lib/skep', '/run/skep'];
    const { exitCode, stdout } = await execInHost(cluster.name, WORKER, search);
    assert.deepEqual([exitCode, stdout], [1, '']);
    for (const name of ['picky', 'reread', 'fixed']) await manage('service', 'rm', name);
    await manage('secret', 'rm', 'key');
    assert.equal(await manage('secret', 'ls', '--quiet'), '');
  });

  it('is deployed with a stack, and only affects services that use the secret', async () => {
    const service = (file: string) => `
    image: hello-web:1
    command: ["sh", "-c", ${JSON.stringify(REREAD.replaceAll('$', '$$'))}]
    stop_grace_period: 0s
    secrets: [{source: ${file}, target: key}]\n`;
    const stack = await fileWith(
      `services:\n  web:${service('mine')}  api:${service('other')}` +
        'secrets:\n  mine: {file: ./mine}\n  other: {file: ./other}\n',
      'stack.yml',
    );
    const deploy = () => manage('stack', 'deploy', '--quiet', '-c', stack, 'shop');
    await fileWith(value('one'), 'mine');
    await fileWith(value('one'), 'other');
    await deploy();
    const idsOf = async (name: string) => (await tasksOf(cluster, name)).map(({ id }) => id);
    const [web, api] = [await idsOf('shop_web'), await idsOf('shop_api')];
    assert.match(await deploy(), /^No changes in shop/);
    await fileWith(value('two'), 'mine');
    const planned = await skep(cluster, 'h1', 'stack', 'diff', '-c', stack, 'shop');
    assert.match(planned.stdout, /secret shop_mine: updated/);
    assert.doesNotMatch(planned.stdout + planned.stderr, /of-a-secret|shop_api/);
    assert.match(await deploy(), /Updating secret shop_mine .*\nUpdating service shop_web /);
    await allRead('shop_web', 'two', 1);
    assert.notDeepEqual(await idsOf('shop_web'), web);
    assert.deepEqual(await idsOf('shop_api'), api);
    await manage('stack', 'rm', 'shop');
    assert.equal(await manage('secret', 'ls', '--quiet'), '');
  });
});
