import {
  AF_INET,
  AF_INET6,
  defaultBlock,
  type Family,
  formatAddressBytes,
  formatMac,
} from '../../core/address.ts';
import type {
  KernelAddress,
  KernelForwarding,
  KernelLink,
  KernelNeighbour,
  KernelRoute,
  KernelRule,
  KernelVxlan,
  RouteType,
  RuleAction,
} from '../../core/kernel-state.ts';
import { parseAttributes, parseMessage, readU16, readU32 } from './netlink-attributes.ts';
import {
  DEVCONF_ROUTE_LOCALNET,
  DEVCONF_RP_FILTER,
  FRA,
  IFA,
  IFF_UP,
  IFLA,
  INET_CONF,
  LINK_INFO,
  NDA,
  NUD_PERMANENT,
  RP_FILTER_LOOSE,
  RTA,
  RTAX_MTU,
  RTM_NEWADDR,
  RTM_NEWLINK,
  RTM_NEWNEIGH,
  RTM_NEWROUTE,
  RTM_NEWRULE,
  RTNH_F_ONLINK,
  SCOPE_LINK,
  VXLAN,
} from './netlink-codec.ts';

export const LINK_HEAD_BYTES = 16;
const ADDRESS_HEAD_BYTES = 8;
const ROUTE_HEAD_BYTES = 12;
const NEIGHBOUR_HEAD_BYTES = 12;

const DECODER = new TextDecoder('latin1');

type Attributes = ReadonlyMap<number, Uint8Array>;

/** The types of routes by their RTN number in linux/rtnetlink.h. */
const ROUTE_TYPES: ReadonlyMap<number, RouteType> = new Map([
  [1, 'unicast'],
  [2, 'local'],
  [8, 'prohibit'],
]);

/** Returns the devices in the answer to `dumpMessage('links')`. Other messages are ignored. */
export function parseLinks(messages: readonly Uint8Array[]): readonly KernelLink[] {
  return collect(messages, RTM_NEWLINK, LINK_HEAD_BYTES, (head, attributes) => ({
    index: readU32(head, 4),
    name: text(attributes.get(IFLA.name)),
    mac: formatMac(attributes.get(IFLA.address) ?? new Uint8Array(0)),
    mtu: number(attributes.get(IFLA.mtu)),
    up: (readU32(head, 8) & IFF_UP) !== 0,
    vxlan: parseVxlan(attributes.get(IFLA.linkInfo)),
    ...(lacksAddressing(attributes.get(IFLA.familySettings)) ? { lacksAddressing: true } : {}),
  }));
}

/** Reports whether a device lacks the loose reverse path filter or `route_localnet` (see `setLinkAddressing`). */
function lacksAddressing(familySettings: Uint8Array | undefined): boolean {
  const inet = attributeIn(familySettings, AF_INET);
  const settings = attributeIn(inet, INET_CONF);
  if (settings === undefined || settings.byteLength < DEVCONF_ROUTE_LOCALNET * 4) return false;
  // The attribute is an array of all IPv4 settings, whose numbers start at 1.
  const settingOf = (setting: number) => readU32(settings, (setting - 1) * 4);
  return settingOf(DEVCONF_RP_FILTER) !== RP_FILTER_LOOSE || settingOf(DEVCONF_ROUTE_LOCALNET) !== 1;
}

function attributeIn(bytes: Uint8Array | undefined, type: number): Uint8Array | undefined {
  return bytes && parseAttributes(bytes).find((attribute) => attribute.type === type)?.bytes;
}

export function parseAddresses(messages: readonly Uint8Array[]): readonly KernelAddress[] {
  return collect(messages, RTM_NEWADDR, ADDRESS_HEAD_BYTES, (head, attributes) => ({
    linkIndex: readU32(head, 4),
    address: address(attributes.get(IFA.local) ?? attributes.get(IFA.address)) ?? '0.0.0.0',
    prefixLength: head[1] ?? 0,
  }));
}

export function parseRoutes(messages: readonly Uint8Array[]): readonly KernelRoute[] {
  return collect(messages, RTM_NEWROUTE, ROUTE_HEAD_BYTES, (head, attributes) => {
    const family = familyOfHead(head);
    if (family === null) return null;
    const table = attributes.get(RTA.table);
    const type = ROUTE_TYPES.get(head[7] ?? 0) ?? 'other';
    const link = attributes.get(RTA.link);
    return {
      table: table === undefined ? (head[4] ?? 0) : readU32(table, 0),
      destination: destination(family, address(attributes.get(RTA.destination)), head[1] ?? 0),
      metric: number(attributes.get(RTA.metric)),
      type,
      gateway: address(attributes.get(RTA.gateway)),
      linkIndex: link === undefined || type === 'prohibit' ? null : readU32(link, 0),
      onlink: (readU32(head, 8) & RTNH_F_ONLINK) !== 0,
      scopeLink: head[6] === SCOPE_LINK,
      source: address(attributes.get(RTA.source)),
      mtu: routeMtu(attributes.get(RTA.metrics)),
      protocol: head[5] ?? 0,
    };
  });
}

export function parseNeighbours(messages: readonly Uint8Array[]): readonly KernelNeighbour[] {
  return collect(messages, RTM_NEWNEIGH, NEIGHBOUR_HEAD_BYTES, (head, attributes) => {
    const found = address(attributes.get(NDA.destination));
    if (familyOfHead(head) === null || found === null) return null;
    return {
      linkIndex: readU32(head, 4),
      address: found,
      mac: formatMac(attributes.get(NDA.mac) ?? new Uint8Array(0)),
      permanent: (readU16(head, 8) & NUD_PERMANENT) !== 0,
    };
  });
}

/** Returns the FDB entries with a remote IPv4 address in the answer to `dumpMessage('forwarding')`. */
export function parseForwarding(messages: readonly Uint8Array[]): readonly KernelForwarding[] {
  return collect(messages, RTM_NEWNEIGH, NEIGHBOUR_HEAD_BYTES, (head, attributes) => {
    const remote = address(attributes.get(NDA.destination));
    const mac = attributes.get(NDA.mac);
    if (remote === null || mac === undefined) return null;
    return { linkIndex: readU32(head, 4), mac: formatMac(mac), remote };
  });
}

export function parseRules(messages: readonly Uint8Array[]): readonly KernelRule[] {
  return collect(messages, RTM_NEWRULE, ROUTE_HEAD_BYTES, (head, attributes) => {
    const family = familyOfHead(head);
    if (family === null) return null;
    // The kernel omits a mark of 0, but not its mask.
    const hasMark = attributes.has(FRA.markMask) || attributes.has(FRA.mark);
    return {
      family,
      priority: number(attributes.get(FRA.priority)),
      mark: hasMark ? number(attributes.get(FRA.mark)) : null,
      ...(attributes.has(FRA.inputLink) ? { inputLink: text(attributes.get(FRA.inputLink)) } : {}),
      action: ruleAction(head, attributes),
      protocol: attributes.get(FRA.protocol)?.[0] ?? 0,
    };
  });
}

/** The numbers are FR_ACT_TO_TBL, FR_ACT_GOTO and FR_ACT_NOP of linux/fib_rules.h. */
function ruleAction(head: Uint8Array, attributes: Attributes): RuleAction {
  switch (head[7]) {
    case 1: {
      const table = attributes.get(FRA.table);
      return { kind: 'table', table: table === undefined ? (head[4] ?? 0) : readU32(table, 0) };
    }
    case 2:
      return { kind: 'goto', priority: number(attributes.get(FRA.target)) };
    case 3:
      return { kind: 'nop' };
    default:
      return { kind: 'other' };
  }
}

function parseVxlan(info: Uint8Array | undefined): KernelVxlan | null {
  if (info === undefined) return null;
  const outer = new Map(parseAttributes(info).map(({ type, bytes }) => [type, bytes]));
  if (text(outer.get(LINK_INFO.kind)) !== 'vxlan') return null;
  const inner = parseAttributes(outer.get(LINK_INFO.data) ?? new Uint8Array(0));
  const data = new Map(inner.map(({ type, bytes }) => [type, bytes]));
  const port = data.get(VXLAN.port);
  return {
    id: number(data.get(VXLAN.id)),
    local: address(data.get(VXLAN.local)) ?? '0.0.0.0',
    port: port === undefined ? 0 : (port[0] ?? 0) * 256 + (port[1] ?? 0),
    learning: (data.get(VXLAN.learning)?.[0] ?? 0) !== 0,
    hasChecksums: (data.get(VXLAN.udpChecksum)?.[0] ?? 0) !== 0,
  };
}

function collect<T>(
  messages: readonly Uint8Array[],
  type: number,
  headBytes: number,
  read: (head: Uint8Array, attributes: Attributes) => T | null,
): readonly T[] {
  const found: T[] = [];
  for (const message of messages) {
    const parsed = parseMessage(message, headBytes);
    if (parsed === null || parsed.type !== type) continue;
    const item = read(parsed.head, parsed.attributes);
    if (item !== null) found.push(item);
  }
  return found;
}

function address(bytes: Uint8Array | undefined): string | null {
  return bytes === undefined ? null : formatAddressBytes(bytes);
}

function familyOfHead(head: Uint8Array): Family | null {
  if (head[0] === AF_INET) return 4;
  return head[0] === AF_INET6 ? 6 : null;
}

function destination(family: Family, found: string | null, prefixLength: number): string {
  return found === null && prefixLength === 0
    ? defaultBlock(family)
    : `${found ?? defaultBlock(family).split('/')[0]}/${prefixLength}`;
}

/** RTAX_MTU among RTA_METRICS. */
function routeMtu(metrics: Uint8Array | undefined): number | null {
  if (metrics === undefined) return null;
  const mtu = parseAttributes(metrics).find(({ type }) => type === RTAX_MTU);
  return mtu === undefined ? null : number(mtu.bytes);
}

function number(bytes: Uint8Array | undefined): number {
  return bytes === undefined || bytes.length < 4 ? 0 : readU32(bytes, 0);
}

/** Returns the text before the first NUL byte. */
export function text(bytes: Uint8Array | undefined): string {
  if (bytes === undefined) return '';
  const end = bytes.indexOf(0);
  return DECODER.decode(end < 0 ? bytes : bytes.subarray(0, end));
}
