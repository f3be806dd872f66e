import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import { isSameData } from '../../lib/same-data.ts';

describe('isSameData', () => {
  it('accepts copies, regardless of the order of keys', async () => {
    await fc.assert(
      fc.property(fc.jsonValue(), (value) => {
        const copy: unknown = JSON.parse(JSON.stringify(value), (_key, field: unknown) =>
          typeof field === 'object' && field !== null && !Array.isArray(field)
            ? Object.fromEntries(Object.entries(field).reverse())
            : field,
        );
        return isSameData(value, copy) && isSameData(copy, value);
      }),
    );
    assert.ok(isSameData({ a: 1, b: [{ c: 2 }] }, { b: [{ c: 2 }], a: 1 }));
  });

  it('treats missing fields as undefined', () => {
    assert.ok(isSameData({ a: 1, b: undefined }, { a: 1 }));
    assert.ok(isSameData({ a: 1 }, { a: 1, b: undefined }));
  });

  it('finds any difference', () => {
    const pairs: readonly (readonly [unknown, unknown])[] = [
      [{ a: 1 }, { a: 2 }],
      [{ a: 1 }, { b: 1 }],
      [{ a: 1 }, { a: 1, b: 2 }],
      [{ a: undefined }, { a: 1 }],
      [{ a: 1 }, { a: '1' }],
      [{ a: null }, { a: {} }],
      [{ a: null }, {}],
      [[1], [1, 2]],
      [[1], [1, undefined]],
      [{ a: [1, 2] }, { a: [2, 1] }],
      [[], {}],
      [[1], { 0: 1 }],
      [null, {}],
      ['1', 1],
    ];
    for (const [left, right] of pairs) {
      assert.ok(!isSameData(left, right), JSON.stringify([left, right]));
      assert.ok(!isSameData(right, left), JSON.stringify([right, left]));
    }
  });

  it('does not confuse labels with inherited properties', () => {
    const withLabel: unknown = JSON.parse('{"__proto__":{}}');
    assert.ok(!isSameData(withLabel, {}));
    assert.ok(!isSameData({}, withLabel));
    assert.ok(isSameData({ constructor: undefined }, {}));
  });

  it('returns false for values with circular references', () => {
    const circular = (): unknown => {
      const value: { inner?: unknown } = {};
      value.inner = value;
      return value;
    };
    assert.ok(!isSameData(circular(), circular()));
  });
});
