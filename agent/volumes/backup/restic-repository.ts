import { appendFile, lstat, mkdir, stat, statfs, writeFile } from 'node:fs/promises';
import { basename, dirname, isAbsolute, join, relative, resolve } from 'node:path';
import { literalPattern } from '../../../lib/backups/host-paths.ts';
import {
  hasRefusedRemoval,
  problemOf,
  restoreFlags,
  restoresHoles,
  unreadPathOf,
} from '../../../lib/backups/restic-command.ts';
import { SWARM_PATHS } from '../../../lib/backups/snapshots.ts';
import { SkepError, systemCodeOf } from '../../../lib/errors.ts';
import { shortList } from '../../../lib/lists.ts';
import { withPrivateFolder } from '../../../platform/restic/open-storage.ts';
import {
  failureOf,
  hasRepository,
  listSnapshots,
  type Message,
  OPEN_TIMEOUT_MS,
  type ResticAccess,
  runRestic,
  runResticUnchecked,
} from '../../../platform/restic/run-restic.ts';
import { runProgram } from '../../../platform/run-program.ts';
import { realPaths } from '../host-folder.ts';
import type { BackupSize, FilePiece, Repository, Saved, Saving } from './backup-programs.ts';
import { whileSpaceRemains, whyNoRoom } from './spare-space.ts';
import { placesIn, probeStorage } from './storage-traces.ts';

const EXIT_SOME_FILES_UNREAD = 3;
const OVERLAYFS_MAGIC = 0x794c7630;
const FORGET_TIMEOUT_MS = 10 * 60_000;

/** Reports whether a path has no file, or another one than at `sinceMs`. */
function hasVanished(path: string, sinceMs: number): Promise<boolean> {
  return lstat(path).then(
    ({ birthtimeMs }) => birthtimeMs > sinceMs,
    (thrown: unknown) => ['ENOENT', 'ENOTDIR'].includes(systemCodeOf(thrown)),
  );
}

/** Throws if restic has missed files that are still there. It has the same exit code for those that vanished. */
async function requireOnlyVanished(
  paths: readonly string[],
  { folder, cwd }: { readonly folder: string; readonly cwd: string },
  sinceMs: number,
): Promise<void> {
  const unread: string[] = [];
  for (const path of paths.map((each) => resolve(folder, relative(join(cwd, 'data'), resolve(cwd, each)))))
    if (!(await hasVanished(path, sinceMs))) unread.push(JSON.stringify(relative(folder, path) || '.'));
  if (unread.length === 0) return;
  throw new SkepError('DATA_LOSS', `the node cannot read ${shortList(unread)} in the volume`, {
    help: 'check the disk, and that root may read all files of a share (no_root_squash for NFS)',
  });
}

/** Returns the first folders whose content restic leaves out, such as subvolumes of Btrfs. */
async function otherFileSystemsIn(folder: string, signal: AbortSignal): Promise<readonly string[]> {
  const script = `find "$1" -xdev -type d -printf '%D %P\\0' | grep -azv "^$(stat -c %d "$1") " | head -zn 100`;
  const found = await runProgram('sh', ['-c', script, 'sh', folder], { signal });
  return found.split('\0').flatMap((line) => /^\d+ (.+)$/s.exec(line)?.[1] ?? []);
}

/** Restic compares patterns with the absolute paths below its working folder. */
async function excludeFlags(
  { excluded = [], storageFolders = [] }: Saving,
  cwd: string,
): Promise<readonly string[]> {
  const [realCwd = cwd] = await realPaths([cwd]);
  return [...excluded, ...storageFolders.flatMap((place) => SWARM_PATHS.map((path) => join(place, path)))]
    .map((path) => join(realCwd, 'data', path))
    .flatMap((path) => ['--exclude', literalPattern(path)]);
}

/** Keeps restic on the file system of the folder. Its own flag would skip all files of an overlay, which have the devices of their layers. */
async function fileSystemFlags(
  folder: string,
  skippedFolders: readonly string[],
  cwd: string,
): Promise<readonly string[]> {
  if ((await statfs(folder)).type !== OVERLAYFS_MAGIC) return ['--one-file-system'];
  const [realCwd = cwd] = await realPaths([cwd]);
  return skippedFolders.flatMap((path) => ['--exclude', `${literalPattern(join(realCwd, 'data', path))}/*`]);
}

interface RepositoryPlace {
  readonly volume: string;
  /** A folder for what must not be on disk. */
  readonly memory: string;
}

async function save(
  access: ResticAccess,
  { volume, memory }: RepositoryPlace,
  saving: Saving,
  signal: AbortSignal,
): Promise<Saved> {
  const { copy: folder = saving.folder, tags, readsAll, mayMissFiles, onProgress } = saving;
  let saved: Omit<Saved, 'missesFiles' | 'skippedFolders'> | undefined;
  const onMessage = (message: Message): void => {
    const count = (name: string): number => Number(message[name] ?? 0);
    if (message.message_type === 'status') onProgress(count('bytes_done'), count('total_bytes'));
    else if (message.message_type === 'summary') {
      const size = { totalBytes: count('total_bytes_processed'), fileCount: count('total_files_processed') };
      saved = { id: String(message.snapshot_id), ...size };
    }
  };
  const args = [
    ...['backup', 'data', '--json', '--host', volume],
    ...tags.flatMap((tag) => ['--tag', tag]),
    ...(readsAll ? ['--force'] : []),
  ];
  const unread = new Set<string>();
  const onErrorMessage = (message: Message): void => {
    const path = unreadPathOf(message);
    if (path !== undefined) unread.add(path);
  };
  const skippedFolders = await otherFileSystemsIn(saving.folder, signal);
  // Backups have their files in `data`, and restic neither follows a link nor renames a folder.
  const hasOtherName = basename(folder) !== 'data';
  const cwd = hasOtherName ? join(memory, 'linked') : dirname(folder);
  if (hasOtherName) await mkdir(join(cwd, 'data'), { recursive: true, mode: 0o700 });
  args.push(...(await excludeFlags(saving, cwd)), ...(await fileSystemFlags(folder, skippedFolders, cwd)));
  const sinceMs = Date.now();
  const end = await runResticUnchecked(access, args, {
    signal,
    onMessage,
    onErrorMessage,
    cwd,
    ...(hasOtherName && { mountsAsData: folder }),
  });
  const missesFiles = end.code === EXIT_SOME_FILES_UNREAD;
  const isUsable = !end.isTimedOut && (end.code === 0 || (missesFiles && mayMissFiles));
  try {
    if (missesFiles) await requireOnlyVanished([...unread], { folder, cwd }, sinceMs);
    if (!isUsable || saved === undefined) throw failureOf(end, access);
    return { ...saved, missesFiles, skippedFolders };
  } catch (thrown) {
    // Restic has stored the snapshot, which must not look like a good backup.
    if (saved !== undefined) await forget(access, [saved.id]);
    throw thrown;
  }
}

/** Like {@link save}, but does not fill the disk of the volume itself. */
async function saveWithReserve(
  access: ResticAccess,
  place: RepositoryPlace,
  saving: Saving,
  signal: AbortSignal,
): Promise<Saved> {
  const { to } = access;
  const isOnSameDisk = isAbsolute(to) && (await stat(to)).dev === (await stat(saving.folder)).dev;
  if (!isOnSameDisk) return save(access, place, saving, signal);
  const noSpace = (reason: string) =>
    new SkepError('RESOURCE_EXHAUSTED', `there is no space left in the backup storage ${to}: ${reason}`, {
      help: 'free some space, or back up to another disk',
    });
  return whileSpaceRemains(to, noSpace, (full) =>
    save(access, place, saving, AbortSignal.any([signal, full])),
  );
}

/** Cannot be canceled, because it also discards the snapshot of a backup that was. */
async function forget(access: ResticAccess, ids: readonly string[]): Promise<void> {
  const { signal } = new AbortController();
  const end = await runResticUnchecked(access, ['forget', ...ids], { signal, timeoutMs: FORGET_TIMEOUT_MS });
  if (end.code !== 0 || end.isTimedOut || hasRefusedRemoval(end.stderr)) throw failureOf(end, access);
}

/** Lists the backup, because `restic stats` counts folders as files. */
async function sizeOf(access: ResticAccess, id: string, signal: AbortSignal): Promise<BackupSize> {
  const size = { fileCount: 0, totalBytes: 0 };
  const onMessage = (message: Message): void => {
    if (message.type !== 'file') return;
    size.fileCount++;
    size.totalBytes += Number(message.size ?? 0);
  };
  await runRestic(access, ['ls', id, '--json', '--no-lock'], { signal, onMessage });
  return size;
}

const FREE_SPACE = 'free space on the node, or choose another one with --node';

function noSpace(reason: string, help = FREE_SPACE): SkepError {
  return new SkepError('RESOURCE_EXHAUSTED', `there is no space left on the node for the backup: ${reason}`, {
    help,
  });
}

/** Throws unless the files fit with their holes filled. */
async function requireSpace(
  access: ResticAccess,
  id: string,
  folder: string,
  signal: AbortSignal,
): Promise<void> {
  let bytes = 0;
  const onMessage = (message: Message): void => {
    bytes = Number(message.total_size ?? 0);
  };
  await runRestic(access, ['stats', id, '--json', '--no-lock'], { signal, onMessage });
  const reason = await whyNoRoom(folder, bytes);
  if (reason !== undefined)
    throw noSpace(reason, `${FREE_SPACE}; sparse files need less with restic 0.15 or newer`);
}

/** Version 0.4.0 saved only the link, if the folder of a volume was one. */
async function requireFolder(id: string, temporary: string): Promise<void> {
  if (!(await lstat(join(temporary, 'data'))).isSymbolicLink()) return;
  throw new SkepError('FAILED_PRECONDITION', `backup ${id.slice(0, 8)} has a link in place of the files`, {
    help: 'make a new backup',
  });
}

async function restore(
  access: ResticAccess,
  { id, temporary, verify }: { readonly id: string; readonly temporary: string; readonly verify: boolean },
  signal: AbortSignal,
): Promise<void> {
  const version = await runProgram('restic', ['version'], { timeoutMs: OPEN_TIMEOUT_MS });
  // A backup does not say how large its holes are, so with holes the space can only be watched.
  if (!restoresHoles(version)) await requireSpace(access, id, temporary, signal);
  const args = [
    ...['restore', id, '--target', temporary, '--no-lock'],
    ...restoreFlags(version),
    // The node's cache has copies of the lists, which a new node would not have.
    ...(verify ? ['--verify', '--no-cache'] : []),
  ];
  await whileSpaceRemains(temporary, noSpace, async (full) => {
    const end = await runResticUnchecked(access, args, { signal: AbortSignal.any([signal, full]) });
    if (end.code === 0 && !end.isTimedOut) return await requireFolder(id, temporary);
    throw problemOf(end.stderr) === 'full' ? noSpace('its disk is full') : failureOf(end, access);
  });
}

async function writePieces(folder: string, pieces: AsyncIterable<FilePiece>) {
  await mkdir(folder, { mode: 0o700 });
  for await (const { name, data } of pieces) await appendFile(join(folder, name), data, { mode: 0o600 });
}

async function readFile(access: ResticAccess, id: string, name: string, signal: AbortSignal) {
  const pieces: Uint8Array[] = [];
  const onBytes = (bytes: Uint8Array): void => void pieces.push(bytes);
  await runRestic(access, ['dump', id, `/data/${name}`, '--no-lock', '--no-cache'], { signal, onBytes });
  return pieces;
}

async function typeOf(access: ResticAccess, id: string, path: string, signal: AbortSignal) {
  let type: string | undefined;
  const onMessage = (message: Message): void => {
    if (message.path === path) type = String(message.type);
  };
  await runRestic(access, ['ls', id, path, '--json', '--no-lock'], { signal, onMessage });
  return type;
}

export function resticRepository(
  access: ResticAccess,
  place: RepositoryPlace,
  signal: AbortSignal,
): Repository {
  const { memory } = place;
  const opening = { signal, timeoutMs: OPEN_TIMEOUT_MS };
  const repository: Repository = {
    exists: () => hasRepository(access, signal),
    placesIn: (search) => placesIn(access, search, signal),
    probe: (probe) => probeStorage(access, repository, probe, signal),
    create: () => runRestic(access, ['init'], opening),
    // With a lock, that of a failed node would stop all backups for half an hour.
    check: (readsData) =>
      runRestic(access, ['check', '--no-lock', ...(readsData ? ['--read-data'] : [])], { signal }),
    addKey: (key, how = 'too') =>
      withPrivateFolder(memory, async (folder) => {
        await writeFile(join(folder, 'key'), key, { mode: 0o600 });
        const verb = how === 'too' ? 'add' : 'passwd';
        await runRestic(access, ['key', verb, '--new-password-file', join(folder, 'key')], opening);
      }),
    snapshots: (ofVolume) => listSnapshots(access, signal, ofVolume),
    saveFiles: (pieces, tags) =>
      withPrivateFolder(memory, async (parent) => {
        const folder = join(parent, 'data');
        await writePieces(folder, pieces);
        const saving = { folder, tags, readsAll: true, mayMissFiles: false, onProgress: () => undefined };
        return save(access, place, saving, signal);
      }),
    readFile: (id, name) => readFile(access, id, name, signal),
    typeOf: (id, path) => typeOf(access, id, resolve(`/data${path}`), signal),
    dump: (id, path, output) =>
      runRestic(access, ['dump', id, resolve(`/data${path}`), '--no-lock'], { signal, output }),
    sizeOf: (id) => sizeOf(access, id, signal),
    save: (saving) => saveWithReserve(access, place, saving, signal),
    restore: (id, temporary, verify) => restore(access, { id, temporary, verify }, signal),
    forget: (ids) => forget(access, ids),
    prune: () => runRestic(access, ['prune'], { signal }),
  };
  return repository;
}
