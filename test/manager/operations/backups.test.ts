import assert from 'node:assert/strict';
import { it } from 'node:test';
import type { Backup, Volume } from '../../../lib/domain/objects.ts';
import { startBackups } from '../../../manager/operations/volumes/backups.ts';
import { sampleObject } from '../store/store-samples.ts';
import { openWatchedSwarm } from './alerts/watched-swarm.ts';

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
