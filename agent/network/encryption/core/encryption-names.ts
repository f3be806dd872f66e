import { encryptedPort } from '../../../../lib/network/ports.ts';
import { fingerprint, OVERLAY_LINK_INDEX } from '../../core/names.ts';

export { encryptedPort };

/** A node has two WireGuard devices, so that one works while the other gets a new key. */
export type DeviceId = 0 | 1;
export const DEVICE_IDS: readonly DeviceId[] = [0, 1];

/** The common prefix of both devices, for the pattern `skep-wg*` in nftables. */
export const ENCRYPTED_LINK_PREFIX = 'skep-wg';
/** The RTPROT number of routes to tasks on encrypted networks. `reconcile` leaves these routes alone. */
export const ENCRYPTED_ROUTE_PROTOCOL = 84;
/** Nodes send with a key for one period, and still accept it during the next one. */
export const KEY_PERIOD_MS = 12 * 60 * 60_000;
/** The time at the start of each period during which no node sends over the device whose key changes. */
export const IDLE_PHASE_MS = 15 * 60_000;
/** Keys change only within this time from a period's start. The rest of the idle phase allows for clock skew. */
export const RENEWAL_MS = 10 * 60_000;
/** The nodes change their keys at different moments within this time. */
const KEY_SPREAD_MS = 5 * 60_000;
const LARGEST_PORT = 65_535;

export function encryptedLink(deviceId: DeviceId): string {
  return `${ENCRYPTED_LINK_PREFIX}${deviceId}`;
}

export function encryptedLinkIndex(deviceId: DeviceId): number {
  return OVERLAY_LINK_INDEX + 1 + deviceId;
}

export function deviceOfPort(dataPathPort: number, port: number): DeviceId | null {
  return DEVICE_IDS.find((deviceId) => encryptedPort(dataPathPort, deviceId) === port) ?? null;
}

/** Reports whether both ports exist. Outside a swarm the data path port is 0. */
export function hasEncryptedPorts(dataPathPort: number): boolean {
  return dataPathPort > 0 && encryptedPort(dataPathPort, 1) <= LARGEST_PORT;
}

/** Returns the offset in each period at which this node changes its key. */
export function keyDelayMs(nodeId: string): number {
  return Number(fingerprint(`key ${nodeId}`) % BigInt(KEY_SPREAD_MS));
}
