import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { saveCluster } from '../../../../cli/commands/cluster/cluster.ts';
import { changeNode } from '../../../../cli/commands/node/manage.ts';
import type { Context } from '../../../../cli/context.ts';
import { readSavedClusters } from '../../../../cli/remote/saved-clusters.ts';
import { makeFolder } from '../../../harness/folder.ts';

describe('the current cluster', () => {
  const folder = makeFolder();

  it('stays when the servers of another cluster change', async () => {
    const environment = { XDG_CONFIG_HOME: folder };
    const context = { terminal: { environment } } as unknown as Context;
    await saveCluster(context, 'staging', { servers: ['root@a'] }, true);
    await saveCluster(context, 'live', { servers: ['root@b', 'root@c'] });
    const { current, clusters } = readSavedClusters(environment);
    assert.deepEqual([current, Object.keys(clusters)], ['staging', ['staging', 'live']]);
  });

  it('lists the remaining managers first after a demotion', async () => {
    const environment = { XDG_CONFIG_HOME: folder };
    const roles = { a: 'manager', b: 'worker', c: 'manager' };
    const nodes = Object.entries(roles).map(([id, role]) => ({ id, spec: { role } }));
    const control = () => ({
      getNode: async () => nodes[0],
      listNodes: async () => ({ nodes }),
      updateNode: async () => nodes[0],
    });
    const context = { terminal: { environment }, host: () => 'ssh://root@a', control } as unknown as Context;
    const nodeIds = { 'root@a': 'a', 'root@b': 'b', 'root@c': 'c' };
    await saveCluster(context, 'live', { servers: Object.keys(nodeIds), nodeIds });
    await changeNode(context, 'a', (spec) => ({ ...spec, role: 'worker' }));
    assert.deepEqual(readSavedClusters(environment).clusters.live, {
      servers: ['root@c', 'root@a', 'root@b'],
      nodeIds,
    });
  });
});
