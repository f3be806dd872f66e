import {
  hasReached,
  isTerminal,
  isWanted,
  type Service,
  type ServiceRun,
  type Task,
} from '../../lib/domain/objects.ts';
import { openRuns, withAdoptedRun, withChangedRuns, withDueRun } from '../../lib/schedules/runs.ts';
import { type ServiceSchedule, scheduleOf } from '../../lib/schedules/schedule.ts';
import { isJob, type Job } from '../../lib/services/service-mode.ts';
import { THIRD_FORMAT } from '../../proto/log-format.ts';
import { commonFormat } from '../store/core/manager-formats.ts';
import { createPlacementCheck, type PlacementCheck } from '../store/core/placement-check.ts';
import type { Decide, StoreView } from '../store/store.ts';
import { mayReportLate } from './absent-nodes.ts';
import { withDependents } from './dependents.ts';
import { needsGlobalTask } from './global.ts';
import { createPass, existingServices, put, type ServicePass, toDecision, wakeAt } from './pass.ts';
import { groupSlots, hasCompleted, type Slot, slotPhase } from './slots.ts';

/** The interval for checking whether all managers run a version of Skep that can store runs. */
const FORMAT_CHECK_MS = 60_000;
/** Errors are shortened, because all runs are stored with their service. */
const MAX_ERROR_LENGTH = 300;

/**
 * Begins the runs of services with a schedule, and records how they ended. Each run is stored before it has tasks,
 * together with the time of the next run, so that a new leader neither repeats nor misses a run. decideJobs creates the
 * tasks.
 */
export const decideSchedules: Decide = (view, context, focus) => {
  const { nowMs } = context;
  const pass = createPass();
  const placement = createPlacementCheck();
  for (const service of existingServices(pass, view, withDependents(view, focus))) {
    const schedule = scheduleOf(service.spec);
    if (schedule === undefined) {
      const { runs, ...others } = service;
      if (runs !== undefined) put(pass, others);
      continue;
    }
    if (commonFormat(view) < THIRD_FORMAT) {
      wakeAt(pass, nowMs + FORMAT_CHECK_MS);
      continue;
    }
    const scope = { pass, view, context, service };
    const ended = openRuns(service).flatMap(
      (run) =>
        skippedIfLate(scope, run, schedule) ??
        finishedRun(scope, run, schedule.job, placement) ??
        limitedRun(scope, run, schedule) ??
        [],
    );
    const running = isJob(service.spec.mode) ? activeTask(view, service) : undefined;
    const adopted = running === undefined ? service : withAdoptedRun(service, running);
    const next = withDueRun(withChangedRuns(adopted, ended, schedule.history), schedule, nowMs);
    if (next !== service) put(pass, next);
    if (next.runs?.nextAtMs !== undefined) wakeAt(pass, next.runs.nextAtMs);
  }
  return toDecision(pass);
};

/**
 * Returns an active task from before the service got its schedule, which belongs to no run yet. It may have an earlier
 * version, because a schedule also changes the default restart policy.
 */
function activeTask(view: StoreView, { id, runs }: Service): Task | undefined {
  if (runs !== undefined) return undefined;
  const active = view.tasksOfService(id).filter((task) => isWanted(task) && !isTerminal(task.status.state));
  return active.find(({ specVersion }) => specVersion === active.at(-1)?.specVersion);
}

/** Returns the run as skipped when none of its tasks found a node before the deadline. */
function skippedIfLate(
  { pass, view, context: { nowMs }, service }: ServicePass,
  run: ServiceRun,
  { deadlineMs }: ServiceSchedule,
): ServiceRun | undefined {
  if (deadlineMs === undefined || run.manual === true) return undefined;
  const isPlaced = view
    .tasksOfService(service.id)
    .some(
      ({ specVersion, status }) =>
        specVersion === run.specVersion && (hasReached(status.state, 'ASSIGNED') || isTerminal(status.state)),
    );
  if (isPlaced) return undefined;
  const untilMs = run.plannedAtMs + deadlineMs;
  if (nowMs > untilMs) return { ...run, state: 'skipped', cause: 'late', endedAtMs: nowMs };
  wakeAt(pass, untilMs + 1);
  return undefined;
}

/** Returns the run if its timeout changes it. decideJobs stops the tasks of a run that has failed. */
function limitedRun(
  scope: ServicePass,
  run: ServiceRun,
  { timeoutMs }: ServiceSchedule,
): ServiceRun | undefined {
  const { pass, view, service } = scope;
  const { nowMs } = scope.context;
  const { startedAtMs } = run;
  if (timeoutMs === undefined || startedAtMs === undefined) return undefined;
  if (nowMs >= startedAtMs + timeoutMs) {
    const isUnknown = (task: Task) => task.specVersion === run.specVersion && mayReportLate(scope, task);
    if (view.tasksOfService(service.id).some(isUnknown)) return undefined;
    return { ...run, state: 'failed', cause: 'timeout', endedAtMs: nowMs };
  }
  wakeAt(pass, Math.min(nowMs, startedAtMs) + timeoutMs);
  // After the clock was set back, the time counts from now.
  return startedAtMs > nowMs ? { ...run, startedAtMs: nowMs } : undefined;
}

/** Returns the run with its result; undefined until all of its tasks have ended. */
function finishedRun(
  { view, context, service }: ServicePass,
  run: ServiceRun,
  job: Job,
  placement: PlacementCheck,
): ServiceRun | undefined {
  const tasks = view.tasksOfService(service.id).filter(({ specVersion }) => specVersion === run.specVersion);
  const slots = groupSlots(tasks);
  const hasEnded = (slot: Slot): boolean => hasCompleted(slot) || slotPhase(slot) === 'spent';
  const endedSlots = [...slots.values()].filter(hasEnded);
  if (job.kind === 'replicated-job') {
    if (endedSlots.length < job.replicas) return undefined;
    if (job.replicas === 0 && slots.size === 0)
      return { ...run, state: 'skipped', error: 'the service has 0 replicas', endedAtMs: context.nowMs };
  } else {
    const hasUnfinishedNode = [...view.nodes.values()].some((node) => {
      const slot = slots.get(node.id);
      return (slot === undefined || !hasEnded(slot)) && needsGlobalTask(service, node, placement);
    });
    if (hasUnfinishedNode || endedSlots.length < slots.size) return undefined;
    if (slots.size === 0) return { ...run, state: 'skipped', cause: 'no-node', endedAtMs: context.nowMs };
  }
  const endedAtMs = Math.max(run.startedAtMs ?? 0, ...tasks.map((task) => task.statusAppliedAtMs));
  const failed = endedSlots.find((slot) => !hasCompleted(slot))?.tasks.at(-1);
  if (failed === undefined) return { ...run, state: 'succeeded', endedAtMs };
  const { error, container } = failed.status;
  const shortError = error?.slice(0, MAX_ERROR_LENGTH);
  return {
    ...run,
    state: 'failed',
    endedAtMs,
    ...(container?.exitCode === undefined ? {} : { exitCode: container.exitCode }),
    ...(shortError === undefined ? {} : { error: shortError }),
  };
}
