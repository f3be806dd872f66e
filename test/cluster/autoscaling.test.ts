import assert from 'node:assert/strict';
import { after, before, describe, it } from 'node:test';
import { CLIENT_HOST } from '../../playground/core/names.ts';
import { execInHost } from '../../playground/playground.ts';
import {
  awaitUp,
  bringUp,
  createWeb,
  eventually,
  requireSkep,
  serviceOf,
  skip,
  type TestCluster,
} from './test-cluster.ts';

const HOST = 'web.example';

describe('a service with autoscaling', { skip }, () => {
  let cluster: TestCluster;

  before(async () => {
    cluster = await bringUp('scaling', { managers: 1, workers: 1 });
    await createWeb(cluster, 1);
    const domain = ['--domain-add', `${HOST}:8080`, '--domain-http'];
    const limits = ['--min-replicas', '0', '--max-replicas', '4', '--target-requests', '5/s'];
    await requireSkep(cluster, 'h1', 'service', 'update', ...domain, ...limits, 'web');
    await awaitUp(cluster, 'web', 1);
  });
  after(() => cluster?.close());

  /** Sends consecutive requests to a node, and returns the different status codes. */
  async function request(host: string, count: number): Promise<readonly string[]> {
    const address = cluster.state.hosts.find((each) => each.host === host)?.address ?? '';
    const urls = Array.from({ length: count }, () => ['-o', '/dev/null', `http://${address}/`]).flat();
    const argv = ['curl', '-s', '-m', '40', '-H', `Host: ${HOST}`, '-w', '%{http_code}\n', ...urls];
    const { stdout } = await execInHost(cluster.name, CLIENT_HOST, argv);
    return [...new Set(stdout.trim().split('\n'))];
  }

  const replicas = async () => {
    const { spec } = await serviceOf(cluster, 'web');
    return spec.mode.kind === 'replicated' ? spec.mode.replicas : 0;
  };

  it('gets more tasks after more requests', async () => {
    await eventually('more replicas', async () => {
      const statuses = await request('h2', 40);
      const count = await replicas();
      return count > 1 ? '' : `${count} replica, statuses ${statuses}`;
    });
    assert.equal((await serviceOf(cluster, 'web')).scaling?.cause, 'requests');
  });

  it('starts its first task for a request to any node, and then answers it', async () => {
    for (const host of cluster.hosts) {
      await requireSkep(cluster, 'h1', 'service', 'scale', 'web=0');
      assert.equal(await replicas(), 0);
      await eventually('no task answers', async () => {
        const tasks = await requireSkep(cluster, 'h1', 'service', 'ps', '-q', 'web');
        return tasks.trim();
      });
      assert.deepEqual(await request(host, 1), ['200']);
      assert.ok((await replicas()) > 0);
    }
  });
});
