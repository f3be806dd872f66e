import { randomBytes } from 'node:crypto';
import { chmod, lstat, mkdir, opendir, readdir, readFile, realpath, rename, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import type { Labels } from '../../lib/domain/objects.ts';
import { describeError, tryOr } from '../../lib/errors.ts';
import type { Log } from '../../lib/seams.ts';
import { nullIfMissing, replaceFile, syncFolder, writeNewFile } from '../../platform/files.ts';
import { runProgram } from '../../platform/run-program.ts';
import { isSeenFolder, type Sight, whyAbsent } from './core/data-proof.ts';
import { encodeVolumeRecord, parseVolumeRecord, type VolumeRecord } from './core/volume-record.ts';
import { lookAtData, lookAtFolder } from './folder-sight.ts';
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
  /** Returns the names in the folder, which need not be volumes. */
  names(): Promise<readonly string[]>;
  /** Returns null if the volume has no record. Throws if that is damaged. */
  read(name: string): Promise<VolumeRecord | null>;
  look(record: VolumeRecord): Promise<Sight>;
  /** Returns why the disk of all volumes seems to be missing. If it `hasVolumes`, notes where it is instead. */
  whyUnmounted(hasVolumes: boolean): Promise<string | undefined>;
  /** Returns `dataFolder`, or where it leads if it is a link. */
  realDataFolder(name: string): Promise<string>;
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
  const args = [
    '-H',
    path,
    '-mindepth',
    '1',
    '-maxdepth',
    '1',
    '!',
    '-name',
    'lost+found',
    '-print',
    '-quit',
  ];
  return (await runProgram('find', args, { timeoutMs: LIST_TIMEOUT_MS })) === '';
}

export async function hasNoEntries(path: string): Promise<boolean> {
  const folder = await opendir(path);
  try {
    return (await folder.read()) === null;
  } finally {
    await folder.close();
  }
}

async function namesIn(folder: string): Promise<readonly string[]> {
  const entries = await readdir(folder, { withFileTypes: true });
  return entries.flatMap((entry) => (entry.isFile() || entry.name.startsWith('.') ? [] : entry.name));
}

async function readRecord(folder: string, name: string): Promise<VolumeRecord> {
  return parseVolumeRecord(name, await readFile(join(folder, name, 'volume.json'), 'utf8'));
}

async function isLink(path: string): Promise<boolean> {
  return !(await isMountPoint(path)) && (await lstat(path)).isSymbolicLink();
}

async function isElsewhere(path: string): Promise<boolean> {
  return (await isMountPoint(path)) || isLink(path);
}

/** The note is beside the folder, so that it stays when the disk of the folder is missing. */
function createMountCheck(folder: string, fstabPath: string): VolumeFolder['whyUnmounted'] {
  const path = `${folder}.json`;
  const check = async (hasVolumes: boolean): Promise<string | undefined> => {
    const text = await nullIfMissing(readFile(path, 'utf8'));
    const noted: unknown = tryOr(() => JSON.parse(text ?? ''), undefined);
    const seen = isSeenFolder(noted) ? noted : undefined;
    const sight = await lookAtFolder(folder, undefined, fstabPath);
    if (sight.kind === 'unknown') return undefined;
    const reason = hasVolumes ? undefined : whyAbsent(seen, sight, { needsEntries: false });
    if (reason === undefined && sight.kind === 'folder' && sight.folder.mountPoint !== seen?.mountPoint) {
      // A full disk must not stop tasks; the next check writes again.
      await replaceFile(path, Buffer.from(JSON.stringify(sight.folder))).catch(() => undefined);
    }
    return reason;
  };
  let last: Promise<unknown> = Promise.resolve();
  return (hasVolumes) => {
    const result = last.then(() => check(hasVolumes));
    last = result.catch(() => undefined);
    return result;
  };
}

async function loadAll(folder: string, log: Log): Promise<readonly VolumeRecord[]> {
  const records: VolumeRecord[] = [];
  for (const name of await namesIn(folder)) {
    try {
      records.push(await readRecord(folder, name));
    } catch (thrown) {
      log('warn', 'A volume cannot be read and is ignored.', {
        volume: name,
        error: describeError(thrown),
      });
    }
  }
  return records;
}

/** Opens or creates the folder of volumes (an absolute path), and removes unfinished work of an earlier run. */
export async function openVolumeFolder(
  folder: string,
  log: Log,
  fstabPath = '/etc/fstab',
): Promise<VolumeFolder> {
  const temporaryRoot = join(folder, '.temporary');
  await mkdir(temporaryRoot, { recursive: true, mode: FOLDER_MODE });
  for (const name of await readdir(temporaryRoot)) await removeLeftover(join(temporaryRoot, name), log);

  const temporaryPath = (): string => join(temporaryRoot, randomBytes(8).toString('hex'));
  const newTemporary = async (): Promise<string> => {
    const path = temporaryPath();
    await mkdir(path, { recursive: true, mode: FOLDER_MODE });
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
    realDataFolder: async (name) =>
      (await isLink(dataFolder(name))) ? realpath(dataFolder(name)) : dataFolder(name),
    names: () => namesIn(folder),
    read: (name) => nullIfMissing(readRecord(folder, name)),
    look: (record) => lookAtData(record, dataFolder(record.name), fstabPath),
    whyUnmounted: createMountCheck(folder, fstabPath),
    isEmpty: async (name) => {
      const path = dataFolder(name);
      return (await isElsewhere(path)) ? isStorageEmpty(path) : hasNoEntries(path);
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
      const removed = temporaryPath();
      await rename(join(folder, name), removed);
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
        if (await isElsewhere(dataFolder(name))) {
          const args = ['--archive', '--', `${join(temporary, 'data')}/.`, `${dataFolder(name)}/`];
          await runProgram('cp', args, { timeoutMs: DISK_WORK_TIMEOUT_MS });
          return;
        }
        // rename(2) replaces a folder only if it is empty.
        await rename(join(temporary, 'data'), dataFolder(name));
        await syncFolder(join(folder, name));
      }),
    usedBytes: async (name) => {
      const args = [
        '--summarize',
        '--dereference-args',
        '--one-file-system',
        '--block-size=1',
        '--',
        dataFolder(name),
      ];
      const output = await runProgram('du', args, { timeoutMs: DISK_WORK_TIMEOUT_MS });
      return Number.parseInt(output, 10) || 0;
    },
  };
}
