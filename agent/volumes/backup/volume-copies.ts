import { SNAPSHOT_LABEL } from '../../../lib/text/labels.ts';
import type { CopyOrder, VolumeSnapshot } from '../../../proto/backup-messages.ts';
import type { Handlers } from '../../../proto/method.ts';
import { swarmCopiesMethods, volumeCopiesMethods } from '../../../proto/services.ts';
import type { BackupPrograms } from './backup-programs.ts';
import {
  type CopyCall,
  type CopyContext,
  type CopyResult,
  whileReading,
  withProgress,
  withUsers,
} from './copy-context.ts';
import { findBackups, makeBackup, prepareBackup, removeBackups } from './make-backup.ts';
import { createMoments } from './moments.ts';
import { pairKeysOfVolume } from './pair-keys.ts';
import { createPauseLimits } from './pause-limits.ts';
import { readStoredFile } from './read-stored-file.ts';
import { checkRestore, restoreVolume } from './restore-volume.ts';
import { type SavedImages, swarmCopies } from './swarm-copies.ts';
import { openSystemPrograms } from './system-programs.ts';
import { type ContainerCalls, createVolumeUsers } from './volume-users.ts';

export interface VolumeCopiesOptions
  extends Pick<CopyContext, 'volumes' | 'nodeName' | 'dataRoot' | 'clock' | 'log'> {
  readonly containers: () => ContainerCalls;
  readonly images: SavedImages;
  /** A folder on disk, which may be removed at any time. */
  readonly cacheFolder: string;
  /** A folder in memory on most machines, for private keys. */
  readonly keyFolder: string;
  /** A folder that lists the paused containers, so that `resumeLeftovers` can unpause them after a crash. */
  readonly pausedFolder: string;
  /** Absent = restic and the programs of the system, which use the three folders. */
  readonly programs?: BackupPrograms;
}

export const copiesMethods = { ...volumeCopiesMethods, ...swarmCopiesMethods };

/** The node's handlers for snapshots, backups and restores, of volumes and of the whole swarm. */
export type VolumeCopies = Handlers<typeof copiesMethods>;

function snapshotsOf({ volumes, nodeName }: CopyContext, volume: string): readonly VolumeSnapshot[] {
  return volumes
    .list()
    .filter(({ labels }) => labels[SNAPSHOT_LABEL] === volume)
    .map(({ name, createdAtMs }) => ({ name, createdAtMs, nodeName }))
    .sort((left, right) => right.createdAtMs - left.createdAtMs);
}

export async function createVolumeCopies(options: VolumeCopiesOptions): Promise<VolumeCopies> {
  const { volumes, containers, cacheFolder, keyFolder, pausedFolder, nodeName, clock, log } = options;
  const folders = { cache: cacheFolder, temporary: keyFolder };
  const programs = options.programs ?? (await openSystemPrograms(folders, pausedFolder));
  const users = createVolumeUsers({ volumes, containers, programs, clock, log });
  const context: CopyContext = {
    volumes,
    users,
    moments: createMoments(users, clock),
    pauseLimits: createPauseLimits(clock),
    storageRoles: new Map(),
    programs,
    nodeName,
    dataRoot: options.dataRoot,
    clock,
    log,
    partialSinceMs: new Map(),
    readers: new Set(),
  };
  return {
    ...swarmCopies(context, options.images),
    prepareBackup: (order, call) => withProgress(context, call, (run) => prepareBackup(context, order, run)),
    makeBackup: (order, call) => withProgress(context, call, (run) => makeBackup(context, order, run)),
    async allowCopyStep(step) {
      context.moments.allow(step);
      return {};
    },
    removeBackups: (order, call) => withProgress(context, call, (run) => removeBackups(context, order, run)),
    async *findBackups(storage, { signal }) {
      yield await findBackups(context, storage, signal);
    },
    async *readKeyFiles(storage, { signal }) {
      yield { items: await programs.readKeyFiles(storage, signal) };
    },
    async *pairKeys(order, { signal }) {
      yield await pairKeysOfVolume(programs, order, signal);
    },
    writeKeyFiles: (storage, call) =>
      withProgress(context, call, ({ signal }) => programs.writeKeyFiles(storage, signal).then(() => ({}))),
    readStoredFile: (order, { signal }) => readStoredFile(context, order, signal),
    checkRestore: (order, call) => withProgress(context, call, (run) => checkRestore(context, order, run)),
    restoreVolume: (order, call) => withProgress(context, call, (run) => restoreVolume(context, order, run)),
    copyVolume: (order, call) => withProgress(context, call, (run) => copyVolume(context, order, run)),
    findSnapshots: async ({ reference }) => ({ snapshots: snapshotsOf(context, reference) }),
  };
}

/** Creates a snapshot: another volume on this node with the same content. */
async function copyVolume(context: CopyContext, order: CopyOrder, call: CopyCall): Promise<CopyResult> {
  const { volumes, programs } = context;
  const { volume, identity, into, during } = order;
  await whileReading(context, volume, { identity, reason: 'is being copied' }, ({ mountpoint }) =>
    withUsers(context, order, call, async () => {
      if (during !== 'run') await programs.syncVolume(mountpoint);
      const labels = { [SNAPSHOT_LABEL]: volume };
      await volumes.createWith(into, labels, (temporary) =>
        programs.copyFolder(mountpoint, temporary, call.signal),
      );
    }),
  );
  return {};
}
