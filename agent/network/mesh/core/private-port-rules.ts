import { FAMILY_SYNTAX, type MeshFamily } from './mesh-family.ts';

/*
 * The rules for ports with host addresses or allowed clients. They are in the transaction that translates the port, so
 * that a port never exists without them. They compare header fields instead of `ct original proto-dst`, which nft can
 * only concatenate in a separate rule for each protocol.
 */

interface Fields {
  readonly port: 'dport' | 'sport';
  readonly node: 'daddr' | 'saddr';
  readonly client: 'saddr' | 'daddr';
}

/** The fields of a client's packet before translation, and those of a reply after it. */
const FIELDS: Readonly<Record<'original' | 'reply', Fields>> = {
  original: { port: 'dport', node: 'daddr', client: 'saddr' },
  reply: { port: 'sport', node: 'saddr', client: 'daddr' },
};

/** Returns the matches for packets of a private port that are at another address, or of another client. */
function mismatches(family: MeshFamily, { port, node, client }: Fields) {
  const key = `meta l4proto . th ${port}`;
  // With `meta l4proto` in the key of a set of ranges, nft 1.0.6 writes a rule that newer kernels refuse. An IPv6 packet
  // with extension headers is in none of these ranges, so it does not reach the task.
  const inRanges = `${family === 'ip' ? 'ip protocol' : 'ip6 nexthdr'} . th ${port}`;
  return {
    address: `${key} @bound_ports ${inRanges} . ${family} ${node} != @port_addresses`,
    client: `${key} @screened_ports ${inRanges} . ${family} ${client} != @port_clients`,
  };
}

/** Returns the rule that leaves a port number to the node's own programs on addresses that the port does not have. */
export function otherAddressRule(family: MeshFamily): string {
  return `${mismatches(family, FIELDS.original).address} return`;
}

/** Returns the rule that refuses a new client. Without translation, it would reach a program of the node. */
export function otherClientRule(family: MeshFamily, isLocal: string): string {
  return `${mismatches(family, FIELDS.original).client} ${isLocal} goto refuse`;
}

/** Returns the rules that keep packets of other machines and of tasks from being translated as the node's own. */
export function foreignLoopbackRules(family: MeshFamily): readonly string[] {
  return ['daddr', 'saddr'].map((side) => `${family} ${side} ${FAMILY_SYNTAX[family].loopback} return`);
}

/**
 * Returns the rules that end open connections which a port no longer allows. The entry of the connection stays in the
 * kernel: without it, the task's next packet would start a connection to the client, which the client could then use.
 */
export function revokedRules(family: MeshFamily, direction: 'original' | 'reply'): readonly string[] {
  const isOfService = `ct direction ${direction} ct status dnat ct reply ${family} saddr @ingress_subnets`;
  const verdict = direction === 'original' ? 'goto refuse' : 'drop';
  const rules = Object.values(mismatches(family, FIELDS[direction])).map(
    (mismatch) => `${mismatch} ${isOfService} ${verdict}`,
  );
  // The reset with which `refuse` answers is a reply too.
  return direction === 'original' ? rules : ['tcp flags & rst == rst return', ...rules];
}
