// Divides the connections of a service among its tasks.

import type { BackendItem } from '../../../../lib/domain/assignment.ts';

/** Large enough to give two versions of a service very different shares of the traffic. */
const LARGEST_WEIGHT = 400;
/** Up to this many shares, a table has exactly their number of buckets. */
export const MAX_EXACT_SHARES = 32;
const MAX_BUCKETS = 16_384;
/** More shares fill over half of one of these tables. A connection that hits an empty bucket chooses again. */
export const TABLE_SIZES = [64, 128, 256, 512, 1_024, 2_048, 4_096, 8_192, MAX_BUCKETS] as const;
/** After so many attempts, it chooses in the first half, whose buckets so get up to 3 % more than the others. */
const ATTEMPTS = 5;
/** Table sizes for the policy `source-hash`. */
export const HASH_SIZES = [512, 4_096, 16_384] as const;
const MIN_BUCKETS_PER_SHARE = 8;

/** A task that receives a share of the connections. */
export interface Share {
  /** The task's ID. It is the same on every node. */
  readonly id: string;
  readonly address: string;
  /** The weight in relation to other shares, from 1 to `LARGEST_WEIGHT`. */
  readonly weight: number;
  readonly ownPorts?: BackendItem['ownPorts'];
}

export function tableSize(shares: number): number {
  if (shares <= MAX_EXACT_SHARES) return shares;
  return TABLE_SIZES.find((size) => size >= shares) ?? MAX_BUCKETS;
}

/** Returns the number of buckets among which a connection chooses, for each of its attempts. */
export function attemptsIn(size: number): readonly number[] {
  return size <= MAX_EXACT_SHARES ? [size] : [...Array.from({ length: ATTEMPTS }, () => size), size / 2];
}

/**
 * Returns a task's address for each bucket. Each new connection goes to a random bucket, and each task gets buckets in
 * proportion to its weight.
 */
export function weightedBuckets(shares: readonly Share[]): readonly string[] {
  const weights = shares.map(weightOf);
  const divisor = weights.reduce(greatestCommonDivisor, 0);
  const repeats = divisor === 0 ? [] : weights.map((weight) => weight / divisor);
  // Interleave the tasks, so that each has buckets even if the largest table is too small.
  const sequence: string[] = [];
  const rounds = repeats.reduce((most, count) => Math.max(most, count), 0);
  for (let round = 0; round < rounds; round++) {
    for (const [index, share] of shares.entries()) {
      if ((repeats[index] ?? 0) > round) sequence.push(share.address);
    }
  }
  return sequence.slice(0, MAX_BUCKETS);
}

/**
 * Returns a task's address for each bucket. The hash of the client's address selects the bucket. Each bucket gets the
 * task with the highest score (weighted rendezvous hashing), so that a task that leaves affects only its own clients.
 * The result is the same on every node.
 */
export function hashedBuckets(shares: readonly Share[]): readonly string[] {
  const size = hashSize(shares.length);
  const seeds = shares.map(({ id }) => hashText(id));
  return Array.from({ length: size }, (_, bucket) => {
    let best = { score: -1, address: '' };
    for (const [index, share] of shares.entries()) {
      const uniform = (mix((seeds[index] ?? 0) ^ Math.imul(bucket + 1, 0x9e37_79b1)) + 0.5) / 2 ** 32;
      const score = weightOf(share) / -Math.log(uniform);
      if (score > best.score) best = { score, address: share.address };
    }
    return best.address;
  });
}

function hashSize(tasks: number): number {
  return (
    HASH_SIZES.find((size) => size >= tasks * MIN_BUCKETS_PER_SHARE) ?? HASH_SIZES[HASH_SIZES.length - 1] ?? 1
  );
}

function weightOf({ weight }: Share): number {
  return Math.min(Math.max(Math.trunc(weight), 1), LARGEST_WEIGHT);
}

function greatestCommonDivisor(a: number, b: number): number {
  return b === 0 ? a : greatestCommonDivisor(b, a % b);
}

/** Returns the 32-bit FNV-1a hash. */
function hashText(text: string): number {
  let hash = 0x811c_9dc5;
  for (let position = 0; position < text.length; position++) {
    hash = Math.imul(hash ^ text.charCodeAt(position), 0x0100_0193);
  }
  return hash >>> 0;
}

/** Spreads the bits of a hash evenly, like the last step of MurmurHash3. */
function mix(value: number): number {
  let mixed = value ^ (value >>> 16);
  mixed = Math.imul(mixed, 0x85eb_ca6b);
  mixed ^= mixed >>> 13;
  mixed = Math.imul(mixed, 0xc2b2_ae35);
  return (mixed ^ (mixed >>> 16)) >>> 0;
}
