// What the calls have in common that read stored backups.

import { STATE_PATH } from '../../../lib/backups/snapshots.ts';
import type { Verification } from '../../../lib/domain/objects.ts';
import { describeError, type ErrorCode, hasCode, SkepError } from '../../../lib/errors.ts';
import { ownEntry } from '../../../lib/same-data.ts';
import type { RestoreOrder, Storage } from '../../../proto/backup-messages.ts';
import { volumeCopiesMethods } from '../../../proto/services.ts';
import { lastGoodOf, recoveryOf } from '../../rules/swarm/recovery.ts';
import { backupsOf, earlierPlaceOf } from '../../rules/volumes/backup-access.ts';
import { verificationRule } from '../../rules/volumes/verification.ts';
import type { StoreView } from '../../store/store.ts';
import { type CalledNode, callNode, resultOf } from '../call-node.ts';
import type { VolumeControlOptions } from './volume-operations.ts';

/** Other errors are about the request or the node, and say nothing about the backups. */
const STORAGE_FAILURES: readonly ErrorCode[] = ['FAILED_PRECONDITION', 'DEADLINE_EXCEEDED'];

interface Reading {
  readonly storage: Storage;
  /** Without it, only damage is stored. */
  readonly verify: boolean;
}

/** Passes the steps on, and stores what they show about the storage before the client learns it. */
export async function* withStoredResult<Step extends object>(
  { store, clock }: Pick<VolumeControlOptions, 'store' | 'clock'>,
  { storage, verify }: Reading,
  steps: AsyncIterable<Step>,
): AsyncGenerator<Step> {
  const save = (result: Omit<Verification, 'endedAtMs'>) =>
    store.update((view) => verificationRule(view, storage, { ...result, endedAtMs: clock.nowMs() }));
  // One volume does not stand for a backup of the swarm.
  const isWhole = verify && (storage.path ?? STATE_PATH) === STATE_PATH;
  try {
    for await (const step of steps) {
      if (isWhole && 'doing' in step && step.doing === 'done') await save({ isDamaged: false });
      yield step;
    }
  } catch (thrown) {
    const isDamaged = hasCode(thrown, 'DATA_LOSS');
    if (isDamaged || (verify && STORAGE_FAILURES.some((code) => hasCode(thrown, code))))
      await save({ isDamaged, problem: describeError(thrown) });
    throw thrown;
  }
}

async function* fromPresentOrEarlier<Item>(
  view: StoreView,
  place: Pick<Storage, 'volume' | 'to'>,
  read: (to: string) => AsyncIterable<Item>,
): AsyncGenerator<Item> {
  try {
    yield* read(place.to);
  } catch (thrown) {
    const earlier = hasCode(thrown, 'NOT_FOUND') ? earlierPlaceOf(view, place) : undefined;
    if (earlier === undefined) throw thrown;
    try {
      yield* read(earlier);
    } catch (second) {
      throw hasCode(second, 'NOT_FOUND') ? thrown : second;
    }
  }
}

/** Reads the backups of the swarm if the volume has a schedule of its own that has stored nothing yet. */
export async function* fromOwnOrSwarm<Item>(
  view: StoreView,
  { volume, to }: Pick<Storage, 'volume' | 'to'>,
  read: (to: string) => AsyncIterable<Item>,
): AsyncGenerator<Item> {
  try {
    yield* fromPresentOrEarlier(view, { volume, to }, read);
  } catch (thrown) {
    const [own] = to === '' ? backupsOf(view, volume, '') : [];
    const [ofSwarm] = recoveryOf(view)
      .backups.filter(({ spec }) => ownEntry(spec.volumes, volume) !== 'exclude')
      .sort((left, right) => (lastGoodOf(right)?.endedAtMs ?? 0) - (lastGoodOf(left)?.endedAtMs ?? 0));
    if (!hasCode(thrown, 'NOT_FOUND') || !own || lastGoodOf(own) || !ofSwarm) throw thrown;
    yield* fromPresentOrEarlier(view, { volume, to: `${ofSwarm.spec.to}/_swarm/volumes` }, read);
  }
}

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
