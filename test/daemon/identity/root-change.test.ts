import assert from 'node:assert/strict';
import { after, before, describe, it } from 'node:test';
import { channelCredentials, unverifiedCredentials } from '../../../daemon/identity/channel-credentials.ts';
import { joinCluster, renewIdentity } from '../../../daemon/identity/join-cluster.ts';
import {
  createIdentityHolder,
  createSigningRequest,
  describeRoots,
  type IdentityHolder,
} from '../../../daemon/identity/node-identity.ts';
import { startRenewal } from '../../../daemon/identity/renewal.ts';
import { rootsForNodes } from '../../../manager/ca/core/root-rotation.ts';
import { createJoinToken } from '../../../manager/ca/root-authority.ts';
import { createRootControl, type RootControl } from '../../../manager/ca/rotate-root.ts';
import { startRotationLoop } from '../../../manager/operations/certificates/root-rotation.ts';
import { systemClock, systemRandom } from '../../../platform/system-clock.ts';
import { connect } from '../../../proto/rpc.ts';
import { certificateAuthorityMethods } from '../../../proto/services.ts';
import { eventually } from '../../harness/eventually.ts';
import { refusal } from '../../harness/refusal.ts';
import { descriptionOf, put } from '../../manager/dispatcher/cluster-fixture.ts';
import { identityOf, probeMethods, startClusterPort } from './cluster-port.ts';

type ClusterPort = Awaited<ReturnType<typeof startClusterPort>>;

/** Reports the trusted roots of a node to the managers. */
async function describeNode({ store }: ClusterPort, identities: IdentityHolder): Promise<void> {
  const { nodeId } = identities.current();
  await store.update((view) => {
    const node = view.nodes.get(nodeId);
    if (node === undefined) return [];
    const description = { ...descriptionOf(nodeId), ...describeRoots(identities.current()) };
    return [{ kind: 'put', object: { ...node, description } }];
  });
}

/** Follows the roots of the cluster as a node does, with the store instead of a session. */
function followAsNode(port: ClusterPort, identities: IdentityHolder): () => void {
  const { store, address } = port;
  const renewal = startRenewal({
    identities,
    clock: systemClock,
    random: { bytes: systemRandom.bytes, fraction: () => 1 },
    log: () => undefined,
    renew: () => renewIdentity(identities, [address]),
    save: async () => undefined,
  });
  const follow = (): void => {
    const { cluster } = store.view();
    if (cluster !== undefined) renewal.follow(rootsForNodes(cluster, 0));
  };
  const stops = [
    store.watch(follow),
    identities.watch(() => void describeNode(port, identities)),
    renewal.stop,
  ];
  void describeNode(port, identities);
  follow();
  return () => {
    for (const stop of stops) stop();
  };
}

describe('a rotation of the root certificate', () => {
  let port: ClusterPort;
  let root: RootControl;
  const cleanUp: (() => void)[] = [];

  before(async () => {
    port = await startClusterPort();
    const { store, record } = port;
    root = createRootControl({ store, nowMs: Date.now, random: systemRandom, log: record.log });
    const newJoinToken = (pem: string) => createJoinToken(pem, systemRandom);
    cleanUp.push(startRotationLoop({ store, newJoinToken, clock: systemClock, log: record.log }));
    const manager = store.view().nodes.get(port.managerId);
    assert.ok(manager !== undefined);
    await put(store, { ...manager, certificateExpiresAtMs: port.identities.current().expiresAtMs });
    cleanUp.push(followAsNode(port, port.identities));
  });
  after(() => {
    for (const stop of cleanUp) stop();
    port.close();
  });

  const join = async (): Promise<IdentityHolder> =>
    createIdentityHolder(await joinCluster({ address: port.address, token: port.tokens.worker }));
  const probe = async (identities: IdentityHolder): Promise<void> => {
    const connection = connect(probeMethods, port.address, channelCredentials(identities));
    await connection.call.forNodes({}, { timeoutMs: 60_000 }).finally(connection.close);
  };
  /** Joins as an earlier version, which does not support several roots. */
  const joinAsEarlierVersion = async () => {
    const { signingRequestPem } = await createSigningRequest();
    const connection = connect(certificateAuthorityMethods, port.address, unverifiedCredentials());
    const request = { signingRequestPem, token: port.tokens.worker, availability: '' };
    return connection.call.issueCertificate(request).finally(connection.close);
  };
  const status = () => root.getRootRotation();

  it('refuses no connection, accepts old tokens meanwhile, and ends when all nodes have new certificates', async () => {
    const first = await join();
    cleanUp.push(followAsNode(port, first));
    // This node does not report its roots yet, so the rotation has to wait for it.
    const second = await join();
    await root.rotateRoot({});
    await eventually('both connected nodes trust the new root', async () => (await status()).trusting === 2);

    // Joins before the new root signs certificates, and does not renew its certificate yet.
    const slow = await join();
    await describeNode(port, slow);
    cleanUp.push(followAsNode(port, second));
    await eventually('all other nodes have new certificates', async () => {
      await Promise.all([first, second, slow].map(probe));
      return (await status()).certified === 3;
    });

    // The manager has a certificate of the new root, while the token contains the old one.
    const last = await join();
    const rootOf = (node: IdentityHolder) => describeRoots(node.current()).certificateRoot;
    assert.deepEqual([rootOf(last), rootOf(slow) === rootOf(last)], [rootOf(first), false]);

    await assert.rejects(
      joinAsEarlierVersion(),
      refusal('FAILED_PRECONDITION', /root of the swarm is being rotated.*runs an earlier version of Skep/),
    );

    for (const node of [slow, last]) cleanUp.push(followAsNode(port, node));
    await eventually('the rotation ends', async () => !(await status()).isRunning);
    for (const node of [first, second, slow, last]) {
      await probe(node);
      await eventually(
        'the node trusts only the new root',
        () => describeRoots(node.current()).trustedRoots.length === 1,
      );
    }
  });

  it('makes tokens of the old root invalid, with an explanation', async () => {
    await assert.rejects(
      joinCluster({ address: port.address, token: port.tokens.worker }),
      refusal('PERMISSION_DENIED', /the join token is outdated: its root certificate was replaced/),
    );
    const token = port.store.view().cluster?.joinTokens.worker ?? '';
    assert.equal((await joinCluster({ address: port.address, token })).role, 'worker');
  });

  it('requires nodes that were offline to join again', async () => {
    const away = await identityOf(port);
    await assert.rejects(
      probe(createIdentityHolder(away)),
      refusal('UNAUTHENTICATED', /root of the swarm was replaced while this node was offline/),
    );
  });
});
