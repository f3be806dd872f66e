import { shortList } from '../../../lib/lists.ts';
import { encryptionStageOf, sendsEncrypted } from '../../../lib/network/node-encryption.ts';
import type { NodeRow } from '../../protocol.ts';

export function trafficText({ encryption }: NodeRow): string {
  const stage = encryptionStageOf(encryption?.stage);
  const text = sendsEncrypted(stage) ? 'encrypted' : 'not encrypted';
  return stage === 'off' || stage === 'required' ? text : `${text}, during a switch`;
}

/** Returns the names of the ready nodes to which a ready node has no encrypted connection; empty if there is none. */
export function unreachedNames(node: NodeRow, nodes: ReadonlyMap<string, NodeRow>): string {
  const others = node.state === 'ready' ? (node.encryption?.unreachedNodeIds ?? []) : [];
  const rows = others.flatMap((id) => nodes.get(id) ?? []);
  return shortList(rows.filter(({ state }) => state === 'ready').map(({ name }) => name));
}
