import assert from 'node:assert/strict';
import { after, before, describe, it } from 'node:test';
import type { Ingress } from '../../lib/domain/objects.ts';
import { CLIENT_HOST } from '../../playground/core/names.ts';
import { execInHost, killDaemon, startHost } from '../../playground/playground.ts';
import {
  ask,
  awaitUp,
  bringUp,
  createWeb,
  eventually,
  nodeOf,
  requireSkep,
  serviceOf,
  skip,
  type TestCluster,
} from './test-cluster.ts';

const HOST = 'web.example';

describe('the domain of a service', { skip }, () => {
  let cluster: TestCluster;

  before(async () => {
    cluster = await bringUp('ingress', { managers: 1, workers: 1 });
    await createWeb(cluster, 2);
  });
  after(() => cluster?.close());

  async function route(ingress: Ingress): Promise<void> {
    const { id, spec } = await serviceOf(cluster, 'web');
    await ask(cluster, (call) =>
      call.updateService({ reference: id, version: 0, spec: { ...spec, ingress }, rollback: false }),
    );
  }

  /** Sends a request from outside the cluster, and returns the status code. */
  async function statusOf(host: string, scheme: 'http' | 'https'): Promise<string> {
    const address = cluster.state.hosts.find((each) => each.host === host)?.address ?? '';
    const to = ['--resolve', `${HOST}:443:${address}`, '--resolve', `${HOST}:80:${address}`];
    const argv = ['curl', '-sk', '-o', '/dev/null', '-w', '%{http_code}', ...to, `${scheme}://${HOST}/`];
    return (await execInHost(cluster.name, CLIENT_HOST, argv)).stdout;
  }

  const untilServed = (host: string) =>
    eventually(`${host} serves the domain`, async () => {
      const status = await statusOf(host, 'https');
      return status === '200' ? '' : status;
    });

  /** Returns the HAProxy processes on a host. */
  const processes = async (host: string) =>
    (await execInHost(cluster.name, host, ['pgrep', 'haproxy'])).stdout.trim();

  it('is served on every node, with HTTP and HTTPS', async () => {
    assert.match((await nodeOf(cluster, 'h2')).description?.webServer ?? '', /^HAProxy \d/);
    await route({ routes: [{ host: HOST, path: '', port: 8080 }], redirects: [] });
    await awaitUp(cluster, 'web', 2);
    for (const host of cluster.hosts) {
      await untilServed(host);
      // HTTP is not redirected until the site has a certificate.
      await eventually(`${host} redirects to HTTPS`, async () => {
        const status = await statusOf(host, 'http');
        return status === '308' ? '' : status;
      });
    }
  });

  it('is served by the same process during and after a restart of the daemon', async () => {
    const before = await processes('h2');
    await killDaemon(cluster.name, 'h2');
    assert.equal(await statusOf('h2', 'https'), '200');
    await startHost(cluster.name, 'h2');
    await eventually('the node is back', async () =>
      (await nodeOf(cluster, 'h2')).status.state.replace('ready', ''),
    );
    await untilServed('h2');
    assert.equal(await processes('h2'), before);
  });

  it('is not served by a node after it leaves the swarm', async () => {
    await requireSkep(cluster, 'h2', 'swarm', 'leave');
    await eventually('HAProxy has ended', () => processes('h2'));
    assert.equal(await statusOf('h1', 'https'), '200');
  });
});
