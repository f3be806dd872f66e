// Edits files between the rounds of a copy, in the ways that databases do.

import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import {
  appendFileSync,
  linkSync,
  readFileSync,
  renameSync,
  rmSync,
  truncateSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import type { TestContext } from 'node:test';
import * as fc from 'fast-check';
import { makeFolder } from '../harness/folder.ts';

const MIB = 1_048_576;
const FILE_BYTES = 100_000;
const FILES = 40;

type Edit = (path: string, offset: number, otherPath: string) => void;

function overwrite(path: string, change: (bytes: Buffer) => Buffer): void {
  writeFileSync(path, change(readFileSync(path)), { flag: 'r+' });
}

const EDITS: readonly Edit[] = [
  (path, offset) => overwrite(path, (bytes) => bytes.fill(0, Math.min(offset, bytes.length))),
  (path, offset) => overwrite(path, (bytes) => bytes.fill(0, 0, Math.min(offset, bytes.length))),
  (path, offset) => truncateSync(path, 2 * offset),
  (path, offset) => appendFileSync(path, randomBytes(offset)),
  (path, offset) => {
    rmSync(path);
    writeFileSync(path, randomBytes(offset));
  },
  (path, _, otherPath) => {
    if (path === otherPath) return;
    rmSync(path);
    linkSync(otherPath, path);
  },
];

export interface CopyRounds {
  readonly from: string;
  readonly to: () => string;
  readonly copy: (isFinal: boolean) => Promise<unknown>;
}

function assertEqualFiles({ from, to }: CopyRounds): void {
  const list = (cwd: string) =>
    execFileSync('sh', ['-c', "stat -c '%n %h' * ; ls -A; md5sum *"], { cwd, encoding: 'utf8' }).split('\n');
  assert.deepEqual(list(to()), list(from));
}

export async function checkEditedFiles(rounds: CopyRounds): Promise<void> {
  const pathOf = (number: number) => join(rounds.from, `file-${number}`);
  for (let number = 0; number < FILES; number++) writeFileSync(pathOf(number), randomBytes(FILE_BYTES));
  const path = fc.nat(FILES - 1).map(pathOf);
  const step = fc.tuple(fc.constantFrom(...EDITS), path, fc.nat(FILE_BYTES), path);
  for (const [seed, isFinal] of [false, false, true].entries()) {
    for (const [edit, ...args] of await fc.sample(step, { seed, numRuns: FILES })) edit(...args);
    await rounds.copy(isFinal);
  }
  assertEqualFiles(rounds);
}

/** Changes files in ways that leave their sizes and dates as they are. */
export async function checkFixedDates(rounds: CopyRounds): Promise<void> {
  const sh = (script: string, cwd = rounds.from) =>
    execFileSync('sh', ['-ec', script], { cwd, encoding: 'utf8' });
  sh('for name in a b c d e; do echo $name >$name; done; ln d link; touch -d @1000 *; sleep 3');
  await rounds.copy(false);
  const untouched = sh('stat -c %z e', rounds.to());
  sh('mv a t; mv b a; mv t b; echo x >c; touch -d @1000 c; cp -p d t; mv t link');
  await rounds.copy(true);
  assertEqualFiles(rounds);
  assert.equal(sh('stat -c %z e', rounds.to()), untouched);
}

/** Returns a folder on a disk of 200 MiB. */
export function makeSmallDisk(test: TestContext): string {
  let disk = '';
  // This runs before the folder is removed.
  test.after(() => execFileSync('umount', ['--lazy', disk]));
  disk = makeFolder(test);
  execFileSync('mount', ['-t', 'tmpfs', '-o', 'size=200m', 'skep-test', disk]);
  return disk;
}

/** The target is on a small disk. */
export async function checkRenamedSparseFile(rounds: CopyRounds): Promise<void> {
  writeFileSync(join(rounds.from, 'holes'), 'start');
  truncateSync(join(rounds.from, 'holes'), 210 * MIB);
  await rounds.copy(false);
  renameSync(join(rounds.from, 'holes'), join(rounds.from, 'renamed'));
  await rounds.copy(true);
  assertEqualFiles(rounds);
}

/** The target is on a small disk, which has no room for a second copy of the largest file, or for the holes. */
export async function checkLargeFile(rounds: CopyRounds): Promise<void> {
  const sh = (script: string, cwd = rounds.from) =>
    execFileSync('sh', ['-ec', script], { cwd, encoding: 'utf8' });
  writeFileSync(join(rounds.from, 'large'), Buffer.alloc(110 * MIB, 1));
  sh(
    'ln large first; ln large second; echo old >small; ln small link; echo old >holes; truncate -s 150M holes',
  );
  await rounds.copy(false);
  const inode = sh('stat -c %i large', rounds.to());
  overwrite(join(rounds.from, 'large'), (bytes) => bytes.fill(0, 109 * MIB));
  sh('rm small; echo new >small; echo new >>holes');
  await rounds.copy(true);
  assertEqualFiles(rounds);
  assert.equal(sh('stat -c %i large', rounds.to()), inode);
}
