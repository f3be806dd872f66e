import { hasReached, isTerminal, isWanted, type Network, type Task } from '../../lib/domain/objects.ts';
import { shortList } from '../../lib/lists.ts';
import {
  type AddressBlock,
  blockContains,
  blocksOverlap,
  formatBlock,
  parseAddress,
  parseBlock,
} from '../../lib/network/ip-address.ts';
import type { StoreView } from '../store/store.ts';
import { type AllocationPass, putNetwork } from './allocation-pass.ts';
import { chooseRange, parseBlocks } from './free-ranges.ts';
import { takeSubnet } from './subnets.ts';

/** If no range of the present size is free, the ingress network takes a smaller one, down to this length. */
const LONGEST_PREFIX = 24;

/**
 * Moves the ingress network away from addresses that nodes need, as when a node joins from a network in its range. No
 * user refers to its addresses. New tasks get the new subnet, and the old one stays until its last task has ended. Must
 * run before addresses are assigned.
 */
export function keepIngressClear(pass: AllocationPass, routes: readonly AddressBlock[]): void {
  const ingress = [...pass.networks.values()].find(({ spec }) => spec.ingress);
  if (ingress === undefined) return;
  const isNeeded = (subnet: string): boolean =>
    parseBlocks([subnet]).some((block) => routes.some((route) => blocksOverlap(route, block)));
  const moved = isNeeded(ingress.subnet) ? withAnotherSubnet(pass, ingress, routes) : ingress;
  const { moreSubnets = [] } = moved;
  const kept = moreSubnets.filter(
    (subnet) => !isNeeded(subnet) || tasksIn(pass.view, ingress, subnet).length > 0,
  );
  if (moved !== ingress || kept.length < moreSubnets.length)
    putNetwork(pass, { ...moved, moreSubnets: kept });
}

function withAnotherSubnet(pass: AllocationPass, network: Network, routes: readonly AddressBlock[]): Network {
  const { spec, subnet, moreSubnets = [] } = network;
  // These settings only make sense in the subnet that the user chose.
  const isTailored =
    (spec.gateway ?? spec.ipRange) !== undefined || Object.keys(spec.auxAddresses ?? {}).length > 0;
  if (isTailored) return network;
  const pools = parseBlocks(pass.cluster.spec.defaultAddressPools);
  const requested = parseBlocks([...pass.networks.values()].map(({ spec }) => spec.subnet ?? ''));
  const used = [...pass.subnets().used.map(({ block }) => block), ...requested];
  const present = parseBlock(subnet)?.prefixLength ?? LONGEST_PREFIX;
  for (let length = present; length <= Math.max(present, LONGEST_PREFIX); length++) {
    const block = chooseRange(pools, length, used, routes);
    if (block === undefined) continue;
    const next = formatBlock(block);
    takeSubnet(pass.subnets(), next, `network ${spec.name}`);
    const nextSpec = spec.subnet === undefined ? spec : { ...spec, subnet: next };
    return { ...network, spec: nextSpec, subnet: next, moreSubnets: [...moreSubnets, subnet] };
  }
  return network;
}

/** Returns the tasks that use an address of the subnet, or will. */
function tasksIn(view: StoreView, { id }: Network, subnet: string): readonly Task[] {
  const block = parseBlock(subnet);
  if (block === undefined) return [];
  return [...view.tasksOfNetwork(id)].filter((task) => {
    const { state } = task.status;
    if (isTerminal(state) || !(isWanted(task) || hasReached(state, 'ASSIGNED'))) return false;
    return task.attachments.some(({ address }) => blockContains(block, parseAddress(address) ?? 0));
  });
}

/** Returns how to end the overlap of a subnet of the ingress network with the addresses of nodes. */
export function ingressAdvice(view: StoreView, ingress: Network, subnet: string): string {
  if (ingress.moreSubnets?.includes(subnet) !== true) {
    const { name } = ingress.spec;
    return `remove all ports and domains of services, then run skep network rm ${name} and skep network create --ingress --subnet SUBNET ${name}`;
  }
  const names = [...new Set(tasksIn(view, ingress, subnet).map(({ serviceName }) => serviceName))].sort();
  return `the subnet is released when its tasks are replaced: run skep service update --force for ${shortList(names)}`;
}
