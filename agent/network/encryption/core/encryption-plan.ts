import type { EncryptionKey } from '../../../../lib/domain/objects.ts';
import {
  deleteLink,
  disableLinkLocal6,
  setLinkAddressing,
  setLinkUp,
} from '../../netlink/core/netlink-codec.ts';
import type { NetlinkMessage } from '../../netlink/netlink-message.ts';
import {
  encryptedLink,
  encryptedLinkIndex,
  encryptedPort,
  KEY_PERIOD_MS,
  RENEWAL_MS,
  REST_MS,
  SLOTS,
  type Slot,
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

/** A device with its WireGuard state, which is null for other kinds of devices. */
export interface EncryptedDevice {
  readonly link: EncryptedLink;
  readonly device: WireguardDevice | null;
}

export interface EncryptionState {
  /** The node's two WireGuard devices. The index is their slot. */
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
  /** Contact all peers without a handshake, including those that should contact this node. */
  readonly contactsAll: boolean;
  readonly mtu: number;
  /** The ID of WireGuard's netlink family. */
  readonly family: number;
  /** New key pairs by slot, in case they are needed. */
  readonly newKeys: readonly [KeyPair, KeyPair];
}

export interface EncryptionPlan {
  /** Messages in the order in which they must be sent. */
  readonly messages: readonly NetlinkMessage[];
  /** The public keys for other nodes after these messages, newest first. */
  readonly keys: readonly EncryptionKey[];
  /** The slots that get a new key. */
  readonly renewed: readonly Slot[];
  /** Nodes without a handshake on the preferred slot. */
  readonly unanswered: number;
}

/** `make` creates the device. `renew` changes only its key. */
type Step = 'keep' | 'renew' | 'make';

const ALIAS = 'skep: key of period ';

/** Existing routes leave a device before its key changes. New routes follow after the device knows their peers. */
export function planEncryption(input: EncryptionInput): EncryptionPlan {
  const { state, schedule, family } = input;
  const view = input.view ?? EMPTY_VIEW;
  const steps = SLOTS.map((slot) => stepOf(input, slot));
  const step = (slot: Slot): Step => steps[slot] ?? 'make';
  const peersOf = (slot: Slot): readonly WireguardPeer[] =>
    step(slot) === 'keep' ? (state.devices[slot]?.device?.peers ?? []) : [];
  const isConnected = (peer: EncryptedPeer, slot: Slot): boolean =>
    peersOf(slot).some(
      ({ publicKey, hasHandshake }) => hasHandshake && publicKey === peer.ends[slot]?.publicKey,
    );
  const lacksHandshake = (peer: EncryptedPeer): boolean =>
    view.hasTasks &&
    peer.addresses.length > 0 &&
    peer.ends[schedule.preferred] !== null &&
    !isConnected(peer, schedule.preferred);
  // When two nodes start a handshake at the same time, both fail, so one of them starts.
  const startsHandshake = (peer: EncryptedPeer, slot: Slot): boolean =>
    slot === schedule.preferred && lacksHandshake(peer) && (input.contactsAll || input.nodeId < peer.nodeId);

  const routes = planRoutes(view, state, (peer) => chooseSlot(peer, schedule.preferred, isConnected), step);
  const devices = SLOTS.flatMap((slot) => deviceMessages(input, slot, step(slot)));
  if (input.view === null) {
    return { messages: devices, keys: keysOf(input, step), renewed: renewedOf(step), unanswered: 0 };
  }
  const peers = SLOTS.flatMap((slot) =>
    planPeers(peersOf(slot), view.peers, slot, startsHandshake).map((changes) =>
      setDevice(family, encryptedLink(slot), { peers: changes }),
    ),
  );
  return {
    messages: [...routes.moved, ...devices, ...peers, ...routes.added, ...routes.removed],
    keys: keysOf(input, step),
    renewed: renewedOf(step),
    unanswered: view.peers.filter(lacksHandshake).length,
  };
}

/** Chooses the device for a peer: the preferred one when both sides have a handshake there, otherwise the other one. */
function chooseSlot(
  peer: EncryptedPeer,
  preferred: Slot,
  isConnected: (peer: EncryptedPeer, slot: Slot) => boolean,
): Slot | null {
  const other: Slot = preferred === 0 ? 1 : 0;
  const order = [preferred, other] as const;
  // The keys of the other device were announced earlier, so both sides are more likely to know them.
  return (
    order.find((slot) => isConnected(peer, slot)) ??
    [other, preferred].find((slot): slot is Slot => peer.ends[slot] !== null) ??
    null
  );
}

function stepOf({ view, state, schedule }: EncryptionInput, slot: Slot): Step {
  const found = state.devices[slot];
  if (found === null || found.device === null || found.link.index !== encryptedLinkIndex(slot)) return 'make';
  if (found.device.publicKey === '') return 'renew';
  // Routes cannot leave the device before the first network state.
  if (view === null) return 'keep';
  return schedule.renewed === slot && periodOf(found.link.alias) < schedule.period ? 'renew' : 'keep';
}

/** Returns the period of a device's key from its alias; −1 when the alias does not contain a period. */
function periodOf(alias: string): number {
  const period = alias.startsWith(ALIAS) ? alias.slice(ALIAS.length) : '';
  return /^\d+$/.test(period) ? Number(period) : -1;
}

function deviceMessages(input: EncryptionInput, slot: Slot, step: Step): readonly NetlinkMessage[] {
  const { state, schedule, family, mtu, newKeys } = input;
  const name = encryptedLink(slot);
  const index = encryptedLinkIndex(slot);
  const port = encryptedPort(input.dataPathPort, slot);
  const alias = `${ALIAS}${schedule.period}`;
  const found = state.devices[slot];
  const key = setDevice(family, name, { privateKey: newKeys[slot].privateKey, port, replacePeers: true });
  if (step === 'make') {
    return [
      ...(found === null ? [] : [deleteLink(name)]),
      createLink(name, index, mtu),
      disableLinkLocal6(index, name),
      setLinkAddressing(index, name),
      key,
      setLinkUp(index, name, { mtu, alias }),
    ];
  }
  if (step === 'renew') return [key, setLinkUp(index, name, { mtu, alias })];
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
  choose: (peer: EncryptedPeer) => Slot | null,
  step: (slot: Slot) => Step,
): { readonly [part in 'moved' | 'added' | 'removed']: readonly NetlinkMessage[] } {
  const wanted = new Map<string, number>();
  for (const peer of view.peers) {
    const slot = choose(peer);
    if (slot === null) continue;
    for (const destination of peer.addresses) wanted.set(destination, encryptedLinkIndex(slot));
  }
  // A device that was created or down has no routes.
  const lost = new Set(
    SLOTS.filter((slot) => step(slot) === 'make' || state.devices[slot]?.link.up === false).map(
      encryptedLinkIndex,
    ),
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
    const isReady = SLOTS.some((slot) => encryptedLinkIndex(slot) === linkIndex && step(slot) === 'keep');
    const change = replaceEncryptedRoute({ destination, linkIndex });
    if (currentIndex !== undefined && isReady && !lost.has(linkIndex)) moved.push(change);
    else added.push(change);
  }
  const removed = [...actual]
    .filter(([destination]) => !wanted.has(destination))
    .map(([destination, linkIndex]) => deleteEncryptedRoute({ destination, linkIndex }));
  return { moved, added, removed };
}

function renewedOf(step: (slot: Slot) => Step): readonly Slot[] {
  return SLOTS.filter((slot) => step(slot) !== 'keep');
}

function keysOf(
  { state, newKeys, schedule, dataPathPort }: EncryptionInput,
  step: (slot: Slot) => Step,
): readonly EncryptionKey[] {
  const keys = SLOTS.map((slot) => ({
    publicKey:
      step(slot) === 'keep' ? (state.devices[slot]?.device?.publicKey ?? '') : newKeys[slot].publicKey,
    port: encryptedPort(dataPathPort, slot),
    period: step(slot) === 'keep' ? periodOf(state.devices[slot]?.link.alias ?? '') : schedule.period,
  }));
  return keys
    .sort((one, other) => other.period - one.period)
    .map(({ publicKey, port }) => ({ publicKey, port }));
}

interface KeySchedule {
  /** The number of periods since the epoch. */
  readonly period: number;
  /** The slot to send over when the peer supports it. */
  readonly preferred: Slot;
  /** The slot whose key must be renewed if it is from an earlier period; null when there is none. */
  readonly renewed: Slot | null;
  /** The time until the schedule changes. */
  readonly nextMs: number;
}

/**
 * Returns the schedule at a moment. It is the same on every node except for `delayMs` (below `RENEWAL_MS`) and clock
 * differences. Each period renews one slot, in turns. Nobody sends over that slot at the start of the period, so its
 * key can change safely. A node that misses the time keeps its key until the slot's next turn.
 */
export function keySchedule(nowMs: number, delayMs: number): KeySchedule {
  const period = Math.floor(nowMs / KEY_PERIOD_MS);
  const elapsedMs = nowMs - period * KEY_PERIOD_MS;
  const turn: Slot = period % 2 === 0 ? 0 : 1;
  const other: Slot = turn === 0 ? 1 : 0;
  const isResting = elapsedMs < REST_MS;
  const change =
    [delayMs, RENEWAL_MS, REST_MS, KEY_PERIOD_MS].find((atMs) => atMs > elapsedMs) ?? KEY_PERIOD_MS;
  return {
    period,
    preferred: isResting ? other : turn,
    renewed: elapsedMs >= delayMs && elapsedMs < RENEWAL_MS ? turn : null,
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

/** `startsHandshake` tells whether to contact a peer without traffic from tasks. */
function planPeers(
  actual: readonly WireguardPeer[],
  view: readonly EncryptedPeer[],
  slot: Slot,
  startsHandshake: (peer: EncryptedPeer, slot: Slot) => boolean,
): readonly PeerChanges[] {
  const actualByKey = new Map(actual.map((peer) => [peer.publicKey, peer]));
  const changes: PeerChange[] = [];
  const kept = new Set<string>();
  const allowed = new Set<string>();
  for (const peer of view) {
    const end = peer.ends[slot];
    // When two nodes announce the same key, only the first can be used.
    if (end === null || kept.has(end.publicKey)) continue;
    kept.add(end.publicKey);
    for (const address of peer.addresses) allowed.add(address);
    const keepaliveSeconds = startsHandshake(peer, slot) ? KEEPALIVE_SECONDS : 0;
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
  const gone = actual.filter(({ publicKey }) => !kept.has(publicKey));
  const surplus = actual
    .filter(({ publicKey }) => kept.has(publicKey))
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
  for (const change of changes.flatMap(inParts)) {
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
function inParts(change: PeerChange): readonly PeerChange[] {
  const { publicKey, allowed = [] } = change;
  if (allowed.length <= MAX_ADDRESSES) return [change];
  const parts: PeerChange[] = [{ ...change, allowed: allowed.slice(0, MAX_ADDRESSES) }];
  for (let start = MAX_ADDRESSES; start < allowed.length; start += MAX_ADDRESSES) {
    parts.push({ publicKey, allowed: allowed.slice(start, start + MAX_ADDRESSES) });
  }
  return parts;
}
