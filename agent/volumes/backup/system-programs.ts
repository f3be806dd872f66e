import { mkdir, rm, stat, writeFile } from 'node:fs/promises';
import { join, relative } from 'node:path';
import { isWithin, literalPattern } from '../../../lib/backups/host-paths.ts';
import { SkepError } from '../../../lib/errors.ts';
import { readKeyFiles, writeKeyFiles } from '../../../platform/restic/key-files.ts';
import { type StorageFolders, volumesIn, withStorage } from '../../../platform/restic/open-storage.ts';
import { runProgram, runUntilExit } from '../../../platform/run-program.ts';
import { diskSpaceOf } from '../../images/store/upkeep.ts';
import { realPaths } from '../host-folder.ts';
import { syncVolume } from '../volume-copy.ts';
import type { BackupPrograms } from './backup-programs.ts';
import { killLeftoverCommands, watchCommand } from './command-processes.ts';
import { resticRepository } from './restic-repository.ts';
import { whileSpaceRemains, whyNoRoom } from './spare-space.ts';

const FIND_TIMEOUT_MS = 10 * 60_000;

/** Restic would miss a change that came right after it read the file, within the same tick of the file system's clock. */
async function markChangedSince(folder: string, sinceMs: number): Promise<void> {
  const since = `@${Math.floor(sinceMs / 1_000) - 1}`;
  // `chmod u+` leaves the mode as it is, and only updates the ctime.
  const args = [folder, '-xdev', '-type', 'f', '-newerct', since, '-exec', 'chmod', 'u+', '--', '{}', '+'];
  await runProgram('find', args, { timeoutMs: FIND_TIMEOUT_MS });
}

/** Ignores the exit code, because containers may remove folders meanwhile. Restic reports what cannot be read. */
async function hasFiles(folder: string, signal: AbortSignal): Promise<boolean> {
  const args = [folder, '-xdev', '-type', 'f', '-print', '-quit'];
  return (await runUntilExit('find', args, { signal, timeoutMs: FIND_TIMEOUT_MS })).stdout !== '';
}

async function usedBytesOf(
  folder: string,
  signal: AbortSignal,
  excluded: readonly string[] = [],
): Promise<number> {
  const filters = excluded.map((path) => `--exclude=${literalPattern(join(folder, path))}`);
  const { stdout } = await runUntilExit('du', ['-sxB1', ...filters, '--', folder], {
    signal,
    timeoutMs: FIND_TIMEOUT_MS,
  });
  return Number.parseInt(stdout, 10);
}

function noSpace(reason: string): SkepError {
  return new SkepError('RESOURCE_EXHAUSTED', `there is no space left on the node for the copy: ${reason}`, {
    help: 'free space there; skep volume ls lists snapshots and earlier copies',
  });
}

/** If the file system can, the copy of a whole folder shares the blocks of the original. */
async function copyFolder(
  folder: string,
  temporary: string,
  signal: AbortSignal,
  excluded: readonly string[] = [],
): Promise<void> {
  const common = ['--archive', '--one-file-system'];
  const copy = join(temporary, 'data');
  const run = (program: string, args: readonly string[]) =>
    whileSpaceRemains(temporary, noSpace, async (full) => {
      await runProgram(program, [...common, ...args], { signal: AbortSignal.any([signal, full]) });
    });
  if (excluded.length === 0) {
    const reason = await whyNoRoom(temporary, (await usedBytesOf(folder, signal)) || 0);
    if (reason === undefined) return run('cp', ['--reflink=auto', '--', folder, copy]);
    return run('cp', ['--reflink=always', '--', folder, copy]).catch(() => {
      signal.throwIfAborted();
      throw noSpace(reason);
    });
  }
  // For rsync, a backslash only escapes in a pattern with a wildcard.
  const filters = excluded.map((path) => `--exclude=/${/[*?[]/.test(path) ? literalPattern(path) : path}`);
  const kept = ['--hard-links', '--acls', '--xattrs', '--sparse', '--numeric-ids'];
  await run('rsync', [...kept, ...filters, '--', `${folder}/`, copy]);
}

/** Half of the free space stays for the other volumes. */
async function hasRoomForCopy(
  folder: string,
  temporary: string,
  signal: AbortSignal,
  excluded: readonly string[],
): Promise<boolean> {
  return 2 * (await usedBytesOf(folder, signal, excluded)) < (await diskSpaceOf(temporary)).freeBytes;
}

async function lacksRoom(folder: string, temporary: string, bytes: number): Promise<boolean> {
  if ((await whyNoRoom(temporary, bytes)) === undefined) return false;
  return (await stat(folder)).dev === (await stat(temporary)).dev;
}

async function contains(folder: string, path: string): Promise<boolean> {
  const [outer = folder, inner = path] = await realPaths([folder, path]);
  return isWithin(inner, outer);
}

async function pathsBelow(realFolder: string, paths: readonly string[]): Promise<readonly string[]> {
  return (await realPaths(paths))
    .filter((path) => path !== realFolder && isWithin(path, realFolder))
    .map((path) => relative(realFolder, path));
}

async function countFiles(temporary: string, signal: AbortSignal): Promise<number> {
  const script = 'find "$1" ! -type d -printf "\\n" | wc -l';
  const output = await runProgram('sh', ['-c', script, 'sh', join(temporary, 'data')], { signal });
  return Number.parseInt(output, 10) || 0;
}

/** Returns restic and the programs of the system, after it has removed the keys and commands of a killed daemon. */
export async function openSystemPrograms(
  folders: StorageFolders,
  pausedFolder: string,
): Promise<BackupPrograms> {
  const commandFolder = join(folders.temporary, 'commands');
  await killLeftoverCommands(commandFolder);
  await rm(folders.temporary, { recursive: true, force: true });
  return {
    withRepository: (storage, signal, work) =>
      withStorage(storage, folders, (access) =>
        work(resticRepository(access, { volume: storage.volume, memory: folders.temporary }, signal)),
      ),
    volumesIn: (storage, signal) => volumesIn(storage, folders, signal),
    readKeyFiles: (storage, signal) => readKeyFiles(storage, folders, signal),
    writeKeyFiles: (storage, signal) => writeKeyFiles(storage, folders, signal),
    contains,
    pathsBelow,
    hasRoomForCopy,
    usedBytesOf,
    lacksRoom,
    syncVolume,
    hasFiles,
    markChangedSince,
    copyFolder,
    countFiles,
    async recordPause(containerId, isPaused) {
      if (!isPaused) return rm(join(pausedFolder, containerId), { force: true });
      await mkdir(pausedFolder, { recursive: true, mode: 0o700 });
      await writeFile(join(pausedFolder, containerId), '');
    },
    watchCommand: (pid) => watchCommand(commandFolder, pid),
  };
}
