import { DEFAULT_CLUSTER_SPEC, HOST_NETWORK_NAME, INGRESS_NETWORK_NAME } from '../../lib/defaults.ts';
import { newObject } from '../../lib/domain/new-object.ts';
import type { Network } from '../../lib/domain/objects.ts';
import { invalidArgument } from '../../lib/errors.ts';
import {
  type AddressBlock,
  blockContaining,
  blockLast,
  formatBlock,
  parseBlock,
} from '../../lib/network/ip-address.ts';
import type { DecisionContext } from '../store/store.ts';

/** The prefix length of the ingress network and of the router subnet, if the pool is large enough. */
const LARGE_PREFIX_LENGTH = 16;
/** In a small pool, the ingress network and the router subnet each get a quarter, leaving half for other networks. */
const QUARTER_BITS = 2;

function firstPool(pools: readonly string[]): AddressBlock {
  const block = parseBlock(pools[0] ?? '');
  if (block === undefined) {
    throw invalidArgument(`invalid address pool "${pools[0] ?? ''}": it must be a subnet`, {
      help: 'for example: 10.0.0.0/8',
    });
  }
  return block;
}

function largePrefixLength(pool: AddressBlock): number {
  return Math.max(LARGE_PREFIX_LENGTH, pool.prefixLength + QUARTER_BITS);
}

/**
 * Returns the subnet for the router addresses of nodes: the last /16 of the first pool, or the last quarter of a small
 * pool.
 */
export function routerSubnetFor(pools: readonly string[]): string {
  const pool = firstPool(pools);
  return formatBlock(blockContaining(blockLast(pool), largePrefixLength(pool)));
}

/**
 * Returns the two networks of a new cluster. `ingress` gets the first /16 of the first pool, and IPv6 if the cluster
 * has an IPv6 pool. Tasks on `host` use the network of their node.
 */
export function initialNetworks(
  context: DecisionContext,
  pools: readonly string[] = DEFAULT_CLUSTER_SPEC.defaultAddressPools,
  pool6?: string,
): readonly Network[] {
  const pool = firstPool(pools);
  const common = { labels: {}, internal: false, attachable: false };
  const subnet = formatBlock(blockContaining(pool.first, largePrefixLength(pool)));
  return [
    {
      kind: 'network',
      ...newObject(context),
      spec: {
        ...common,
        name: INGRESS_NETWORK_NAME,
        driver: 'overlay',
        subnet,
        ingress: true,
        ...(pool6 === undefined ? {} : { ipv6: true }),
      },
      subnet: '',
    },
    {
      kind: 'network',
      ...newObject(context),
      spec: { ...common, name: HOST_NETWORK_NAME, driver: 'host', ingress: false },
      subnet: '',
    },
  ];
}
