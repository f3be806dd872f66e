import { downSinceMs, nodeName } from '../../lib/cluster/nodes.ts';
import {
  hasReached,
  isTerminal,
  isWanted,
  type Service,
  type ServiceRun,
  type Task,
} from '../../lib/domain/objects.ts';
import type { SlotKey } from '../../lib/identifiers.ts';
import { createPlacementCheck, type PlacementCheck } from '../../lib/placement/placement-check.ts';
import {
  openRuns,
  withAdoptedRun,
  withChangedRuns,
  withDueRun,
  withoutSchedule,
} from '../../lib/schedules/runs.ts';
import { type ServiceSchedule, scheduleOf } from '../../lib/schedules/schedule.ts';
import { isHeldBack } from '../../lib/services/deploy-commands.ts';
import { platformObstacle } from '../../lib/services/image-platforms.ts';
import { isJob, type Job } from '../../lib/services/service-mode.ts';
import { MINUTE_MS } from '../../lib/text/units.ts';
import { managersHave } from '../store/core/manager-formats.ts';
import type { Decide, StoreView } from '../store/store.ts';
import { isGivenUp, mayReportLate } from './absent-nodes.ts';
import { withDependents } from './dependents.ts';
import { mayKeepGlobalTask, needsGlobalTask } from './global.ts';
import { replicasOfRun, serviceOfRun } from './jobs.ts';
import {
  createPass,
  existingServices,
  put,
  type ServicePass,
  toDecision,
  waitsUntil,
  wakeAt,
} from './pass.ts';
import { createdAtMsOf, groupSlots, hasCompleted, type Slot, slotPhase } from './slots.ts';

/** The interval for checking whether all managers run a version of Skep that can store runs. */
const FORMAT_CHECK_MS = 60_000;
/** Errors are shortened, because all runs are stored with their service. */
const MAX_ERROR_LENGTH = 300;
/** How long a replicated run that has lost a task waits for a node to repeat it. Enough for a reboot. */
const NODE_WAIT_MS = 10 * MINUTE_MS;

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
      const next = withoutSchedule(service, nowMs);
      if (next !== service) put(pass, next);
      continue;
    }
    if (!managersHave(view, 'schedules')) {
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
    const adopted = running === undefined ? service : withAdoptedRun(service, running, schedule.job);
    const recorded = withChangedRuns(adopted, ended, schedule.history);
    const next = isHeldBack(service) ? recorded : withDueRun(recorded, schedule, nowMs);
    if (next !== service) put(pass, next);
    if (next.runs?.nextAtMs !== undefined && !isHeldBack(service)) wakeAt(pass, next.runs.nextAtMs);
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

/** A run in progress with its tasks. */
interface RunPass extends ServicePass {
  readonly version: number;
  readonly tasks: readonly Task[];
  readonly slots: ReadonlyMap<SlotKey, Slot>;
  readonly placement: PlacementCheck;
}

type RunResult = Pick<ServiceRun, 'state' | 'cause' | 'error' | 'exitCode' | 'endedAtMs'>;

const hasEnded = (slot: Slot): boolean => hasCompleted(slot) || slotPhase(slot) === 'spent';

/** Returns the run with its result; undefined while one of its tasks can still complete. */
function finishedRun(
  servicePass: ServicePass,
  run: ServiceRun,
  job: Job,
  placement: PlacementCheck,
): ServiceRun | undefined {
  const { view, context, service } = servicePass;
  const version = run.specVersion ?? 0;
  const tasks = view.tasksOfService(service.id).filter(({ specVersion }) => specVersion === version);
  const scope = { ...servicePass, version, tasks, slots: groupSlots(tasks), placement };
  const result = job.kind === 'replicated-job' ? replicatedResult(scope, job.replicas) : globalResult(scope);
  if (result === undefined) return undefined;
  return { ...run, ...result, endedAtMs: Math.max(run.startedAtMs ?? 0, result.endedAtMs ?? context.nowMs) };
}

/** Returns the result of a run whose slots have all ended. */
function resultOfTasks({ tasks, slots }: RunPass): RunResult {
  const endedAtMs = Math.max(...tasks.map((task) => task.statusAppliedAtMs));
  const failed = [...slots.values()].find((slot) => hasEnded(slot) && !hasCompleted(slot))?.tasks.at(-1);
  if (failed === undefined) return { state: 'succeeded', endedAtMs };
  const { error, container } = failed.status;
  const shortError = error?.slice(0, MAX_ERROR_LENGTH);
  return {
    state: 'failed',
    endedAtMs,
    ...(container?.exitCode === undefined ? {} : { exitCode: container.exitCode }),
    ...(shortError === undefined ? {} : { error: shortError }),
  };
}

/** Returns the result of a run that ends although some of its tasks have not. */
function incompleteResult(scope: RunPass, reasons: readonly string[]): RunResult {
  const { error, exitCode } = resultOfTasks(scope);
  const text = [error ?? [], reasons].flat().join('; ').slice(0, MAX_ERROR_LENGTH);
  return { state: 'failed', error: text, ...(exitCode === undefined ? {} : { exitCode }) };
}

function replicatedResult(scope: RunPass, currentReplicas: number): RunResult | undefined {
  const slots = [...scope.slots.values()];
  const replicas = replicasOfRun(scope, currentReplicas);
  if (replicas === 0) return { state: 'skipped', error: 'the service has 0 replicas' };
  return slots.filter(hasEnded).length >= replicas ? resultOfTasks(scope) : strandedResult(scope);
}

/**
 * Ends a replicated run whose remaining tasks have no node, or one that is down: at once if only later runs can find a
 * node, and after a wait if it has lost a task. A run that has not started waits until its deadline or timeout.
 */
function strandedResult(scope: RunPass): RunResult | undefined {
  const { view, service, tasks, slots, placement } = scope;
  const remaining = [...slots.values()].flatMap((slot) => (hasEnded(slot) ? [] : slot.all.filter(isWanted)));
  const nodes = remaining.flatMap(({ nodeId }) => view.nodes.get(nodeId) ?? []);
  if (remaining.length === 0 || nodes.some(({ status }) => status.state !== 'down')) return undefined;
  const hasOwnWait = (service.spec.onPartition?.action ?? 'replace') !== 'replace';
  const isAwaited = (task: Task) =>
    nodes.some((node) => node.id === task.nodeId && !isGivenUp(scope, node, task));
  if (hasOwnWait && remaining.some(isAwaited)) return undefined;
  const hasStarted = tasks.some(({ nodeId }) => nodeId !== '');
  const hasNode = (version: Service): boolean =>
    [...view.nodes.values()].some((node) => mayKeepGlobalTask(version, node, placement));
  if (!hasNode(serviceOfRun(scope)) && hasNode(service)) {
    if (!hasStarted) return { state: 'skipped', cause: 'no-node' };
    return incompleteResult(scope, ['no available node satisfies the constraints with which it began']);
  }
  const hasLostTask = remaining.some((task) => slots.get(task.slot)?.all.some(({ nodeId }) => nodeId !== ''));
  if (!hasLostTask) return undefined;
  const changesMs = tasks.map((task) =>
    isTerminal(task.status.state) ? task.statusAppliedAtMs : createdAtMsOf(task),
  );
  if (waitsUntil(scope, Math.max(...changesMs, ...nodes.map(downSinceMs)) + NODE_WAIT_MS)) return undefined;
  return incompleteResult(scope, [
    `a task lost its node, and found no other within ${NODE_WAIT_MS / MINUTE_MS} minutes`,
  ]);
}

function globalResult(scope: RunPass): RunResult | undefined {
  const { view, slots, placement } = scope;
  const service = serviceOfRun(scope);
  for (const node of view.nodes.values()) {
    if (!slots.has(node.id) && needsGlobalTask(service, node, placement)) return undefined;
  }
  if (slots.size === 0) return { state: 'skipped', cause: 'no-node' };
  const reasons: string[] = [];
  for (const slot of slots.values()) {
    if (hasEnded(slot)) continue;
    const reason = lossOfNode({ ...scope, service }, slot);
    if (reason === undefined) return undefined;
    reasons.push(reason);
  }
  return reasons.length === 0 ? resultOfTasks(scope) : incompleteResult(scope, reasons);
}

/** Returns why a global run no longer waits for the task on a node; undefined if it does. */
function lossOfNode(scope: RunPass, { key, wanted }: Slot): string | undefined {
  const node = scope.view.nodes.get(String(key));
  if (node === undefined) return `node ${key} was removed before its task ended`;
  const because = (what: string): string => `node ${nodeName(node)} ${what} before its task ended`;
  const { availability } = node.spec;
  if (availability === 'drain') return because('was drained');
  if (node.status.state === 'down') return isGivenUp(scope, node) ? because('went down') : undefined;
  const violated = scope.placement(scope.service.spec.task.placement.constraints, node);
  if (violated !== undefined) return because(`stopped satisfying the constraint ${violated}`);
  const obstacle = wanted.length === 0 ? platformObstacle(scope.service, node) : undefined;
  if (obstacle !== undefined) return `node ${nodeName(node)} cannot run its task: ${obstacle}`;
  // A paused node keeps its tasks, but gets no new ones.
  const hasTask = wanted.some(({ status }) => hasReached(status.state, 'ASSIGNED'));
  return availability === 'pause' && !hasTask ? because('was paused') : undefined;
}
