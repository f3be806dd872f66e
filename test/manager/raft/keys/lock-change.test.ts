import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { lockChange } from '../../../../manager/raft/keys/manager-keys.ts';

const ONE = new Uint8Array(32).fill(1);
const OTHER = new Uint8Array(32).fill(2);

describe('lockChange', () => {
  const table: [string, Uint8Array | null, Uint8Array | null, string][] = [
    ['returns "none" without a key before or after', null, null, 'none'],
    ['returns "lock" for the first key', null, ONE, 'lock'],
    ['returns "change-key" for another key', ONE, OTHER, 'change-key'],
    ['returns "none" for a new version of the same key', ONE, new Uint8Array(ONE), 'none'],
    ['returns "unlock" if the key is removed', ONE, null, 'unlock'],
  ];
  for (const [title, before, after, expected] of table) {
    it(title, () => {
      const present = { unlockKey: before, version: 7 };
      assert.equal(lockChange(present, { unlockKey: after, version: 8 }), expected);
    });
  }

  it('ignores an earlier version from the log', () => {
    for (const unlockKey of [null, OTHER]) {
      assert.equal(lockChange({ unlockKey: ONE, version: 7 }, { unlockKey, version: 7 }), 'none');
      assert.equal(lockChange({ unlockKey: ONE, version: 7 }, { unlockKey, version: 3 }), 'none');
    }
  });
});
