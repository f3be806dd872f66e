import { spawn } from 'node:child_process';
import { mkdir, mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { gzipSync } from 'node:zlib';
import { projectRoot } from '../../../platform/project.ts';
import { seal, type TarEntry, tarOf } from '../../agent/images/store/tar-writer.ts';
import type { FuzzTarget } from '../target.ts';

/** Built by `make -C agent/images/store/unpack sanitized`. */
export const SANITIZED_UNPACK = join(projectRoot(), 'build/skep-unpack-sanitized');

const BLOCK_BYTES = 512;
const MAGIC_OFFSET = 257;
const CHECKSUM_OFFSET = 148;
const ENVIRONMENT = {
  ASAN_OPTIONS: 'detect_leaks=0:exitcode=99:allocator_may_return_null=1',
  UBSAN_OPTIONS: 'exitcode=99',
};

const ENTRIES: readonly (readonly TarEntry[])[] = [
  [
    { name: 'd/', type: '5' },
    { name: 'd/f', data: 'content', pax: { mtime: '1.5', 'SCHILY.xattr.user.a': 'b', path: 'd/long' } },
    { name: 'h', type: '1', link: 'd/long' },
    { name: 's', type: '2', link: 'd' },
    { name: 's/g', data: 'y'.repeat(700) },
    { name: 's/g', data: 'z' },
    { name: 'n', type: '3', major: 1, minor: 3 },
    { name: '.wh.w' },
    { name: 'd/.wh..wh..opq' },
  ],
  [
    {
      name: 'a',
      data: 'abcdef',
      pax: { 'GNU.sparse.size': '90', 'GNU.sparse.map': '0,3,50,3', 'GNU.sparse.name': 'b' },
    },
  ],
  [
    {
      name: 'a',
      data: `1\n5\n3\n${'\0'.repeat(506)}abc`,
      pax: { 'GNU.sparse.major': '1', 'GNU.sparse.minor': '0', 'GNU.sparse.realsize': '10' },
    },
  ],
  [
    { name: 'L', type: 'L', data: 'a/long/name' },
    { name: 'K', type: 'K', data: 'a/long/target' },
    { name: 'x', type: '2' },
  ],
  [
    { name: 'g', type: 'g', data: '19 comment=abcdefg\n' },
    { name: 'fifo', type: '6' },
  ],
];

/** Corrects the checksums of all headers. */
function repair(input: Uint8Array): Uint8Array {
  const copy = Buffer.from(input);
  for (let at = 0; at + BLOCK_BYTES <= copy.length; at += BLOCK_BYTES) {
    const block = copy.subarray(at, at + BLOCK_BYTES);
    if (block.toString('latin1', MAGIC_OFFSET, MAGIC_OFFSET + 5) === 'ustar') seal(block);
    else if (block[CHECKSUM_OFFSET + 6] === 0 && block[CHECKSUM_OFFSET + 7] === 0x20) seal(block);
  }
  return copy;
}

interface Result {
  readonly code: number | null;
  readonly stdout: Buffer;
  readonly stderr: string;
}

function runUnpack(args: readonly string[]): Promise<Result> {
  return new Promise((resolve, reject) => {
    const child = spawn(SANITIZED_UNPACK, [...args], { stdio: ['ignore', 'pipe', 'pipe'], env: ENVIRONMENT });
    const stdout: Buffer[] = [];
    let stderr = '';
    child.stdout.on('data', (chunk: Buffer) => stdout.push(chunk));
    child.stderr.on('data', (chunk: Buffer) => {
      if (stderr.length < 65_536) stderr += chunk.toString('latin1');
    });
    child.once('error', reject);
    child.once('close', (code) => resolve({ code, stdout: Buffer.concat(stdout), stderr }));
  });
}

function require(holds: boolean, what: string, ended: Result): void {
  if (!holds)
    throw new Error(
      `${what} (code ${ended.code}): ${ended.stderr.slice(0, 4_000)}${ended.stdout.toString('utf8').slice(0, 500)}`,
    );
}

/** Checks that an accepted layer can be converted to the same tar, and that its files match the tar. */
async function checkAccepted(base: string, input: Uint8Array): Promise<void> {
  const tree = join(base, 'tree');
  const whole = await runUnpack(['--assemble', tree, base]);
  require(whole.code === 0, 'assembling failed', whole);
  const isPlain =
    !(input[0] === 0x1f && input[1] === 0x8b) &&
    !(input[0] === 0x28 && input[1] === 0xb5) &&
    (input[1] !== 0x2a || input[2] !== 0x4d);
  if (isPlain)
    require(whole.stdout.equals(input), 'the assembled tar is different', {
      ...whole,
      stdout: Buffer.alloc(0),
    });
  const verified = await runUnpack(['--verify', tree, base, '5']);
  require(verified.code === 0 &&
    verified.stdout.toString().includes('"differenceCount":0}'), 'verification found differences', verified);
}

async function unpackInto(base: string, input: Uint8Array): Promise<string> {
  await mkdir(join(base, 'tree'));
  await writeFile(join(base, 'outside'), 'untouched');
  await writeFile(join(base, 'input'), input);
  const ended = await runUnpack([
    '--unpack',
    join(base, 'tree'),
    '--input',
    join(base, 'input'),
    '--record',
    base,
  ]);
  require(ended.code === 0 || ended.code === 1, 'neither unpacked nor refused', ended);
  const names = (await readdir(base)).filter(
    (name) => !['tree', 'outside', 'input', 'record', 'kept'].includes(name),
  );
  require(names.length === 0, `files outside the folder: ${names.join(' ')}`, ended);
  require((await readFile(join(base, 'outside'), 'utf8')) === 'untouched', 'a file outside changed', ended);
  if (ended.code === 0) {
    await checkAccepted(base, input);
    return `unpacked ${/"entries":(\d+)/.exec(ended.stdout.toString())?.[1]}`;
  }
  require(/^[^\n]+\n$/.test(ended.stderr), 'the error is not a single line', ended);
  return `refused: ${ended.stderr.replaceAll(/"[^"]*"/g, '"…"').replaceAll(/\d+/g, 'N')}`;
}

/** Unpacks layers, with checks for memory errors. */
export const tarTarget: FuzzTarget = {
  name: 'tar',
  seeds: ENTRIES.flatMap((entries) => [tarOf(entries), gzipSync(tarOf(entries))]),
  words: [
    'ustar\0',
    'ustar  ',
    '../',
    '/',
    '.wh.',
    '.wh..wh..opq',
    '14 path=/etc/x\n',
    '15 size=9999999\n',
    '12 mtime=-1\n',
    '24 GNU.sparse.map=0,1,2,1\n',
    '0000644\0',
    '\x80\0\0\0\0\0\0\x01',
    '\xff\xff\xff\xff',
    '0',
    '1',
    '2',
    '3',
    '5',
    'S',
    'x',
    'L',
  ],
  repair,
  run: async (input) => {
    const base = await mkdtemp(join(tmpdir(), 'skep-fuzz-'));
    try {
      return await unpackInto(base, input);
    } finally {
      await rm(base, { recursive: true, force: true });
    }
  },
};
