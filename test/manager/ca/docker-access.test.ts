import assert from 'node:assert/strict';
import { X509Certificate } from 'node:crypto';
import { describe, it } from 'node:test';
import { authenticatePeer } from '../../../manager/ca/authenticate.ts';
import {
  certifyDockerServer,
  createDockerAccess,
  identifyClient,
} from '../../../manager/ca/docker-access.ts';
import { createRootAuthority } from '../../../manager/ca/root-authority.ts';
import { formatOfObjects } from '../../../manager/store/core/indexes.ts';
import { systemRandom } from '../../../platform/system-clock.ts';
import { SECOND_FORMAT } from '../../../proto/log-format.ts';
import { refusal } from '../../harness/refusal.ts';
import { certifyNode } from '../../samples/node-certificate.ts';
import {
  clusterObject,
  createTestStore,
  descriptionOf,
  nodeObject,
  put,
} from '../dispatcher/cluster-fixture.ts';

const HOUR_MS = 3_600_000;
const START_MS = Date.UTC(2026, 10, 21, 10);
const HIVE = { name: 'hive', address: '192.0.2.1:2376', expiryMs: 2 * HOUR_MS };

async function openAccess(logFormat = SECOND_FORMAT) {
  let nowMs = START_MS;
  const store = createTestStore(() => nowMs);
  const authority = await createRootAuthority({ nowMs, random: systemRandom });
  const description = { ...descriptionOf('m'), logFormat };
  await put(
    store,
    clusterObject(authority),
    nodeObject('m', { spec: { role: 'manager', availability: 'active', labels: {} }, description }),
  );
  const access = createDockerAccess({
    store,
    nowMs: () => nowMs,
    random: systemRandom,
    log: () => undefined,
  });
  const cluster = () => {
    const present = store.view().cluster;
    assert.ok(present !== undefined);
    return present;
  };
  return {
    ...{ store, access, authority, cluster },
    wait: (ms: number) => {
      nowMs += ms;
    },
    refusalOf(pem: string | undefined) {
      const found = identifyClient(
        cluster().dockerAccess,
        pem === undefined ? pem : new X509Certificate(pem),
        nowMs,
      );
      return found instanceof Error ? found.message : undefined;
    },
  };
}

describe("remote clients of Docker's API", () => {
  it('are accepted with the certificate of a context until it expires', async () => {
    const { access, refusalOf, wait } = await openAccess();
    assert.match(refusalOf(undefined) ?? '', /requires the certificate of a context/);
    const { certificatePem, context } = await access.exportContext(HIVE);
    assert.equal(refusalOf(certificatePem), undefined);
    assert.deepEqual((await access.listContexts()).contexts, [context]);
    wait(HIVE.expiryMs);
    assert.match(refusalOf(certificatePem) ?? '', /context "hive" expired at 2026-11-21T12:00:00/);
    // The name can be used again.
    await access.exportContext(HIVE);
  });

  it('are refused after their context is removed, and the last removal replaces the root', async () => {
    const { access, refusalOf, cluster } = await openAccess();
    const first = await access.exportContext(HIVE);
    const second = await access.exportContext({ ...HIVE, name: 'second' });
    assert.equal(second.authorityPem, first.authorityPem);
    await access.removeContext({ reference: 'hive' });
    assert.match(refusalOf(first.certificatePem) ?? '', /"hive" was revoked/);
    assert.equal(refusalOf(second.certificatePem), undefined);
    await assert.rejects(
      access.removeContext({ reference: 'hive' }),
      refusal('NOT_FOUND', /No such context: hive/),
    );
    await access.removeContext({ reference: 'second' });
    assert.notEqual((await access.exportContext(HIVE)).authorityPem, first.authorityPem);
    assert.equal(cluster().dockerAccess?.contexts.length, 1);
  });

  it('cannot use certificates of nodes, and the reverse', async () => {
    const { access, authority, cluster, refusalOf } = await openAccess();
    const { certificatePem } = await access.exportContext(HIVE);
    const der = new X509Certificate(certificatePem).raw;
    assert.throws(
      () => authenticatePeer(der, authority.certificatePem, START_MS, cluster().id),
      refusal('UNAUTHENTICATED', /not signed by this cluster's root/),
    );
    const node = { clusterId: cluster().id, nodeId: 'm', role: 'manager', nowMs: START_MS } as const;
    assert.match(
      refusalOf((await certifyNode(authority, node)).certificatePem) ?? '',
      /not valid for Docker's API/,
    );
    const { dockerAccess } = cluster();
    assert.ok(dockerAccess !== undefined);
    const options = { hosts: ['192.0.2.1', 'hive.example'], nowMs: START_MS, random: systemRandom };
    const shown = new X509Certificate((await certifyDockerServer(dockerAccess, options)).certificatePem);
    assert.equal(shown.checkIP('192.0.2.1'), '192.0.2.1');
    assert.equal(shown.checkHost('hive.example'), 'hive.example');
    assert.notEqual(refusalOf(shown.toString()), undefined);
  });

  it('cannot be added by invalid requests', async () => {
    const { access, store } = await openAccess();
    await access.exportContext(HIVE);
    const before = store.view().cluster;
    const other = { ...HIVE, name: 'other' };
    for (const [request, code, message] of [
      [HIVE, 'ALREADY_EXISTS', /a context "hive" already exists/],
      [{ ...other, name: 'default' }, 'INVALID_ARGUMENT', /the context name "default" is reserved by docker/],
      [{ ...other, name: '../x' }, 'INVALID_ARGUMENT', /invalid name/],
      [{ ...other, address: '192.0.2.1' }, 'INVALID_ARGUMENT', /invalid address/],
      [{ ...other, address: '192.0.2.256:1' }, 'INVALID_ARGUMENT', /invalid address/],
      [{ ...other, address: 'a b:1' }, 'INVALID_ARGUMENT', /invalid address/],
      [{ ...other, expiryMs: 1 }, 'INVALID_ARGUMENT', /one hour to ten years/],
    ] as const) {
      await assert.rejects(access.exportContext(request), refusal(code, message));
    }
    assert.equal(store.view().cluster, before);
  });

  it('are refused until every manager supports them', async () => {
    const { access, store } = await openAccess(0);
    await assert.rejects(access.exportContext(HIVE), refusal('FAILED_PRECONDITION', /earlier version/));
    assert.equal(formatOfObjects(store.view()), 0);
  });
});
