import { SWARM_PATHS } from '../../../lib/backups/snapshots.ts';
import { splitVolume } from '../../../lib/backups/volume-reference.ts';
import type { SkepError } from '../../../lib/errors.ts';
import type { Clock, Log } from '../../../lib/seams.ts';
import { pause } from '../../../platform/system-clock.ts';
import type { CopyOrder, NodeProgress, Storage } from '../../../proto/backup-messages.ts';
import type { Call } from '../../../proto/method.ts';
import type { IdentifiedFolder, Reading } from '../volume-content.ts';
import type { VolumeStore } from '../volume-store.ts';
import type { BackupPrograms, StorageRole } from './backup-programs.ts';
import { type CurrentVolume, currentVolumeOf } from './core/stored-backups.ts';
import type { Moments } from './moments.ts';
import type { PauseLimits } from './pause-limits.ts';
import type { VolumeUsers } from './volume-users.ts';

/** The dependencies of all volume copies on a node. */
export interface CopyContext {
  readonly volumes: VolumeStore;
  readonly users: VolumeUsers;
  readonly moments: Moments;
  readonly pauseLimits: PauseLimits;
  /** By volume, what the last backup of the swarm has found out. */
  readonly storageRoles: Map<string, { readonly runId: string; readonly role: StorageRole }>;
  readonly programs: BackupPrograms;
  readonly nodeName: string;
  /** Absent = no volume can contain it. */
  readonly dataRoot?: string | undefined;
  readonly clock: Clock;
  readonly log: Log;
  /** When the last partial copy began, by volume name. A partial copy is made while containers still write. */
  readonly partialSinceMs: Map<string, number>;
  /** The copies that read a volume, whose content a restore must not replace meanwhile. */
  readonly readers: Set<{ readonly name: string; readonly reason: string }>;
}

export type CopyResult = Partial<NodeProgress>;
export interface CopyCall {
  readonly signal: AbortSignal;
  /** Aborts `signal`. */
  readonly cancel: (reason: SkepError) => void;
  readonly reportProgress: (progress: CopyResult) => void;
}

/** Calls `work` while the folder of a volume has the files that its containers see, and cannot be removed. */
export async function whileReading<Result>(
  { volumes, readers }: CopyContext,
  name: string,
  reading: Reading,
  work: (folder: IdentifiedFolder) => Promise<Result>,
): Promise<Result> {
  const reader = { name, reason: reading.reason };
  readers.add(reader);
  try {
    const { volume, end } = await volumes.startReading(name, reading);
    return await work(volume).finally(end);
  } finally {
    readers.delete(reader);
  }
}

/** Returns the folders of Skep that may lie in a volume, and are no part of its backup. */
export function foldersOfSkep({ dataRoot }: CopyContext, storage: Storage | undefined): readonly string[] {
  if (storage === undefined) return [];
  const { to, volume } = storage;
  if (storage.path === undefined) return to.startsWith('/') ? [`${to}/${volume}`] : [];
  const stored = to.startsWith('/') ? SWARM_PATHS.map((path) => `${to}/${path}`) : [];
  return [...(dataRoot === undefined ? [] : [dataRoot]), ...stored];
}

/** Returns what this node knows of the volume of a storage, which may be on another node. */
export function currentVolumeIn({ volumes }: CopyContext, storage: Storage): CurrentVolume {
  return currentVolumeOf(
    storage,
    volumes.list().find(({ name }) => name === splitVolume(storage.volume).name),
  );
}

/** Calls `work` while the volume's containers are running, paused or stopped, depending on `during`. */
export function withUsers<Result>(
  { users, moments }: CopyContext,
  { during, volume, momentId }: CopyOrder,
  call: CopyCall,
  work: () => Promise<Result>,
): Promise<Result> {
  if (momentId !== undefined) return moments.whilePaused({ ...call, momentId, volume }, work);
  if (during === 'pause') return users.whilePaused(volume, work);
  if (during === 'stop') return users.whileUnused(volume, call.signal, work);
  return work();
}

const PROGRESS_PERIOD_MS = 500;

const NO_PROGRESS: NodeProgress = {
  copiedBytes: 0,
  totalBytes: 0,
  done: false,
  backupId: '',
  fileCount: 0,
  former: '',
};

/** Sends the progress of `work`, and its result at the end. Closing the stream cancels the work. */
export async function* withProgress(
  { clock }: CopyContext,
  { signal }: Call,
  work: (call: CopyCall) => Promise<CopyResult>,
): AsyncGenerator<NodeProgress> {
  let progress = NO_PROGRESS;
  let result: CopyResult | undefined;
  const end = new AbortController();
  const reportProgress = (update: CopyResult): void => {
    progress = { ...progress, ...update };
  };
  const cancel = (reason: SkepError) => end.abort(reason);
  const working = work({ reportProgress, cancel, signal: AbortSignal.any([signal, end.signal]) }).then(
    (ended) => {
      result = ended;
    },
  );
  working.catch(() => undefined);
  try {
    while (result === undefined) {
      await Promise.race([working, pause(clock, PROGRESS_PERIOD_MS)]);
      if (result === undefined) yield progress;
    }
    yield { ...progress, ...result, done: true };
  } finally {
    end.abort();
    await working.catch(() => undefined);
  }
}
