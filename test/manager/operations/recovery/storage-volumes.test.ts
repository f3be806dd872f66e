import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { volumePath } from '../../../../lib/backups/snapshots.ts';
import { openBackedUpSwarm } from './backed-up-swarm.ts';
import { app, bound, host, NEW, notes, OLD, ONE_NEW, plan } from './old-swarm.ts';

const LEFT_OUT = { isLeftOut: true };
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

  it('is missing from the first backup too, and its restored service waits', async (test) => {
    const { backUp, copies, completeIds } = await openBackedUpSwarm(test, ALONE);
    copies.set(volumePath('srv'), LEFT_OUT);
    const { problem, contents } = await backUp();
    assert.match(problem, UNDECIDED);
    assert.deepEqual(completeIds(), []);
    assert.match(notes(plan([...OLD, ...ALONE], ONE_NEW, { contents })), /not copied, so its services wait/);
  });

  it('is not called gone on its node', async (test) => {
    const { backUp, copies } = await openBackedUpSwarm(test, PER_NODE);
    await backUp();
    copies.set(volumePath('srv', 'a'), LEFT_OUT);
    const { problem } = await backUp();
    assert.match(problem, UNDECIDED);
    assert.doesNotMatch(problem, /is gone/);
  });

  it('does not start empty on its node', async (test) => {
    const { backUp, copies } = await openBackedUpSwarm(test, PER_NODE);
    copies.set(volumePath('srv', 'a'), LEFT_OUT);
    const { contents } = await backUp();
    const restore = (onA: string[], onB: string[]) =>
      plan([...OLD, ...PER_NODE], [...NEW, host('a', onA), host('b', onB)], { contents, keepsVolumes: true });
    assert.throws(() => restore([], []), /lacks volume srv on a/);
    assert.throws(() => restore([], ['srv']), /lacks volume srv on a/);
    assert.equal(restore(['srv'], []).volumes.length, 1);
  });
});
