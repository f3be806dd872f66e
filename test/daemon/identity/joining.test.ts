import assert from 'node:assert/strict';
import { once } from 'node:events';
import { mkdtemp, rm, stat } from 'node:fs/promises';
import { type AddressInfo, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, describe, it } from 'node:test';
import { createServer as createTlsServer, connect as tlsConnect } from 'node:tls';
import { channelCredentials, unverifiedCredentials } from '../../../daemon/identity/channel-credentials.ts';
import { loadStoredIdentity, removeIdentity, saveIdentity } from '../../../daemon/identity/identity-file.ts';
import { joinCluster, renewIdentity } from '../../../daemon/identity/join-cluster.ts';
import { createIdentityHolder, type NodeIdentity } from '../../../daemon/identity/node-identity.ts';
import type { ErrorCode } from '../../../lib/errors.ts';
import { createRootAuthority } from '../../../manager/ca/root-authority.ts';
import { systemRandom } from '../../../platform/system-clock.ts';
import { connect } from '../../../proto/rpc.ts';
import { duringSuite } from '../../harness/during-suite.ts';
import { put } from '../../manager/dispatcher/cluster-fixture.ts';
import { certifyNode } from '../../samples/node-certificate.ts';
import { identityOf, probeMethods, startClusterPort } from './cluster-port.ts';
import { sampleIdentity } from './identity-samples.ts';

type ClusterPort = Awaited<ReturnType<typeof startClusterPort>>;

/** Calls a probe method, with an identity or without one. */
async function probe(port: ClusterPort, method: keyof typeof probeMethods, identity?: NodeIdentity) {
  const credentials =
    identity === undefined ? unverifiedCredentials() : channelCredentials(createIdentityHolder(identity));
  const connection = connect(probeMethods, port.address, credentials);
  try {
    return await connection.call[method]({}, { timeoutMs: 60_000 });
  } finally {
    connection.close();
  }
}

function failsWith(code: ErrorCode, message: RegExp) {
  return (error: Error & { code?: string }) => {
    assert.match(error.message, message);
    assert.equal(error.code, code);
    return true;
  };
}

async function loadIdentity(folder: string): Promise<NodeIdentity | undefined> {
  return (await loadStoredIdentity(folder, null))?.identity;
}

describe('joining a cluster', () => {
  const port = duringSuite(startClusterPort);

  it('with a worker token adds a worker to the store', async () => {
    const identity = await joinCluster({
      address: port.address,
      token: port.tokens.worker,
      availability: 'drain',
    });
    assert.equal(identity.role, 'worker');
    assert.equal(identity.clusterId, port.cluster.id);
    const node = port.store.view().nodes.get(identity.nodeId);
    assert.deepEqual(node?.spec, { role: 'worker', availability: 'drain', labels: {} });
    assert.equal(node.status.state, 'unknown');
    assert.equal(node.certificateExpiresAtMs, identity.expiresAtMs);
    assert.deepEqual(await probe(port, 'forNodes', identity), {});
  });

  it('at a port for members names the usual port', async (test) => {
    const { keyPem: key, certificatePem: cert } = await joinCluster({
      address: port.address,
      token: port.tokens.worker,
    });
    const server = createTlsServer({ key, cert, requestCert: true, ALPNProtocols: ['h2'] });
    test.after(() => server.close());
    await once(server.listen(0, '127.0.0.1'), 'listening');
    const address = `127.0.0.1:${(server.address() as AddressInfo).port}`;
    await assert.rejects(joinCluster({ address, token: port.tokens.worker }), { help: /2377/ });
  });

  it('with a manager token adds a manager', async () => {
    const identity = await joinCluster({ address: port.address, token: port.tokens.manager });
    assert.equal(identity.role, 'manager');
    assert.deepEqual(await probe(port, 'forManagers', identity), { nodes: [] });
  });

  it('with a wrong secret fails with a suggestion and a log entry, and changes nothing', async () => {
    const before = port.store.view().index;
    const token = `${port.tokens.worker.slice(0, -25)}${'0'.repeat(25)}`;
    await assert.rejects(
      joinCluster({ address: port.address, token }),
      (error: Error & { help?: string }) => {
        assert.match(error.help ?? '', /skep swarm join-token worker/);
        return failsWith('PERMISSION_DENIED', /join token is not valid/)(error);
      },
    );
    assert.equal(port.store.view().index, before);
    assert.match(port.record.text(), /Refused a certificate request.*join token is not valid/);
    assert.ok(!port.record.text().includes(port.tokens.worker.slice(-25)));
  });

  it('with a token of another root fails before a secret is sent', async () => {
    const other = await startClusterPort();
    try {
      await assert.rejects(
        joinCluster({ address: port.address, token: other.tokens.worker }),
        failsWith('PERMISSION_DENIED', /root certificate of 127\.0\.0\.1:\d+ does not match the token/),
      );
      assert.equal(other.store.view().nodes.size, 1);
    } finally {
      other.close();
    }
  });

  it('with an invalid availability fails, and adds no node', async () => {
    const nodes = port.store.view().nodes.size;
    const request = { address: port.address, token: port.tokens.worker, availability: 'lazy' };
    await assert.rejects(
      joinCluster(request as unknown as Parameters<typeof joinCluster>[0]),
      failsWith('INVALID_ARGUMENT', /invalid availability "lazy"/),
    );
    assert.equal(port.store.view().nodes.size, nodes);
  });

  it('says that a manager is too busy', async () => {
    const server = createServer((socket) =>
      socket
        .resume()
        .on('error', () => undefined)
        .setTimeout(1_000, () => socket.destroy()),
    );
    await once(server.listen(0, '127.0.0.1'), 'listening');
    const address = `127.0.0.1:${(server.address() as AddressInfo).port}`;
    await assert.rejects(
      joinCluster({ address, token: port.tokens.worker }, 100).finally(() => server.close()),
      failsWith('DEADLINE_EXCEEDED', /accepts connections, but no manager has answered/),
    );
  });

  it('adds no node after the user has given up', async () => {
    const nodes = port.store.view().nodes.size;
    const user = new AbortController();
    const request = { address: port.address, token: port.tokens.worker, signal: user.signal };
    await assert.rejects(joinCluster({ ...request, check: async () => user.abort() }), { code: 'CANCELLED' });
    await assert.rejects(joinCluster(request), { code: 'CANCELLED' });
    assert.equal(port.store.view().nodes.size, nodes);
  });

  it('without a manager at the address fails with that address', async () => {
    await assert.rejects(
      joinCluster({ address: '127.0.0.1:1', token: port.tokens.worker }),
      failsWith('UNAVAILABLE', /cannot reach 127\.0\.0\.1:1/),
    );
  });
});

describe('the cluster port', () => {
  const port = duringSuite(startClusterPort);

  it('reports a missing certificate to the caller', async () => {
    await assert.rejects(
      probe(port, 'forNodes'),
      failsWith('UNAUTHENTICATED', /the caller sent no certificate/),
    );
  });

  it('reports an expired certificate to the node', async () => {
    const identity = await identityOf(port, { nowMs: Date.now() - 7_200_000 });
    const expiry = new Date(identity.expiresAtMs).toISOString().replace('.', '\\.');
    await assert.rejects(
      probe(port, 'forNodes', identity),
      failsWith('UNAUTHENTICATED', new RegExp(`node ${port.managerId} expired at ${expiry}`)),
    );
    assert.match(port.record.text(), /Refused a call.*expired at/);
  });

  it('reports a certificate that is not valid yet to the node', async () => {
    const identity = await identityOf(port, { nowMs: Date.now() + 7_200_000 });
    await assert.rejects(
      probe(port, 'forNodes', identity),
      failsWith('UNAUTHENTICATED', /is not valid before/),
    );
  });

  it('refuses a certificate of another root with the same names', async () => {
    const authority = await createRootAuthority({ nowMs: Date.now(), random: systemRandom });
    const foreign = await identityOf(port, { authority });
    const disguised = { ...foreign, rootCertificatePem: port.authority.certificatePem };
    await assert.rejects(
      probe(port, 'forManagers', disguised),
      failsWith('UNAUTHENTICATED', /is not signed by this cluster's root/),
    );
  });

  it('refuses a forged certificate that names the real root, without an effect on other callers', async () => {
    const forger = await createRootAuthority({ nowMs: Date.now(), random: systemRandom });
    // The forged certificate has the names and key identifier of the real root.
    const authority = { keyPem: forger.keyPem, certificatePem: port.authority.certificatePem };
    const manager = { clusterId: port.cluster.id, nodeId: port.managerId, role: 'manager' } as const;
    const { keyPem, certificatePem } = await certifyNode(authority, { ...manager, nowMs: Date.now() });
    const honest = connect(
      probeMethods,
      port.address,
      channelCredentials(createIdentityHolder(port.identities.current())),
    );
    try {
      for (let round = 0; round < 10; round++) {
        const forged = { ...port.identities.current(), keyPem, certificatePem };
        const [refusal, answer] = await Promise.allSettled([
          probe(port, 'forManagers', forged),
          honest.call.forManagers({}),
        ]);
        assert.equal(refusal.status, 'rejected');
        assert.deepEqual(answer, { status: 'fulfilled', value: { nodes: [] } });
      }
    } finally {
      honest.close();
    }
  });

  it('refuses a certificate for another cluster with the same root', async () => {
    const identity = await identityOf(port, { clusterId: 'other' });
    const disguised = { ...identity, clusterId: port.cluster.id };
    await assert.rejects(
      probe(port, 'forNodes', disguised),
      failsWith('UNAUTHENTICATED', /belongs to cluster other, not/),
    );
  });

  it('refuses a worker that calls a method for managers', async () => {
    const worker = await joinCluster({ address: port.address, token: port.tokens.worker });
    await assert.rejects(
      probe(port, 'forManagers', worker),
      failsWith(
        'PERMISSION_DENIED',
        new RegExp(`node ${worker.nodeId} is a worker; CreateService is for managers`),
      ),
    );
    assert.match(port.record.text(), /Refused a call.*is a worker/);
  });

  it('refuses a removed node, even for a renewal', async () => {
    const worker = await joinCluster({ address: port.address, token: port.tokens.worker });
    await port.store.update(() => [{ kind: 'remove', objectKind: 'node', id: worker.nodeId }]);
    const refusal = failsWith('PERMISSION_DENIED', /was removed from the cluster/);
    await assert.rejects(probe(port, 'forNodes', worker), refusal);
    await assert.rejects(renewIdentity(createIdentityHolder(worker), [port.address]), refusal);
  });

  it('requires TLS 1.3', async () => {
    const attempt = (maxVersion: 'TLSv1.2' | 'TLSv1.3') =>
      new Promise<string>((resolve) => {
        const socket = tlsConnect(
          {
            port: port.port,
            host: '127.0.0.1',
            maxVersion,
            rejectUnauthorized: false,
            ALPNProtocols: ['h2'],
          },
          () => {
            resolve(socket.getProtocol() ?? '');
            socket.destroy();
          },
        );
        socket.on('error', (error: Error & { code?: string }) => resolve(error.code ?? error.message));
      });
    assert.equal(await attempt('TLSv1.3'), 'TLSv1.3');
    assert.match(await attempt('TLSv1.2'), /PROTOCOL_VERSION|ECONNRESET/);
    // A renewal must not change the minimum version.
    port.identities.replace(await identityOf(port));
    assert.match(await attempt('TLSv1.2'), /PROTOCOL_VERSION|ECONNRESET/);
  });

  it('is not accepted as a manager if a worker uses the address', async () => {
    const worker = await joinCluster({ address: port.address, token: port.tokens.worker });
    const previous = port.identities.current();
    port.identities.replace(worker);
    try {
      await assert.rejects(
        probe(port, 'forNodes', previous),
        failsWith('UNAVAILABLE', new RegExp(`node ${worker.nodeId} is not a manager`)),
      );
    } finally {
      port.identities.replace(previous);
    }
  });
});

describe('a certificate renewal by a manager', () => {
  const port = duringSuite(startClusterPort);

  it('keeps the ID, uses the role from the store, and updates existing credentials', async () => {
    const worker = await joinCluster({ address: port.address, token: port.tokens.worker });
    const holder = createIdentityHolder(worker);
    const connection = connect(probeMethods, port.address, channelCredentials(holder));
    try {
      await assert.rejects(connection.call.forManagers({}), failsWith('PERMISSION_DENIED', /is a worker/));
      const node = port.store.view().nodes.get(worker.nodeId);
      assert.ok(node !== undefined);
      await put(port.store, { ...node, spec: { ...node.spec, role: 'manager' } });
      // The certificate still has the role worker.
      await assert.rejects(connection.call.forManagers({}), failsWith('PERMISSION_DENIED', /is a worker/));
      const renewed = await renewIdentity(holder, ['127.0.0.1:1', port.address]);
      assert.equal(renewed.nodeId, worker.nodeId);
      assert.equal(renewed.role, 'manager');
      assert.notEqual(renewed.keyPem, worker.keyPem);
      holder.replace(renewed);
    } finally {
      connection.close();
    }
    const reopened = connect(probeMethods, port.address, channelCredentials(holder));
    try {
      assert.deepEqual(await reopened.call.forManagers({}), { nodes: [] });
    } finally {
      reopened.close();
    }
  });

  it('changes the certificate of the listener without closing connections', async () => {
    const shownCertificate = () =>
      new Promise<string>((resolve, reject) => {
        const socket = tlsConnect(
          { port: port.port, host: '127.0.0.1', rejectUnauthorized: false, ALPNProtocols: ['h2'] },
          () => {
            resolve(socket.getPeerCertificate().serialNumber);
            socket.destroy();
          },
        );
        socket.on('error', reject);
      });
    const manager = port.identities.current();
    const open = connect(probeMethods, port.address, channelCredentials(createIdentityHolder(manager)));
    try {
      await open.call.forNodes({});
      const old = await shownCertificate();
      port.identities.replace(await identityOf(port));
      assert.notEqual(await shownCertificate(), old);
      assert.deepEqual(await open.call.forNodes({}), {}, 'the open connection still works');
    } finally {
      open.close();
    }
  });

  it('is refused after the current certificate has expired', async () => {
    const holder = createIdentityHolder(await identityOf(port, { nowMs: Date.now() - 7_200_000 }));
    await assert.rejects(renewIdentity(holder, [port.address]), failsWith('UNAUTHENTICATED', /expired at/));
  });
});

describe('an identity on disk', () => {
  let folder: string;
  before(async () => {
    folder = await mkdtemp(join(tmpdir(), 'skep-identity-'));
  });
  after(() => rm(folder, { recursive: true, force: true }));

  it('is equal after it was saved, has mode 600, and is checked when it is read', async () => {
    const identity = await sampleIdentity();
    assert.equal(await loadIdentity(folder), undefined);
    await saveIdentity(folder, identity);
    await saveIdentity(folder, identity);
    assert.deepEqual(await loadIdentity(folder), identity);
    const { mode } = await stat(join(folder, 'certificates', 'node.pem'));
    assert.equal(mode & 0o777, 0o600);
    const other = await createRootAuthority({ nowMs: Date.now(), random: systemRandom });
    await saveIdentity(folder, { ...identity, keyPem: other.keyPem });
    await assert.rejects(loadIdentity(folder), failsWith('DATA_LOSS', /does not match its private key/));
    await saveIdentity(folder, { ...identity, rootCertificatePem: other.certificatePem });
    await assert.rejects(
      loadIdentity(folder),
      failsWith('DATA_LOSS', /not signed by the root of its cluster/),
    );
    await removeIdentity(folder);
    assert.equal(await loadIdentity(folder), undefined);
  });
});
