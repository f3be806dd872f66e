// Fills the folder of a new volume with `o=bind`. That belongs to the host, so no file in it is replaced or removed.

import { lstat, mkdir, readdir, realpath, rmdir, writeFile } from 'node:fs/promises';
import { join, relative } from 'node:path';
import { isWithin } from '../../lib/backups/host-paths.ts';
import { failedPrecondition } from '../../lib/errors.ts';
import { isDiskType } from '../../lib/services/volume-mounts.ts';
import { HOUR_MS } from '../../lib/text/units.ts';
import { nullIfMissing } from '../../platform/files.ts';
import { runProgram, runUntilExit } from '../../platform/run-program.ts';
import type { HostFolder } from '../../proto/backup-messages.ts';
import { mountAbove } from './folder-sight.ts';
import { stagingName } from './restore-in-place.ts';
import { syncVolume } from './volume-copy.ts';
import type { MakeContent } from './volume-folder.ts';

const LIMITS = { timeoutMs: 12 * HOUR_MS };
const RESOLVE_TIMEOUT_MS = 10_000;

export interface FolderToFill extends HostFolder {
  /** Folders of Skep that may lie in it. */
  readonly ownPaths?: readonly string[];
  /** The folder of the backups. If it lies in this one, it may have other files, which stay. */
  readonly storagePath?: string;
}

/** Returns the path without links. Throws unless it is on a mounted disk of the node. */
async function requireDisk(
  { options: { device = '' }, mountPoint }: HostFolder,
  fstabPath: string,
): Promise<string> {
  const output = await runProgram('realpath', ['-mz', '--', device], { timeoutMs: RESOLVE_TIMEOUT_MS });
  const [path = ''] = output.split('\0');
  const { point, type } = await mountAbove(path, '/proc/self/mounts');
  const missing = [(await mountAbove(path, fstabPath)).point, mountPoint].find(
    (expected) => isWithin(path, expected) && expected.length > point.length,
  );
  const help = `mount a disk there, or make ${device} a link to an empty folder elsewhere`;
  if (missing !== undefined) throw failedPrecondition(`nothing is mounted at ${missing}`, { help });
  if (!isDiskType(type))
    throw failedPrecondition(`${device} is on ${type}, and on no disk of the node`, { help });
  return path;
}

export function realPaths(paths: readonly string[]): Promise<readonly string[]> {
  return Promise.all(paths.map((path) => realpath(path).catch(() => path)));
}

async function firstFile(folder: string, spared: readonly string[]): Promise<string | undefined> {
  if (spared.includes(folder)) return undefined;
  for (const entry of await readdir(folder, { withFileTypes: true })) {
    const path = join(folder, entry.name);
    const found = entry.isDirectory() ? await firstFile(path, spared) : path;
    if (found !== undefined) return found;
  }
  return undefined;
}

function discard(staged: string): Promise<string> {
  return runProgram('rm', ['-rf', '--one-file-system', '--', staged], LIMITS);
}

async function isSame(left: string, right: string): Promise<boolean> {
  return (await runUntilExit('diff', ['--brief', '--no-dereference', '--', left, right], LIMITS)).code === 0;
}

/** The files of an older copy would bring back removed keys and snapshots. The configuration has a random ID. */
async function isSameRepository(source: string, target: string): Promise<boolean> {
  const names = await readdir(target);
  const isRepository = ['config', 'data', 'index', 'keys', 'snapshots'].every((name) => names.includes(name));
  if (!isRepository || !(await lstat(join(target, 'config'))).isFile()) return false;
  return isSame(join(source, 'config'), join(target, 'config'));
}

/** Moves all entries into a folder that may have folders with their names, and then the owner, mode and attributes. */
async function merge(from: string, to: string, spared: readonly string[]): Promise<void> {
  for (const entry of await readdir(to, { withFileTypes: true })) {
    const [source, target] = [join(from, entry.name), join(to, entry.name)];
    const staged = await nullIfMissing(lstat(source));
    if (staged === null) continue;
    if (!spared.includes(target)) {
      if (staged.isDirectory() && entry.isDirectory()) {
        if (!(await isSameRepository(source, target))) await merge(source, target, spared);
      } else if (staged.isDirectory() || entry.isDirectory() || !(await isSame(source, target)))
        throw failedPrecondition(`${target} is in the way`, { help: 'move it elsewhere' });
    }
    await discard(source);
  }
  const script = `find "$1" -mindepth 1 -maxdepth 1 -exec mv --no-clobber -t "$2" -- {} +
[ -z "$(ls -A "$1")" ]
cp --archive -- "$1/." "$2"`;
  await runProgram('sh', ['-ec', script, 'sh', from, to], LIMITS);
}

/** Can be repeated after a crash. Leaves the folder `stagingName(identity)`, which the volume's record has to own. */
export async function fillHostFolder(
  { name, identity }: { readonly name: string; readonly identity: string },
  folder: FolderToFill,
  make: MakeContent,
  fstabPath = '/etc/fstab',
): Promise<void> {
  const path = await requireDisk(folder, fstabPath);
  // This fails for a link that leads nowhere, as to a missing disk.
  await mkdir(folder.options.device ?? '', { recursive: true });
  const filled = await realPaths(folder.filledPaths);
  if (filled.includes(path)) return;
  const spared = [...filled, ...(await realPaths(folder.ownPaths ?? []))].filter((one) => one !== path);
  const [storage = path] = await realPaths([folder.storagePath ?? path]);
  const staging = join(path, stagingName(identity));
  const marker = join(staging, 'complete');
  if ((await nullIfMissing(lstat(marker))) === null) {
    await discard(staging);
    const present = await firstFile(path, storage === path ? spared : [...spared, storage]);
    if (present !== undefined) {
      throw failedPrecondition(`its folder already has files, such as ${present}`, {
        help: `move them away; to use them instead, run skep volume create ${name} with its options on that node, and add --keep-volumes`,
      });
    }
    await mkdir(staging, { mode: 0o700 });
    await make(staging).catch(async (thrown: unknown) => {
      await discard(staging);
      throw thrown;
    });
    await syncVolume(path);
    await writeFile(marker, '');
  }
  // The storage may be a share that refuses a new owner, so it is left alone if the backup has nothing for it.
  if (storage !== path && isWithin(storage, path))
    await rmdir(join(staging, 'data', relative(path, storage))).catch(() => undefined);
  await merge(join(staging, 'data'), path, [...spared, staging]);
  await syncVolume(path);
}
