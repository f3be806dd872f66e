import { DEVICE_IDS, type DeviceId } from './encryption-names.ts';
import type { EncryptedPeer, EncryptionView } from './encryption-view.ts';
import { type PeerChange, socketAddress, type WireguardPeer } from './wireguard-codec.ts';

/**
 * Peers with keepalives repeat their handshake when their session key expires, after 180 s at the latest. The rest
 * allows for the next keepalive and a few lost packets.
 */
const HANDSHAKE_LIFE_MS = 240_000;
/** How long each address of an unreached peer is tried. WireGuard repeats a handshake every 5 s. */
export const ATTEMPT_MS = 15_000;
/** Routers forget an idle UDP flow after 30 s or more. */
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

/** What the devices of this node know about the other nodes. */
export interface Contacts {
  /** Returns the kernel's entry for the peer's current key. */
  entry(peer: EncryptedPeer, deviceId: DeviceId): WireguardPeer | undefined;
  /** Reports whether a handshake shows that both nodes know each other's keys. */
  isConnected(peer: EncryptedPeer, deviceId: DeviceId): boolean;
}

export function contactsOf(
  peersOf: (deviceId: DeviceId) => readonly WireguardPeer[],
  nowMs: number,
): Contacts {
  const entries = DEVICE_IDS.map(
    (deviceId) => new Map(peersOf(deviceId).map((peer) => [peer.publicKey, peer])),
  );
  const entry: Contacts['entry'] = (peer, deviceId) =>
    entries[deviceId]?.get(peer.ends[deviceId]?.publicKey ?? '');
  return {
    entry,
    isConnected: (peer, deviceId) => {
      const atMs = entry(peer, deviceId)?.handshakeAtMs ?? 0;
      // Only peers with an inner address have permanent keepalives, so only their handshakes are repeated.
      return atMs > 0 && (peer.innerAddress === null || Math.abs(nowMs - atMs) < HANDSHAKE_LIFE_MS);
    },
  };
}

/** Reports whether this node needs the peer, and has no handshake with it on the device. */
export function lacksHandshake(
  { view, contacts }: Pick<PeerInput, 'view' | 'contacts'>,
  peer: EncryptedPeer,
  deviceId: DeviceId,
): boolean {
  const isNeeded = peer.innerAddress !== null || (view.hasTasks && peer.addresses.length > 0);
  return isNeeded && peer.ends[deviceId] !== null && !contacts.isConnected(peer, deviceId);
}

export interface PeerInput {
  readonly view: EncryptionView;
  readonly contacts: Contacts;
  readonly nodeId: string;
  readonly preferred: DeviceId;
  readonly initiatesAll: boolean;
  /** For how long each peer has had no handshake on any device, by node ID. */
  readonly unreachedForMs: ReadonlyMap<string, number>;
}

/**
 * A keepalive starts a handshake. When two nodes start one at the same time, both fail, so the node with the lower ID
 * goes first. The other one has to follow, because a router may let only its packets pass.
 */
function sendsKeepalives(input: PeerInput, peer: EncryptedPeer, deviceId: DeviceId): boolean {
  const goesFirst = input.nodeId < peer.nodeId;
  if (peer.innerAddress === null)
    return (
      deviceId === input.preferred &&
      lacksHandshake(input, peer, deviceId) &&
      (goesFirst || input.initiatesAll)
    );
  return (
    goesFirst || input.contacts.entry(peer, deviceId)?.allowed.includes(`${peer.innerAddress}/32`) === true
  );
}

/**
 * Returns the address and port to send to. WireGuard replaces them with the source of each packet from the peer, which
 * is the only way to a node behind a router. So they are only changed while the peer is silent.
 */
function endpointFor(
  { contacts, unreachedForMs }: PeerInput,
  peer: EncryptedPeer,
  deviceId: DeviceId,
): string {
  const attempt = Math.floor((unreachedForMs.get(peer.nodeId) ?? 0) / ATTEMPT_MS);
  const current = contacts.entry(peer, deviceId)?.endpoint ?? '';
  const mayWork = attempt === 0 || contacts.isConnected(peer, deviceId);
  if (peer.innerAddress !== null && current !== '' && mayWork) return current;
  const port = peer.ends[deviceId]?.port ?? 0;
  const working = DEVICE_IDS.find((each) => contacts.isConnected(peer, each));
  const proven = working === undefined ? '' : (contacts.entry(peer, working)?.endpoint ?? '');
  if (peer.innerAddress !== null && proven !== '') return proven.replace(/\d+$/, String(port));
  return socketAddress(peer.hosts[attempt % peer.hosts.length] ?? '', port);
}

/** Returns a device's peer changes, grouped by message. */
export function planPeers(
  input: PeerInput,
  actual: readonly WireguardPeer[],
  deviceId: DeviceId,
): readonly PeerChanges[] {
  const changes: PeerChange[] = [];
  const wantedKeys = new Set<string>();
  const allowed = new Set<string>();
  for (const peer of input.view.peers) {
    const end = peer.ends[deviceId];
    // When two nodes announce the same key, only the first can be used.
    if (end === null || wantedKeys.has(end.publicKey)) continue;
    wantedKeys.add(end.publicKey);
    for (const address of peer.addresses) allowed.add(address);
    const keepaliveSeconds = sendsKeepalives(input, peer, deviceId) ? KEEPALIVE_SECONDS : 0;
    const endpoint = endpointFor(input, peer, deviceId);
    const found = input.contacts.entry(peer, deviceId);
    const known = new Set(found?.allowed);
    const missing = peer.addresses.filter((address) => !known.has(address));
    const change: PeerChange = {
      publicKey: end.publicKey,
      ...(found?.endpoint === endpoint ? {} : { endpoint }),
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
