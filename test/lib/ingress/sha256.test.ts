import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import { describe, it } from 'node:test';
import { sha256 } from '../../../lib/ingress/sha256.ts';

describe('sha256', () => {
  it('agrees with OpenSSL at each length of several blocks', () => {
    for (let length = 0; length < 300; length++) {
      const bytes = Uint8Array.from({ length }, (_, at) => at * 151 + length);
      assert.deepEqual(
        Buffer.from(sha256(bytes.subarray(0, 7), bytes.subarray(7))),
        createHash('sha256').update(bytes).digest(),
      );
    }
  });
});
