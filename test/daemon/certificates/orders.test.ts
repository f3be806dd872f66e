import assert from 'node:assert/strict';
import { createPrivateKey, randomBytes, X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import { mkdir, readFile, writeFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import { join } from 'node:path';
import { after, afterEach, before, describe, it } from 'node:test';
import { setTimeout as pause } from 'node:timers/promises';
import { connectAuthorities } from '../../../daemon/engine/engine.ts';
import type { AcmeSpec, SiteCertificate } from '../../../lib/domain/objects.ts';
import { SkepError } from '../../../lib/errors.ts';
import type { Clock } from '../../../lib/seams.ts';
import { createRootAuthority } from '../../../manager/ca/root-authority.ts';
import type { AskAuthority } from '../../../manager/ca/sites/acme-client.ts';
import { createDnsProviders } from '../../../manager/ca/sites/dns-provider.ts';
import { renewalIdOf } from '../../../manager/ca/sites/issued-certificate.ts';
import { startCertificateLoop } from '../../../manager/operations/certificates/certificate-steps.ts';
import { updateClusterRule } from '../../../manager/rules/swarm/cluster-rules.ts';
import { renewCertificateRule } from '../../../manager/rules/web/certificate-rules.ts';
import type { ReplicatedStore } from '../../../manager/store/memory-store.ts';
import { systemClock, systemRandom } from '../../../platform/system-clock.ts';
import { LOG_FORMAT } from '../../../proto/log-format.ts';
import { eventually } from '../../harness/eventually.ts';
import { makeFolder } from '../../harness/folder.ts';
import { freePort } from '../../harness/free-port.ts';
import { type Pebble, skipWithoutPebble, startPebble } from '../../harness/pebble.ts';
import {
  clusterObject,
  createLogRecord,
  createTestStore,
  descriptionOf,
  nodeObject,
  put,
} from '../../manager/dispatcher/cluster-fixture.ts';

const HOUR_MS = 3_600_000;

function certificateFor(name: string): SiteCertificate {
  return {
    ...{ kind: 'certificate', id: name, version: 0, createdAtMs: 0, updatedAtMs: 0, names: [name] },
    ...{ source: 'acme', chainPem: '', keyPem: '', notBeforeMs: 0, notAfterMs: 0 },
  };
}

/** Returns the payload of a request to the authority. */
function orderOf(body = '{}'): Readonly<Record<string, unknown>> {
  const { payload = '' } = JSON.parse(body) as { payload?: string };
  return payload === '' ? {} : JSON.parse(Buffer.from(payload, 'base64url').toString());
}

describe('certificates of an authority', { skip: skipWithoutPebble }, () => {
  const folder = makeFolder();
  let httpPort: number;
  let pebble: Pebble;
  let connection: ReturnType<typeof connectAuthorities>;
  /** The stores whose challenges the node answers. */
  const answered = new Set<ReplicatedStore>();
  const node = createServer((request, response) => {
    const token = request.url?.split('/').at(-1);
    const certificates = [...answered].flatMap((store) => [...store.view().certificates.values()]);
    const challenges = certificates.flatMap(({ order }) => order?.challenges ?? []);
    const found = challenges.find((one) => one.token === token);
    response.writeHead(found === undefined ? 404 : 200).end(found?.answer);
  });

  before(async () => {
    httpPort = await freePort();
    node.listen(httpPort, '127.0.0.1');
    await once(node, 'listening');
    pebble = await startPebble(folder, { httpPort, environment: { PEBBLE_WFE_NONCEREJECT: '20' } });
    await trust(pebble);
    connection = connectAuthorities({ certificateFolders: [join(folder, 'certs.d')] });
  });
  async function trust({ server, rootPem }: Pebble): Promise<void> {
    const trusted = join(folder, 'certs.d', new URL(server).host);
    await mkdir(trusted, { recursive: true });
    await writeFile(join(trusted, 'ca.crt'), rootPem);
  }
  after(async () => {
    await connection.close();
    await pebble.close();
    node.close();
  });

  async function openStore(acme: Partial<AcmeSpec>, ...names: readonly string[]): Promise<ReplicatedStore> {
    const store = createTestStore();
    const authority = await createRootAuthority({ nowMs: Date.now(), random: systemRandom });
    const spec = { acme: { server: pebble.server, email: 'admin@example.com', ...acme } };
    const description = { ...descriptionOf('m'), webServer: 'HAProxy 2.6', logFormat: LOG_FORMAT };
    const manager = { role: 'manager', availability: 'active', labels: {} } as const;
    const node = nodeObject('m', { spec: manager, description });
    await put(store, node);
    // Must follow the node, whose version allows the other objects.
    await put(store, node, clusterObject(authority, undefined, spec));
    await put(store, ...names.map(certificateFor));
    answered.add(store);
    return store;
  }

  const closeLeaders: (() => void)[] = [];
  // A failed test leaves its leaders running.
  afterEach(() => {
    for (const close of closeLeaders.splice(0)) close();
  });
  function lead(store: ReplicatedStore, ask: AskAuthority = connection.ask, clock: Clock = systemClock) {
    const record = createLogRecord();
    const close = startCertificateLoop({
      ...{ store, clock, random: systemRandom, log: record.log, ask },
      changeRecord: createDnsProviders(folder),
      isAnswered: () => true,
    });
    closeLeaders.push(close);
    return { close, record };
  }

  const issued = (store: ReplicatedStore, name: string): Promise<SiteCertificate> =>
    eventually(`an authority signs ${name}`, () => {
      const certificate = store.view().certificates.get(name);
      assert.equal(certificate?.problem, undefined);
      return certificate?.server === undefined ? undefined : certificate;
    });

  it('are ordered over HTTP, while the cluster signs a temporary one', async () => {
    const store = await openStore({}, 'shop.example.com', 'blog.example.com');
    const issuers = new Set<string>();
    const unwatch = store.watch(() => {
      const { chainPem = '' } = store.view().certificates.get('shop.example.com') ?? {};
      if (chainPem !== '') issuers.add(new X509Certificate(chainPem).issuer);
    });
    const leader = lead(store);
    const shop = await issued(store, 'shop.example.com');
    await issued(store, 'blog.example.com');
    leader.close();
    unwatch();
    const leaf = new X509Certificate(shop.chainPem);
    assert.equal(leaf.subjectAltName, 'DNS:shop.example.com');
    assert.ok(leaf.checkPrivateKey(createPrivateKey(shop.keyPem)));
    assert.equal(shop.order, undefined);
    assert.deepEqual(
      [...issuers].map((issuer) => issuer.replace(/ [0-9a-f]+$/, '')),
      ['CN=swarm-ca', 'CN=Pebble Intermediate CA'],
    );
    assert.equal(store.view().cluster?.acmeAccounts?.items.length, 1);
  });

  /** Stops a leader after this request, and lets another one continue. False if the order was complete. */
  async function isOrderedOnce(stopAfter: number): Promise<boolean> {
    const name = `stop${stopAfter}.example.com`;
    const store = await openStore({}, name);
    let requests = 0;
    const orders: string[] = [];
    let isStopped = false;
    const ask: AskAuthority = async (request, signal) => {
      const answer = await connection.ask(request, signal);
      if (answer.status === 201 && orderOf(request.body).identifiers !== undefined) orders.push(request.url);
      requests++;
      if (requests !== stopAfter) return answer;
      // The authority has processed the request, but this manager gets no response.
      first.close();
      isStopped = true;
      throw new SkepError('CANCELLED', 'the manager is gone');
    };
    const first = lead(store, ask);
    const isIssued = () => store.view().certificates.get(name)?.server !== undefined;
    await eventually('the first leader stops or finishes', () => isStopped || isIssued());
    first.close();
    const second = lead(store, ask);
    await issued(store, name);
    second.close();
    assert.equal(orders.length, 1, `stopped after request ${stopAfter}`);
    return isStopped;
  }

  it('are ordered only once if a leader stops after any request and the next one continues', async () => {
    const stopped = await Promise.all(Array.from({ length: 30 }, (_, place) => isOrderedOnce(place + 1)));
    assert.deepEqual([stopped[0], stopped.at(-1)], [true, false], 'the stops cover all requests of an order');
  });

  it('are completed if a request is repeated after the authority has processed it', async () => {
    const store = await openStore({}, 'twice.example.com');
    const repeated: string[] = [];
    const ask: AskAuthority = async (request, signal) => {
      const answer = await connection.ask(request, signal);
      const payload = Object.keys(orderOf(request.body)).join();
      const isOnce = payload === 'csr' || request.url.includes('/chalZ/');
      if (!isOnce || answer.status >= 400 || repeated.includes(payload)) return answer;
      repeated.push(payload);
      await pause(300);
      // The authority rejects the used nonce, so the manager signs the request again.
      return connection.ask(request, signal);
    };
    const leader = lead(store, ask);
    await issued(store, 'twice.example.com');
    leader.close();
    assert.deepEqual(repeated, ['', 'csr']);
  });

  it('for wildcards are validated with DNS records, which are removed afterwards', async () => {
    const calls = join(folder, 'calls');
    const lines = [
      '#!/bin/sh',
      `(cat; echo "$1 $SKEP_RECORD $SKEP_VALUE") >> ${calls}`,
      'case $1 in set) path=set-txt ;; remove) path=clear-txt ;; esac',
      `curl -s -d "{\\"host\\":\\"$SKEP_RECORD.\\",\\"value\\":\\"$SKEP_VALUE\\"}" ${pebble.dnsUrl}/$path`,
    ];
    await writeFile(join(folder, 'tests'), `${lines.join('\n')}\n`, { mode: 0o755 });
    const store = await openStore({ dnsProvider: 'tests' }, '*.example.com');
    const leader = lead(store);
    const { chainPem } = await issued(store, '*.example.com');
    leader.close();
    assert.equal(new X509Certificate(chainPem).subjectAltName, 'DNS:*.example.com');
    const [set = '', setWords, remove = '', removeWords] = (await readFile(calls, 'utf8')).split('\n');
    const { operation, record, value } = JSON.parse(set) as Record<string, string>;
    assert.deepEqual([operation, record], ['set', '_acme-challenge.example.com']);
    assert.equal(setWords, `set ${record} ${value}`);
    assert.deepEqual(JSON.parse(remove), { operation: 'remove', record, value });
    assert.equal(removeWords, `remove ${record} ${value}`);
  });

  it('that were refused have a problem message, and are ordered again on request', async () => {
    const store = await openStore({}, 'moved.example.com');
    // The domain now refers to another server.
    answered.delete(store);
    const leader = lead(store);
    const failed = await eventually('the order fails', () => {
      const found = store.view().certificates.get('moved.example.com');
      return found?.problem === undefined ? undefined : found;
    });
    assert.match(failed.problem?.message ?? '', /moved\.example\.com.*404/);
    assert.ok((failed.renewAtMs ?? 0) > Date.now() + 60_000);
    assert.ok(new X509Certificate(failed.chainPem).issuer.includes('swarm-ca'));
    answered.add(store);
    const context = { nowMs: Date.now(), newId: () => '' };
    await store.update((view) => renewCertificateRule(view, context, 'moved.example.com').changes);
    await eventually(
      'it is issued',
      () => store.view().certificates.get('moved.example.com')?.server !== undefined,
    );
    leader.close();
    assert.equal(store.view().certificates.get('moved.example.com')?.problem, undefined);
  });

  it('of an authority that only serves its customers require their credentials', async () => {
    const key = randomBytes(32).toString('base64url');
    const closed = await startPebble(join(folder, 'customers'), {
      httpPort,
      settings: { externalAccountBindingRequired: true, externalAccountMACKeys: { 'customer-7': key } },
    });
    await trust(closed);
    const store = await openStore({ server: closed.server }, 'shop.example.com');
    const leader = lead(store);
    const message = await eventually(
      'the order fails',
      () => store.view().certificates.get('shop.example.com')?.problem?.message,
    );
    assert.match(message, /requires the credentials of a customer account.*--acme-key-id/);
    const tokens = { rotateWorkerToken: false, rotateManagerToken: false, rotateUnlockKey: false };
    const secrets = { newJoinToken: () => '', newUnlockKey: () => '', newId: () => '' };
    const request = { version: 0, ...tokens, acmeBinding: { keyId: 'customer-7', key } };
    await store.update((view) => updateClusterRule(view, secrets, request).changes);
    await eventually(
      'it is issued',
      () => store.view().certificates.get('shop.example.com')?.server !== undefined,
    );
    leader.close();
    await closed.close();
  });

  it('are renewed when the authority suggests it, with a reference to the previous one', async () => {
    let offsetMs = 0;
    const clock: Clock = { ...systemClock, nowMs: () => Date.now() + offsetMs };
    const replaced: unknown[] = [];
    const requested: string[] = [];
    /** Adds renewal information, which this version of Pebble does not support. */
    const ask: AskAuthority = async (request, signal) => {
      if (request.url.startsWith('https://renewal.example/')) {
        requested.push(request.url.slice('https://renewal.example/'.length));
        const [start, end] = [Date.now() + HOUR_MS, Date.now() + 2 * HOUR_MS].map((ms) =>
          new Date(ms).toISOString(),
        );
        return {
          status: 200,
          text: JSON.stringify({ suggestedWindow: { start, end } }),
          header: () => undefined,
        };
      }
      const answer = await connection.ask(request, signal);
      // Pebble refuses some requests at random, which are then repeated.
      const { replaces } = answer.status === 201 ? orderOf(request.body) : {};
      if (replaces !== undefined) replaced.push(replaces);
      if (request.url !== pebble.server) return answer;
      const directory: object = JSON.parse(answer.text);
      return { ...answer, text: JSON.stringify({ ...directory, renewalInfo: 'https://renewal.example/' }) };
    };
    const store = await openStore({}, 'renew.example.com');
    const leader = lead(store, ask, clock);
    const { chainPem, issuedAtMs = 0 } = await issued(store, 'renew.example.com');
    const renewAtMs = await eventually('the authority suggests a time', () => {
      const { renewAtMs: atMs = 0 } = store.view().certificates.get('renew.example.com') ?? {};
      return atMs > issuedAtMs + 3 * HOUR_MS ? undefined : atMs;
    });
    assert.ok(renewAtMs >= issuedAtMs + HOUR_MS - 1_000);
    assert.deepEqual(requested, [renewalIdOf(chainPem)]);
    leader.close();
    offsetMs = 3 * HOUR_MS;
    const next = lead(store, ask, clock);
    await eventually(
      'it is renewed',
      () => store.view().certificates.get('renew.example.com')?.chainPem !== chainPem,
    );
    next.close();
    assert.deepEqual(replaced, [renewalIdOf(chainPem)]);
  });
});
