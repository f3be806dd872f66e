// Restores a backup of a swarm into this one. Nodes get the images and volumes before the store gets any service, so
// none can start without its data. Every step can be repeated, which is all that a new leader does.

import { IMAGES_PATH, STATE_PATH } from '../../../lib/backups/snapshots.ts';
import { nodeName } from '../../../lib/cluster/nodes.ts';
import type { Change, SwarmRestore } from '../../../lib/domain/objects.ts';
import { describeError, failedPrecondition, hasCode, SkepError } from '../../../lib/errors.ts';
import type { Clock } from '../../../lib/seams.ts';
import { formatByteSize } from '../../../lib/text/units.ts';
import { until } from '../../../platform/until.ts';
import type { RecoveryProgress, RestoreOrder, Storage } from '../../../proto/backup-messages.ts';
import { swarmCopiesMethods, volumeCopiesMethods } from '../../../proto/services.ts';
import {
  changeRecovery,
  isRestoring,
  recoveryOf,
  storageForNodes,
  withRecovery,
} from '../../rules/swarm/recovery.ts';
import { identityOn } from '../../rules/volumes/volume-places.ts';
import type { Store, StoreView } from '../../store/store.ts';
import { storeResult } from '../../store/store-result.ts';
import { callNode, type NodeCallOptions, resultOf, withRetries } from '../call-node.ts';
import { startRunner, whileWanted } from '../runner.ts';
import type { SavedImage, SavedVolume } from './core/contents.ts';
import { nameOfImage } from './core/coverage.ts';
import { takeOverStep } from './core/rehearsal.ts';
import { batchesOf, isMissing, type Plan, planRestore, restoringChanges } from './core/restore-plan.ts';
import type { PlacedImage } from './core/restored-data.ts';
import type { PlacedVolume } from './core/restored-sources.ts';
import { requireAbleNode } from './core/swarm-backup-rules.ts';
import {
  forEachByNode,
  readBackup,
  type StorageContext,
  step,
  untilManagerIsReady,
  untilNodeIsBack,
} from './storage-calls.ts';

const RETRY_MS = 1_000;
/** A node reports a new volume or image to the managers well within this time. */
const REPORT_TIMEOUT_MS = 60_000;

interface RestoreContext extends StorageContext {
  readonly newId: () => string;
}

export function volumeOrder(storage: Storage, { name, path, snapshotId }: SavedVolume): RestoreOrder {
  const access = storageForNodes({ ...storage, volume: name }, path);
  return { volume: name, into: '', verify: false, storage: access, backupId: snapshotId, snapshot: '' };
}

export function imageOrder(storage: Storage, { id, snapshotId }: SavedImage) {
  return {
    storage: storageForNodes(storage, IMAGES_PATH),
    imageId: id,
    tags: [],
    snapshotId,
    names: [],
    verify: false,
  };
}

/** A node that misses a snapshot gives advice that only suits the backups of a single volume. */
export function partProblem(thrown: unknown): string {
  return hasCode(thrown, 'NOT_FOUND') ? 'its copy is no longer in the storage' : describeError(thrown);
}

function hasArrived({ nodes }: StoreView, placed: PlacedVolume | PlacedImage): boolean {
  const node = nodes.get(placed.nodeId);
  if (node === undefined) return false;
  if ('identity' in placed) return identityOn(node, placed.part.name) === placed.identity;
  const image = node.description?.images.find(({ imageId }) => imageId === placed.part.id);
  return image !== undefined && placed.names.every((name) => image.references.includes(name));
}

async function bring(
  context: StorageContext,
  storage: Storage,
  placed: PlacedVolume | PlacedImage,
): Promise<void> {
  const { store, clock, signal, report } = context;
  const { nodeId } = placed;
  const what = 'identity' in placed ? `volume ${placed.part.name}` : `image ${nameOfImage(placed.part)}`;
  const node = { ...context, nodeId };
  const copy = async (): Promise<void> => {
    await untilNodeIsBack(context, nodeId);
    requireAbleNode(store.view(), nodeId, nodeId);
    report(step(`restoring ${what} (${formatByteSize(placed.part.totalBytes)})`));
    await resultOf(
      'identity' in placed
        ? callNode(node, volumeCopiesMethods.restoreVolume, {
            ...volumeOrder(storage, placed.part),
            identity: placed.identity,
            labels: placed.part.labels,
            ...(placed.folder && { folder: placed.folder }),
          })
        : callNode(node, swarmCopiesMethods.restoreImage, {
            ...imageOrder(storage, placed.part),
            names: placed.names,
          }),
    );
    const limits = { watch: store.watch, timeoutMs: REPORT_TIMEOUT_MS, signal };
    if (!(await until(clock, () => hasArrived(store.view(), placed), limits)))
      throw new SkepError('UNAVAILABLE', 'its node does not report it');
  };
  await withRetries(context, copy).catch((cause: unknown) => {
    const host = 'folder' in placed && store.view().nodes.get(nodeId);
    throw failedPrecondition(
      `${what} was not restored${host ? ` on ${nodeName(host)}` : ''}: ${partProblem(cause)}`,
    );
  });
}

/** Returns the changes that give the restore other fields. Throws if it was cancelled. */
function changeRestore(view: StoreView, id: string, changed: Partial<SwarmRestore>): readonly Change[] {
  const { restore } = recoveryOf(view);
  if (restore?.id !== id || !isRestoring(view)) throw new SkepError('CANCELLED', 'the restore was cancelled');
  return changeRecovery(view, { restore: { ...restore, ...changed } });
}

export function endRestore(view: StoreView, id: string, nowMs: number, problem?: string): readonly Change[] {
  const outcome =
    problem === undefined ? ({ phase: 'done' } as const) : ({ phase: 'failed', problem } as const);
  return changeRestore(view, id, { ...outcome, endedAtMs: nowMs, key: '', environment: {} });
}

export async function takeOver(store: Store, clock: Clock): Promise<void> {
  while (recoveryOf(store.view()).rehearsal !== undefined)
    await store.update((view) => takeOverStep(view, clock.nowMs()));
}

function storeSettings(view: StoreView, restore: SwarmRestore, plan: Plan): readonly Change[] {
  const lost = plan.volumes.find((placed) => !hasArrived(view, placed));
  if (lost !== undefined) throw failedPrecondition(`volume ${lost.part.name} has vanished from its new node`);
  const [cluster, ...others] = plan.settings;
  const next = withRecovery(cluster, {
    ...recoveryOf({ cluster }),
    restore: { ...restore, phase: 'objects', hasSettings: true },
  });
  return restoringChanges(view, [next, ...others], new Set());
}

async function storeObjects({ store }: StorageContext, id: string, groups: Plan['groups']): Promise<void> {
  const serviceIds = new Set(groups.flatMap(([first]) => (first?.kind === 'service' ? [first.id] : [])));
  for (const batch of batchesOf(groups)) {
    await store.update((view) => {
      changeRestore(view, id, {});
      const missing = batch.filter(([first]) => first !== undefined && isMissing(view, first));
      return restoringChanges(view, missing.flat(), serviceIds);
    });
  }
}

async function storing(context: StorageContext, write: () => Promise<void>): Promise<void> {
  try {
    await write();
  } catch (cause) {
    if (!hasCode(cause, 'UNAVAILABLE')) throw cause;
    // The runner continues with what was stored, once the store takes writes again.
    await storeResult(context, () => []);
    throw new SkepError('NOT_LEADER', 'this manager could not store changes for a while', { cause });
  }
}

async function runSteps(context: RestoreContext, restore: SwarmRestore): Promise<void> {
  const { store, clock, report, newId } = context;
  const { id, from, key, environment, backupId, choices } = restore;
  const storage = { volume: 'swarm', path: STATE_PATH, to: from, key, environment };
  report(step('reading the backup'));
  await untilManagerIsReady(context);
  const backup = await readBackup(context, storage, backupId);
  const planFor = (view: StoreView): Plan =>
    planRestore({ view, restore, ...backup }, { nowMs: clock.nowMs(), newId });
  let plan = planFor(store.view());
  const missing = [...plan.images, ...plan.volumes].filter((placed) => !hasArrived(store.view(), placed));
  const owners = plan.groups.filter(([first]) => first?.kind === 'owner');
  await storing(context, () => storeObjects(context, id, owners));
  await forEachByNode(context, missing, (placed, inner) => bring(inner, storage, placed));
  report(step('restoring the services'));
  await storing(context, async () => {
    await store.update((view) => {
      changeRestore(view, id, {});
      // The swarm may have changed during the copies.
      plan = planFor(view);
      return storeSettings(view, restore, plan);
    });
    await storeObjects(context, id, plan.groups);
    if (choices.takesOver) await takeOver(store, clock);
  });
}

async function runRestore(context: RestoreContext, restore: SwarmRestore): Promise<void> {
  const { clock, log, signal } = context;
  const problem = await runSteps(context, restore).then(
    () => undefined,
    (thrown: unknown) => {
      // The next leader continues, or this one if it only lacked a quorum for a moment.
      if (signal.aborted || hasCode(thrown, 'NOT_LEADER')) throw thrown;
      return describeError(thrown);
    },
  );
  await storeResult(context, (view) => endRestore(view, restore.id, clock.nowMs(), problem));
  if (problem === undefined) log('info', 'A backup of a swarm was restored.', { from: restore.from });
  else log('warn', 'A backup of a swarm was not restored.', { from: restore.from, problem });
}

/** Runs the restore that the store lists as started. `progress` gets its steps, by its ID. */
export function startSwarmRestore(
  options: NodeCallOptions & Pick<RestoreContext, 'newId'>,
  progress: Map<string, RecoveryProgress>,
) {
  return startRunner(options, {
    failure: 'This manager stopped working on the restore of the swarm.',
    kinds: ['cluster'],
    limit: 1,
    retryMs: RETRY_MS,
    pending(view) {
      const { restore } = recoveryOf(view);
      if (restore === undefined || !isRestoring(view)) return [];
      const { id, from } = restore;
      const isWanted = (later: StoreView) => isRestoring(later) && recoveryOf(later).restore?.id === id;
      const report = (latest: RecoveryProgress): void => void progress.set(id, latest);
      const run = (leading: AbortSignal) =>
        whileWanted(options.store, isWanted, leading, (signal) =>
          runRestore({ ...options, signal, report }, restore),
        ).finally(() => progress.delete(id));
      return [{ id, fields: { from }, run }];
    },
  });
}
