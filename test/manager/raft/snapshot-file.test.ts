import assert from 'node:assert/strict';
import { readFile, truncate, writeFile } from 'node:fs/promises';
import path from 'node:path';
import { describe, it } from 'node:test';
import { crc32 } from 'node:zlib';
import * as fc from 'fast-check';
import { EMPTY_CONF_STATE } from '../../../manager/raft/core/message.ts';
import {
  MAX_PART_BYTES,
  SNAPSHOT_HEADER_BYTES,
  type SnapshotDescription,
} from '../../../manager/raft/snapshot-envelope.ts';
import {
  createSnapshot,
  openNewestSnapshot,
  openSnapshot,
  publishSnapshot,
  type SnapshotHead,
  writeSnapshot,
} from '../../../manager/raft/snapshot-file.ts';
import { withFolder } from '../../harness/folder.ts';
import { refusal } from '../../harness/refusal.ts';
import { filesOf, flipEachByte, KEY } from './raft-samples.ts';

const DESCRIPTION: SnapshotDescription = {
  confState: { ...EMPTY_CONF_STATE, voters: [1, 2, 3] },
  addresses: { 1: { address: 'one:1', commonName: 'node-1' } },
  hasState: true,
};

function headAt(index: number, term = 1): SnapshotHead {
  return { index, term, origin: 'own', description: DESCRIPTION };
}

function texts(...content: readonly string[]): Uint8Array[] {
  return content.map((text) => Buffer.from(text));
}

/** Returns the newest snapshot of the folder with all parts. */
async function readAll(folder: string, key = KEY) {
  const reader = await openNewestSnapshot(folder, key);
  if (reader === undefined) return undefined;
  try {
    const parts: string[] = [];
    for await (const part of reader.parts()) parts.push(Buffer.from(part).toString());
    const { index, term, origin, description } = reader;
    return { index, term, origin, description, parts };
  } finally {
    await reader.close();
  }
}

async function onlyFile(folder: string): Promise<string> {
  const files = await filesOf(folder, 'snapshot-');
  assert.equal(files.length, 1);
  return files[0] ?? '';
}

/** Returns the start and end of each chunk in a file. */
function chunkRanges(bytes: Buffer): (readonly [number, number])[] {
  const ranges: (readonly [number, number])[] = [];
  let at = SNAPSHOT_HEADER_BYTES;
  while (at < bytes.byteLength) {
    const end = at + 5 + bytes.readUInt32LE(at + 1);
    ranges.push([at, end]);
    at = end;
  }
  return ranges;
}

describe('a snapshot on disk', () => {
  it('is read in parts without a change, and replaces the previous one', () =>
    withFolder(async (folder) => {
      assert.equal(await readAll(folder), undefined);
      await writeSnapshot(folder, KEY, headAt(9), texts('older'));
      await writeSnapshot(folder, KEY, headAt(10, 2), texts('one', '', 'two'));
      assert.deepEqual(await readAll(folder), {
        ...headAt(10, 2),
        parts: ['one', '', 'two'],
      });
      await onlyFile(folder);
    }));

  it('can have any number of parts of any size', () =>
    withFolder((folder) =>
      fc.assert(
        fc.property(fc.array(fc.uint8Array({ maxLength: 300 }), { maxLength: 9 }), async (parts) => {
          await writeSnapshot(folder, KEY, headAt(3), parts);
          const reader = await openNewestSnapshot(folder, KEY);
          assert.ok(reader !== undefined);
          const found: Uint8Array[] = [];
          for await (const part of reader.parts()) found.push(new Uint8Array(part));
          await reader.close();
          assert.deepEqual(found, parts);
        }),
        { numRuns: 30 },
      ),
    ));

  it('is refused after any change of a bit, with file and offset', () =>
    withFolder(async (folder) => {
      await writeSnapshot(folder, KEY, headAt(3), texts('content', 'more'));
      const file = await onlyFile(folder);
      const whole = await readFile(file);
      await flipEachByte(file, (offset) => {
        const start = chunkRanges(whole).findLast(([from]) => from <= offset)?.[0] ?? 0;
        const pattern = new RegExp(`snapshot-.*\\.skep is damaged at offset ${start}:`);
        return assert.rejects(readAll(folder), refusal('DATA_LOSS', pattern), `byte ${offset}`);
      });
    }));

  it('is refused if it is truncated, or has data after its end', () =>
    withFolder(async (folder) => {
      await writeSnapshot(folder, KEY, headAt(3), texts('content', 'more'));
      const file = await onlyFile(folder);
      const whole = await readFile(file);
      for (let length = whole.byteLength - 1; length >= 0; length -= 3) {
        await truncate(file, length);
        await assert.rejects(readAll(folder), refusal('DATA_LOSS', /at offset/), `${length} bytes`);
      }
      await writeFile(file, Buffer.concat([whole, Buffer.from([0])]));
      await assert.rejects(readAll(folder), refusal('DATA_LOSS', /after its end/));
    }));

  it('is refused if chunks are exchanged, removed, repeated or from another snapshot', () =>
    withFolder(async (folder) => {
      await writeSnapshot(folder, KEY, headAt(2), texts('a', 'b'));
      const other = await readFile(await onlyFile(folder));
      await writeSnapshot(folder, KEY, headAt(3), texts('a', 'b'));
      const file = await onlyFile(folder);
      const whole = await readFile(file);
      const pieces = [whole.subarray(0, SNAPSHOT_HEADER_BYTES)];
      for (const [from, to] of chunkRanges(whole)) pieces.push(whole.subarray(from, to));
      const [foreignFrom, foreignTo] = chunkRanges(other)[1] ?? [0, 0];
      const foreign = other.subarray(foreignFrom, foreignTo);
      const [header, description, one, two, end] = pieces;
      assert.ok(header && description && one && two && end && pieces.length === 5);
      for (const changed of [
        [header, description, two, one, end],
        [header, description, one, end],
        [header, description, two, end],
        [header, description, one, one, two, end],
        [header, one, two, end],
        [header, description, foreign, two, end],
      ]) {
        await writeFile(file, Buffer.concat(changed));
        await assert.rejects(readAll(folder), refusal('DATA_LOSS', /at offset/));
      }
      const asEnd = Buffer.from(one);
      asEnd[0] = end[0] ?? 0;
      await writeFile(file, Buffer.concat([header, description, asEnd]));
      await assert.rejects(readAll(folder), refusal('DATA_LOSS', /at offset/), 'a part cannot be the end');
      await writeFile(file, Buffer.concat(pieces));
      assert.deepEqual((await readAll(folder))?.parts, ['a', 'b']);
    }));

  it('is refused if the index, term or origin in its header was modified', () =>
    withFolder(async (folder) => {
      await writeSnapshot(folder, KEY, headAt(3), texts('a'));
      const file = await onlyFile(folder);
      const whole = await readFile(file);
      // Origin, index and term are at the end of the header, before its checksum.
      for (const offset of [56, 57, 65]) {
        const changed = Buffer.from(whole);
        changed[offset] = (changed[offset] ?? 0) ^ 3;
        const crcAt = SNAPSHOT_HEADER_BYTES - 4;
        changed.writeUInt32LE(crc32(changed.subarray(0, crcAt)), crcAt);
        await writeFile(file, changed);
        await assert.rejects(
          readAll(folder),
          refusal('DATA_LOSS', new RegExp(`offset ${SNAPSHOT_HEADER_BYTES}`)),
          `byte ${offset}`,
        );
      }
    }));

  it('is refused with another key', () =>
    withFolder(async (folder) => {
      await writeSnapshot(folder, KEY, headAt(3), texts('content'));
      await assert.rejects(
        readAll(folder, new Uint8Array(32).fill(1)),
        refusal('FAILED_PRECONDITION', /a different key/),
      );
    }));

  it('can be read after it is published, and is removed if it is incomplete', () =>
    withFolder(async (folder) => {
      const writer = await createSnapshot(folder, KEY, headAt(5));
      await writer.add(Buffer.from('half'));
      assert.equal(await openSnapshot(folder, KEY, 5), undefined);
      const staged = await writer.finish();
      assert.equal(await openSnapshot(folder, KEY, 5), undefined);
      await publishSnapshot(folder, staged);
      assert.deepEqual((await readAll(folder))?.parts, ['half']);
      const second = await createSnapshot(folder, KEY, headAt(6));
      await second.add(Buffer.from('half'));
      await writeFile(path.join(folder, 'snapshot-0000000000000005.skep.tmp'), 'of an earlier version');
      assert.equal((await readAll(folder))?.index, 5);
      await onlyFile(folder);
      await second.discard();
    }));

  it('leaves no file if its parts cannot be read or are too large', () =>
    withFolder(async (folder) => {
      const failing = (function* () {
        yield Buffer.from('one');
        throw new Error('no more');
      })();
      await assert.rejects(writeSnapshot(folder, KEY, headAt(3), failing), /no more/);
      const large = [new Uint8Array(MAX_PART_BYTES + 1)];
      await assert.rejects(writeSnapshot(folder, KEY, headAt(3), large), refusal('INTERNAL'));
      assert.deepEqual(await filesOf(folder, ''), []);
    }));

  it('can be read completely while a newer one replaces it', () =>
    withFolder(async (folder) => {
      await writeSnapshot(folder, KEY, headAt(3), texts('a', 'b'));
      const reader = await openSnapshot(folder, KEY, 3);
      assert.ok(reader !== undefined);
      const parts = reader.parts();
      assert.equal(Buffer.from((await parts.next()).value ?? []).toString(), 'a');
      await writeSnapshot(folder, KEY, headAt(4), texts('c'));
      assert.equal(Buffer.from((await parts.next()).value ?? []).toString(), 'b');
      assert.equal((await parts.next()).done, true);
      await reader.close();
      assert.equal(await openSnapshot(folder, KEY, 3), undefined);
    }));
});
