import { IMAGES_PATH } from '../../../lib/backups/snapshots.ts';
import type { BackupRun, FolderStamp, SwarmBackup } from '../../../lib/domain/objects.ts';
import { describeError } from '../../../lib/errors.ts';
import type { Storage } from '../../../proto/backup-messages.ts';
import { swarmCopiesMethods } from '../../../proto/services.ts';
import { storageForNodes } from '../../rules/swarm/recovery.ts';
import { storageCheck } from '../../rules/volumes/verification.ts';
import { callNode, type NodeCallOptions, resultOf } from '../call-node.ts';
import type { Holds } from '../volumes/holds.ts';
import type { MissingPart } from './core/contents.ts';
import { onManager, type StorageContext } from './storage-calls.ts';

export interface SwarmBackupOptions extends NodeCallOptions, Pick<Holds, 'stopServices'> {
  readonly newId: () => string;
}

/** One leader's attempt at a run. */
export interface Attempt extends StorageContext, SwarmBackupOptions {
  readonly id: string;
  readonly run: BackupRun;
  readonly storage: Storage;
  readonly clusterId: string;
  readonly missing: MissingPart[];
  readonly warnings: string[];
  readonly stamps: FolderStamp[];
  readonly verification: SwarmBackup['verification'];
  /** The repositories of the last good backup. Damage in any other may have been found and forgotten. */
  readonly watchedPaths: Set<string>;
}

/** Creates a repository if it is missing, and returns the access to it for any node. */
export async function prepare(attempt: Attempt, path: string, volume: string): Promise<Storage> {
  const forNodes = storageForNodes({ ...attempt.storage, volume }, path);
  // The node of a volume checks its repository, before each copy.
  const order = {
    storage: { ...attempt.storage, path },
    nodeKey: forNodes.key,
    checks: path === IMAGES_PATH,
    ...storageCheck(attempt.verification, { isWatched: attempt.watchedPaths.has(path) }),
  };
  await onManager(attempt, forNodes, (node) =>
    resultOf(callNode(node, swarmCopiesMethods.prepareRepository, order)),
  );
  return forNodes;
}

/** Runs the copy of one part. A part that fails makes the backup incomplete, but the others are still saved. */
export async function orMissing(
  attempt: Attempt,
  part: Omit<MissingPart, 'reason'>,
  copy: () => Promise<void>,
): Promise<void> {
  await copy().catch((thrown: unknown) => {
    if (attempt.signal.aborted) throw thrown;
    attempt.missing.push({ ...part, reason: describeError(thrown) });
  });
}
