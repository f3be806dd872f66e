import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { crc32 } from 'node:zlib';
import * as fc from 'fast-check';
import { SkepError } from '../../../lib/errors.ts';
import { decodeBackup } from '../../../manager/backup/backup-decoder.ts';
import {
  type BackupHeader,
  CRC_OFFSET,
  encodeBackup,
  START_BYTES,
  VERSION_OFFSET,
} from '../../../manager/backup/core/backup-format.ts';
import { LOG_FORMAT } from '../../../proto/log-format.ts';
import { refusal } from '../../harness/refusal.ts';
import { bytesOf, chunksOf, HEADER } from './backup-samples.ts';

const anyHeader: fc.Arbitrary<BackupHeader> = fc.record(
  {
    clusterId: fc.string({ minLength: 1 }),
    createdAtMs: fc.maxSafeNat(),
    index: fc.maxSafeNat(),
    objects: fc.nat(),
  },
  { noNullPrototype: true },
);
const anyParts = fc.array(fc.uint8Array({ minLength: 1, maxLength: 300 }), { maxLength: 6 });
const SMALL = bytesOf(HEADER, [Buffer.from('the first part'), Buffer.from('the second')]);

/** Decodes a backup completely, and throws the errors of the decoder. */
async function contentOf(bytes: Uint8Array, chunkBytes: number) {
  const { header, parts } = await decodeBackup(chunksOf(bytes, chunkBytes));
  const read: number[][] = [];
  for await (const part of parts) read.push([...part]);
  return { header, parts: read };
}

/** Returns the errors of decoding invalid bytes in chunks of several sizes. */
async function refusals(bytes: Uint8Array): Promise<SkepError[]> {
  const errors: SkepError[] = [];
  for (const chunkBytes of [1, 7, 1_000_000]) {
    await assert.rejects(verifyBackup(chunksOf(bytes, chunkBytes)), (thrown) => {
      assert.ok(thrown instanceof SkepError);
      errors.push(thrown);
      return true;
    });
  }
  return errors;
}

/** Reads the whole backup, which checks its integrity. */
async function verifyBackup(chunks: AsyncIterable<Uint8Array>): Promise<void> {
  for await (const _ of (await decodeBackup(chunks)).parts);
}

describe('a backup', () => {
  it('is decoded without a change, regardless of the size of the chunks', () =>
    fc.assert(
      fc.property(anyHeader, anyParts, fc.integer({ min: 1, max: 500 }), async (header, parts, size) => {
        const content = await contentOf(bytesOf(header, parts), size);
        assert.deepEqual(content, { header, parts: parts.map((part) => [...part]) });
      }),
    ));

  it('is refused if any bit is flipped', async () => {
    for (let place = 0; place < SMALL.byteLength; place++) {
      for (let bit = 0; bit < 8; bit++) {
        const flipped = Buffer.from(SMALL);
        flipped[place] = (flipped[place] ?? 0) ^ (1 << bit);
        for (const { code } of await refusals(flipped)) assert.equal(code, 'DATA_LOSS', `byte ${place}`);
      }
    }
  });

  it('is refused if it is truncated, and the error contains the position', async () => {
    for (let length = 1; length < SMALL.byteLength; length++) {
      for (const { code, message } of await refusals(SMALL.subarray(0, length))) {
        assert.deepEqual([code, message], ['DATA_LOSS', `the backup is truncated at byte ${length}`]);
      }
    }
    await assert.rejects(verifyBackup(chunksOf(Buffer.alloc(0), 1)), refusal('DATA_LOSS', /byte 0/));
  });

  it('is refused after any change', () =>
    fc.assert(
      fc.property(
        fc.nat(SMALL.byteLength),
        fc.nat(30),
        fc.uint8Array({ maxLength: 30 }),
        async (at, removed, added) => {
          const changed = Buffer.concat([SMALL.subarray(0, at), added, SMALL.subarray(at + removed)]);
          fc.pre(!changed.equals(SMALL));
          await refusals(changed);
        },
      ),
    ));

  it('is refused if its parts are in another order', async () => {
    const other = bytesOf(HEADER, [Buffer.from('the second'), Buffer.from('the first part')]);
    const swapped = Buffer.concat([other.subarray(0, -32), SMALL.subarray(-32)]);
    for (const { message } of await refusals(swapped)) assert.match(message, /hash does not match/);
  });

  it('is refused without its last part, even if the hash is correct', async () => {
    const marker = Buffer.from('the second');
    const at = SMALL.indexOf(marker);
    const without = Buffer.concat([SMALL.subarray(0, at - 8), SMALL.subarray(at + marker.byteLength)]);
    for (const { message } of await refusals(without)) assert.match(message, /1 of 2 parts/);
  });

  it('that is damaged is refused with the position of the damaged part', async () => {
    const damaged = Buffer.from(SMALL);
    const at = damaged.indexOf('the second');
    damaged.write('X', at + 3);
    for (const { message } of await refusals(damaged)) {
      assert.equal(message, `the backup is damaged between byte ${at} and ${at + 9}`);
    }
  });

  it('is distinguished from other files', async () => {
    for (const text of ['PK', 'SKEPSNP2 and so on, a snapshot of a manager', '{"not":"a backup"}']) {
      const [error] = await refusals(Buffer.from(text));
      assert.equal(error?.message, 'this is not a backup of a cluster');
    }
  });

  it('of a newer format is refused with both versions', async () => {
    const newer = Buffer.from(SMALL);
    newer.writeUInt32LE(LOG_FORMAT + 1, VERSION_OFFSET);
    const textLength = newer.readUInt32LE(VERSION_OFFSET + 4);
    const text = newer.subarray(START_BYTES, START_BYTES + textLength);
    newer.writeUInt32LE(crc32(text, crc32(newer.subarray(0, CRC_OFFSET))), CRC_OFFSET);
    for (const { code, message } of await refusals(newer)) {
      assert.equal(code, 'FAILED_PRECONDITION');
      assert.ok(
        message.endsWith(`it has format ${LOG_FORMAT + 1}, this version supports ${LOG_FORMAT}`),
        message,
      );
    }
  });

  it('is encoded part by part, in pieces that fit into a message', () => {
    let taken = 0;
    function* parts() {
      for (; taken < 3; taken++) yield new Uint8Array(3 * 1024 * 1024);
    }
    const pieces = encodeBackup(HEADER, parts());
    for (let count = 0; count < 4; count++) pieces.next();
    assert.equal(taken, 0, 'the first part is not encoded yet');
    for (const piece of pieces) assert.ok(piece.byteLength <= 1024 * 1024);
    assert.equal(taken, 3);
  });

  it('cannot contain a part above the size limit', () => {
    const large = new Uint8Array(64 * 1024 * 1024 + 1);
    assert.throws(() => bytesOf(HEADER, [large]), refusal('RESOURCE_EXHAUSTED', /67108865/));
  });
});
