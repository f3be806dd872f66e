import { randomBytes } from 'node:crypto';
import { mkdir, rm, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { SSH_KEY } from '../../../lib/backups/credentials.ts';
import { parseDestination } from '../../../lib/backups/destination.ts';
import { SkepError } from '../../../lib/errors.ts';
import type { Storage } from '../../../proto/backup-messages.ts';
import { resticCommand } from './core/restic-command.ts';
import type { Repository } from './restic.ts';

export interface StorageFolders {
  /** On disk: restic's cache, and the host keys of SSH servers. */
  readonly cache: string;
  /** In memory on most machines: private SSH keys, while they are used. */
  readonly temporary: string;
}

/** A missing folder is not created, because it may be on a disk that is not mounted. */
async function requireFolder(to: string): Promise<void> {
  const destination = parseDestination(to);
  if (destination.kind !== 'folder') return;
  const found = await stat(destination.path).catch(() => undefined);
  if (found?.isDirectory() === true) return;
  throw new SkepError('FAILED_PRECONDITION', `there is no folder ${to} on this node`, {
    help: 'create it on the node that has the volume, or mount the disk or share that belongs there',
  });
}

/** Calls `work` with the backups of a volume. Files with credentials are removed afterwards. */
export async function withStorage<Result>(
  { volume, to, key, environment }: Storage,
  { cache, temporary }: StorageFolders,
  work: (repository: Repository) => Promise<Result>,
): Promise<Result> {
  await requireFolder(to);
  await mkdir(cache, { recursive: true, mode: 0o700 });
  const { [SSH_KEY]: sshKey, ...others } = environment;
  const keyFile = join(temporary, `key-${randomBytes(8).toString('hex')}`);
  if (sshKey !== undefined) {
    await mkdir(temporary, { recursive: true, mode: 0o700 });
    await writeFile(keyFile, sshKey, { mode: 0o600 });
  }
  try {
    const command = resticCommand(to, volume, {
      cacheFolder: join(cache, 'cache'),
      knownHosts: join(cache, 'known_hosts'),
      ...(sshKey === undefined ? {} : { sshKey: keyFile }),
    });
    return await work({ ...command, to, secrets: { ...others, RESTIC_PASSWORD: key } });
  } finally {
    await rm(keyFile, { force: true });
  }
}
