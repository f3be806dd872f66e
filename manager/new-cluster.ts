import { newNode } from '../lib/cluster/new-node.ts';
import type { Cluster, Node, NodeAvailability, RootAuthority, StoreObject } from '../lib/domain/objects.ts';
import { newId } from '../lib/identifiers.ts';
import { formatBlock6 } from '../lib/network/ip-address.ts';
import type { Random } from '../lib/seams.ts';
import type { SwarmInitRequest } from '../proto/messages.ts';
import { type InitialRanges, initialNetworks } from './allocator/initial-networks.ts';
import { createJoinTokens } from './ca/root-authority.ts';

export interface NewClusterFacts {
  readonly request: SwarmInitRequest;
  readonly authority: RootAuthority;
  readonly clusterId: string;
  readonly nodeId: string;
  readonly advertiseAddress: string;
  /** When etcd stores the state, `raftId` is 0 and `raftAddress` is empty. */
  readonly raftId: number;
  readonly raftAddress: string;
  /** Empty without autolock. */
  readonly unlockKey: string;
  readonly ranges: InitialRanges;
  readonly certificateExpiresAtMs: number;
  readonly nowMs: number;
  readonly random: Random;
}

export const FIRST_RAFT_ID = 1;

function firstNode(facts: NewClusterFacts): Node {
  const availability = (facts.request.availability || 'active') as NodeAvailability;
  return {
    ...newNode(facts.nodeId, { role: 'manager', availability }, facts.certificateExpiresAtMs, 'starting'),
    manager: {
      raftId: facts.raftId,
      address: facts.advertiseAddress,
      raftAddress: facts.raftAddress,
      leader: true,
      reachability: 'reachable',
    },
  };
}

/** A unique local prefix has 40 random bits after `fd` (RFC 4193, 3.2). */
const GLOBAL_ID_BYTES = 5;

/** Returns the /48 prefix for the cluster's IPv6 subnets. */
export function newLocalPrefix(globalId: Uint8Array): string {
  const prefix = [0xfd, ...globalId].reduce((sum, byte) => (sum << 8n) | BigInt(byte), 0n);
  return formatBlock6({ first: prefix << 80n, prefixLength: 48 });
}

/** Returns the first objects of a cluster: the cluster, its networks, and its first node. */
export function firstObjects(facts: NewClusterFacts): {
  readonly cluster: Cluster;
  readonly objects: readonly StoreObject[];
} {
  const { request, random } = facts;
  const pool6 = request.spec.defaultAddressPool6 ?? newLocalPrefix(random.bytes(GLOBAL_ID_BYTES));
  const { encrypt, ...requested } = request.spec;
  const spec = { ...requested, defaultAddressPool6: pool6, ...(encrypt === true && { encrypt }) };
  const cluster: Cluster = {
    kind: 'cluster',
    id: facts.clusterId,
    version: 0,
    createdAtMs: 0,
    updatedAtMs: 0,
    spec,
    rootAuthority: facts.authority,
    joinTokens: createJoinTokens(facts.authority.certificatePem, facts.random),
    routerSubnet: facts.ranges.routers,
    lastRaftId: facts.raftId,
    unlockKey: facts.unlockKey,
    storeAddress: facts.request.storeAddress,
    // There is no traffic yet that the stages would have to keep going.
    ...(encrypt === true && { encryptionStage: 'required' }),
  };
  const context = { nowMs: facts.nowMs, newId: () => newId(facts.random) };
  const networks = initialNetworks(context, facts.ranges.ingress, pool6);
  return { cluster, objects: [cluster, ...networks, firstNode(facts)] };
}
