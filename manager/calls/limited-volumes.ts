// How the calls for snapshots and backups answer all who are no admins, also the operators of the swarm.

import { isLimited } from '../../lib/access/rights.ts';
import { snapshotName, splitVolume } from '../../lib/backups/volume-reference.ts';
import { notFound } from '../../lib/errors.ts';
import type { BackupReference, BackupState } from '../../proto/backup-messages.ts';
import type { Caller } from '../../proto/messages.ts';
import type { Call, Handlers } from '../../proto/method.ts';
import type { controlMethods } from '../../proto/services.ts';
import {
  ownBackupReference,
  ownsVolume,
  requireFreeName,
  requireOwnCopy,
  requireOwnUsers,
  requireOwnVolume,
  requireReplaceable,
  requireStoredSettings,
  shownSettings,
} from '../access/core/own-volumes.ts';
import { chooseNewest } from '../operations/volumes/newest-backup.ts';
import { NO_PROGRESS } from '../operations/volumes/restore-control.ts';
import { volumeExists } from '../rules/owners/volume-owners.ts';
import type { StoreView } from '../store/store.ts';

type Control = Handlers<typeof controlMethods>;

interface VolumeCall {
  readonly caller: Caller;
  readonly view: () => StoreView;
  readonly checked: () => Control;
}

function requireTarget({ caller, view }: VolumeCall, volume: string, into: string): void {
  if (into === '') requireReplaceable(view(), caller, volume);
  else requireFreeName(view(), caller, volume, into);
}

function limitedSnapshots(limited: VolumeCall) {
  const { caller, view, checked } = limited;
  return {
    snapshotVolume: (request, call) => {
      const { volume, name, during } = request;
      requireOwnVolume(view(), caller, volume, 'take a snapshot of');
      if (during !== 'run') requireOwnUsers(view(), caller, volume, 'interrupt');
      requireFreeName(view(), caller, volume, snapshotName(volume, name, Date.now()));
      return checked().snapshotVolume(request, call);
    },
    listSnapshots: async (request, call) => {
      requireOwnVolume(view(), caller, request.reference, 'list the snapshots of');
      const { snapshots } = await checked().listSnapshots(request, call);
      return { snapshots: snapshots.filter(({ name }) => ownsVolume(view(), caller, name)) };
    },
    restoreSnapshot: (asked, call) => {
      // The owner of a volume ends with it, so the new one gets that of the snapshot.
      const isGone =
        !volumeExists(view(), splitVolume(asked.volume).name) && !ownsVolume(view(), caller, asked.volume);
      const request = isGone ? { ...asked, volume: asked.snapshot, into: asked.into || asked.volume } : asked;
      const { volume, snapshot, into } = request;
      requireOwnVolume(view(), caller, volume, 'restore');
      requireOwnVolume(view(), caller, snapshot, 'restore from');
      requireTarget(limited, volume, into);
      return checked().restoreSnapshot(request, call);
    },
    removeClusterVolume: (request, call) => {
      if (isLimited(caller)) requireOwnCopy(view(), caller, request.reference);
      return checked().removeClusterVolume(request, call);
    },
  } satisfies Partial<Control>;
}

function limitedBackups(limited: VolumeCall) {
  const { caller, view, checked } = limited;
  const shown = (state: BackupState): BackupState => ({ ...state, spec: shownSettings(state.spec) });
  /** An earlier volume with the name may have been that of another stack. */
  const listOwn = async (reference: BackupReference, call: Call) => {
    for await (const { backups } of checked().listStoredBackups(reference, call))
      return backups.filter(({ origin }) => origin === 'current');
    return [];
  };
  return {
    listBackups: async (request, call) => {
      const { backups } = await checked().listBackups(request, call);
      return { backups: backups.filter(({ spec }) => ownsVolume(view(), caller, spec.volume)).map(shown) };
    },
    backUpVolume: async (request, call) => {
      requireStoredSettings(view(), caller, request);
      return shown(await checked().backUpVolume({ ...request, isExtra: true }, call));
    },
    async *listStoredBackups(reference, call) {
      yield { backups: await listOwn(ownBackupReference(view(), caller, reference), call), volumes: [] };
    },
    async *restoreBackup(request, call) {
      const { backup = { volume: '', to: '' }, id, into, verify } = request;
      const own = ownBackupReference(view(), caller, { ...backup, access: request });
      if (!verify || into !== '') requireTarget(limited, own.volume, into);
      const newest = await chooseNewest(view(), { ...request, ...own.access, backup: own }, (one) =>
        listOwn({ ...own, ...one.backup }, call),
      );
      for (const warning of newest.warnings) yield { ...NO_PROGRESS, volume: own.volume, warning };
      if (newest.request.id !== id) return yield* checked().restoreBackup(newest.request, call);
      const found = (await listOwn(own, call)).filter((one) => one.id.startsWith(id));
      const chosen = found.find(({ isEmpty }) => isEmpty !== true) ?? found[0];
      if (chosen === undefined || (id !== '' && found.length > 1)) {
        const problem = chosen === undefined ? 'no backup' : 'several backups that begin with';
        throw notFound(`volume ${own.volume} has ${problem} ${id}`.trim(), {
          help: `skep volume backup ls ${own.volume} lists them; an admin can restore those of an earlier volume`,
        });
      }
      yield* checked().restoreBackup({ ...request, ...own.access, backup: own, id: chosen.id }, call);
    },
  } satisfies Partial<Control>;
}

export function limitedVolumes(limited: VolumeCall): Partial<Control> {
  return { ...limitedSnapshots(limited), ...limitedBackups(limited) };
}
