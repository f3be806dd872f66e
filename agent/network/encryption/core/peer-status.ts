import type { PeerItem } from '../../../../lib/domain/assignment.ts';
import type { NodeEncryption } from '../../../../lib/domain/objects.ts';
import { type EncryptionStage, innerAddress } from '../../../../lib/network/node-encryption.ts';
import type { PeerContact } from './encryption-plan.ts';

/** A new or restarted node needs a moment for its handshakes. If all others reported that, each would cause two writes. */
const REPORT_AFTER_MS = 10_000;

/** Whether this node can exchange encrypted packets with another one. */
export interface PeerStatus {
  readonly nodeId: string;
  readonly hostname: string;
  readonly hasKey: boolean;
  readonly reached: boolean;
  readonly endpoint: string;
  readonly silentPorts: readonly number[];
}

/** `probeSenders` are the inner addresses whose packets have arrived; null = handshakes are enough. */
export function peerStatuses(
  peers: readonly PeerItem[],
  contacts: readonly PeerContact[],
  probeSenders: ReadonlySet<string> | null,
): readonly PeerStatus[] {
  const byNode = new Map(contacts.map((contact) => [contact.nodeId, contact]));
  return peers.map(({ id, hostname, routerAddress, encryptionKeys = [] }) => {
    const contact = byNode.get(id);
    return {
      nodeId: id,
      hostname,
      hasKey: encryptionKeys.length > 0,
      reached: contact?.hasHandshake === true && (probeSenders?.has(innerAddress(routerAddress)) ?? true),
      endpoint: contact?.endpoint ?? '',
      silentPorts: contact?.silentPorts ?? [],
    };
  });
}

/** Returns since when each peer has had no handshake, by node ID. A clock that was set back restarts the wait. */
export function silentSince(
  before: ReadonlyMap<string, number>,
  contacts: readonly PeerContact[],
  nowMs: number,
): ReadonlyMap<string, number> {
  const silent = contacts.filter(({ hasHandshake }) => !hasHandshake);
  return new Map(silent.map(({ nodeId }) => [nodeId, Math.min(before.get(nodeId) ?? nowMs, nowMs)]));
}

/**
 * Returns what the node tells the leader. The first report of a stage leaves no peer out, because the leader and the
 * commands that add nodes take it as proof. Nor does any report at the stage `accepted`.
 */
export function encryptionReport(
  before: NodeEncryption | undefined,
  stage: EncryptionStage,
  peers: readonly PeerStatus[],
  silentSinceMs: ReadonlyMap<string, number>,
  nowMs: number,
): NodeEncryption | undefined {
  if (stage === 'off') return undefined;
  const isComplete = stage === 'accepted' || stage !== before?.stage;
  const listed = new Set(before?.unreachedNodeIds);
  const isNew = (nodeId: string) =>
    !listed.has(nodeId) && nowMs - (silentSinceMs.get(nodeId) ?? 0) < REPORT_AFTER_MS;
  const unreached = peers.filter(({ nodeId, reached }) => !reached && (isComplete || !isNew(nodeId)));
  return { stage, unreachedNodeIds: unreached.map(({ nodeId }) => nodeId).sort() };
}
