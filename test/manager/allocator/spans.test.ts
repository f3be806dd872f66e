import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import { firstGap, insertSpan, type Span } from '../../../manager/allocator/subnets.ts';

const anySpan = fc
  .tuple(fc.nat(60), fc.nat(20))
  .map(([first, length]): Span => ({ first, last: first + length }));

describe('firstGap', () => {
  it('returns the same gap as a search through all positions', async () => {
    const anyPlace = fc.record({ first: fc.nat(30), length: fc.nat(40), size: fc.constantFrom(1, 2, 4, 8) });
    await fc.assert(
      fc.property(fc.array(anySpan, { maxLength: 12 }), anyPlace, (all, { first, length, size }) => {
        const spans: Span[] = [];
        for (const span of all) insertSpan(spans, span);
        assert.deepEqual(
          spans.map((span) => span.first),
          all.map((span) => span.first).sort((left, right) => left - right),
        );
        const within = { first, last: first + length };
        let expected: number | undefined;
        for (let place = 0; place + size - 1 <= within.last; place += size) {
          if (place < first || all.some((span) => span.first < place + size && span.last >= place)) continue;
          expected ??= place;
        }
        assert.equal(firstGap(spans, within, size), expected);
      }),
    );
  });
});
