// Fills the folders of a task's mounts at which its image declares a VOLUME. Other containers may change the mount
// meanwhile, so no link in it is followed.

import { constants, type FileHandle, mkdir, open, readdir, rename, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { describeError, failedPrecondition, systemCodeOf } from '../../lib/errors.ts';
import { HOUR_MS } from '../../lib/text/units.ts';
import { timeStamp } from '../../lib/time/stamp.ts';
import { nullIfMissing } from '../../platform/files.ts';
import { requireResponsiveStorage } from '../../platform/remote-storage.ts';
import { runProgram } from '../../platform/run-program.ts';
import { copyUp } from './copy-up.ts';
import type { InnerFolder } from './core/wanted-volume.ts';
import { replaceRecord } from './volume-content.ts';
import { syncVolume } from './volume-copy.ts';
import { hasNoEntries } from './volume-folder.ts';
import { requireData } from './volume-presence.ts';
import { find, removeVolume, runSerially, usersOf, type VolumeTable } from './volume-table.ts';

type Table = VolumeTable & { readonly copyBinaryPath: string };

/** Marks an anonymous volume whose files have begun to enter the folder, so that a crash does not leave half of them. */
const ENTERING_LABEL = 'skep.entering';
/** Each side has its folder as its root. */
const COPY = '{ "$0" --folder "$1" pack / follow . || kill $$; } | "$0" --folder "$2" place / keep';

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

function withFolder(
  table: Table,
  inner: InnerFolder,
  work: (folder: FileHandle) => Promise<void>,
): Promise<void> {
  const { kind, source, subpath, below } = inner;
  return runSerially(table, source, async () => {
    if (kind === 'volume') {
      await requireData(table, source);
      await table.storage.mount(find(table, source));
    } else await requireResponsiveStorage(source);
    let folder = await open(
      kind === 'volume' ? table.disk.dataFolder(source) : source,
      constants.O_DIRECTORY,
    );
    try {
      // A missing subpath has to fail the start.
      await stat(join(pathOf(folder), subpath));
      for (const name of join('/', subpath, below).split('/').slice(1)) {
        const parent = folder;
        folder = await openChild(parent, name);
        await parent.close();
      }
      await work(folder);
    } finally {
      await folder.close();
    }
  });
}

/** The folder itself stays, because a running container may have a mount on it. */
async function moveFiles({ copyBinaryPath }: Table, from: string, to: FileHandle): Promise<void> {
  const { uid, gid, mode } = await stat(from);
  const names = await readdir(from, 'buffer');
  const entry = (folder: string, name: Buffer) => Buffer.concat([Buffer.from(`${folder}/`), name]);
  await to.chown(uid, gid);
  await to.chmod(mode);
  try {
    for (const name of names) await rename(entry(from, name), entry(pathOf(to), name));
    await to.sync();
  } catch (thrown) {
    if (systemCodeOf(thrown) !== 'EXDEV') throw thrown;
    await runProgram('sh', ['-c', COPY, copyBinaryPath, from, pathOf(to)], { timeoutMs: 12 * HOUR_MS });
    await syncVolume(pathOf(to));
  }
}

async function fill(table: Table, inner: InnerFolder, layerFolders: readonly string[]): Promise<void> {
  const { source, target } = inner;
  await withFolder(table, inner, async (folder) => {
    // Another owner is the user's choice, or that of an earlier start.
    if ((await folder.stat()).uid !== 0 || !(await hasNoEntries(pathOf(folder)))) return;
    await table.disk.withTemporary(async (temporary) => {
      await copyUp(table.copyBinaryPath, { layerFolders, target }, temporary);
      await moveFiles(table, join(temporary, 'data'), folder);
    });
  }).catch((cause: unknown) => {
    // With a link, or a share that does not obey root, the container gets what is there.
    if (['ENOTDIR', 'ELOOP', 'ENOENT', 'EPERM', 'EACCES', 'EROFS'].includes(systemCodeOf(cause) ?? ''))
      return;
    throw failedPrecondition(`cannot copy ${target} of the image into ${source}`, { cause });
  });
}

async function uncover(table: Table, inner: InnerFolder): Promise<void> {
  const { coverName: name } = inner;
  const record = table.records.get(name);
  const from = table.disk.dataFolder(name);
  if (!record?.taskId || (await nullIfMissing(hasNoEntries(from))) !== false) return;
  try {
    await withFolder(table, inner, async (folder) => {
      if (!(ENTERING_LABEL in record.labels) && !(await hasNoEntries(pathOf(folder))))
        throw failedPrecondition('the folder has other files');
      await replaceRecord(table, name, { ...record, labels: { [ENTERING_LABEL]: '' } });
      await moveFiles(table, from, folder);
    });
  } catch (thrown) {
    const former = `${name}_former_${timeStamp(table.nowMs())}`;
    // Without its task, nothing removes the volume, under either name.
    await table.disk.replace(name, { ...record, taskId: '' });
    await replaceRecord(table, name, { ...record, name: former, taskId: '', labels: {} });
    const fields = { path: inner.target, mount: inner.source, volume: former, error: describeError(thrown) };
    return table.log(
      'warn',
      'The files of an ended task cannot enter its mount, and are kept as a volume.',
      fields,
    );
  }
  table.users.delete(name);
  await removeVolume(table, name);
}

export type InnerFolders = ReturnType<typeof innerFolders>;

export function innerFolders(table: Table) {
  return {
    /** Gives a missing or empty folder the owner, mode and files that the image has there. */
    fillInner: (inner: InnerFolder, layerFolders: readonly string[]) => fill(table, inner, layerFolders),
    /** Moves the files of an ended task from the volume `coverName`, if it has one, into the folder. */
    uncover: (inner: InnerFolder) => runSerially(table, inner.coverName, () => uncover(table, inner)),
    /** Returns the paths below the volume at which tasks still have an anonymous volume. */
    coveredPaths: (name: string): readonly string[] =>
      usersOf(table, name)
        .flatMap((user) => user.innerFolders ?? [])
        .flatMap(({ source, coverName, target }) =>
          source === name && table.records.has(coverName) ? target : [],
        ),
  };
}
