import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { hasWildcards, matchingPaths } from '../../../../agent/images/dockerfile/glob.ts';

describe('a source pattern of COPY', () => {
  it('matches existing files', () => {
    const paths = ['', 'a.o', 'b.o', 'd', 'd/c.o', 'd/e', 'd/e/f.o'];
    assert.deepEqual(matchingPaths('*.o', paths, false), ['a.o', 'b.o']);
    assert.deepEqual(matchingPaths('x*', paths, false), []);
    assert.deepEqual(['a', 'a*', 'a?', '[a]', 'a\\*'].map(hasWildcards), [false, true, true, true, true]);
  });

  // These cases are based on match_test.go in Go's path/filepath.
  const table: readonly (readonly [pattern: string, path: string, matches: boolean])[] = [
    ['abc', 'abc', true],
    ['*', 'abc', true],
    ['*c', 'abc', true],
    ['a*', 'ab/c', false],
    ['a*/b', 'abc/b', true],
    ['a*/b', 'a/c/b', false],
    ['a*b*c*d*e*/f', 'axbxcxdxe/f', true],
    ['a*b*c*d*e*/f', 'axbxcxdxe/xxx/f', false],
    ['a*b?c*x', 'abxbbxdbxebxczzx', true],
    ['a*b?c*x', 'abxbbxdbxebxczzy', false],
    ['ab[c]', 'abc', true],
    ['ab[b-d]', 'abc', true],
    ['ab[e-g]', 'abc', false],
    ['ab[^c]', 'abc', false],
    ['ab[^e-g]', 'abc', true],
    ['a\\*b', 'a*b', true],
    ['a\\*b', 'ab', false],
    ['a?b', 'a☺b', true],
    ['a?b', 'a/b', false],
    ['a[^a]b', 'a/b', false],
    ['[\\]a]', ']', true],
    ['[x\\-]', '-', true],
    ['[\\-x]', 'a', false],
    ['**', 'a/b', false],
    ['?', '😀', true],
  ];
  for (const [pattern, path, matches] of table) {
    it(`${pattern} ${matches ? 'matches' : 'does not match'} ${path}`, () =>
      assert.deepEqual(matchingPaths(pattern, [path], false), matches ? [path] : []));
  }

  for (const pattern of ['[]a]', '[-]', '[x-]', '[-x]', '[', '[^', '[^bc', 'a[', 'a\\']) {
    it(`${pattern} is invalid`, () => {
      const match = () => matchingPaths(pattern, ['a'], false);
      assert.throws(match, { code: 'INVALID_ARGUMENT', message: /invalid pattern/ });
    });
  }

  it('matches across folders with --parents, and returns no files below a matching folder', () => {
    const paths = ['', 'd', 'd-e', 'd/c.o', 'd/e', 'd/e/e', 'd/e/e/f.o', 'd/e/f.o'];
    assert.deepEqual(matchingPaths('d/**/*.o', paths, true), ['d/c.o', 'd/e/e/f.o', 'd/e/f.o']);
    assert.deepEqual(matchingPaths('**/e', paths, true), ['d/e']);
    assert.deepEqual(matchingPaths('**', paths, true), ['d', 'd-e']);
  });
});
