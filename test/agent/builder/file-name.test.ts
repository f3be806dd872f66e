import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import { decodeNames, encodeNames, pathArgument } from '../../../agent/builder/core/file-name.ts';

describe('file names', () => {
  it('are decoded as UTF-8, with escapes for invalid bytes', () => {
    const bytes = Buffer.concat([Buffer.from('käse\0'), Buffer.from('käse', 'latin1'), Buffer.from('\0end')]);
    assert.deepEqual(decodeNames(bytes).split('\0'), ['käse', 'k\udce4se', 'end']);
  });

  it('are the same bytes after decoding and encoding', async () => {
    await fc.assert(
      fc.property(fc.uint8Array({ maxLength: 40 }), (given) => {
        const bytes = Buffer.from(given);
        assert.deepEqual(encodeNames(decodeNames(bytes)), bytes);
      }),
    );
  });

  it('are passed to the native helper with percent escapes', () => {
    assert.equal(pathArgument(`/100%/käse/${decodeNames(Buffer.of(0x6b, 0xe4))}`), '/100%25/käse/k%e4');
  });
});
