import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { chmod, link, mkdir, mkdtemp, rm, symlink, utimes, writeFile } from 'node:fs/promises';
import { createServer } from 'node:net';
import { join } from 'node:path';
import { beforeEach, describe, it } from 'node:test';
import { promisify } from 'node:util';

import { type ContextFilter, contextKey, packContext } from '../../../cli/archive/pack-context.ts';
import { readTar } from '../../../platform/archive/tar-reader.ts';
import { makeFolder } from '../../harness/folder.ts';

const EVERYTHING: ContextFilter = { isIgnored: () => false, mayContainIncluded: () => true };

let folder = '';
const skipped: string[] = [];

async function membersOf(filter = EVERYTHING) {
  const members = [];
  for await (const { member, data } of readTar(packContext(folder, filter, (name) => skipped.push(name)))) {
    const pieces: Uint8Array[] = [];
    for await (const piece of data) pieces.push(piece);
    members.push({ ...member, text: Buffer.concat(pieces).toString() });
  }
  return members;
}

async function namesOf(filter: ContextFilter): Promise<readonly string[]> {
  return (await membersOf(filter)).map(({ name }) => name);
}

beforeEach(async () => {
  skipped.length = 0;
  folder = makeFolder();
  await mkdir(join(folder, 'src/deep'), { recursive: true });
  await writeFile(join(folder, 'src/deep/a.c'), 'int a;');
  await writeFile(join(folder, 'src/b.c'), 'int b;');
  await writeFile(join(folder, 'Dockerfile'), 'FROM scratch');
});

describe('packContext', () => {
  it('packs all files in a fixed order, owned by root', async () => {
    const members = await membersOf();
    assert.deepEqual(
      members.map(({ name, type }) => [name, type]),
      [
        ['Dockerfile', '0'],
        ['src/', '5'],
        ['src/b.c', '0'],
        ['src/deep/', '5'],
        ['src/deep/a.c', '0'],
      ],
    );
    assert.ok(members.every(({ uid, gid }) => uid === 0 && gid === 0));
    assert.equal(members.at(-1)?.text, 'int a;');
  });

  it('keeps permissions, times and symbolic links', async () => {
    await writeFile(join(folder, 'run'), 'x'.repeat(700_000));
    await chmod(join(folder, 'run'), 0o4751);
    await utimes(join(folder, 'run'), 1_000, 1_234_567_890);
    await symlink('../outside', join(folder, 'link'));
    const members = await membersOf();
    const run = members.find(({ name }) => name === 'run');
    assert.deepEqual([run?.mode, run?.modifiedAtMs, run?.text.length], [0o4751, 1_234_567_890_000, 700_000]);
    const found = members.find(({ name }) => name === 'link');
    assert.deepEqual([found?.type, found?.linkName], ['2', '../outside']);
  });

  it('packs each hard link as a separate file', async () => {
    await link(join(folder, 'src/b.c'), join(folder, 'src/c.c'));
    const members = (await membersOf()).filter(({ name }) => /src\/[bc]\.c/.test(name));
    assert.deepEqual(
      members.map(({ type, text }) => [type, text]),
      [
        ['0', 'int b;'],
        ['0', 'int b;'],
      ],
    );
  });

  it('skips sockets silently, and reports skipped pipes', async () => {
    await promisify(execFile)('mkfifo', [join(folder, 'pipe')]);
    const server = createServer();
    await new Promise<void>((resolve) => server.listen(join(folder, 'socket'), resolve));
    try {
      const names = await namesOf(EVERYTHING);
      assert.ok(!names.includes('pipe') && !names.includes('socket'));
      assert.deepEqual(skipped, ['pipe']);
    } finally {
      server.close();
    }
  });

  it('reads an ignored folder only if it may contain files to keep', async () => {
    const leftOut = (path: string) => path === 'src' || (path.startsWith('src/') && path !== 'src/deep/a.c');
    assert.deepEqual(await namesOf({ isIgnored: leftOut, mayContainIncluded: () => false }), ['Dockerfile']);
    const kept = await namesOf({ isIgnored: leftOut, mayContainIncluded: () => true });
    assert.deepEqual(kept, ['Dockerfile', 'src/', 'src/deep/', 'src/deep/a.c']);
  });
});

describe('contextKey', () => {
  const soon = () => Date.now() + 10_000;
  const keyOf = (nowMs: number, filter = EVERYTHING) =>
    contextKey(folder, filter, (name) => skipped.push(name), nowMs);

  it('stays the same without changes, and changes with each modification', async () => {
    const key = keyOf(soon());
    assert.match(key, /^[0-9a-f]{64}$/);
    assert.equal(keyOf(soon()), key);
    const changes = [
      () => writeFile(join(folder, 'src/b.c'), 'int c;'),
      () => chmod(join(folder, 'src/b.c'), 0o600),
      () => rm(join(folder, 'src/deep/a.c')),
      () => symlink('b.c', join(folder, 'src/link')),
    ];
    const seen = new Set([key]);
    for (const change of changes) {
      // Files that change within the same clock tick can have equal times.
      await new Promise((resolve) => setTimeout(resolve, 20));
      await change();
      assert.equal(seen.has(keyOf(soon())), false);
      seen.add(keyOf(soon()));
    }
  });

  it('is empty while files are so new that a later change may not be noticed', () => {
    assert.equal(keyOf(Date.now()), '');
  });

  it('does not depend on ignored files', async () => {
    const filter: ContextFilter = {
      isIgnored: (path) => path === 'Dockerfile',
      mayContainIncluded: () => false,
    };
    const key = keyOf(soon(), filter);
    await writeFile(join(folder, 'Dockerfile'), 'FROM other');
    assert.equal(keyOf(soon(), filter), key);
  });
});

it('a build context names a folder that the user cannot read', {
  skip: process.getuid?.() !== 0 && 'needs root',
}, async (test) => {
  // The temporary folder of the test run may only be open to root.
  const root = await mkdtemp('/tmp/skep-context-');
  test.after(() => rm(root, { recursive: true }));
  await chmod(root, 0o755);
  await mkdir(join(root, 'closed'), { mode: 0o700 });
  process.seteuid?.(65_534);
  try {
    assert.throws(() => contextKey(root, EVERYTHING, () => undefined, 0), {
      message: /cannot read \S+\/closed in the build context/,
      help: /\.dockerignore/,
    });
  } finally {
    process.seteuid?.(0);
  }
});
