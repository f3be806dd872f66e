// The problems of backups and restores, of volumes and of the whole swarm.

import { addressBelow } from '../../../../lib/backups/destination.ts';
import { isSilent, nodeName } from '../../../../lib/cluster/nodes.ts';
import type { Backup, SwarmBackup } from '../../../../lib/domain/objects.ts';
import { shortList } from '../../../../lib/lists.ts';
import { stackOf } from '../../../../lib/text/labels.ts';
import { HOUR_MS, MINUTE_MS } from '../../../../lib/text/units.ts';
import { stackOfVolume } from '../../../rules/owners/volume-owners.ts';
import {
  helpAfterFailure,
  isRestoring,
  isStorageSuspended,
  lastGoodOf,
  recoveryOf,
} from '../../../rules/swarm/recovery.ts';
import { whyLost } from '../../../rules/volumes/volume-places.ts';
import { createMountLookup, servicesMounting } from '../../../rules/volumes/volume-users.ts';
import type { StoreView } from '../../../store/store.ts';
import type { Condition } from './service-problems.ts';

const OVERDUE_BACKUP_MS = HOUR_MS;
/** The next attempt after a failure may be about to succeed. */
const NEXT_ATTEMPT_MS = 5 * MINUTE_MS;

function backupCondition(
  view: StoreView,
  { spec, last, nextAtMs, run, stack }: Backup,
): Condition | undefined {
  const volume = view.volumes.get(spec.volume);
  const node = view.nodes.get(volume?.nodeId ?? '');
  const isLost = volume !== undefined && whyLost(view, volume) !== undefined;
  const common = {
    key: `backup/${spec.volume}`,
    object: `backup/${spec.volume}`,
    stack: stackOfVolume(view, spec.volume) ?? stack ?? (volume && stackOf(volume)) ?? '',
    severity: 'warning',
    help: `skep volume backup ls ${spec.volume}`,
    ...(node !== undefined && isSilent(node) ? { causedBy: `node/${node.id}` } : {}),
    ...(isLost ? { causedBy: `volume/${spec.volume}` } : {}),
  } as const;
  if (last?.problem !== undefined) {
    const place = view.nodes.get(last.nodeId);
    return {
      ...common,
      ...{ kind: 'backup-failed', summary: `the last backup of volume ${spec.volume} has failed` },
      ...{
        cause: `${place === undefined ? 'at that time' : `on ${nodeName(place)}`}: ${last.problem}`,
        help: `skep volume backup ${spec.volume}`,
        sinceMs: last.failingSinceMs ?? last.endedAtMs,
      },
      ...(run === undefined ? {} : { dueAtMs: run.startedAtMs + NEXT_ATTEMPT_MS }),
    };
  }
  if (nextAtMs === undefined) return undefined;
  return {
    ...common,
    kind: 'backup-overdue',
    summary: `the backup of volume ${spec.volume} is overdue`,
    cause: run === undefined ? 'the volume is not available' : 'the previous backup has not ended',
    ...{ sinceMs: nextAtMs, dueAtMs: nextAtMs + OVERDUE_BACKUP_MS },
  };
}

function swarmCondition(
  view: StoreView,
  { spec: { to }, last, nextAtMs, run }: SwarmBackup,
): Condition | undefined {
  if (isStorageSuspended(view, to)) return undefined;
  // Only admins see causes, and may know the storage.
  const number = recoveryOf(view).backups.findIndex(({ spec }) => spec.to === to) + 1;
  const common = { key: `swarm-backup/${number}`, object: 'swarm', stack: '', severity: 'warning' } as const;
  if (last?.problem !== undefined) {
    return {
      ...{ ...common, kind: 'backup-failed', summary: 'the last backup of the swarm has failed' },
      ...{
        cause: last.problem,
        help: `skep swarm backup --to ${to}`,
        sinceMs: last.failingSinceMs ?? last.endedAtMs,
      },
      ...(run === undefined ? {} : { dueAtMs: run.startedAtMs + NEXT_ATTEMPT_MS }),
    };
  }
  if (nextAtMs === undefined) return undefined;
  return {
    ...{ ...common, kind: 'backup-overdue', summary: 'the backup of the swarm is overdue' },
    cause: run === undefined ? 'a restore has not ended' : 'the previous backup has not ended',
    ...{ help: 'skep swarm backup status', sinceMs: nextAtMs, dueAtMs: nextAtMs + OVERDUE_BACKUP_MS },
  };
}

function failedVerification(
  { verification }: Backup | SwarmBackup,
  about: Pick<Condition, 'key' | 'object' | 'stack'> &
    Readonly<Record<'subject' | 'folder' | 'backUp' | 'verify', string>>,
): Condition | undefined {
  if (verification?.problem === undefined) return undefined;
  const { problem, isDamaged, endedAtMs } = verification;
  const { subject, folder, backUp, verify, ...common } = about;
  return {
    ...common,
    kind: 'verify-failed',
    severity: isDamaged ? 'critical' : 'warning',
    summary: `the backups of ${subject} ${isDamaged ? 'are damaged' : 'could not be verified'}`,
    cause: problem,
    help: isDamaged ? `repair them or move ${folder} away, then run ${backUp} --new-storage` : verify,
    sinceMs: endedAtMs,
  };
}

function contentConditions(view: StoreView, backup: Backup): readonly (Condition | undefined)[] {
  const { volume, to } = backup.spec;
  const common = { object: `backup/${volume}`, stack: stackOfVolume(view, volume) ?? backup.stack ?? '' };
  const failed = failedVerification(backup, {
    ...common,
    key: `verify/${backup.id}`,
    subject: `volume ${volume}`,
    folder: addressBelow(to, volume),
    backUp: `skep volume backup ${volume} --to ${to}`,
    verify: `skep volume backup verify ${volume} --from ${to}`,
  });
  const good = lastGoodOf(backup);
  const [service] = good?.fileCount === 0 ? servicesMounting(view, volume) : [];
  if (good === undefined || service === undefined) return [failed];
  const empty: Condition = {
    ...common,
    key: `empty/${backup.id}`,
    kind: 'backup-empty',
    severity: 'hint',
    summary: `the backup of volume ${volume} has no files`,
    cause: 'its service may write its data to another path',
    help: `skep service inspect --pretty ${service.spec.name}`,
    sinceMs: good.endedAtMs,
  };
  return [failed, empty];
}

function restoreCondition(view: StoreView): Condition | undefined {
  const { restore, rehearsal } = recoveryOf(view);
  const common = { key: 'restore', object: 'swarm', stack: '' };
  if (restore?.phase === 'failed') {
    return {
      ...{
        ...common,
        kind: 'restore-failed',
        severity: 'critical',
        summary: 'the restore of a backup has failed',
      },
      ...{ cause: restore.problem ?? '', sinceMs: restore.endedAtMs ?? restore.startedAtMs },
      help: helpAfterFailure(restore),
    };
  }
  if (rehearsal === undefined || isRestoring(view)) return undefined;
  return {
    ...{ ...common, kind: 'rehearsal', severity: 'warning', sinceMs: rehearsal.sinceMs },
    summary: `${rehearsal.isWhole ? 'this swarm' : 'a stack'} is a rehearsal of a restore`,
    cause: 'its schedules, git stacks, alert channels, orders of certificates and backups are suspended',
    help: 'if it replaces the old one: skep swarm take-over',
  };
}

function hintCondition(view: StoreView): Condition | undefined {
  const { backups, isHintDismissed } = recoveryOf(view);
  if (isHintDismissed || backups.length > 0 || view.volumes.size === 0) return undefined;
  const saved = new Set([...view.backups.values()].map(({ spec }) => spec.volume));
  const servicesOf = createMountLookup(view);
  const volumes = [...view.volumes.values()].filter(
    ({ id, nodeId, isOfNode }) =>
      nodeId !== '' && isOfNode !== true && servicesOf(id).length > 0 && !saved.has(id),
  );
  if (volumes.length === 0) return undefined;
  const names = shortList(volumes.map(({ id }) => id).sort());
  return {
    ...{ key: 'no-backup', object: 'swarm', stack: '', kind: 'no-backup', severity: 'hint', cause: '' },
    summary: volumes.length === 1 ? `volume ${names} has no backup` : `volumes ${names} have no backup`,
    help: 'skep swarm backup --to STORAGE --schedule "0 3 * * *", or skep swarm backup dismiss',
    sinceMs: volumes.reduce(
      (first, { createdAtMs }) => Math.min(first, createdAtMs),
      Number.POSITIVE_INFINITY,
    ),
  };
}

export function backupConditions(view: StoreView): readonly (Condition | undefined)[] {
  return [
    ...[...view.backups.values()]
      .filter(({ spec }) => !isStorageSuspended(view, spec.to, spec.volume))
      .map((backup) => backupCondition(view, backup)),
    ...recoveryOf(view).backups.map((backup) => swarmCondition(view, backup)),
    ...[...view.backups.values()].flatMap((backup) => contentConditions(view, backup)),
    ...recoveryOf(view).backups.map((backup, index) =>
      failedVerification(backup, {
        key: `verify-swarm/${index + 1}`,
        object: 'swarm',
        stack: '',
        subject: 'the swarm',
        folder: addressBelow(backup.spec.to, '_swarm'),
        backUp: `skep swarm backup --to ${backup.spec.to}`,
        verify: `skep swarm backup verify --from ${backup.spec.to}`,
      }),
    ),
    restoreCondition(view),
    hintCondition(view),
  ];
}
