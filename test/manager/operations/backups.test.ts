import assert from 'node:assert/strict';
import { it } from 'node:test';
import type { Backup, Volume } from '../../../lib/domain/objects.ts';
import { SkepError } from '../../../lib/errors.ts';
import { startBackups } from '../../../manager/operations/volumes/backups.ts';
import { volumeCopiesMethods } from '../../../proto/services.ts';
import { task } from '../api/cluster-samples.ts';
import { sampleObject } from '../store/store-samples.ts';
import { openWatchedSwarm } from './alerts/watched-swarm.ts';
import { openBackedUpSwarm } from './recovery/backed-up-swarm.ts';
import { app, bound, host, ownBackup } from './recovery/old-swarm.ts';

it('a backup waits until a new leader knows the state of its node', async () => {
  const volume = { ...(sampleObject('volume', 'data', '') as Volume), nodeId: 'w1', identity: 'one' };
  const swarm = await openWatchedSwarm();
  const { store, clock } = swarm;
  await swarm.put(volume);
  await swarm.setNode('w1', 'unknown');
  await swarm.put({
    ...(sampleObject('backup', 'b', 'data') as Backup),
    run: { id: 'r', startedAtMs: clock.nowMs() },
  });
  const { close } = startBackups({ store, clock, log: () => undefined, tunnels: {} as never }, {} as never);
  await swarm.pass(20);
  assert.equal(store.view().backups.get('b')?.last, undefined);
  await swarm.setNode('w1', 'down');
  await swarm.pass(3);
  assert.match(store.view().backups.get('b')?.last?.problem ?? '', /which is down/);
  close();
});

for (const [becomes, waitSeconds] of [
  ['RUNNING', 1],
  ['STARTING', 20],
] as const) {
  it(`a backup whose node has returned waits for its service to start, and goes on when that is ${becomes}`, async (test) => {
    const [node, db] = [host('a', ['data']), app('db', ['data'])];
    const taskIn = (state: typeof becomes) => task('db.1', 'db', state, { nodeId: 'a', spec: db.spec.task });
    const swarm = await openBackedUpSwarm(test, [node, bound('data', 'a'), db, taskIn('STARTING')]);
    const { put, pass, answer, countOf } = swarm;
    answer(volumeCopiesMethods.prepareBackup, () => {
      throw new SkepError('UNAVAILABLE', 'the connection was lost');
    });
    await put({ ...ownBackup('data', { during: 'stop' }), run: { id: 'run', startedAtMs: 0 } });
    swarm.start((options) => startBackups(options, {} as never));
    await pass(1);
    await put({ ...node, status: { ...node.status, state: 'down' } });
    await pass(5);
    const attempts = countOf(volumeCopiesMethods.prepareBackup);
    await put(node);
    await pass(5);
    assert.equal(countOf(volumeCopiesMethods.prepareBackup), attempts);
    await put(taskIn(becomes));
    await pass(waitSeconds);
    assert.ok(countOf(volumeCopiesMethods.prepareBackup) > attempts);
  });
}
