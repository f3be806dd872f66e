import type { Network } from '../../lib/domain/objects.ts';
import {
  embedAddress,
  formatAddress,
  formatAddress6,
  formatBlock,
  isAssignable,
  parseAddress,
  parseBlock,
  parseBlock6,
  usableOfBlock,
} from '../../lib/network/ip-address.ts';
import { type AllocationPass, putNetwork } from './allocation-pass.ts';
import {
  type AddressSpace,
  addressSpace,
  claimAddress,
  nextSubnet,
  releaseAddress,
  takeAddress,
  takeSubnet,
} from './subnets.ts';

/** An assigned value, or why there is none. */
export type Granted<T> = { readonly value: T } | { readonly problem: string };

/** How many subnets can be added to a full network. With /24 subnets, this allows 64,515 addresses. */
const MAX_ADDITIONAL_SUBNETS = 255;

export interface AddressRequest {
  readonly network: Network;
  /** The address that the user requested; absent for any free one. */
  readonly address?: string | undefined;
  readonly address6?: string | undefined;
  /** The name of the task, service or container that gets the address, for messages: `task web.1.x`. */
  readonly holder: string;
}

export interface AssignedAddress {
  readonly address: string;
  /** Absent in a network without IPv6. */
  readonly address6?: string;
}

function spaceOf(address: number, spaces: readonly AddressSpace[]): AddressSpace | undefined {
  return spaces.find(({ usable }) => isAssignable(usable, address));
}

function addressInUse(pass: AllocationPass, { network }: AddressRequest, text: string): string {
  const holder = pass.granted.get(`${network.id}/${text}`) ?? pass.holdersOf(network.id).get(text);
  return `network ${network.spec.name}: the address ${text} is in use by ${holder ?? 'another task or container'}`;
}

/** Returns why a network cannot get another subnet; undefined when it can. */
function growthProblem(pass: AllocationPass, network: Network): string | undefined {
  if (network.spec.subnet !== undefined) return 'its subnet was set explicitly, so it cannot grow';
  const additionalCount = network.moreSubnets?.length ?? 0;
  if (additionalCount >= MAX_ADDITIONAL_SUBNETS)
    return `it already has ${additionalCount} additional subnets`;
  const choice = nextSubnet(pass.cluster, pass.subnets());
  return 'problem' in choice ? choice.problem : undefined;
}

/** Adds a subnet to a full network, and returns its addresses; undefined when it cannot get another one. */
function grow(pass: AllocationPass, original: Network, spaces: AddressSpace[]): AddressSpace | undefined {
  const network = pass.networks.get(original.id) ?? original;
  if (growthProblem(pass, network) !== undefined) return undefined;
  const choice = nextSubnet(pass.cluster, pass.subnets());
  const block = 'problem' in choice ? undefined : parseBlock(choice.subnet);
  if (block === undefined) return undefined;
  const subnet = formatBlock(block);
  takeSubnet(pass.subnets(), subnet, `network ${network.spec.name}`);
  putNetwork(pass, { ...network, moreSubnets: [...(network.moreSubnets ?? []), subnet] });
  const space = addressSpace(usableOfBlock(block), []);
  spaces.push(space);
  return space;
}

/** Returns the message for a network without free addresses; undefined when it can get another subnet. */
export function explainFull(pass: AllocationPass, original: Network): string | undefined {
  const network = pass.networks.get(original.id) ?? original;
  const reason = growthProblem(pass, network);
  if (reason === undefined) return undefined;
  const spaces = pass.spacesOf(network) ?? [];
  const total = spaces.reduce((sum, { usable }) => sum + usable.count, 0);
  const [only] = spaces;
  const range =
    spaces.length === 1 && only !== undefined
      ? (network.spec.ipRange ?? formatBlock(only.usable.block))
      : `its ${spaces.length} subnets`;
  const hasRequests = spaces.some((space) =>
    [...space.requested].some((address) => !space.used.has(address)),
  );
  const state = hasRequests ? 'in use or requested' : 'in use';
  return `network ${network.spec.name}: all ${total} addresses of ${range} are ${state}, and ${reason}`;
}

/** Takes any free address, if necessary from an additional subnet. */
function takeAny(
  pass: AllocationPass,
  network: Network,
  spaces: AddressSpace[],
): Granted<readonly [AddressSpace, number]> {
  for (const space of spaces) {
    const address = takeAddress(space);
    if (address !== undefined) return { value: [space, address] };
  }
  const knownProblem = pass.full.get(network.id);
  if (knownProblem !== undefined) return { problem: knownProblem };
  const newSpace = grow(pass, network, spaces);
  const address = newSpace === undefined ? undefined : takeAddress(newSpace);
  if (newSpace !== undefined && address !== undefined) return { value: [newSpace, address] };
  const problem = explainFull(pass, network) ?? `network ${network.spec.name} has no free address`;
  pass.full.set(network.id, problem);
  return { problem };
}

function takeRequested(
  pass: AllocationPass,
  request: AddressRequest,
  text: string,
  spaces: readonly AddressSpace[],
): Granted<readonly [AddressSpace, number]> {
  const address = parseAddress(text);
  const space = address === undefined ? undefined : spaceOf(address, spaces);
  if (address === undefined || space === undefined) {
    return {
      problem: `network ${request.network.spec.name}: the address ${text} is outside of its subnets or reserved`,
    };
  }
  if (!claimAddress(space, address)) return { problem: addressInUse(pass, request, text) };
  return { value: [space, address] };
}

/**
 * Returns the requested IPv6 address or, by default, the one derived from the IPv4 address. In a network without IPv6,
 * the result is `{ value: undefined }`.
 */
function address6Of(
  pass: AllocationPass,
  request: AddressRequest,
  address: number,
): Granted<string | undefined> {
  const { network, address6: wanted } = request;
  const block = parseBlock6(pass.networks.get(network.id)?.subnet6 ?? network.subnet6 ?? '');
  if (block === undefined) return { value: undefined };
  const embedded = formatAddress6(embedAddress(block, address));
  if (wanted === undefined || wanted === embedded) return { value: embedded };
  const isHeld = pass.granted.has(`${network.id}/${wanted}`) || pass.holdersOf(network.id).has(wanted);
  return isHeld ? { problem: addressInUse(pass, request, wanted) } : { value: wanted };
}

/** Assigns an IPv4 address and, in a network with IPv6, an IPv6 address. */
export function grantAddress(pass: AllocationPass, request: AddressRequest): Granted<AssignedAddress> {
  const { network, address: wanted } = request;
  const spaces = pass.spacesOf(network);
  if (spaces === undefined) {
    return { problem: pass.problems.get(network.id) ?? `network ${network.spec.name} has no subnet yet` };
  }
  const taken =
    wanted === undefined ? takeAny(pass, network, spaces) : takeRequested(pass, request, wanted, spaces);
  if ('problem' in taken) return taken;
  const [space, number] = taken.value;
  const address6 = address6Of(pass, request, number);
  if ('problem' in address6) {
    releaseAddress(space, number);
    return address6;
  }
  const address = formatAddress(number);
  pass.granted.set(`${network.id}/${address}`, request.holder);
  if (address6.value === undefined) return { value: { address } };
  pass.granted.set(`${network.id}/${address6.value}`, request.holder);
  return { value: { address, address6: address6.value } };
}

/** Releases addresses that were assigned in this pass. */
export function releaseGrant(
  pass: AllocationPass,
  network: Network,
  { address, address6 }: AssignedAddress,
): void {
  const number = parseAddress(address);
  const space = number === undefined ? undefined : spaceOf(number, pass.spacesOf(network) ?? []);
  if (number !== undefined && space !== undefined) releaseAddress(space, number);
  pass.granted.delete(`${network.id}/${address}`);
  pass.granted.delete(`${network.id}/${address6 ?? ''}`);
}

export function isInSubnets(pass: AllocationPass, network: Network, text: string): boolean {
  const address = parseAddress(text);
  return address !== undefined && spaceOf(address, pass.spacesOf(network) ?? []) !== undefined;
}
