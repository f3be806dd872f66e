import { sha256 as algorithm } from '@noble/hashes/sha2.js';

/** The default number of rounds in crypt(5). Requests stay fast, because HAProxy caches correct passwords. */
const ROUNDS = 5_000;
const ALPHABET = './0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz';
/** The order in which the bytes of the digest are encoded, in groups of three. */
const ORDER = [
  ...[0, 10, 20, 21, 1, 11, 12, 22, 2, 3, 13, 23, 24, 4, 14],
  ...[15, 25, 5, 6, 16, 26, 27, 7, 17, 18, 28, 8, 9, 19, 29],
];

const encoder = new TextEncoder();

function sha256(...parts: readonly Uint8Array[]): Uint8Array {
  return parts.reduce((hash, part) => hash.update(part), algorithm.create()).digest();
}

function repeated(bytes: Uint8Array, length: number): Uint8Array {
  return new Uint8Array(length).map((_, at) => bytes[at % bytes.length] ?? 0);
}

/** Encodes the lowest `count` groups of six bits. */
function digits(value: number, count: number): string {
  return Array.from({ length: count }, (_, index) => ALPHABET[(value >>> (6 * index)) & 63]).join('');
}

/** The method `$5$` of crypt(5), specified in https://www.akkadia.org/drepper/SHA-crypt.txt. */
function sha256Crypt(password: string, salt: string, rounds: number): string {
  const [passwordBytes, saltBytes] = [encoder.encode(password), encoder.encode(salt)];
  const inner = sha256(passwordBytes, saltBytes, passwordBytes);
  const parts: Uint8Array[] = [passwordBytes, saltBytes, repeated(inner, passwordBytes.length)];
  for (let bits = passwordBytes.length; bits > 0; bits >>>= 1)
    parts.push((bits & 1) === 1 ? inner : passwordBytes);
  let digest = sha256(...parts);
  const passwordSequence = repeated(
    sha256(...Array<Uint8Array>(passwordBytes.length).fill(passwordBytes)),
    passwordBytes.length,
  );
  const saltSequence = repeated(
    sha256(...Array<Uint8Array>(16 + (digest[0] ?? 0)).fill(saltBytes)),
    saltBytes.length,
  );
  for (let round = 0; round < rounds; round++) {
    const isOdd = round % 2 === 1;
    digest = sha256(
      isOdd ? passwordSequence : digest,
      ...(round % 3 === 0 ? [] : [saltSequence]),
      ...(round % 7 === 0 ? [] : [passwordSequence]),
      isOdd ? digest : passwordSequence,
    );
  }
  const byte = (index: number): number => digest[index] ?? 0;
  let text = '';
  for (let index = 0; index < ORDER.length; index += 3) {
    const [high = 0, middle = 0, low = 0] = ORDER.slice(index, index + 3);
    text += digits((byte(high) << 16) | (byte(middle) << 8) | byte(low), 4);
  }
  return `$5$rounds=${rounds}$${salt}$${text}${digits((byte(31) << 8) | byte(30), 3)}`;
}

/**
 * Hashes a password for crypt(5). The same owner and password always have the same hash, so that a repeated command or
 * deployment changes nothing; `owner` names the service and the user.
 */
export function hashPassword(owner: string, password: string): string {
  const seed = sha256(encoder.encode(owner));
  const salt = Array.from(seed.subarray(0, 16), (byte) => ALPHABET[byte & 63]).join('');
  return sha256Crypt(password, salt, ROUNDS);
}
