import { INNER_SUBNET } from '../../../../lib/network/node-encryption.ts';
import { FIRST_MIRROR_PORT, LAST_MIRROR_PORT } from '../../../../lib/services/replicated-volumes.ts';
import { OVERLAY_LINK, TASK_LINK_PREFIX } from '../../core/names.ts';
import type { NodeFacts } from '../../core/node-plan.ts';
import { ENCRYPTED_LINK_PREFIX } from './encryption-names.ts';
import type { EncryptionView } from './encryption-view.ts';

/** A separate table, so that its rules drop packets whatever the mesh accepts. */
const TABLE = 'inet skep_encryption';
const TASKS = `"${TASK_LINK_PREFIX}*"`;
const ENCRYPTED = `"${ENCRYPTED_LINK_PREFIX}*"`;

/** Matches all links except tasks, WireGuard and loopback, one by one: nft before 1.0.3 has no `*` in sets. */
const otherLinks = (side: 'iifname' | 'oifname'): string =>
  [TASKS, ENCRYPTED, '"lo"'].map((link) => `${side} != ${link}`).join(' ');

type Rules = Readonly<Record<'shorten' | 'input' | 'send', readonly string[]>>;

/** Limits the size of TCP segments, because a peer may not receive the ICMP message about the smaller MTU. */
const shorten = (link: string): string =>
  `oifname ${link} tcp flags & (syn | rst) == syn tcp option maxseg size set rt mtu`;

/** Returns the rules of a swarm that encrypts all traffic. The table of the mesh decides who may send VXLAN. */
function underlayRules(
  { stage, innerAddress }: TableView,
  { dataPathPort, transferPort = 0, dashboardPort = 0 }: TableFacts,
): Rules {
  if (innerAddress === null) return { shorten: [], input: [], send: [] };
  const fromNode = `iifname ${ENCRYPTED} ip saddr ${INNER_SUBNET} ip daddr ${innerAddress}`;
  const closesTransfers = stage === 'required' && transferPort !== 0;
  return {
    // Tasks that started earlier have links with a larger MTU.
    shorten: [shorten(`"${OVERLAY_LINK}"`)],
    input: [
      `udp dport ${dataPathPort} ${fromNode} accept`,
      `${fromNode} ct state established,related accept`,
      ...[transferPort, dashboardPort].flatMap((port) =>
        port === 0 ? [] : `tcp dport ${port} ${fromNode} accept`,
      ),
      `tcp dport ${FIRST_MIRROR_PORT}-${LAST_MIRROR_PORT} ${fromNode} accept`,
      // Transfers that began earlier may end; TLS protects them.
      ...(closesTransfers
        ? [`tcp dport ${transferPort} tcp flags & (syn | ack) == syn iifname != "lo" drop`]
        : []),
    ],
    send: ['saddr', 'daddr'].map(
      (side) => `ip ${side} ${INNER_SUBNET} oifname != ${ENCRYPTED} oifname != "lo" drop`,
    ),
  };
}

type TableView = Pick<EncryptionView, 'subnets' | 'subnets6' | 'stage' | 'innerAddress'>;
type TableFacts = Pick<NodeFacts, 'dataPathPort' | 'transferPort' | 'dashboardPort'>;

export function needsTable({ subnets, subnets6, innerAddress }: TableView): boolean {
  return subnets.length > 0 || subnets6.length > 0 || innerAddress !== null;
}

/**
 * Returns an nft transaction that keeps packets of encrypted networks on WireGuard devices: they neither leave nor
 * enter the node another way, and packets from WireGuard reach only tasks and the ports between nodes. If nothing is
 * encrypted, the table is removed. No rule drops what is *not* in a set, because a packet may see an empty set while a
 * transaction replaces the table.
 */
export function renderEncryptionTable(view: TableView, facts: TableFacts): string {
  const removal = `add table ${TABLE}\ndelete table ${TABLE}\n`;
  if (!needsTable(view)) return removal;
  const underlay = underlayRules(view, facts);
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
      shorten(ENCRYPTED),
      ...underlay.shorten,
    ],
    forward: [
      'type filter hook forward priority filter; policy accept;',
      `iifname ${ENCRYPTED} oifname != ${TASKS} drop`,
    ],
    input: [
      'type filter hook input priority filter; policy accept;',
      ...underlay.input,
      `iifname ${ENCRYPTED} meta l4proto != { icmp, ipv6-icmp } drop`,
    ],
    // Packets that the node itself sends also pass this chain.
    send: [
      'type filter hook postrouting priority filter; policy accept;',
      ...families.map(({ family, set }) => `${otherLinks('oifname')} ${family} daddr @${set} drop`),
      ...underlay.send,
    ],
  };
  const body = [
    ...sets,
    ...Object.entries(chains).flatMap(([name, rules]) => [`chain ${name} {`, ...rules, '}']),
  ];
  return `${removal}table ${TABLE} {\n${body.join('\n')}\n}\n`;
}
