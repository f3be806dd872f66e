import assert from 'node:assert/strict';
import { X509Certificate } from 'node:crypto';
import { describe, it } from 'node:test';
import { credentials, Server, ServerCredentials } from '@grpc/grpc-js';
import { createSigningRequest } from '../../../daemon/identity/node-identity.ts';
import type { NodeRole } from '../../../lib/domain/objects.ts';
import { forwardHeaders, isForwarded } from '../../../manager/ca/authenticate.ts';
import { createCallAuthorizer } from '../../../manager/ca/authorize-call.ts';
import { certificateAuthorityHandlers } from '../../../manager/ca/certificate-authority.ts';
import { MAX_FAILURES_PER_CALLER } from '../../../manager/ca/core/failure-limit.ts';
import { createJoinTokens, createRootAuthority } from '../../../manager/ca/root-authority.ts';
import { systemRandom } from '../../../platform/system-clock.ts';
import { type Call, connect, serve } from '../../../proto/rpc.ts';
import { certificateAuthorityMethods } from '../../../proto/services.ts';
import { refusal } from '../../harness/refusal.ts';
import { callBy } from '../../samples/call.ts';
import { certifyNode } from '../../samples/node-certificate.ts';
import {
  clusterObject,
  createLogRecord,
  createTestStore,
  nextId,
  nodeObject,
  put,
} from '../dispatcher/cluster-fixture.ts';
import { managerNode } from '../quorum/quorum-samples.ts';

const NOW_MS = Date.UTC(2026, 10, 21, 10, 0, 0);

function callFrom(
  certificate: Uint8Array | null,
  peerAddress: string,
  headers: Readonly<Record<string, string>> = {},
): Call {
  const stranger = { kind: 'stranger', name: '', nodeId: '' } as const;
  return callBy(stranger, { peerCertificate: certificate, peerAddress, header: (name) => headers[name] });
}

/** Returns a leader with the manager `m2`, the worker `w1` and the former manager `d1`, and their certificates. */
async function openLeader() {
  const store = createTestStore(() => NOW_MS);
  const authority = await createRootAuthority({ nowMs: NOW_MS, random: systemRandom });
  const tokens = createJoinTokens(authority.certificatePem, systemRandom);
  const cluster = clusterObject(authority, tokens);
  await put(store, cluster, managerNode('m2', 2), nodeObject('w1'), nodeObject('d1'));
  const record = createLogRecord();
  const certificateOf = async (nodeId: string, role: NodeRole): Promise<Uint8Array> => {
    const node = { clusterId: cluster.id, nodeId, role, nowMs: NOW_MS };
    const { certificatePem } = await certifyNode(authority, node);
    return new X509Certificate(certificatePem).raw;
  };
  const options = { store, nowMs: () => NOW_MS, newId: nextId, random: systemRandom, log: record.log };
  const { issueCertificate } = certificateAuthorityHandlers(options);
  const { signingRequestPem } = await createSigningRequest();
  const issue = (token: string, call: Call) =>
    issueCertificate({ signingRequestPem, token, availability: '' }, call);
  return {
    store,
    tokens,
    record,
    issue,
    authorize: createCallAuthorizer(options),
    certificates: {
      manager: await certificateOf('m2', 'manager'),
      worker: await certificateOf('w1', 'worker'),
      demoted: await certificateOf('d1', 'manager'),
    },
  };
}

/** Returns the call as the leader receives it from a follower with this certificate. */
function forwarded(certificate: Uint8Array | null, original: Call): Call {
  return callFrom(certificate, '192.0.2.2:2377', forwardHeaders(original));
}

describe('a call that a manager forwards', () => {
  it('has the permissions of the original caller', async () => {
    const { authorize, certificates } = await openLeader();
    const { manager, worker } = certificates;
    const fromWorker = forwarded(manager, callFrom(worker, '192.0.2.9:1'));
    assert.deepEqual(authorize.node(fromWorker, 'Leave'), { nodeId: 'w1', role: 'worker' });
    assert.throws(
      () => authorize.manager(fromWorker, 'ListNodes'),
      refusal('PERMISSION_DENIED', /node w1 is a worker; ListNodes is for managers/),
    );
    assert.throws(
      () => authorize.node(forwarded(manager, callFrom(null, '192.0.2.9:1')), 'Leave'),
      refusal('UNAUTHENTICATED', /sent no certificate/),
    );
  });

  it('is refused and logged if the sender is not a manager', async () => {
    const { authorize, certificates, record } = await openLeader();
    const { manager, worker, demoted } = certificates;
    for (const [certificate, code] of [
      [worker, 'PERMISSION_DENIED'],
      [demoted, 'PERMISSION_DENIED'],
      [null, 'UNAUTHENTICATED'],
    ] as const) {
      record.lines.length = 0;
      const call = forwarded(certificate, callFrom(manager, '192.0.2.9:1'));
      assert.throws(() => authorize.manager(call, 'ListNodes'), refusal(code, /forwarding|no certificate/));
      assert.match(record.text(), /Refused a call.*192\.0\.2\.2/);
    }
  });

  it('is refused without information about the original caller', async () => {
    const { authorize, certificates } = await openLeader();
    for (const headers of [
      { 'skep-forwarded-certificate': '' },
      { 'skep-forwarded-address': '192.0.2.9:1' },
      { 'skep-forwarded-address': '', 'skep-forwarded-certificate': '' },
    ]) {
      const call = callFrom(certificates.manager, '192.0.2.2:2377', headers);
      assert.throws(() => authorize.node(call, 'Leave'), refusal('INVALID_ARGUMENT', /without its caller/));
    }
  });

  it('is not forwarded again', async () => {
    const { certificates } = await openLeader();
    const call = forwarded(certificates.manager, callFrom(certificates.worker, '192.0.2.9:1'));
    assert.ok(isForwarded(call));
    assert.throws(() => forwardHeaders(call), refusal('NOT_LEADER', /nothing was changed/));
  });

  it('is not forwarded if the certificate is too long for one of a node', () => {
    const call = callFrom(new Uint8Array(5_000), '192.0.2.9:1');
    assert.throws(() => forwardHeaders(call), refusal('UNAUTHENTICATED', /not a node certificate/));
  });

  it('contains the certificate, if any, and address of the caller after transmission', async () => {
    const seen: (readonly [string | undefined, string | undefined])[] = [];
    const server = new Server();
    serve(server, certificateAuthorityMethods, {
      getRootCertificate: async (_request, call) => {
        seen.push([call.header('skep-forwarded-certificate'), call.header('skep-forwarded-address')]);
        return { certificatePem: '' };
      },
      checkJoin: () => Promise.reject(new Error('not asked')),
      checkMember: () => Promise.reject(new Error('not asked')),
      issueCertificate: () => Promise.reject(new Error('not asked')),
    });
    const port = await new Promise<number>((resolve, reject) =>
      server.bindAsync('127.0.0.1:0', ServerCredentials.createInsecure(), (error, bound) =>
        error === null ? resolve(bound) : reject(error),
      ),
    );
    const connection = connect(
      certificateAuthorityMethods,
      `127.0.0.1:${port}`,
      credentials.createInsecure(),
    );
    const certificate = systemRandom.bytes(600);
    for (const shown of [certificate, null]) {
      const headers = forwardHeaders(callFrom(shown, '[2001:db8::9]:50123'));
      await connection.call.getRootCertificate({}, { headers });
    }
    connection.close();
    server.forceShutdown();
    assert.deepEqual(seen, [
      [Buffer.from(certificate).toString('base64'), '[2001:db8::9]:50123'],
      ['', '[2001:db8::9]:50123'],
    ]);
  });
});

describe('the certificate authority, for forwarded requests,', () => {
  it('adds nodes and renews certificates', async () => {
    const { store, tokens, issue, certificates } = await openLeader();
    const { manager, worker } = certificates;
    const joined = await issue(tokens.manager, forwarded(manager, callFrom(null, '192.0.2.9:1')));
    assert.equal(joined.role, 'manager');
    assert.equal(store.view().nodes.get(joined.nodeId)?.spec.role, 'manager');
    assert.equal(store.view().nodes.get(joined.nodeId)?.manager, undefined);
    const renewed = await issue('', forwarded(manager, callFrom(worker, '192.0.2.9:1')));
    assert.deepEqual([renewed.nodeId, renewed.role], ['w1', 'worker']);
  });

  it('blocks the original caller after several invalid tokens, not the manager', async () => {
    const { tokens, issue, certificates } = await openLeader();
    const guess = `${tokens.worker.slice(0, -25)}${'1'.repeat(25)}`;
    const from = (host: string) => forwarded(certificates.manager, callFrom(null, `${host}:50000`));
    for (let attempt = 0; attempt < MAX_FAILURES_PER_CALLER; attempt++) {
      await assert.rejects(issue(guess, from('192.0.2.9')), refusal('PERMISSION_DENIED', /not valid/));
    }
    await assert.rejects(
      issue(tokens.worker, from('192.0.2.9')),
      refusal('RESOURCE_EXHAUSTED', /192\.0\.2\.9 was refused too often/),
    );
    assert.equal((await issue(tokens.worker, from('192.0.2.8'))).role, 'worker');
  });

  it('blocks a worker that forwards calls', async () => {
    const { tokens, issue, certificates, record } = await openLeader();
    const claimed = forwarded(certificates.worker, callFrom(certificates.manager, '192.0.2.9:1'));
    for (let attempt = 0; attempt < MAX_FAILURES_PER_CALLER; attempt++) {
      await assert.rejects(
        issue('', claimed),
        refusal('PERMISSION_DENIED', /forwarding calls is for managers/),
      );
    }
    assert.match(record.text(), /Refused a certificate request.*192\.0\.2\.2/);
    await assert.rejects(
      issue(tokens.worker, callFrom(null, '192.0.2.2:9')),
      refusal('RESOURCE_EXHAUSTED', /too often/),
    );
  });
});

describe('a renewed certificate', () => {
  it('has the role of a worker only after the node has left the quorum', async () => {
    const { store, issue, certificates } = await openLeader();
    const call = callFrom(certificates.manager, '192.0.2.2:1');
    const present = managerNode('m2', 2);
    const leaving = { ...present, spec: { ...present.spec, role: 'worker' } } as const;
    await put(store, leaving);
    for (let attempt = 0; attempt <= MAX_FAILURES_PER_CALLER; attempt++) {
      await assert.rejects(issue('', call), refusal('UNAVAILABLE', /m2 .* still part of the quorum/));
    }
    assert.equal(store.view().nodes.get('m2')?.certificateExpiresAtMs, 0);
    const { manager: _former, ...left } = leaving;
    await put(store, left);
    assert.equal((await issue('', call)).role, 'worker');
    await put(store, present);
    assert.equal((await issue('', call)).role, 'manager');
  });
});
