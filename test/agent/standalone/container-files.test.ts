import assert from 'node:assert/strict';
import { mkdir, readdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { beforeEach, describe, it } from 'node:test';
import { openContainerFiles } from '../../../agent/standalone/container-files.ts';
import { makeFolder } from '../../harness/folder.ts';
import { madeContainer } from './model.ts';

const STORED = madeContainer({ name: 'always', maxRetries: 0 });

describe('the stored containers of a node', () => {
  let folder: string;
  beforeEach(() => {
    folder = makeFolder();
  });

  it('have a folder each with a JSON record that all released versions can read', async () => {
    await mkdir(join(folder, 'c'));
    await writeFile(join(folder, 'c', 'container.json'), JSON.stringify(STORED));
    const files = await openContainerFiles(folder, () => undefined);
    assert.deepEqual(await files.load(), [STORED]);
    const stopped = { ...STORED, goal: 'stopped' } as const;
    await Promise.all([files.save(STORED, { durably: true }), files.save(stopped), files.save(stopped)]);
    assert.deepEqual(await readdir(join(folder, 'c')), ['container.json']);
    assert.deepEqual(JSON.parse(await readFile(join(folder, 'c', 'container.json'), 'utf8')), stopped);
  });

  it('are removed immediately, also while a record is being written', async () => {
    const files = await openContainerFiles(folder, () => undefined);
    const saved = files.save(STORED);
    await files.discard('c');
    await saved;
    assert.deepEqual(await readdir(folder), ['.gone']);
    assert.deepEqual(await files.load(), []);
  });

  it('are removed if a crash happened before their record was written', async () => {
    await mkdir(join(folder, 'half', 'upper'), { recursive: true });
    const files = await openContainerFiles(folder, () => undefined);
    assert.deepEqual(await files.load(), []);
    assert.deepEqual(await readdir(folder), ['.gone']);
  });
});
