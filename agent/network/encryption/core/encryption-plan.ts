import type { EncryptionKey } from '../../../../lib/domain/objects.ts';
import {
  deleteLink,
  disableLinkLocal6,
  setLinkAddressing,
  setLinkUp,
} from '../../netlink/core/netlink-codec.ts';
import type { NetlinkMessage } from '../../netlink/netlink-message.ts';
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
  type PeerChange,
  replaceEncryptedRoute,
  setDevice,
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
  readonly mtu: number;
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
}

/** `renew` changes only the key of the device. */
type DeviceAction = 'keep' | 'renew' | 'create';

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
  const isConnected = (peer: EncryptedPeer, deviceId: DeviceId): boolean =>
    peersOf(deviceId).some(
      ({ publicKey, hasHandshake }) => hasHandshake && publicKey === peer.ends[deviceId]?.publicKey,
    );
  const lacksHandshake = (peer: EncryptedPeer): boolean =>
    view.hasTasks &&
    peer.addresses.length > 0 &&
    peer.ends[schedule.preferred] !== null &&
    !isConnected(peer, schedule.preferred);
  // When two nodes start a handshake at the same time, both fail, so only the node with the lower ID starts.
  const startsHandshake = (peer: EncryptedPeer, deviceId: DeviceId): boolean =>
    deviceId === schedule.preferred &&
    lacksHandshake(peer) &&
    (input.initiatesAll || input.nodeId < peer.nodeId);

  const routes = planRoutes(
    view,
    state,
    (peer) => chooseDevice(peer, schedule.preferred, isConnected),
    action,
  );
  const devices = DEVICE_IDS.flatMap((deviceId) => deviceMessages(input, deviceId, action(deviceId)));
  if (input.view === null) {
    return { messages: devices, keys: keysOf(input, action), renewed: renewedOf(action), unanswered: 0 };
  }
  const peers = DEVICE_IDS.flatMap((deviceId) =>
    planPeers(peersOf(deviceId), view.peers, deviceId, startsHandshake).map((changes) =>
      setDevice(family, encryptedLink(deviceId), { peers: changes }),
    ),
  );
  return {
    messages: [...routes.moved, ...devices, ...peers, ...routes.added, ...routes.removed],
    keys: keysOf(input, action),
    renewed: renewedOf(action),
    unanswered: view.peers.filter(lacksHandshake).length,
  };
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

function actionFor({ view, state, schedule }: EncryptionInput, deviceId: DeviceId): DeviceAction {
  const found = state.devices[deviceId];
  if (found === null || found.device === null || found.link.index !== encryptedLinkIndex(deviceId))
    return 'create';
  if (found.device.publicKey === '') return 'renew';
  // Before the first network state, routes cannot be moved to the other device, so the key must stay.
  if (view === null) return 'keep';
  return schedule.renewed === deviceId && periodOf(found.link.alias) < schedule.period ? 'renew' : 'keep';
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
  const { state, schedule, family, mtu, newKeys } = input;
  const name = encryptedLink(deviceId);
  const index = encryptedLinkIndex(deviceId);
  const port = encryptedPort(input.dataPathPort, deviceId);
  const alias = `${ALIAS_PREFIX}${schedule.period}`;
  const found = state.devices[deviceId];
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
  const wanted = new Map<string, number>();
  for (const peer of view.peers) {
    const deviceId = choose(peer);
    if (deviceId === null) continue;
    for (const destination of peer.addresses) wanted.set(destination, encryptedLinkIndex(deviceId));
  }
  // A device that was created or down has no routes.
  const lost = new Set(
    DEVICE_IDS.filter(
      (deviceId) => action(deviceId) === 'create' || state.devices[deviceId]?.link.up === false,
    ).map(encryptedLinkIndex),
  );
  const actual = new Map(
    state.routes
      .filter(({ linkIndex }) => !lost.has(linkIndex))
      .map(({ destination, linkIndex }) => [destination, linkIndex]),
  );
  const moved: NetlinkMessage[] = [];
  const added: NetlinkMessage[] = [];
  for (const [destination, linkIndex] of wanted) {
    const currentIndex = actual.get(destination);
    if (currentIndex === linkIndex) continue;
    const isReady = DEVICE_IDS.some(
      (deviceId) => encryptedLinkIndex(deviceId) === linkIndex && action(deviceId) === 'keep',
    );
    const change = replaceEncryptedRoute({ destination, linkIndex });
    if (currentIndex !== undefined && isReady && !lost.has(linkIndex)) moved.push(change);
    else added.push(change);
  }
  const removed = [...actual]
    .filter(([destination]) => !wanted.has(destination))
    .map(([destination, linkIndex]) => deleteEncryptedRoute({ destination, linkIndex }));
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

/** The keepalive interval for peers without a handshake. WireGuard itself repeats a handshake every 5 s. */
const KEEPALIVE_SECONDS = 25;
/** Limits for one message: an attribute holds at most 64 KiB, and an address takes up to 36 bytes. */
const MAX_ADDRESSES = 500;
const MAX_PEERS = 100;
/**
 * The base point of Curve25519, which no peer has as its key. Kernels before 6.16 cannot remove a single address from a
 * peer. The address is moved to a temporary peer with this key instead, so that all other addresses stay reachable.
 */
export const DISCARD_KEY = 'CQAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=';

type PeerChanges = readonly PeerChange[];

/** Returns a device's peer changes, grouped by message. A keepalive triggers the handshake if `startsHandshake`. */
function planPeers(
  actual: readonly WireguardPeer[],
  view: readonly EncryptedPeer[],
  deviceId: DeviceId,
  startsHandshake: (peer: EncryptedPeer, deviceId: DeviceId) => boolean,
): readonly PeerChanges[] {
  const actualByKey = new Map(actual.map((peer) => [peer.publicKey, peer]));
  const changes: PeerChange[] = [];
  const wantedKeys = new Set<string>();
  const allowed = new Set<string>();
  for (const peer of view) {
    const end = peer.ends[deviceId];
    // When two nodes announce the same key, only the first can be used.
    if (end === null || wantedKeys.has(end.publicKey)) continue;
    wantedKeys.add(end.publicKey);
    for (const address of peer.addresses) allowed.add(address);
    const keepaliveSeconds = startsHandshake(peer, deviceId) ? KEEPALIVE_SECONDS : 0;
    const found = actualByKey.get(end.publicKey);
    const known = new Set(found?.allowed);
    const missing = peer.addresses.filter((address) => !known.has(address));
    const change: PeerChange = {
      publicKey: end.publicKey,
      ...(found?.endpoint === end.endpoint ? {} : { endpoint: end.endpoint }),
      ...(found?.keepaliveSeconds === keepaliveSeconds ? {} : { keepaliveSeconds }),
      ...(missing.length === 0 ? {} : { allowed: missing }),
    };
    if (found === undefined || Object.keys(change).length > 1) changes.push(change);
  }
  const gone = actual.filter(({ publicKey }) => !wantedKeys.has(publicKey));
  const surplus = actual
    .filter(({ publicKey }) => wantedKeys.has(publicKey))
    .flatMap((peer) => peer.allowed.filter((address) => !allowed.has(address)));
  changes.push(...gone.map(({ publicKey }) => ({ publicKey, remove: true })));
  if (surplus.length > 0) {
    changes.push({ publicKey: DISCARD_KEY, allowed: surplus }, { publicKey: DISCARD_KEY, remove: true });
  }
  return messagesOf(changes);
}

function messagesOf(changes: readonly PeerChange[]): readonly PeerChanges[] {
  const messages: PeerChange[][] = [];
  let addresses = 0;
  for (const change of changes.flatMap(splitChange)) {
    const count = change.allowed?.length ?? 0;
    const last = messages.at(-1);
    if (last === undefined || last.length >= MAX_PEERS || addresses + count > MAX_ADDRESSES) {
      messages.push([change]);
      addresses = count;
    } else {
      last.push(change);
      addresses += count;
    }
  }
  return messages;
}

/** Splits a change with many addresses. Each message adds its addresses to those that the peer already has. */
function splitChange(change: PeerChange): readonly PeerChange[] {
  const { publicKey, allowed = [] } = change;
  if (allowed.length <= MAX_ADDRESSES) return [change];
  const parts: PeerChange[] = [{ ...change, allowed: allowed.slice(0, MAX_ADDRESSES) }];
  for (let start = MAX_ADDRESSES; start < allowed.length; start += MAX_ADDRESSES) {
    parts.push({ publicKey, allowed: allowed.slice(start, start + MAX_ADDRESSES) });
  }
  return parts;
}
