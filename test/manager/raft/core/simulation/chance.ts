/** A random number generator with a seed, so that its results can be repeated. */
export interface Chance {
  /** Returns a number from 0 to below 1. */
  fraction(): number;
  /** Returns an integer from 0 to below `limit`. */
  below(limit: number): number;
  /** Returns true with this probability. */
  happens(probability: number): boolean;
  /** Returns a random item, and throws if there is none. */
  pick<T>(items: readonly T[]): T;
}

/** Creates a mulberry32 generator. */
export function createChance(seed: number): Chance {
  let state = seed >>> 0;
  const fraction = (): number => {
    state = (state + 0x6d2b79f5) >>> 0;
    let mixed = Math.imul(state ^ (state >>> 15), state | 1);
    mixed ^= mixed + Math.imul(mixed ^ (mixed >>> 7), mixed | 61);
    return ((mixed ^ (mixed >>> 14)) >>> 0) / 4_294_967_296;
  };
  const below = (limit: number): number => Math.floor(fraction() * limit);
  return {
    fraction,
    below,
    happens: (probability) => fraction() < probability,
    pick: (items) => {
      const item = items[below(items.length)];
      if (item === undefined) throw new Error('cannot pick from an empty list');
      return item;
    },
  };
}
