import assert from 'node:assert/strict';
import type { TestContext } from 'node:test';
import { type Snapshot, STATE_PATH, swarmBackupsAmong } from '../../../../lib/backups/snapshots.ts';
import type { StoreObject } from '../../../../lib/domain/objects.ts';
import { decodeContents } from '../../../../manager/operations/recovery/core/contents.ts';
import { startSwarmBackups } from '../../../../manager/operations/recovery/swarm-backups.ts';
import { changeRecovery, recoveryOf } from '../../../../manager/rules/swarm/recovery.ts';
import type { NodeProgress } from '../../../../proto/backup-messages.ts';
import { swarmCopiesMethods, volumeCopiesMethods } from '../../../../proto/services.ts';
import { counter } from '../../api/cluster-samples.ts';
import { openLeader } from '../hanging-leader.ts';
import { host, OLD, SPEC } from './old-swarm.ts';

const DONE = { copiedBytes: 1, totalBytes: 1, done: true, backupId: 'part', fileCount: 1, former: '' };
export const MANAGER = host('m', [], {
  spec: { role: 'manager' },
  manager: { raftId: 1, address: '', raftAddress: '', leader: true, reachability: 'reachable' },
});

/** Runs the backups of a swarm, with a storage in memory that keeps the last one. */
export async function openBackedUpSwarm(test: TestContext, objects: readonly StoreObject[]) {
  const leader = await openLeader(test, [...OLD, MANAGER, ...objects]);
  const { store, answer } = leader;
  const newId = counter('id');
  let states: readonly Snapshot[] = [];
  const files = new Map<string, Uint8Array>();
  /** What the nodes report, by the path of the repository. */
  const copies = new Map<string | undefined, Partial<NodeProgress>>();
  answer(swarmCopiesMethods.prepareRepository, () => DONE);
  answer(volumeCopiesMethods.prepareBackup, () => DONE);
  answer(volumeCopiesMethods.removeBackups, () => DONE);
  answer(volumeCopiesMethods.makeBackup, ({ storage }) => ({ ...DONE, ...copies.get(storage?.path) }));
  answer(swarmCopiesMethods.listRepository, ({ path }) => ({
    snapshots: path === STATE_PATH ? states : [{ id: DONE.backupId, createdAtMs: 0, tags: [] }],
  }));
  answer(swarmCopiesMethods.saveFiles, ({ tags }, ...pieces) => {
    const id = `${files.size}-state`;
    files.set(id, pieces.at(-1)?.data ?? assert.fail());
    states = [...states, { id, tags, createdAtMs: files.size }];
    return { ...DONE, backupId: id };
  });
  const fileOf = (id = '') => files.get(id) ?? assert.fail(`no backup ${id}`);
  answer(swarmCopiesMethods.readSavedFile, ({ snapshotId, name }) => ({
    name,
    tags: [],
    data: fileOf(snapshotId),
  }));
  answer(swarmCopiesMethods.forgetSnapshots, ({ ids }) => {
    states = states.filter(({ id }) => !ids.includes(id));
    return DONE;
  });
  leader.start((options) =>
    startSwarmBackups({ ...options, newId, stopServices: () => assert.fail() }, new Map()),
  );
  const begin = (volumes = {}) => {
    const spec = { ...SPEC, volumes, keep: { ...SPEC.keep, last: 1 } };
    const backups = [{ spec, environment: {}, run: { id: newId(), startedAtMs: 0 } }];
    return store.update((view) => changeRecovery(view, { backups }));
  };
  const last = () => recoveryOf(store.view()).backups[0]?.last;
  return {
    ...{ ...leader, copies, begin, last },
    completeIds: () => swarmBackupsAmong(states).flatMap(({ id, isComplete }) => (isComplete ? id : [])),
    async backUp(volumes = {}) {
      await begin(volumes);
      await leader.pass(20);
      const { problem = '', warning = '', backupId } = last() ?? {};
      assert.ok(backupId, problem);
      return { problem, warning, backupId, contents: decodeContents(fileOf(backupId)) };
    },
  };
}
