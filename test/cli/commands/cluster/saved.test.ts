import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { saveCluster } from '../../../../cli/commands/cluster/cluster.ts';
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
});
