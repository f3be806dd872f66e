import type { NetworkSpec } from '../domain/objects.ts';
import {
  type AddressBlock,
  type AddressBlock6,
  blockContains,
  blockLast,
  blocksOverlap,
  blocksOverlap6,
  formatBlock,
  formatBlock6,
  parseAddress,
  parseAddress6,
  parseBlock,
  parseBlock6,
  usableOfNetwork,
} from '../network/ip-address.ts';
import { requireLabels, requireName } from '../text/names.ts';
import { invalid, quote, requireOneOf } from '../text/requirements.ts';

/** A smaller subnet cannot hold the network, gateway and broadcast addresses, a VIP and a task. */
export const LONGEST_SUBNET_PREFIX = 29;
/** A larger subnet would exceed the largest private range, 10.0.0.0/8. */
export const SHORTEST_SUBNET_PREFIX = 8;
/** An IPv6 subnet must leave 32 bits, because a container's IPv6 address ends in its IPv4 address. */
export const LONGEST_SUBNET_PREFIX_6 = 96;
const SHORTEST_SUBNET_PREFIX_6 = 8;

/** Reserved blocks: this host, loopback, link-local, multicast and above (RFC 6890). */
const UNUSABLE_BLOCKS = ['0.0.0.0/8', '127.0.0.0/8', '169.254.0.0/16', '224.0.0.0/3'].flatMap(
  (text) => parseBlock(text) ?? [],
);
/** Loopback and mapped addresses, link-local, multicast (RFC 6890). */
const UNUSABLE_BLOCKS_6 = ['::/32', 'fe80::/10', 'ff00::/8'].flatMap((text) => parseBlock6(text) ?? []);

/** Throws INVALID_ARGUMENT unless the text is CIDR without host bits, /8 to /29. */
export function requireSubnet(subject: string, text: string): AddressBlock {
  const block = parseBlock(text);
  if (block === undefined)
    throw invalid(subject, `invalid subnet ${quote(text)}`, 'for example: 10.1.0.0/24');
  if (formatBlock(block) !== text) {
    const address = parseAddress(text.split('/', 1)[0] ?? '');
    const problem = address === block.first ? 'is not in canonical form' : 'has host bits set';
    throw invalid(subject, `${quote(text)} ${problem}`, `did you mean ${formatBlock(block)}?`);
  }
  if (block.prefixLength < SHORTEST_SUBNET_PREFIX || block.prefixLength > LONGEST_SUBNET_PREFIX) {
    const bounds = `between /${SHORTEST_SUBNET_PREFIX} and /${LONGEST_SUBNET_PREFIX}`;
    throw invalid(subject, `a subnet must be ${bounds}, not ${quote(text)}`);
  }
  const unusable = UNUSABLE_BLOCKS.find((other) => blocksOverlap(other, block));
  if (unusable === undefined) return block;
  throw invalid(subject, `the subnet ${text} overlaps the reserved block ${formatBlock(unusable)}`);
}

/** Throws INVALID_ARGUMENT unless `text` is CIDR without host bits and a prefix of at most `longest` bits. */
export function requireSubnet6(
  subject: string,
  text: string,
  longest = LONGEST_SUBNET_PREFIX_6,
): AddressBlock6 {
  const block = parseBlock6(text);
  if (block === undefined)
    throw invalid(subject, `invalid IPv6 subnet ${quote(text)}`, 'for example: fd12:3456:789a::/64');
  if (parseAddress6(text.split('/', 1)[0] ?? '') !== block.first) {
    throw invalid(subject, `${quote(text)} has host bits set`, `did you mean ${formatBlock6(block)}?`);
  }
  if (block.prefixLength < SHORTEST_SUBNET_PREFIX_6 || block.prefixLength > longest) {
    const bounds = `between /${SHORTEST_SUBNET_PREFIX_6} and /${longest}`;
    throw invalid(subject, `an IPv6 subnet must be ${bounds}, not ${quote(text)}`);
  }
  const unusable = UNUSABLE_BLOCKS_6.find((other) => blocksOverlap6(other, block));
  if (unusable === undefined) return block;
  throw invalid(subject, `the subnet ${text} overlaps the reserved block ${formatBlock6(unusable)}`);
}

function requireInside(subject: string, description: string, text: string, block: AddressBlock): number {
  const address = parseAddress(text);
  if (address === undefined) throw invalid(subject, `${description} ${quote(text)} is not an IPv4 address`);
  if (!blockContains(block, address)) {
    throw invalid(subject, `${description} ${text} is not in the subnet ${formatBlock(block)}`);
  }
  if (address === block.first || address === blockLast(block)) {
    throw invalid(
      subject,
      `${description} ${text} is the first or last address of the subnet ${formatBlock(block)}`,
    );
  }
  return address;
}

function validateRange(subject: string, text: string, block: AddressBlock): void {
  const range = parseBlock(text);
  if (range === undefined || formatBlock(range) !== text) {
    const help = range === undefined ? 'for example: 10.1.0.128/25' : `did you mean ${formatBlock(range)}?`;
    throw invalid(subject, `invalid address range ${quote(text)}`, help);
  }
  if (range.prefixLength < block.prefixLength || !blockContains(block, range.first)) {
    throw invalid(subject, `the range ${text} is not in the subnet ${formatBlock(block)}`);
  }
}

/** Validates the gateway, range and auxiliary addresses of a subnet. */
function validateParts(subject: string, spec: NetworkSpec, block: AddressBlock): void {
  const seen = new Map<number, string>();
  const reserve = (description: string, text: string): void => {
    const address = requireInside(subject, description, text, block);
    const other = seen.get(address);
    if (other !== undefined) throw invalid(subject, `${other} and ${description} are both ${text}`);
    seen.set(address, description);
  };
  if (spec.gateway !== undefined) reserve('the gateway', spec.gateway);
  if (spec.ipRange !== undefined) validateRange(subject, spec.ipRange, block);
  requireLabels(subject, 'auxiliary addresses', spec.auxAddresses ?? {});
  for (const [name, text] of Object.entries(spec.auxAddresses ?? {})) {
    reserve(`the auxiliary address ${quote(name)}`, text);
  }
  const [usable] = usableOfNetwork({ spec, subnet: formatBlock(block) });
  if (usable?.count === 0) {
    throw invalid(
      subject,
      'no address is left for containers: all are reserved for the gateway and auxiliary addresses',
    );
  }
}

/** Validates the subnets, gateway, range and auxiliary addresses of a network of any driver. */
export function validateAddressing(subject: string, spec: NetworkSpec): void {
  if (spec.subnet === undefined) {
    const [option] = [
      ...(spec.gateway === undefined ? [] : ['gateway']),
      ...(spec.ipRange === undefined ? [] : ['ip-range']),
      ...(Object.keys(spec.auxAddresses ?? {}).length === 0 ? [] : ['aux-address']),
    ];
    if (option !== undefined) throw invalid(subject, `${option} needs a subnet`, 'add --subnet');
  } else {
    validateParts(subject, spec, requireSubnet(subject, spec.subnet));
  }
  if (spec.subnet6 === undefined) return;
  if (spec.ipv6 !== true) throw invalid(subject, 'an IPv6 subnet needs IPv6 to be enabled', 'add --ipv6');
  const block = requireSubnet6(subject, spec.subnet6);
  if (formatBlock6(block) !== spec.subnet6) {
    throw invalid(
      subject,
      `${quote(spec.subnet6)} is not in canonical form`,
      `did you mean ${formatBlock6(block)}?`,
    );
  }
}

/** Validates the specification of a cluster network. Throws INVALID_ARGUMENT. */
export function validateNetworkSpec(spec: NetworkSpec): void {
  requireName('network', spec.name);
  const subject = `network ${quote(spec.name)}`;
  requireLabels(subject, 'labels', spec.labels);
  requireOneOf(subject, 'driver', spec.driver, ['overlay', 'host']);
  if (spec.driver === 'host' && (spec.subnet !== undefined || spec.ipv6 === true)) {
    throw invalid(
      subject,
      'a network with the driver host cannot have a subnet or IPv6',
      'use the existing network "host"',
    );
  }
  validateAddressing(subject, spec);
  if (spec.ingress && spec.attachable) throw invalid(subject, 'the ingress network cannot be attachable');
  if (spec.ingress && spec.internal) throw invalid(subject, 'the ingress network cannot be internal');
  if (spec.ingress && spec.driver !== 'overlay')
    throw invalid(subject, 'the ingress network must use the overlay driver');
}
