import type { EncryptionKey } from '../../../../lib/domain/objects.ts';
import type { NetlinkMessage } from '../../../../lib/network/netlink-message.ts';
import { isInnerAddress } from '../../../../lib/network/node-encryption.ts';
import type { KernelAddress } from '../../core/kernel-state.ts';
import { LOOPBACK_INDEX } from '../../core/names.ts';
import {
  addAddress,
  deleteAddress,
  deleteLink,
  disableLinkLocal6,
  setLinkAddressing,
  setLinkUp,
} from '../../netlink/core/netlink-codec.ts';
import { contactsOf, lacksHandshake, type PeerInput, planPeers } from './encrypted-peers.ts';
import {
  DEVICE_IDS,
  type DeviceId,
  encryptedLink,
  encryptedLinkIndex,
  encryptedPort,
  IDLE_PHASE_MS,
  KEY_PERIOD_MS,
  RENEWAL_MS,
} from './encryption-names.ts';
import { EMPTY_VIEW, type EncryptedPeer, type EncryptionView } from './encryption-view.ts';
import {
  createLink,
  deleteEncryptedRoute,
  type EncryptedLink,
  type EncryptedRoute,
  replaceEncryptedRoute,
  setDevice,
  socketAddress,
  type WireguardDevice,
  type WireguardPeer,
} from './wireguard-codec.ts';

/** A link and its WireGuard state. `device` is null if the link is not a WireGuard device. */
export interface EncryptedDevice {
  readonly link: EncryptedLink;
  readonly device: WireguardDevice | null;
}

export interface EncryptionState {
  /** The node's two WireGuard devices. The index is the device ID. */
  readonly devices: readonly [EncryptedDevice | null, EncryptedDevice | null];
  readonly routes: readonly EncryptedRoute[];
  /** The inner addresses that the node has on its loopback device. */
  readonly innerAddresses: readonly string[];
  /** The indexes of the devices that have `DEVICE_ADDRESS`. */
  readonly addressedLinks: readonly number[];
}

export interface KeyPair {
  readonly privateKey: Uint8Array;
  /** Base64. */
  readonly publicKey: string;
}

export interface EncryptionInput {
  /** Null before the first network state. Peers and routes then stay as an earlier daemon left them. */
  readonly view: EncryptionView | null;
  readonly state: EncryptionState;
  readonly schedule: KeySchedule;
  readonly nodeId: string;
  readonly dataPathPort: number;
  /** True to start the handshake with every peer that has none, even where the peer should start it. */
  readonly initiatesAll: boolean;
  /** For how long each peer has had no handshake on any device, by node ID. */
  readonly unreachedForMs: ReadonlyMap<string, number>;
  readonly nowMs: number;
  /** Null = not known yet, so existing devices keep theirs. */
  readonly mtu: number | null;
  /** The ID of WireGuard's netlink family. */
  readonly family: number;
  /** New key pairs by device, in case they are needed. */
  readonly newKeys: readonly [KeyPair, KeyPair];
}

export interface EncryptionPlan {
  /** Messages in the order in which they must be sent. */
  readonly messages: readonly NetlinkMessage[];
  /** The public keys for other nodes after these messages, newest first. */
  readonly keys: readonly EncryptionKey[];
  /** The devices that get a new key. */
  readonly renewed: readonly DeviceId[];
  /** The number of peers without a handshake on the preferred device. */
  readonly unanswered: number;
  /** The state of each peer with an inner address. */
  readonly contacts: readonly PeerContact[];
}

export interface PeerContact {
  readonly nodeId: string;
  /** Whether any device has a recent handshake. */
  readonly hasHandshake: boolean;
  readonly endpoint: string;
  /** The peer's ports without a recent handshake. */
  readonly silentPorts: readonly number[];
}

/** `renew` changes only the key of the device. */
type DeviceAction = 'keep' | 'renew' | 'create';

/**
 * Two nodes may send to each other through different devices. On a device without an IPv4 address, the kernel's loose
 * reverse path filter acts like the strict one, and would drop these packets.
 */
export const DEVICE_ADDRESS = '169.254.1.3';
/** The MTU of a new device until that of the node's link is known. */
const USUAL_MTU = 1_420;
const ALIAS_PREFIX = 'skep: key of period ';

/**
 * Plans the changes to devices, peers and routes. Existing routes are moved off a device before its key changes, and
 * new routes are added after the device knows their peers.
 */
export function planEncryption(input: EncryptionInput): EncryptionPlan {
  const { state, schedule, family } = input;
  const view = input.view ?? EMPTY_VIEW;
  const actions = DEVICE_IDS.map((deviceId) => actionFor(input, deviceId));
  const action = (deviceId: DeviceId): DeviceAction => actions[deviceId] ?? 'create';
  const peersOf = (deviceId: DeviceId): readonly WireguardPeer[] =>
    action(deviceId) === 'keep' ? (state.devices[deviceId]?.device?.peers ?? []) : [];
  const contacts = contactsOf(peersOf, input.nowMs);
  const devices = DEVICE_IDS.flatMap((deviceId) => deviceMessages(input, deviceId, action(deviceId)));
  const keys = { keys: keysOf(input, action), renewed: renewedOf(action) };
  if (input.view === null) return { messages: devices, ...keys, unanswered: 0, contacts: [] };
  const { preferred } = schedule;
  const peerInput: PeerInput = { ...input, view, contacts, preferred };
  const choose = (peer: EncryptedPeer) => chooseDevice(peer, preferred, contacts.isConnected);
  const routes = planRoutes(view, state, choose, action);
  const peers = DEVICE_IDS.flatMap((deviceId) =>
    planPeers(peerInput, peersOf(deviceId), deviceId).map((changes) =>
      setDevice(family, encryptedLink(deviceId), { peers: changes }),
    ),
  );
  const own = planInnerAddress(view, state);
  return {
    messages: [
      ...own.added,
      ...routes.moved,
      ...devices,
      ...planDeviceAddresses(view, state, action),
      ...peers,
      ...routes.added,
      ...routes.removed,
      ...own.removed,
    ],
    ...keys,
    unanswered: view.peers.filter((peer) => lacksHandshake(peerInput, peer, preferred)).length,
    contacts: view.peers
      .filter(({ innerAddress }) => innerAddress !== null)
      .map((peer) => describeContact(peerInput, peer, choose(peer) ?? preferred)),
  };
}

function describeContact(input: PeerInput, peer: EncryptedPeer, chosen: DeviceId): PeerContact {
  const announced = socketAddress(peer.hosts[0] ?? '', peer.ends[chosen]?.port ?? 0);
  return {
    nodeId: peer.nodeId,
    hasHandshake: input.contacts.isConnected(peer, chosen),
    endpoint: input.contacts.entry(peer, chosen)?.endpoint ?? announced,
    silentPorts: DEVICE_IDS.flatMap((deviceId) =>
      lacksHandshake(input, peer, deviceId) ? (peer.ends[deviceId]?.port ?? []) : [],
    ),
  };
}

/** The address has the scope `host`, so the kernel uses it only for routes that name it as their source. */
function planInnerAddress(
  { innerAddress }: EncryptionView,
  { innerAddresses }: EncryptionState,
): { readonly [part in 'added' | 'removed']: readonly NetlinkMessage[] } {
  const isMissing = innerAddress !== null && !innerAddresses.includes(innerAddress);
  return {
    added: isMissing ? [addAddress(onLoopback(innerAddress), 'host')] : [],
    removed: innerAddresses.filter((address) => address !== innerAddress).map(deleteInnerAddress),
  };
}

function planDeviceAddresses(
  { peers }: EncryptionView,
  { addressedLinks }: EncryptionState,
  action: (deviceId: DeviceId) => DeviceAction,
): readonly NetlinkMessage[] {
  if (peers.length === 0) return [];
  return DEVICE_IDS.filter(
    (deviceId) => action(deviceId) === 'create' || !addressedLinks.includes(encryptedLinkIndex(deviceId)),
  )
    .map(encryptedLinkIndex)
    .map((linkIndex) => addAddress({ linkIndex, address: DEVICE_ADDRESS, prefixLength: 32 }, 'host'));
}

function onLoopback(address: string): KernelAddress {
  return { linkIndex: LOOPBACK_INDEX, address, prefixLength: 32 };
}

export function deleteInnerAddress(address: string): NetlinkMessage {
  return deleteAddress(onLoopback(address));
}

export function innerAddressesAmong(addresses: readonly KernelAddress[]): readonly string[] {
  return addresses.flatMap(({ linkIndex, address }) =>
    linkIndex === LOOPBACK_INDEX && isInnerAddress(address) ? [address] : [],
  );
}

/** Chooses the device for a peer: the preferred device after a handshake on it, otherwise the other device. */
function chooseDevice(
  peer: EncryptedPeer,
  preferred: DeviceId,
  isConnected: (peer: EncryptedPeer, deviceId: DeviceId) => boolean,
): DeviceId | null {
  const other: DeviceId = preferred === 0 ? 1 : 0;
  const order = [preferred, other] as const;
  // The keys of the other device were announced earlier, so both sides are more likely to know them.
  return (
    order.find((deviceId) => isConnected(peer, deviceId)) ??
    [other, preferred].find((deviceId): deviceId is DeviceId => peer.ends[deviceId] !== null) ??
    null
  );
}

/**
 * Reports whether some peer is reachable only through this device. That is so when the managers could not pass on the
 * other device's last key, or a firewall blocks its port. A new key would then cut the nodes off from each other.
 */
function isOnlyWay({ view, state, nowMs }: EncryptionInput, deviceId: DeviceId): boolean {
  const { isConnected } = contactsOf((each) => state.devices[each]?.device?.peers ?? [], nowMs);
  const other: DeviceId = deviceId === 0 ? 1 : 0;
  return (view?.peers ?? []).some(
    (peer) => peer.innerAddress !== null && isConnected(peer, deviceId) && !isConnected(peer, other),
  );
}

function actionFor(input: EncryptionInput, deviceId: DeviceId): DeviceAction {
  const { view, state, schedule } = input;
  const found = state.devices[deviceId];
  if (found === null || found.device === null || found.link.index !== encryptedLinkIndex(deviceId))
    return 'create';
  if (found.device.publicKey === '') return 'renew';
  // Before the first network state, routes cannot be moved to the other device, so the key must stay.
  if (view === null) return 'keep';
  const isDue = schedule.renewed === deviceId && periodOf(found.link.alias) < schedule.period;
  return isDue && !isOnlyWay(input, deviceId) ? 'renew' : 'keep';
}

/** Returns the period of a device's key from its alias; −1 when the alias does not contain a period. */
function periodOf(alias: string): number {
  const period = alias.startsWith(ALIAS_PREFIX) ? alias.slice(ALIAS_PREFIX.length) : '';
  return /^\d+$/.test(period) ? Number(period) : -1;
}

function deviceMessages(
  input: EncryptionInput,
  deviceId: DeviceId,
  action: DeviceAction,
): readonly NetlinkMessage[] {
  const { state, schedule, family, newKeys } = input;
  const name = encryptedLink(deviceId);
  const index = encryptedLinkIndex(deviceId);
  const port = encryptedPort(input.dataPathPort, deviceId);
  const alias = `${ALIAS_PREFIX}${schedule.period}`;
  const found = state.devices[deviceId];
  const mtu = input.mtu ?? found?.link.mtu ?? USUAL_MTU;
  const key = setDevice(family, name, { privateKey: newKeys[deviceId].privateKey, port, replacePeers: true });
  if (action === 'create') {
    return [
      ...(found === null ? [] : [deleteLink(name)]),
      createLink(name, index, mtu),
      disableLinkLocal6(index, name),
      setLinkAddressing(index, name),
      key,
      setLinkUp(index, name, { mtu, alias }),
    ];
  }
  if (action === 'renew') return [key, setLinkUp(index, name, { mtu, alias })];
  const link = found?.link;
  return [
    ...(found?.device?.port === port ? [] : [setDevice(family, name, { port })]),
    ...(link?.up === true && link.mtu === mtu
      ? []
      : [setLinkUp(index, name, { mtu, alias: link?.alias ?? alias })]),
  ];
}

function planRoutes(
  view: EncryptionView,
  state: EncryptionState,
  choose: (peer: EncryptedPeer) => DeviceId | null,
  action: (deviceId: DeviceId) => DeviceAction,
): { readonly [part in 'moved' | 'added' | 'removed']: readonly NetlinkMessage[] } {
  const wanted = new Map<string, EncryptedRoute>();
  for (const peer of view.peers) {
    const deviceId = choose(peer);
    if (deviceId === null) continue;
    for (const destination of peer.addresses) {
      const source = destination === `${peer.innerAddress}/32` ? view.innerAddress : null;
      const linkIndex = encryptedLinkIndex(deviceId);
      wanted.set(destination, { destination, linkIndex, ...(source === null ? {} : { source }) });
    }
  }
  // A device that was created or down has no routes.
  const lost = new Set(
    DEVICE_IDS.filter(
      (deviceId) => action(deviceId) === 'create' || state.devices[deviceId]?.link.up === false,
    ).map(encryptedLinkIndex),
  );
  const actual = new Map(
    state.routes.filter(({ linkIndex }) => !lost.has(linkIndex)).map((route) => [route.destination, route]),
  );
  const moved: NetlinkMessage[] = [];
  const added: NetlinkMessage[] = [];
  for (const route of wanted.values()) {
    const { destination, linkIndex, source } = route;
    const current = actual.get(destination);
    if (current?.linkIndex === linkIndex && current.source === source) continue;
    const isReady = DEVICE_IDS.some(
      (deviceId) => encryptedLinkIndex(deviceId) === linkIndex && action(deviceId) === 'keep',
    );
    const change = replaceEncryptedRoute(route);
    if (current !== undefined && isReady && !lost.has(linkIndex)) moved.push(change);
    else added.push(change);
  }
  const removed = [...actual.values()]
    .filter(({ destination }) => !wanted.has(destination))
    .map(deleteEncryptedRoute);
  return { moved, added, removed };
}

function renewedOf(action: (deviceId: DeviceId) => DeviceAction): readonly DeviceId[] {
  return DEVICE_IDS.filter((deviceId) => action(deviceId) !== 'keep');
}

function keysOf(
  { state, newKeys, schedule, dataPathPort }: EncryptionInput,
  action: (deviceId: DeviceId) => DeviceAction,
): readonly EncryptionKey[] {
  const keys = DEVICE_IDS.map((deviceId) => ({
    publicKey:
      action(deviceId) === 'keep'
        ? (state.devices[deviceId]?.device?.publicKey ?? '')
        : newKeys[deviceId].publicKey,
    port: encryptedPort(dataPathPort, deviceId),
    period:
      action(deviceId) === 'keep' ? periodOf(state.devices[deviceId]?.link.alias ?? '') : schedule.period,
  }));
  return keys.sort((a, b) => b.period - a.period).map(({ publicKey, port }) => ({ publicKey, port }));
}

interface KeySchedule {
  /** The number of periods since the epoch. */
  readonly period: number;
  /** The device to send over when the peer supports it. */
  readonly preferred: DeviceId;
  /** The device whose key must be renewed if it is from an earlier period; null when there is none. */
  readonly renewed: DeviceId | null;
  /** The time until the schedule changes. */
  readonly nextMs: number;
}

/**
 * Returns the schedule at `nowMs`. All nodes have the same schedule, except for `delayMs` (below `RENEWAL_MS`) and
 * clock skew. The two devices take turns: each period renews the key of one device. No node sends over that device at
 * the start of the period, so the key can change safely. A node that misses the time keeps the key until the device's
 * next turn.
 */
export function keySchedule(nowMs: number, delayMs: number): KeySchedule {
  const period = Math.floor(nowMs / KEY_PERIOD_MS);
  const elapsedMs = nowMs - period * KEY_PERIOD_MS;
  const rotating: DeviceId = period % 2 === 0 ? 0 : 1;
  const other: DeviceId = rotating === 0 ? 1 : 0;
  const isIdlePhase = elapsedMs < IDLE_PHASE_MS;
  const change =
    [delayMs, RENEWAL_MS, IDLE_PHASE_MS, KEY_PERIOD_MS].find((atMs) => atMs > elapsedMs) ?? KEY_PERIOD_MS;
  return {
    period,
    preferred: isIdlePhase ? other : rotating,
    renewed: elapsedMs >= delayMs && elapsedMs < RENEWAL_MS ? rotating : null,
    nextMs: change - elapsedMs,
  };
}
