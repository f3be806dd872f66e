import type { Clock, Log } from '../../../lib/seams.ts';
import type { CopyOrder, NodeProgress } from '../../../proto/backup-messages.ts';
import type { VolumeStore } from '../volume-store.ts';
import type { StorageFolders } from './open-storage.ts';
import type { VolumeUsers } from './volume-users.ts';

/** The dependencies of all volume copies on a node. */
export interface CopyContext {
  readonly volumes: VolumeStore;
  readonly users: VolumeUsers;
  readonly folders: StorageFolders;
  readonly nodeName: string;
  readonly clock: Clock;
  readonly log: Log;
  /** When the last partial copy began, by volume name. A partial copy is made while containers still write. */
  readonly partialSinceMs: Map<string, number>;
}

export type CopyResult = Partial<NodeProgress>;
export interface CopyCall {
  readonly signal: AbortSignal;
  readonly reportProgress: (progress: CopyResult) => void;
}

/** Calls `work` while the volume's containers are running, paused or stopped, depending on `during`. */
export function withUsers<Result>(
  { users }: CopyContext,
  { during, volume }: CopyOrder,
  signal: AbortSignal,
  work: () => Promise<Result>,
): Promise<Result> {
  if (during === 'pause') return users.whilePaused(volume, work);
  if (during === 'stop') return users.whileUnused(volume, signal, work);
  return work();
}
