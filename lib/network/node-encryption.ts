import { formatAddress, parseAddress, requireAddress } from './ip-address.ts';

/**
 * The stages between plain and encrypted traffic, in order. The leader moves one stage at a time in either direction,
 * when all connected nodes have reached the current one, so no node sends what another one would drop.
 *
 * - `off`: nodes send and accept plain packets.
 * - `accepted`: they also accept encrypted packets, and make their handshakes.
 * - `used`: they send encrypted packets, and accept both kinds.
 * - `required`: they send and accept only encrypted packets.
 */
export const ENCRYPTION_STAGES = ['off', 'accepted', 'used', 'required'] as const;
export type EncryptionStage = (typeof ENCRYPTION_STAGES)[number];

/** Reads a stage from a message. Absent = `off`; an unknown stage of a later version counts as `required`. */
export function encryptionStageOf(text: string | undefined): EncryptionStage {
  if (text === undefined) return 'off';
  return ENCRYPTION_STAGES.find((stage) => stage === text) ?? 'required';
}

export function sendsEncrypted(stage: EncryptionStage): boolean {
  return stage === 'used' || stage === 'required';
}

/** The addresses of nodes inside WireGuard. They are from the reserved block 240.0.0.0/4, so no pool contains them. */
export const INNER_SUBNET = '247.83.0.0/16';
const INNER_BASE = requireAddress('247.83.0.0');
const INNER_SIZE = 2 ** 16;

/** Returns the inner address of a node: the last two bytes of its router address, which identify it in its swarm. */
export function innerAddress(routerAddress: string): string {
  return formatAddress(INNER_BASE + (requireAddress(routerAddress) % INNER_SIZE));
}

export function isInnerAddress(text: string): boolean {
  const address = parseAddress(text) ?? 0;
  return address >= INNER_BASE && address < INNER_BASE + INNER_SIZE;
}
