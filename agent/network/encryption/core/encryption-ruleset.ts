import { OVERLAY_LINK, TASK_LINK_PREFIX } from '../../core/names.ts';
import { ENCRYPTED_LINK_PREFIX } from './encryption-names.ts';
import type { EncryptionView } from './encryption-view.ts';

/** A separate table with rules that only drop, so that they apply whatever the mesh accepts. */
const TABLE = 'inet skep_encryption';
const TASKS = `"${TASK_LINK_PREFIX}*"`;
const ENCRYPTED = `"${ENCRYPTED_LINK_PREFIX}*"`;

/** Matches all links except tasks, WireGuard and loopback, one by one: nft before 1.0.3 has no `*` in sets. */
const otherLinks = (side: 'iifname' | 'oifname'): string =>
  [TASKS, ENCRYPTED, '"lo"'].map((link) => `${side} != ${link}`).join(' ');

/**
 * Returns an nft transaction that keeps packets of encrypted networks on WireGuard devices: they neither leave nor
 * enter the node another way, and packets from WireGuard reach only tasks. Without encrypted networks the table is
 * removed. No rule drops what is *not* in a set, because a packet may see an empty set while a transaction replaces the
 * table.
 */
export function renderEncryptionTable(view: Pick<EncryptionView, 'subnets' | 'subnets6'>): string {
  const removal = `add table ${TABLE}\ndelete table ${TABLE}\n`;
  if (view.subnets.length === 0 && view.subnets6.length === 0) return removal;
  const families = [
    { family: 'ip', set: 'subnets', type: 'ipv4_addr', blocks: view.subnets },
    { family: 'ip6', set: 'subnets6', type: 'ipv6_addr', blocks: view.subnets6 },
  ];
  const sets = families.map(({ set, type, blocks }) => {
    const elements = blocks.length === 0 ? '' : ` elements = { ${blocks.join(', ')} }`;
    return `set ${set} { type ${type}; flags interval; auto-merge;${elements} }`;
  });
  const chains: Readonly<Record<string, readonly string[]>> = {
    raw_in: [
      'type filter hook prerouting priority raw; policy accept;',
      ...families.flatMap(({ family, set }) => [
        // Drops unencrypted packets from other nodes and from hosts outside the cluster.
        `${otherLinks('iifname')} ${family} saddr @${set} drop`,
        `iifname "${OVERLAY_LINK}" ${family} daddr @${set} drop`,
      ]),
    ],
    shorten: [
      'type filter hook forward priority mangle; policy accept;',
      // Limits the size of TCP segments, because a peer may not receive the ICMP message about the smaller MTU.
      `oifname ${ENCRYPTED} tcp flags & (syn | rst) == syn tcp option maxseg size set rt mtu`,
    ],
    forward: [
      'type filter hook forward priority filter; policy accept;',
      `iifname ${ENCRYPTED} oifname != ${TASKS} drop`,
    ],
    input: [
      'type filter hook input priority filter; policy accept;',
      `iifname ${ENCRYPTED} meta l4proto != { icmp, ipv6-icmp } drop`,
    ],
    // Packets that the node itself sends also pass this chain.
    send: [
      'type filter hook postrouting priority filter; policy accept;',
      ...families.map(({ family, set }) => `${otherLinks('oifname')} ${family} daddr @${set} drop`),
    ],
  };
  const body = [
    ...sets,
    ...Object.entries(chains).flatMap(([name, rules]) => [`chain ${name} {`, ...rules, '}']),
  ];
  return `${removal}table ${TABLE} {\n${body.join('\n')}\n}\n`;
}
