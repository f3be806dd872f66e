import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { SkepError } from '../../../../lib/errors.ts';
import { duringSuite } from '../../../harness/during-suite.ts';
import { sh, skipReason, startTestNode } from './test-node.ts';

const options = { env: ['PATH=/bin', 'GREETING=hello'], workdir: '/tmp', user: '', timeoutMs: 60_000 };

describe('exec', { skip: skipReason }, () => {
  const node = duringSuite(startTestNode, ({ executor, request }) =>
    executor.start(request('target', ['sleep', '1000'], { hostname: 'target', pids: 20 })),
  );

  it('runs a program in the container, and returns its exit code and output', async () => {
    const result = await node.executor.exec(
      'target',
      sh(
        'hostname; pwd; echo $GREETING; echo bad >&2; ps | wc -l; cat /proc/self/cgroup | grep -c ":/$"; exit 4',
      ),
      options,
    );
    assert.equal(result.exitCode, 4);
    assert.equal(result.timedOut, false);
    assert.match(result.output, /^target\n\/tmp\nhello\nbad\n/);
  });

  it('joins all namespaces and control groups of the container', async () => {
    const own = await node.run('own', 'cat /proc/self/cgroup');
    const joined = await node.executor.exec('target', ['cat', '/proc/self/cgroup'], options);
    assert.equal(joined.output, own.output);
    const inside = await node.executor.exec(
      'target',
      sh(
        'for n in mnt pid uts ipc net cgroup; do test $(readlink /proc/1/ns/$n) = $(readlink /proc/self/ns/$n) || echo $n; done',
      ),
      options,
    );
    assert.equal(inside.output, '');
  });

  it('has the capabilities of the container, and the requested user', async () => {
    const root = await node.executor.exec('target', ['grep', 'CapEff', '/proc/self/status'], options);
    assert.match(root.output, /CapEff:\t00000000a80425fb/);
    const bee = await node.executor.exec('target', ['id', '-un'], { ...options, user: 'bee' });
    assert.equal(bee.output, 'bee\n');
  });

  it('has no file descriptors of the node', async () => {
    const result = await node.executor.exec('target', ['ls', '/proc/self/fd'], options);
    assert.equal(result.output, '0\n1\n2\n3\n');
  });

  it('is killed after its timeout', async () => {
    const run = (timeoutMs: number) =>
      node.executor.exec('target', sh('echo begun; sleep 777 & sleep 777'), { ...options, timeoutMs });
    let result = await run(1_000);
    // On a busy machine, the timeout can pass before the shell has started.
    if (result.output === '') result = await run(30_000);
    assert.equal(result.timedOut, true);
    assert.equal(result.exitCode, 137);
    assert.equal(result.output, 'begun\n');
    const count = await node.executor.exec('target', sh('ps | grep -c "sleep 77[7]"'), options);
    assert.equal(count.output, '0\n');
  });

  it('returns the first 4 KiB of output', async () => {
    const result = await node.executor.exec(
      'target',
      sh('head -c 300000 /dev/zero | tr "\\0" x; exit 1'),
      options,
    );
    assert.equal(result.exitCode, 1);
    assert.equal(result.output, 'x'.repeat(4096));
  });

  it('returns exit code 127 for a missing program', async () => {
    const result = await node.executor.exec('target', ['no-such-check'], options);
    assert.equal(result.exitCode, 127);
    assert.match(result.output, /executable file not found in \$PATH/);
  });

  it('fails if the container is not running', async () => {
    const missing = node.executor.exec('nobody', ['true'], options);
    await assert.rejects(missing, (error) => error instanceof SkepError && error.code === 'NOT_FOUND');
    await node.run('over', 'true');
    const over = node.executor.exec('over', ['true'], options);
    await assert.rejects(over, (error) => error instanceof SkepError && error.code === 'NOT_FOUND');
  });

  it('ends when the container exits', async () => {
    await node.executor.start(node.request('short', ['sleep', '1000']));
    const check = node.executor.exec('short', sh('touch /begun; sleep 1000'), options);
    await node.executor.exec('short', sh('while [ ! -e /begun ]; do sleep 0.01; done'), options);
    await node.executor.kill('short');
    assert.equal((await check).exitCode, 137);
    assert.equal((await node.ended('short')).exit?.exitCode, 137);
    await node.executor.remove('short');
  });

  it('can run several times in parallel', async () => {
    const results = await Promise.all(
      Array.from({ length: 10 }, (_, index) => node.executor.exec('target', sh(`exit ${index}`), options)),
    );
    assert.deepEqual(
      results.map((result) => result.exitCode),
      [0, 1, 2, 3, 4, 5, 6, 7, 8, 9],
    );
  });
});
