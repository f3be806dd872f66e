import { randomBytes } from 'node:crypto';
import { chmod, mkdir, opendir, readdir, readFile, rename, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import type { Labels } from '../../lib/domain/objects.ts';
import { describeError } from '../../lib/errors.ts';
import type { Log } from '../../lib/seams.ts';
import { nullIfMissing, replaceFile, syncFolder, writeNewFile } from '../../platform/files.ts';
import { runProgram } from '../../platform/run-program.ts';
import { encodeVolumeRecord, parseVolumeRecord, type VolumeRecord } from './core/volume-record.ts';
import { isMountPoint, mountVolume, unmountVolume } from './volume-mount.ts';

/**
 * The volumes on disk: NAME/data is mounted into containers, NAME/volume.json has the record, and .temporary/RANDOM/ is
 * removed at every start. Volumes appear and disappear with one rename, so that a crash leaves a whole volume or none.
 */
export interface VolumeFolder {
  /** Returns the records of all volumes. Unreadable volumes are logged and left alone. */
  load(): Promise<readonly VolumeRecord[]>;
  /** Creates a volume durably: an empty one, or with the folder `data` that `make` creates in a temporary folder. */
  create(record: VolumeRecord, make?: MakeContent): Promise<void>;
  /** Calls `work` with a folder that is removed afterwards, also after a crash. */
  withTemporary<Result>(work: (temporary: string) => Promise<Result>): Promise<Result>;
  /** Moves the folder `data` from one temporary folder to another. */
  moveContent(from: string, to: string): Promise<void>;
  /** Replaces the record of a volume, which may get another name. */
  replace(name: string, record: VolumeRecord): Promise<void>;
  /** Moves the volume to a temporary folder, and returns that folder for `discard`. */
  detach(name: string): Promise<string>;
  /** Deletes a folder that `detach` returned. After a failure, the next start of the daemon deletes it. */
  discard(path: string): Promise<void>;
  dataFolder(name: string): string;
  /** Returns what is left of a volume: its record and its data, only its record, or nothing. */
  whatExists(name: string): Promise<'all' | 'record' | 'nothing'>;
  isEmpty(name: string): Promise<boolean>;
  /** Fills an empty volume atomically with the folder `data` that `make` creates in a temporary folder. */
  fill(name: string, make: MakeContent): Promise<void>;
  /** Returns the disk usage of the content. */
  usedBytes(name: string): Promise<number>;
  /** Mounts the storage that the options describe. */
  mount(name: string, options: Labels): Promise<void>;
  unmount(name: string): Promise<void>;
}

/** Creates the folder `data` in a temporary folder. */
export type MakeContent = (temporary: string) => Promise<void>;

/** Only root may enter, because users' data may contain set-user-ID programs. */
const FOLDER_MODE = 0o700;
/** The mode of a new volume, as in Docker. */
const DATA_MODE = 0o755;
/** The timeout for removing or measuring a volume, which may have millions of files. */
const DISK_WORK_TIMEOUT_MS = 30 * 60_000;
/** The timeout for listing mounted storage, which may be on a server. */
const LIST_TIMEOUT_MS = 30_000;
const REMOVE_ATTEMPTS = 5;
const REMOVE_PAUSE_MS = 50;

/** Uses `rm`, which handles trees deeper than PATH_MAX, and keeps the work out of this process. */
async function removeTree(path: string): Promise<void> {
  await runProgram('rm', ['-rf', '--one-file-system', '--', path], { timeoutMs: DISK_WORK_TIMEOUT_MS });
}

/** Tries several times, because a process of a killed daemon may still write in the folder for a moment. */
async function removeLeftover(path: string, log: Log): Promise<void> {
  for (let attempt = 1; ; attempt++) {
    try {
      return await removeTree(path);
    } catch (thrown) {
      if (attempt < REMOVE_ATTEMPTS) {
        await setTimeout(REMOVE_PAUSE_MS);
        continue;
      }
      log('warn', 'A leftover of a volume cannot be removed; the next start tries again.', {
        path,
        error: describeError(thrown),
      });
      return;
    }
  }
}

export async function makeEmpty(temporary: string): Promise<void> {
  const data = join(temporary, 'data');
  await mkdir(data);
  // The umask may have removed bits.
  await chmod(data, DATA_MODE);
}

/**
 * Reports whether mounted storage is empty, except for the folder lost+found of a new file system. A program lists it,
 * because a server that does not answer would block a thread of this process.
 */
async function isStorageEmpty(path: string): Promise<boolean> {
  const args = [path, '-mindepth', '1', '-maxdepth', '1', '!', '-name', 'lost+found', '-print', '-quit'];
  return (await runProgram('find', args, { timeoutMs: LIST_TIMEOUT_MS })) === '';
}

async function hasNoEntries(path: string): Promise<boolean> {
  const folder = await opendir(path);
  try {
    return (await folder.read()) === null;
  } finally {
    await folder.close();
  }
}

/** Only lists the folder, because storage that does not answer would block a look at `data` itself. */
async function whatExists(path: string): ReturnType<VolumeFolder['whatExists']> {
  const entries = await nullIfMissing(readdir(path));
  if (entries === null) return 'nothing';
  return entries.includes('data') ? 'all' : 'record';
}

async function loadAll(folder: string, log: Log): Promise<readonly VolumeRecord[]> {
  const records: VolumeRecord[] = [];
  for (const entry of await readdir(folder, { withFileTypes: true })) {
    if (!entry.isDirectory() || entry.name.startsWith('.')) continue;
    try {
      const text = await readFile(join(folder, entry.name, 'volume.json'), 'utf8');
      records.push(parseVolumeRecord(entry.name, text));
    } catch (thrown) {
      log('warn', 'A volume cannot be read and is ignored.', {
        volume: entry.name,
        error: describeError(thrown),
      });
    }
  }
  return records;
}

/** Opens or creates the folder of volumes (an absolute path), and removes unfinished work of an earlier run. */
export async function openVolumeFolder(folder: string, log: Log): Promise<VolumeFolder> {
  const temporaryRoot = join(folder, '.temporary');
  await mkdir(temporaryRoot, { recursive: true, mode: FOLDER_MODE });
  for (const name of await readdir(temporaryRoot)) await removeLeftover(join(temporaryRoot, name), log);

  const newTemporary = async (): Promise<string> => {
    const path = join(temporaryRoot, randomBytes(8).toString('hex'));
    await mkdir(path, { mode: FOLDER_MODE });
    return path;
  };
  const withTemporary: VolumeFolder['withTemporary'] = async (work) => {
    const temporary = await newTemporary();
    try {
      return await work(temporary);
    } finally {
      await removeTree(temporary);
    }
  };
  const dataFolder = (name: string) => join(folder, name, 'data');
  return {
    load: () => loadAll(folder, log),
    dataFolder,
    whatExists: (name) => whatExists(join(folder, name)),
    isEmpty: async (name) => {
      const path = dataFolder(name);
      return (await isMountPoint(path)) ? isStorageEmpty(path) : hasNoEntries(path);
    },
    withTemporary,
    create: async (record, make = makeEmpty) => {
      const temporary = await newTemporary();
      try {
        await make(temporary);
        await writeNewFile(join(temporary, 'volume.json'), encodeVolumeRecord(record));
        await syncFolder(temporary);
        await rename(temporary, join(folder, record.name));
        await syncFolder(folder);
      } catch (thrown) {
        await removeTree(temporary);
        throw thrown;
      }
    },
    moveContent: (from, to) => rename(join(from, 'data'), join(to, 'data')),
    replace: async (name, record) => {
      if (record.name !== name) {
        await rename(join(folder, name), join(folder, record.name));
        await syncFolder(folder);
      }
      await replaceFile(join(folder, record.name, 'volume.json'), encodeVolumeRecord(record));
    },
    detach: async (name) => {
      // Storage that is still mounted would be deleted with the folder.
      await unmountVolume(dataFolder(name));
      const removed = await newTemporary();
      await rename(join(folder, name), join(removed, 'volume'));
      await syncFolder(folder);
      return removed;
    },
    discard: removeTree,
    mount: async (name, options) => {
      const temporary = await newTemporary();
      try {
        await mountVolume(name, options, dataFolder(name), join(temporary, 'fstab'));
      } finally {
        await rm(temporary, { recursive: true, force: true });
      }
    },
    unmount: (name) => unmountVolume(dataFolder(name)),
    fill: (name, make) =>
      withTemporary(async (temporary) => {
        await make(temporary);
        if (await isMountPoint(dataFolder(name))) {
          const args = ['--archive', '--', `${join(temporary, 'data')}/.`, dataFolder(name)];
          await runProgram('cp', args, { timeoutMs: DISK_WORK_TIMEOUT_MS });
          return;
        }
        // rename(2) replaces a folder only if it is empty.
        await rename(join(temporary, 'data'), dataFolder(name));
        await syncFolder(join(folder, name));
      }),
    usedBytes: async (name) => {
      const args = ['--summarize', '--one-file-system', '--block-size=1', '--', dataFolder(name)];
      const output = await runProgram('du', args, { timeoutMs: DISK_WORK_TIMEOUT_MS });
      return Number.parseInt(output, 10) || 0;
    },
  };
}
