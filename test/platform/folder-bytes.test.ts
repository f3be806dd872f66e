import assert from 'node:assert/strict';
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, it } from 'node:test';

import { folderBytes } from '../../agent/handlers/holdings-handlers.ts';
import { withFolder } from '../harness/folder.ts';

const TIMEOUT_MS = 60_000;
const MIB = 1024 ** 2;

describe('the size of folders', () => {
  it('is their total size on disk, with any names, and without missing folders', async () => {
    await withFolder(async (folder) => {
      const folders = ['plain', 'with\nline', '-x'].map((name) => join(folder, name));
      for (const one of folders) {
        mkdirSync(one);
        writeFileSync(join(one, 'data'), Buffer.alloc(MIB, 1));
      }
      const bytes = await folderBytes([...folders, join(folder, 'missing')], TIMEOUT_MS);
      assert.ok(bytes !== undefined && bytes >= 3 * MIB && bytes < 4 * MIB, String(bytes));
      assert.equal(await folderBytes([], TIMEOUT_MS), 0);
    });
  });
});
