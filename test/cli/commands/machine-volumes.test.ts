import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { saveCluster } from '../../../cli/commands/cluster/cluster.ts';
import type { Context } from '../../../cli/context.ts';
import { runSkep, withDaemon } from '../daemon-double.ts';
import { sampleNode } from '../sample-objects.ts';
import { environmentWithSsh } from '../ssh-double.ts';

describe('skep machine rm of a server with the only copy of a volume', () => {
  it('is refused before the drain, also with --force', async () => {
    const node = {
      ...sampleNode('node1', 'b'),
      spec: { role: 'worker', availability: 'active', labels: {} },
    } as const;
    const row = { nodeId: node.id, nodeName: 'b', users: [] };
    const control = {
      listNodes: async () => ({ nodes: [node] }),
      listClusterVolumes: async () => ({
        volumes: [
          { ...row, name: 'data', isOnlyCopy: true },
          { ...row, name: 'cache' },
        ],
      }),
    };
    const local = { info: async () => ({ nodeId: node.id }) as never };
    await withDaemon({ control, local }, async ({ folder }) => {
      const environment = environmentWithSsh(folder);
      const servers = ['root@a.invalid', 'root@b.invalid'];
      await saveCluster({ terminal: { environment } } as unknown as Context, 'main', { servers }, true);
      for (const flags of [[], ['--force']]) {
        const { exitCode, stderr } = await runSkep(['machine', 'rm', ...flags, 'root@b.invalid'], {
          environment,
        });
        assert.equal(exitCode, 1);
        assert.match(
          stderr,
          /root@b.invalid has the only copy of volume data \(first move each with skep volume move/,
        );
      }
    });
  });
});
