import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { SkepError } from '../../../lib/errors.ts';
import { backupOf } from '../../../manager/backup/backup-decoder.ts';
import { encodeContents, STATE_FILE } from '../../../manager/operations/recovery/core/contents.ts';
import { startSwarmRestore } from '../../../manager/operations/recovery/swarm-restore.ts';
import { startBackups } from '../../../manager/operations/volumes/backups.ts';
import { startMoves } from '../../../manager/operations/volumes/moves.ts';
import { changeRecovery, recoveryOf } from '../../../manager/rules/swarm/recovery.ts';
import { swarmCopiesMethods, volumeCopiesMethods, volumeMovesMethods } from '../../../proto/services.ts';
import { counter, viewOf } from '../api/cluster-samples.ts';
import { openWatchedSwarm } from './alerts/watched-swarm.ts';
import { openLeader } from './hanging-leader.ts';
import { MANAGER, openBackedUpSwarm } from './recovery/backed-up-swarm.ts';
import { app, bound, host, NEW, OLD, ownBackup, restoreWith } from './recovery/old-swarm.ts';

const OBJECTS = [host('a', ['data']), bound('data', 'a'), app('db', ['data'])];

describe('while the store refuses a result', () => {
  it('a backup of the swarm is made once', async (test) => {
    const { begin, disk, pass, countOf, last } = await openBackedUpSwarm(test, OBJECTS);
    await begin();
    disk.hangs = true;
    await pass(60);
    disk.hangs = false;
    await pass(30);
    assert.deepEqual([countOf(swarmCopiesMethods.saveFiles), last()?.backupId], [1, '0-state']);
  });

  it('the command before the backup of a volume runs once', async (test) => {
    const { store, put, start, disk, pass, countOf } = await openBackedUpSwarm(test, OBJECTS);
    const backup = { ...ownBackup('data', { before: 'dump' }), run: { id: 'run', startedAtMs: 0 } };
    await put(backup);
    start((options) => startBackups(options, {} as never));
    disk.hangs = true;
    await pass(120);
    disk.hangs = false;
    await pass(30);
    assert.equal(countOf(volumeCopiesMethods.prepareBackup), 1);
    assert.equal(store.view().backups.get(backup.id)?.last?.backupId, 'part');
  });

  it('a move still cleans up if its end was stored all the same', async (test) => {
    const { put, start, disk, pass, countOf } = await openBackedUpSwarm(test, OBJECTS);
    const move = { id: 'move', toNodeId: 'gone', phase: 'copying', startedAtMs: 0, phaseAtMs: 0 } as const;
    await put({ ...bound('data', 'a'), move });
    start(startMoves);
    disk.isLate = true;
    await pass(30);
    assert.equal(countOf(volumeMovesMethods.dropVolume), 1);
  });

  it('a restore continues after a write whose outcome was unknown', async (test) => {
    const { store, answer, start, disk, pass } = await openLeader(test, [...NEW, MANAGER]);
    const state = Buffer.concat([...backupOf(viewOf(...OLD, host('a'), app('web')), 0)]);
    const contents = encodeContents({ volumes: [], images: [], missing: [] });
    answer(swarmCopiesMethods.readSavedFile, ({ name }) => ({
      name,
      tags: [],
      data: name === STATE_FILE ? state : contents,
    }));
    await store.update((view) => changeRecovery(view, { restore: restoreWith() }));
    start((options) => startSwarmRestore({ ...options, newId: counter('id') }, new Map()));
    disk.isLate = true;
    await pass(30);
    disk.isLate = false;
    await pass(30);
    const { phase, problem } = recoveryOf(store.view()).restore ?? {};
    assert.deepEqual([phase, problem, store.view().services.size], ['done', undefined, 1]);
  });

  it('a message is sent until it is accepted, and not again', async () => {
    const swarm = await openWatchedSwarm();
    swarm.answer = async () => {
      if (swarm.refusal !== undefined) return undefined;
      swarm.refusal = new SkepError('UNAVAILABLE', 'the disk hangs');
      return { problem: 'busy', retryAfterMs: 0 };
    };
    await swarm.setNode('w1', 'down');
    await swarm.pass(300);
    assert.equal(swarm.messages.length, 1);
    Object.assign(swarm, { refusal: undefined, answer: async () => undefined });
    await swarm.pass(30);
    swarm.killLeader();
    await swarm.pass(30);
    assert.equal(swarm.messages.length, 1);
  });
});
