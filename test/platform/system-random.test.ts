import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { systemRandom } from '../../platform/system-clock.ts';

describe("the machine's randomness", () => {
  it('is different in each call, with the requested length and memory of its own', () => {
    for (const length of [16, 33, 64, 65]) {
      const results = Array.from({ length: 1_000 }, () => systemRandom.bytes(length));
      assert.deepEqual(new Set(results.map((bytes) => bytes.length)), new Set([length]));
      const texts = results.map((bytes) => Buffer.from(bytes).toString('hex'));
      assert.equal(new Set(texts).size, results.length);
      const [first, second] = results;
      first?.fill(0);
      assert.equal(Buffer.from(second ?? []).toString('hex'), texts[1]);
    }
  });
});
