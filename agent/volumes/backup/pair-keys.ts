// Gives a repository both of its keys: that of the swarm, and the one for nodes. Only managers do this.

import { refusedKeyError } from '../../../lib/backups/restic-command.ts';
import { failedPrecondition, hasCode } from '../../../lib/errors.ts';
import type { PairKeysOrder, RepositoryFiles, Storage } from '../../../proto/backup-messages.ts';
import type { BackupPrograms, Repository } from './backup-programs.ts';
import { isSwarmPart } from './core/stored-backups.ts';
import { noBackupError } from './make-backup.ts';

/**
 * Throws unless a snapshot shows that this is the repository of the volume. A worker can write to the storage, and
 * could have put the keys of the state, or of another volume, in its place.
 */
async function requireOwnSnapshot(repository: Repository, { volume, path, to }: Storage): Promise<void> {
  const snapshots = path === undefined ? await repository.snapshots(volume) : [];
  if (snapshots.length > 0 && !snapshots.some(isSwarmPart)) return;
  throw failedPrecondition(
    `${to}/${path ?? volume} has no key for nodes, and no backup that was made under this name`,
    {
      help: 'if it has no backups, remove this folder',
    },
  );
}

/** Adds the key that is missing. `storage` has that of the swarm; `place` is where its files are. */
export async function pairKeys(
  programs: BackupPrograms,
  { storage, nodeKey, place = storage.to }: PairKeysOrder & { readonly place?: string },
  signal: AbortSignal,
): Promise<void> {
  const withKey = <Result>(key: string, work: (repository: Repository) => Promise<Result>) =>
    programs.withRepository({ ...storage, to: place, key }, signal, work);
  const tryKey = (key: string) =>
    withKey(key, async (repository) => ((await repository.exists()) ? 'opens' : 'missing')).catch(
      (thrown: unknown) => {
        if (hasCode(thrown, 'PERMISSION_DENIED')) return 'refused' as const;
        throw thrown;
      },
    );
  const [ofNodes, ofSwarm] = await Promise.all([tryKey(nodeKey), tryKey(storage.key)]);
  if (ofNodes === 'refused') {
    if (ofSwarm !== 'opens') throw refusedKeyError(storage.to);
    return withKey(storage.key, async (repository) => {
      await requireOwnSnapshot(repository, storage);
      await repository.addKey(nodeKey);
    });
  }
  if (ofSwarm === 'opens') return;
  if (ofNodes === 'missing' && storage.path === undefined) throw noBackupError(storage);
  await withKey(nodeKey, async (repository) => {
    if (ofNodes === 'missing') await repository.create();
    await repository.addKey(storage.key);
  });
}

/** Pairs the keys in the storage, or in the copy of its files that the order has. */
export async function pairKeysOfVolume(
  programs: BackupPrograms,
  order: PairKeysOrder,
  signal: AbortSignal,
): Promise<RepositoryFiles> {
  const { storage, copy } = order;
  if (copy === undefined) {
    await pairKeys(programs, order, signal);
    return { items: [] };
  }
  const pair = (place: string) => pairKeys(programs, { ...order, place }, signal);
  return { items: await programs.withKeyFiles(storage.volume, copy.items, pair) };
}
