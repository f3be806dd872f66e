import { invalidArgument, SkepError } from '../errors.ts';
import type { Random } from '../seams.ts';

const PREFIX = 'SWMKEY-1-';
/** The size of a key: 256 bits, for AES-256-GCM. */
export const UNLOCK_KEY_BYTES = 32;
/** 256 bits need 42.7 digits of base 64, without padding. */
const TEXT_LENGTH = 43;

export function newUnlockKey(random: Random): string {
  return formatUnlockKey(random.bytes(UNLOCK_KEY_BYTES));
}

/** Formats a key of 32 bytes as swarmkit does (`manager/encryption`). */
export function formatUnlockKey(key: Uint8Array): string {
  if (key.length !== UNLOCK_KEY_BYTES) {
    throw new SkepError('INTERNAL', `an unlock key must have ${UNLOCK_KEY_BYTES} bytes, not ${key.length}`);
  }
  return PREFIX + Buffer.from(key).toString('base64').slice(0, TEXT_LENGTH);
}

/** Parses an unlock key into its 32 bytes. Throws INVALID_ARGUMENT; the message omits the text, which is secret. */
export function parseUnlockKey(text: string): Uint8Array {
  const trimmed = text.trim();
  const mistake = findMistake(trimmed);
  if (mistake !== undefined) {
    throw invalidArgument(`invalid unlock key: ${mistake}`, {
      help: 'print the key on an unlocked manager: skep swarm unlock-key',
    });
  }
  return Uint8Array.from(Buffer.from(trimmed.slice(PREFIX.length), 'base64'));
}

function findMistake(text: string): string | undefined {
  if (text === '') return 'it is empty';
  if (!text.startsWith(PREFIX)) return `it does not begin with ${PREFIX}`;
  const length = PREFIX.length + TEXT_LENGTH;
  if (text.length !== length) return `it has ${text.length} characters instead of ${length}`;
  const digits = text.slice(PREFIX.length);
  if (!/^[A-Za-z0-9+/]*$/.test(digits)) return 'it contains an invalid character';
  // 43 digits have 258 bits, of which the last two are always zero. Only these digits end in two zero bits.
  if (!/[AEIMQUYcgkosw048]$/.test(digits)) return 'the last character is wrong';
  return undefined;
}
