import {
  DEVICE_IDS,
  type DeviceId,
  encryptedLink,
} from '../../../../agent/network/encryption/core/encryption-names.ts';
import type {
  EncryptedDevice,
  EncryptionState,
  KeyPair,
} from '../../../../agent/network/encryption/core/encryption-plan.ts';
import {
  type EncryptedRoute,
  keyText,
  parseDevice,
  parseEncryptedRoutes,
  parseLink,
  type WireguardPeer,
} from '../../../../agent/network/encryption/core/wireguard-codec.ts';
import {
  parseAttributes,
  parseMessage,
  readU16,
  readU32,
} from '../../../../agent/network/netlink/core/netlink-attributes.ts';
import { parseAddresses } from '../../../../agent/network/netlink/core/netlink-parser.ts';
import type { NetlinkMessage } from '../../../../lib/network/netlink-message.ts';

/** A kernel without devices and routes. */
export const BARE: EncryptionState = {
  devices: [null, null],
  routes: [],
  innerAddresses: [],
  addressedLinks: [],
};

/** Returns a key pair with equal halves for the model. */
export function testKey(number: number): KeyPair {
  const privateKey = new Uint8Array(32);
  new DataView(privateKey.buffer).setUint32(4, number);
  privateKey[31] = 1;
  return { privateKey, publicKey: keyText(privateKey) };
}

const NETLINK_GENERIC = 16;
const [NEWLINK, DELLINK, NEWADDR, DELADDR, NEWROUTE, DELROUTE] = [16, 17, 20, 21, 24, 25] as const;

function deviceOfName(name: string): DeviceId {
  const deviceId = DEVICE_IDS.find((each) => encryptedLink(each) === name);
  if (deviceId === undefined) throw new Error(`a device ${name}`);
  return deviceId;
}

function text(bytes: Uint8Array | undefined): string {
  return String.fromCharCode(...(bytes ?? [])).replace(/\0.*$/s, '');
}

/** Returns the state of a kernel after messages about encrypted networks. Private and public keys are equal. */
export function applyMessages(state: EncryptionState, messages: readonly NetlinkMessage[]): EncryptionState {
  return messages.reduce(applyMessage, state);
}

function withDevice(
  state: EncryptionState,
  deviceId: DeviceId,
  device: EncryptedDevice | null,
): EncryptionState {
  return { ...state, devices: deviceId === 0 ? [device, state.devices[1]] : [state.devices[0], device] };
}

function applyMessage(state: EncryptionState, { protocol, bytes }: NetlinkMessage): EncryptionState {
  if (protocol === NETLINK_GENERIC) return setDevice(state, bytes);
  const type = readU16(bytes, 4);
  if (type === NEWLINK || type === DELLINK) return changeLink(state, type, bytes);
  if (type === NEWADDR || type === DELADDR) {
    const { address = '', linkIndex = 1 } = parseAddresses([withType(bytes, NEWADDR)])[0] ?? {};
    if (linkIndex !== 1) return { ...state, addressedLinks: [...state.addressedLinks, linkIndex] };
    const others = state.innerAddresses.filter((each) => each !== address);
    return { ...state, innerAddresses: type === NEWADDR ? [...others, address] : others };
  }
  const [route] = parseEncryptedRoutes([withType(bytes, NEWROUTE)]);
  if (route === undefined) throw new Error('a route that is not ours');
  if (type === DELROUTE) {
    return { ...state, routes: state.routes.filter((each) => !sameRoute(each, route)) };
  }
  if (!state.devices.some((device) => device?.link.index === route.linkIndex && device.link.up)) {
    throw new Error(`a route to ${route.destination} over a missing device`);
  }
  if (route.source !== undefined && !state.innerAddresses.includes(route.source))
    throw new Error(`a route from the missing address ${route.source}`);
  const others = state.routes.filter(({ destination }) => destination !== route.destination);
  return { ...state, routes: [...others, route] };
}

function withType(bytes: Uint8Array, type: number): Uint8Array {
  const copy = bytes.slice();
  copy[4] = type;
  return copy;
}

function sameRoute(one: EncryptedRoute, other: EncryptedRoute): boolean {
  return one.destination === other.destination && one.linkIndex === other.linkIndex;
}

function changeLink(state: EncryptionState, type: number, bytes: Uint8Array): EncryptionState {
  const parsed = parseMessage(bytes, 16);
  const found = parseLink([bytes]);
  const index = readU32(parsed?.head ?? new Uint8Array(16), 4);
  const named = text(parsed?.attributes.get(3));
  const deviceId = DEVICE_IDS.find(
    (each) => named === encryptedLink(each) || (index !== 0 && state.devices[each]?.link.index === index),
  );
  if (deviceId === undefined) throw new Error('a device that is not ours');
  const before = state.devices[deviceId];
  if (type === DELLINK) {
    const routes = state.routes.filter(({ linkIndex }) => linkIndex !== before?.link.index);
    return { ...withDevice(state, deviceId, null), routes };
  }
  if (found?.isWireguard === true) {
    if (before !== null) throw new Error('made twice');
    const device = { name: named, publicKey: '', port: 0, peers: [] };
    return withDevice(state, deviceId, { link: { ...found, name: named, up: false }, device });
  }
  if (before === null) throw new Error('configured before its creation');
  const link = {
    ...before.link,
    ...(found !== null && found.mtu !== 0 ? { mtu: found.mtu, alias: found.alias } : {}),
    up: before.link.up || found?.up === true,
  };
  return withDevice(state, deviceId, { ...before, link });
}

function setDevice(state: EncryptionState, bytes: Uint8Array): EncryptionState {
  const parsed = parseMessage(bytes, 4);
  // A change has the same format as a response, except for flags and keys.
  const change = parseDevice([bytes]);
  if (parsed === null || change === null) throw new Error('no device named');
  const deviceId = deviceOfName(change.name);
  const before = state.devices[deviceId];
  if (before === null || before.device === null) throw new Error('changed before its creation');
  const privateKey = parsed.attributes.get(3);
  let peers: readonly WireguardPeer[] = parsed.attributes.has(5) ? [] : before.device.peers;
  const entries = parseAttributes(parsed.attributes.get(8) ?? new Uint8Array(0));
  for (const { bytes: entry } of entries) {
    const single = peerOf(entry);
    const has = new Map(parseAttributes(entry).map((attribute) => [attribute.type, attribute.bytes]));
    const rest = peers
      .filter(({ publicKey }) => publicKey !== single.publicKey)
      .map((peer) => ({
        ...peer,
        allowed: peer.allowed.filter((address) => !single.allowed.includes(address)),
      }));
    const known = peers.find(({ publicKey }) => publicKey === single.publicKey);
    if (has.has(3)) peers = rest;
    else {
      const merged: WireguardPeer = {
        publicKey: single.publicKey,
        endpoint: has.has(4) ? single.endpoint : (known?.endpoint ?? ''),
        keepaliveSeconds: has.has(5) ? single.keepaliveSeconds : (known?.keepaliveSeconds ?? 0),
        handshakeAtMs: known?.handshakeAtMs ?? 0,
        allowed: [...new Set([...(known?.allowed ?? []), ...single.allowed])],
      };
      peers = [...rest, merged];
    }
  }
  const device = {
    ...before.device,
    peers,
    ...(privateKey === undefined ? {} : { publicKey: keyText(privateKey) }),
    ...(change.port === 0 ? {} : { port: change.port }),
  };
  return withDevice(state, deviceId, { ...before, device });
}

/** Parses one peer of a change. */
function peerOf(entry: Uint8Array): WireguardPeer {
  const head = new Uint8Array(20);
  const name = new Uint8Array([6, 0, 2, 0, 120, 0, 0, 0]);
  const inner = new Uint8Array(entry.length + 4);
  new DataView(inner.buffer).setUint16(0, inner.length, true);
  inner.set(entry, 4);
  const outer = new Uint8Array(inner.length + 4);
  new DataView(outer.buffer).setUint16(0, outer.length, true);
  new DataView(outer.buffer).setUint16(2, 8, true);
  outer.set(inner, 4);
  const message = new Uint8Array([...head, ...name, ...outer]);
  const peer = parseDevice([message])?.peers[0];
  if (peer === undefined) throw new Error('no peer');
  return peer;
}
