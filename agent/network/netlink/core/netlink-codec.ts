import { EADDRNOTAVAIL, EAFNOSUPPORT, EEXIST, ENODEV, ENOENT, ESRCH } from '../../../../lib/errno.ts';
import { ADDRESS_LABEL } from '../../../../lib/network/link-names.ts';
import type { NetlinkMessage } from '../../../../lib/network/netlink-message.ts';
import { joinBytes } from '../../../../lib/text/units.ts';
import {
  AF_INET,
  AF_INET6,
  addressBytes,
  familyNumber,
  familyOf,
  ipv4Bytes,
  macBytes,
} from '../../core/address.ts';
import type {
  KernelAddress,
  KernelForwarding,
  KernelNeighbour,
  KernelRoute,
  KernelRule,
  KernelVxlan,
} from '../../core/kernel-state.ts';
import {
  type Attribute,
  be16Attribute,
  bytesAttribute,
  encodeMessage,
  NETLINK_ROUTE,
  NLM_F_ACK,
  NLM_F_CREATE,
  NLM_F_DUMP,
  NLM_F_EXCL,
  NLM_F_REPLACE,
  NLM_F_REQUEST,
  namespaceAttribute,
  nestedAttribute,
  textAttribute,
  u8Attribute,
  u16Bytes,
  u32Attribute,
  u32Bytes,
} from './netlink-attributes.ts';

// Numbers from linux/rtnetlink.h, if_link.h, neighbour.h, fib_rules.h and errno(3).
const AF_BRIDGE = 7;
const AF_UNSPEC = 0;

export const RTM_NEWLINK = 16;
const RTM_DELLINK = 17;
const RTM_GETLINK = 18;
export const RTM_NEWADDR = 20;
const RTM_DELADDR = 21;
const RTM_GETADDR = 22;
export const RTM_NEWROUTE = 24;
const RTM_DELROUTE = 25;
const RTM_GETROUTE = 26;
export const RTM_NEWNEIGH = 28;
const RTM_DELNEIGH = 29;
const RTM_GETNEIGH = 30;
export const RTM_NEWRULE = 32;
const RTM_DELRULE = 33;
const RTM_GETRULE = 34;

export const IFF_UP = 1;
/** Attributes of a device. `linkInfo` and `familySettings` contain nested attributes. */
export const IFLA = {
  address: 1,
  name: 3,
  mtu: 4,
  link: 5,
  linkInfo: 18,
  alias: 20,
  familySettings: 26,
  namespace: 28,
} as const;
export const LINK_INFO = { kind: 1, data: 2 } as const;
export const INET_CONF = 1;
const INET6_ADDR_GEN_MODE = 8;
const VETH_PEER = 1;
export const VXLAN = { id: 1, local: 4, learning: 7, port: 15, udpChecksum: 18 } as const;
/** Attributes of an address. */
export const IFA = { address: 1, local: 2, label: 3, cacheInfo: 6, flags: 8 } as const;
/** Attributes of a route. */
export const RTA = {
  destination: 1,
  link: 4,
  gateway: 5,
  metric: 6,
  source: 7,
  metrics: 8,
  table: 15,
} as const;
/** Attributes of a neighbour or forwarding entry. */
export const NDA = { destination: 1, mac: 2 } as const;
/** Attributes of a policy rule. */
export const FRA = {
  inputLink: 3,
  target: 4,
  priority: 6,
  mark: 10,
  table: 15,
  markMask: 16,
  protocol: 21,
} as const;
export const RTNH_F_ONLINK = 4;
export const NTF_USE = 1;
const NTF_SELF = 2;
export const NUD_PERMANENT = 0x80;
export const SCOPE_UNIVERSE = 0;
export const SCOPE_LINK = 253;
const SCOPE_HOST = 254;
const RTN_UNICAST = 1;
const RTN_LOCAL = 2;
const RTN_PROHIBIT = 8;
/** Skep creates only these types of routes. */
const ROUTE_TYPES = {
  unicast: RTN_UNICAST,
  local: RTN_LOCAL,
  prohibit: RTN_PROHIBIT,
  other: RTN_UNICAST,
} as const;
const RT_TABLE_COMPAT = 252;
export const RTAX_MTU = 2;
const IFA_F_NODAD = 0x02;
const IFA_F_NOPREFIXROUTE = 0x200;
const INFINITE_LIFETIME = 0xffffffff;
export const DEVCONF_RP_FILTER = 8;
export const DEVCONF_ROUTE_LOCALNET = 26;
const IN6_ADDR_GEN_MODE_NONE = 1;

/**
 * The loose reverse path filter (RFC 3704), because the route back to the source of an overlay packet may use a
 * different device. On a task's link, which has no address, the loose filter works like the strict filter, and so
 * prevents spoofed addresses.
 */
export const RP_FILTER_LOOSE = 2;

const CHANGE = NLM_F_REQUEST | NLM_F_ACK;
const CREATE = CHANGE | NLM_F_CREATE | NLM_F_EXCL;
const REPLACE = CHANGE | NLM_F_CREATE | NLM_F_REPLACE;

export type DumpKind = 'links' | 'addresses' | 'routes' | 'neighbours' | 'forwarding' | 'rules';

/** Builds a request for all objects of one kind, in all address families. It also succeeds on a kernel without IPv6. */
export function dumpMessage(kind: DumpKind): NetlinkMessage {
  const [type, head] = {
    links: [RTM_GETLINK, linkHead(0, 0, 0)] as const,
    addresses: [RTM_GETADDR, new Uint8Array(8)] as const,
    routes: [RTM_GETROUTE, routeHead(AF_UNSPEC, 0, 0, 0, 0, 0, 0)] as const,
    neighbours: [RTM_GETNEIGH, neighbourHead(AF_UNSPEC, 0, 0, 0)] as const,
    forwarding: [RTM_GETNEIGH, neighbourHead(AF_BRIDGE, 0, 0, 0)] as const,
    rules: [RTM_GETRULE, routeHead(AF_UNSPEC, 0, 0, 0, 0, 0, 0)] as const,
  }[kind];
  return build(type, NLM_F_REQUEST | NLM_F_DUMP, head, [], [], `list ${kind}`);
}

export interface VethPair {
  readonly name: string;
  readonly index: number;
  readonly mac: string;
  readonly peerName: string;
  readonly peerIndex: number;
  readonly peerMac: string;
  readonly mtu: number;
}

/** Builds the request that creates a veth pair, with the peer in the container's namespace (IFLA_NET_NS_FD). */
export function createVeth(pair: VethPair): NetlinkMessage {
  const peer = nestedAttribute(
    VETH_PEER,
    [
      textAttribute(IFLA.name, pair.peerName),
      bytesAttribute(IFLA.address, macBytes(pair.peerMac)),
      u32Attribute(IFLA.mtu, pair.mtu),
      namespaceAttribute(IFLA.namespace),
    ],
    linkHead(pair.peerIndex, 0, 0),
  );
  const attributes = [bytesAttribute(IFLA.address, macBytes(pair.mac)), u32Attribute(IFLA.mtu, pair.mtu)];
  return createDevice({ ...pair, kind: 'veth' }, attributes, [peer]);
}

export function createDevice(
  { name, index, kind }: { readonly name: string; readonly index: number; readonly kind: string },
  attributes: readonly Attribute[],
  data: readonly Attribute[],
  tolerated: readonly number[] = [],
): NetlinkMessage {
  const info = [textAttribute(LINK_INFO.kind, kind), nestedAttribute(LINK_INFO.data, data)];
  const all = [textAttribute(IFLA.name, name), ...attributes, nestedAttribute(IFLA.linkInfo, info)];
  return build(RTM_NEWLINK, CREATE, linkHead(index, 0, 0), all, tolerated, `create device ${name}`);
}

/** Without a multicast group and learning, the device sends only to the peers in its forwarding entries. */
export function createVxlan(link: {
  readonly name: string;
  readonly index: number;
  readonly mac: string;
  readonly mtu: number;
  readonly vxlan: KernelVxlan;
}): NetlinkMessage {
  const data = [
    u32Attribute(VXLAN.id, link.vxlan.id),
    bytesAttribute(VXLAN.local, ipv4Bytes(link.vxlan.local)),
    u8Attribute(VXLAN.learning, link.vxlan.learning ? 1 : 0),
    be16Attribute(VXLAN.port, link.vxlan.port),
    u8Attribute(VXLAN.udpChecksum, link.vxlan.hasChecksums ? 1 : 0),
  ];
  const attributes = [bytesAttribute(IFLA.address, macBytes(link.mac)), u32Attribute(IFLA.mtu, link.mtu)];
  return createDevice({ ...link, kind: 'vxlan' }, attributes, data);
}

/** Changes the source address of a VXLAN device, which keeps its routes and entries. */
export function setVxlanSource(index: number, name: string, address: string): NetlinkMessage {
  const data = nestedAttribute(LINK_INFO.data, [bytesAttribute(VXLAN.local, ipv4Bytes(address))]);
  const info = nestedAttribute(IFLA.linkInfo, [textAttribute(LINK_INFO.kind, 'vxlan'), data]);
  return build(RTM_NEWLINK, CHANGE, linkHead(index, 0, 0), [info], [], `set source of ${name}`);
}

/** Builds a request for one device. ENODEV is tolerated and means that there is none. */
export function findLink(name: string): NetlinkMessage {
  const attributes = [textAttribute(IFLA.name, name)];
  return build(RTM_GETLINK, CHANGE, linkHead(0, 0, 0), attributes, [ENODEV], `look for ${name}`);
}

/** Builds the request that brings a device up. `alias` is a text that the kernel stores with the device. */
export function setLinkUp(
  index: number,
  name: string,
  change: { readonly mtu?: number; readonly alias?: string } = {},
): NetlinkMessage {
  const attributes: Attribute[] = [];
  if (change.mtu !== undefined) attributes.push(u32Attribute(IFLA.mtu, change.mtu));
  if (change.alias !== undefined) attributes.push(textAttribute(IFLA.alias, change.alias));
  return build(RTM_NEWLINK, CHANGE, linkHead(index, IFF_UP, IFF_UP), attributes, [], `set ${name} up`);
}

/**
 * Builds the request that allows packets of 127.0.0.0/8 on the device, for ports published on 127.0.0.1, and sets its
 * reverse path filter to loose. These settings belong to the device (IFLA_INET_CONF), not to the node.
 */
export function setLinkAddressing(index: number, name: string): NetlinkMessage {
  const settings = [
    u32Attribute(DEVCONF_ROUTE_LOCALNET, 1),
    u32Attribute(DEVCONF_RP_FILTER, RP_FILTER_LOOSE),
  ];
  const inet = nestedAttribute(AF_INET, [nestedAttribute(INET_CONF, settings)]);
  const attributes = [nestedAttribute(IFLA.familySettings, [inet])];
  return build(RTM_NEWLINK, CHANGE, linkHead(index, 0, 0), attributes, [], `set addressing of ${name}`);
}

/** Disables the link-local IPv6 address, which would bypass the IPv4 rules. Also succeeds without IPv6. */
export function disableLinkLocal6(index: number, name: string): NetlinkMessage {
  const inet6 = nestedAttribute(AF_INET6, [u8Attribute(INET6_ADDR_GEN_MODE, IN6_ADDR_GEN_MODE_NONE)]);
  const attributes = [nestedAttribute(IFLA.familySettings, [inet6])];
  const description = `disable IPv6 addresses on ${name}`;
  return build(RTM_NEWLINK, CHANGE, linkHead(index, 0, 0), attributes, [EAFNOSUPPORT], description);
}

/** Builds the request that deletes a device. It succeeds when there is none. */
export function deleteLink(name: string): NetlinkMessage {
  const attributes = [textAttribute(IFLA.name, name)];
  return build(RTM_DELLINK, CHANGE, linkHead(0, 0, 0), attributes, [ENODEV], `delete device ${name}`);
}

/** Also succeeds if the address exists. With the scope `host`, the kernel never chooses it as a source address. */
export function addAddress(address: KernelAddress, scope: 'universe' | 'host' = 'universe'): NetlinkMessage {
  const description = `add address ${address.address}/${address.prefixLength}`;
  return addressMessage(RTM_NEWADDR, REPLACE, address, scope, [EEXIST], description);
}

/** Builds a request that causes no notice when it is repeated. The kernel prefers other addresses as sources. */
export function addSwarmAddress(address: KernelAddress): NetlinkMessage {
  const scope = familyOf(address.address) === 4 ? 'universe' : 'host';
  const labelled = { ...address, label: ADDRESS_LABEL };
  return addressMessage(RTM_NEWADDR, CREATE, labelled, scope, [EEXIST], `add address ${address.address}`);
}

/** Succeeds when the address or its device is gone. */
export function deleteAddress(address: KernelAddress): NetlinkMessage {
  const description = `delete address ${address.address}/${address.prefixLength}`;
  return addressMessage(RTM_DELADDR, CHANGE, address, 'universe', [EADDRNOTAVAIL, ENODEV], description);
}

/** Builds the request that adds a route. It replaces a route with the same table, destination and metric. */
export function replaceRoute(wanted: KernelRoute): NetlinkMessage {
  return routeMessage(RTM_NEWROUTE, REPLACE, wanted, [], `add route ${describeRoute(wanted)}`);
}

/** Succeeds when the route or its device is gone. */
export function deleteRoute(unwanted: KernelRoute): NetlinkMessage {
  const description = `delete route ${describeRoute(unwanted)}`;
  return routeMessage(RTM_DELROUTE, CHANGE, unwanted, [ESRCH, ENODEV], description);
}

export function replaceNeighbour(neighbour: KernelNeighbour): NetlinkMessage {
  const attributes = [
    bytesAttribute(NDA.destination, addressBytes(neighbour.address)),
    bytesAttribute(NDA.mac, macBytes(neighbour.mac)),
  ];
  const head = neighbourHead(
    familyNumber(familyOf(neighbour.address)),
    neighbour.linkIndex,
    NUD_PERMANENT,
    0,
  );
  return build(RTM_NEWNEIGH, REPLACE, head, attributes, [], `add neighbour ${neighbour.address}`);
}

/** Builds the request that has the kernel ask its link for the MAC address. */
export function resolveNeighbour({
  address,
  linkIndex,
}: Pick<KernelNeighbour, 'address' | 'linkIndex'>): NetlinkMessage {
  const head = neighbourHead(familyNumber(familyOf(address)), linkIndex, 0, NTF_USE);
  const attributes = [bytesAttribute(NDA.destination, addressBytes(address))];
  return build(RTM_NEWNEIGH, REPLACE, head, attributes, [], `resolve neighbour ${address}`);
}

/** Succeeds when there is no such entry. */
export function deleteNeighbour(neighbour: Pick<KernelNeighbour, 'address' | 'linkIndex'>): NetlinkMessage {
  const head = neighbourHead(familyNumber(familyOf(neighbour.address)), neighbour.linkIndex, 0, 0);
  const attributes = [bytesAttribute(NDA.destination, addressBytes(neighbour.address))];
  const description = `delete neighbour ${neighbour.address}`;
  return build(RTM_DELNEIGH, CHANGE, head, attributes, [ENOENT, ENODEV], description);
}

/** Builds the request that sets the peer to which the VXLAN device sends frames for a MAC address (an FDB entry). */
export function replaceForwarding(entry: KernelForwarding): NetlinkMessage {
  return forwardingMessage(RTM_NEWNEIGH, REPLACE, entry, [], `add forwarding ${entry.mac}`);
}

/** Succeeds when there is no such entry. */
export function deleteForwarding(entry: KernelForwarding): NetlinkMessage {
  const description = `delete forwarding ${entry.mac}`;
  return forwardingMessage(RTM_DELNEIGH, CHANGE, entry, [ENOENT, ENODEV], description);
}

function forwardingMessage(
  type: number,
  flags: number,
  { linkIndex, mac, remote }: KernelForwarding,
  tolerated: readonly number[],
  description: string,
): NetlinkMessage {
  const head = neighbourHead(AF_BRIDGE, linkIndex, NUD_PERMANENT, NTF_SELF);
  const attributes = [
    bytesAttribute(NDA.mac, macBytes(mac)),
    bytesAttribute(NDA.destination, ipv4Bytes(remote)),
  ];
  return build(type, flags, head, attributes, tolerated, description);
}

/** Also succeeds if the rule exists. */
export function addRule(rule: KernelRule): NetlinkMessage {
  return ruleMessage(RTM_NEWRULE, CREATE, rule, [EEXIST], `add rule ${describeRule(rule)}`);
}

/** Succeeds when there is no such rule. */
export function deleteRule(rule: KernelRule): NetlinkMessage {
  const description = `delete rule ${describeRule(rule)}`;
  return ruleMessage(RTM_DELRULE, CHANGE, rule, [ENOENT], description);
}

/** Returns text such as `10.0.1.7/32 table 254`, for messages and logs. */
export function describeRoute(described: KernelRoute): string {
  return `${described.destination} table ${described.table}`;
}

function describeRule({ family, priority, mark }: KernelRule): string {
  return `${priority} mark ${mark} of IPv${family}`;
}

function build(
  type: number,
  flags: number,
  head: Uint8Array,
  attributes: readonly Attribute[],
  tolerated: readonly number[],
  description: string,
): NetlinkMessage {
  return encodeMessage({ protocol: NETLINK_ROUTE, type, flags, head, attributes, tolerated, description });
}

/** struct ifinfomsg. */
function linkHead(index: number, flags: number, change: number): Uint8Array {
  return joinBytes([new Uint8Array(4), u32Bytes(index), u32Bytes(flags), u32Bytes(change)]);
}

/** struct ndmsg. */
function neighbourHead(family: number, index: number, state: number, flags: number): Uint8Array {
  return joinBytes([
    new Uint8Array([family, 0, 0, 0]),
    u32Bytes(index),
    u16Bytes(state),
    new Uint8Array([flags, 0]),
  ]);
}

/** struct rtmsg. struct fib_rule_hdr has the same layout, with the action in place of rtm_type. */
function routeHead(
  family: number,
  prefixLength: number,
  table: number,
  protocol: number,
  scope: number,
  type: number,
  flags: number,
): Uint8Array {
  const fixed = new Uint8Array([family, prefixLength, 0, 0, table, protocol, scope, type]);
  return joinBytes([fixed, u32Bytes(flags)]);
}

function addressMessage(
  type: number,
  flags: number,
  address: KernelAddress & { readonly label?: string },
  scope: 'universe' | 'host',
  tolerated: readonly number[],
  description: string,
): NetlinkMessage {
  const family = familyOf(address.address);
  // In IPv6, the scope follows from the address.
  const scopeNumber = scope === 'host' && family === 4 ? SCOPE_HOST : SCOPE_UNIVERSE;
  const fixed = new Uint8Array([familyNumber(family), address.prefixLength, 0, scopeNumber]);
  const head = joinBytes([fixed, u32Bytes(address.linkIndex)]);
  const bytes = addressBytes(address.address);
  const attributes = [bytesAttribute(IFA.local, bytes), bytesAttribute(IFA.address, bytes)];
  if (family === 4 && address.label !== undefined) attributes.push(textAttribute(IFA.label, address.label));
  if (family === 4 && address.isOffLink === true)
    attributes.push(u32Attribute(IFA.flags, IFA_F_NOPREFIXROUTE));
  if (family === 6) {
    // The address is usable immediately, and gets no route for its subnet.
    attributes.push(u32Attribute(IFA.flags, IFA_F_NODAD | IFA_F_NOPREFIXROUTE));
    // A preferred lifetime of zero: the kernel chooses the address as a source only if a route names it.
    if (scope === 'host') {
      const lifetimes = joinBytes([u32Bytes(0), u32Bytes(INFINITE_LIFETIME), new Uint8Array(8)]);
      attributes.push(bytesAttribute(IFA.cacheInfo, lifetimes));
    }
  }
  return build(type, flags, head, attributes, tolerated, description);
}

function scopeOf({ type, destination, scopeLink }: KernelRoute): number {
  if (type === 'local' && familyOf(destination) === 4) return SCOPE_HOST;
  return scopeLink ? SCOPE_LINK : SCOPE_UNIVERSE;
}

function routeMessage(
  type: number,
  flags: number,
  subject: KernelRoute,
  tolerated: readonly number[],
  description: string,
): NetlinkMessage {
  const [address = '', length = '0'] = subject.destination.split('/');
  const head = routeHead(
    familyNumber(familyOf(address)),
    Number(length),
    subject.table < 256 ? subject.table : RT_TABLE_COMPAT,
    subject.protocol,
    scopeOf(subject),
    ROUTE_TYPES[subject.type],
    subject.onlink ? RTNH_F_ONLINK : 0,
  );
  const { gateway, linkIndex, source, metric, mtu } = subject;
  const attributes = [u32Attribute(RTA.table, subject.table)];
  if (length !== '0') attributes.push(bytesAttribute(RTA.destination, addressBytes(address)));
  if (gateway !== null) attributes.push(bytesAttribute(RTA.gateway, addressBytes(gateway)));
  if (linkIndex !== null) attributes.push(u32Attribute(RTA.link, linkIndex));
  if (source !== null) attributes.push(bytesAttribute(RTA.source, addressBytes(source)));
  if (metric !== 0) attributes.push(u32Attribute(RTA.metric, metric));
  if (mtu !== null) attributes.push(nestedAttribute(RTA.metrics, [u32Attribute(RTAX_MTU, mtu)]));
  return build(type, flags, head, attributes, tolerated, description);
}

function ruleMessage(
  type: number,
  flags: number,
  rule: KernelRule,
  tolerated: readonly number[],
  description: string,
): NetlinkMessage {
  const action = { table: 1, goto: 2, nop: 3, other: 0 }[rule.action.kind];
  const attributes = [u32Attribute(FRA.priority, rule.priority), u8Attribute(FRA.protocol, rule.protocol)];
  if (rule.mark !== null) {
    attributes.push(u32Attribute(FRA.mark, rule.mark), u32Attribute(FRA.markMask, 0xffffffff));
  }
  if (rule.inputLink !== undefined) attributes.push(textAttribute(FRA.inputLink, rule.inputLink));
  if (rule.action.kind === 'table') attributes.push(u32Attribute(FRA.table, rule.action.table));
  if (rule.action.kind === 'goto') attributes.push(u32Attribute(FRA.target, rule.action.priority));
  const head = routeHead(familyNumber(rule.family), 0, 0, 0, 0, action, 0);
  return build(type, flags, head, attributes, tolerated, description);
}
