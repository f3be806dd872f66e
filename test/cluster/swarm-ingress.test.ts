import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { after, before, describe, it } from 'node:test';
import { DASHBOARD_SERVER_NAME } from '../../lib/ingress/swarm-settings.ts';
import { findInit } from '../../playground/boot.ts';
import { readHierarchies } from '../../playground/cgroup.ts';
import { CLIENT_HOST, hostPaths } from '../../playground/core/names.ts';
import { execInHost } from '../../playground/playground.ts';
import { type Browser, startBrowser, type Visit } from '../dashboard/server/visits.ts';
import { makeFolder } from '../harness/folder.ts';
import { ask, awaitUp, bringUp, eventually, requireSkep, skip, type TestCluster } from './test-cluster.ts';

const DOMAIN = 'skep.test';
const PASSWORD = 'correct horse battery';
const OFFICE = '192.0.2.7';

describe('a swarm behind a proxy', { skip }, () => {
  let cluster: TestCluster;
  /** On the client's host, which plays the proxy. */
  let proxy: Browser;
  let ca = '';

  const skep = (...words: readonly string[]) => requireSkep(cluster, 'h1', ...words);
  const addressOf = (name: string) => cluster.state.hosts.find(({ host }) => host === name)?.address ?? '';
  const send = async (visit: Visit) => (await proxy.visit(visit))[0] ?? assert.fail('no answer');
  const awaitStatus = (status: number, visit: Visit) =>
    eventually(`${JSON.stringify(visit.headers)} gets ${status}`, async () => {
      const seen = await send(visit).then((answer) => answer.status, String);
      return seen === status ? '' : String(seen);
    });
  /** A request for HTTPS, as a proxy passes it on to port 80 of the worker. */
  const forwarded = (host: string, client: string, path = '/'): Visit => ({
    url: `http://${addressOf('h3')}${path}`,
    headers: { host, 'x-forwarded-proto': 'https', 'x-forwarded-for': client },
  });

  before(async () => {
    // Nodes cannot verify this certificate, whose key also has another type than that of the swarm.
    const folder = makeFolder();
    const [cert, key] = [join(folder, 'cert.pem'), join(folder, 'key.pem')];
    const request = 'req -x509 -newkey rsa:2048 -nodes -subj /CN=own.test'.split(' ');
    execFileSync('openssl', [...request, '-out', cert, '-keyout', key], { stdio: 'ignore' });
    const daemonOptions = ['--dashboard', '0.0.0.0:8443', '--dashboard-cert', cert, '--dashboard-key', key];
    cluster = await bringUp('proxied', { managers: 2, workers: 1, daemonOptions });
    const init = await findInit(await readHierarchies(), hostPaths(cluster.name, CLIENT_HOST).cgroup);
    proxy = startBrowser([`--net=/proc/${init}/ns/net`]);
    ca = await skep('certificate', 'ca');
  });
  after(async () => {
    await proxy?.close();
    await cluster?.close();
  });

  it('believes the scheme and the address of the client only while the proxy is trusted', async () => {
    const settings = ['--domain', 'shop.test:8080', '--domain-allow', OFFICE];
    await skep('service', 'create', '--name', 'shop', ...settings, 'hello-web:1');
    await awaitUp(cluster, 'shop', 1);
    await awaitStatus(308, forwarded('shop.test', OFFICE));
    await skep('swarm', 'update', '--trusted-proxy-add', addressOf(CLIENT_HOST));
    await awaitStatus(200, forwarded('shop.test', OFFICE));
    // A client can send the header too, and the proxy appends the real address.
    assert.equal((await send(forwarded('shop.test', `${OFFICE}, 198.51.100.1`))).status, 403);
    assert.match(await skep('info'), new RegExp(`Trusted Proxies: ${addressOf(CLIENT_HOST)}/32`));
    assert.match(
      await skep('ingress', 'ls'),
      /https:\/\/shop.test +shop +allow list +issued by this cluster +served/,
    );
    await skep('swarm', 'update', '--trusted-proxy-rm', addressOf(CLIENT_HOST));
    await awaitStatus(308, forwarded('shop.test', OFFICE));
    assert.equal(
      (await send({ ...forwarded('shop.test', OFFICE), url: `https://${addressOf('h3')}/`, ca })).status,
      403,
    );
  });

  const origin = `https://${DOMAIN}`;
  const secure = (node: string, path: string, headers = {}): Visit => ({
    ...{ url: `https://${addressOf(node)}${path}`, ca },
    headers: { host: DOMAIN, origin, ...headers },
  });
  const login = (visit: Visit, password: string): Visit => ({
    ...{ ...visit, method: 'POST', headers: { origin, ...visit.headers } },
    body: new URLSearchParams({ name: 'ada', password }).toString(),
  });

  it('serves the dashboard at its domain on every node, with one session', async () => {
    await ask(cluster, (call) => call.addDashboardUser({ name: 'ada', role: 'viewer', password: PASSWORD }));
    await skep('swarm', 'update', '--dashboard-domain', DOMAIN);
    for (const node of cluster.hosts) await awaitStatus(401, secure(node, '/'));
    const plain = await send({ url: `http://${addressOf('h3')}/`, headers: { host: DOMAIN } });
    assert.equal(plain.headers.location, `${origin}/`);
    const foreign = secure('h3', '/login', { origin: 'https://shop.test' });
    assert.equal((await send(login(foreign, PASSWORD))).status, 403);
    const { headers } = await send(login(secure('h3', '/login'), PASSWORD));
    const [cookie] = /^__Host-skep=[^;]+/.exec(String(headers['set-cookie'])) ?? assert.fail('no cookie');
    for (const node of [...cluster.hosts, ...cluster.hosts]) {
      const { received } = await send({ ...secure(node, '/live', { cookie }), calls: [] });
      assert.equal(received[0]?.kind, 'hello');
    }
  });

  it('limits the logins of each client of the dashboard, and not those of the node or the proxy', async () => {
    await skep('swarm', 'update', '--trusted-proxy-add', addressOf(CLIENT_HOST));
    await awaitStatus(401, forwarded(DOMAIN, OFFICE));
    // One address may have four logins in progress.
    const logins = [1, 2, 3, 4, 5, 6].map((client) => {
      const {
        url,
        headers,
        body = '',
      } = login(forwarded(DOMAIN, `198.51.100.${client}`, '/login'), PASSWORD);
      const lines = Object.entries(headers ?? {}).flatMap(([name, value]) => ['-H', `${name}: ${value}`]);
      return execInHost(cluster.name, CLIENT_HOST, [
        'curl',
        '-sS',
        '-w',
        '%{http_code}',
        ...lines,
        '-d',
        body,
        url,
      ]);
    });
    assert.deepEqual(new Set((await Promise.all(logins)).map(({ stdout }) => stdout)), new Set(['303']));
  });

  it('follows a new root of the dashboard', async () => {
    const direct = { url: `https://${addressOf('h1')}:8443/`, headers: { host: DASHBOARD_SERVER_NAME } };
    await skep('dashboard', 'ca', '--rotate');
    await awaitStatus(403, { ...direct, ca: await skep('dashboard', 'ca') });
    for (const node of cluster.hosts) await awaitStatus(401, secure(node, '/'));
  });
});
