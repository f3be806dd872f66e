import { requireBeforeTimeout } from '../../../lib/backups/before-command.ts';
import { formatDestination, parseDestination } from '../../../lib/backups/destination.ts';
import { EXTRA_TAG, REHEARSAL_TAG, requireOutsideSwarmBackups } from '../../../lib/backups/snapshots.ts';
import { requireVolumeReference, splitVolume } from '../../../lib/backups/volume-reference.ts';
import { nodeName } from '../../../lib/cluster/nodes.ts';
import { nodeHas } from '../../../lib/domain/abilities.ts';
import { newObject } from '../../../lib/domain/new-object.ts';
import type { Backup, BackupRun, BackupSpec, Change, Node } from '../../../lib/domain/objects.ts';
import { failedPrecondition, invalidArgument } from '../../../lib/errors.ts';
import { nextTimeMs, requireSchedule, scheduleOfBackup } from '../../../lib/schedules/cron.ts';
import { isCommandJob } from '../../../lib/services/deploy-commands.ts';
import { taskVolumes } from '../../../lib/services/task-volumes.ts';
import type { BackUpVolumeRequest, CopyOrder, Storage } from '../../../proto/backup-messages.ts';
import { requireAbility } from '../../store/core/manager-formats.ts';
import { requireCluster, type StoreView } from '../../store/store.ts';
import type { Outcome, RuleContext } from '../rule.ts';
import { isRehearsed, lastGoodOf, requireOwnStorage } from '../swarm/recovery.ts';
import { backupsOf, credentialsIn, findBackup, isFolder, storageOf } from './backup-access.ts';
import { absentSlots, pausedInstead } from './other-slots.ts';
import { storageCheck } from './verification.ts';
import { requireNodeOfVolume } from './volume-holds.ts';
import { servicesMounting, slotsWithVolumes } from './volume-users.ts';

const MAX_COMMAND_LENGTH = 4_096;

/** Returns the names of the services in which the command before a backup could run. */
function servicesForCommand(view: StoreView, volume: string): readonly string[] {
  const services = servicesMounting(view, splitVolume(volume).name).filter(
    (service) => !isCommandJob(service),
  );
  return services.map(({ spec }) => spec.name).sort();
}

/** Returns the settings of the command. Absent ones keep their stored values, because earlier clients omit them. */
function withCommandSettings(requested: BackupSpec, stored: BackupSpec | undefined): BackupSpec {
  const { beforeService: service, beforeTimeoutMs: timeoutMs, ...spec } = requested;
  if (spec.before === '') {
    if (!service && !timeoutMs) return spec;
    throw invalidArgument(
      `the backup of volume ${spec.volume} has a service or a time limit for its pre-backup command, but no command`,
      { help: 'specify it with --before, or with before: in x-backup' },
    );
  }
  const beforeService = service ?? stored?.beforeService ?? '';
  const beforeTimeoutMs = timeoutMs ?? stored?.beforeTimeoutMs ?? 0;
  if (beforeTimeoutMs !== 0) requireBeforeTimeout(beforeTimeoutMs);
  return {
    ...spec,
    ...(beforeService === '' ? {} : { beforeService }),
    ...(beforeTimeoutMs === 0 ? {} : { beforeTimeoutMs }),
  };
}

const CHOOSE_SERVICE = 'name its service with --before-service, or with before-service: in x-backup';

/** Returns why it is not clear where the command before a backup runs; undefined if it is clear. */
function unclearCommand(view: StoreView, { volume, before, beforeService }: BackupSpec): string | undefined {
  const names = before === '' || beforeService !== undefined ? [] : servicesForCommand(view, volume);
  if (names.length < 2) return undefined;
  return `the pre-backup command could run in any of the services that mount volume ${volume}: ${names.join(', ')}`;
}

function requireCommandService(view: StoreView, spec: BackupSpec): void {
  const { volume, beforeService } = spec;
  const problem = unclearCommand(view, spec);
  if (problem !== undefined) throw failedPrecondition(problem, { help: CHOOSE_SERVICE });
  if (beforeService === undefined) return;
  const names = servicesForCommand(view, volume);
  if (names.includes(beforeService)) return;
  throw failedPrecondition(
    `the pre-backup command cannot run in service ${beforeService}: no such service mounts volume ${volume}`,
    { help: names.length === 0 ? 'create the service first' : `choose ${names.join(' or ')}` },
  );
}

/** Returns the feature of a backup that needs the fourth format; undefined if it has none. */
export function laterFeatureOf(
  spec: BackupSpec | undefined,
  run: Pick<BackupRun, 'allowsEmpty' | 'allowsNewStorage'> = {},
): string | undefined {
  if (spec?.beforeService) return 'the service of a pre-backup command';
  if (spec?.beforeTimeoutMs) return 'the time limit of a pre-backup command';
  if (run.allowsEmpty === true) return '--allow-empty';
  return run.allowsNewStorage === true ? '--new-storage' : undefined;
}

/** Throws if a manager would ignore a part of the request. */
export function requireSupportedBackup(
  view: StoreView,
  request: Pick<BackUpVolumeRequest, 'spec' | 'allowsEmpty' | 'allowsNewStorage'>,
): void {
  const feature = laterFeatureOf(request.spec, request);
  if (feature !== undefined) requireAbility(view, 'backupOptions', feature);
}

/** Returns the node that makes a backup now. Throws if none can. */
function requireMaker(view: StoreView, spec: BackupSpec): Node {
  const node = requireNodeOfVolume(view, spec.volume);
  const feature = laterFeatureOf(spec);
  if (feature === undefined || nodeHas(node, 'backupOptions')) return node;
  throw failedPrecondition(
    `volume ${spec.volume} is on ${nodeName(node)}, which runs an earlier version of Skep without support for ${feature}`,
    { help: 'upgrade the node first, or do not use this setting until then' },
  );
}

function requireMayBegin(view: StoreView, spec: BackupSpec, before: Backup | undefined): void {
  const { volume, to } = spec;
  requireOwnStorage(view, to, volume);
  if (view.volumes.get(volume)?.move?.phase === 'switching') {
    throw failedPrecondition(`volume ${volume} cannot be backed up now: it is switching to another node`, {
      help: 'try again when the move is complete',
    });
  }
  requireMaker(view, spec);
  if (before?.run === undefined) return;
  throw failedPrecondition(`volume ${volume} is already being backed up to ${to}`, {
    help: `skep volume backup ls shows the progress; to end it: skep volume backup cancel ${volume}`,
  });
}

function checkedSpec(view: StoreView, requested: BackupSpec, nowMs: number): BackupSpec {
  requireVolumeReference(requested.volume);
  if (splitVolume(requested.volume).node !== undefined)
    requireAbility(view, 'volumesOfSlots', 'backups of the volume of one node');
  const to = formatDestination(parseDestination(requested.to));
  requireOutsideSwarmBackups(to);
  const spec = withCommandSettings({ ...requested, to }, backupsOf(view, requested.volume, to)[0]?.spec);
  const { before, secret } = spec;
  const schedule = scheduleOfBackup(spec);
  if (schedule !== undefined) requireSchedule(schedule, nowMs);
  if (before.length > MAX_COMMAND_LENGTH) {
    throw invalidArgument(`the pre-backup command has more than ${MAX_COMMAND_LENGTH} characters`, {
      help: 'put it into a script in the image',
    });
  }
  if (secret !== '') credentialsIn(view, secret);
  requireCommandService(view, spec);
  return spec;
}

/** Starts a backup with the stored settings. */
function extraBackupRule(
  view: StoreView,
  { nowMs, newId }: RuleContext,
  { volume, to }: BackupSpec,
): Outcome<{ readonly backup: Backup }> {
  const before = findBackup(view, volume, to);
  requireAbility(view, 'owners', 'backups that deployers start');
  requireMayBegin(view, before.spec, before);
  // The volume could move to that node, whose clean-up counts all backups together.
  const earlier = [...view.nodes.values()].find(
    (node) => node.status.state !== 'down' && !nodeHas(node, 'owners'),
  );
  if (earlier !== undefined) {
    throw failedPrecondition(
      `only an admin can back up volume ${volume} while node ${nodeName(earlier)} runs an earlier version of Skep`,
      {
        help: `take a snapshot instead: skep volume snapshot ${volume}`,
      },
    );
  }
  const backup = { ...before, run: { id: newId(), startedAtMs: nowMs, isExtra: true } };
  return { changes: [{ kind: 'put', object: backup }], result: { backup } };
}

/** Stores a volume's backup settings, and starts a backup if requested. Creates the backup key on first use. */
export function backUpVolumeRule(
  view: StoreView,
  { nowMs, newId }: RuleContext,
  request: BackUpVolumeRequest,
): Outcome<{ readonly backup: Backup; readonly newKey?: string }> {
  requireAbility(view, 'volumeBackups', 'backups of volumes');
  requireSupportedBackup(view, request);
  if (request.sharesKey === true) requireAbility(view, 'repositoryKeys', 'new backups with --share-key');
  if (request.trustsStorage === true) requireAbility(view, 'repositoryKeys', '--trust-storage');
  const { environment, now } = request;
  if (request.spec === undefined) throw invalidArgument('the request does not say which volume to back up');
  if (request.isExtra === true) return extraBackupRule(view, { nowMs, newId }, request.spec);
  const spec = checkedSpec(view, request.spec, nowMs);
  const [before] = backupsOf(view, spec.volume, spec.to);
  if (now) requireMayBegin(view, spec, before);
  const { nextAtMs: _, ...stored }: Backup = before ?? {
    kind: 'backup',
    ...newObject({ nowMs, newId }),
    spec,
    environment: {},
  };
  const isSameSchedule = before?.spec.schedule === spec.schedule && before.spec.timeZone === spec.timeZone;
  const schedule = scheduleOfBackup(spec);
  const nextAtMs = isSameSchedule ? before.nextAtMs : schedule && nextTimeMs(schedule, nowMs);
  const consent = {
    ...(request.allowsEmpty === true ? { allowsEmpty: true } : {}),
    ...(request.allowsNewStorage === true ? { allowsNewStorage: true } : {}),
    ...(request.sharesKey === true ? { sharesKey: true } : {}),
    ...(request.trustsStorage === true ? { trustsStorage: true } : {}),
  };
  const backup: Backup = {
    ...stored,
    spec,
    environment: Object.keys(environment).length === 0 ? stored.environment : environment,
    ...(nextAtMs === undefined ? {} : { nextAtMs }),
    ...(now ? { run: { id: newId(), startedAtMs: nowMs, ...consent } } : {}),
  };
  const changes: Change[] = [{ kind: 'put', object: backup }];
  const cluster = requireCluster(view);
  if (cluster.backupKey !== undefined) return { changes, result: { backup } };
  const newKey = newId();
  changes.push({ kind: 'put', object: { ...cluster, backupKey: newKey } });
  return { changes, result: { backup, newKey } };
}

/** Removes the backup schedule of a volume. Existing data in the storage is not deleted. */
export function removeBackupRule(view: StoreView, volume: string, to: string): Outcome<Backup> {
  const backup = findBackup(view, volume, to);
  return { changes: [{ kind: 'remove', objectKind: 'backup', id: backup.id }], result: backup };
}

/** Returns the backup of a volume that is running. Throws if there is none, or several and `to` is empty. */
export function findRunningBackup(
  view: StoreView,
  volume: string,
  to: string,
): Backup & { readonly run: BackupRun } {
  const running = backupsOf(view, volume, to).filter(({ run }) => run !== undefined);
  const backup =
    running.length === 0
      ? undefined
      : findBackup({ backups: new Map(running.map((one) => [one.id, one])) }, volume, to);
  if (backup?.run !== undefined) return { ...backup, run: backup.run };
  throw failedPrecondition(`no backup of volume ${volume} is running${to === '' ? '' : ` to ${to}`}`, {
    help: 'skep volume backup ls shows the state of each backup',
  });
}

/** What the leader asks of a node for one run of a backup. */
export interface BackupPlan {
  readonly nodeId: string;
  readonly order: CopyOrder & { readonly storage: Storage };
  /** False if the node would also remove the backups of an earlier volume with the name. */
  readonly removesExpired: boolean;
  readonly warnings: readonly string[];
}

/** Throws if no node can make the backup. */
export function planBackup(view: StoreView, backup: Backup, run: BackupRun): BackupPlan {
  const { spec } = backup;
  const { volume, before, beforeService, beforeTimeoutMs } = spec;
  const wouldStop = spec.during === 'stop' && view.volumes.get(volume)?.hold === undefined;
  const ofSlots = (wouldStop ? servicesMounting(view, volume) : []).flatMap((service) =>
    slotsWithVolumes(view, service, () => true),
  );
  const ofNodes = [...view.volumes.values()].flatMap(({ id, isOfNode }) => (wouldStop && isOfNode ? id : []));
  const absent = absentSlots(view, volume, [
    ...ofSlots.flatMap(taskVolumes).map(({ name }) => name),
    ...ofNodes,
  ]);
  const during = absent.length > 0 ? 'pause' : spec.during;
  const node = requireMaker(view, spec);
  const storage = storageOf(view, spec, { secret: '', environment: {} });
  const good = run.allowsNewStorage === true ? undefined : lastGoodOf(backup);
  const maker = view.nodes.get(good?.nodeId ?? '');
  const otherNode = maker === undefined ? 'a node that was removed' : nodeName(maker);
  const tags = [
    ...(isRehearsed(view, volume) ? [REHEARSAL_TAG] : []),
    ...(run.isExtra === true ? [EXTRA_TAG] : []),
  ];
  const order = {
    id: run.id,
    volume: splitVolume(volume).name,
    during,
    before,
    storage,
    into: '',
    ...(storage.identity === undefined ? {} : { identity: storage.identity }),
    ...(beforeService === undefined ? {} : { beforeService }),
    ...(beforeTimeoutMs === undefined ? {} : { beforeTimeoutMs }),
    ...(good === undefined
      ? {}
      : { expected: { id: good.backupId, ...([node.id, ''].includes(good.nodeId) ? {} : { otherNode }) } }),
    ...(run.allowsEmpty === true ? { allowsEmpty: true } : {}),
    ...storageCheck(backup.verification, { isWatched: maker !== undefined, node }),
    ...(tags.length > 0 && { tags }),
  };
  const isCapable = nodeHas(node, 'volumeIdentities') || (storage.lineage ?? good?.lineage) === undefined;
  // Another address may lead to a storage of the old swarm too.
  const removesExpired = isCapable && !isRehearsed(view, volume);
  const keptUntil = isCapable ? 'skep swarm take-over' : `node ${nodeName(node)} is upgraded`;
  // Settings that were stored before a second service mounted the volume keep working.
  const unclear = unclearCommand(view, spec);
  const warnings = [
    ...(absent.length > 0 ? [pausedInstead(absent)] : []),
    ...(unclear === undefined ? [] : [`${unclear} (${CHOOSE_SERVICE})`]),
    ...(removesExpired ? [] : [`old backups are kept until ${keptUntil}`]),
  ];
  return { nodeId: node.id, order, removesExpired, warnings };
}

/** Returns what a user should know about the backups of a volume before it moves to another node. */
export function moveWarnings(view: Pick<StoreView, 'backups'>, volumeName: string): readonly string[] {
  return backupsOf(view, volumeName, '')
    .filter(({ spec }) => isFolder(spec.to))
    .map(
      ({ spec: { to } }) =>
        `the backups of volume ${volumeName} go to the folder ${to}, and fail unless the new node has that folder with the earlier backups; to start anew there: skep volume backup ${volumeName} --to ${to} --new-storage`,
    );
}
