import type { Seams } from '../../../lib/seams.ts';
import type { Store } from '../../store/store.ts';
import type { NodeCallOptions, Tunnels } from '../call-node.ts';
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

/** Starts the leader's work on volumes. */
export function startVolumeOperations(options: NodeCallOptions) {
  const holds = startHolds(options);
  const moves = startMoves(options);
  const backups = startBackups(options, holds);
  const identifying = startIdentifying(options);
  return {
    holds,
    moves,
    backups,
    close() {
      for (const operation of [moves, backups, identifying, holds]) operation.close();
    },
  };
}
