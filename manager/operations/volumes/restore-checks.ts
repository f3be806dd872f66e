import { hasCode, SkepError } from '../../../lib/errors.ts';
import type { RestoreOrder } from '../../../proto/backup-messages.ts';
import { volumeCopiesMethods } from '../../../proto/services.ts';
import { type CalledNode, callNode, resultOf } from '../call-node.ts';

/** Throws if the storage lacks the backup, so that no service is stopped for nothing. */
export async function requireBackup(node: CalledNode, { storage, backupId }: RestoreOrder): Promise<void> {
  if (storage === undefined) return;
  for await (const { backups } of callNode(node, volumeCopiesMethods.findBackups, storage)) {
    if (backups.some(({ id }) => id.startsWith(backupId))) return;
  }
  const wanted = backupId === '' ? 'backup' : `backup ${backupId}`;
  throw new SkepError('NOT_FOUND', `there is no ${wanted} of volume ${storage.volume} in ${storage.to}`, {
    help: `skep volume backup ls ${storage.volume} lists the backups`,
  });
}

/** Other failures are left to the restore itself, and nodes with an earlier version lack the call. */
export async function requireRoom(node: CalledNode, order: RestoreOrder): Promise<void> {
  try {
    await resultOf(callNode(node, volumeCopiesMethods.checkRestore, order));
  } catch (thrown) {
    if (hasCode(thrown, 'RESOURCE_EXHAUSTED') || node.signal.aborted) throw thrown;
  }
}
