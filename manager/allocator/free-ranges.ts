import {
  type AddressBlock,
  blockContaining,
  blockLast,
  blocksOverlap,
  parseBlock,
} from '../../lib/network/ip-address.ts';

/** Providers make private networks of this size, and a server may only have a route to its own part of one. */
const PRIVATE_NETWORK_LENGTH = 16;

/** The private network that most providers suggest. Servers that join later may be in it, or reach it by a gateway. */
const USUAL_PRIVATE_NETWORK = '10.0.0.0/16';

export function parseBlocks(texts: Iterable<string>): readonly AddressBlock[] {
  return [...texts].flatMap((text) => parseBlock(text) ?? []);
}

/** Returns the ranges that servers with these routes probably need. */
export function surroundings(routes: readonly AddressBlock[]): readonly AddressBlock[] {
  return [...routes, ...parseBlocks([USUAL_PRIVATE_NETWORK])].map(({ first, prefixLength }) =>
    blockContaining(first, Math.min(prefixLength, PRIVATE_NETWORK_LENGTH)),
  );
}

/** Returns the last block of this length in the pool that overlaps none of `taken`. */
function lastFreeBlock(
  pool: AddressBlock,
  prefixLength: number,
  taken: readonly AddressBlock[],
): AddressBlock | undefined {
  if (prefixLength < pool.prefixLength) return undefined;
  for (let last = blockLast(pool); last >= pool.first;) {
    const block = blockContaining(last, prefixLength);
    const other = taken.find((candidate) => blocksOverlap(candidate, block));
    if (other === undefined) return block;
    last = Math.min(block.first, other.first) - 1;
  }
  return undefined;
}

/**
 * Returns a block of the pools that overlaps neither `used` nor `routes`, and if possible not their surroundings. The
 * search begins at the end of a pool, because people number their own networks from the start.
 */
export function chooseRange(
  pools: readonly AddressBlock[],
  prefixLength: number,
  used: readonly AddressBlock[],
  routes: readonly AddressBlock[],
): AddressBlock | undefined {
  for (const avoided of [surroundings(routes), routes]) {
    for (const pool of pools) {
      const block = lastFreeBlock(pool, prefixLength, [...used, ...avoided]);
      if (block !== undefined) return block;
    }
  }
  return undefined;
}
