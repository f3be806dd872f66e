import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { withChanges } from '../../lib/with-changes.ts';

describe('a three-way merge', () => {
  it('sets, removes and keeps fields', () => {
    const current = { a: 0, b: 0, c: 0, inner: { d: 0, e: 0 } };
    const merged = withChanges(current, { a: 1, b: 1, inner: { d: 1 } }, { a: 2, inner: { d: 2 } });
    assert.deepEqual(merged, { a: 2, c: 0, inner: { d: 2, e: 0 } });
  });

  it('keeps what a client could not see, but only for a view', () => {
    const current = { list: [{ a: 1, hidden: 1 }], more: { hidden: 1 } };
    const [before, after] = [{ list: [{ a: 1 }] }, { list: [{ a: 2 }, { a: 1 }], more: { b: 1 } }];
    assert.deepEqual(withChanges(current, before, after), after);
    assert.deepEqual(withChanges(current, before, after, { isView: true }), {
      list: [{ a: 2 }, { a: 1, hidden: 1 }],
      more: { hidden: 1, b: 1 },
    });
  });
});

it('merges lists by their keys, but never empties one', () => {
  const merge = (...[current, before, after]: readonly string[]) =>
    withChanges([...(current ?? '')], [...(before ?? '')], [...(after ?? '')], { keyOf: String }).join('');
  assert.equal(merge('ab', 'ax', 'axy'), 'aby');
  assert.equal(merge('ab', 'ax', 'x'), 'b');
  assert.equal(merge('a', 'ax', 'x'), 'x');
  assert.equal(merge('ab', 'ab', 'ba'), 'ba');
});
