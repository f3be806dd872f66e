import { parseCredentials } from '../../../lib/backups/credentials.ts';
import { formatDestination, parseDestination } from '../../../lib/backups/destination.ts';
import { newObject } from '../../../lib/domain/new-object.ts';
import type { Backup, BackupSpec, Change, Node } from '../../../lib/domain/objects.ts';
import { failedPrecondition, hasCode, invalidArgument, notFound, SkepError } from '../../../lib/errors.ts';
import { isSameData } from '../../../lib/same-data.ts';
import { nextTimeMs, requireSchedule, scheduleOfBackup } from '../../../lib/schedules/cron.ts';
import { requireVolumeName } from '../../../lib/validation/name.ts';
import type { BackUpVolumeRequest, Storage } from '../../../proto/backup-messages.ts';
import { THIRD_FORMAT } from '../../../proto/log-format.ts';
import { requireFormat } from '../../store/core/manager-formats.ts';
import { requireNodeOfVolume } from '../../store/core/volume-holds.ts';
import { requireCluster, type StoreView } from '../../store/store.ts';
import type { Outcome, RuleContext } from '../rule.ts';
import { findFile, findNode } from './references.ts';

const MAX_COMMAND_LENGTH = 4_096;

function credentialsIn(view: StoreView, secret: string): Storage['environment'] {
  return parseCredentials(new TextDecoder().decode(findFile(view.secrets, 'secret', secret).data));
}

function checkedSpec(view: StoreView, spec: BackupSpec, nowMs: number): BackupSpec {
  requireVolumeName('volume', spec.volume);
  const { before, secret } = spec;
  const schedule = scheduleOfBackup(spec);
  if (schedule !== undefined) requireSchedule(schedule, nowMs);
  if (before.length > MAX_COMMAND_LENGTH) {
    throw invalidArgument(`the pre-backup command has more than ${MAX_COMMAND_LENGTH} characters`, {
      help: 'put it into a script in the image',
    });
  }
  if (secret !== '') credentialsIn(view, secret);
  return { ...spec, to: formatDestination(parseDestination(spec.to)) };
}

/** Returns the backups of a volume: all of them if `to` is empty, otherwise only the backup with that destination. */
function backupsOf(view: Pick<StoreView, 'backups'>, volume: string, to: string): readonly Backup[] {
  const wanted = to === '' ? undefined : formatDestination(parseDestination(to));
  return [...view.backups.values()].filter(
    ({ spec }) => spec.volume === volume && (wanted === undefined || spec.to === wanted),
  );
}

/** Returns the volume's backup to the destination `to`, or its only backup if `to` is empty. Throws otherwise. */
export function findBackup(view: Pick<StoreView, 'backups'>, volume: string, to: string): Backup {
  const found = backupsOf(view, volume, to);
  const [backup] = found;
  if (backup === undefined) {
    throw notFound(`volume ${volume} has no backup${to === '' ? '' : ` in ${to}`}`, {
      help: `skep volume backup ls lists the backups; create one with skep volume backup ${volume} --to STORAGE`,
    });
  }
  if (found.length === 1) return backup;
  const destinations = found.map(({ spec }) => spec.to).join(', ');
  throw failedPrecondition(`volume ${volume} has backups in several places: ${destinations}`, {
    help: 'choose one with --from',
  });
}

/** Stores a volume's backup settings, and starts a backup if requested. Creates the backup key on first use. */
export function backUpVolumeRule(
  view: StoreView,
  { nowMs, newId }: RuleContext,
  request: BackUpVolumeRequest,
): Outcome<{ readonly backup: Backup; readonly newKey?: string }> {
  requireFormat(view, 'backups of volumes', THIRD_FORMAT);
  const { environment, now } = request;
  if (request.spec === undefined) throw invalidArgument('the request does not say which volume to back up');
  const spec = checkedSpec(view, request.spec, nowMs);
  if (now) requireNodeOfVolume(view, spec.volume);
  const [before] = backupsOf(view, spec.volume, spec.to);
  if (now && before?.run !== undefined) {
    throw failedPrecondition(`volume ${spec.volume} is already being backed up to ${spec.to}`, {
      help: 'skep volume backup ls shows the progress',
    });
  }
  const { nextAtMs: _, ...stored }: Backup = before ?? {
    kind: 'backup',
    ...newObject({ nowMs, newId }),
    spec,
    environment: {},
  };
  const isSameSchedule = before?.spec.schedule === spec.schedule && before.spec.timeZone === spec.timeZone;
  const schedule = scheduleOfBackup(spec);
  const nextAtMs = isSameSchedule ? before.nextAtMs : schedule && nextTimeMs(schedule, nowMs);
  const backup: Backup = {
    ...stored,
    spec,
    environment: Object.keys(environment).length === 0 ? stored.environment : environment,
    ...(nextAtMs === undefined ? {} : { nextAtMs }),
    ...(now ? { run: { id: newId(), startedAtMs: nowMs } } : {}),
  };
  const changes: Change[] = [{ kind: 'put', object: backup }];
  const cluster = requireCluster(view);
  if (cluster.backupKey !== undefined) return { changes, result: { backup } };
  const newKey = newId();
  changes.push({ kind: 'put', object: { ...cluster, backupKey: newKey } });
  return { changes, result: { backup, newKey } };
}

/**
 * Replaces the backup schedules of a stack with those in its file. Returns the changes, and whether they create the
 * cluster's backup key. Existing data in the storage is not deleted.
 */
export function stackBackupsRule(
  view: StoreView,
  context: RuleContext,
  stack: string,
  specs: readonly BackupSpec[],
): Outcome<{ readonly isKeyNew: boolean }> {
  const changes: Change[] = [];
  let isKeyNew = false;
  const keptIds = new Set<string>();
  for (const spec of specs) {
    const request = { spec, environment: {}, now: false };
    const { backup, newKey } = backUpVolumeRule(view, context, request).result;
    keptIds.add(backup.id);
    const object = { ...backup, stack };
    if (!isSameData(view.backups.get(backup.id), object)) changes.push({ kind: 'put', object });
    const { cluster } = view;
    if (newKey === undefined || isKeyNew || cluster === undefined) continue;
    isKeyNew = true;
    changes.push({ kind: 'put', object: { ...cluster, backupKey: newKey } });
  }
  for (const { id, stack: owner } of view.backups.values()) {
    if (owner === stack && !keptIds.has(id)) changes.push({ kind: 'remove', objectKind: 'backup', id });
  }
  return { changes, result: { isKeyNew } };
}

/** Removes the backup schedule of a volume. Existing data in the storage is not deleted. */
export function removeBackupRule(view: StoreView, volume: string, to: string): Outcome<Backup> {
  const backup = findBackup(view, volume, to);
  return { changes: [{ kind: 'remove', objectKind: 'backup', id: backup.id }], result: backup };
}

/** Replaces the backup key of the cluster, for example with that of an earlier cluster to restore its backups. */
export function setBackupKeyRule(view: StoreView, key: string): Outcome<string> {
  requireFormat(view, 'backups of volumes', THIRD_FORMAT);
  const cluster = requireCluster(view);
  if (!/^[\x21-\x7e]{8,200}$/.test(key)) {
    throw invalidArgument(
      `invalid key for backups with ${key.length} characters: use 8 to 200 printable ASCII characters without spaces`,
    );
  }
  if (key === cluster.backupKey) return { changes: [], result: key };
  const dependent = [...view.backups.values()].find(
    ({ last, lastGood, run }) =>
      run !== undefined || lastGood !== undefined || (last !== undefined && last.problem === undefined),
  );
  if (dependent !== undefined) {
    const { volume, to } = dependent.spec;
    throw failedPrecondition(
      `the key for backups cannot be replaced: the backups of volume ${volume} in ${to} need the current key`,
      { help: `write the current key down, then remove the schedule: skep volume backup rm ${volume}` },
    );
  }
  return { changes: [{ kind: 'put', object: { ...cluster, backupKey: key } }], result: key };
}

/**
 * Returns the destination, key and credentials for accessing a backup. Credentials in the request override those in a
 * secret, which override those stored with the backup.
 */
export function storageOf(
  view: StoreView,
  destination: { readonly volume: string; readonly to: string },
  credentials: { readonly secret: string; readonly environment: Storage['environment'] },
): Storage {
  const key = view.cluster?.backupKey;
  if (key === undefined) {
    throw failedPrecondition('this cluster has no key for backups yet', {
      help: 'set the key that the backups were encrypted with: skep volume backup key --set',
    });
  }
  const [existing] =
    destination.to === ''
      ? [findBackup(view, destination.volume, '')]
      : backupsOf(view, destination.volume, destination.to);
  const to = existing?.spec.to ?? formatDestination(parseDestination(destination.to));
  const secret = credentials.secret === '' ? (existing?.spec.secret ?? '') : credentials.secret;
  const fromSecret = secret === '' ? {} : credentialsIn(view, secret);
  return {
    volume: destination.volume,
    to,
    key,
    environment: { ...existing?.environment, ...fromSecret, ...credentials.environment },
  };
}

/**
 * Returns a node that can read a volume's backups at the destination `to`. Unless `reference` names a node, this is the
 * node that has the volume or the one that made the last backup.
 */
export function readerOf(view: StoreView, volume: string, to: string, reference = ''): Node {
  if (reference !== '') return findNode(view, reference);
  const backup = [...view.backups.values()].find(
    ({ spec }) => spec.volume === volume && (to === '' || spec.to === to),
  );
  const lastId = backup?.lastGood?.nodeId ?? backup?.last?.nodeId ?? '';
  const last = view.nodes.get(lastId);
  // Prefer the node that made the last backup if backups go to a folder, which other nodes may not have.
  const isFolder = backup !== undefined && parseDestination(backup.spec.to).kind === 'folder';
  if (isFolder && last?.status.state === 'ready') return last;
  try {
    return requireNodeOfVolume(view, volume);
  } catch (thrown) {
    if (last?.status.state === 'ready') return last;
    if (hasCode(thrown, 'NOT_FOUND')) {
      throw new SkepError('NOT_FOUND', `no node has volume ${volume}`, {
        help: 'choose the node that restores it with --node',
        cause: thrown,
      });
    }
    throw thrown;
  }
}
