import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import { makeUpName } from '../../../lib/made-up-name.ts';
import { requireContainerName } from '../../../lib/validation/local-container.ts';

describe('makeUpName', () => {
  it('returns an unused valid name', async () => {
    const fractions = fc.iterator(fc.double({ min: 0, max: 1, maxExcluded: true, noNaN: true }), {
      minLength: Infinity,
    });
    await fc.assert(
      fc.property(fractions, fc.boolean(), (stream, areWordsUsed) => {
        const next = () => Number(stream.next().value);
        const name = makeUpName(next, (candidate) => areWordsUsed && /^[a-z_]+$/.test(candidate));
        requireContainerName(name);
        assert.match(name, areWordsUsed ? /^[a-z]+_[a-z]+\d+$/ : /^[a-z]+_[a-z]+$/);
      }),
    );
  });
});
