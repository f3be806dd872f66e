import assert from 'node:assert/strict';
import { before, describe, it } from 'node:test';
import { buildSanitized } from './build-sanitized.ts';
import { fuzz } from './fuzz.ts';
import { drawFrom, mutate } from './mutate.ts';
import type { FuzzTarget } from './target.ts';
import { FUZZ_TARGETS } from './targets.ts';

const SEED = 7;
/** Takes a few seconds for all targets. The tar target has fewer runs, because each starts several processes. */
const RUNS = 3_000;
const TAR_RUNS = 60;
const MIN_RESULTS = 5;

describe('a parser of untrusted input', () => {
  before(buildSanitized);

  for (const target of FUZZ_TARGETS) {
    const isTar = target.name === 'tar';
    const skip = isTar && process.getuid?.() !== 0 ? 'unpacking layers needs root' : false;
    it(`accepts or refuses the corpus and random changes of it: ${target.name}`, { skip }, async () => {
      const report = await fuzz(target, { seed: SEED, runs: isTar ? TAR_RUNS : RUNS, isOver: () => false });
      assert.equal(report.finding?.error, undefined, report.finding?.error.message);
      assert.ok(report.answers >= MIN_RESULTS, `${report.answers} different results`);
    });
  }
});

describe('the fuzzer', () => {
  it('finds an error that only a changed input causes, and returns this input', async () => {
    const target: FuzzTarget = {
      name: 'none',
      seeds: [Buffer.from('harmless')],
      words: ['evil'],
      run: (input) => {
        if (Buffer.from(input).includes('evil')) throw new Error('found');
        return input.length > 9 ? 'long' : 'short';
      },
    };
    const { finding } = await fuzz(target, { seed: SEED, runs: 1_000, isOver: () => false });
    assert.ok(Buffer.from(finding?.input ?? '').includes('evil'));
  });

  it('makes the same changes with the same seed', () => {
    const input = Buffer.from('some input '.repeat(100));
    const mutated = (seed: number): string =>
      Buffer.from(mutate(drawFrom(seed), input, ['w'], input)).toString('hex');
    assert.equal(mutated(1), mutated(1));
    assert.notEqual(mutated(1), mutated(2));
  });
});
