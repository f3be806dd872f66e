import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { readMountOptions } from '../../runtime/core/mount-options.ts';

describe('options of a mount', () => {
  it('are converted to flags, and later options override earlier ones', () => {
    const words = readMountOptions('m', [
      'rbind',
      'ro',
      'rw',
      'nosuid',
      'noatime',
      'rro',
      'rslave',
      'size=1m',
      'mode=755',
    ]);
    assert.deepEqual(words, {
      set: 0x12n,
      // To set one of the access time flags, the kernel requires clearing all of them.
      clear: 0x71n,
      setAll: 0x1n,
      clearAll: 0n,
      propagation: (1n << 19n) | (1n << 14n),
      recursive: true,
      data: 'size=1m,mode=755',
    });
  });
});
