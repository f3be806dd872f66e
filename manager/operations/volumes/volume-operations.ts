import type { Seams } from '../../../lib/seams.ts';
import type { RecoveryProgress } from '../../../proto/backup-messages.ts';
import type { Store } from '../../store/store.ts';
import type { NodeCallOptions, Tunnels } from '../call-node.ts';
import { startSwarmBackups } from '../recovery/swarm-backups.ts';
import { startSwarmRestore } from '../recovery/swarm-restore.ts';
import { startBackups } from './backups.ts';
import { startHolds } from './holds.ts';
import { startMoves } from './moves.ts';
import { startIdentifying } from './volume-broker.ts';

export type VolumeOperations = ReturnType<typeof startVolumeOperations>;

/** What the handlers of users' calls about volumes need. */
export interface VolumeControlOptions extends Seams {
  readonly store: Store;
  /** Throws NOT_LEADER. */
  readonly leading: () => { readonly tunnels: Tunnels; readonly volumes: VolumeOperations };
}

/** Starts the leader's work on volumes, and on the backups of the swarm that contain them. */
export function startVolumeOperations(options: NodeCallOptions & { readonly newId: () => string }) {
  const holds = startHolds(options);
  const moves = startMoves(options);
  const backups = startBackups(options, holds);
  const identifying = startIdentifying(options);
  const recoveryProgress = new Map<string, RecoveryProgress>();
  const swarmBackups = startSwarmBackups({ ...options, stopServices: holds.stopServices }, recoveryProgress);
  const swarmRestore = startSwarmRestore(options, recoveryProgress);
  return {
    recoveryProgress,
    holds,
    moves,
    backups,
    close() {
      for (const operation of [moves, backups, swarmBackups, swarmRestore, identifying, holds])
        operation.close();
    },
  };
}
