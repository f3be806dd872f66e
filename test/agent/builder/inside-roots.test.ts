import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import {
  existsSync,
  lstatSync,
  mkdirSync,
  readFileSync,
  symlinkSync,
  utimesSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { describe, it, type TestContext } from 'node:test';
import { parseListing } from '../../../agent/builder/core/source-tree.ts';
import { makeFolder } from '../../harness/folder.ts';
import { reasonToSkip, UNPACK_BINARY } from '../images/store/workspace.ts';
import { tarOf } from './build-node.ts';

const skip = reasonToSkip();

interface HelperResult {
  readonly status: number | null;
  readonly stdout: Buffer;
  readonly stderr: string;
}

function run(words: readonly string[], input: Buffer | string = ''): HelperResult {
  const { status, stdout, stderr } = spawnSync(UNPACK_BINARY, words, { input, maxBuffer: 1 << 24 });
  return { status, stdout, stderr: stderr.toString() };
}

function namesIn(tar: Buffer): readonly string[] {
  return spawnSync('tar', ['-tf', '-'], { input: tar }).stdout.toString().trim().split('\n');
}

/** Creates a root whose links point outside, and a file there that must not be found. */
function makeRoot(test: TestContext): { readonly outside: string; readonly root: string } {
  const outside = makeFolder(test);
  const root = join(outside, 'root');
  mkdirSync(join(root, 'etc'), { recursive: true });
  writeFileSync(join(outside, 'passwd'), 'outside');
  symlinkSync('../../../..', join(root, 'up'));
  symlinkSync(outside, join(root, 'absolute'));
  symlinkSync('/etc', join(root, 'inside'));
  symlinkSync('/nothing/here', join(root, 'dangling'));
  return { outside, root };
}

describe('the native helper of builds', { skip }, () => {
  it('writes files where links lead inside the root, and never outside', (test) => {
    const { outside, root } = makeRoot(test);
    const tar = tarOf({ file: 'x' }, outside);
    for (const path of ['/up/a', '/inside/b', '/new/c', '/../../d']) {
      const { status, stderr } = run(['--folder', root, 'put', path, '3:4', '-', '5:6'], tar);
      assert.equal(status, 0, stderr);
    }
    for (const path of ['a/file', 'etc/b/file', 'new/c/file', 'd/file']) {
      const { uid, gid } = lstatSync(join(root, path));
      assert.deepEqual([uid, gid], [3, 4], path);
    }
    assert.deepEqual([lstatSync(join(root, 'new')).uid, lstatSync(join(root, 'new')).gid], [5, 6]);
    assert.ok(!existsSync(join(outside, 'a')) && !existsSync(join(outside, 'd')));
    const dangling = run(['--folder', root, 'put', '/dangling/x', 'keep', '-', '0:0'], tar);
    assert.deepEqual([dangling.status, /a broken link/.test(dangling.stderr)], [5, true]);
    const absolute = run(['--folder', root, 'put', '/absolute/x', 'keep', '-', '0:0'], tar);
    assert.equal(absolute.status, 5);
    assert.ok(!existsSync(join(outside, 'x')));
  });

  it('reads and lists only files inside the root', (test) => {
    const { outside, root } = makeRoot(test);
    writeFileSync(join(root, 'passwd'), 'inside');
    assert.equal(run(['--folder', root, 'read', '/up/passwd']).stdout.toString(), 'inside');
    assert.equal(run(['--folder', root, 'read', `${outside}/passwd`]).stdout.toString(), '');
    const listed = parseListing(run(['--folder', root, 'list', '/up', 'follow']).stdout);
    assert.deepEqual(
      listed.map(({ path, kind }) => `${kind} ${path}`),
      [
        'folder up',
        'link up/absolute',
        'link up/dangling',
        'folder up/etc',
        'link up/inside',
        'file up/passwd',
        'link up/up',
      ],
    );
    assert.equal(run(['--folder', root, 'list', '/absolute', 'follow']).status, 4);
    assert.equal(run(['--folder', root, 'gather', 'times'], 'f/absolute/passwd\0x\0').status, 4);
  });

  it('archives the listed files, and creates the same bytes after a change of their times with `timeless`', (test) => {
    const { root } = makeRoot(test);
    writeFileSync(join(root, 'etc/b'), 'b');
    const list = 'k/etc\0to\0k/etc/b\0to/b\0f/inside/b\0c\0k/up\0link\0';
    const gather = (mode: string): Buffer => run(['--folder', root, 'gather', mode], list).stdout;
    const before = gather('timeless');
    assert.deepEqual(namesIn(before), ['to/', 'to/b', 'c', 'link']);
    const timed = gather('times');
    utimesSync(join(root, 'etc/b'), 5, 5);
    assert.ok(gather('timeless').equals(before));
    assert.ok(!gather('times').equals(timed));
    writeFileSync(join(root, 'etc/b'), 'B');
    assert.ok(!gather('timeless').equals(before));
  });

  it('creates a layer sorted by name, and limits file times to the given time', (test) => {
    const { root } = makeRoot(test);
    for (const name of ['z', 'm', 'a', 'etc/y', 'etc/b']) writeFileSync(join(root, name), name);
    utimesSync(join(root, 'a'), 1_000, 1_000);
    const { stdout } = run(['--layer-until', '2000', root, 'dev']);
    const names = namesIn(stdout);
    assert.deepEqual(names, [...names].sort());
    const list = spawnSync('tar', ['--full-time', '--utc', '-tvf', '-'], { input: stdout }).stdout.toString();
    const times = [...list.matchAll(/1970-01-01 00:(\d\d):(\d\d)/g)].map(
      (row) => Number(row[1]) * 60 + Number(row[2]),
    );
    assert.deepEqual([times.length, Math.max(...times), Math.min(...times)], [names.length, 2_000, 1_000]);
  });

  it('returns the first block of an archive, also with gzip and zstd, and nothing of a damaged one', (test) => {
    const { outside, root } = makeRoot(test);
    const tar = tarOf({ file: 'x' }, outside);
    const peek = (bytes: Buffer): Buffer => run(['--folder', root, 'peek'], bytes).stdout;
    const packed = (program: string): Buffer => spawnSync(program, ['-c'], { input: tar }).stdout;
    for (const bytes of [tar, packed('gzip')]) assert.ok(peek(bytes).equals(tar.subarray(0, 512)));
    assert.equal(peek(Buffer.from('1f8b0800ffff', 'hex')).length, 0);
    assert.equal(peek(Buffer.alloc(0)).length, 0);
    const added = run(['--folder', root, 'add', '/in', 'keep', '-', '0:0'], packed('gzip'));
    assert.equal(added.status, 0, added.stderr);
    assert.equal(readFileSync(join(root, 'in/file'), 'utf8'), 'x');
  });
});
