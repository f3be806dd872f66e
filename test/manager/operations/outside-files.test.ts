import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { volumePath } from '../../../lib/backups/snapshots.ts';
import { startBackups } from '../../../manager/operations/volumes/backups.ts';
import { volumeCopiesMethods } from '../../../proto/services.ts';
import { openBackedUpSwarm } from './recovery/backed-up-swarm.ts';
import { app, bound, host, ownBackup } from './recovery/old-swarm.ts';

const OBJECTS = [host('a', ['data']), bound('data', 'a'), app('db', ['data'])];
const OUTSIDE = { outsidePath: '/data/cache' };

describe('with files in a VOLUME below a volume', () => {
  it('a backup of the swarm fails, but replaces the older ones, which lack them too', async (test) => {
    const { backUp, copies, completeIds } = await openBackedUpSwarm(test, OBJECTS);
    await backUp();
    copies.set(volumePath('data'), OUTSIDE);
    const { problem, backupId } = await backUp();
    assert.match(problem, /lacks the files in \/data\/cache/);
    assert.deepEqual(completeIds(), [backupId]);
  });

  it('a backup of the volume fails, but does not fill the storage', async (test) => {
    const { store, put, start, pass, copies, countOf } = await openBackedUpSwarm(test, OBJECTS);
    copies.set(undefined, OUTSIDE);
    const backup = { ...ownBackup('data'), run: { id: 'run', startedAtMs: 0 } };
    await put(backup);
    start((options) => startBackups(options, {} as never));
    await pass(30);
    assert.match(store.view().backups.get(backup.id)?.last?.problem ?? '', /lacks the files in/);
    assert.equal(countOf(volumeCopiesMethods.removeBackups), 1);
  });
});
