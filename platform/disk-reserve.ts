// Spare files in the data root, for the few writes that a start or a removal needs while the disk is full. They are
// given up one at a time, because the program that has filled the disk takes whatever stays free.
import { randomBytes } from 'node:crypto';
import { mkdir, readdir, rm, statfs, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { systemCodeOf } from '../lib/errors.ts';

const SPARE_FILES = 16;
const SPARE_BYTES = 128 * 1024;
/** More than a spare file, so that giving one up does not make the disk count as usable. */
const TRIAL_BYTES = 2 * SPARE_BYTES;

export function isOutOfSpace(thrown: unknown): boolean {
  return ['ENOSPC', 'EDQUOT'].includes(systemCodeOf(thrown));
}

async function hasPlentyOfRoom(folder: string): Promise<boolean> {
  const { bavail, bsize, files, ffree } = await statfs(folder);
  return bavail * bsize > 4 * SPARE_FILES * SPARE_BYTES && (files === 0 || ffree > 4 * SPARE_FILES);
}

/** Tries a write if there is little room, because root may use blocks that do not count as available. */
export async function isDiskFull(dataRoot: string): Promise<boolean> {
  if (await hasPlentyOfRoom(dataRoot)) return false;
  const file = join(dataRoot, 'probe.new');
  const isFull = await writeFile(file, randomBytes(TRIAL_BYTES)).then(() => false, isOutOfSpace);
  await rm(file, { force: true });
  return isFull;
}

export async function fillReserve(dataRoot: string): Promise<void> {
  if (!(await hasPlentyOfRoom(dataRoot))) return;
  const folder = join(dataRoot, 'reserve');
  await mkdir(folder, { recursive: true, mode: 0o700 });
  const present = await readdir(folder);
  // Zeros would take no room on a file system that compresses.
  let content: Buffer | undefined;
  for (let number = 0; number < SPARE_FILES; number++) {
    if (present.includes(String(number))) continue;
    content ??= randomBytes(SPARE_BYTES);
    await writeFile(join(folder, String(number)), content);
  }
}

/** Gives up a spare file, if the disk is full and one is left. */
export async function makeRoomIfFull(dataRoot: string): Promise<void> {
  const folder = join(dataRoot, 'reserve');
  const [name] = await readdir(folder).catch(() => []);
  if (name !== undefined && (await isDiskFull(dataRoot))) await rm(join(folder, name), { force: true });
}
