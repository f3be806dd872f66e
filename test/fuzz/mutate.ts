/** Returns a random number from 0 to `limit` - 1. */
export type Draw = (limit: number) => number;

const MAX_INPUT_BYTES = 65_536;
const MAX_STEPS = 6;
const BLOCK_BYTES = 512;
const EDGES = [
  '0',
  '-1',
  '1',
  '7777777',
  '99999999999',
  '18446744073709551615',
  '\0',
  ' ',
  '\n',
  '"',
  '{}',
  '[]',
  '../',
];

/** Returns a random number generator for a seed (Marsaglia's xorshift128). */
export function drawFrom(seed: number): Draw {
  let [a, b, c, d] = [seed | 0 || 1, 0x9e3779b9 | 0, 0x85ebca6b | 0, 0xc2b2ae35 | 0];
  const next = (): number => {
    const mixed = a ^ (a << 11);
    [a, b, c] = [b, c, d];
    d = d ^ (d >>> 19) ^ mixed ^ (mixed >>> 8);
    return d >>> 0;
  };
  for (let warm = 0; warm < 16; warm++) next();
  return (limit) => next() % Math.max(1, limit);
}

function pick<Item>(draw: Draw, items: readonly Item[], otherwise: Item): Item {
  return items[draw(items.length)] ?? otherwise;
}

function spliced(input: Uint8Array, at: number, removed: number, added: Uint8Array): Uint8Array {
  return Buffer.concat([input.subarray(0, at), added, input.subarray(at + removed)]);
}

/** Selects a random range, half of the time in complete blocks. */
function selectRange(draw: Draw, input: Uint8Array): { readonly at: number; readonly length: number } {
  if (draw(2) === 0 && input.length >= BLOCK_BYTES) {
    const at = BLOCK_BYTES * draw(Math.floor(input.length / BLOCK_BYTES));
    return { at, length: BLOCK_BYTES * (1 + draw(4)) };
  }
  return { at: draw(input.length + 1), length: 1 + draw(32) };
}

function step(draw: Draw, input: Uint8Array, words: readonly string[], other: Uint8Array): Uint8Array {
  const { at, length } = selectRange(draw, input);
  switch (draw(8)) {
    case 0: {
      const copy = Buffer.from(input);
      if (copy.length > 0) copy[draw(copy.length)] = draw(256);
      return copy;
    }
    case 1: {
      const copy = Buffer.from(input);
      const place = draw(copy.length);
      if (copy.length > 0) copy[place] = (copy[place] ?? 0) ^ (1 << draw(8));
      return copy;
    }
    case 2:
      return spliced(input, at, length, Buffer.alloc(0));
    case 3:
      return spliced(input, at, 0, input.subarray(at, at + length));
    case 4:
      return spliced(input, at, 0, Buffer.from(pick(draw, words, 'x')));
    case 5: {
      const word = Buffer.from(pick(draw, draw(2) === 0 ? words : EDGES, 'x'));
      return spliced(input, at, word.length, word);
    }
    case 6: {
      const from = selectRange(draw, other);
      return spliced(input, at, draw(2) * from.length, other.subarray(from.at, from.at + from.length));
    }
    default:
      return spliced(input, at, 0, Buffer.alloc(1 + draw(64), draw(256)));
  }
}

/** Changes an input at random, also by inserting parts of `other`. */
export function mutate(
  draw: Draw,
  input: Uint8Array,
  words: readonly string[],
  other: Uint8Array,
): Uint8Array {
  let result = input;
  for (let count = 1 + draw(MAX_STEPS); count > 0; count--) result = step(draw, result, words, other);
  return result.subarray(0, MAX_INPUT_BYTES);
}
