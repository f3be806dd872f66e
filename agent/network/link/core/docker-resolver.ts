/*
 * Many configurations contain the address of Docker's name server. A table in the container's own network namespace
 * passes their queries to the node:
 *
 *     ip daddr 127.0.0.11 meta l4proto { tcp, udp } th dport 53 dnat to 169.254.1.1
 *
 * A route gives the queries the container's address as their source. So no packet on the link has a loopback address,
 * and the container does not need `route_localnet`, which would let its link reach what listens on 127.0.0.1.
 */
import { EEXIST } from '../../../../lib/errno.ts';
import type { NetlinkMessage } from '../../../../lib/network/netlink-message.ts';
import { AF_INET, hostBlock, ipv4Bytes } from '../../core/address.ts';
import { type KernelRoute, PLAIN_ROUTE } from '../../core/kernel-state.ts';
import {
  DNS_PORT,
  DOCKER_RESOLVER_ADDRESS,
  GATEWAY_ADDRESS,
  LOCAL_TABLE,
  LOOPBACK_INDEX,
} from '../../core/names.ts';
import {
  compare,
  expression,
  load,
  OPERATOR,
  REGISTER,
  tableCreation,
  transaction,
  value,
} from '../../mesh/core/rule-codec.ts';
import { type Attribute, NETLINK_NETFILTER } from '../../netlink/core/netlink-attributes.ts';

const TABLE = { family: AF_INET, name: 'skep_dns' };

// Numbers from linux/netfilter.h and linux/netfilter/nf_tables.h.
const HOOK_OUTPUT = 3;
/** Before the container's own rules for destination NAT, which have -100. */
const CHAIN_PRIORITY = -101;
const META_PROTOCOL = 16;
const DESTINATION_NAT = 1;
const PROTOCOLS = { tcp: 6, udp: 17 } as const;
/** The header, offset and length of a field. */
const DESTINATION_ADDRESS = [1, 16, 4] as const;
const DESTINATION_PORT = [2, 2, 2] as const;

function translation(protocol: number): readonly Attribute[] {
  return [
    expression('payload', REGISTER.first, ...DESTINATION_ADDRESS),
    compare(OPERATOR.equal, ipv4Bytes(DOCKER_RESOLVER_ADDRESS)),
    load('meta', META_PROTOCOL),
    compare(OPERATOR.equal, Uint8Array.of(protocol)),
    expression('payload', REGISTER.first, ...DESTINATION_PORT),
    compare(OPERATOR.equal, Uint8Array.of(0, DNS_PORT)),
    expression('immediate', REGISTER.first, value(ipv4Bytes(GATEWAY_ADDRESS))),
    expression('nat', DESTINATION_NAT, AF_INET, REGISTER.first),
  ];
}

/** Creates the table in a container. Succeeds when it exists. */
export const RESOLVER_TABLE: NetlinkMessage = {
  protocol: NETLINK_NETFILTER,
  bytes: transaction(
    tableCreation(TABLE, 0, {
      name: 'output',
      type: 'nat',
      hook: HOOK_OUTPUT,
      priority: CHAIN_PRIORITY,
      rules: Object.values(PROTOCOLS).map(translation),
    }),
  ),
  namespaceOffset: null,
  tolerated: [EEXIST],
  description: `create table ${TABLE.name}`,
};

/** `source` is the address from which the container sends its other queries. */
export function resolverRoute(source: string): KernelRoute {
  const destination = hostBlock(DOCKER_RESOLVER_ADDRESS);
  return {
    ...PLAIN_ROUTE,
    table: LOCAL_TABLE,
    destination,
    type: 'local',
    linkIndex: LOOPBACK_INDEX,
    source,
  };
}
