import type { NetworkItem } from '../../../../lib/domain/assignment.ts';
import type { Network, NetworkSpec } from '../../../../lib/domain/objects.ts';
import { failedPrecondition, SkepError } from '../../../../lib/errors.ts';
import { shortId } from '../../../../lib/identifiers.ts';
import { requireBridgeOptions } from '../../../../lib/network/bridge-options.ts';
import {
  type AddressBlock,
  blockContaining,
  blockContaining6,
  blockContains,
  blockContains6,
  blocksOverlap,
  blocksOverlap6,
  formatBlock,
  formatBlock6,
  parseAddress,
  parseAddress6,
  parseBlock,
  parseBlock6,
} from '../../../../lib/network/ip-address.ts';
import { requireLabels } from '../../../../lib/text/names.ts';
import { invalid, quote, requireShortList } from '../../../../lib/text/requirements.ts';
import { isSameName, spellingHint } from '../../../../lib/text/same-name.ts';
import { requireSubnet, requireSubnet6 } from '../../../../lib/validation/network-spec.ts';
import { subnetsOf } from '../../core/usable-networks.ts';
import { BUILT_IN_NAMES } from './built-in.ts';

export const MAX_LOCAL_NETWORKS = 1_024;
const ULA_PREFIX = 64;
/** Modes of macvlan(8); the first is the default. */
export const MACVLAN_MODES = ['bridge', 'private', 'vepa', 'passthru'] as const;
const MACVLAN_OPTIONS = ['parent', 'macvlan_mode'];
/** A valid device name: at most 15 characters (IFNAMSIZ - 1), and none that the kernel refuses. */
const DEVICE_PATTERN = /^[^/\s:]{1,15}$/;

/** Docker's address pools for local networks, without its default bridge: /16 subnets, then /20. */
const POOLS: readonly { readonly from: string; readonly count: number; readonly prefixLength: number }[] = [
  { from: '172.18.0.0', count: 14, prefixLength: 16 },
  { from: '192.168.0.0', count: 16, prefixLength: 20 },
];

/** A route of the node that Skep did not create. */
export interface HostRoute {
  readonly destination: string;
  readonly link: string;
}

/** Existing networks and routes that a new network must not conflict with. */
export interface NetworkInputs {
  readonly own: readonly Network[];
  /** The swarm's networks, as far as the node knows them. */
  readonly cluster: readonly NetworkItem[];
  readonly hostRoutes: readonly HostRoute[];
}

interface TakenBlock {
  readonly block: AddressBlock;
  /** The network or route, for messages. */
  readonly owner: string;
}

function takenBlocks({ own, cluster, hostRoutes }: NetworkInputs): readonly TakenBlock[] {
  const all = [
    ...own.flatMap((network) =>
      subnetsOf(network).map((text) => ({ text, owner: `network ${network.spec.name}` })),
    ),
    ...cluster.flatMap((network) =>
      subnetsOf(network).map((text) => ({ text, owner: `network ${network.name} of the swarm` })),
    ),
    ...hostRoutes.map(({ destination, link }) => ({
      text: destination,
      owner: `a route of the node on ${link}`,
    })),
  ];
  return all.flatMap(({ text, owner }) => {
    const block = parseBlock(text);
    return block === undefined ? [] : [{ block, owner: `${owner} (${text})` }];
  });
}

function requireFreeName(name: string, { own, cluster }: NetworkInputs): void {
  if (BUILT_IN_NAMES.some((taken) => isSameName(taken, name))) {
    throw new SkepError('ALREADY_EXISTS', `network ${name} is built in and cannot be created`);
  }
  const existing = own.find(({ spec }) => isSameName(spec.name, name));
  if (existing !== undefined) {
    throw new SkepError(
      'ALREADY_EXISTS',
      `a network named ${existing.spec.name} already exists (${shortId(existing.id)})${spellingHint(existing.spec.name, name)}`,
    );
  }
  const shared = cluster.find((network) => isSameName(network.name, name));
  if (shared !== undefined) {
    throw new SkepError('ALREADY_EXISTS', `the swarm already has a network named ${shared.name}`, {
      help: 'choose another name; skep network ls lists both local and swarm networks',
    });
  }
}

function freeSubnet(subject: string, taken: readonly TakenBlock[]): string {
  for (const { from, count, prefixLength } of POOLS) {
    let { first } = blockContaining(parseAddress(from) ?? 0, prefixLength);
    for (let index = 0; index < count; index++, first += 2 ** (32 - prefixLength)) {
      const block = { first, prefixLength };
      if (!taken.some((other) => blocksOverlap(other.block, block))) return formatBlock(block);
    }
  }
  const pools = POOLS.reduce((sum, { count }) => sum + count, 0);
  throw new SkepError(
    'RESOURCE_EXHAUSTED',
    `${subject}: all ${pools} subnets of the node's pools are in use`,
    { help: 'set a subnet with --subnet, or remove networks with skep network prune' },
  );
}

/** Throws unless all addresses of the specification are in the subnet. */
function requireInside(subject: string, block: AddressBlock, spec: NetworkSpec): void {
  const { gateway, ipRange, auxAddresses = {} } = spec;
  const requireAddressInside = (label: string, text: string): void => {
    const address = parseAddress(text);
    if (address === undefined) throw invalid(subject, `${label} ${quote(text)} is not an IPv4 address`);
    if (!blockContains(block, address)) {
      throw invalid(subject, `${label} ${text} is outside of the subnet ${formatBlock(block)}`);
    }
  };
  for (const [name, address] of Object.entries(auxAddresses)) {
    requireAddressInside(`the auxiliary address ${name}`, address);
  }
  if (gateway !== undefined) requireAddressInside('the gateway', gateway);
  if (ipRange === undefined) return;
  const range = parseBlock(ipRange);
  if (range === undefined)
    throw invalid(subject, `the range ${quote(ipRange)} is not a block of IPv4 addresses`);
  if (range.prefixLength < block.prefixLength || !blockContains(block, range.first)) {
    throw invalid(subject, `the range ${ipRange} is outside of the subnet ${formatBlock(block)}`);
  }
}

function subnet4(subject: string, spec: NetworkSpec, inputs: NetworkInputs): string {
  if (spec.subnet === undefined) {
    if (spec.gateway !== undefined) throw invalid(subject, '--gateway needs a --subnet');
    if (spec.ipRange !== undefined) throw invalid(subject, '--ip-range needs a --subnet');
    return freeSubnet(subject, takenBlocks(inputs));
  }
  const block = requireSubnet(subject, spec.subnet);
  requireInside(subject, block, spec);
  // A macvlan network is part of the parent's network, so the node's route to it is no conflict.
  const taken = takenBlocks(spec.driver === 'macvlan' ? { ...inputs, hostRoutes: [] } : inputs);
  const overlapped = taken.find((other) => blocksOverlap(other.block, block));
  if (overlapped !== undefined) {
    throw failedPrecondition(`${subject}: the subnet ${spec.subnet} overlaps ${overlapped.owner}`, {
      help: 'choose another subnet, or omit it to get a free one',
    });
  }
  return spec.subnet;
}

/** Returns a unique local IPv6 block (RFC 4193), with the random digits of the network's ID. */
function uniqueLocalBlock(id: string): string {
  const digits = id.slice(0, 14).padEnd(14, '0');
  const groups = [`fd${digits.slice(0, 2)}`, digits.slice(2, 6), digits.slice(6, 10), digits.slice(10, 14)];
  return formatBlock6(blockContaining6(parseAddress6(`${groups.join(':')}::`) ?? 0n, ULA_PREFIX));
}

function subnet6(subject: string, spec: NetworkSpec, id: string, inputs: NetworkInputs): string | undefined {
  if (spec.subnet6 === undefined) return spec.ipv6 === true ? uniqueLocalBlock(id) : undefined;
  const block = requireSubnet6(subject, spec.subnet6);
  const others = [
    ...inputs.own.map((network) => ({ text: network.subnet6, name: network.spec.name })),
    ...inputs.cluster.map((network) => ({ text: network.subnet6, name: network.name })),
  ];
  for (const { text, name } of others) {
    const other = parseBlock6(text ?? '');
    if (other !== undefined && blocksOverlap6(other, block)) {
      throw failedPrecondition(`${subject}: the subnet ${spec.subnet6} overlaps network ${name} (${text})`);
    }
  }
  return formatBlock6(block);
}

function checkMacvlan(subject: string, spec: NetworkSpec): void {
  const { parent, macvlan_mode: mode, ...unknownOptions } = spec.options ?? {};
  const [unknown] = Object.keys(unknownOptions);
  if (unknown !== undefined)
    throw invalid(subject, `unknown option ${unknown}`, `use ${MACVLAN_OPTIONS.join(', ')}`);
  if (parent === undefined) throw invalid(subject, 'the parent device is missing', 'add -o parent=eth0');
  if (!DEVICE_PATTERN.test(parent)) throw invalid(subject, `${quote(parent)} is not a valid device name`);
  if (mode !== undefined && !MACVLAN_MODES.some((candidate) => candidate === mode)) {
    throw invalid(subject, `unknown macvlan_mode ${quote(mode)}`, `use ${MACVLAN_MODES.join(', ')}`);
  }
  if (spec.subnet === undefined) {
    throw invalid(subject, "the subnet of the parent's network is missing", 'add --subnet');
  }
  if (spec.ipv6 === true || spec.subnet6 !== undefined) {
    throw invalid(subject, 'macvlan networks support only IPv4');
  }
  if (spec.internal) throw invalid(subject, 'a macvlan network cannot be internal');
}

function checkSpec(subject: string, spec: NetworkSpec): void {
  if (spec.driver !== 'bridge' && spec.driver !== 'macvlan') {
    throw invalid(
      subject,
      `cannot create a network with driver ${quote(spec.driver)} on a node`,
      'use bridge or macvlan',
    );
  }
  if (spec.ingress)
    throw invalid(subject, 'the ingress network must belong to the swarm', 'use --driver overlay');
  if (spec.encrypted === true) {
    throw invalid(
      subject,
      'a local network has no traffic between nodes to encrypt',
      'remove --opt encrypted',
    );
  }
  requireLabels(subject, 'labels', spec.labels);
  requireLabels(subject, 'options', spec.options ?? {});
  requireShortList(subject, 'auxiliary addresses', Object.keys(spec.auxAddresses ?? {}));
  if (spec.driver === 'macvlan') {
    checkMacvlan(subject, spec);
    return;
  }
  requireBridgeOptions(subject, spec.options ?? {}, spec.ipv6 === true || spec.subnet6 !== undefined);
}

/** Characters that could make a name look like a path or another container's network, or be unreadable in a list. */
const NOT_IN_NAMES = /[/:\p{Cc}]/u;
const MAX_NAME_LENGTH = 128;

/** Throws for an invalid name. As in Docker, names that are invalid in DNS are allowed, but do not resolve. */
function requireLocalName(name: string): void {
  if (name.trim() === '') throw invalid('network', 'the name is missing');
  if (name.length > MAX_NAME_LENGTH || name !== name.trim() || NOT_IN_NAMES.test(name)) {
    const help = `use up to ${MAX_NAME_LENGTH} characters without "/" and ":", and no blank at either end`;
    throw invalid('network', `the name ${quote(name)} is not allowed`, help);
  }
}

/**
 * Returns a new local network with its subnets. Throws INVALID_ARGUMENT for invalid options, ALREADY_EXISTS for a used
 * name, FAILED_PRECONDITION for an overlap, RESOURCE_EXHAUSTED when no subnet is free.
 */
export function planLocalNetwork(
  spec: NetworkSpec,
  inputs: NetworkInputs,
  creation: { readonly id: string; readonly nowMs: number },
): Network {
  requireLocalName(spec.name);
  const subject = `network ${quote(spec.name)}`;
  checkSpec(subject, spec);
  requireFreeName(spec.name, inputs);
  if (inputs.own.length >= MAX_LOCAL_NETWORKS) {
    throw new SkepError(
      'RESOURCE_EXHAUSTED',
      `${subject}: this node has reached its limit of ${MAX_LOCAL_NETWORKS} local networks`,
      { help: 'remove unused networks with skep network prune' },
    );
  }
  const { id, nowMs } = creation;
  const subnet = subnet4(subject, spec, inputs);
  const block6 = subnet6(subject, spec, id, inputs);
  return {
    kind: 'network',
    id,
    version: 1,
    createdAtMs: nowMs,
    updatedAtMs: nowMs,
    spec,
    subnet,
    ...(block6 === undefined ? {} : { subnet6: block6 }),
  };
}

export function contains6(network: Pick<Network, 'subnet6'>, address: bigint): boolean {
  const block = parseBlock6(network.subnet6 ?? '');
  return block !== undefined && blockContains6(block, address);
}
