import assert from 'node:assert/strict';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { execInHost, killHost } from '../../playground/playground.ts';
import { duringSuite } from '../harness/during-suite.ts';
import { awaitUp, bringUp, eventually, nodeOf, requireSkep, skep, skip } from './test-cluster.ts';

const SECRET = 'never-in-the-log';
const STACK = (replicas: number) => `
services:
  db:
    image: hello-web:1
    stop_grace_period: 0s
    environment: { PASSWORD: ${SECRET}-${replicas} }
    deploy: { replicas: ${replicas}, placement: { constraints: [node.role==worker] } }
`;

describe('the audit log of a swarm', { skip }, () => {
  const cluster = duringSuite(() => bringUp('audit', { managers: 2, workers: 1 }));
  const lines = async (host: string, template: string, ...flags: string[]) =>
    (await requireSkep(cluster, host, 'audit', '--format', template, ...flags)).split('\n').slice(0, -1);
  async function managers() {
    const leads = (await nodeOf(cluster, 'h1')).manager?.leader === true;
    return leads ? { leader: 'h1', follower: 'h2' } : { leader: 'h2', follower: 'h1' };
  }

  it('has one entry for a call through a follower, on every manager', async () => {
    const { follower } = await managers();
    const file = join(cluster.folder, 'shop.yml');
    for (const replicas of [1, 2]) {
      await writeFile(file, STACK(replicas));
      await requireSkep(cluster, follower, 'stack', 'deploy', '--detach', '-c', file, 'shop');
    }
    for (const host of ['h1', 'h2']) {
      const found = await lines(
        host,
        '{{.User}} {{.Node}} {{.Way}} {{.Verb}} {{.Outcome}} {{.Summary}}',
        '--object',
        'stack/shop',
      );
      assert.equal(found.length, 2, found.join('\n'));
      assert.ok(found.every((line) => line.startsWith(`socket ${follower} cli deploy allowed`)));
      assert.match(found[0] ?? '', /created service\/shop_db: replicas 1, image hello-web:1/);
      assert.match(found[1] ?? '', /updated service\/shop_db: replicas 1 -> 2, env PASSWORD$/);
    }
  });

  it('names the service of a container on another node, and has the calls of workers', async () => {
    const { follower, leader } = await managers();
    await awaitUp(cluster, 'shop_db', 2);
    const executed = await skep(cluster, follower, 'exec', 'shop_db.1', 'sh', '-c', `exit 3 # ${SECRET}`);
    assert.equal(executed.exitCode, 3, executed.stderr);
    await requireSkep(
      cluster,
      'h3',
      'kill',
      (await requireSkep(cluster, 'h3', 'ps', '-q')).split('\n')[0] ?? '',
    );
    const found = await lines(leader, '{{.Node}} {{.Verb}} {{.Service}} {{.Stack}}', '--object', 'container');
    assert.deepEqual(found, [
      `${follower} exec shop_db shop`,
      `${follower} exec-end shop_db shop`,
      'h3 kill shop_db shop',
    ]);
    const onWorker = await skep(cluster, 'h3', 'audit');
    assert.equal(onWorker.exitCode, 1);
    assert.match(onWorker.stderr, /only the entries of node h3/);
  });

  it('has the refusals of a token and of a wrong one', async () => {
    const { follower, leader } = await managers();
    const created = await requireSkep(
      cluster,
      leader,
      'token',
      'create',
      'ci',
      '--role',
      'deployer',
      '--stack',
      'blog',
    );
    for (const token of [created.trim(), 'skep_wrong']) {
      const words = [
        'env',
        `SKEP_TOKEN=${token}`,
        'skep',
        'service',
        'create',
        '-d',
        '--name',
        'shop_x',
        '-l',
        'com.docker.stack.namespace=shop',
        'hello-web:1',
      ];
      // A follower must have applied the new token.
      await requireSkep(cluster, follower, 'token', 'ls');
      assert.equal((await execInHost(cluster.name, follower, words)).exitCode, 1);
    }
    const found = await lines(leader, '{{.User}} {{.Proof}} {{.Verb}} {{.Object}} {{.Stack}}', '--refused');
    assert.deepEqual(found.slice(0, 1), ['ci token create service/shop_x shop']);
    assert.match(found[1] ?? '', /^stranger /);
  });

  it('has joins once, no secrets, and the same entries in pages', async () => {
    await requireSkep(cluster, 'h1', 'stack', 'rm', 'shop');
    await eventually('the removal', async () =>
      (await requireSkep(cluster, 'h1', 'service', 'ls', '-q')) === '' ? '' : 'not yet',
    );
    assert.deepEqual(
      (await lines('h2', '{{.User}} {{.Verb}} {{.Object}}', '--object', 'service/shop_db')).at(-1),
      'socket remove stack/shop',
    );
    await requireSkep(cluster, 'h2', 'info');
    await requireSkep(cluster, 'h2', 'swarm', 'join-token', 'worker');
    const all = await requireSkep(cluster, 'h2', 'audit', '--format', 'json');
    assert.doesNotMatch(all, new RegExp(`${SECRET}|SWMTKN|skep_`));
    assert.equal(all.match(/"Verb":"admit"/g)?.length, 2);
    assert.equal(all.match(/"Count":1,.*"Node":"h2".*"Verb":"read-tokens"/g)?.length, 1);
    const ids = await lines('h2', '{{.ID}}');
    const { stdout, stderr } = await skep(cluster, 'h2', 'audit', '--format', '{{.ID}}', '--limit', '4');
    const older = await lines('h1', '{{.ID}}', '--before', /--before (\S+)/.exec(stderr)?.[1] ?? '');
    assert.deepEqual([...older, ...stdout.trim().split('\n')], ids);
  });

  it('names a lost node, and still shows the entries of the others', async () => {
    await killHost(cluster.name, 'h3');
    const { exitCode, stdout, stderr } = await skep(cluster, 'h2', 'audit', '--stack', 'shop');
    assert.match(stderr, /^Warning: the entries of node h3 are missing: /);
    assert.match(stdout, / deploy +stack\/shop /);
    assert.equal(exitCode, 1);
  });
});
