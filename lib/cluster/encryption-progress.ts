import type { Cluster, Node } from '../domain/objects.ts';
import { parseAddress } from '../network/ip-address.ts';
import {
  ENCRYPTION_STAGES,
  type EncryptionStage,
  encryptionStageOf,
  sendsEncrypted,
} from '../network/node-encryption.ts';

/** The part of a swarm that says what the user wants, and how far the nodes have followed. */
export type EncryptionSwitch = Pick<Cluster, 'spec' | 'encryptionStage'>;

export function stageOfSwarm(cluster: Pick<Cluster, 'encryptionStage'> | undefined): EncryptionStage {
  return encryptionStageOf(cluster?.encryptionStage);
}

/** Reports whether the swarm encrypts, or is on its way to or from that. */
export function usesEncryption(cluster: EncryptionSwitch | undefined): boolean {
  return cluster?.spec.encrypt === true || stageOfSwarm(cluster) !== 'off';
}

export function hasWireGuard({ description }: Pick<Node, 'description'>): boolean {
  return (description?.encryptionKeys?.length ?? 0) > 0;
}

/** Returns the IPv4 address from which the node reaches the leader, if that is not its data path address. */
export function seenAddressOf({ status: { address }, description }: Node): string | undefined {
  const isOther = parseAddress(address) !== undefined && address !== description?.dataPathAddress;
  return isOther && !address.startsWith('127.') ? address : undefined;
}

/** Returns the stage after the current one on the way to the setting; undefined when the swarm has arrived. */
export function nextStage(cluster: EncryptionSwitch): EncryptionStage | undefined {
  const step = cluster.spec.encrypt === true ? 1 : -1;
  return ENCRYPTION_STAGES[ENCRYPTION_STAGES.indexOf(stageOfSwarm(cluster)) + step];
}

export interface AwaitedNode {
  readonly node: Node;
  /** `disconnected`: it may still get traffic at an earlier stage. `behind`: it has not reported the current stage. */
  readonly reason: 'disconnected' | 'behind' | 'no-wireguard';
}

export type NodePair = readonly [Node, Node];

export interface EncryptionObstacles {
  readonly awaited: readonly AwaitedNode[];
  /** The pairs without a handshake, if the next stage is the first that depends on them. */
  readonly unreached: readonly NodePair[];
}

/** Returns the pairs of ready nodes of which at least one reports no handshake with the other, each pair once. */
export function unreachedPairs(nodes: readonly Node[]): readonly NodePair[] {
  const ready = new Map(
    nodes.filter(({ status }) => status.state === 'ready').map((node) => [node.id, node]),
  );
  const pairs = new Map<string, NodePair>();
  for (const node of ready.values()) {
    for (const id of node.description?.encryption?.unreachedNodeIds ?? []) {
      const other = ready.get(id);
      const key = [node.id, id].sort().join();
      if (other !== undefined && other !== node && !pairs.has(key)) pairs.set(key, [node, other]);
    }
  }
  return [...pairs.values()];
}

/** Returns what keeps the current stage from being complete. Nodes that are down catch up when they return. */
export function encryptionObstacles(cluster: EncryptionSwitch, nodes: readonly Node[]): EncryptionObstacles {
  const stage = stageOfSwarm(cluster);
  const isBeforeUse = cluster.spec.encrypt === true && !sendsEncrypted(stage);
  const reasonOf = (node: Node): AwaitedNode['reason'] | undefined => {
    if (node.status.state === 'down') return undefined;
    if (node.status.state !== 'ready') return 'disconnected';
    // Once traffic is encrypted, such a node is cut off anyway, and switching off is what brings it back.
    if (!hasWireGuard(node)) return isBeforeUse ? 'no-wireguard' : undefined;
    return encryptionStageOf(node.description?.encryption?.stage) === stage ? undefined : 'behind';
  };
  const awaited = nodes.flatMap((node) => {
    const reason = reasonOf(node);
    return reason === undefined ? [] : [{ node, reason }];
  });
  return { awaited, unreached: isBeforeUse && stage === 'accepted' ? unreachedPairs(nodes) : [] };
}
