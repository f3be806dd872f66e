import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import { createFrameReader, packFrame } from '../../../../manager/raft/member/peer-stream.ts';
import { refusal } from '../../../harness/refusal.ts';

const MAX_BYTES = 300;

/** Returns the bytes in pieces that end at these positions. */
function cutAt(bytes: Buffer, places: readonly number[]): readonly Buffer[] {
  const ends = [...places.map((place) => place % (bytes.byteLength + 1)), bytes.byteLength];
  ends.sort((left, right) => left - right);
  return ends.map((end, at) => bytes.subarray(ends[at - 1] ?? 0, end));
}

describe('frames', () => {
  it('are read without a change, regardless of how the data are divided', async () => {
    await fc.assert(
      fc.property(
        fc.array(fc.uint8Array({ maxLength: MAX_BYTES }), { maxLength: 12 }),
        fc.array(fc.nat(), { maxLength: 30 }),
        (frames, places) => {
          const read = createFrameReader(MAX_BYTES);
          const seen = cutAt(Buffer.concat(frames.map(packFrame)), places).flatMap(read);
          assert.deepEqual(
            seen.map((frame) => Uint8Array.from(frame)),
            frames,
          );
        },
      ),
    );
  });

  it('that exceed the limit are refused after their length is received', () => {
    const read = createFrameReader(MAX_BYTES);
    const tooLong = packFrame(new Uint8Array(MAX_BYTES + 1)).subarray(0, 4);
    assert.throws(() => read(Buffer.from(tooLong)), refusal('RESOURCE_EXHAUSTED', /301 bytes/));
  });
});
