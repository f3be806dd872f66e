import { formatDestination, parseDestination } from '../../../../lib/backups/destination.ts';
import {
  requireOutsideSwarmBackups,
  STATE_PATH,
  type SwarmSnapshot,
} from '../../../../lib/backups/snapshots.ts';
import { nodeName } from '../../../../lib/cluster/nodes.ts';
import { nodeHas } from '../../../../lib/domain/abilities.ts';
import type {
  BackupResult,
  BackupRun,
  Change,
  Node,
  SwarmBackup,
  SwarmBackupSpec,
} from '../../../../lib/domain/objects.ts';
import { failedPrecondition, invalidArgument, notFound } from '../../../../lib/errors.ts';
import { ownEntry } from '../../../../lib/same-data.ts';
import { nextTimeMs, requireSchedule, scheduleOfBackup } from '../../../../lib/schedules/cron.ts';
import { counted } from '../../../../lib/text/units.ts';
import type { BackUpSwarmRequest, Storage, SwarmSource } from '../../../../proto/backup-messages.ts';
import { withResult } from '../../../orchestrator/volume-backups.ts';
import type { Outcome, RuleContext } from '../../../rules/rule.ts';
import {
  changeRecovery,
  isRehearsed,
  isRestoring,
  lastGoodOf,
  recoveryOf,
  requireOwnStorage,
  withRecovery,
  withSwarmBackup,
} from '../../../rules/swarm/recovery.ts';
import { credentialsIn } from '../../../rules/volumes/backup-access.ts';
import { requireAbility } from '../../../store/core/manager-formats.ts';
import { requireCluster, type StoreView } from '../../../store/store.ts';
import { mountedVolumes, servicesOfUsers } from './coverage.ts';

const VOLUME_SETTINGS = ['exclude', 'run', 'pause', 'stop'];

export function requireRecovery(view: StoreView): void {
  requireAbility(view, 'swarmBackups', 'backups of the swarm');
}

function backupTo(view: StoreView, to: string): SwarmBackup | undefined {
  return recoveryOf(view).backups.find(({ spec }) => spec.to === to);
}

/** Returns the settings for the storage `to`, or the only ones if that is empty. */
export function findSwarmSettings(view: StoreView, to: string): SwarmBackup {
  const { backups } = recoveryOf(view);
  if (to === '' && backups.length > 1) {
    const places = backups.map(({ spec }) => spec.to).join(', ');
    throw failedPrecondition(`the swarm has backups in several places: ${places}`, {
      help: 'choose one with --from',
    });
  }
  const backup = to === '' ? backups[0] : backupTo(view, formatDestination(parseDestination(to)));
  if (backup !== undefined) return backup;
  throw notFound(`the swarm has no backup${to === '' ? '' : ` in ${to}`}`, {
    help: 'skep swarm backup --to STORAGE makes one, and --from STORAGE reads those of another swarm',
  });
}

/** Returns the access to the state in a storage. What the source leaves out comes from the settings of the swarm. */
export function storageOfSource(view: StoreView, source: SwarmSource): Storage {
  const to =
    source.from === ''
      ? findSwarmSettings(view, '').spec.to
      : formatDestination(parseDestination(source.from));
  const known = backupTo(view, to);
  const key = source.key || view.cluster?.backupKey;
  if (key === undefined) {
    throw failedPrecondition(`the backups in ${to} need their key`, {
      help: 'add it on standard input: < key.txt',
    });
  }
  const isGiven = source.secret !== '' || Object.keys(source.environment).length > 0;
  const { secret, environment } = isGiven
    ? source
    : { secret: known?.spec.secret, environment: known?.environment };
  const fromSecret = secret ? credentialsIn(view, secret) : {};
  return { volume: 'swarm', path: STATE_PATH, to, key, environment: { ...environment, ...fromSecret } };
}

/** Returns the manager that reads and writes the state: the one that did so last, or else the leader. */
export function managerFor(view: StoreView, to: string): Node {
  const known = backupTo(view, to);
  const lastId = known && lastGoodOf(known)?.nodeId;
  const ready = [...view.nodes.values()].filter(
    ({ spec, manager, status }) =>
      spec.role === 'manager' && manager !== undefined && status.state === 'ready',
  );
  const node =
    ready.find(({ id }) => id === lastId) ?? ready.find(({ manager }) => manager?.leader) ?? ready[0];
  if (node !== undefined) return node;
  throw failedPrecondition(`no manager is ready to use the backups in ${to}`, {
    help: 'skep node ls shows their state',
  });
}

/** Throws unless the node can copy a part of a backup now. An earlier version would use another repository. */
export function requireAbleNode(view: StoreView, nodeId: string, name: string): void {
  const node = view.nodes.get(nodeId);
  if (node === undefined) throw failedPrecondition(`node ${name} was removed`);
  if (node.status.state !== 'ready')
    throw failedPrecondition(`node ${nodeName(node)} is ${node.status.state}`);
  if (nodeHas(node, 'swarmBackups')) return;
  throw failedPrecondition(`node ${nodeName(node)} runs an earlier version of Skep`, { help: 'upgrade it' });
}

function checkedSpec(view: StoreView, requested: SwarmBackupSpec, nowMs: number): SwarmBackupSpec {
  const spec = { ...requested, to: formatDestination(parseDestination(requested.to)) };
  requireOutsideSwarmBackups(spec.to);
  const schedule = scheduleOfBackup(spec);
  if (schedule !== undefined) requireSchedule(schedule, nowMs);
  if (spec.secret !== '') credentialsIn(view, spec.secret);
  const before = backupTo(view, spec.to)?.spec.volumes ?? {};
  const mounted = new Set(mountedVolumes(view, servicesOfUsers(view)).map(({ name }) => name));
  for (const [name, setting] of Object.entries(spec.volumes)) {
    if (!VOLUME_SETTINGS.includes(setting))
      throw invalidArgument(`invalid setting "${setting}" of volume ${name}`);
    if (mounted.has(name) || ownEntry(before, name) === setting) continue;
    throw notFound(`no service mounts a volume ${name}`, {
      help: 'skep volume ls lists the volumes; those of a stack begin with its name',
    });
  }
  return spec;
}

/** Stores the settings, and begins a backup. Creates the key on first use. */
export function backUpSwarmRule(
  view: StoreView,
  { nowMs, newId }: RuleContext,
  { spec: requested, environment, allowsEmpty, allowsNewStorage, trustsStorage }: BackUpSwarmRequest,
): Outcome<{ readonly backup: SwarmBackup; readonly newKey?: string }> {
  requireRecovery(view);
  if (trustsStorage === true) requireAbility(view, 'repositoryKeys', '--trust-storage');
  const spec = checkedSpec(view, requested, nowMs);
  requireOwnStorage(view, spec.to);
  if (isRestoring(view)) {
    throw failedPrecondition('the swarm cannot be backed up while it is being restored', {
      help: 'skep swarm backup status shows the progress',
    });
  }
  const recovery = recoveryOf(view);
  const running = recovery.backups.find(({ run }) => run !== undefined);
  if (running !== undefined) {
    throw failedPrecondition(`the swarm is already being backed up to ${running.spec.to}`, {
      help: 'skep swarm backup status shows the progress; to end it: skep swarm backup cancel',
    });
  }
  const { nextAtMs: _, ...stored }: SwarmBackup = backupTo(view, spec.to) ?? { spec, environment: {} };
  const schedule = scheduleOfBackup(spec);
  const nextAtMs = schedule && nextTimeMs(schedule, nowMs);
  const backup: SwarmBackup = {
    ...stored,
    spec,
    environment: Object.keys(environment).length === 0 ? stored.environment : environment,
    ...(nextAtMs === undefined ? {} : { nextAtMs }),
    run: {
      id: newId(),
      startedAtMs: nowMs,
      allowsEmpty,
      allowsNewStorage,
      ...(trustsStorage && { trustsStorage }),
    },
  };
  const cluster = requireCluster(view);
  const backupKey = cluster.backupKey ?? newId();
  const object = withRecovery(
    { ...cluster, backupKey },
    { ...recovery, backups: withSwarmBackup(recovery.backups, backup) },
  );
  return {
    changes: [{ kind: 'put', object }],
    result: { backup, ...(cluster.backupKey === undefined ? { newKey: backupKey } : {}) },
  };
}

export function endSwarmRun(view: StoreView, runId: string, result: BackupResult): readonly Change[] {
  const { backups } = recoveryOf(view);
  const backup = backups.find(({ run }) => run?.id === runId);
  return backup
    ? changeRecovery(view, { backups: withSwarmBackup(backups, withResult(backup, result)) })
    : [];
}

/** In a rehearsal, the backups of the old swarm are not this one's, by whichever address it reaches them. */
export function ownClusterIds(view: StoreView): readonly string[] {
  return [requireCluster(view).id, ...(isRehearsed(view) ? [] : recoveryOf(view).formerClusterIds)];
}

/** Throws for a backup of another swarm, unless the user insists and this is no rehearsal. */
export function requireRemovable(view: StoreView, backups: readonly SwarmSnapshot[], force: boolean): void {
  const foreign = backups.find(({ clusterId }) => !ownClusterIds(view).includes(clusterId));
  if (foreign === undefined || (force && !isRehearsed(view))) return;
  throw failedPrecondition(`backup ${foreign.id.slice(0, 8)} is of another swarm`, {
    help: isRehearsed(view)
      ? 'if that swarm is gone for good, run skep swarm take-over'
      : 'to remove it all the same, add --force',
  });
}

/**
 * Throws if the next backup would hide or push out good ones. `stored` is what the storage has, and undefined if it has
 * no repository.
 */
export function requireFittingStorage(
  view: StoreView,
  backup: SwarmBackup,
  { allowsEmpty, allowsNewStorage }: BackupRun,
  stored: readonly SwarmSnapshot[] | undefined,
): void {
  const { to } = backup.spec;
  const anew = `skep swarm backup --to ${to} --new-storage`;
  const [newest] = stored ?? [];
  if (allowsNewStorage !== true && stored === undefined && lastGoodOf(backup) !== undefined) {
    throw failedPrecondition(`the backups of the swarm have vanished from ${to}`, {
      help: `mount the disk or share that has them on every manager; to start anew there: ${anew}`,
    });
  }
  if (newest === undefined) return;
  if (!ownClusterIds(view).includes(newest.clusterId)) {
    if (allowsNewStorage === true) return;
    throw failedPrecondition(
      `the newest backup in ${to} is of another swarm, and a restore would take this one instead`,
      {
        help: `use another storage; if that swarm is gone and you do not want to restore it: ${anew}`,
      },
    );
  }
  if (allowsEmpty === true || newest.serviceCount === 0 || servicesOfUsers(view).length > 0) return;
  throw failedPrecondition(
    `the swarm has no services, but its last backup has ${counted(newest.serviceCount, 'service')}`,
    {
      help: 'restore them with skep swarm restore; if it is meant to be empty, back it up once with --allow-empty',
    },
  );
}

/** Returns the last good backup that this swarm has made with these settings, which know of any damage found since. */
export function watchedBackup(
  backup: SwarmBackup,
  stored: readonly SwarmSnapshot[],
  clusterId: string,
): SwarmSnapshot | undefined {
  const good = lastGoodOf(backup);
  return good && stored.find((one) => one.clusterId === clusterId && one.id.startsWith(good.backupId));
}
