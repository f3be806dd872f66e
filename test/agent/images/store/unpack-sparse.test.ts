import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import {
  closeSync,
  ftruncateSync,
  openSync,
  readFileSync,
  statSync,
  writeFileSync,
  writeSync,
} from 'node:fs';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { verifyLayer } from '../../../../agent/images/store/layer-assemble.ts';
import { makeFolder } from '../../../harness/folder.ts';
import { assembled, NEVER, unpackBytes } from './layer-place.ts';
import { sha256 } from './tar-writer.ts';
import { reasonToSkip } from './workspace.ts';

const skip = reasonToSkip();
const SIZE = 20_000_000;
const PARTS = 30;

/** Creates a sparse file with text every 600 kB, and one without data. */
function makeSparse(folder: string): void {
  const file = openSync(join(folder, 'sparse'), 'w');
  for (let index = 0; index < PARTS; index++) writeSync(file, `part ${index}`, index * 600_000);
  ftruncateSync(file, SIZE);
  closeSync(file);
  const hole = openSync(join(folder, 'hole'), 'w');
  ftruncateSync(hole, 3_000_001);
  closeSync(hole);
  writeFileSync(join(folder, 'dense'), 'no holes');
}

const FORMATS: Readonly<Record<string, readonly string[]>> = {
  'the old GNU format': ['--format=gnu'],
  'PAX 0.0': ['--format=posix', '--sparse-version=0.0'],
  'PAX 0.1': ['--format=posix', '--sparse-version=0.1'],
  'PAX 1.0': ['--format=posix', '--sparse-version=1.0'],
};

describe('skep-unpack and sparse files of GNU tar', { skip }, () => {
  for (const [title, options] of Object.entries(FORMATS)) {
    it(`unpacks ${title} with holes, and restores the tar`, async (test) => {
      const source = makeFolder(test);
      makeSparse(source);
      const tar = execFileSync(
        'tar',
        ['-C', source, '--sparse', ...options, '-cf', '-', 'sparse', 'hole', 'dense'],
        {
          maxBuffer: 1 << 26,
        },
      );
      assert.ok(tar.length < SIZE / 10, 'tar did not write sparse files');
      const { layer } = await unpackBytes(test, tar);
      for (const name of ['sparse', 'hole', 'dense']) {
        const path = join(layer.treeFolder, name);
        assert.ok(readFileSync(path).equals(readFileSync(join(source, name))), name);
        assert.equal(
          statSync(path).mtimeMs - (statSync(path).mtimeMs % 1000),
          1000 * Math.floor(statSync(join(source, name)).mtimeMs / 1000),
        );
      }
      assert.ok(statSync(join(layer.treeFolder, 'sparse')).blocks * 512 < SIZE / 10);
      assert.equal(statSync(join(layer.treeFolder, 'hole')).blocks, 0);
      assert.ok((await assembled(layer)).equals(tar));
      const verified = await verifyLayer(layer, NEVER);
      assert.deepEqual(verified, { diffId: sha256(tar), differenceCount: 0, differences: [] });
    });
  }

  it('keeps attributes and capabilities of tar --xattrs', async (test) => {
    const source = makeFolder(test);
    writeFileSync(join(source, 'program'), 'x'.repeat(100));
    const script =
      'import os,sys\np=sys.argv[1]\nos.setxattr(p,"user.note",bytes(range(256)))\nos.setxattr(p,"security.capability",bytes.fromhex("0100000200200000000000000000000000000000"))';
    execFileSync('/usr/bin/python3', ['-c', script, join(source, 'program')]);
    const tar = execFileSync('tar', [
      '-C',
      source,
      '--xattrs',
      '--xattrs-include=*',
      '--format=posix',
      '-cf',
      '-',
      'program',
    ]);
    const { layer } = await unpackBytes(test, tar);
    const read = (path: string): string =>
      execFileSync('/usr/bin/python3', [
        '-c',
        'import os,sys\nfor n in sorted(os.listxattr(sys.argv[1])): print(n, os.getxattr(sys.argv[1],n).hex())',
        path,
      ]).toString();
    assert.match(read(join(layer.treeFolder, 'program')), /security\.capability 0100000200200000/);
    assert.equal(read(join(layer.treeFolder, 'program')), read(join(source, 'program')));
    assert.ok((await assembled(layer)).equals(tar));
  });
});
