import { DEFAULT_CLUSTER_SPEC, HOST_NETWORK_NAME, INGRESS_NETWORK_NAME } from '../../lib/defaults.ts';
import { newObject } from '../../lib/domain/new-object.ts';
import type { Network } from '../../lib/domain/objects.ts';
import { invalidArgument } from '../../lib/errors.ts';
import { type AddressBlock, blocksOverlap, formatBlock, parseBlock } from '../../lib/network/ip-address.ts';
import type { DecisionContext } from '../store/store.ts';
import { chooseRange, parseBlocks } from './free-ranges.ts';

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

/** The two subnets that a swarm takes at its start. */
export interface InitialRanges {
  readonly routers: string;
  readonly ingress: string;
  /** False if the pools leave no room beside the routes of the first node. */
  readonly areFree: boolean;
}

/** Returns two /16 of the pools, or two quarters of a small pool, that the first node does not need. */
export function initialRanges(pools: readonly string[], hostRoutes: readonly string[] = []): InitialRanges {
  const length = largePrefixLength(firstPool(pools));
  const blocks = parseBlocks(pools);
  for (const routes of [parseBlocks(hostRoutes), []]) {
    const routers = chooseRange(blocks, length, [], routes);
    const ingress = routers && chooseRange(blocks, length, [routers], routes);
    if (routers === undefined || ingress === undefined) continue;
    const areFree = !parseBlocks(hostRoutes).some(
      (route) => blocksOverlap(route, routers) || blocksOverlap(route, ingress),
    );
    return { routers: formatBlock(routers), ingress: formatBlock(ingress), areFree };
  }
  throw invalidArgument(`the address pool ${pools[0]} is too small`, { help: 'for example: 10.0.0.0/8' });
}

/**
 * Returns the two networks of a new cluster. `ingress` has IPv6 if the cluster has an IPv6 pool. Tasks on `host` use the
 * network of their node.
 */
export function initialNetworks(
  context: DecisionContext,
  subnet = initialRanges(DEFAULT_CLUSTER_SPEC.defaultAddressPools).ingress,
  pool6?: string,
): readonly Network[] {
  const common = { labels: {}, internal: false, attachable: false };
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
