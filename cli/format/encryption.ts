import { shortList } from '../../lib/lists.ts';
import type { NodeInfo } from '../../proto/messages.ts';

/** Returns the lines of `skep info` about the encryption of this node; none while the swarm has none. */
export function encryptionLines({ encryption }: NodeInfo): readonly string[] {
  if (encryption === undefined) return [];
  const { stage, hasWireguard, peers } = encryption;
  const unreached = peers.filter(({ reached }) => !reached).map(({ hostname }) => hostname);
  const connections = `${peers.length - unreached.length} of ${peers.length}`;
  const problem = unreached.length === 0 ? '' : ` (none to ${shortList(unreached)})`;
  return [
    `  Encryption Stage: ${stage}`,
    `  Encrypted Connections: ${hasWireguard ? `${connections}${problem}` : 'none (the kernel has no WireGuard)'}`,
  ];
}
