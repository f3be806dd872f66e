import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { saveCluster } from '../../../cli/commands/cluster/cluster.ts';
import type { Context } from '../../../cli/context.ts';
import type { ClusterVolume } from '../../../proto/messages.ts';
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
    let volumes: readonly ClusterVolume[] = [
      { ...row, name: 'data', isOnlyCopy: true },
      { ...row, name: 'cache' },
    ];
    const control = {
      listNodes: async () => ({ nodes: [node] }),
      listClusterVolumes: async () => ({ volumes }),
    };
    let answers = true;
    const local = {
      info: async () => (answers ? ({ nodeId: node.id } as never) : assert.fail('the server is away')),
    };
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
      volumes = [{ ...row, name: 'data', hasRejoined: true, volume: { nodeId: 'old1' } as never }];
      const { exitCode, stderr } = await runSkep(['machine', 'rm', 'root@b.invalid'], { environment });
      assert.equal(exitCode, 1);
      assert.match(stderr, /has volume data of its earlier node .*skep node rm old1/);
      const nodeIds = { 'root@a.invalid': node.id, 'root@b.invalid': node.id };
      await saveCluster(
        { terminal: { environment } } as unknown as Context,
        'main',
        { servers, nodeIds },
        true,
      );
      assert.match(
        (await runSkep(['machine', 'rm', 'root@b.invalid'], { environment })).stderr,
        /has volume data/,
      );
      answers = false;
      const renamed = await runSkep(['machine', 'rm', '--force', 'root@b.invalid'], { environment });
      assert.equal(renamed.exitCode, 0, renamed.stderr);
      assert.match(renamed.stderr, /another name of root@a.invalid, which stays/);
    });
  });
});
