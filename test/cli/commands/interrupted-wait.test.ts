import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { ignoreBriefOutage, MAX_OUTAGE_MS } from '../../../cli/commands/await-done.ts';
import { saveCluster } from '../../../cli/commands/cluster/cluster.ts';
import type { Context } from '../../../cli/context.ts';
import { readSavedClusters } from '../../../cli/remote/saved-clusters.ts';
import { SkepError } from '../../../lib/errors.ts';
import { runSkep, withDaemon } from '../daemon-double.ts';
import { sampleNode, sampleService, sampleTask } from '../sample-objects.ts';
import { environmentWithSsh } from '../ssh-double.ts';

describe('Ctrl-C during the drain of skep machine rm', () => {
  it('leaves the server in the cluster', async () => {
    const calls: string[] = [];
    const record = (name: string) => async () => {
      calls.push(name);
      return {};
    };
    const node = {
      ...sampleNode('node1', 'b'),
      spec: { role: 'worker', availability: 'drain', labels: {} },
    } as const;
    const control = {
      getNode: async () => node,
      updateNode: async () => node,
      listNodes: async () => ({ nodes: [node] }),
      listTasks: async () => ({ tasks: [sampleTask(sampleService({}), 1)] }),
      listClusterVolumes: async () => ({ volumes: [] }),
      removeNode: record('removeNode'),
    };
    const local = { info: async () => ({ nodeId: node.id }) as never, swarmLeave: record('swarmLeave') };
    await withDaemon({ control, local }, async ({ folder }) => {
      const environment = environmentWithSsh(folder);
      const servers = ['root@a.invalid', 'root@b.invalid'];
      await saveCluster({ terminal: { environment } } as unknown as Context, 'main', { servers }, true);
      const onOutput = (stdout: string, interrupt: () => void) => {
        if (stdout.includes('still has')) interrupt();
      };
      const { exitCode, stderr } = await runSkep(['machine', 'rm', 'root@b.invalid'], {
        environment,
        onOutput,
      });
      assert.deepEqual([exitCode, stderr, calls], [130, `On cluster main (${servers.join(', ')})\n`, []]);
      assert.deepEqual(readSavedClusters(environment).clusters.main?.servers, servers);
    });
  });
});

describe('the wait of skep gitops sync', () => {
  const repository = { id: 'r1', spec: { name: 'shop' }, status: { state: 'new' }, syncRequests: 1 } as never;

  it('does not claim that nothing was changed when the leader is lost', async () => {
    const control = {
      syncRepository: async () => repository,
      listRepositories: async () => {
        throw new SkepError('NOT_LEADER', 'the swarm has no leader; nothing was changed');
      },
    };
    await withDaemon({ control }, async ({ run }) => {
      const { exitCode, stderr } = await run(['gitops', 'sync', 'shop']);
      assert.equal(exitCode, 1);
      assert.match(stderr, /the result is unknown/);
      assert.doesNotMatch(stderr, /nothing was changed/);
    });
  });

  it('says that the result is unknown after a long outage', () => {
    const thrown = new SkepError('UNAVAILABLE', 'no leader confirmed a read');
    assert.equal(ignoreBriefOutage(thrown, MAX_OUTAGE_MS), undefined);
    assert.throws(() => ignoreBriefOutage(thrown, MAX_OUTAGE_MS + 1), {
      code: 'UNAVAILABLE',
      message: 'the result is unknown: no leader confirmed a read',
    });
  });

  it('does not go on to the stack after Ctrl-C', async () => {
    const control = {
      syncRepository: async () => repository,
      listRepositories: async () => ({ repositories: [repository] }),
    };
    await withDaemon({ control }, async ({ run }) => {
      const { exitCode, stderr } = await run(['gitops', 'sync', 'shop'], {
        onOutput: (_, interrupt) => interrupt(),
      });
      assert.deepEqual([exitCode, stderr], [130, '']);
    });
  });
});
