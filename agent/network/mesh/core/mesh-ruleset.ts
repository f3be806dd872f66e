import { INNER_SUBNET } from '../../../../lib/network/node-encryption.ts';
import {
  DNS_PORT,
  fingerprint,
  GATEWAY_ADDRESS,
  LOCAL_POOL,
  OVERLAY_LINK,
  TASK_LINK_PREFIX,
} from '../../core/names.ts';
import { ENCRYPTED_LINK_PREFIX } from '../../encryption/core/encryption-names.ts';
import { FAMILY_SYNTAX, type FamilySyntax, type MeshFamily } from './mesh-family.ts';
import {
  ELEMENT_NAMES,
  type ElementName,
  emptyElements,
  type FamilyPlan,
  type MeshElements,
} from './mesh-plan.ts';
import { attemptsIn, HASH_SIZES, MAX_EXACT_SHARES, TABLE_SIZES } from './mesh-shares.ts';
import {
  foreignLoopbackRules,
  otherAddressRule,
  otherClientRule,
  revokedRules,
} from './private-port-rules.ts';

export const MESH_TABLE = 'skep';
/** A set whose only element is the revision of the table's rules. */
export const REVISION_SET = 'revision';
/** The chain that moves DNS queries to the port of the name server. */
export const QUERY_CHAIN = 'dns_in';

interface Declaration {
  readonly keyword: 'set' | 'map';
  readonly type: string;
}

function declarations(family: MeshFamily): Readonly<Record<ElementName, Declaration | null>> {
  const address = FAMILY_SYNTAX[family].addressType;
  const port = 'meta l4proto . th dport';
  const target = `${family} daddr . th dport`;
  return {
    counters: null,
    subnets: { keyword: 'set', type: `type ${address}; flags interval;` },
    internal_subnets: { keyword: 'set', type: `type ${address}; flags interval;` },
    ingress_subnets: { keyword: 'set', type: `type ${address}; flags interval;` },
    same_network: { keyword: 'set', type: `type ${address} . ${address}; flags interval;` },
    data_paths: { keyword: 'set', type: `type ${address};` },
    hairpin: { keyword: 'set', type: `type ${address} . ${address};` },
    turned_back: { keyword: 'set', type: `type ${address} . ${address};` },
    idle_vips: { keyword: 'set', type: `type ${address};` },
    idle_ports: { keyword: 'set', type: 'type inet_proto . inet_service;' },
    bound_ports: { keyword: 'set', type: 'type inet_proto . inet_service;' },
    port_addresses: { keyword: 'set', type: `type inet_proto . inet_service . ${address}; flags interval;` },
    screened_ports: { keyword: 'set', type: 'type inet_proto . inet_service;' },
    port_clients: { keyword: 'set', type: `type inet_proto . inet_service . ${address}; flags interval;` },
    cut_off_tasks: { keyword: 'set', type: `type ${address};` },
    public_targets: { keyword: 'set', type: `type ${address} . inet_proto . inet_service;` },
    entry_nodes: { keyword: 'map', type: 'type ether_addr : mark;' },
    vips: { keyword: 'map', type: `type ${address} : verdict;` },
    ports: { keyword: 'map', type: 'type inet_proto . inet_service : verdict;' },
    vip_backends: {
      keyword: 'map',
      type: `typeof ${family} daddr . ${BUCKET} : ${family} daddr;`,
    },
    port_backends: { keyword: 'map', type: `typeof ${port} . ${BUCKET} : ${target};` },
    vip_counters: { keyword: 'map', type: `type ${address} : counter;` },
    port_counters: { keyword: 'map', type: 'type inet_proto . inet_service : counter;' },
    local_ports: { keyword: 'map', type: `typeof ${port} : ${target};` },
    local_ports_at: { keyword: 'map', type: `typeof ${family} daddr . ${port} : ${target};` },
  };
}

/** Returns a hash of the table's rules and declarations, which shows whether the table in the kernel is outdated. */
export function meshRevision(plan: FamilyPlan): string {
  const text = JSON.stringify([[...meshChains(plan)], declarations(plan.family)]);
  return String(fingerprint(text) & 0xffff_ffffn);
}

export function haveSameRules(left: FamilyPlan, right: FamilyPlan): boolean {
  return left.router === right.router && left.dataPathPort === right.dataPathPort;
}

/** Returns nft commands that replace the family's table in one transaction, whether or not it exists. */
export function renderTable(plan: FamilyPlan): string {
  const table = `${plan.family} ${MESH_TABLE}`;
  const lines = [`add table ${table}`, `delete table ${table}`, `table ${table} {`];
  lines.push(`set ${REVISION_SET} { type mark; elements = { ${meshRevision(plan)} }; }`);
  const declared = declarations(plan.family);
  for (const name of ELEMENT_NAMES) {
    const declaration = declared[name];
    if (declaration !== null) lines.push(`${declaration.keyword} ${name} { ${declaration.type} }`);
  }
  for (const [name, chain] of meshChains(plan)) {
    lines.push(`chain ${name} { ${chain.hook === '' ? '' : `${chain.hook} policy accept;`}`);
    for (const rule of chain.rules) lines.push(`  ${rule}`);
    lines.push('}');
  }
  lines.push('}');
  const difference = elementDifference(emptyElements(), plan.elements);
  return `${lines.join('\n')}\n${renderDifference(plan.family, difference)}`;
}

/** Elements to add to a set or map, or to remove from it, in nft's notation. The values of sets are empty. */
export interface ElementChange {
  readonly name: ElementName;
  readonly elements: readonly { readonly key: string; readonly value: string }[];
}

/** The elements to remove, and the elements to add afterwards. */
export interface ElementDifference {
  readonly gone: readonly ElementChange[];
  readonly added: readonly ElementChange[];
}

/** An element with a new value is removed and added, because nft cannot replace elements. */
export function elementDifference(before: MeshElements, after: MeshElements): ElementDifference {
  const missingFrom = (left: MeshElements, right: MeshElements): readonly ElementChange[] =>
    ELEMENT_NAMES.flatMap((name) => {
      const elements: { readonly key: string; readonly value: string }[] = [];
      for (const [key, value] of left[name]) {
        if (right[name].get(key) !== value) elements.push({ key, value });
      }
      return elements.length === 0 ? [] : [{ name, elements }];
    });
  return { gone: missingFrom(before, after).toReversed(), added: missingFrom(after, before) };
}

export function differenceSize({ gone, added }: ElementDifference): number {
  return [...gone, ...added].reduce((sum, { elements }) => sum + elements.length, 0);
}

/** Returns nft commands that apply a difference in one transaction; empty when there is none. */
export function renderDifference(family: MeshFamily, { gone, added }: ElementDifference): string {
  const lines = (verb: string, changes: readonly ElementChange[]) =>
    changes.map(({ name, elements }) => {
      if (name === 'counters')
        return elements.map((counter) => renderCounter(verb, family, counter)).join('');
      const list = elements.map(({ key, value }) => (value === '' ? key : `${key} : ${value}`));
      return `${verb} element ${family} ${MESH_TABLE} ${name} { ${list.join(', ')} }\n`;
    });
  return [...lines('delete', gone), ...lines('add', added)].join('');
}

/** Returns the nft command that adds or deletes a counter. `value` is its initial count; empty = 0. */
function renderCounter(
  verb: string,
  family: MeshFamily,
  { key, value }: { readonly key: string; readonly value: string },
): string {
  const start = value === '' ? '' : ` { packets ${value} bytes 0 }`;
  return `${verb} counter ${family} ${MESH_TABLE} ${key}${start}\n`;
}

/** Returns nft commands that remove the family's table, whether or not it exists. */
export function renderRemoval(family: MeshFamily): string {
  return `add table ${family} ${MESH_TABLE}\ndelete table ${family} ${MESH_TABLE}\n`;
}

/**
 * The packet field that holds the chosen bucket until the task's address is looked up, because nft before 1.0.3 cannot
 * use a random number as a map key. The priority affects only the queueing of the connection's first packet. The packet
 * mark is not an option, because users may need it.
 */
const BUCKET = 'meta priority';

/** The priority of a forwarded packet that this table has checked, for the guard (guard-codec.ts). */
export const CHECKED_PRIORITY = 0x534b_4550;

const TASK_LINKS = `"${TASK_LINK_PREFIX}*"`;
const OVERLAY = `"${OVERLAY_LINK}"`;
/** A list of patterns, because nft before 1.0.3 has no `*` in sets. */
const SKEP_LINKS = [TASK_LINKS, OVERLAY];
/** All nodes use the same seed, so that a client reaches the same task through any of them. */
const HASH_SEED = '0x534b4550';

/** The conntrack zone (16 bits): the end of the sender's MAC address, which identifies the forwarding node. */
const SENDER_ZONE = '@ll,80,16';

/** A chain with one rule per line. `hook` is empty for chains that are reached only by a jump. */
interface Chain {
  readonly hook: string;
  readonly rules: readonly string[];
}

type Chains = readonly (readonly [string, Chain])[];

/**
 * Returns the chains of the ruleset. A packet passes them in this order: raw (spoofed addresses, foreign VXLAN packets)
 * → mangle (the node that it came in through) → nat (VIPs and published ports) → filter → nat of the source. Rules for
 * all packets compare a header field first, because comparing device names with `*` is slower.
 */
export function meshChains(plan: FamilyPlan): ReadonlyMap<string, Chain> {
  const { family } = plan;
  return new Map([
    ...rawChains(plan),
    ...markChains(family),
    ...revocationChains(family),
    ...translationChains(plan),
    ...balancingChains(family),
    ...filterChains(family, FAMILY_SYNTAX[family]),
    ...inputChains(plan),
    ...nameServerChains(plan),
  ]);
}

function rawChains({ family, dataPathPort, usesSingleZone }: FamilyPlan): Chains {
  const { gateway } = FAMILY_SYNTAX[family];
  // The rules for the VXLAN port are needed only in a swarm, and only for IPv4, over which nodes send to each other.
  const inOverlay = family === 'ip' && dataPathPort !== 0;
  const untracked = inOverlay ? [`udp dport ${dataPathPort} notrack`] : [];
  // A task may only send from addresses that are routed to its link. IPv6 packets with link-local or no source address
  // are allowed, because they are never forwarded.
  const forwardable = family === 'ip' ? '' : 'ip6 saddr != { ::, fe80::/10 } ';
  // A task that sent router advertisements could become the node's default gateway (CVE-2020-13401).
  const routerRule = `iifname ${TASK_LINKS} icmpv6 type { nd-router-solicit, nd-router-advert, nd-redirect } drop`;
  const rules = [
    ...(family === 'ip' ? [] : [routerRule]),
    `iifname ${TASK_LINKS} ${forwardable}fib saddr . iif oif missing drop`,
    // These links have `route_localnet` for published ports, so the kernel would accept packets to 127.0.0.0/8.
    ...(family === 'ip'
      ? [`ip daddr 127.0.0.0/8 iifname ${TASK_LINKS} drop`, `ip daddr 127.0.0.0/8 iifname ${OVERLAY} drop`]
      : []),
    // Only tasks may use the address of their gateway and DNS server.
    `${family} daddr ${gateway} iifname != ${TASK_LINKS} iifname != "lo" drop`,
    ...(inOverlay
      ? [
          // Only WireGuard proves that a packet with an inner address is from a node.
          ...['saddr', 'daddr'].map(
            (side) =>
              `ip ${side} ${INNER_SUBNET} iifname != "${ENCRYPTED_LINK_PREFIX}*" iifname != "lo" drop`,
          ),
          `udp dport ${dataPathPort} ip saddr != @data_paths iifname != "lo" drop`,
          ...untracked,
        ]
      : []),
    // A client outside may use the same port for connections to two nodes, which then forward both to the same task. A
    // zone for each forwarding node tells them apart, and translation gives the later connection another port.
    ...(usesSingleZone === true
      ? []
      : [`iifname ${OVERLAY} ${family} saddr != @subnets ct original zone set ${SENDER_ZONE}`]),
  ];
  return [
    ['raw_in', { hook: 'type filter hook prerouting priority raw;', rules }],
    ['raw_out', { hook: 'type filter hook output priority raw;', rules: untracked }],
  ];
}

function markChains(family: MeshFamily): Chains {
  return [
    [
      'mark_in',
      {
        // Just after `mangle`, where Tailscale replaces the packet's mark with a part of the connection's.
        hook: 'type filter hook prerouting priority -149;',
        rules: [
          // Mark the connection with the node that it came through, so that replies return the same way. Every packet
          // sets the mark, because the same addresses and ports may later arrive through another node.
          `iifname ${OVERLAY} ct direction original ct mark set ether saddr map @entry_nodes`,
          `ct direction reply ct mark != 0 iifname ${TASK_LINKS} meta mark set ct mark`,
          `ct state new iifname ${TASK_LINKS} ${family} saddr . ${family} daddr @same_network ${family} daddr @idle_vips goto refuse`,
        ],
      },
    ],
    [
      'mark_out',
      {
        hook: 'type filter hook postrouting priority mangle;',
        // The mark has chosen the next hop. It must not affect the enclosing VXLAN packet.
        rules: [`meta mark != 0 oifname ${OVERLAY} meta mark set 0`],
      },
    ],
  ];
}

/** These chains see a client's packets before their translation, and the replies after it. */
function revocationChains(family: MeshFamily): Chains {
  const [requests, replies] = [revokedRules(family, 'original'), revokedRules(family, 'reply')];
  return [
    ['revoke_in', { hook: 'type filter hook prerouting priority -110;', rules: requests }],
    ['revoke_local', { hook: 'type filter hook output priority -110;', rules: requests }],
    ['revoke_reply_out', { hook: 'type filter hook postrouting priority 110;', rules: replies }],
    ['revoke_reply_local', { hook: 'type filter hook input priority 110;', rules: replies }],
  ];
}

/** Only the first packet of a connection passes these chains. */
function translationChains({ family, router }: FamilyPlan): Chains {
  const { gateway, loopback, nodeAddresses, localAddresses } = FAMILY_SYNTAX[family];
  const reachable = `${family} daddr != ${nodeAddresses}`;
  const local = `${reachable} fib daddr type local`;
  const translating = `meta l4proto { tcp, udp, sctp } dnat ${family} to`;
  const port = 'meta l4proto . th dport';
  const published = [
    // Ports of the node's own containers have priority, so that a container keeps its port when a service publishes the
    // same one.
    `${reachable} ${translating} ${family} daddr . ${port} map @local_ports_at`,
    `${local} ${translating} ${port} map @local_ports`,
    otherAddressRule(family),
    otherClientRule(family, local),
    `${local} ${port} vmap @ports`,
  ];
  const inbound = [
    `iifname ${OVERLAY} return`,
    `iifname ${TASK_LINKS} ${family} saddr . ${family} daddr @same_network ${family} daddr vmap @vips`,
    ...foreignLoopbackRules(family),
    ...published,
  ];
  const outbound = [
    // A task would ignore packets from its own address.
    `${family} saddr . ${family} daddr @hairpin snat to ${gateway}`,
    `oifname ${TASK_LINKS} ${family} saddr ${loopback} snat to ${gateway}`,
    // These source addresses are only valid on this node, so replace them with the node's overlay address.
    ...(router === null
      ? []
      : [`oifname ${OVERLAY} ${family} saddr { ${loopback}, ${localAddresses} } snat to ${router}`]),
    // Another node may connect through this node to one of its own tasks. The task would ignore packets with the
    // address of its node.
    ...(router === null || family === 'ip6'
      ? []
      : [`oifname ${OVERLAY} ip saddr . rt ip nexthop @turned_back snat to ${router}`]),
    ...[...SKEP_LINKS, '"lo"'].map((link) => `oifname ${link} return`),
    `${family} saddr @subnets ${family} daddr != @subnets masquerade`,
    ...(family === 'ip' ? [`ip saddr ${LOCAL_POOL} masquerade`] : []),
  ];
  return [
    ['translate_in', { hook: 'type nat hook prerouting priority dstnat;', rules: inbound }],
    ['translate_local', { hook: 'type nat hook output priority -100;', rules: published }],
    ['translate_out', { hook: 'type nat hook postrouting priority srcnat;', rules: outbound }],
  ];
}

/**
 * Returns a chain for each table size. The chain counts the connection, chooses a bucket, and translates to the
 * bucket's address. Only the first packet of a connection to a service passes these chains, so counting is cheap.
 *
 * A packet does not see the maps of one moment: a table can shrink after its chain was chosen. A connection whose bucket
 * is gone takes the first one, which exists as long as the service has a task.
 */
function balancingChains(family: MeshFamily): Chains {
  const countVip = `counter name ${family} daddr map @vip_counters`;
  const countPort = 'counter name meta l4proto . th dport map @port_counters';
  const toVip = `dnat to ${family} daddr . ${BUCKET} map @vip_backends`;
  const toPort = `meta l4proto { tcp, udp, sctp } dnat ${family} to meta l4proto . th dport . ${BUCKET} map @port_backends`;
  const portChain = (choices: readonly string[]): Chain => ({
    hook: '',
    rules: [countPort, ...choices.map((choice) => `${choice} ${toPort}`), 'goto port_first'],
  });
  const sizes = [...Array.from({ length: MAX_EXACT_SHARES }, (_, index) => index + 1), ...TABLE_SIZES];
  const spreading = sizes.flatMap((size): Chains => {
    const choices = attemptsIn(size).map((buckets) => `${BUCKET} set numgen random mod ${buckets}`);
    const toTask = choices.map((choice) => `${choice} ${toVip}`);
    return [
      [`vip_${size}`, { hook: '', rules: [countVip, ...toTask, 'goto vip_first'] }],
      [`port_${size}`, portChain(choices)],
    ];
  });
  const hashing = HASH_SIZES.map((size): Chains[number] => {
    const chooseBucket = `${BUCKET} set jhash ${family} saddr mod ${size} seed ${HASH_SEED}`;
    return [`port_hash_${size}`, portChain([chooseBucket])];
  });
  return [
    ['vip_first', { hook: '', rules: [`${BUCKET} set 0 ${toVip}`] }],
    ['port_first', { hook: '', rules: [`${BUCKET} set 0 ${toPort}`] }],
    ...spreading,
    ...hashing,
  ];
}

/** Returns the chains that decide which addresses may communicate. */
function filterChains(family: MeshFamily, { icmp }: FamilySyntax): Chains {
  const checked = [CHECKED_PRIORITY >>> 16, CHECKED_PRIORITY & 0xffff]
    .map((half) => half.toString(16))
    .join(':');
  const prohibit = `reject with ${icmp} type admin-prohibited`;
  const refuse = ['meta l4proto tcp reject with tcp reset', `reject with ${icmp} type port-unreachable`];
  const overlay = [
    ...[...SKEP_LINKS, `"${ENCRYPTED_LINK_PREFIX}*"`].map(
      (link) => `oifname ${link} meta priority set ${checked}`,
    ),
    // VIPs are translated only for members of their network, and published ports for everybody.
    'ct status dnat accept',
    // The sending node has already checked the packet.
    `iifname ${OVERLAY} oifname ${TASK_LINKS} accept`,
    `iifname ${OVERLAY} drop`,
    `${family} saddr @cut_off_tasks ${prohibit}`,
    `${family} saddr @ingress_subnets ${family} daddr . meta l4proto . th dport @public_targets accept`,
    `${family} daddr @ingress_subnets ${prohibit}`,
    `${family} saddr . ${family} daddr @same_network accept`,
    ...SKEP_LINKS.map((link) => `oifname ${link} ${prohibit}`),
    `${family} daddr @subnets ${prohibit}`,
    `${family} saddr @internal_subnets ${prohibit}`,
  ];
  const forward = [
    'ct state established,related accept',
    ...SKEP_LINKS.flatMap((link) => [
      `iifname ${link} goto overlay_forward`,
      `oifname ${link} goto overlay_forward`,
    ]),
  ];
  return [
    ['refuse', { hook: '', rules: refuse }],
    ['overlay_forward', { hook: '', rules: overlay }],
    ['forward', { hook: 'type filter hook forward priority filter;', rules: forward }],
  ];
}

/**
 * Moves queries to the port of the name server after all filters, and moves the answers back before them. Firewalls and
 * connection tracking therefore only see port 53.
 */
function nameServerChains({ family, nameServerPort: port = DNS_PORT }: FamilyPlan): Chains {
  if (family !== 'ip' || port === DNS_PORT) return [];
  const move = (side: 's' | 'd', from: number, to: number) =>
    ['udp', 'tcp'].map(
      (protocol) =>
        `ip ${side}addr ${GATEWAY_ADDRESS} ${protocol} ${side}port ${from} ${protocol} ${side}port set ${to}`,
    );
  return [
    [QUERY_CHAIN, { hook: 'type filter hook input priority 1000;', rules: move('d', DNS_PORT, port) }],
    ['dns_out', { hook: 'type filter hook output priority -350;', rules: move('s', port, DNS_PORT) }],
  ];
}

function inputChains({ family, router }: FamilyPlan): Chains {
  const { icmp, nodeAddresses } = FAMILY_SYNTAX[family];
  const input = [
    // VXLAN packets are untracked, and were checked in `raw_in`.
    'ct state established,related,untracked accept',
    `iifname ${TASK_LINKS} ${family} daddr ${nodeAddresses} goto gateway_in`,
    // Tasks cannot reach the node at its overlay address, and tasks on internal networks cannot reach it at all.
    ...(router === null ? [] : [`iifname ${TASK_LINKS} ${family} daddr ${router} goto refuse`]),
    `iifname ${TASK_LINKS} ${family} saddr @internal_subnets goto refuse`,
    `iifname ${TASK_LINKS} ${family} saddr @cut_off_tasks goto refuse`,
    `iifname ${OVERLAY} meta l4proto != ${icmp} drop`,
    otherAddressRule(family),
    'meta l4proto . th dport @idle_ports fib daddr type local goto refuse',
  ];
  const gatewayIn = [
    `meta l4proto ${icmp} accept`,
    `meta l4proto { tcp, udp } th dport ${DNS_PORT} accept`,
    'goto refuse',
  ];
  return [
    ['gateway_in', { hook: '', rules: gatewayIn }],
    ['input', { hook: 'type filter hook input priority filter;', rules: input }],
  ];
}
