import { ENOENT } from '../../../../lib/errno.ts';
import type { NetlinkMessage } from '../../../../lib/network/netlink-message.ts';
import { addressBytes, familyOf, formatAddressBytes } from '../../core/address.ts';
import { FAMILY_NUMBERS, type MeshFamily } from '../../mesh/core/mesh-family.ts';
import {
  type Attribute,
  be16Attribute,
  be32Attribute,
  bytesAttribute,
  encodeMessage,
  NETLINK_NETFILTER,
  NLM_F_ACK,
  NLM_F_DUMP,
  NLM_F_REQUEST,
  nestedAttribute,
  parseAttributes,
  parseMessage,
  u8Attribute,
  u32Bytes,
} from '../../netlink/core/netlink-attributes.ts';

// Numbers from linux/netfilter/nfnetlink_conntrack.h, nf_conntrack_common.h and errno(3).
const SUBSYSTEM_CTNETLINK = 1 << 8;
const CTNL_NEW = SUBSYSTEM_CTNETLINK | 0;
const CTNL_GET = SUBSYSTEM_CTNETLINK | 1;
const CTNL_DELETE = SUBSYSTEM_CTNETLINK | 2;
const AF_UNSPEC = 0;
const CTA_TUPLE_ORIG = 1;
const CTA_TUPLE_REPLY = 2;
const CTA_STATUS = 3;
const CTA_ID = 12;
const CTA_ZONE = 18;
const CTA_FILTER = 25;
const CTA_STATUS_MASK = 26;
const IPS_SEEN_REPLY = 1 << 1;
const IPS_DST_NAT = 1 << 5;
const UNANSWERED_MASK = IPS_SEEN_REPLY | IPS_DST_NAT;
const CTA_FILTER_REQUEST_FLAGS = 1;
const CTA_FILTER_REPLY_FLAGS = 2;
const FILTER_IP_SOURCE = 1;
const FILTER_PROTOCOL = 1 << 3;
const FILTER_DESTINATION_PORT = 1 << 5;
const TUPLE_IP = 1;
const TUPLE_PROTOCOL = 2;
const PROTOCOL_NUMBER = 1;
const PROTOCOL_PORT = 3;
/** The source address of a tuple: CTA_IP_V4_SRC and CTA_IP_V6_SRC. */
const SOURCE_TYPES: Readonly<Record<MeshFamily, number>> = { ip: 1, ip6: 3 };
/** The destination address of a tuple: CTA_IP_V4_DST and CTA_IP_V6_DST. */
const DESTINATION_TYPES: Readonly<Record<MeshFamily, number>> = { ip: 2, ip6: 4 };
const HEAD_BYTES = 4;

/** The fields of a tracked connection that are needed to select and delete it. */
export interface TrackedConnection {
  /** The source address of the responses: after translation, the task's address. */
  readonly replyAddress: string;
  /** The address that the client used, before translation. */
  readonly originalAddress: string;
  readonly originalPort: number;
  /** The address of the client, before translation. */
  readonly clientAddress: string;
  /** 6 = TCP, 17 = UDP. */
  readonly protocol: number;
  /** True if the kernel has translated the destination, and seen no reply. */
  readonly isUnanswered: boolean;
  /** The kernel's attributes that identify the entry. */
  readonly identity: readonly { readonly type: number; readonly bytes: Uint8Array }[];
}

/** Selects tracked connections that match all fields that are not null. The kernel scans its whole table. */
export interface ConnectionFilter {
  /** Null selects both families in one scan. The other fields must then be null, as filters need a family. */
  readonly family: MeshFamily | null;
  readonly replyAddress: string | null;
  readonly protocol: number | null;
  /** The port that the client used, before translation. */
  readonly originalPort: number | null;
  /** Needs no family. Linux before 5.15 ignores it. */
  readonly isUnanswered?: true;
}

export function dumpConnections(filter: ConnectionFilter): NetlinkMessage {
  const { replyAddress, protocol, originalPort } = filter;
  const requestFields: Attribute[] = [];
  const attributes: Attribute[] = [];
  let requestFlags = 0;
  let replyFlags = 0;
  if (protocol !== null) {
    requestFields.push(u8Attribute(PROTOCOL_NUMBER, protocol));
    requestFlags |= FILTER_PROTOCOL;
  }
  if (originalPort !== null) {
    requestFields.push(be16Attribute(PROTOCOL_PORT, originalPort));
    requestFlags |= FILTER_DESTINATION_PORT;
  }
  if (requestFields.length > 0) {
    attributes.push(nestedAttribute(CTA_TUPLE_ORIG, [nestedAttribute(TUPLE_PROTOCOL, requestFields)]));
  }
  let { family } = filter;
  let description = 'list connections';
  if (replyAddress !== null) {
    family = meshFamilyOf(replyAddress);
    description += ` answered by ${replyAddress}`;
    const source = bytesAttribute(SOURCE_TYPES[family], addressBytes(replyAddress));
    attributes.push(nestedAttribute(CTA_TUPLE_REPLY, [nestedAttribute(TUPLE_IP, [source])]));
    replyFlags = FILTER_IP_SOURCE;
  }
  if (attributes.length > 0) {
    const flagAttributes = [
      bytesAttribute(CTA_FILTER_REQUEST_FLAGS, u32Bytes(requestFlags)),
      bytesAttribute(CTA_FILTER_REPLY_FLAGS, u32Bytes(replyFlags)),
    ];
    attributes.push(nestedAttribute(CTA_FILTER, flagAttributes));
  }
  if (filter.isUnanswered) {
    description += ' without an answer';
    attributes.push(be32Attribute(CTA_STATUS, IPS_DST_NAT), be32Attribute(CTA_STATUS_MASK, UNANSWERED_MASK));
  }
  return message(family, CTNL_GET, NLM_F_REQUEST | NLM_F_DUMP, attributes, description);
}

/** Succeeds when the connection is already gone. */
export function deleteConnection(connection: TrackedConnection): NetlinkMessage {
  const attributes = connection.identity.map(
    ({ type, bytes }): Attribute =>
      type === CTA_TUPLE_ORIG
        ? { type, value: { kind: 'nested', head: bytes, attributes: [] } }
        : bytesAttribute(type, bytes),
  );
  return message(
    meshFamilyOf(connection.replyAddress),
    CTNL_DELETE,
    NLM_F_REQUEST | NLM_F_ACK,
    attributes,
    `delete connections answered by ${connection.replyAddress}`,
  );
}

export function parseConnections(messages: readonly Uint8Array[]): readonly TrackedConnection[] {
  const connections: TrackedConnection[] = [];
  for (const bytes of messages) {
    const parsed = parseMessage(bytes, HEAD_BYTES);
    if (parsed === null || parsed.type !== CTNL_NEW) continue;
    const family = parsed.head[0] === FAMILY_NUMBERS.ip6 ? 'ip6' : 'ip';
    const reply = parsed.attributes.get(CTA_TUPLE_REPLY);
    if (reply === undefined) continue;
    const tuple = attributesOf(reply);
    const source = findAttribute(tuple.get(TUPLE_IP), SOURCE_TYPES[family]);
    const replyAddress = source === undefined ? null : formatAddressBytes(source);
    if (replyAddress === null) continue;
    const protocol = findAttribute(tuple.get(TUPLE_PROTOCOL), PROTOCOL_NUMBER);
    const original = attributesOf(parsed.attributes.get(CTA_TUPLE_ORIG));
    const addressOf = (type: number): string => {
      const found = findAttribute(original.get(TUPLE_IP), type);
      return (found === undefined ? null : formatAddressBytes(found)) ?? '';
    };
    connections.push({
      replyAddress,
      originalAddress: addressOf(DESTINATION_TYPES[family]),
      clientAddress: addressOf(SOURCE_TYPES[family]),
      originalPort: portOf(findAttribute(original.get(TUPLE_PROTOCOL), PROTOCOL_PORT)),
      protocol: protocol?.[0] ?? 0,
      // The status is big-endian, and both bits are in its last byte.
      isUnanswered: ((parsed.attributes.get(CTA_STATUS)?.at(-1) ?? 0) & UNANSWERED_MASK) === IPS_DST_NAT,
      identity: [CTA_TUPLE_ORIG, CTA_ID, CTA_ZONE].flatMap((type) => {
        const value = parsed.attributes.get(type);
        return value === undefined ? [] : [{ type, bytes: value }];
      }),
    });
  }
  return connections;
}

function meshFamilyOf(address: string): MeshFamily {
  return familyOf(address) === 4 ? 'ip' : 'ip6';
}

function attributesOf(bytes: Uint8Array | undefined): ReadonlyMap<number, Uint8Array> {
  const attributes = bytes === undefined ? [] : parseAttributes(bytes);
  return new Map(attributes.map((attribute) => [attribute.type, attribute.bytes]));
}

/** Returns 0 if the attribute is missing, as for ICMP. */
function portOf(bytes: Uint8Array | undefined): number {
  return bytes === undefined ? 0 : ((bytes[0] ?? 0) << 8) | (bytes[1] ?? 0);
}

function findAttribute(bytes: Uint8Array | undefined, type: number): Uint8Array | undefined {
  if (bytes === undefined) return undefined;
  return parseAttributes(bytes).find((attribute) => attribute.type === type)?.bytes;
}

function message(
  family: MeshFamily | null,
  type: number,
  messageFlags: number,
  attributes: readonly Attribute[],
  description: string,
): NetlinkMessage {
  return encodeMessage({
    protocol: NETLINK_NETFILTER,
    type,
    flags: messageFlags,
    head: new Uint8Array([family === null ? AF_UNSPEC : FAMILY_NUMBERS[family], 0, 0, 0]),
    attributes,
    tolerated: [ENOENT],
    description,
  });
}
