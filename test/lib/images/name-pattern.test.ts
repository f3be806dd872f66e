import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { matchesNamePattern } from '../../../lib/images/name-pattern.ts';

describe('a pattern for image names', () => {
  for (const [glob, name, expected] of [
    ['?eb', 'web', true],
    ['we?', 'we', false],
    ['*', 'team/web', false],
    ['*', '', true],
    ['*/w[a-e]b', 'team/web', true],
    ['[z-a', 'web', false],
    ['[fd00::1]:5000/*', '[fd00::1]:5000/web', true],
  ] as const) {
    it(`${glob} ${expected ? 'matches' : 'does not match'} "${name}"`, () =>
      assert.equal(matchesNamePattern(name, glob), expected));
  }
});
