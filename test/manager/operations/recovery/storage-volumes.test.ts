import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { volumePath } from '../../../../lib/backups/snapshots.ts';
import { openBackedUpSwarm } from './backed-up-swarm.ts';
import { app, bound, host, NEW, notes, OLD, ONE_NEW, plan } from './old-swarm.ts';

const LEFT_OUT = { isLeftOut: true, source: { device: '/srv', mountPoint: '/' } };
const ALONE = [host('a', ['srv']), bound('srv', 'a'), app('app', ['srv'])];
const PER_NODE = [host('a', ['srv']), host('b', ['srv']), app('app', ['srv'], { mode: { kind: 'global' } })];
const UNDECIDED = /it lacks volume srv on a: the backup storage .* --exclude srv/;

describe('a volume in which the storage keeps its data', () => {
  it('is missing until it is excluded, if a backup had it', async (test) => {
    const { backUp, copies, completeIds } = await openBackedUpSwarm(test, ALONE);
    const { backupId } = await backUp();
    copies.set(volumePath('srv'), LEFT_OUT);
    assert.match((await backUp()).problem, UNDECIDED);
    assert.match((await backUp()).problem, UNDECIDED);
    assert.deepEqual(completeIds(), [backupId]);
    assert.equal((await backUp({ srv: 'exclude' })).problem, '');
  });

  for (const [title, mount] of [
    ['it', 'srv'],
    ['a folder in it', { kind: 'bind', source: '/srv/s3', target: '/data', readOnly: false }],
    ['a mirror', 'mirror'],
  ] as const) {
    it(`stays missing once another service has mounted ${title}`, async (test) => {
      const objects = [...ALONE, host('b', ['mirror']), app('other', [mount])];
      const { backUp, copies, put } = await openBackedUpSwarm(test, objects);
      copies.set(volumePath('srv'), LEFT_OUT).set(volumePath('mirror', 'b'), LEFT_OUT);
      assert.match((await backUp()).problem, UNDECIDED);
      await put(app('other'));
      assert.match((await backUp()).problem, UNDECIDED);
    });
  }

  it('is otherwise left out, which is always said, and its restored service waits', async (test) => {
    const names = ['c', 'd', 'e'];
    const objects = [...ALONE, host('b', names), ...names.map((name) => app(name, [name]))];
    const { backUp, copies } = await openBackedUpSwarm(test, objects);
    copies.set(volumePath('srv'), LEFT_OUT);
    for (const name of names) copies.set(volumePath(name, 'b'), { warning: 'files have changed' });
    await backUp();
    const { warning, contents } = await backUp();
    assert.match(warning, /it lacks volume srv on a/);
    assert.match(
      notes(plan([...OLD, ...objects], ONE_NEW, { contents })),
      /not copied, so its services wait/,
    );
  });

  it('is not called gone on its node', async (test) => {
    const { backUp, copies } = await openBackedUpSwarm(test, PER_NODE);
    await backUp();
    copies.set(volumePath('srv', 'a'), LEFT_OUT);
    const { problem } = await backUp();
    assert.match(problem, UNDECIDED);
    assert.doesNotMatch(problem, /is gone/);
  });

  it('does not start empty on its node, and hides no loss on another', async (test) => {
    const { backUp, copies, put } = await openBackedUpSwarm(test, PER_NODE);
    copies.set(volumePath('srv', 'a'), LEFT_OUT);
    await backUp();
    const { problem, contents } = await backUp();
    assert.equal(problem, '');
    const restore = (onA: string[], onB: string[]) =>
      plan([...OLD, ...PER_NODE], [...NEW, host('a', onA), host('b', onB)], { contents, keepsVolumes: true });
    assert.throws(() => restore([], []), /lacks volume srv on a/);
    assert.throws(() => restore([], ['srv']), /lacks volume srv on a/);
    assert.equal(restore(['srv'], []).volumes.length, 1);
    await put(host('b'));
    assert.match((await backUp()).problem, /on b in the last backup is gone/);
  });
});
