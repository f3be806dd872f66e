import { newObject } from '../../lib/domain/new-object.ts';
import type { Backup, BackupResult, Change, SwarmBackup } from '../../lib/domain/objects.ts';
import { nextTimeMs, scheduleOfBackup } from '../../lib/schedules/cron.ts';
import { MINUTE_MS } from '../../lib/text/units.ts';
import { mirrorWait } from '../rules/mirrors/mirror-state.ts';
import {
  changeRecovery,
  isRestoring,
  isStorageSuspended,
  isSwarmBackupRunning,
  lastGoodOf,
  recoveryOf,
} from '../rules/swarm/recovery.ts';
import { coveredNodeVolumes } from '../rules/volumes/node-backups.ts';
import { backupFor } from '../rules/volumes/node-volumes.ts';
import { isAwaited, MAX_RESTART_MS, otherSlotsOf } from '../rules/volumes/other-slots.ts';
import { namesOfTemplate } from '../rules/volumes/stack-backups.ts';
import { absenceOn, holdersOf, whyLost } from '../rules/volumes/volume-places.ts';
import type { Decide, DecisionContext, StoreView } from '../store/store.ts';
import {
  addChanges,
  createPass,
  type Pass,
  put,
  type ServicePass,
  toDecision,
  waitsUntil,
  wakeAt,
} from './pass.ts';

type Scheduled = Backup | SwarmBackup;

/**
 * Begins the backups of volumes and of the swarm that are due. A run is stored before it starts, together with the next
 * time, so that a new leader continues it and never repeats or forgets one. If several runs became due while there was
 * no leader, only one is started.
 */
export const decideBackups: Decide = (view, context) => {
  const pass = createPass();
  const decided = new Map(view.backups);
  const ofNodes = changesForNodes(view, context);
  addChanges(pass, ofNodes);
  for (const backup of view.backups.values()) {
    if (ofNodes.some((change) => change.kind === 'remove' && change.id === backup.id)) continue;
    const mustWait = () =>
      isResting(view, backup) || awaitsOtherSlot({ pass, context }, view, backup, [...decided.values()]);
    const next = withDueRun(pass, context, backup, mustWait);
    decided.set(next.id, next);
    if (next !== backup) put(pass, next);
  }
  for (const backup of backupsOfNewSlots(view, context)) put(pass, backup);
  const stored = recoveryOf(view).backups;
  const backups = stored.map((backup) =>
    withDueRun(pass, context, backup, () => isRestoring(view) || isStorageSuspended(view, backup.spec.to)),
  );
  if (backups.some((backup, index) => backup !== stored[index]))
    addChanges(pass, changeRecovery(view, { backups }));
  return toDecision(pass);
};

function backupsOfNewSlots(view: StoreView, context: DecisionContext): readonly Backup[] {
  const all = [...view.backups.values()];
  const templated = all.filter(({ template }) => template !== undefined);
  return [
    ...Map.groupBy(templated, ({ stack, template, spec }) => `${stack} ${template} ${spec.to}`).values(),
  ].flatMap(([model]) => {
    if (model?.template === undefined) return [];
    const covered = new Set(all.flatMap(({ spec }) => (spec.to === model.spec.to ? spec.volume : [])));
    return namesOfTemplate(view, model.stack, model.template)
      .filter((name) => !covered.has(name) && Boolean(view.volumes.get(name)?.nodeId))
      .map((name) => ({ ...backupFor(name, model), ...newObject(context) }));
  });
}

/** Gives the volume of each node the settings of `x-backup`, and removes those that then have no volume. */
function changesForNodes(view: StoreView, context: DecisionContext): readonly Change[] {
  const all = [...view.backups.values()];
  const groups = Map.groupBy(
    all,
    ({ stack, template, spec }) => `${stack} ${template ?? spec.volume} ${spec.to}`,
  );
  return [...groups.values()].flatMap((backups): readonly Change[] => {
    const [model] = backups;
    if (model?.stack === undefined) return [];
    const template = model.template ?? model.spec.volume;
    const ids = coveredNodeVolumes(view, model.stack, { ...model.spec, volume: template });
    const covered = new Set(all.flatMap(({ spec }) => (spec.to === model.spec.to ? spec.volume : [])));
    const added = ids
      .filter((id) => !covered.has(id))
      .map((id) => ({ ...backupFor(id, model), ...newObject(context), template }));
    const hasOwn = added.length > 0 || backups.some(({ spec }) => ids.includes(spec.volume));
    const removed = backups.filter(
      ({ spec, run }) => hasOwn && run === undefined && !ids.includes(spec.volume),
    );
    return [
      ...added.map((object): Change => ({ kind: 'put', object })),
      ...removed.map(({ id }): Change => ({ kind: 'remove', objectKind: 'backup', id })),
    ];
  });
}

const CHECK_AGAIN_MS = 1_000;

/** The members of a cluster are stopped or paused one at a time, so that they keep their quorum. */
function awaitsOtherSlot(
  scope: Pick<ServicePass, 'pass' | 'context'>,
  view: StoreView,
  { id, spec }: Backup,
  all: readonly Backup[],
): boolean {
  if (spec.during === 'run') return false;
  const { nowMs } = scope.context;
  const tasksOf = otherSlotsOf(view, spec.volume);
  const isBusy = ({ run, last, spec: { volume, during } }: Backup): boolean => {
    const tasks = during === 'run' ? [] : tasksOf(volume);
    if (run !== undefined) return tasks.length > 0;
    return nowMs < (last?.endedAtMs ?? 0) + MAX_RESTART_MS && tasks.some(isAwaited);
  };
  return all.some((other) => other.id !== id && isBusy(other)) && waitsUntil(scope, nowMs + CHECK_AGAIN_MS);
}

function withDueRun<Of extends Scheduled>(
  pass: Pass,
  { nowMs, newId }: DecisionContext,
  backup: Of,
  mustWait: () => boolean,
): Of {
  const { nextAtMs, run } = backup;
  if (nextAtMs === undefined || run !== undefined) return backup;
  if (nowMs >= nextAtMs) {
    return mustWait() ? backup : { ...withNextTime(backup, nowMs), run: { id: newId(), startedAtMs: nowMs } };
  }
  const planned = withCorrectedTime(backup, nextAtMs, nowMs);
  wakeAt(pass, planned.nextAtMs ?? nextAtMs);
  return planned;
}

/**
 * Backups and their clean-up wait while a volume is lost, moves to another node, or is held for another copy. Those
 * that affect its services also wait for a backup of the swarm, which does the same to them.
 */
function isResting(view: StoreView, { spec }: Backup): boolean {
  if (isStorageSuspended(view, spec.to, spec.volume)) return true;
  if ((spec.during !== 'run' || spec.before !== '') && isSwarmBackupRunning(view)) return true;
  const volume = view.volumes.get(spec.volume);
  if (volume === undefined)
    return holdersOf(view, spec.volume).some((node) => absenceOn(node, spec.volume) !== undefined);
  return (volume.move ?? volume.hold ?? whyLost(view, volume) ?? mirrorWait(view, volume)) !== undefined;
}

export function withNextTime<Of extends Scheduled>(backup: Of, nowMs: number): Of {
  const { nextAtMs: _, ...others } = backup;
  const schedule = scheduleOfBackup(backup.spec);
  const nextAtMs = schedule === undefined ? undefined : nextTimeMs(schedule, nowMs);
  return (nextAtMs === undefined ? others : { ...others, nextAtMs }) as Of;
}

/** Plans again if the clock was set back. The margin keeps a new leader whose clock is behind from repeating a run. */
function withCorrectedTime<Of extends Scheduled>(backup: Of, storedMs: number, nowMs: number): Of {
  const { nextAtMs = storedMs } = withNextTime(backup, nowMs + MINUTE_MS);
  return nextAtMs < storedMs ? withNextTime(backup, nowMs) : backup;
}

/** Ends the run. If it has failed, the last successful result stays as `lastGood`. */
export function withResult<Of extends Scheduled>(backup: Of, result: BackupResult): Of {
  const { run: _run, lastGood: _lastGood, verification, ...others } = backup;
  // A run that began after a failed verification has read all stored data.
  const isDisproved =
    result.problem === undefined &&
    verification?.problem !== undefined &&
    verification.endedAtMs < result.startedAtMs;
  const lastGood = result.problem === undefined ? undefined : lastGoodOf(backup);
  const { last } = backup;
  const failsAgain = result.problem !== undefined && last?.problem !== undefined;
  const since = failsAgain ? { failingSinceMs: last.failingSinceMs ?? last.endedAtMs } : {};
  return {
    ...others,
    last: { ...result, ...since },
    ...(lastGood && { lastGood }),
    ...(verification && !isDisproved && { verification }),
  } as Of;
}

export function endBackupRun(
  { backups }: Pick<StoreView, 'backups'>,
  runId: string,
  result: BackupResult,
): readonly Change[] {
  return [...backups.values()]
    .filter(({ run }) => run?.id === runId)
    .map((backup) => ({ kind: 'put', object: withResult(backup, result) }));
}
