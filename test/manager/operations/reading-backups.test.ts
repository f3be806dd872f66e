import assert from 'node:assert/strict';
import { it } from 'node:test';
import { KEEP_ALL } from '../../../lib/backups/retention.ts';
import type { Backup } from '../../../lib/domain/objects.ts';
import { notFound } from '../../../lib/errors.ts';
import { fromOwnOrSwarm } from '../../../manager/operations/volumes/reading-backups.ts';
import { stateFromObjects, viewOfState } from '../../../manager/store/core/memory-state.ts';
import { cluster } from '../api/cluster-samples.ts';

const SETTINGS = { schedule: '', timeZone: 'UTC', keep: KEEP_ALL, secret: '' };
const OWN: Backup = {
  ...{ kind: 'backup', id: 'b', version: 0, createdAtMs: 0, updatedAtMs: 0, environment: {} },
  spec: { ...SETTINGS, volume: 'data', to: '/own', before: '', during: 'run' },
};

async function placeRead(own: Backup) {
  const backups = [{ spec: { ...SETTINGS, to: '/all', volumes: {} }, environment: {} }];
  const recovery = { backups, formerClusterIds: [], isHintDismissed: false };
  const view = viewOfState(stateFromObjects([{ ...cluster(), recovery }, own], 1));
  const places = fromOwnOrSwarm(view, { volume: 'data', to: '' }, async function* (to) {
    if (to === '') throw notFound('/own has no backup');
    yield to;
  });
  return (await places.next()).value;
}

it("the backups of the swarm stand in for a volume's own until it has made one", async () => {
  assert.equal(await placeRead(OWN), '/all/_swarm/volumes');
  const last = { startedAtMs: 0, endedAtMs: 0, nodeId: '', backupId: 'b1', totalBytes: 1, fileCount: 1 };
  await assert.rejects(placeRead({ ...OWN, last }), /has no backup/);
});
