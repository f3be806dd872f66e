import assert from 'node:assert/strict';
import { readdirSync } from 'node:fs';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { openCacheMounts } from '../../../agent/builder/cache-mounts.ts';
import { makeFolder } from '../../harness/folder.ts';

const { signal } = new AbortController();
const fill = (folder: string) => writeFile(join(folder, 'file'), 'content');
const read = (folder: string) => readFile(join(folder, 'file'), 'utf8');

describe('clearing cache mounts', () => {
  it('keeps a cache that is being filled', async (test) => {
    const mounts = await openCacheMounts(makeFolder(test));
    const fillAndClear = async (folder: string) => {
      await fill(folder);
      assert.equal(await mounts.clear(), 0);
    };
    assert.equal(await mounts.use('id', 'shared', { fill: fillAndClear, signal }, read), 'content');
  });

  it('does not remove a cache that a build starts to use meanwhile', async (test) => {
    const folder = makeFolder(test);
    const mounts = await openCacheMounts(folder);
    const ids = Array.from({ length: 20 }, (_, index) => `id-${index}`);
    for (const id of ids) await mounts.use(id, 'shared', { fill, signal }, read);
    const cleared = mounts.clear();
    const hasBegun = () => readdirSync(folder).filter((name) => !name.includes('.')).length < ids.length;
    while (!hasBegun()) await new Promise((resolve) => setImmediate(resolve));
    const readLater = (cache: string) => cleared.then(() => read(cache));
    const texts = await Promise.all(ids.map((id) => mounts.use(id, 'shared', { fill, signal }, readLater)));
    assert.deepEqual(new Set(texts), new Set(['content']));
    assert.equal(await cleared, ids.length);
  });
});
