import assert from 'node:assert/strict';
import { it } from 'node:test';
import { askNode } from '../../../manager/operations/call-node.ts';
import { swarmCopiesMethods, volumeCopiesMethods } from '../../../proto/services.ts';
import { cluster, viewOf } from '../api/cluster-samples.ts';

it('a rehearsal lets nodes read the storages of the old swarm, and change only others', async () => {
  const rehearsal = { sinceMs: 0, isWhole: true, storages: ['/old'], volumes: [], ids: [] };
  const view = viewOf(
    cluster({ recovery: { backups: [], formerClusterIds: [], isHintDismissed: false, rehearsal } }),
  );
  const tunnels = { view: () => view, open: () => assert.fail('the node is called') };
  const called = { tunnels, nodeId: 'w1', signal: new AbortController().signal };
  const storage = { volume: 'data', to: '/old', key: 'key', environment: {} };
  const { writeKeyFiles, pairKeys, findBackups } = volumeCopiesMethods;
  const order = { storage, nodeKey: 'other' };
  await assert.rejects(askNode(called, writeKeyFiles, storage), /this is a rehearsal/);
  await assert.rejects(askNode(called, pairKeys, order), /this is a rehearsal/);
  await assert.rejects(
    askNode(called, swarmCopiesMethods.forgetSnapshots, { storage, ids: [], timeZone: 'UTC' }),
    /this is a rehearsal/,
  );
  await assert.rejects(askNode(called, findBackups, storage), /is called/);
  await assert.rejects(askNode(called, pairKeys, { ...order, copy: { items: [] } }), /is called/);
  await assert.rejects(askNode(called, writeKeyFiles, { ...storage, to: '/new' }), /is called/);
});
