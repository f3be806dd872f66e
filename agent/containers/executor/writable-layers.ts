import { mkdir, readdir, readFile, rename, rm, rmdir, writeFile } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { describeError, systemCodeOf } from '../../../lib/errors.ts';
import type { Log } from '../../../lib/seams.ts';
import { ifWritable, nullIfMissing } from '../../../platform/files.ts';
import { runProgram } from '../../../platform/run-program.ts';
import {
  additionalCgroupFolders,
  CGROUP_PARENT_FILE,
  type CgroupLayout,
  cgroupFolders,
} from './core/cgroup-plan.ts';

/**
 * The writable layers that are removed with their containers. They can be large, so they have their own folder on disk
 * instead of being in the executor's state folder, which may be in memory.
 */
export interface WritableLayers {
  folderOf(id: string): string;
  /** Idempotent. */
  discard(id: string): Promise<void>;
  /** Removes the layers of unknown containers; returns their number. */
  removeOrphans(owned: ReadonlySet<string>): Promise<number>;
}

const GONE = '.gone';

/** Creates `folder` for the layers, and finishes removals that an earlier daemon began. */
export async function openWritableLayers(folder: string, log: Log): Promise<WritableLayers> {
  const discarded = await openDiscardedFolders(join(folder, GONE), log);
  await discarded.resume();
  const folderOf = (id: string): string => join(folder, id);
  return {
    folderOf,
    discard: (id) => discarded.discard(folderOf(id)),
    async removeOrphans(owned) {
      const orphans = (await readdir(folder)).filter((name) => name !== GONE && !owned.has(name));
      for (const name of orphans) await ifWritable(discarded.discard(folderOf(name)));
      return orphans.length;
    },
  };
}

/** Discarded folders: removed at once by a rename, and emptied in the background. */
interface DiscardedFolders {
  /** Removes `path`, on the same file system; does nothing when it does not exist. */
  discard(path: string): Promise<void>;
  /** Continues the removals of an earlier process. */
  resume(): Promise<void>;
}

const REMOVE_TIMEOUT_MS = 30 * 60_000;

/** Removes a folder. Falls back to `rm`, because Node.js cannot remove a tree whose paths exceed PATH_MAX. */
export async function removeTree(path: string): Promise<void> {
  try {
    await rm(path, { recursive: true, force: true });
  } catch {
    await runProgram('rm', ['-rf', '--one-file-system', '--', path], { timeoutMs: REMOVE_TIMEOUT_MS });
  }
}

/** Moves discarded folders to `folder`, which is created, and removes them in the background. */
export async function openDiscardedFolders(folder: string, log: Log): Promise<DiscardedFolders> {
  let count = 0;
  await mkdir(folder, { recursive: true, mode: 0o700 });
  const removeLater = (path: string): void => {
    removeTree(path).catch((thrown: unknown) => {
      log('warn', 'Cannot delete the files of a removed container; retrying when the daemon next starts.', {
        path,
        error: describeError(thrown),
      });
    });
  };
  return {
    async discard(path) {
      const newPath = join(folder, `${basename(path)}-${process.pid}-${count++}`);
      await nullIfMissing(rename(path, newPath).then(() => removeLater(newPath)));
    },
    async resume() {
      for (const name of await readdir(folder)) removeLater(join(folder, name));
    },
  };
}

/** Removing a group fails until the kernel has released its last process, so it is tried for two seconds. */
const REMOVE_ATTEMPTS = 100;
const REMOVE_PAUSE_MS = 20;
/** Maximum depth below a container's group; containers normally create no groups. */
const MAX_DEPTH = 8;

async function foldersIn(path: string): Promise<string[]> {
  const entries = await nullIfMissing(readdir(path, { withFileTypes: true }));
  return (entries ?? []).filter((entry) => entry.isDirectory()).map((entry) => entry.name);
}

/** Unfreezes a cgroup, because SIGKILL does not end frozen processes in cgroup v1. Tries the files of v1 and v2. */
async function thaw(cgroup: string): Promise<void> {
  await writeFile(`${cgroup}/freezer.state`, 'THAWED', { flag: 'r+' }).catch(() => {});
  await writeFile(`${cgroup}/cgroup.freeze`, '0', { flag: 'r+' }).catch(() => {});
}

async function killMembers(cgroup: string): Promise<void> {
  const text = await readFile(`${cgroup}/cgroup.procs`, 'utf8').catch(() => '');
  for (const line of text.split('\n')) {
    const pid = Number(line);
    if (!Number.isInteger(pid) || pid <= 1) continue;
    try {
      process.kill(pid, 'SIGKILL');
    } catch {
      // The process has ended.
    }
  }
}

async function removeCgroup(path: string, depth: number): Promise<void> {
  if (depth < MAX_DEPTH) {
    for (const name of await foldersIn(path)) await removeCgroup(`${path}/${name}`, depth + 1);
  }
  for (let attempt = 1; ; attempt++) {
    await killMembers(path);
    try {
      await rmdir(path);
      return;
    } catch (error) {
      const code = systemCodeOf(error);
      if (code === 'ENOENT') return;
      if (code !== 'EBUSY' || attempt >= REMOVE_ATTEMPTS) throw error;
    }
    await sleep(REMOVE_PAUSE_MS);
  }
}

/**
 * Cleans up after a lost keeper: kills the processes and removes the groups and folders of every container that is not
 * in `owned`. Returns their IDs. Only containers with a folder in `stateFolder` count: the folder is created before the
 * groups and removed after them, so a group without a folder belongs to another daemon.
 */
export async function removeLeftovers(
  layout: CgroupLayout,
  cgroupParent: string,
  stateFolder: string,
  owned: ReadonlySet<string>,
): Promise<readonly string[]> {
  const ids = (await foldersIn(stateFolder)).filter((id) => !owned.has(id));
  for (const id of ids) {
    const savedParent = await nullIfMissing(readFile(`${stateFolder}/${id}/${CGROUP_PARENT_FILE}`, 'utf8'));
    const parent = savedParent ?? cgroupParent;
    const folders = [...cgroupFolders(layout, parent), ...additionalCgroupFolders(layout, parent)];
    for (const folder of folders) await thaw(`${folder}/${id}`);
    for (const folder of folders) await removeCgroup(`${folder}/${id}`, 0);
    await rm(`${stateFolder}/${id}`, { recursive: true, force: true });
  }
  return ids;
}
