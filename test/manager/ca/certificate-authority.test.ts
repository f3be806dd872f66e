import assert from 'node:assert/strict';
import { createHash, X509Certificate } from 'node:crypto';
import { describe, it } from 'node:test';
import { createSigningRequest } from '../../../daemon/identity/node-identity.ts';
import { formatRootHash, parseJoinToken } from '../../../lib/cluster/join-token.ts';
import { certificateAuthorityHandlers } from '../../../manager/ca/certificate-authority.ts';
import { MAX_FAILURES_PER_CALLER } from '../../../manager/ca/core/failure-limit.ts';
import { createJoinTokens, createRootAuthority, roleOfToken } from '../../../manager/ca/root-authority.ts';
import { certifyNewKey, signNodeCertificate } from '../../../manager/ca/sign-certificate.ts';
import { Pkcs10CertificateRequestGenerator, SERVER_AUTHENTICATION } from '../../../manager/ca/x509.ts';
import { collectCallBacks } from '../../../platform/call-back.ts';
import { systemRandom } from '../../../platform/system-clock.ts';
import type { Call } from '../../../proto/rpc.ts';
import { freePort } from '../../harness/free-port.ts';
import { refusal } from '../../harness/refusal.ts';
import { LOCAL_CALL } from '../../samples/call.ts';
import {
  clusterObject,
  createLogRecord,
  createTestStore,
  nextId,
  put,
} from '../dispatcher/cluster-fixture.ts';

const HOUR_MS = 3_600_000;
const NOW_MS = Date.UTC(2026, 10, 21, 10, 0, 0);

async function certificateOf(signingRequestPem: string, role: 'worker' | 'manager' = 'worker') {
  const authority = await createRootAuthority({ nowMs: NOW_MS, random: systemRandom });
  const { certificatePem, expiresAtMs } = await signNodeCertificate({
    authority,
    clusterId: 'the-cluster',
    nodeId: 'the-node',
    role,
    signingRequestPem,
    nowMs: NOW_MS,
    expiryMs: 90 * 24 * HOUR_MS,
    random: systemRandom,
  });
  return {
    root: new X509Certificate(authority.certificatePem),
    certificate: new X509Certificate(certificatePem),
    expiresAtMs,
  };
}

describe('the root authority', () => {
  it('is a self-signed ECDSA P-256 certificate named swarm-ca, valid for twenty years', async () => {
    const { certificatePem } = await createRootAuthority({ nowMs: NOW_MS, random: systemRandom });
    const root = new X509Certificate(certificatePem);
    assert.equal(root.subject, 'CN=swarm-ca');
    assert.ok(root.ca && root.verify(root.publicKey));
    assert.equal(root.publicKey.asymmetricKeyDetails?.namedCurve, 'prime256v1');
    assert.equal(new Date(root.validTo).getUTCFullYear(), 2046);
  });

  it('is identified by its join tokens, which differ by role', async () => {
    const { certificatePem } = await createRootAuthority({ nowMs: NOW_MS, random: systemRandom });
    const tokens = createJoinTokens(certificatePem, systemRandom);
    const digest = createHash('sha256').update(new X509Certificate(certificatePem).raw).digest();
    assert.equal(parseJoinToken(tokens.worker).rootHash, formatRootHash(digest));
    assert.equal(roleOfToken(tokens.worker, tokens), 'worker');
    assert.equal(roleOfToken(` ${tokens.manager}\n`, tokens), 'manager');
    assert.equal(roleOfToken(tokens.worker.slice(0, -1), tokens), undefined);
    assert.equal(roleOfToken('', tokens), undefined);
  });
});

describe('a node certificate', () => {
  it('contains node, role and cluster, is valid from an hour ago, and is for clients and servers', async () => {
    const { signingRequestPem } = await createSigningRequest();
    const { root, certificate, expiresAtMs } = await certificateOf(signingRequestPem, 'manager');
    assert.equal(certificate.subject, 'CN=the-node\nOU=swarm-manager\nO=the-cluster');
    assert.equal(Date.parse(certificate.validFrom), NOW_MS - HOUR_MS);
    assert.equal(Date.parse(certificate.validTo), expiresAtMs);
    assert.equal(expiresAtMs, NOW_MS + 90 * 24 * HOUR_MS);
    assert.deepEqual(certificate.keyUsage, ['1.3.6.1.5.5.7.3.1', '1.3.6.1.5.5.7.3.2']);
    assert.ok(certificate.checkIssued(root) && certificate.verify(root.publicKey) && !certificate.ca);
  });

  it('ignores the subject of the request', async () => {
    const keys = await crypto.subtle.generateKey({ name: 'ECDSA', namedCurve: 'P-256' }, true, ['sign']);
    const request = await Pkcs10CertificateRequestGenerator.create({
      name: [{ CN: ['someone-else'] }, { OU: ['swarm-manager'] }],
      keys,
      signingAlgorithm: { name: 'ECDSA', hash: 'SHA-256' },
    });
    const { certificate } = await certificateOf(request.toString('pem'));
    assert.equal(certificate.subject, 'CN=the-node\nOU=swarm-worker\nO=the-cluster');
  });

  it('is refused for a request that is invalid, has a wrong signature or another type of key', async () => {
    await assert.rejects(certificateOf('hello'), refusal('INVALID_ARGUMENT', /is invalid/));
    await assert.rejects(certificateOf('x'.repeat(10_000)), refusal('INVALID_ARGUMENT', /longer than/));
    const { signingRequestPem } = await createSigningRequest();
    const der = Buffer.from(signingRequestPem.replace(/-----[A-Z ]+-----|\s/g, ''), 'base64');
    // A byte of the public key.
    const at = der.length - 100;
    der.writeUInt8(der.readUInt8(at) ^ 1, at);
    const tampered = `-----BEGIN CERTIFICATE REQUEST-----\n${der.toString('base64')}\n-----END CERTIFICATE REQUEST-----`;
    await assert.rejects(certificateOf(tampered), refusal('INVALID_ARGUMENT', /not signed by|is invalid/));
    const keys = await crypto.subtle.generateKey({ name: 'ECDSA', namedCurve: 'P-384' }, true, ['sign']);
    const other = await Pkcs10CertificateRequestGenerator.create({
      name: [{ CN: ['x'] }],
      keys,
      signingAlgorithm: { name: 'ECDSA', hash: 'SHA-256' },
    });
    await assert.rejects(
      certificateOf(other.toString('pem')),
      refusal('INVALID_ARGUMENT', /P-384 key; only ECDSA P-256 is supported/),
    );
  });
});

describe('the certificate of a server', () => {
  it('has its names in ASCII and its addresses without a zone, and omits an impossible name', async () => {
    const now = { nowMs: NOW_MS, random: systemRandom };
    const { certificatePem } = await certifyNewKey({
      ...{ ...now, authority: await createRootAuthority(now), expiryMs: HOUR_MS },
      ...{ subject: [{ CN: ['server'] }], usages: [SERVER_AUTHENTICATION] },
      hosts: ['node_1', 'bücher.example', 'fe80::1%eth0', 'zwei bücher'],
    });
    assert.equal(
      new X509Certificate(certificatePem).subjectAltName,
      'DNS:node_1, DNS:xn--bcher-kva.example, IP Address:FE80:0:0:0:0:0:0:1',
    );
  });
});

describe('the certificate authority', () => {
  it('only admits nodes with WireGuard to a swarm that encrypts, and tells them so', async () => {
    const store = createTestStore();
    const authority = await createRootAuthority({ nowMs: NOW_MS, random: systemRandom });
    const tokens = createJoinTokens(authority.certificatePem, systemRandom);
    const cluster = clusterObject(authority, tokens);
    await put(store, { ...cluster, spec: { ...cluster.spec, encrypt: true } });
    const seams = { nowMs: () => NOW_MS, newId: nextId, random: systemRandom, log: () => undefined };
    const { issueCertificate } = certificateAuthorityHandlers({ store, ...seams });
    const { signingRequestPem } = await createSigningRequest();
    const ask = (hasWireguard: boolean) =>
      issueCertificate(
        { signingRequestPem, token: tokens.worker, availability: '', hasWireguard },
        LOCAL_CALL,
      );
    await assert.rejects(ask(false), refusal('FAILED_PRECONDITION', /no WireGuard/));
    assert.equal(store.view().nodes.size, 0);
    assert.equal((await ask(true)).encrypts, true);
  });

  it('connects back only for a caller with a join token, and to a few addresses', async () => {
    const store = createTestStore();
    const authority = await createRootAuthority({ nowMs: NOW_MS, random: systemRandom });
    const tokens = createJoinTokens(authority.certificatePem, systemRandom);
    await put(store, clusterObject(authority, tokens));
    const seams = { nowMs: () => NOW_MS, newId: nextId, random: systemRandom, log: createLogRecord().log };
    const { checkJoin } = certificateAuthorityHandlers({ store, ...seams });
    const ask = (token: string, callBacks: readonly string[], peerAddress = '192.0.2.1:5000') =>
      checkJoin({ token, callBacks }, { ...LOCAL_CALL, peerAddress });
    const own = { host: '127.0.0.1', port: await freePort() };
    const address = `${own.host}:${own.port}`;
    const refused = await collectCallBacks([own], async () => {
      await assert.rejects(
        ask(`${tokens.worker.slice(0, -25)}${'1'.repeat(25)}`, [address]),
        refusal('PERMISSION_DENIED', /not valid/),
      );
      for (const callBacks of [Array(5).fill(address), [`localhost:${own.port}`]])
        await assert.rejects(ask(tokens.worker, callBacks), refusal('INVALID_ARGUMENT', /at most 4 IPv4/));
      // Another machine cannot name the loopback address of the leader.
      await ask(tokens.worker, [address]);
    });
    assert.deepEqual(refused, new Set());
    assert.deepEqual(
      await collectCallBacks([own], () => ask(tokens.worker, [address], '127.0.0.1:5000')),
      new Set([address]),
    );
    const { role, seenAddress } = await ask(tokens.manager, []);
    assert.deepEqual([role, seenAddress, store.view().nodes.size], ['manager', '192.0.2.1', 0]);
    // A worker behind a router cannot work while the nodes still send plain packets.
    for (const [encryptionStage, encrypts] of [
      ['accepted', false],
      ['used', true],
    ] as const) {
      const cluster = clusterObject(authority, tokens);
      const switching = createTestStore();
      await put(switching, { ...cluster, spec: { ...cluster.spec, encrypt: true }, encryptionStage });
      const handlers = certificateAuthorityHandlers({ store: switching, ...seams });
      assert.equal(
        (await handlers.checkJoin({ token: tokens.worker, callBacks: [] }, LOCAL_CALL)).encrypts,
        encrypts,
      );
    }
  });

  it('blocks a caller for a minute after several invalid tokens', async () => {
    let nowMs = NOW_MS;
    const store = createTestStore();
    const authority = await createRootAuthority({ nowMs, random: systemRandom });
    const tokens = createJoinTokens(authority.certificatePem, systemRandom);
    await put(store, clusterObject(authority, tokens));
    const record = createLogRecord();
    const { issueCertificate } = certificateAuthorityHandlers({
      store,
      nowMs: () => nowMs,
      newId: nextId,
      random: systemRandom,
      log: record.log,
    });
    const { signingRequestPem } = await createSigningRequest();
    const from = (peerAddress: string): Call => ({ ...LOCAL_CALL, peerAddress });
    const ask = (token: string, peerAddress = '192.0.2.1:5000') =>
      issueCertificate({ signingRequestPem, token, availability: '' }, from(peerAddress));
    const guess = `${tokens.worker.slice(0, -25)}${'1'.repeat(25)}`;
    for (let attempt = 0; attempt < MAX_FAILURES_PER_CALLER; attempt++) {
      await assert.rejects(ask(guess), refusal('PERMISSION_DENIED', /not valid for this cluster/));
    }
    await assert.rejects(
      ask(tokens.worker),
      refusal('RESOURCE_EXHAUSTED', /192\.0\.2\.1 was refused too often/),
    );
    assert.equal(record.lines.length, MAX_FAILURES_PER_CALLER);
    assert.equal(store.view().nodes.size, 0);
    assert.equal((await ask(tokens.worker, '192.0.2.2:5000')).role, 'worker');
    nowMs += 61_000;
    assert.equal((await ask(tokens.manager)).role, 'manager');
  });
});
