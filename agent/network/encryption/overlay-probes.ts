// A handshake does not prove that the overlay will work: a firewall of the node may drop the packets that come out of
// WireGuard. So before a swarm switches, each node sends datagrams to the overlay's port at all inner addresses, and
// notes in nftables whose datagrams have passed all other rules.
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { isInnerAddress } from '../../../lib/network/node-encryption.ts';
import type { RunNft } from '../mesh/nft-command.ts';
import { ENCRYPTED_LINK_PREFIX } from './core/encryption-names.ts';

const TABLE = 'ip skep_probes';
/** After the chains of iptables, ufw and firewalld. */
const LAST_PRIORITY = 1_000;
/** Shorter than a VXLAN header, so the kernel discards it. */
const PROBE = 'skep';

export type SendProbes = (addresses: readonly string[], port: number) => Promise<void>;

/** A datagram that cannot be sent is no error: its receiver reports that it is missing. */
export const sendProbes: SendProbes = async (addresses, port) => {
  const socket = createSocket('udp4');
  try {
    await once(socket.bind(), 'listening');
    await Promise.all(
      addresses.map((address) => new Promise((done) => socket.send(PROBE, port, address, done))),
    );
  } finally {
    socket.close();
  }
};

/** Returns the inner addresses from which packets have reached the overlay's port since the first call. */
export async function probeSenders(runNft: RunNft, port: number): Promise<ReadonlySet<string>> {
  const listing = await runNft(['list', 'set', ...TABLE.split(' '), 'senders'], '').catch(() => null);
  if (listing !== null) return new Set(listing.match(/[\d.]+/g)?.filter(isInnerAddress));
  const table = [
    `table ${TABLE} {`,
    'set senders { type ipv4_addr; flags dynamic; size 65536; }',
    `chain input { type filter hook input priority ${LAST_PRIORITY}; policy accept;`,
    `udp dport ${port} iifname "${ENCRYPTED_LINK_PREFIX}*" add @senders { ip saddr }`,
    '}',
    '}',
  ];
  await runNft(['-f', '-'], `${PROBE_TABLE_REMOVAL}${table.join('\n')}\n`);
  return new Set();
}

/** Commands for nft that succeed whether or not the table exists. */
export const PROBE_TABLE_REMOVAL = `add table ${TABLE}\ndelete table ${TABLE}\n`;
