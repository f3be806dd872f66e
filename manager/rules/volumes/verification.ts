import { nodeName } from '../../../lib/cluster/nodes.ts';
import { nodeHas } from '../../../lib/domain/abilities.ts';
import type { Backup, Change, Node, Verification } from '../../../lib/domain/objects.ts';
import { failedPrecondition } from '../../../lib/errors.ts';
import type { CopyOrder, Storage } from '../../../proto/backup-messages.ts';
import type { StoreView } from '../../store/store.ts';
import { changeRecovery, recoveryOf, withSwarmBackup } from '../swarm/recovery.ts';
import { backupsOf } from './backup-access.ts';

/** Stores a result with the settings for its storage. Damage stays, because a `verify` reads only one backup. */
export function verificationRule(
  view: StoreView,
  { volume, to, path }: Storage,
  verification: Verification,
): readonly Change[] {
  const isReplaced = (backup: Pick<Backup, 'verification'>): boolean =>
    verification.isDamaged || backup.verification?.isDamaged !== true;
  if (path === undefined) {
    return backupsOf(view, volume, to)
      .filter(isReplaced)
      .map((backup) => ({ kind: 'put', object: { ...backup, verification } }));
  }
  const { backups } = recoveryOf(view);
  const backup = backups.find(({ spec }) => spec.to === to);
  if (backup === undefined || !isReplaced(backup)) return [];
  return changeRecovery(view, { backups: withSwarmBackup(backups, { ...backup, verification }) });
}

/**
 * Returns how a node has to check the storage before a backup. Throws if it would build on damage. A repository outlasts
 * the settings that know of its damage, so all of it is read unless it `isWatched`: they have their last good backup there.
 */
export function storageCheck(
  verification: Verification | undefined,
  { isWatched, node }: { readonly isWatched: boolean; readonly node?: Node | undefined },
): Pick<CopyOrder, 'readsStorage'> {
  if (verification?.problem === undefined) return isWatched ? {} : { readsStorage: true };
  if (node === undefined || !verification.isDamaged || nodeHas(node, 'backupProofs'))
    return { readsStorage: true };
  throw failedPrecondition(
    `the stored backups are damaged, and ${nodeName(node)} runs an earlier version of Skep, which cannot check them`,
    { help: 'upgrade it, or back up to another folder' },
  );
}
