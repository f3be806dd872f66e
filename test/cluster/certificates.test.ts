import assert from 'node:assert/strict';
import { X509Certificate } from 'node:crypto';
import { request } from 'node:https';
import { join } from 'node:path';
import { after, before, describe, it } from 'node:test';
import type { TLSSocket } from 'node:tls';
import { execInHost, killHost } from '../../playground/playground.ts';
import type { CertificateSummary } from '../../proto/messages.ts';
import { skipWithoutPebble } from '../harness/pebble.ts';
import { startAuthority } from './authority.ts';
import {
  ask,
  awaitUp,
  bringUp,
  eventually,
  pause,
  requireSkep,
  skip,
  specOf,
  type TestCluster,
} from './test-cluster.ts';

const HELLO_PORT = 8080;

let cluster: TestCluster;

const addressOf = (host: string): string =>
  cluster.state.hosts.find((one) => one.host === host)?.address ?? '';

async function run(host: string, ...command: string[]): Promise<void> {
  const { exitCode, stderr } = await execInHost(cluster.name, host, command);
  assert.equal(exitCode, 0, stderr);
}

async function createSite(name: string, domain: string, host: string): Promise<void> {
  const routes = [{ host: domain, path: '', port: HELLO_PORT }];
  const spec = { ...specOf('hello-web:1', [], { name, replicas: '2' }), ingress: { routes, redirects: [] } };
  await ask(cluster, (call) => call.createService({ spec }), host);
}

async function certificateOf(domain: string, host: string): Promise<CertificateSummary | undefined> {
  const { certificates } = await ask(cluster, (call) => call.listCertificates({}), host);
  return certificates.find(({ names }) => names.includes(domain));
}

/** Requests the start page with a new connection, and returns the fingerprint of the certificate. */
function visit(domain: string, host: string): Promise<string> {
  return new Promise((resolve, reject) => {
    const options = { host: addressOf(host), servername: domain, headers: { host: domain } };
    const sent = request(
      { ...options, agent: false, rejectUnauthorized: false, timeout: 10_000 },
      (answer) => {
        const { fingerprint256 } = (answer.socket as TLSSocket).getPeerCertificate();
        answer.resume().once('end', () => {
          if (answer.statusCode === 200) resolve(fingerprint256);
          else reject(new Error(`${domain} answers with ${answer.statusCode}`));
        });
      },
    );
    sent.once('timeout', () => sent.destroy(new Error(`${domain} does not answer`)));
    sent.once('error', reject).end();
  });
}

const fingerprintOf = (pem: string): string => new X509Certificate(pem).fingerprint256;

describe('certificates of web sites', { skip: skip || skipWithoutPebble }, () => {
  before(async () => {
    cluster = await bringUp('sites', { managers: 3, workers: 0 });
  });
  after(() => cluster?.close());

  it('are signed by the cluster, and can be replaced without failed requests', async () => {
    await createSite('local', 'shop.localhost', 'h1');
    await awaitUp(cluster, 'local', 2);
    const seen = new Set<string>();
    await eventually('the site answers on every node', async () => {
      for (const host of cluster.hosts) await visit('shop.localhost', host);
      return '';
    });
    const files = { cert: join(cluster.folder, 'own.pem'), key: join(cluster.folder, 'own.key') };
    let isOver = false;
    const failures: string[] = [];
    const visitors = ['h1', 'h2', 'h3', 'h2'].map(async (host) => {
      while (!isOver) {
        await visit('shop.localhost', host).then(
          (fingerprint) => seen.add(fingerprint),
          (thrown: unknown) => failures.push(String(thrown)),
        );
      }
    });
    const prints: string[] = [];
    for (let round = 0; round < 5; round++) {
      const subject = ['-subj', `/CN=round${round}`, '-addext', 'subjectAltName=DNS:shop.localhost'];
      const openssl = [
        'openssl',
        'req',
        '-x509',
        '-newkey',
        'ec',
        '-pkeyopt',
        'ec_paramgen_curve:P-256',
        '-noenc',
      ];
      await run('h1', ...openssl, ...subject, '-keyout', files.key, '-out', files.cert);
      await requireSkep(cluster, 'h1', 'certificate', 'add', 'own', '--cert', files.cert, '--key', files.key);
      const { chainPem = '' } = await ask(cluster, (call) => call.getCertificate({ reference: 'own' }));
      prints.push(fingerprintOf(chainPem));
      await eventually('all nodes use the new certificate', async () => {
        const used = await Promise.all(cluster.hosts.map((host) => visit('shop.localhost', host)));
        return used.every((one) => one === prints.at(-1)) ? '' : used.join();
      });
    }
    isOver = true;
    await Promise.all(visitors);
    assert.deepEqual(failures, []);
    assert.ok(prints.every((one) => seen.has(one)));
  });

  it('are ordered only once, even if the leader fails during the order', async () => {
    const { nodes } = await ask(cluster, (call) => call.listNodes({}));
    const leader = nodes.find(({ manager }) => manager?.leader === true)?.description?.hostname ?? '';
    const [left = '', other = ''] = cluster.hosts.filter((host) => host !== leader);
    const authority = await startAuthority(cluster, left);
    await requireSkep(
      cluster,
      left,
      'swarm',
      'update',
      '--acme-server',
      authority.server,
      '--acme-email',
      'admin@example.com',
    );
    await createSite('shop', 'shop.example.com', left);
    while (authority.orderCount() === 0) await pause(10);
    await killHost(cluster.name, leader);
    await eventually('the next leader gets the certificate', async () => {
      const found = await certificateOf('shop.example.com', left);
      return found?.signedByCluster === false ? '' : JSON.stringify(found);
    });
    assert.equal(authority.orderCount(), 1, authority.log());
    assert.equal(authority.certificateCount(), 1, authority.log());
    const { chainPem = '' } = await ask(
      cluster,
      (call) => call.getCertificate({ reference: 'shop.example.com' }),
      left,
    );
    await eventually('every node uses it', async () => {
      const used = await Promise.all([left, other].map((host) => visit('shop.example.com', host)));
      return used.every((one) => one === fingerprintOf(chainPem)) ? '' : used.join();
    });
  });
});
