import assert from 'node:assert/strict';
import { test } from 'node:test';
import { rebalanceServiceRule } from '../../../../manager/api/control-api.ts';
import { openApplication } from './application.ts';

const NFS = { type: 'nfs', o: 'addr=192.0.2.1' };
const VOLUMES = {
  common: { driver_opts: { ...NFS, device: ':/common' } },
  own: { name: 'own-{{.Task.Slot}}', driver_opts: { ...NFS, device: ':/own/{{.Task.Slot}}' } },
};

for (const [name, mount, replicas, moves] of [
  ['a share for each replica', 'own:/data', 4, 0],
  ['a path for each replica', '/mnt/share/{{.Task.Slot}}:/data', 4, 0],
  ['the share of an only replica', 'common:/data', 1, 0],
  ['a share that all replicas write to', 'common:/data', 4, 2],
  ['a share that its replica only reads', 'own:/data:ro', 4, 2],
] as const) {
  test(`a rebalance starts ${moves} tasks beside others with ${name}`, async () => {
    const app = openApplication();
    const setSecondNode = (availability: 'active' | 'drain') => {
      const node = app.view.nodes.get('n2') ?? assert.fail();
      const object = { ...node, spec: { ...node.spec, availability } };
      app.ask(() => ({ changes: [{ kind: 'put', object }], result: undefined }));
    };
    setSecondNode('drain');
    const db = { image: 'db:1', volumes: [mount], deploy: { replicas } };
    await app.deploy({ services: { db }, volumes: VOLUMES });
    setSecondNode('active');
    app.ask((view, by) => rebalanceServiceRule(view, by, 'app_db'));
    const { id, rebalancing } = app.service('db');
    const beside = app.view.tasksOfService(id).filter(({ nodeId, inPlace }) => nodeId === 'n2' && !inPlace);
    assert.deepEqual([rebalancing?.state, beside.length], ['completed', moves]);
  });
}
