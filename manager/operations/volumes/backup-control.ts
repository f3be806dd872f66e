import type { Backup } from '../../../lib/domain/objects.ts';
import { newId } from '../../../lib/identifiers.ts';
import type { BackupState } from '../../../proto/backup-messages.ts';
import type { Handlers } from '../../../proto/method.ts';
import { type controlMethods, volumeCopiesMethods } from '../../../proto/services.ts';
import { commit } from '../../api/control-api.ts';
import {
  backUpVolumeRule,
  findBackup,
  readerOf,
  removeBackupRule,
  setBackupKeyRule,
  storageOf,
} from '../../api/core/backup-rules.ts';
import { requireCluster } from '../../store/store.ts';
import { callNode } from '../call-node.ts';
import { callWithProgress } from './restore-control.ts';
import type { VolumeControlOptions } from './volume-operations.ts';

/** Returns what users see of a backup: everything but the credentials. */
function stateOf({ id, spec, nextAtMs, run, last, lastGood }: Backup): BackupState {
  return {
    id,
    spec,
    ...(nextAtMs === undefined ? {} : { nextAtMs }),
    ...(run === undefined ? {} : { run }),
    ...(last === undefined ? {} : { last }),
    ...(lastGood === undefined ? {} : { lastGood }),
  };
}

/** Returns the calls for backups, which run on the leader. */
export function backupControl(options: VolumeControlOptions) {
  const { store, leading, clock, random, log } = options;
  const context = () => ({ nowMs: clock.nowMs(), newId: () => newId(random) });

  return {
    async backUpVolume(request) {
      // Throws unless this manager is the leader.
      leading();
      const { backup, newKey } = await commit(store, (view) => backUpVolumeRule(view, context(), request));
      log('info', 'Stored the settings of a backup.', { volume: backup.spec.volume, to: backup.spec.to });
      return { ...stateOf(backup), ...(newKey === undefined ? {} : { newKey }) };
    },
    async listBackups() {
      const { progressOf } = leading().volumes.backups;
      const backups = [...store.view().backups.values()];
      return {
        backups: backups.map((stored) => ({ ...stateOf(stored), ...progressOf(stored.id) })),
      };
    },
    removeBackup: async ({ volume, to }) =>
      stateOf(await commit(store, (view) => removeBackupRule(view, volume, to))),
    async *listStoredBackups({ volume, to }, { signal }) {
      const storage = storageOf(store.view(), { volume, to }, NO_CREDENTIALS);
      const nodeId = readerOf(store.view(), volume, storage.to).id;
      yield* callNode({ ...leading(), nodeId, signal }, volumeCopiesMethods.findBackups, storage);
    },
    async *removeStoredBackups({ backup: place, ids }, { signal }) {
      const backup = findBackup(store.view(), place?.volume ?? '', place?.to ?? '');
      const { volume, to, timeZone } = backup.spec;
      const storage = storageOf(store.view(), backup.spec, NO_CREDENTIALS);
      const node = readerOf(store.view(), volume, to);
      yield* callWithProgress(
        { ...leading(), nodeId: node.id, signal },
        volumeCopiesMethods.removeBackups,
        { storage, ids, timeZone },
        volume,
      );
    },
    async backupKey({ key }) {
      if (key !== '') return { key: await commit(store, (view) => setBackupKeyRule(view, key)) };
      return { key: requireCluster(store.view()).backupKey ?? '' };
    },
  } satisfies Partial<Handlers<typeof controlMethods>>;
}

const NO_CREDENTIALS = { secret: '', environment: {} };
