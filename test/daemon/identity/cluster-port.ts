import { Server as GrpcServer, type Server, type ServerCredentials } from '@grpc/grpc-js';
import { createFirstIdentity } from '../../../daemon/identity/identity-file.ts';
import { createIdentityHolder, type NodeIdentity } from '../../../daemon/identity/node-identity.ts';
import { serverCredentials } from '../../../daemon/identity/server-credentials.ts';
import type { ClusterSpec, RootAuthority } from '../../../lib/domain/objects.ts';
import { type CallAuthorizer, createCallAuthorizer } from '../../../manager/ca/authorize-call.ts';
import { certificateAuthorityHandlers } from '../../../manager/ca/certificate-authority.ts';
import { createJoinTokens, createRootAuthority } from '../../../manager/ca/root-authority.ts';
import { identifyOnClusterPort } from '../../../manager/calls/identify.ts';
import type { ReplicatedStore } from '../../../manager/store/memory-store.ts';
import { systemRandom } from '../../../platform/system-clock.ts';
import { admit, guard } from '../../../proto/gate.ts';
import { emptyCodec } from '../../../proto/messages.ts';
import { serve, unary } from '../../../proto/rpc.ts';
import { certificateAuthorityMethods, controlMethods } from '../../../proto/services.ts';
import {
  clusterObject,
  createLogRecord,
  createTestStore,
  nextId,
  nodeObject,
  put,
} from '../../manager/dispatcher/cluster-fixture.ts';
import { SAMPLE_RULE } from '../../samples/call.ts';

/** A method for all nodes and one for managers, to test permissions. */
export const probeMethods = {
  forNodes: unary('/skep.test.Probe/ForNodes', emptyCodec, emptyCodec, SAMPLE_RULE),
  forManagers: unary(
    '/skep.test.Probe/ForManagers',
    emptyCodec,
    controlMethods.listNodes.response,
    SAMPLE_RULE,
  ),
} as const;

function bind(server: Server, credentials: ServerCredentials): Promise<number> {
  return new Promise((resolve, reject) => {
    server.bindAsync('127.0.0.1:0', credentials, (error, port) => (error ? reject(error) : resolve(port)));
  });
}

/** Returns an identity of the cluster's manager, valid for an hour, with the given options replaced. */
export function identityOf(
  port: {
    readonly authority: RootAuthority;
    readonly cluster: { readonly id: string };
    readonly managerId: string;
  },
  change: Partial<Parameters<typeof createFirstIdentity>[0]> = {},
): Promise<NodeIdentity> {
  return createFirstIdentity({
    authority: port.authority,
    clusterId: port.cluster.id,
    nodeId: port.managerId,
    nowMs: Date.now(),
    expiryMs: 3_600_000,
    random: systemRandom,
    ...change,
  });
}

/** Starts a manager that serves certificates and the probe methods on a loopback port with TLS. */
export async function startClusterPort(
  spec: Partial<ClusterSpec> = {},
  addServices: (server: Server, store: ReplicatedStore, authorizer: CallAuthorizer) => void = () => undefined,
) {
  const authority = await createRootAuthority({ nowMs: Date.now(), random: systemRandom });
  const tokens = createJoinTokens(authority.certificatePem, systemRandom);
  const cluster = clusterObject(authority, tokens, spec);
  const managerId = nextId();
  const store = createTestStore();
  await put(
    store,
    cluster,
    nodeObject(managerId, { spec: { role: 'manager', availability: 'active', labels: {} } }),
  );
  const first = await identityOf({ authority, cluster, managerId });
  const identities = createIdentityHolder(first);
  const record = createLogRecord();
  const authorizer = createCallAuthorizer({ store, nowMs: Date.now, log: record.log });
  const server = new GrpcServer();
  serve(
    server,
    certificateAuthorityMethods,
    admit(
      certificateAuthorityMethods,
      guard(
        certificateAuthorityMethods,
        certificateAuthorityHandlers({
          store,
          nowMs: Date.now,
          newId: nextId,
          random: systemRandom,
          log: record.log,
        }),
      ),
      identifyOnClusterPort(authorizer),
    ),
  );
  serve(server, probeMethods, {
    forNodes: async (_request, call) => {
      authorizer.node(call, 'ForNodes');
      return {};
    },
    forManagers: async (_request, call) => {
      authorizer.manager(call, 'CreateService');
      return { nodes: [] };
    },
  });
  addServices(server, store, authorizer);
  const port = await bind(server, serverCredentials(identities));
  return {
    address: `127.0.0.1:${port}`,
    port,
    authority,
    cluster,
    tokens,
    store,
    managerId,
    identities,
    record,
    close: () => server.forceShutdown(),
  };
}
