import { nodeName } from '../../../lib/cluster/nodes.ts';
import {
  isTerminal,
  isWanted,
  type Node,
  type Service,
  type ServiceSpec,
  type Task,
  type UpdateStatus,
} from '../../../lib/domain/objects.ts';
import { taskName } from '../../../lib/identifiers.ts';
import { claimOf } from '../../../lib/ingress/domain.ts';
import { GIVEN_UP, movingRoutes } from '../../../lib/ingress/domain-moves.ts';
import { shortList } from '../../../lib/lists.ts';
import { nodeMatches, parseConstraints } from '../../../lib/placement/placement.ts';
import { createPlacementCheck } from '../../../lib/placement/placement-check.ts';
import { scheduleOf } from '../../../lib/schedules/schedule.ts';
import { awaitsRun } from '../../../lib/services/dependencies.ts';
import { noPlatformReason } from '../../../lib/services/image-platforms.ts';
import { keepsChanges } from '../../../lib/services/kept-changes.ts';
import { canFallBack } from '../../../lib/services/previous-version.ts';
import { isReleasing, releaseText } from '../../../lib/services/release.ts';
import { ENDS_AT_ONCE, endsAtOnce, mayRestart } from '../../../lib/services/restart-rule.ts';
import { isJob, isLeftBehind, isPerNode, wantsNoTasks } from '../../../lib/services/service-mode.ts';
import { imageProgress, taskReason } from '../../../lib/services/task-reason.ts';
import type { ProgressQuestion, ServiceProgress, SlotProgress } from '../../../proto/messages.ts';
import type { StoreView } from '../../store/store.ts';
import { withWaitingReason } from '../services/dependency-rules.ts';
import { earlierRunReason } from './earlier-run.ts';
import { sourcesOfOnlyWriter } from './only-writer.ts';
import { createOutdatedCheck, type OutdatedCheck } from './outdated.ts';
import { phaseOf } from './phase.ts';
import { revisionsOf, triedSpecs } from './service-revisions.ts';

/** The state of a service, from which the progress of an operation (such as an update) is determined. */
export interface Observation {
  readonly question: Pick<ProgressQuestion, 'operation' | 'earlierStatus' | 'revision'>;
  readonly service: Service;
  /** Every task of the service, including old ones, oldest first. */
  readonly tasks: readonly Task[];
  readonly nodes: readonly Node[];
  readonly isOutdated: OutdatedCheck;
  /** True when another change has replaced the version that the operation asked for. */
  readonly isReplaced?: boolean;
  /** Why the previous version fills only one slot. */
  readonly vacancyReason?: string | undefined;
}

/** The progress of a slot, with its failed task if that task will not be restarted. */
type SlotWithFailure = SlotProgress & { readonly failed?: Task };

type Verdict = Pick<ServiceProgress, 'outcome' | 'message' | 'help' | 'isReplaced'>;

/** Returns the progress of the requested services; omits removed ones. */
export function progressOfServices(
  view: StoreView,
  questions: readonly ProgressQuestion[],
): readonly ServiceProgress[] {
  const placement = createPlacementCheck();
  const nodes = [...view.nodes.values()];
  return questions.flatMap((question) => {
    const service = view.services.get(question.serviceId);
    if (service === undefined) return [];
    const tasks = [...view.tasksOfService(service.id)].map(withWaitingReason(view));
    const isOutdated = createOutdatedCheck(view, service, placement);
    const isReplaced = wasReplaced(view, service, question);
    const vacancyReason = vacancyReasonOf(view, service);
    const progress = assessProgress({
      question,
      service,
      tasks,
      nodes,
      isOutdated,
      isReplaced,
      vacancyReason,
    });
    if (view.deploys.get(service.turn?.deployId ?? '')?.state === 'awaiting-promotion')
      return behindPromotion(progress, tasks, vacancyReason !== undefined);
    return { ...progress, note: earlierRunReason(view, service) ?? progress.note };
  });
}

function vacancyReasonOf(view: StoreView, service: Service): string | undefined {
  const { spec, previousSpec = spec } = service;
  const { kind } = phaseOf(service);
  const isHeld =
    kind === 'updating'
      ? awaitsRun(view, service)
      : kind === 'preparing' || kind === 'command-failed' || kind === 'paused';
  if (!isHeld || spec.mode.kind !== 'replicated' || spec.mode.replicas <= 1) return undefined;
  const [source] = sourcesOfOnlyWriter(view, service, previousSpec.task);
  return source && `waiting for the new version: only one task of the previous one may write to ${source}`;
}

/** Only a user ends the wait for a promotion, so the service has settled once its old version has its tasks. */
function behindPromotion(
  progress: ServiceProgress,
  tasks: readonly Task[],
  staysAlone: boolean,
): ServiceProgress {
  if (progress.outcome !== 'waiting') return progress;
  const running = tasks.filter((task) => isWanted(task) && task.status.state === 'RUNNING').length;
  const note = `${progress.note}; the deploy waits for skep service promote`;
  const isSettled = running === progress.desired || (staysAlone && running > 0);
  return isSettled ? { ...progress, note, running, outcome: 'settled' } : { ...progress, note };
}

/** Reports whether the service has lost what the operation changed in its tasks, before a version with that ran. */
function wasReplaced(view: StoreView, service: Service, question: ProgressQuestion): boolean {
  const { revision, operation, isWholeSpec } = question;
  if (revision === undefined) return false;
  const revisions = revisionsOf(view, service);
  const index = revisions.findIndex(({ number }) => number === revision);
  // Without the revision before it, nothing tells what a revision has changed.
  const isKnown = index > 0 || (index === 0 && revision === 1);
  if (!isKnown || index === revisions.length - 1) return false;
  const tried = triedSpecs(view, service);
  const earlier = tried.slice(0, index);
  // A whole specification takes the place of the last one that ran, and of all that were tried since.
  const first = isWholeSpec === true ? earlier.findLastIndex(({ outcome }) => outcome === 'ran') : index - 1;
  const replaced = first < 0 ? [undefined] : earlier.slice(first);
  const asked = tried[index]?.spec.task ?? service.spec.task;
  const isKeptIn = ({ task }: ServiceSpec) =>
    replaced.every((before) => keepsChanges(before?.spec.task, asked, task));
  if (isKeptIn(service.spec)) return false;
  // The target of a rollback counts as having run from the start.
  if (operation === 'rollback') return true;
  return !tried.slice(index).some(({ spec, outcome }) => outcome === 'ran' && isKeptIn(spec));
}

/** Reports whether the task ended and will not be restarted. */
function isFinal(task: Task): boolean {
  return isTerminal(task.status.state) && !mayRestart(task);
}

function slotKey(task: Task): string {
  return task.slot > 0 ? String(task.slot) : task.nodeId;
}

/** Groups tasks by slot, newest first, without those being removed. */
function groupBySlot(tasks: readonly Task[]): ReadonlyMap<string, readonly Task[]> {
  const remaining = tasks.filter(({ desiredState }) => desiredState !== 'REMOVE');
  // The order of the store also holds if the clock of a leader was wrong.
  return Map.groupBy(remaining.reverse(), slotKey);
}

/**
 * Returns why a task is not running, or the error of the task that it replaces. `slotTasks` are sorted newest first.
 */
function reasonOf(task: Task, slotTasks: readonly Task[]): string {
  if (task.status.state === 'RUNNING') return '';
  const ownReason = taskReason(task) || imageProgress(task);
  if (ownReason !== '') return ownReason;
  const before = slotTasks[slotTasks.indexOf(task) + 1];
  if (before !== undefined && endsAtOnce(before)) return `restarting after: ${ENDS_AT_ONCE}`;
  const error = before !== undefined && isTerminal(before.status.state) ? (before.status.error ?? '') : '';
  return error === '' ? '' : `restarting after: ${error}`;
}

/** Returns the newest task of a slot if the slot will not run again; otherwise undefined. */
function finalTaskOf(slotTasks: readonly Task[]): Task | undefined {
  const isOver = slotTasks.every((task) => !isWanted(task) || isFinal(task));
  return isOver ? slotTasks.slice(0, 1).find(isFinal) : undefined;
}

function slotProgress(label: string, slotTasks: readonly Task[], observation: Observation): SlotWithFailure {
  const { isOutdated, service } = observation;
  const wanted = slotTasks.filter(isWanted);
  const last = finalTaskOf(slotTasks);
  const task = last ?? wanted.find((candidate) => !isOutdated(candidate)) ?? wanted[0];
  if (task === undefined)
    return { label, state: 'NEW', reason: observation.vacancyReason ?? '', done: false };
  const { state } = task.status;
  if (isOutdated(task)) return { label, state, reason: 'waiting to be updated', done: false };
  if (last !== undefined && state !== 'COMPLETE') {
    return { label, state, reason: taskReason(last), done: false, failed: last };
  }
  const isRunning = state === 'RUNNING' && task.desiredState === 'RUNNING' && !isJob(service.spec.mode);
  return { label, state, reason: reasonOf(task, slotTasks), done: isRunning || last !== undefined };
}

function compareSlots(left: string, right: string): number {
  // Sorts numbers by value. `localeCompare` is too slow for the leader, which asks at each step of a deploy.
  return left.length - right.length || (left < right ? -1 : 1);
}

/** Leaves out earlier runs, and the replacement of a task that turned out to have completed. */
function tasksOfJob({ service, tasks }: Observation): readonly Task[] {
  const isCurrent = ({ specVersion }: Task) => specVersion === service.specVersion;
  const isDone = (task: Task) => isCurrent(task) && task.status.state === 'COMPLETE';
  const doneSlots = new Set(tasks.filter(isDone).map(slotKey));
  return tasks.filter((task) =>
    doneSlots.has(slotKey(task)) ? isDone(task) : isCurrent(task) || isWanted(task),
  );
}

function slotsOf(observation: Observation): readonly SlotWithFailure[] {
  const { service, nodes } = observation;
  const groups = groupBySlot(isJob(service.spec.mode) ? tasksOfJob(observation) : observation.tasks);
  const isFilled = (slotTasks: readonly Task[]) =>
    slotTasks.some(isWanted) || finalTaskOf(slotTasks) !== undefined;
  const live = [...groups.keys()].filter((key) => isFilled(groups.get(key) ?? [])).sort(compareSlots);
  const { mode } = service.spec;
  if (mode.kind === 'global' || mode.kind === 'global-job') {
    return live.flatMap((key) => {
      const node = nodes.find(({ id }) => id === key);
      const slotTasks = groups.get(key) ?? [];
      if (isLeftBehind(service, node) && slotTasks.some(isWanted)) return [];
      return slotProgress(node === undefined ? key : nodeName(node), slotTasks, observation);
    });
  }
  const count = Math.max(mode.replicas, live.length);
  return Array.from({ length: count }, (_, index) =>
    slotProgress(`${index + 1}/${mode.replicas}`, groups.get(live[index] ?? '') ?? [], observation),
  );
}

const TERMINAL_STATES: readonly string[] = ['paused', 'completed', 'rollback_paused', 'rollback_completed'];

/** Returns the status of the current update; undefined when it ended before the operation. */
function currentStatus({ service, question }: Observation): UpdateStatus | undefined {
  const { earlierStatus } = question;
  const status = service.updateStatus;
  if (status === undefined || earlierStatus === undefined) return status;
  const isStale =
    TERMINAL_STATES.includes(earlierStatus.state) &&
    status.state === earlierStatus.state &&
    status.startedAtMs === earlierStatus.startedAtMs;
  return isStale ? undefined : status;
}

function withMessage(text: string, message: string): string {
  return message === '' ? text : `${text}: ${message}`;
}

function failureOf(
  { question, service, isReplaced }: Observation,
  status: UpdateStatus | undefined,
): Verdict | undefined {
  // `status.message` already names the state, so `state` is only a fallback.
  const failed = (state: string, help = '') =>
    ({ outcome: 'failed', message: `service ${status?.message || state}`, help }) as const;
  if (status?.state === 'paused') {
    const { name } = service.spec;
    const help = canFallBack(service)
      ? `run skep service rollback ${name} to return to the previous version`
      : `no earlier version has run; correct the service with skep service update ${name}`;
    return failed('update paused', help);
  }
  if (status?.state === 'rollback_paused') return failed('rollback paused');
  if (status?.state !== 'rollback_completed') return undefined;
  // A rollback to a version that never ran is an update, which the managers or a user may take back.
  const { release, specVersion } = service;
  const isAborted =
    release?.failure?.cause === 'aborted' && release.newVersion === specVersion - 1 && isReplaced !== true;
  const isRequested = question.operation === 'rollback' && (status.reason === undefined || isAborted);
  if (isRequested) return undefined;
  if (status.reason !== undefined) return failed('update rolled back');
  const help = `skep service history ${service.spec.name} shows who changed the service`;
  return { outcome: 'failed', message: 'service update rolled back before it was complete', help };
}

function replacementOf(
  { question, service, isReplaced }: Observation,
  status: UpdateStatus | undefined,
): Verdict | undefined {
  // A rollback of the operation is reported when it has ended, with its reason.
  const isTakenBack =
    status?.state.startsWith('rollback') === true &&
    (question.operation !== 'rollback' || status.reason !== undefined);
  if (isReplaced !== true || isTakenBack) return undefined;
  return {
    outcome: 'failed',
    isReplaced: true,
    message: `another change replaced this version (revision ${question.revision}) before it was rolled out`,
    help: `skep service history ${service.spec.name} shows who changed the service`,
  };
}

/** Returns why no node gets a task of a global service; empty when one will. */
function noNodeReason({ service, nodes }: Observation): string {
  const { constraints } = service.spec.task.placement;
  const parsed = parseConstraints(constraints);
  const matching = nodes.filter((node) => nodeMatches(parsed, node));
  if (matching.length === 0) return `no node satisfies ${constraints.join(', ')}`;
  const ofPlatforms = noPlatformReason(service, matching);
  if (ofPlatforms !== undefined) return ofPlatforms;
  const acceptsTasks = ({ spec, status }: Node) => spec.availability === 'active' && status.state !== 'down';
  return matching.some(acceptsTasks) ? '' : 'all suitable nodes are down, paused or drained';
}

function noteOf(observation: Observation, status: UpdateStatus | undefined, waitsForTasks: boolean): string {
  if (observation.service.turn !== undefined) return observation.service.updateStatus?.message ?? '';
  const phase = observation.service.deployment?.phase;
  if (phase === 'before' || phase === 'after') return `the command ${phase} the deploy is running`;
  if (isReleasing(observation.service)) return releaseText(observation.service);
  if (status?.state === 'rollback_started' && observation.question.operation !== 'rollback') {
    return status.message || 'rolling back';
  }
  const moving = movingRoutes(observation.service.spec).map(claimOf);
  if (moving.length > 0 && !waitsForTasks)
    return `another service serves ${shortList(moving)} until this one is ready`;
  return waitsForTasks ? withMessage('waiting for new tasks', noNodeReason(observation)) : '';
}

/** Returns the problem when a replica will never run; undefined otherwise. */
function lostReplicaProblem(slots: readonly SlotWithFailure[]): string | undefined {
  const failed = slots.find((slot) => slot.failed !== undefined)?.failed;
  if (failed === undefined) return undefined;
  const reason = taskReason(failed) || failed.status.message;
  return withMessage(
    `task ${taskName(failed)} failed, and its restart policy does not allow another restart`,
    reason,
  );
}

export function assessProgress(observation: Observation): ServiceProgress {
  const { service } = observation;
  if (scheduleOf(service.spec) !== undefined) {
    // Users do not wait for the next run of a schedule.
    const counts = { running: 0, desired: 0, slots: [] };
    return { serviceId: service.id, ...counts, note: '', outcome: 'settled', message: '', help: '' };
  }
  const slots = slotsOf(observation);
  const { mode } = service.spec;
  const desired = 'replicas' in mode ? mode.replicas : slots.length;
  const running = slots.filter((slot) => slot.done).length;
  const status = currentStatus(observation);
  const waitsForTasks = isPerNode(mode) && slots.length === 0 && !wantsNoTasks(service.spec);
  // A job that is scaled down keeps the slots that have completed.
  const isComplete = running === slots.length && (running === desired || isJob(mode)) && !waitsForTasks;
  return {
    serviceId: service.id,
    // While a service is scaled down, more replicas run than are wanted.
    running: Math.min(running, desired),
    desired,
    slots: slots.map(({ failed: _, ...slot }) => slot),
    note: noteOf(observation, status, waitsForTasks),
    ...verdictOf(observation, status, slots, isComplete),
  };
}

function isWaitingForUser({ release }: Service): boolean {
  return release?.state === 'watching' && release.policy.promote === 'manual';
}

function isAboutToBeTried(service: Service): boolean {
  return service.spec.autoscale?.minReplicas === 0 && phaseOf(service).kind === 'awaiting-trial';
}

/** Reports whether the service was without tasks when its command failed. No version starts then (version-to-start.ts). */
function staysStopped({ service, tasks }: Observation): boolean {
  if (service.deployment?.phase !== 'failed' || service.spec.autoscale?.minReplicas === 0) return false;
  return !tasks.some((task) => isWanted(task) || task.runningSinceMs !== undefined);
}

function verdictOf(
  observation: Observation,
  status: UpdateStatus | undefined,
  slots: readonly SlotWithFailure[],
  isComplete: boolean,
): Verdict {
  const failure = replacementOf(observation, status) ?? failureOf(observation, status);
  if (failure !== undefined) return failure;
  const moving = movingRoutes(observation.service.spec);
  const stuck = moving.find(({ move }) => move?.untilMs === GIVEN_UP);
  if (stuck !== undefined) {
    const message = `${claimOf(stuck)} stays with its service, because this one did not become ready in time`;
    return { outcome: 'failed', message, help: 'the next update tries again; --domain-rm ends the move' };
  }
  // The update only continues when the user promotes the new version.
  if (isWaitingForUser(observation.service)) return { outcome: 'settled', message: '', help: '' };
  const isUpdating = status?.state === 'updating' || status?.state === 'rollback_started';
  // During an update, a failed replica is not reported: the update handles the failure, and may roll back.
  const replicaProblem = isUpdating ? undefined : lostReplicaProblem(slots);
  if (replicaProblem !== undefined) return { outcome: 'failed', message: replicaProblem, help: '' };
  // If an update was paused before this operation and tasks still have problems, fail instead of waiting forever.
  const { updateStatus, deployment } = observation.service;
  const isDeploying =
    ['before', 'rolling', 'after'].includes(deployment?.phase ?? '') || isAboutToBeTried(observation.service);
  const wasPaused = status === undefined && updateStatus?.state.endsWith('paused') === true;
  const paused = wasPaused && !isComplete ? failureOf(observation, updateStatus) : undefined;
  if (paused !== undefined && staysStopped(observation))
    return { ...paused, message: `no task starts, and the service stays stopped: ${updateStatus?.message}` };
  if (paused !== undefined && slots.some(({ reason }) => reason !== '')) return paused;
  return {
    outcome: isComplete && !isUpdating && !isDeploying && moving.length === 0 ? 'settled' : 'waiting',
    message: '',
    help: '',
  };
}
