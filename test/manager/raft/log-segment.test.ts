import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import {
  decodeRecordAt,
  decodeSegmentHeader,
  encodeRecord,
  encodeSegmentHeader,
  type LogRecord,
  RECORD_HEADER_BYTES,
} from '../../../manager/raft/core/log-segment.ts';

/** Returns bytes that are never zero, like encrypted payloads. */
function payloadOf(length: number, seed: number): Uint8Array {
  return Uint8Array.from({ length }, (_, place) => (place * 37 + seed * 101 + 13) % 255 || 1);
}

function record(index: number, startsBatch: boolean, length = 40): LogRecord {
  return { index, term: 1, payload: payloadOf(length, index), startsBatch };
}

describe('a log record', () => {
  it('is decoded without a change', async () => {
    await fc.assert(
      fc.property(
        fc.record({
          index: fc.integer({ min: 1, max: Number.MAX_SAFE_INTEGER }),
          term: fc.integer({ min: 1, max: 2 ** 40 }),
          payload: fc.uint8Array({ maxLength: 2_000 }),
          startsBatch: fc.boolean(),
        }),
        (original) => {
          const bytes = Buffer.from(encodeRecord(original));
          const found = decodeRecordAt(bytes, 0);
          assert.ok(found.kind === 'record');
          assert.equal(found.nextOffset, bytes.byteLength);
          assert.deepEqual(
            { ...found.record, payload: new Uint8Array(found.record.payload) },
            { ...original },
          );
        },
      ),
    );
  });

  it('is torn if it is truncated at any position', () => {
    const bytes = Buffer.from(encodeRecord(record(1, true)));
    for (let length = 1; length < bytes.byteLength; length++) {
      assert.equal(decodeRecordAt(bytes.subarray(0, length), 0).kind, 'torn', `${length} bytes`);
    }
    assert.equal(decodeRecordAt(bytes.subarray(0, 0), 0).kind, 'end');
  });

  it('is corrupt after any change of a bit, including one in its length', () => {
    const bytes = Buffer.from(encodeRecord(record(1, true, 1_500)));
    for (let bit = 0; bit < bytes.byteLength * 8; bit++) {
      const flipped = Buffer.from(bytes);
      flipped[bit >> 3] = (flipped[bit >> 3] ?? 0) ^ (1 << (bit & 7));
      assert.equal(decodeRecordAt(flipped, 0).kind, 'corrupt', `bit ${bit}`);
    }
  });

  it('is torn if any of its sectors was not written', () => {
    const bytes = Buffer.from(encodeRecord(record(1, true, 3_000)));
    for (let sector = 0; sector * 512 < bytes.byteLength; sector++) {
      const torn = Buffer.from(bytes).fill(0, sector * 512, Math.min((sector + 1) * 512, bytes.byteLength));
      assert.equal(decodeRecordAt(torn, 0).kind, 'torn', `sector ${sector}`);
    }
    assert.equal(decodeRecordAt(Buffer.alloc(bytes.byteLength), 0).kind, 'torn');
  });

  it('with a missing sector is torn before records of the same batch, and corrupt before another batch', () => {
    const damaged = Buffer.from(encodeRecord(record(1, true, 3_000))).fill(0, 512, 1_024);
    const sameBatch = Buffer.concat([damaged, encodeRecord(record(2, false))]);
    assert.equal(decodeRecordAt(sameBatch, 0).kind, 'torn');
    const laterBatch = Buffer.concat([sameBatch, encodeRecord(record(3, true))]);
    assert.equal(decodeRecordAt(laterBatch, 0).kind, 'corrupt');
  });

  it('has a header with a fixed size', () => {
    assert.equal(encodeRecord(record(1, true, 40)).byteLength, RECORD_HEADER_BYTES + 40);
  });
});

describe('a segment header', () => {
  const header = { salt: payloadOf(32, 1), keyCheck: payloadOf(16, 2), firstIndex: 123_456_789 };

  it('is decoded without a change', () => {
    const found = decodeSegmentHeader(Buffer.from(encodeSegmentHeader(header)));
    assert.ok(found !== undefined);
    assert.equal(found.firstIndex, header.firstIndex);
    assert.deepEqual(new Uint8Array(found.salt), header.salt);
    assert.deepEqual(new Uint8Array(found.keyCheck), header.keyCheck);
  });

  it('is refused after any change of a bit, or if it is truncated', () => {
    const bytes = Buffer.from(encodeSegmentHeader(header));
    for (let bit = 0; bit < bytes.byteLength * 8; bit++) {
      const flipped = Buffer.from(bytes);
      flipped[bit >> 3] = (flipped[bit >> 3] ?? 0) ^ (1 << (bit & 7));
      assert.equal(decodeSegmentHeader(flipped), undefined);
    }
    assert.equal(decodeSegmentHeader(bytes.subarray(0, -1)), undefined);
  });
});
