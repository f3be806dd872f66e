import * as fc from 'fast-check';

/** Generates texts from these pieces, which are separated by spaces. `more` contains pieces with spaces. */
export function textOf(pieces: string, more: readonly string[] = [], maxLength = 25): fc.Arbitrary<string> {
  const all = fc.constantFrom(...pieces.split(' '), ...more);
  return fc.array(all, { maxLength }).map((parts) => parts.join(''));
}
