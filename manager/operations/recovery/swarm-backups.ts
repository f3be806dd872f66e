// Makes the backups of the whole swarm. The state is taken first, so that it is never newer than the data, and stored
// last, so that it only names parts that exist. A new leader therefore starts again; restic skips what it already has.

import {
  IMAGES_PATH,
  imageKeyOf,
  keptRunIds,
  type Snapshot,
  STATE_PATH,
  type SwarmSnapshot,
  swarmBackupsAmong,
  swarmTagsOf,
  tagValue,
} from '../../../lib/backups/snapshots.ts';
import type { BackupResult, BackupRun, SwarmBackup } from '../../../lib/domain/objects.ts';
import { describeError, failedPrecondition, hasCode } from '../../../lib/errors.ts';
import { shortList } from '../../../lib/lists.ts';
import type { RecoveryProgress, Storage } from '../../../proto/backup-messages.ts';
import { swarmCopiesMethods } from '../../../proto/services.ts';
import { backupOf } from '../../backup/backup-decoder.ts';
import { mayAdopt, recoveryOf, storageForNodes } from '../../rules/swarm/recovery.ts';
import { storageCheck } from '../../rules/volumes/verification.ts';
import { requireCluster, type StoreView } from '../../store/store.ts';
import { storeResult } from '../../store/store-result.ts';
import { callNode, resultOf, streamToNode, withRetries } from '../call-node.ts';
import { type Job, startRunner, whileWanted } from '../runner.ts';
import { failedOutcome } from '../volumes/backups.ts';
import { type Attempt, orMissing, prepare, type SwarmBackupOptions } from './backup-attempt.ts';
import { copyVolumes } from './copy-volumes.ts';
import {
  CONTENTS_FILE,
  type Contents,
  encodeContents,
  expiredBackups,
  type MissingPart,
  type Removal,
  type SavedImage,
  STATE_FILE,
  storedParts,
  unneededParts,
  vanishedPaths,
  vanishedVolumes,
} from './core/contents.ts';
import {
  createNeedCheck,
  type ImagePart,
  imageParts,
  isOfSlot,
  mountedVolumes,
  nameOfImage,
  servicesOfUsers,
  unreportedVolumes,
  volumeParts,
} from './core/coverage.ts';
import { momentWarnings, planMoments, servicesOfSeveralMoments } from './core/moments.ts';
import {
  endSwarmRun,
  managerFor,
  ownClusterIds,
  requireAbleNode,
  requireFittingStorage,
  storageOfSource,
  watchedBackup,
} from './core/swarm-backup-rules.ts';
import {
  forgetSnapshots,
  listRepository,
  onManager,
  readContents,
  type StorageContext,
  step,
  untilManagerIsReady,
  untilNodeIsBack,
} from './storage-calls.ts';

const RETRY_MS = 1_000;
const MAX_PROBLEMS_SHOWN = 3;

async function copyImage(attempt: Attempt, storage: Storage, part: ImagePart): Promise<string> {
  const { store, report, clusterId } = attempt;
  const tags = [`cluster=${clusterId}`, `image=${imageKeyOf(part.id)}`];
  const order = { storage, imageId: part.id, tags, snapshotId: '', names: [], verify: false };
  const doing = `image ${nameOfImage(part)}: copying`;
  return withRetries(attempt, async () => {
    const isReady = (id: string) => store.view().nodes.get(id)?.status.state === 'ready';
    const nodeId = part.nodeIds.find(isReady) ?? part.nodeIds[0] ?? '';
    await untilNodeIsBack(attempt, nodeId);
    requireAbleNode(store.view(), nodeId, nodeId);
    report(step(doing));
    const messages = callNode({ ...attempt, nodeId }, swarmCopiesMethods.backUpImage, order);
    return (
      await resultOf(messages, ({ copiedBytes, totalBytes }) => report({ doing, copiedBytes, totalBytes }))
    ).backupId;
  });
}

/** An image never changes, so all backups share its snapshot. */
async function copyImages(attempt: Attempt, parts: readonly ImagePart[]): Promise<readonly SavedImage[]> {
  if (parts.length === 0) return [];
  attempt.report(step('looking for new images'));
  const storage = await prepare(attempt, IMAGES_PATH, 'images');
  const stored = (await listRepository(attempt, storage)) ?? [];
  const saved: SavedImage[] = [];
  for (const part of parts) {
    const known = stored.find((snapshot) => tagValue(snapshot, 'image') === imageKeyOf(part.id));
    await orMissing(attempt, { what: `image ${nameOfImage(part)}` }, async () => {
      saved.push({ ...part, snapshotId: known?.id ?? (await copyImage(attempt, storage, part)) });
    });
  }
  return saved;
}

/** Returns the snapshots of each repository by its path. Throws unless a manager finds every part there. */
async function findParts(attempt: Attempt, contents: Contents) {
  attempt.report(step('checking the storage'));
  const paths = new Set(storedParts(contents).map(({ path }) => path));
  const found = new Map<string, readonly Snapshot[]>();
  for (const path of paths)
    found.set(path, (await listRepository(attempt, { ...attempt.storage, path })) ?? []);
  const [path] = vanishedPaths(contents, found);
  if (path === undefined) return found;
  throw failedPrecondition(
    `the managers do not find the copy that a node wrote to ${attempt.storage.to}/${path}`,
    {
      help: 'mount the same share there on every node, or use an SSH server or S3',
    },
  );
}

/**
 * Removes backups, and then the parts that the others do not need. `known` has the snapshots of the repositories that
 * are checked in any case.
 */
export async function removeBackups(
  context: StorageContext,
  storage: Storage,
  removal: Removal,
  known: ReadonlyMap<string, readonly Snapshot[]> = new Map(),
): Promise<void> {
  const { removed } = removal;
  const paths = new Set(known.keys());
  for (const { id } of removed) {
    for (const { path } of storedParts(await readContents(context, storage, id))) paths.add(path);
  }
  await forgetSnapshots(
    context,
    storage,
    removed.map(({ id }) => id),
  );
  for (const path of paths) {
    const snapshots = known.get(path) ?? (await listRepository(context, { ...storage, path })) ?? [];
    await forgetSnapshots(context, { ...storage, path }, unneededParts(snapshots, removal));
  }
}

async function removeExpired(
  attempt: Attempt,
  { spec }: SwarmBackup,
  newestId: string,
  known: ReadonlyMap<string, readonly Snapshot[]>,
): Promise<void> {
  const { store, storage } = attempt;
  attempt.report(step('removing old backups'));
  const all = swarmBackupsAmong((await listRepository(attempt, storage)) ?? []);
  const newest = all.find(({ id }) => id.startsWith(newestId));
  if (newest === undefined) throw failedPrecondition('the storage does not list the new one');
  const ownIds = ownClusterIds(store.view());
  const keptIds = keptRunIds([...known.values()].flat());
  const removed = expiredBackups(
    all.filter(({ runId }) => !keptIds.has(runId)),
    ownIds,
    spec,
    newest.id,
  );
  await removeBackups(
    attempt,
    storage,
    { removed, kept: all.filter((one) => !removed.includes(one)), ownIds },
    known,
  );
}

/** Creates the repository of the state, or checks it. Returns the backups in it. */
async function openStorage(attempt: Attempt, backup: SwarmBackup): Promise<readonly SwarmSnapshot[]> {
  const { store, storage, run } = attempt;
  attempt.report(step('opening the storage'));
  const own = storageForNodes(storage, STATE_PATH);
  // A repository whose creation was interrupted lacks the key of the swarm.
  const snapshots = await listRepository(attempt, storage).catch((thrown: unknown) => {
    if (!hasCode(thrown, 'PERMISSION_DENIED')) throw thrown;
    return listRepository(attempt, own);
  });
  const stored = snapshots && swarmBackupsAmong(snapshots);
  requireFittingStorage(store.view(), backup, run, stored);
  const adopts = mayAdopt(backup, { isRestored: recoveryOf(store.view()).restore?.from === storage.to });
  const order = {
    storage,
    nodeKey: own.key,
    checks: stored !== undefined,
    adopts,
    ...storageCheck(attempt.verification, {
      isWatched: watchedBackup(backup, stored ?? [], attempt.clusterId) !== undefined,
    }),
  };
  await onManager(attempt, storage, (node) =>
    resultOf(callNode(node, swarmCopiesMethods.prepareRepository, order)),
  );
  return stored ?? [];
}

/** Adds the folders that have vanished since the last backup to the missing parts. Returns the parts of that backup. */
async function compareWithLast(
  attempt: Attempt,
  stored: readonly SwarmSnapshot[],
  contents: Contents,
  isNeeded: (name: string) => boolean,
): Promise<Contents | undefined> {
  const { store, storage, run, missing, clusterId } = attempt;
  const ownIds = ownClusterIds(store.view());
  const last = stored.find((one) => one.isComplete && ownIds.includes(one.clusterId));
  if (last === undefined) return undefined;
  const parts = await readContents(attempt, storage, last.id);
  const isRestored = last.clusterId !== clusterId;
  const services = servicesOfUsers(store.view());
  if (run.allowsEmpty !== true)
    missing.push(
      ...vanishedVolumes(parts, contents, {
        isRestored,
        isNeeded,
        isOfSlot: (name) => isOfSlot({ name, services }),
      }),
    );
  return parts;
}

async function saveState(
  attempt: Attempt,
  state: readonly Uint8Array[],
  contents: Contents,
  tags: readonly string[],
) {
  // The key of the swarm would open any repository that a worker puts in the place of the state.
  const storage = storageForNodes(attempt.storage, STATE_PATH);
  attempt.report(step('saving the state'));
  const pieces = [
    { storage, tags, name: '', data: new Uint8Array() },
    ...state.map((data) => ({ tags: [], name: STATE_FILE, data })),
    { tags: [], name: CONTENTS_FILE, data: encodeContents(contents) },
  ];
  return onManager(attempt, storage, (node) =>
    resultOf(streamToNode(node, swarmCopiesMethods.saveFiles, pieces)),
  );
}

/** Names all volumes of the storage, because no other output does. */
function describeMissing(missing: readonly MissingPart[]): string {
  const shown = [
    ...missing.filter(({ storage }) => storage === undefined).slice(0, MAX_PROBLEMS_SHOWN),
    ...missing.filter(({ storage }) => storage !== undefined),
  ].map(({ what, reason }) => `${what}: ${reason}`);
  const more = missing.length - shown.length;
  return `it lacks ${[...shown, ...(more > 0 ? [`${more} more`] : [])].join('; it lacks ')}`;
}

async function makeBackup(
  attempt: Attempt,
  backup: SwarmBackup,
): Promise<Omit<BackupResult, 'startedAtMs' | 'endedAtMs'>> {
  const { store, clock, storage, missing, warnings, clusterId } = attempt;
  const stored = await openStorage(attempt, backup);
  const watched = watchedBackup(backup, stored, clusterId);
  for (const { path } of watched ? storedParts(await readContents(attempt, storage, watched.id)) : [])
    attempt.watchedPaths.add(path);
  const view = store.view();
  const state = [...backupOf(view, clock.nowMs())];
  const services = servicesOfUsers(view);
  const planned = { volumes: volumeParts(view, backup.spec), images: imageParts(view, services) };
  const volumes = await copyVolumes(attempt, planned.volumes, planMoments(view, planned.volumes));
  let images: readonly SavedImage[] = [];
  await orMissing(attempt, { what: 'the images' }, async () => {
    images = await copyImages(attempt, planned.images);
  });
  const contents = { volumes, images, missing };
  const last = await compareWithLast(attempt, stored, contents, createNeedCheck(view, backup.spec));
  missing.push(...unreportedVolumes(view));
  const isComplete = missing.every(({ isOutside }) => isOutside);
  const known = await findParts(attempt, contents);
  const totalBytes = [...volumes, ...images].reduce((sum, part) => sum + part.totalBytes, 0);
  const apart = servicesOfSeveralMoments(mountedVolumes(view, services), volumes);
  warnings.unshift(...momentWarnings(apart));
  const tags = swarmTagsOf({
    moments: apart.length === 0 ? 'one' : 'several',
    ...{
      clusterId,
      runId: attempt.id,
      serviceCount: services.length,
      volumeCount: volumes.length,
      totalBytes,
    },
    ...{ imageKeys: images.map(({ id }) => imageKeyOf(id)), isComplete },
  });
  const { backupId } = await saveState(attempt, state, contents, tags);
  const outcome = {
    nodeId: managerFor(store.view(), storage.to).id,
    backupId,
    totalBytes,
    fileCount: 0,
    keys: 'both' as const,
    stamps: attempt.stamps,
  };
  if (!isComplete) return { ...outcome, problem: describeMissing(missing) };
  const vanished = last === undefined ? [] : vanishedPaths(last, known);
  if (vanished.length > 0)
    warnings.unshift(
      `earlier backups no longer restore: their parts have vanished from ${shortList(vanished)}`,
    );
  await removeExpired(attempt, backup, backupId, known).catch((thrown: unknown) => {
    if (attempt.signal.aborted) throw thrown;
    warnings.push(`old backups were not removed: ${describeError(thrown)}`);
  });
  const shown = warnings.slice(0, MAX_PROBLEMS_SHOWN);
  return {
    ...outcome,
    ...(missing.length > 0 && { problem: describeMissing(missing) }),
    ...(shown.length > 0 && { warning: shown.join('; ') }),
  };
}

async function runBackup(context: StorageContext & SwarmBackupOptions, backup: SwarmBackup, run: BackupRun) {
  const { store, clock, log, signal, newId } = context;
  const { to } = backup.spec;
  const attempt = async () => {
    await untilManagerIsReady(context);
    const storage = storageOfSource(store.view(), { from: to, key: '', secret: '', environment: {} });
    const clusterId = requireCluster(store.view()).id;
    return makeBackup(
      {
        ...context,
        id: newId(),
        run,
        storage,
        clusterId,
        missing: [],
        warnings: [],
        stamps: [],
        watchedPaths: new Set(),
        verification: backup.verification,
      },
      backup,
    );
  };
  const outcome = await attempt().catch((thrown: unknown) => {
    if (signal.aborted) throw thrown;
    return failedOutcome(thrown, '');
  });
  const result = { ...outcome, startedAtMs: run.startedAtMs, endedAtMs: clock.nowMs() };
  await storeResult(context, (view) => endSwarmRun(view, run.id, result));
  if (outcome.problem === undefined) log('info', 'The swarm was backed up.', { to });
  else log('warn', 'The swarm was not backed up.', { to, problem: outcome.problem });
}

/** Runs the backups that the store lists as started. `progress` gets their steps, by the ID of the run. */
export function startSwarmBackups(options: SwarmBackupOptions, progress: Map<string, RecoveryProgress>) {
  const jobOf = (backup: SwarmBackup, run: BackupRun): Job => {
    const isWanted = (view: StoreView) => recoveryOf(view).backups.some((other) => other.run?.id === run.id);
    const report = (latest: RecoveryProgress): void => void progress.set(run.id, latest);
    return {
      id: run.id,
      fields: { to: backup.spec.to },
      run: (leading) =>
        whileWanted(options.store, isWanted, leading, (signal) =>
          runBackup({ ...options, signal, report }, backup, run),
        ).finally(() => progress.delete(run.id)),
    };
  };
  return startRunner(options, {
    failure: 'This manager stopped working on a backup of the swarm.',
    kinds: ['cluster'],
    // A run that was cancelled ends before the next one begins.
    limit: 1,
    retryMs: RETRY_MS,
    pending: (view) =>
      recoveryOf(view).backups.flatMap((backup) => (backup.run ? [jobOf(backup, backup.run)] : [])),
  });
}
