import {
  type EndedSlot,
  isWanted,
  type RunResult,
  type Service,
  type TaskSpec,
  type VersionHistory,
} from '../../lib/domain/objects.ts';
import { createPlacementCheck } from '../../lib/placement/placement-check.ts';
import { isSameData } from '../../lib/same-data.ts';
import { scheduleOf } from '../../lib/schedules/schedule.ts';
import { awaitedRuns, awaitsRun } from '../../lib/services/dependencies.ts';
import { isHeldBack } from '../../lib/services/deploy-commands.ts';
import { isJob } from '../../lib/services/service-mode.ts';
import {
  hasJustReturned,
  isCleared,
  knownVersion,
  resultOf,
  versionKey,
  withKnown,
  withLateResult,
} from '../../lib/services/version-history.ts';
import { isSameName } from '../../lib/text/same-name.ts';
import { unpackSpec } from '../../proto/packed-spec.ts';
import { earlierRunOf } from '../rules/versions/earlier-run.ts';
import { tasksForEndedSlots } from '../rules/versions/ended-slots.ts';
import { revisionsOf } from '../rules/versions/service-revisions.ts';
import { managersHave } from '../store/core/manager-formats.ts';
import type { Decide, StoreView } from '../store/store.ts';
import { withDependents } from './dependents.ts';
import {
  allServicesToCheck,
  createPass,
  isFull,
  put,
  type ServicePass,
  toDecision,
  waitsUntil,
} from './pass.ts';

/** Docker's client sends a stack service by service, so a migration may arrive this long after the version that needs it. */
const SAME_DEPLOY_MS = 30_000;

/**
 * Gives a version that a rollback has restored the stored result of its run, while other controllers leave the service
 * alone. Also records for which versions the jobs that they await have run.
 */
export const decideJobResults: Decide = (view, context, focus) => {
  const pass = createPass();
  let isWaiting = false;
  for (const id of allServicesToCheck(pass, view, withDependents(view, focus))) {
    const service = view.services.get(id);
    if (service === undefined || earlierRunOf(view, service).length > 0) continue;
    const scope = { pass, view, context, service };
    const recorded = withLateResult(service, view.tasksOfService(id));
    if (recorded !== service) put(pass, recorded);
    else if (hasJustReturned(service)) restoreResult(scope);
    else if (awaitsClearance(view, service)) {
      isWaiting = true;
      if (mayClear(scope)) put(pass, withKnown(service, { isCleared: true }));
    }
  }
  return isWaiting ? { ...toDecision(pass), waitsFor: 'anything' } : toDecision(pass);
};

function awaitsClearance(view: StoreView, service: Service): boolean {
  const { spec } = service;
  return awaitedRuns(view, spec).length > 0 && knownVersion(service, spec.task)?.isCleared !== true;
}

function mayClear(scope: ServicePass): boolean {
  const { view, service } = scope;
  const { spec } = service;
  if (isHeldBack(service) || !managersHave(view, 'deploys')) return false;
  if (isCleared(service, view.tasksOfService(service.id), spec.task)) return true;
  // A version may get its first task much later, by scaling or by its schedule.
  if (awaitsRun(view, service)) return false;
  const deploy = view.deploysBy.ofService(service.id).at(-1);
  if (deploy?.scope === 'stack' && deploy.state === 'succeeded') return true;
  return !waitsUntil(scope, (service.updatedAtMs || scope.context.nowMs) + SAME_DEPLOY_MS);
}

function restoreResult({ pass, view, context, service }: ServicePass): void {
  const dependents = [...view.services.values()].filter(({ spec }) =>
    awaitedRuns(view, spec).some(({ service: name }) => isSameName(name, service.spec.name)),
  );
  // A program that failed and that nothing awaits may be a worker, which its user wants back.
  const keepsFailures = isJob(service.spec.mode) || dependents.length > 0;
  const ended = endedSlotsOf(view, service).filter(({ error }) => keepsFailures || error === undefined);
  for (const task of tasksForEndedSlots(view, context, service, ended)) {
    if (isFull(pass)) return;
    put(pass, task);
  }
  const withdrawn = withdrawnRun(view, service, dependents);
  const versions = service.history?.versions ?? [];
  put(pass, { ...service, history: { versions, ...(withdrawn && { withdrawn }) } });
}

/** Releases up to 0.4.0 stored no results, but the tasks of their last runs are still listed. */
function completionInTasks(view: StoreView, { id, spec }: Service): RunResult | undefined {
  const tasks = view.tasksOfService(id).filter((task) => versionKey(task.spec) === versionKey(spec.task));
  const result = resultOf(spec, tasks);
  return result.isComplete ? result : undefined;
}

function endedSlotsOf(view: StoreView, service: Service): readonly EndedSlot[] {
  const { mode, task } = service.spec;
  const result = knownVersion(service, task)?.result ?? completionInTasks(view, service);
  if (result === undefined || isHeldBack(service) || scheduleOf(service.spec) !== undefined) return [];
  if (!result.isComplete) return result.endedSlots;
  if ('replicas' in mode)
    return Array.from({ length: mode.replicas }, (_, index) => ({ slot: index + 1, nodeId: '' }));
  const placement = createPlacementCheck();
  return [...view.nodes.values()]
    .filter((node) => placement(task.placement.constraints, node) === undefined)
    .map(({ id }) => ({ slot: 0, nodeId: id }));
}

/** Reports whether one deploy has changed both, and the job returns to what the dependent awaited before that. */
function returnsToOlderVersions(view: StoreView, job: Service, { turn }: Service): boolean {
  const part = view.deploys.get(turn?.deployId ?? '')?.parts.find(({ id }) => id === job.id);
  if (part?.change !== 'updated' || part.specVersion !== job.specVersion - 1) return false;
  return view
    .tasksOfService(job.id)
    .some(
      ({ spec, specVersion }) =>
        specVersion === job.specVersion - 2 && versionKey(spec) === versionKey(job.spec.task),
    );
}

/** Returns the version that each kept deploy has asked for. The calls of Docker's client count as one deploy. */
function askedVersions(view: StoreView, service: Service): ReadonlyMap<string, TaskSpec> {
  const revisions = revisionsOf(view, service);
  const versions = new Map<string, TaskSpec>();
  for (const { id, runId = id, action, parts } of view.deploysBy.ofService(service.id)) {
    const part = parts.find((one) => one.id === service.id);
    // A rollback may leave a service in a version that needs what it has taken back.
    if (action === 'rollback' && part?.change !== 'updated') continue;
    const revision = revisions.find(({ number }) => number === part?.revision);
    if (revision !== undefined) versions.set(runId, unpackSpec(revision.packedSpec).task);
  }
  return versions;
}

/** Returns the run that a rollback has left before it completed, with the versions that were waiting for it. */
function withdrawnRun(
  view: StoreView,
  job: Service,
  dependents: readonly Service[],
): VersionHistory['withdrawn'] {
  const { id, spec, specVersion, history } = job;
  const earlier = history?.withdrawn?.key === versionKey(spec.task) ? undefined : history?.withdrawn;
  const key = history?.returned?.leftKey;
  const leftTasks = view.tasksOfService(id).filter((task) => task.specVersion === specVersion - 1);
  if (key === undefined || resultOf(spec, leftTasks).isComplete) return earlier;
  const ofJob = askedVersions(view, job);
  const dependentKeys = dependents.flatMap((dependent) => {
    const tasks = view.tasksOfService(dependent.id);
    const current = dependent.spec.task;
    // These need no other run than the one to which the job returns.
    const unaffected = new Set<string>();
    for (const [deployId, asked] of askedVersions(view, dependent))
      if (isSameData(ofJob.get(deployId), spec.task)) unaffected.add(versionKey(asked));
    if (dependent.updateStatus?.state === 'rollback_started' || hasJustReturned(dependent))
      unaffected.add(versionKey(current));
    const older =
      earlier === undefined && returnsToOlderVersions(view, job, dependent) ? [] : tasks.filter(isWanted);
    const versions = [current, ...older.map((task) => task.spec)];
    return [...new Map(versions.map((version) => [versionKey(version), version]))]
      .filter(([, version]) => !isCleared(dependent, tasks, version))
      .flatMap(([waiting]) => (unaffected.has(waiting) ? [] : waiting));
  });
  return dependentKeys.length === 0 ? undefined : { key, dependentKeys };
}
