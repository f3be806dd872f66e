// A VOLUME at which the image has no files is a place for data. Below a mount, the task therefore gets the folder of that
// mount instead of its cover. Other containers may change the mount meanwhile, so no link in it is followed.

import {
  constants,
  type FileHandle,
  lstat,
  mkdir,
  open,
  readdir,
  rename,
  stat,
  writeFile,
} from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { failedPrecondition, systemCodeOf } from '../../lib/errors.ts';
import { HOUR_MS } from '../../lib/text/units.ts';
import { timeStamp } from '../../lib/time/stamp.ts';
import { nullIfMissing } from '../../platform/files.ts';
import { requireResponsiveStorage } from '../../platform/remote-storage.ts';
import { runProgram } from '../../platform/run-program.ts';
import { type InnerFolder, isSamePlace } from './core/cover.ts';
import { hasStorage, type VolumeRecord } from './core/volume-record.ts';
import { hasFiles, keepForGood } from './covers.ts';
import { replaceRecord } from './volume-content.ts';
import { syncVolume } from './volume-copy.ts';
import { hasNoEntries } from './volume-folder.ts';
import { runSerially, usersOf, type VolumeTable } from './volume-table.ts';

type Table = VolumeTable & { readonly copyBinaryPath: string };

/** Begins the name of an empty file beside a folder that tasks have used. It travels with all copies of the mount. */
const MARK_PREFIX = '.skep-data-';
/** Each side has its folder as its root. */
const COPY = '{ "$0" --folder "$1" pack / follow . || kill $$; } | "$0" --folder "$2" place / keep';
/** A link or a file is in the way, or a share does not obey root. */
const UNUSABLE = ['ENOTDIR', 'ELOOP', 'ENOENT', 'EPERM', 'EACCES', 'EROFS'];

function pathOf({ fd }: FileHandle): string {
  return `/proc/${process.pid}/fd/${fd}/.`;
}

async function openChild(parent: FileHandle, name: string): Promise<FileHandle> {
  const path = join(pathOf(parent), name);
  const flags = constants.O_DIRECTORY | constants.O_NOFOLLOW;
  const existing = await nullIfMissing(open(path, flags));
  if (existing !== null) return existing;
  await mkdir(path);
  const created = await open(path, flags);
  // The umask may have removed bits. Some shares have no modes.
  await created.chmod(0o755).catch(() => undefined);
  return created;
}

/** Calls `work` with a folder below `parent`, which is created if it is missing. */
async function within<Result>(
  parent: FileHandle,
  path: string,
  work: (folder: FileHandle) => Promise<Result>,
): Promise<Result> {
  const [name, ...rest] = path.split('/').filter((part) => part !== '');
  if (name === undefined) return work(parent);
  const child = await openChild(parent, name);
  return within(child, rest.join('/'), work).finally(() => child.close());
}

/** The folder itself stays, because a running container may have a mount on it. */
async function copyInto({ disk, copyBinaryPath }: Table, name: string, folder: FileHandle): Promise<void> {
  const from = disk.dataFolder(name);
  const { uid, gid, mode } = await stat(from);
  await folder.chown(uid, gid);
  await folder.chmod(mode);
  if (await hasNoEntries(from)) return;
  await runProgram('sh', ['-c', COPY, copyBinaryPath, from, pathOf(folder)], { timeoutMs: 12 * HOUR_MS });
  await syncVolume(pathOf(folder));
}

async function moveEntries(from: FileHandle, to: FileHandle): Promise<void> {
  const entry = (folder: FileHandle, name: Buffer) =>
    Buffer.concat([Buffer.from(`${pathOf(folder)}/`), name]);
  for (const name of await readdir(pathOf(from), 'buffer')) await rename(entry(from, name), entry(to, name));
}

/** Returns what earlier tasks have left in their covers over this very volume, oldest first. */
function formerCovers({ records }: Table, inner: InnerFolder): readonly VolumeRecord[] {
  const sinceMs = records.get(inner.cover.volume)?.createdAtMs ?? 0;
  return [...records.values()]
    .filter(
      ({ cover }) =>
        cover?.endedAtMs !== undefined && cover.endedAtMs >= sinceMs && isSamePlace(cover, inner.cover),
    )
    .sort((left, right) => left.createdAtMs - right.createdAtMs);
}

/** A cover hides a folder from one container only. Others, and the programs of nodes, may work with its files. */
function mayHaveOtherUsers(table: Table, { cover }: InnerFolder): boolean {
  const record = table.records.get(cover.volume);
  return record === undefined || hasStorage(record) || usersOf(table, record.name).length > 1;
}

interface Place {
  readonly parent: FileHandle;
  readonly folder: FileHandle;
  readonly isMarked: boolean;
}

/** Gives the folder the files that the previous task has seen at its path, unless others have filled it. */
async function inherit(table: Table, inner: InnerFolder, { parent, folder, isMarked }: Place): Promise<void> {
  const former = formerCovers(table, inner);
  const last = former.at(-1);
  if (last?.cover === undefined) return;
  const isTaken = last.cover.isEntering !== true && (await hasFiles(pathOf(folder)));
  const isInUse = isTaken && (isMarked || mayHaveOtherUsers(table, inner));
  if (isTaken && !isInUse) {
    const aside = `${basename(inner.below)}_former_${timeStamp(table.nowMs())}`;
    await within(parent, aside, async (to) => {
      await to.chmod(0o700);
      await moveEntries(folder, to);
    });
  }
  if (isInUse) {
    const fields = { service: inner.cover.service, path: inner.cover.path, volume: last.name };
    table.log('warn', 'A mount already has files, so those of the previous task stay in a volume.', fields);
  } else {
    const entering = { ...last, cover: { ...last.cover, isEntering: true } };
    await runSerially(table, last.name, async () => {
      await replaceRecord(table, last.name, entering);
      await copyInto(table, last.name, folder);
    });
  }
  for (const { name } of former) await runSerially(table, name, () => keepForGood(table, name));
}

/** Reports whether the task gets the folder. Data in it is not hidden by a later image that has files there. */
async function prepare(table: Table, inner: InnerFolder, parent: FileHandle): Promise<boolean> {
  const name = basename(inner.below);
  const mark = join(pathOf(parent), `${MARK_PREFIX}${name}`);
  const isMarked = (await nullIfMissing(lstat(mark))) !== null;
  if (await hasFiles(table.disk.dataFolder(inner.coverName)))
    return isMarked && within(parent, name, (folder) => hasFiles(pathOf(folder)));
  try {
    await within(parent, name, async (folder) => {
      await inherit(table, inner, { parent, folder, isMarked });
      const isNew = isMarked ? await hasNoEntries(pathOf(folder)) : !(await hasFiles(pathOf(folder)));
      if (isNew) await copyInto(table, inner.coverName, folder);
    });
  } catch (thrown) {
    if (!isMarked || !UNUSABLE.includes(systemCodeOf(thrown) ?? '')) throw thrown;
  }
  // Another node may mark a share at the same time.
  if (!isMarked)
    await writeFile(mark, '', { flag: 'wx' }).catch((thrown: unknown) => {
      if (systemCodeOf(thrown) !== 'EEXIST') throw thrown;
    });
  return true;
}

async function uncover(table: Table, inner: InnerFolder): Promise<boolean> {
  const { cover, source, subpath, below } = inner;
  const top = cover.volume === '' ? source : table.disk.dataFolder(source);
  await requireResponsiveStorage(top);
  let root: FileHandle | undefined;
  try {
    root = await open(top, constants.O_DIRECTORY);
    // A missing subpath has to fail the start.
    await lstat(join(pathOf(root), subpath));
    if (inner.isReadOnly) {
      await lstat(join(pathOf(root), subpath, dirname(below), `${MARK_PREFIX}${basename(below)}`));
      return true;
    }
    return await within(root, dirname(join('/', subpath, below)), (parent) => prepare(table, inner, parent));
  } catch (cause) {
    if (UNUSABLE.includes(systemCodeOf(cause) ?? '')) return false;
    throw failedPrecondition(`cannot prepare ${cover.path} in ${source}`, { cause });
  } finally {
    await root?.close();
  }
}

/** Prepares the folders of a task that holds its volumes. Returns the paths at which it gets no cover. */
export async function uncoverFolders(
  table: Table,
  folders: readonly InnerFolder[],
): Promise<readonly string[]> {
  const uncovered: string[] = [];
  const covered: string[] = [];
  for (const inner of folders.toSorted((left, right) => left.cover.path.length - right.cover.path.length)) {
    const { path } = inner.cover;
    if (covered.some((outer) => path.startsWith(`${outer}/`))) continue;
    const isUncovered = await runSerially(table, inner.source, () => uncover(table, inner));
    (isUncovered ? uncovered : covered).push(path);
  }
  return uncovered;
}
