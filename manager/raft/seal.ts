import { createCipheriv, createDecipheriv, createHmac, randomBytes, timingSafeEqual } from 'node:crypto';
import { SkepError } from '../../lib/errors.ts';
import { allKeys, type KeyOrRing, newestKey } from './keys/key-ring.ts';

export const KEY_BYTES = 32;
export const SALT_BYTES = 32;
export const KEY_CHECK_BYTES = 16;
const NONCE_BYTES = 12;
const TAG_BYTES = 16;
/** A sealed payload is larger than the payload by this size. */
export const SEAL_BYTES = NONCE_BYTES + TAG_BYTES;

/**
 * Seals the payloads of one file: encrypts and authenticates them with AES-256-GCM. Every file has its own key, derived
 * from the key of the manager and the random salt of the file. With random 96-bit nonces, a key is safe for 2^32
 * messages (NIST SP 800-38D, section 8.3), which a manager could exceed, but a single file does not.
 */
export interface Sealer {
  /** The manager's key from which the file's key is derived. */
  readonly key: Uint8Array;
  readonly salt: Uint8Array;
  /** Written to the file, so that a reader can find the right key. It reveals nothing about the key. */
  readonly keyCheck: Uint8Array;
  /**
   * Encrypts a payload. `context`, such as its position, is authenticated but not written: if the payload is moved to
   * another position, it cannot be opened there.
   */
  seal(payload: Uint8Array, context: Uint8Array): Uint8Array;
  /** Decrypts a payload. Throws DATA_LOSS when the payload or its context was changed. */
  open(sealed: Uint8Array, context: Uint8Array): Uint8Array;
}

/** Generating many nonces at once is faster. Each is used only once. */
const NONCES_AT_ONCE = 256;
let unusedNonces = Buffer.alloc(0);

function nextNonce(): Uint8Array {
  if (unusedNonces.byteLength === 0) unusedNonces = randomBytes(NONCES_AT_ONCE * NONCE_BYTES);
  const nonce = unusedNonces.subarray(0, NONCE_BYTES);
  unusedNonces = unusedNonces.subarray(NONCE_BYTES);
  return nonce;
}

export function newSalt(): Uint8Array {
  return randomBytes(SALT_BYTES);
}

/** Creates the sealer of a new file with the newest key. */
export function createSealer(keyOrRing: KeyOrRing, salt: Uint8Array): Sealer {
  return createSealerWith(newestKey(keyOrRing), salt);
}

function createSealerWith(key: Uint8Array, salt: Uint8Array): Sealer {
  if (key.byteLength !== KEY_BYTES) {
    throw new SkepError(
      'INVALID_ARGUMENT',
      `an encryption key must have ${KEY_BYTES} bytes, not ${key.byteLength}`,
    );
  }
  const fileKey = derive(key, 'skep file key', salt);
  return {
    key,
    salt,
    keyCheck: derive(fileKey, 'skep key check', salt).subarray(0, KEY_CHECK_BYTES),
    seal(payload, context) {
      const nonce = nextNonce();
      const cipher = createCipheriv('aes-256-gcm', fileKey, nonce).setAAD(context);
      const text = cipher.update(payload);
      cipher.final();
      return Buffer.concat([nonce, cipher.getAuthTag(), text]);
    },
    open(sealed, context) {
      if (sealed.byteLength < SEAL_BYTES) throw new SkepError('DATA_LOSS', 'a sealed payload is too short');
      const decipher = createDecipheriv('aes-256-gcm', fileKey, sealed.subarray(0, NONCE_BYTES), {
        authTagLength: TAG_BYTES,
      });
      decipher.setAAD(context).setAuthTag(sealed.subarray(NONCE_BYTES, SEAL_BYTES));
      const payload = decipher.update(sealed.subarray(SEAL_BYTES));
      try {
        decipher.final();
      } catch (cause) {
        throw new SkepError('DATA_LOSS', 'a sealed payload was modified', { cause });
      }
      return payload;
    },
  };
}

/** Returns the sealer of an existing file. Throws FAILED_PRECONDITION when no key matches the file's `keyCheck`. */
export function sealerOfFile(
  keyOrRing: KeyOrRing,
  file: string,
  salt: Uint8Array,
  keyCheck: Uint8Array,
): Sealer {
  for (const key of allKeys(keyOrRing)) {
    const sealer = createSealerWith(key, salt);
    if (timingSafeEqual(sealer.keyCheck, keyCheck)) return sealer;
  }
  throw new SkepError('FAILED_PRECONDITION', `${file} was written with a different key`, {
    help: 'restore the key file that belongs to this data folder',
  });
}

/** Derives a key with HMAC-SHA-256 (the "extract" step of RFC 5869). */
function derive(key: Uint8Array, purpose: string, salt: Uint8Array): Uint8Array {
  return createHmac('sha256', key).update(purpose).update(salt).digest();
}
