// Carries the keys of a repository between a storage and a manager, without opening them.

import { mkdir, readdir, readFile, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { parseDestination } from '../../lib/backups/destination.ts';
import {
  MAX_FILE_BYTES,
  MAX_FILES_OF_KIND,
  pathOf,
  type RepositoryFile,
} from '../../lib/backups/repository-files.ts';
import { replaceFile } from '../files.ts';
import {
  runSftp,
  type Storage,
  type StorageFolders,
  withPrivateFolder,
  writeRepositoryFiles,
} from './open-storage.ts';

const KINDS = ['keys', 'snapshots'] as const;

interface FilePlace {
  readonly kind: RepositoryFile['kind'];
  readonly path: string;
}

function neededAmong(paths: readonly string[]): readonly FilePlace[] {
  const ofKind = (kind: FilePlace['kind']) =>
    paths
      .filter((path) => new RegExp(`^${kind}/[0-9a-f]{64}$`).test(path))
      .slice(0, MAX_FILES_OF_KIND)
      .map((path) => ({ kind, path }));
  return [{ kind: 'config', path: 'config' }, ...KINDS.flatMap(ofKind)];
}

async function readFolder(folder: string): Promise<readonly RepositoryFile[]> {
  const paths: string[] = [];
  for (const kind of KINDS)
    for (const name of await readdir(join(folder, kind))) paths.push(`${kind}/${name}`);
  const files: RepositoryFile[] = [];
  for (const { kind, path } of neededAmong(paths)) {
    if ((await stat(join(folder, path))).size > MAX_FILE_BYTES) continue;
    files.push({ kind, data: await readFile(join(folder, path)) });
  }
  return files;
}

/** Returns the configuration, the keys and some snapshots of a repository in a folder or on an SSH server. */
export async function readKeyFiles(
  storage: Storage,
  folders: StorageFolders,
  signal: AbortSignal,
): Promise<readonly RepositoryFile[]> {
  const { to, volume } = storage;
  if (parseDestination(to).kind === 'folder') return readFolder(join(to, volume));
  const run = (commands: readonly string[]) =>
    runSftp(storage, folders, { commands: [`cd "${volume}"`, ...commands], what: 'read the keys', signal });
  const places = neededAmong(await run(KINDS.map((kind) => `-ls -1 ${kind}`)));
  return withPrivateFolder(folders.temporary, async (copy) => {
    for (const kind of KINDS) await mkdir(join(copy, kind));
    await run(places.map(({ path }) => `get ${path} "${join(copy, path)}"`));
    return readFolder(copy);
  });
}

/** Adds `addedKeys` to the repository. Each appears at once, because an incomplete key makes restic fail. */
export async function writeKeyFiles(
  storage: Storage,
  folders: StorageFolders,
  signal: AbortSignal,
): Promise<void> {
  const { to, volume } = storage;
  const keys = storage.addedKeys?.items.filter(({ kind }) => kind === 'keys') ?? [];
  if (parseDestination(to).kind === 'folder') {
    for (const key of keys) await replaceFile(join(to, volume, pathOf(key)), key.data);
    return;
  }
  await withPrivateFolder(folders.temporary, async (copy) => {
    await writeRepositoryFiles(copy, keys);
    const uploads = keys
      .map(pathOf)
      .flatMap((path) => [`put -f "${join(copy, path)}" ${path}.new`, `rename ${path}.new ${path}`]);
    await runSftp(storage, folders, { commands: [`cd "${volume}"`, ...uploads], what: 'add a key', signal });
  });
}
