import assert from 'node:assert/strict';
import { it } from 'node:test';
import { KEEP_ALL } from '../../../lib/backups/retention.ts';
import type { Backup, FolderStamp } from '../../../lib/domain/objects.ts';
import { notFound } from '../../../lib/errors.ts';
import { chooseNewest } from '../../../manager/operations/volumes/newest-backup.ts';
import { fromOwnOrSwarm } from '../../../manager/operations/volumes/reading-backups.ts';
import { stateFromObjects, viewOfState } from '../../../manager/store/core/memory-state.ts';
import { cluster } from '../api/cluster-samples.ts';
import { bound } from './recovery/old-swarm.ts';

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

it('a volume is read where 0.4.0 stored it, until the swarm has a later backup of it', async () => {
  const ofNode = '/all/_swarm/nodes/h2';
  const read = async (from: string, own: readonly Backup[], stamps: readonly FolderStamp[] = []) => {
    const last = {
      startedAtMs: 0,
      endedAtMs: 0,
      nodeId: '',
      backupId: 'b1',
      totalBytes: 1,
      fileCount: 1,
      stamps,
    };
    const backups = [{ spec: { ...SETTINGS, to: '/all', volumes: {} }, environment: {}, last }];
    const recovery = { backups, formerClusterIds: [], isHintDismissed: false };
    const view = viewOfState(stateFromObjects([{ ...cluster(), recovery }, bound('data', 'h2'), ...own], 1));
    const places = fromOwnOrSwarm(view, { volume: 'data', to: from }, async function* (to) {
      if (to !== ofNode) throw notFound('nothing there');
      yield to;
    });
    return (await places.next()).value;
  };
  assert.equal(await read('', []), ofNode);
  assert.equal(await read('', [OWN]), ofNode);
  assert.equal(await read('/all/_swarm/volumes', []), ofNode);
  await assert.rejects(read('/own', [OWN]), /nothing there/);
  await assert.rejects(read('', [], [{ identity: 'data-on-h2', stampMs: 1 }]), /nothing there/);
});

it("the credentials of a restore reach only the volume's own storage", async () => {
  const backups = [{ spec: { ...SETTINGS, to: '/all', volumes: {} }, environment: {} }];
  const recovery = { backups, formerClusterIds: [], isHintDismissed: false };
  const view = viewOfState(stateFromObjects([{ ...cluster(), recovery }, OWN], 1));
  const access = { node: '', secret: 'keys', environment: { KEY: 'own' } };
  const asked = {
    ...access,
    backup: { volume: 'data', to: '' },
    id: '',
    into: '',
    stop: false,
    verify: false,
  };
  const sent: unknown[] = [];
  const { request } = await chooseNewest(view, asked, async ({ backup, secret, environment }) => {
    if (!backup?.to) return [];
    sent.push(secret, environment);
    return [{ id: 's', createdAtMs: 1, nodeName: 'h1' }];
  });
  assert.deepEqual([request.id, request.secret, request.environment, ...sent], ['s', '', {}, '', {}]);
});
