import { recoveryControl } from '../recovery/recovery-control.ts';
import { backupControl } from './backup-control.ts';
import { restoreControl } from './restore-control.ts';
import { volumeControl } from './volume-control.ts';
import type { VolumeControlOptions } from './volume-operations.ts';

export type VolumeCalls = ReturnType<typeof volumeCalls>;

/** Returns the handlers of all calls of users about volumes, snapshots and backups, also those of the swarm. */
export function volumeCalls(options: VolumeControlOptions) {
  return {
    ...volumeControl(options),
    ...backupControl(options),
    ...restoreControl(options),
    ...recoveryControl(options),
  };
}
