// The encryption of restic's small files, as described under "Keys, Encryption and MAC" in its design document. A key
// file is the master key of a repository, encrypted with a key that scrypt derives from a password.

import { createCipheriv, scrypt, timingSafeEqual } from 'node:crypto';
import { invalidArgument, tryOr } from '../../lib/errors.ts';
import { asRecord, parseJson, textOrEmpty } from '../../lib/text/json-fields.ts';

const BLOCK_BYTES = 16;
/** A key has 32 bytes for AES-256, then 16 each for `k` and `r` of Poly1305-AES. */
const [K_OFFSET, R_OFFSET, KEY_BYTES] = [32, 48, 64];
const SALT_BYTES = 64;
const POLY1305_PRIME = 2n ** 130n - 5n;
const POLY1305_MASK = 0x0ffffffc_0ffffffc_0ffffffc_0fffffffn;
/** The product of the parameters of scrypt. Restic chooses about a quarter of this on a fast machine. */
const MAX_KEY_COST = 2 ** 24;
const MAX_SCRYPT_BYTES = 256 * 1024 * 1024;

type Cost = Readonly<Record<'N' | 'r' | 'p', number>>;

/** Never taken from another file, whose author could make the password cheap to guess. */
const NEW_KEY_COST: Cost = { N: 32_768, r: 8, p: 6 };

function littleEndian(bytes: Uint8Array): bigint {
  return bytes.reduceRight((sum, byte) => (sum << 8n) | BigInt(byte), 0n);
}

/** Computes Poly1305-AES, which Node.js lacks. */
function macOf(key: Uint8Array, nonce: Uint8Array, data: Uint8Array): Uint8Array {
  const factor = littleEndian(key.subarray(R_OFFSET)) & POLY1305_MASK;
  let sum = 0n;
  for (let offset = 0; offset < data.length; offset += BLOCK_BYTES) {
    const block = Uint8Array.of(...data.subarray(offset, offset + BLOCK_BYTES), 1);
    sum = ((sum + littleEndian(block)) * factor) % POLY1305_PRIME;
  }
  sum += littleEndian(createCipheriv('aes-128-ecb', key.subarray(K_OFFSET, R_OFFSET), null).update(nonce));
  return Uint8Array.from({ length: BLOCK_BYTES }, (_, index) => Number((sum >> BigInt(8 * index)) & 0xffn));
}

function withKeyStream(key: Uint8Array, nonce: Uint8Array, data: Uint8Array): Uint8Array {
  return createCipheriv('aes-256-ctr', key.subarray(0, K_OFFSET), nonce).update(data);
}

/** Returns undefined unless the file was encrypted with this key, and is unchanged. */
export function decryptFile(key: Uint8Array, file: Uint8Array): Uint8Array | undefined {
  if (key.length !== KEY_BYTES || file.length < 2 * BLOCK_BYTES) return undefined;
  const [nonce, data] = [file.subarray(0, BLOCK_BYTES), file.subarray(BLOCK_BYTES, -BLOCK_BYTES)];
  const isAuthentic = timingSafeEqual(macOf(key, nonce, data), file.subarray(-BLOCK_BYTES));
  return isAuthentic ? withKeyStream(key, nonce, data) : undefined;
}

function deriveKey(password: string, salt: Uint8Array, cost: Cost): Promise<Uint8Array> {
  return new Promise((resolve, reject) => {
    scrypt(password, salt, KEY_BYTES, { ...cost, maxmem: MAX_SCRYPT_BYTES }, (error, key) =>
      error === null ? resolve(key) : reject(error),
    );
  });
}

function fieldsOf(json: Uint8Array) {
  return asRecord(parseJson(json, 'a key of the backups'), 'a key of the backups');
}

function bytesOf(field: unknown): Uint8Array {
  return Buffer.from(textOrEmpty(field, 'a part of a key'), 'base64');
}

/** Returns the master key in a key file; undefined if the password does not open it. */
export async function unwrapKey(file: Uint8Array, password: string): Promise<Uint8Array | undefined> {
  const fields = tryOr(() => fieldsOf(file), undefined);
  if (fields?.kdf !== 'scrypt') return undefined;
  const cost = { N: Number(fields.N), r: Number(fields.r), p: Number(fields.p) };
  const product = cost.N * cost.r * cost.p;
  const isAffordable = product > 0 && product <= MAX_KEY_COST;
  if (!isAffordable) throw invalidArgument('a key file of the backups is too costly to open');
  const json = decryptFile(await deriveKey(password, bytesOf(fields.salt), cost), bytesOf(fields.data));
  if (json === undefined) return undefined;
  const master = fieldsOf(json);
  const mac = asRecord(master.mac, 'a part of a key');
  return Buffer.concat([master.encrypt, mac.k, mac.r].map(bytesOf));
}

/** Returns a key file with which `password` opens the repository that has this master key. */
export async function wrapKey(
  master: Uint8Array,
  password: string,
  randomBytes: (count: number) => Uint8Array,
): Promise<Uint8Array> {
  const textOf = (...parts: Uint8Array[]): string => Buffer.concat(parts).toString('base64');
  const json = JSON.stringify({
    mac: { k: textOf(master.subarray(K_OFFSET, R_OFFSET)), r: textOf(master.subarray(R_OFFSET)) },
    encrypt: textOf(master.subarray(0, K_OFFSET)),
  });
  const [salt, nonce] = [randomBytes(SALT_BYTES), randomBytes(BLOCK_BYTES)];
  const key = await deriveKey(password, salt, NEW_KEY_COST);
  const encrypted = withKeyStream(key, nonce, Buffer.from(json));
  const data = textOf(nonce, encrypted, macOf(key, nonce, encrypted));
  return Buffer.from(
    JSON.stringify({ username: 'skep', kdf: 'scrypt', ...NEW_KEY_COST, salt: textOf(salt), data }),
  );
}
