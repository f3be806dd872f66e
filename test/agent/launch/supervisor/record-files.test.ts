import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { setImmediate as turn } from 'node:timers/promises';
import { createRecordWriter } from '../../../../agent/launch/supervisor/record-files.ts';

/** Simulates a disk whose writes end when the test says so. */
function slowDisk() {
  const writes: { readonly text: string; readonly end: () => void; readonly fail: (why: Error) => void }[] =
    [];
  const write = (id: string, content: string) =>
    new Promise<void>((resolve, reject) => {
      writes.push({ text: `${id}: ${content}`, end: resolve, fail: reject });
    });
  const next = () => writes.shift() ?? assert.fail('nothing is being written');
  return { write, next, texts: () => writes.map(({ text }) => text) };
}

describe('the writer of container records', () => {
  it('writes one record at a time, and only the newest of those that wait', async () => {
    const disk = slowDisk();
    const writer = createRecordWriter(disk.write);
    const all = Promise.all(['first', 'second', 'third'].map((content) => writer.write('a', content)));
    const other = writer.write('b', 'only');
    assert.deepEqual(disk.texts(), ['a: first', 'b: only'], 'different containers are written in parallel');
    disk.next().end();
    disk.next().end();
    await other;
    await turn();
    assert.deepEqual(disk.texts(), ['a: third']);
    disk.next().end();
    await all;
    assert.deepEqual(disk.texts(), []);
  });

  it('can merge waiting records', async () => {
    const disk = slowDisk();
    const writer = createRecordWriter(disk.write, (waiting, newer) => `${waiting}+${newer}`);
    const all = Promise.all(['1', '2', '3'].map((content) => writer.write('a', content)));
    disk.next().end();
    await turn();
    assert.deepEqual(disk.texts(), ['a: 2+3']);
    disk.next().end();
    await all;
  });

  it('reports a failed write, and continues with the next one', async () => {
    const disk = slowDisk();
    const writer = createRecordWriter(disk.write);
    const failing = writer.write('a', 'first');
    disk.next().fail(new Error('disk full'));
    await writer.settled('a');
    await assert.rejects(failing, /disk full/);
    const again = writer.write('a', 'second');
    disk.next().end();
    await again;
  });
});
