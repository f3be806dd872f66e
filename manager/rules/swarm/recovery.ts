// What the rest of the managers has to know about backups of the whole swarm, and about restores from them.

import { createHmac } from 'node:crypto';
import type {
  BackupResult,
  Change,
  Cluster,
  Recovery,
  SwarmBackup,
  SwarmRestore,
} from '../../../lib/domain/objects.ts';
import { failedPrecondition } from '../../../lib/errors.ts';
import type { Storage } from '../../../proto/backup-messages.ts';
import { requireCluster, type StoreView } from '../../store/store.ts';

type WithCluster = Pick<StoreView, 'cluster'>;

const NO_RECOVERY: Recovery = { backups: [], formerClusterIds: [], isHintDismissed: false };

export function recoveryOf({ cluster }: WithCluster): Recovery {
  return cluster?.recovery ?? NO_RECOVERY;
}

/** Without content the field is absent, so that earlier releases can take over. */
export function withRecovery({ recovery: _, ...cluster }: Cluster, recovery: Recovery): Cluster {
  const { backups, restore, rehearsal, formerClusterIds, isHintDismissed } = recovery;
  const isEmpty =
    backups.length + formerClusterIds.length === 0 && !(restore || rehearsal || isHintDismissed);
  return isEmpty ? cluster : { ...cluster, recovery };
}

export function changeRecovery(view: WithCluster, changed: Partial<Recovery>): readonly Change[] {
  return [{ kind: 'put', object: withRecovery(requireCluster(view), { ...recoveryOf(view), ...changed }) }];
}

/** Returns the list with `backup` in place of the one for the same storage. */
export function withSwarmBackup(
  backups: readonly SwarmBackup[],
  backup: SwarmBackup,
): readonly SwarmBackup[] {
  const at = backups.findIndex(({ spec }) => spec.to === backup.spec.to);
  return at < 0 ? [...backups, backup] : backups.map((other, index) => (index === at ? backup : other));
}

export function lastGoodOf({
  last,
  lastGood,
}: Pick<SwarmBackup, 'last' | 'lastGood'>): BackupResult | undefined {
  return last !== undefined && last.problem === undefined ? last : lastGood;
}

export function isSwarmBackupRunning(view: WithCluster): boolean {
  return recoveryOf(view).backups.some(({ run }) => run !== undefined);
}

export function isRestoring(view: WithCluster): boolean {
  const phase = recoveryOf(view).restore?.phase;
  return phase === 'data' || phase === 'objects';
}

/** Reports whether objects are arriving whose users have not arrived yet, so that nothing may count as unused. */
export function areObjectsArriving(view: WithCluster): boolean {
  return recoveryOf(view).restore?.phase === 'objects';
}

/** Reports whether a rehearsal has suspended the alert channel or the certificate with this ID. */
export function isSuspended(view: WithCluster, id: string): boolean {
  return recoveryOf(view).rehearsal?.ids.includes(id) === true;
}

/** Reports whether the old swarm may still back up this volume; without `volume`, itself. */
export function isRehearsed(view: WithCluster, volume?: string): boolean {
  const { rehearsal } = recoveryOf(view);
  return rehearsal !== undefined && (rehearsal.isWhole || rehearsal.volumes.includes(volume ?? ''));
}

/** Reports whether the storage may still belong to the old swarm. Without `volume`, for backups of the whole swarm. */
export function isStorageSuspended(view: WithCluster, to: string, volume?: string): boolean {
  return isRehearsed(view, volume) && recoveryOf(view).rehearsal?.storages.includes(to) === true;
}

export function requireOwnStorage(view: WithCluster, to: string, volume?: string): void {
  if (!isStorageSuspended(view, to, volume)) return;
  throw failedPrecondition(
    `the backups in ${to} are not changed: this is a rehearsal, and they are the old swarm's`,
    {
      help: 'if the old swarm is gone for good, run skep swarm take-over; or use another storage',
    },
  );
}

/**
 * Returns the access to one repository for any node. The key of the swarm would let a worker read the state, which has
 * all secrets and the root of the swarm, so each repository has a second key.
 */
export function storageForNodes(storage: Storage, path: string): Storage {
  return { ...storage, path, key: keyForNodes(storage.key, path) };
}

export function keyForNodes(keyOfSwarm: string, path: string): string {
  return createHmac('sha256', keyOfSwarm).update(path).digest('hex');
}

/** In the formats without `keys`, a result names its node only if that got the key of the swarm (`withoutLaterFields`). */
export function hasUsedKeyOfSwarm({ keys, nodeId }: BackupResult): boolean {
  return keys === undefined ? nodeId !== '' : keys === 'swarm';
}

/**
 * Reports whether backups may go to a repository that only the key of the swarm opens. It is the work of an earlier
 * release, or a copy of another one that a worker has put there and can read; nothing in the storage tells which.
 * `isRestored`: the data comes from that repository.
 */
export function mayAdopt(
  backup: Pick<SwarmBackup, 'run' | 'last' | 'lastGood'> | undefined,
  { isRestored }: { readonly isRestored: boolean },
): boolean {
  if (backup?.run?.trustsStorage === true) return true;
  // An incomplete backup has failed, but was written.
  const written = backup?.last?.backupId ? backup.last : backup?.lastGood;
  return written === undefined ? isRestored : hasUsedKeyOfSwarm(written);
}

export function helpAfterFailure({ backupId, choices }: Pick<SwarmRestore, 'backupId' | 'choices'>): string {
  const stack = choices.stack === '' ? '' : ` --stack ${choices.stack}`;
  return `repeat skep swarm restore ${backupId.slice(0, 8)}${stack}, or give it up with skep swarm restore --cancel`;
}
