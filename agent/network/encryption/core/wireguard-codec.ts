import type { NetlinkMessage } from '../../../../lib/network/netlink-message.ts';
import { joinBytes } from '../../../../lib/text/units.ts';
import { AF_INET, AF_INET6, familyOf, formatAddressBytes, tryAddressBytes } from '../../core/address.ts';
import { type KernelRoute, PLAIN_ROUTE } from '../../core/kernel-state.ts';
import { GENERIC_HEAD_BYTES, genericMessage } from '../../netlink/core/generic-netlink.ts';
import {
  type Attribute,
  bytesAttribute,
  NLM_F_ACK,
  NLM_F_DUMP,
  NLM_F_REQUEST,
  nestedAttribute,
  parseAttributes,
  parseMessage,
  readU16,
  readU32,
  textAttribute,
  u8Attribute,
  u16Bytes,
  u32Attribute,
} from '../../netlink/core/netlink-attributes.ts';
import {
  createDevice,
  deleteRoute,
  IFF_UP,
  IFLA,
  LINK_INFO,
  RTM_NEWLINK,
  replaceRoute,
} from '../../netlink/core/netlink-codec.ts';
import { LINK_HEAD_BYTES, parseRoutes, text } from '../../netlink/core/netlink-parser.ts';
import { ENCRYPTED_ROUTE_PROTOCOL } from './encryption-names.ts';

/** Constants of linux/wireguard.h. */
const GET_DEVICE = 0;
const SET_DEVICE = 1;
const DEVICE = { name: 2, privateKey: 3, publicKey: 4, flags: 5, port: 6, peers: 8 } as const;
const DEVICE_REPLACE_PEERS = 1;
const PEER = {
  publicKey: 1,
  flags: 3,
  endpoint: 4,
  keepalive: 5,
  lastHandshake: 6,
  allowed: 9,
} as const;
const PEER_REMOVE = 1;
const ALLOWED = { family: 1, address: 2, prefixLength: 3 } as const;
/** The length of a Curve25519 key. */
const KEY_BYTES = 32;

export interface WireguardPeer {
  /** Base64. */
  readonly publicKey: string;
  /** `address:port`, `[address6]:port`; empty = none. */
  readonly endpoint: string;
  /** 0 = off. */
  readonly keepaliveSeconds: number;
  /** The time of the last handshake, after which packets can pass; 0 = none. */
  readonly handshakeAtMs: number;
  /** The addresses that the peer may use: `10.0.0.3/32`, `fd00::3/128`. */
  readonly allowed: readonly string[];
}

export interface WireguardDevice {
  readonly name: string;
  /** In base64; empty when the device has no key. */
  readonly publicKey: string;
  readonly port: number;
  readonly peers: readonly WireguardPeer[];
}

/** Changes to one peer. Absent fields stay as they are. A missing peer is created. */
export interface PeerChange {
  readonly publicKey: string;
  readonly remove?: boolean;
  readonly endpoint?: string;
  readonly keepaliveSeconds?: number;
  /** Addresses to add. They are removed from other peers of the device. */
  readonly allowed?: readonly string[];
}

export interface DeviceChange {
  readonly privateKey?: Uint8Array;
  readonly port?: number;
  /** Removes all existing peers. */
  readonly replacePeers?: boolean;
  readonly peers?: readonly PeerChange[];
}

export function getDevice(family: number, name: string): NetlinkMessage {
  return genericMessage(
    { family, command: GET_DEVICE, flags: NLM_F_REQUEST | NLM_F_ACK | NLM_F_DUMP },
    [textAttribute(DEVICE.name, name)],
    [],
    `read ${name}`,
  );
}

export function setDevice(family: number, name: string, change: DeviceChange): NetlinkMessage {
  const attributes = [textAttribute(DEVICE.name, name)];
  if (change.replacePeers === true) attributes.push(u32Attribute(DEVICE.flags, DEVICE_REPLACE_PEERS));
  if (change.privateKey !== undefined) attributes.push(bytesAttribute(DEVICE.privateKey, change.privateKey));
  if (change.port !== undefined) attributes.push(bytesAttribute(DEVICE.port, u16Bytes(change.port)));
  if (change.peers !== undefined) {
    attributes.push(nestedAttribute(DEVICE.peers, change.peers.map(peerAttribute)));
  }
  const header = { family, command: SET_DEVICE, flags: NLM_F_REQUEST | NLM_F_ACK };
  return genericMessage(header, attributes, [], `set ${name}`);
}

/**
 * Parses the answer to `getDevice`; null when there is no device. A long answer has several messages, and the later ones
 * have only peers.
 */
export function parseDevice(messages: readonly Uint8Array[]): WireguardDevice | null {
  let device: WireguardDevice | null = null;
  const peers = new Map<string, WireguardPeer>();
  for (const message of messages) {
    const attributes = parseMessage(message, GENERIC_HEAD_BYTES)?.attributes;
    const name = attributes?.get(DEVICE.name);
    if (attributes === undefined) continue;
    const port = attributes.get(DEVICE.port);
    if (name !== undefined) {
      device ??= {
        name: text(name),
        publicKey: keyText(attributes.get(DEVICE.publicKey)),
        port: port === undefined ? 0 : readU16(port, 0),
        peers: [],
      };
    }
    for (const { bytes } of parseAttributes(attributes.get(DEVICE.peers) ?? new Uint8Array(0))) {
      const peer = parsePeer(bytes);
      const known = peers.get(peer.publicKey);
      // The addresses of a peer can continue in the next message.
      peers.set(
        peer.publicKey,
        known === undefined ? peer : { ...known, allowed: [...known.allowed, ...peer.allowed] },
      );
    }
  }
  return device === null ? null : { ...device, peers: [...peers.values()] };
}

/** Returns a key in base64; empty when there is none, which the kernel may report as zeros. */
export function keyText(bytes: Uint8Array | undefined): string {
  if (bytes === undefined || bytes.every((byte) => byte === 0)) return '';
  return btoa(String.fromCharCode(...bytes));
}

/** Decodes a base64 key; null when it is invalid. */
export function keyBytes(text: string): Uint8Array | null {
  if (!/^[A-Za-z0-9+/]{43}=$/.test(text)) return null;
  const bytes = Uint8Array.from(atob(text), (letter) => letter.charCodeAt(0));
  return bytes.length === KEY_BYTES ? bytes : null;
}

function peerAttribute(change: PeerChange): Attribute {
  const attributes = [
    bytesAttribute(PEER.publicKey, keyBytes(change.publicKey) ?? new Uint8Array(KEY_BYTES)),
  ];
  if (change.remove === true) attributes.push(u32Attribute(PEER.flags, PEER_REMOVE));
  if (change.endpoint !== undefined) {
    const address = socketAddressBytes(change.endpoint);
    if (address !== null) attributes.push(bytesAttribute(PEER.endpoint, address));
  }
  if (change.keepaliveSeconds !== undefined) {
    attributes.push(bytesAttribute(PEER.keepalive, u16Bytes(change.keepaliveSeconds)));
  }
  if (change.allowed !== undefined) {
    attributes.push(nestedAttribute(PEER.allowed, change.allowed.flatMap(allowedAttribute)));
  }
  return nestedAttribute(0, attributes);
}

function allowedAttribute(block: string): readonly Attribute[] {
  const [address = '', length = ''] = block.split('/');
  const bytes = tryAddressBytes(address);
  if (bytes === null) return [];
  return [
    nestedAttribute(0, [
      bytesAttribute(ALLOWED.family, u16Bytes(bytes.length === 4 ? AF_INET : AF_INET6)),
      bytesAttribute(ALLOWED.address, bytes),
      u8Attribute(ALLOWED.prefixLength, Number(length)),
    ]),
  ];
}

function parsePeer(bytes: Uint8Array): WireguardPeer {
  const attributes = new Map(parseAttributes(bytes).map(({ type, bytes: value }) => [type, value]));
  const keepalive = attributes.get(PEER.keepalive);
  const handshake = attributes.get(PEER.lastHandshake);
  const allowed = parseAttributes(attributes.get(PEER.allowed) ?? new Uint8Array(0)).flatMap((entry) => {
    const parts = new Map(parseAttributes(entry.bytes).map(({ type, bytes: value }) => [type, value]));
    const address = parts.get(ALLOWED.address);
    const length = parts.get(ALLOWED.prefixLength)?.[0];
    return address === undefined || length === undefined ? [] : [`${formatAddressBytes(address)}/${length}`];
  });
  return {
    publicKey: keyText(attributes.get(PEER.publicKey)),
    endpoint: readSocketAddress(attributes.get(PEER.endpoint)),
    keepaliveSeconds: keepalive === undefined ? 0 : readU16(keepalive, 0),
    // A struct timespec with 64 bits for the seconds, of which the lower half lasts until 2106.
    handshakeAtMs: handshake === undefined || handshake.length < 8 ? 0 : readU32(handshake, 0) * 1_000,
    allowed,
  };
}

export function socketAddress(address: string, port: number): string {
  return address.includes(':') ? `[${address}]:${port}` : `${address}:${port}`;
}

/** Returns the text as struct sockaddr_in or sockaddr_in6; null when it is invalid. */
export function socketAddressBytes(text: string): Uint8Array | null {
  const [, address = '', port = ''] = /^\[?([^\]]*)\]?:(\d+)$/.exec(text) ?? [];
  const bytes = tryAddressBytes(address);
  if (bytes === null) return null;
  const portBytes = new Uint8Array([Number(port) >>> 8, Number(port) & 255]);
  if (bytes.length === 4) return joinBytes([u16Bytes(AF_INET), portBytes, bytes, new Uint8Array(8)]);
  return joinBytes([u16Bytes(AF_INET6), portBytes, new Uint8Array(4), bytes, new Uint8Array(4)]);
}

/** Returns the text of a socket address; empty when there is none. */
export function readSocketAddress(bytes: Uint8Array | undefined): string {
  if (bytes === undefined || bytes.length < 8) return '';
  const port = (bytes[2] ?? 0) * 256 + (bytes[3] ?? 0);
  const isIpv6 = readU16(bytes, 0) === AF_INET6;
  const address = isIpv6 ? bytes.subarray(8, 24) : bytes.subarray(4, 8);
  return socketAddress(formatAddressBytes(address) ?? '', port);
}

const KIND = 'wireguard';

/** A network device that has one of the names that Skep uses for WireGuard. */
export interface EncryptedLink {
  readonly index: number;
  readonly name: string;
  /** False when another kind of device has the name. */
  readonly isWireguard: boolean;
  readonly mtu: number;
  readonly up: boolean;
  /** The text that `setLinkUp` stored in the device. */
  readonly alias: string;
}

/** A route to one address (`10.0.0.3/32`, `fd00::3/128`) in the main table. */
export interface EncryptedRoute {
  readonly destination: string;
  readonly linkIndex: number;
  /** The source address of the node's own packets; absent = the kernel chooses one. */
  readonly source?: string;
}

/** Parses the answer to `findLink`; null when there is no such device. */
export function parseLink(messages: readonly Uint8Array[]): EncryptedLink | null {
  for (const message of messages) {
    const parsed = parseMessage(message, LINK_HEAD_BYTES);
    if (parsed === null || parsed.type !== RTM_NEWLINK) continue;
    const { head, attributes } = parsed;
    const mtu = attributes.get(IFLA.mtu);
    const info = parseAttributes(attributes.get(IFLA.linkInfo) ?? new Uint8Array(0));
    return {
      index: readU32(head, 4),
      name: text(attributes.get(IFLA.name)),
      isWireguard: text(info.find(({ type }) => type === LINK_INFO.kind)?.bytes) === KIND,
      mtu: mtu === undefined ? 0 : readU32(mtu, 0),
      up: (readU32(head, 8) & IFF_UP) !== 0,
      alias: text(attributes.get(IFLA.alias)),
    };
  }
  return null;
}

/** Builds the request that creates a WireGuard device without a key. */
export function createLink(name: string, index: number, mtu: number): NetlinkMessage {
  return createDevice({ name, index, kind: KIND }, [u32Attribute(IFLA.mtu, mtu)], []);
}

/** Builds the request that adds a route, or moves it to another device. */
export function replaceEncryptedRoute(route: EncryptedRoute): NetlinkMessage {
  return replaceRoute(inMainTable(route));
}

/** Succeeds when the route or its device is gone. */
export function deleteEncryptedRoute(route: EncryptedRoute): NetlinkMessage {
  return deleteRoute(inMainTable(route));
}

export function parseEncryptedRoutes(messages: readonly Uint8Array[]): readonly EncryptedRoute[] {
  return parseRoutes(messages).flatMap(({ protocol, destination, linkIndex, source }) =>
    protocol === ENCRYPTED_ROUTE_PROTOCOL && linkIndex !== null
      ? [{ destination, linkIndex, ...(source === null ? {} : { source }) }]
      : [],
  );
}

function inMainTable({ destination, linkIndex, source }: EncryptedRoute): KernelRoute {
  const scopeLink = familyOf(destination) === 4;
  return {
    ...PLAIN_ROUTE,
    destination,
    linkIndex,
    scopeLink,
    source: source ?? null,
    protocol: ENCRYPTED_ROUTE_PROTOCOL,
  };
}
