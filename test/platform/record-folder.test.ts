import assert from 'node:assert/strict';
import { mkdtemp, readdir, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { readRecordFolder, readRecords, recordPath } from '../../platform/files.ts';

describe('records', () => {
  it('are read in order, without missing ones', async () => {
    const names = Array.from({ length: 200 }, (_, place) => `${place}`);
    const read = await readRecords(names, async (name) => (name.endsWith('7') ? null : name));
    assert.deepEqual(
      read,
      names.filter((name) => !name.endsWith('7')),
    );
  });

  it('are read from a folder, except damaged ones, and temporary files of a crash are removed', async () => {
    const folder = await mkdtemp(join(tmpdir(), 'skep-records-'));
    try {
      await writeFile(recordPath(folder, 'whole'), '{"a":1}');
      await writeFile(recordPath(folder, 'torn'), '{"a":');
      await writeFile(`${recordPath(folder, 'whole')}.new`, '{"a":');
      const unreadable: string[] = [];
      assert.deepEqual(await readRecordFolder(folder, (path) => unreadable.push(path)), [{ a: 1 }]);
      assert.deepEqual(unreadable, [recordPath(folder, 'torn')]);
      assert.deepEqual((await readdir(folder)).sort(), ['torn.json', 'whole.json']);
    } finally {
      await rm(folder, { recursive: true });
    }
  });
});
