import assert from 'node:assert/strict';
import { after, before, describe, it } from 'node:test';
import { awaitUp, bringUp, eventually, requireSkep, skep, skip, type TestCluster } from './test-cluster.ts';

const TWO_SERVERS = ['hello-web:1', 'sh', '-c', 'httpd -p 81 -h /www && exec httpd -f -p 82 -h /www'];

describe('the neighbours of a web task', { skip }, () => {
  let cluster: TestCluster;
  const run = (...words: string[]) => requireSkep(cluster, 'h1', ...words);
  /** Returns the addresses of a service's task. That in the ingress network is the last. */
  const addressesOf = async (service: string) =>
    (await awaitUp(cluster, service, 1)).flatMap(({ attachments }) =>
      attachments.map(({ address }) => address),
    );
  const request = (address: string | undefined, port: number) =>
    skep(cluster, 'h1', 'exec', 'caller.1', 'wget', '-qO-', `http://${address}:${port}/healthz`);
  const awaitOpen = (address: string | undefined, port: number) =>
    eventually(`port ${port} answers`, async () => (await request(address, port)).stderr);

  before(async () => {
    cluster = await bringUp('neighbours', { managers: 1, workers: 1 });
    await run('network', 'create', '--driver=overlay', '--subnet=10.77.0.0/22', 'back');
    const create = (...flags: string[]) => run('service', 'create', '--detach', ...flags, ...TWO_SERVERS);
    await create('--name=caller', '--constraint=node.hostname==h1', '--network=back', '--publish=8000:81');
    await create(
      '--name=site',
      '--constraint=node.hostname==h1',
      '--network=back',
      '--domain=site.localhost:81',
    );
    await create('--name=port', '--constraint=node.hostname==h2', '--publish=8001:81');
    await awaitUp(cluster, 'caller', 1);
  });
  after(() => cluster?.close());

  it('reach a site through a shared network, but not through the ingress network', async () => {
    const [shared, ingress] = await addressesOf('site');
    await awaitOpen(shared, 82);
    for (const port of [81, 82]) assert.match((await request(ingress, port)).stderr, /No route to host/);
  });

  it('reach a published port, and no other port of its task', async () => {
    const [address] = await addressesOf('port');
    await awaitOpen(address, 81);
    assert.match((await request(address, 82)).stderr, /No route to host/);
  });

  it('are those within the prefixes of its addresses', async () => {
    const [shared, ingress] = await addressesOf('caller');
    const listing = await run('exec', 'caller.1', 'ip', '-4', 'address', 'show', 'eth0');
    assert.deepEqual(listing.match(/(?<=inet )\S+/g), [`${shared}/22`, `${ingress}/32`]);
  });
});
