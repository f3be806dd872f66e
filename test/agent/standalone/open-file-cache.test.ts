import assert from 'node:assert/strict';
import { readdirSync, readlinkSync, renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { createOpenFileCache } from '../../../agent/standalone/open-file-cache.ts';
import { makeFolder } from '../../harness/folder.ts';

/** Returns how many files below the folder this process has open. */
function openBelow(folder: string): number {
  const targets = readdirSync('/proc/self/fd').map((fd) => {
    try {
      return readlinkSync(`/proc/self/fd/${fd}`);
    } catch {
      return '';
    }
  });
  return targets.filter((target) => target.startsWith(folder)).length;
}

describe('files that are read repeatedly', () => {
  it('stay open, and return their current content', (test) => {
    const folder = makeFolder(test);
    const files = createOpenFileCache(() => 0);
    writeFileSync(join(folder, 'usage'), '1\n');
    assert.equal(files.read('a', folder, 'usage'), '1\n');
    writeFileSync(join(folder, 'usage'), '22\n');
    assert.equal(files.read('a', folder, 'usage'), '22\n');
    assert.equal(openBelow(folder), 1);
    files.closeUnused(Number.POSITIVE_INFINITY);
  });

  it('are opened again for another owner', (test) => {
    const folder = makeFolder(test);
    const files = createOpenFileCache(() => 0);
    const file = join(folder, 'usage');
    writeFileSync(file, 'first');
    assert.equal(files.read('a 1', folder, 'usage'), 'first');
    writeFileSync(`${file}.new`, 'second');
    renameSync(`${file}.new`, file);
    assert.equal(files.read('a 2', folder, 'usage'), 'second');
    files.closeUnused(Number.POSITIVE_INFINITY);
  });

  it('are empty if they do not exist, and are closed when they have not been read for a while', (test) => {
    const folder = makeFolder(test);
    let nowMs = 0;
    const files = createOpenFileCache(() => nowMs);
    writeFileSync(join(folder, 'usage'), '1');
    files.read('gone', folder, 'usage');
    assert.equal(files.read('gone', folder, 'missing'), '');
    nowMs = 100_000;
    files.read('asked for', folder, 'usage');
    files.closeUnused(200_000);
    assert.equal(openBelow(folder), 1);
    files.closeUnused(300_000);
    assert.equal(openBelow(folder), 0);
  });
});
