import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import { listDifference } from '../../lib/lists.ts';

const ITEMS = Array.from({ length: 8 }, (_, number) => ({ number }));

describe('listDifference', () => {
  it('returns the changes from one list to another', async () => {
    const list = fc.shuffledSubarray(ITEMS);
    await fc.assert(
      fc.property(list, list, (before, after) => {
        const { removed, added } = listDifference(before, after);
        const left = new Set(before);
        for (const item of removed) assert.equal(left.delete(item), true);
        for (const item of added) {
          assert.equal(left.has(item), false);
          left.add(item);
        }
        assert.deepEqual(left, new Set(after));
      }),
    );
  });

  it('returns only items that were replaced, removed or added', () => {
    const [a, b, c, d, e, f] = ITEMS as [object, object, object, object, object, object];
    assert.deepEqual(listDifference([a, b, c, d], [a, e, c, d]), { removed: [b], added: [e] });
    assert.deepEqual(listDifference([a, b, c, d], [a, c, d, f]), { removed: [b], added: [f] });
    assert.deepEqual(listDifference([a, b, c], [a, b, c]), { removed: [], added: [] });
  });
});
