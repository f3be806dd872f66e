import { randomBytes } from 'node:crypto';
import { mkdir, mkdtemp, readdir, rm, stat, symlink, writeFile } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { SSH_KEY } from '../../lib/backups/credentials.ts';
import { addressBelow, parseDestination } from '../../lib/backups/destination.ts';
import { pathOf, type RepositoryFile } from '../../lib/backups/repository-files.ts';
import {
  type ResticFiles,
  reasonOf,
  resticCommand,
  sftpArguments,
} from '../../lib/backups/restic-command.ts';
import { SkepError } from '../../lib/errors.ts';
import { runUntilExit } from '../run-program.ts';
import { OPEN_TIMEOUT_MS, type ResticAccess } from './run-restic.ts';

const MAX_LISTING_CHARACTERS = 4_000_000;

/** See the message of this name in proto/backups.proto. */
export interface Storage {
  readonly volume: string;
  readonly path?: string;
  readonly to: string;
  readonly key: string;
  readonly environment: Readonly<Record<string, string>>;
  readonly addedKeys?: { readonly items: readonly RepositoryFile[] };
}

export interface StorageFolders {
  /** On disk: restic's cache, and the host keys of SSH servers. */
  readonly cache: string;
  /** In memory on most machines: private SSH keys while they are used, and the commands that run. */
  readonly temporary: string;
}

/** A missing folder is not created, because it may be on a disk that is not mounted. */
async function requireFolder(to: string): Promise<void> {
  const destination = parseDestination(to);
  if (destination.kind !== 'folder') return;
  const found = await stat(destination.path).catch(() => undefined);
  if (found?.isDirectory() === true) return;
  throw new SkepError('FAILED_PRECONDITION', `there is no folder ${to} on this node`, {
    help: 'create it, or mount the disk or share that belongs there',
  });
}

/** Calls `work` with the files for a storage. Those with credentials are removed afterwards. */
async function withFiles<Result>(
  { to, environment }: Storage,
  { cache, temporary }: StorageFolders,
  work: (files: ResticFiles) => Promise<Result>,
): Promise<Result> {
  await requireFolder(to);
  await mkdir(cache, { recursive: true, mode: 0o700 });
  const sshKey = environment[SSH_KEY];
  const keyFile = join(temporary, `key-${randomBytes(8).toString('hex')}`);
  if (sshKey !== undefined) {
    await mkdir(temporary, { recursive: true, mode: 0o700 });
    await writeFile(keyFile, sshKey, { mode: 0o600 });
  }
  try {
    return await work({
      cacheFolder: join(cache, 'cache'),
      knownHosts: join(cache, 'known_hosts'),
      ...(sshKey === undefined ? {} : { sshKey: keyFile }),
    });
  } finally {
    await rm(keyFile, { force: true });
  }
}

/** Calls `work` with a new folder in `parent` that only root can read, and removes it afterwards. */
export async function withPrivateFolder<Result>(
  parent: string,
  work: (folder: string) => Promise<Result>,
): Promise<Result> {
  await mkdir(parent, { recursive: true, mode: 0o700 });
  const folder = await mkdtemp(join(parent, 'files-'));
  return work(folder).finally(() => rm(folder, { recursive: true, force: true }));
}

export async function writeRepositoryFiles(folder: string, files: readonly RepositoryFile[]): Promise<void> {
  for (const file of files) {
    const path = join(folder, pathOf(file));
    await mkdir(dirname(path), { recursive: true, mode: 0o700 });
    await writeFile(path, file.data, { mode: 0o600 });
  }
}

/** Runs commands on an SSH server, in the folder of the destination. `what` continues "cannot" in the error. */
export function runSftp(
  storage: Storage,
  folders: StorageFolders,
  {
    commands,
    what,
    signal,
  }: { readonly commands: readonly string[]; readonly what: string; readonly signal: AbortSignal },
): Promise<readonly string[]> {
  const destination = parseDestination(storage.to);
  if (destination.kind !== 'sftp') throw new SkepError('INVALID_ARGUMENT', `${storage.to} is no SSH server`);
  return withFiles(storage, folders, async (files) => {
    const { code, stdout, stderr } = await runUntilExit('sftp', sftpArguments(destination, files), {
      // `@` keeps a command out of the output.
      input: [`cd "${destination.path}"`, ...commands].map((command) => `@${command}\n`).join(''),
      timeoutMs: OPEN_TIMEOUT_MS,
      maxCharacters: MAX_LISTING_CHARACTERS,
      signal,
    });
    if (code === 0) return stdout.split('\n');
    const reason = reasonOf(stderr.trim().split('\n')[0] ?? '') || 'it does not respond';
    throw new SkepError('FAILED_PRECONDITION', `cannot ${what} in ${storage.to}: ${reason}`, {
      help: 'check the address, and specify the private key with --credentials',
    });
  });
}

/** Calls `work` with the access to a repository. */
export function withStorage<Result>(
  storage: Storage,
  folders: StorageFolders,
  work: (access: ResticAccess) => Promise<Result>,
): Promise<Result> {
  const { volume, path = volume, to, key, addedKeys } = storage;
  const { [SSH_KEY]: _, ...others } = storage.environment;
  const open = (place: string) =>
    withFiles(storage, folders, (files) =>
      work({
        ...resticCommand(place, path, files),
        to,
        repository: addressBelow(to, path),
        secrets: { ...others, RESTIC_PASSWORD: key },
      }),
    );
  if (addedKeys === undefined) return open(to);
  return withPrivateFolder(folders.temporary, async (view) => {
    await writeRepositoryFiles(join(view, path), addedKeys.items);
    for (const name of ['config', 'data', 'index', 'locks', 'snapshots'])
      await symlink(join(to, path, name), join(view, path, name));
    return open(view);
  });
}

/** Returns the names of the volumes that have a repository in a storage. Each repository has a file `config`. */
export async function volumesIn(
  storage: Storage,
  folders: StorageFolders,
  signal: AbortSignal,
): Promise<readonly string[]> {
  const { to } = storage;
  const destination = parseDestination(to);
  if (destination.kind === 's3') {
    throw new SkepError(
      'FAILED_PRECONDITION',
      `cannot list the volumes in ${to}: restic cannot list a bucket`,
      {
        help: 'each volume is a folder there, which the console or a client of the S3 service shows',
      },
    );
  }
  if (destination.kind === 'folder') {
    await requireFolder(to);
    const names = await readdir(destination.path);
    const configs = await Promise.all(
      names.map((name) => stat(join(destination.path, name, 'config')).catch(() => undefined)),
    );
    return names.filter((_, index) => configs[index]?.isFile()).sort();
  }
  // `-` ignores that nothing matches.
  const lines = await runSftp(storage, folders, {
    commands: ['-ls -1 */config'],
    what: 'list the volumes',
    signal,
  });
  const paths = lines.filter((line) => line.endsWith('/config'));
  return paths.map((path) => basename(dirname(path))).sort();
}
