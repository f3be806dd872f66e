// SHA-256 of FIPS 180-4, for short inputs. The dashboard's page needs it, and browsers have only an asynchronous one.

const BLOCK_BYTES = 64;
const ROUNDS = 64;

function firstPrimes(count: number): readonly number[] {
  const primes: number[] = [];
  for (let next = 2; primes.length < count; next++)
    if (primes.every((prime) => next % prime !== 0)) primes.push(next);
  return primes;
}

const fractionBits = (root: number) => (root % 1) * 2 ** 32;
const INITIAL = Int32Array.from(firstPrimes(8), (prime) => fractionBits(Math.sqrt(prime)));
const CONSTANTS = Int32Array.from(firstPrimes(ROUNDS), (prime) => fractionBits(Math.cbrt(prime)));

const rotated = (word: number, bits: number) => (word >>> bits) | (word << (32 - bits));

function addBlock(state: Int32Array, message: DataView, offset: number): void {
  const words: number[] = [];
  const word = (index: number) => words[index] ?? 0;
  for (let at = 0; at < 16; at++) words.push(message.getInt32(offset + 4 * at));
  for (let at = 16; at < ROUNDS; at++) {
    const far = word(at - 15);
    const near = word(at - 2);
    const mixed =
      (rotated(far, 7) ^ rotated(far, 18) ^ (far >>> 3)) +
      (rotated(near, 17) ^ rotated(near, 19) ^ (near >>> 10));
    words.push((word(at - 16) + word(at - 7) + mixed) | 0);
  }
  let [a = 0, b = 0, c = 0, d = 0, e = 0, f = 0, g = 0, h = 0] = state;
  for (let at = 0; at < ROUNDS; at++) {
    const first =
      h +
      (rotated(e, 6) ^ rotated(e, 11) ^ rotated(e, 25)) +
      ((e & f) ^ (~e & g)) +
      (CONSTANTS[at] ?? 0) +
      word(at);
    const second = (rotated(a, 2) ^ rotated(a, 13) ^ rotated(a, 22)) + ((a & b) ^ (a & c) ^ (b & c));
    h = g;
    g = f;
    f = e;
    e = (d + first) | 0;
    d = c;
    c = b;
    b = a;
    a = (first + second) | 0;
  }
  state.set([a, b, c, d, e, f, g, h].map((value, index) => value + (state[index] ?? 0)));
}

export function sha256(...parts: readonly Uint8Array[]): Uint8Array {
  const length = parts.reduce((sum, part) => sum + part.length, 0);
  // One byte marks the end, and eight have the length in bits.
  const padded = new Uint8Array(Math.ceil((length + 9) / BLOCK_BYTES) * BLOCK_BYTES);
  let end = 0;
  for (const part of parts) {
    padded.set(part, end);
    end += part.length;
  }
  padded[end] = 0x80;
  const message = new DataView(padded.buffer);
  message.setBigUint64(padded.length - 8, BigInt(length * 8));
  const state = INITIAL.slice();
  for (let offset = 0; offset < padded.length; offset += BLOCK_BYTES) addBlock(state, message, offset);
  return new Uint8Array(32).map((_, at) => (state[at >> 2] ?? 0) >>> (24 - 8 * (at % 4)));
}
