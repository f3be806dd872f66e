// What can be wrong with a service: its tasks, its last deploy, and its scheduled runs.

import { downSinceMs, isSilent } from '../../../../lib/cluster/nodes.ts';
import {
  isTerminal,
  isWanted,
  type Problem,
  type Service,
  type Task,
} from '../../../../lib/domain/objects.ts';
import { createPlacementCheck } from '../../../../lib/placement/placement-check.ts';
import { runReason } from '../../../../lib/schedules/run-text.ts';
import { lastResult } from '../../../../lib/schedules/runs.ts';
import { DEFAULT_RUN_HISTORY, jobOf, scheduleOf } from '../../../../lib/schedules/schedule.ts';
import { commandProblem } from '../../../../lib/services/deploy-commands.ts';
import { isClearedBy, lastRequested } from '../../../../lib/services/deploy-results.ts';
import { noPlatformReason } from '../../../../lib/services/image-platforms.ts';
import { failedLookup } from '../../../../lib/services/image-tracking.ts';
import { DEFAULT_PAUSE_MS, releaseText } from '../../../../lib/services/release.ts';
import { endedByItself, hasFailed, hasOwnDelay, mayRestart } from '../../../../lib/services/restart-rule.ts';
import { isLeftBehind } from '../../../../lib/services/service-mode.ts';
import { imageProgress, taskReason } from '../../../../lib/services/task-reason.ts';
import { stackOf } from '../../../../lib/text/labels.ts';
import { counted, MINUTE_MS } from '../../../../lib/text/units.ts';
import { isServing } from '../../../dispatcher/core/traffic-shares.ts';
import { isUpdating } from '../../../orchestrator/rollout/update-progress.ts';
import { volumesOfService, whyLost } from '../../../rules/volumes/volume-places.ts';
import type { StoreView } from '../../../store/store.ts';
import { crashLoop, latest, slotOf } from './crash-loops.ts';
import { causedByDisk } from './disk-problems.ts';

/** A problem, with the times between which it is on the list if nothing changes. */
export interface Condition extends Problem {
  /** Absent = at once. */
  readonly dueAtMs?: number;
  /** Absent = until something changes. */
  readonly untilMs?: number;
}

const NO_TASKS_MS = MINUTE_MS;
const TOO_FEW_TASKS_MS = 5 * MINUTE_MS;
/** How long a backup or restore may keep a service stopped. */
const HOLD_MS = 60 * MINUTE_MS;
/** A person who has just deployed needs no message that the new version waits. */
const PROMOTION_MS = MINUTE_MS;
const STUCK_RELEASE_MS = 15 * MINUTE_MS;
/** The time in which a repository takes over the failure of an update that it began. */
export const REPOSITORY_MS = MINUTE_MS;
/** A schedule is overdue after this many runs in a row were skipped because an earlier one had not ended. */
const OVERLAPS = 3;
/** Several lookups, so that a short outage of a registry wakes nobody. */
const LOOKUP_MS = 30 * MINUTE_MS;

export function aboutService(service: Service, topic: string) {
  const { id, spec } = service;
  return {
    key: `${topic}/${id}`,
    object: `service/${spec.name}`,
    stack: stackOf(service) ?? '',
    serviceId: id,
  };
}

/** Returns the key of a lost node or volume that would explain missing tasks. */
function lossBehind(view: StoreView, service: Service, tasks: readonly Task[]): string | undefined {
  const volumes = volumesOfService(view, service);
  const lost = volumes.find((volume) => whyLost(view, volume) !== undefined);
  if (lost !== undefined) return `volume/${lost.id}`;
  const nodeId = [...volumes, ...tasks]
    .map((user) => user.nodeId)
    .find((id) => isSilent(view.nodes.get(id) ?? { status: { state: 'ready', message: '', address: '' } }));
  if (nodeId !== undefined) return `node/${nodeId}`;
  const waiting = [...volumes, ...tasks.filter(({ status }) => status.state !== 'RUNNING')];
  return waiting.map((user) => causedByDisk(view.nodes.get(user.nodeId)).causedBy).find(Boolean);
}

/**
 * Returns the slots that are meant to have no running task now: their program has succeeded, and is not restarted, or
 * only after a delay that the user has chosen.
 */
function restingSlots(service: Service, tasks: readonly Task[]): ReadonlySet<number | string> {
  const ended = Map.groupBy(
    tasks.filter((task) => task.specVersion === service.specVersion && endedByItself(task)),
    slotOf,
  );
  const lastTasks = [...ended.values()].flatMap((ofSlot) => latest(ofSlot) ?? []);
  const isResting = (task: Task) =>
    task.status.state === 'COMPLETE' && (!mayRestart(task) || hasOwnDelay(task));
  const unplaced = new Set(
    tasks.filter((task) => isWanted(task) && task.status.state === 'PENDING').map(slotOf),
  );
  return new Set(
    lastTasks
      .filter(isResting)
      .map(slotOf)
      .filter((slot) => !unplaced.has(slot)),
  );
}

function waitingReason(task: Task): string {
  const isStarting = task.status.health === 'starting' && !isTerminal(task.status.state);
  return (
    taskReason(task) ||
    imageProgress(task) ||
    (isStarting ? 'a new task has not passed its health check yet' : '')
  );
}

/**
 * Returns since when fewer tasks than `desired` have run at the same time, as far back as the kept tasks tell. Where
 * replicas take turns at too few places, none of them waits for long.
 */
function shortSinceMs(service: Service, tasks: readonly Task[], desired: number): number {
  const firstTimes = [...Map.groupBy(tasks, slotOf).values()].map((ofSlot) =>
    Math.min(...ofSlot.map(({ createdAtMs }) => createdAtMs)),
  );
  let sinceMs = firstTimes.reduce((last, atMs) => Math.max(last, atMs), service.updatedAtMs);
  const steps = tasks.flatMap(({ runningSinceMs, status, statusAppliedAtMs }) => {
    if (runningSinceMs === undefined) return [];
    const start = { atMs: runningSinceMs, change: 1 };
    return isTerminal(status.state) ? [start, { atMs: statusAppliedAtMs, change: -1 }] : [start];
  });
  let running = 0;
  for (const { atMs, change } of steps.sort(
    (left, right) => left.atMs - right.atMs || right.change - left.change,
  )) {
    if (running >= desired) sinceMs = Math.max(sinceMs, atMs);
    running += change;
  }
  return running >= desired ? Number.POSITIVE_INFINITY : sinceMs;
}

/**
 * If an update is starting a task for the first time, returns when it stopped the last of the earlier ones. The new
 * task is older than that, because it is prepared while they run.
 */
function takeoverMs(service: Service, tasks: readonly Task[], waiting: readonly Task[]): number | undefined {
  const isFirstTry = ({ specVersion, restarts, nodeId, status }: Task) =>
    specVersion === service.specVersion &&
    restarts === undefined &&
    nodeId !== '' &&
    !isTerminal(status.state);
  if (!isUpdating(service) || !waiting.some(isFirstTry)) return undefined;
  const stopped = tasks.filter(
    (task) => !isWanted(task) && !endedByItself(task) && task.runningSinceMs !== undefined,
  );
  return stopped.reduce((last, { updatedAtMs }) => Math.max(last, updatedAtMs), 0);
}

function missingTasks(view: StoreView, service: Service, tasks: readonly Task[]): Condition | undefined {
  const { mode, name } = service.spec;
  const silentSinceMs = ({ nodeId }: Task) => {
    const node = view.nodes.get(nodeId);
    return node !== undefined && isSilent(node) ? downSinceMs(node) : undefined;
  };
  const isReady = (task: Task) => isServing(task) && silentSinceMs(task) === undefined;
  const wanted = tasks.filter(
    (task) => isWanted(task) && !isLeftBehind(service, view.nodes.get(task.nodeId)),
  );
  const desired = mode.kind === 'replicated' ? mode.replicas : new Set(wanted.map(slotOf)).size;
  const serving = new Set(wanted.filter(isReady).map(slotOf));
  const ready = serving.size;
  if (ready >= desired) return undefined;
  const fine = new Set([...serving, ...restingSlots(service, tasks)]);
  if (fine.size >= desired) return undefined;
  const last = latest(tasks.filter(endedByItself));
  const waiting = wanted.filter((task) => !fine.has(slotOf(task)));
  const sinceOf = (task: Task) =>
    silentSinceMs(task) ?? (isTerminal(task.status.state) ? task.statusAppliedAtMs : task.createdAtMs);
  const waitsSinceMs =
    waiting.length > 0
      ? waiting.reduce((first, task) => Math.min(first, sinceOf(task)), Number.POSITIVE_INFINITY)
      : Math.max(service.updatedAtMs, latest(tasks)?.statusAppliedAtMs ?? 0);
  const causedBy = lossBehind(
    view,
    service,
    tasks.filter(({ status }) => !isTerminal(status.state)),
  );
  const isDown = ready === 0;
  // An update takes one replica after another away on purpose.
  const isSteady = !isDown && fine.size === ready && !isUpdating(service);
  const tookOverAtMs = isDown
    ? takeoverMs(
        service,
        tasks,
        waiting.filter((task) => silentSinceMs(task) === undefined),
      )
    : undefined;
  const sinceMs = isSteady
    ? Math.min(waitsSinceMs, shortSinceMs(service, tasks, desired))
    : Math.max(waitsSinceMs, tookOverAtMs ?? 0);
  // The first start of a service, or of its new version, may have to download a large image or prepare its data.
  const isStarting =
    tookOverAtMs !== undefined || tasks.every(({ runningSinceMs }) => runningSinceMs === undefined);
  return {
    ...aboutService(service, 'tasks'),
    kind: isDown ? 'no-tasks' : 'too-few-tasks',
    severity: isDown ? 'critical' : 'warning',
    summary: `service ${name} has ${isDown ? 'no ready task' : `${ready} of ${desired} ready tasks`}`,
    cause: [...waiting.map(waitingReason), last && taskReason(last)].find(Boolean) ?? '',
    help: `skep service ps --no-trunc ${name}`,
    sinceMs,
    dueAtMs: sinceMs + (isDown && !isStarting ? NO_TASKS_MS : TOO_FEW_TASKS_MS),
    ...(causedBy === undefined ? {} : { causedBy }),
  };
}

function afterHold(view: StoreView, service: Service, missing: Condition): Condition {
  const [hold] = volumesOfService(view, service).flatMap((volume) => volume.hold ?? []);
  if (hold === undefined || missing.kind === 'run-failed') return missing;
  // The volume of one slot does not explain the others.
  if (view.tasksOfService(service.id).some((task) => isWanted(task) && !isServing(task))) return missing;
  return { ...missing, cause: hold.reason, sinceMs: hold.sinceMs, dueAtMs: hold.sinceMs + HOLD_MS };
}

/** A job without a schedule runs once, so nothing repeats it after its last restart. */
function failedJob(service: Service, tasks: readonly Task[]): Condition | undefined {
  const last = latest(
    tasks.filter((task) => task.specVersion === service.specVersion && hasFailed(task) && !mayRestart(task)),
  );
  if (last === undefined) return undefined;
  const { name } = service.spec;
  return {
    ...aboutService(service, 'tasks'),
    ...{
      kind: 'run-failed',
      severity: 'warning',
      summary: `job ${name} has failed`,
      cause: taskReason(last),
    },
    ...{ help: `skep service logs ${name}`, sinceMs: last.statusAppliedAtMs },
  };
}

/** A global service without a suitable node has no task that could show the reason. */
function unplacedService(view: StoreView, service: Service, tasks: readonly Task[]): Condition | undefined {
  const { name, mode, task } = service.spec;
  if (mode.kind !== 'global' || tasks.some(isWanted)) return undefined;
  const placement = createPlacementCheck();
  const broken = [...view.nodes.values()].map((node) => placement(task.placement.constraints, node));
  const ofPlatforms = noPlatformReason(
    service,
    [...view.nodes.values()].filter((_, index) => broken[index] === undefined),
  );
  if (broken.includes(undefined) && ofPlatforms === undefined) return undefined;
  return {
    ...aboutService(service, 'tasks'),
    ...{ kind: 'no-tasks', severity: 'warning', summary: `service ${name} runs on no node` },
    ...{
      cause: ofPlatforms ?? `no node satisfies ${[...new Set(broken)].join(' and ')}`,
      help: `skep service inspect --pretty ${name}`,
    },
    ...{ sinceMs: service.updatedAtMs, dueAtMs: service.updatedAtMs + TOO_FEW_TASKS_MS },
  };
}

type Finding = Pick<Condition, 'kind' | 'summary' | 'cause' | 'help' | 'sinceMs' | 'dueAtMs' | 'occurrence'>;

function failedUpdate({
  spec: { name },
  updateStatus: status,
  release,
  deployment,
}: Service): Finding | undefined {
  const result = deployment?.result;
  if (result?.problem !== undefined) {
    const summary = `a deploy command of service ${name} has failed`;
    const cause = commandProblem(result) ?? '';
    return {
      kind: 'command-failed',
      summary,
      cause,
      help: `skep service ps ${name}`,
      sinceMs: result.endedAtMs,
    };
  }
  if (status === undefined) return undefined;
  const { state, reason, message, startedAtMs: sinceMs } = status;
  const help = `skep service ps --no-trunc ${name}`;
  if (state === 'paused' || state === 'rollback_paused') {
    const summary = `the ${state === 'paused' ? 'update' : 'rollback'} of service ${name} is paused`;
    return { kind: 'update-paused', summary, cause: message, help, sinceMs };
  }
  const isByUser =
    reason === undefined ||
    (release !== undefined &&
      release.sinceMs >= sinceMs &&
      ['aborted', 'replaced'].includes(release.failure?.cause ?? ''));
  if (!state.startsWith('rollback') || isByUser) return undefined;
  const summary = `the new version of service ${name} was withdrawn`;
  return { kind: 'update-withdrawn', summary, cause: reason, help, sinceMs };
}

function deployProblem(view: StoreView, service: Service): Condition | undefined {
  const { spec, release, origin, specVersion } = service;
  const about = { ...aboutService(service, 'deploy'), severity: 'warning' } as const;
  const isManual = release?.policy.promote === 'manual';
  if (release?.state === 'watching') {
    // An automatic release waits for ever for the requests by which it would be judged.
    const waitMs = isManual ? PROMOTION_MS : (release.policy.pauseMs ?? DEFAULT_PAUSE_MS) + STUCK_RELEASE_MS;
    return {
      ...about,
      kind: 'awaits-promotion',
      summary: `the new version of service ${spec.name} waits for a decision`,
      cause: releaseText(service),
      help: `skep service promote ${spec.name}`,
      sinceMs: release.sinceMs,
      dueAtMs: release.sinceMs + waitMs,
      occurrence: `${specVersion}.${release.step}`,
    };
  }
  const failure = failedUpdate(service);
  if (failure === undefined) return undefined;
  const deploy = lastRequested(view.deploysBy.ofService(service.id));
  if (failure.kind === 'update-withdrawn' && isClearedBy(deploy, service)) return undefined;
  const problem = { ...about, ...failure, occurrence: String(specVersion) };
  const repository = origin && [...view.repositories.values()].find((one) => one.spec.name === about.stack);
  if (repository === undefined) return problem;
  return repository.status.state === 'failed'
    ? { ...problem, causedBy: `repository/${repository.spec.name}` }
    : { ...problem, dueAtMs: service.updatedAtMs + REPOSITORY_MS };
}

function runProblem(view: StoreView, service: Service): Condition | undefined {
  const { items = [], suspended = false } = service.runs ?? {};
  const { name } = service.spec;
  const last = lastResult(service);
  if (suspended || last === undefined) return undefined;
  const about = { ...aboutService(service, 'runs'), severity: 'warning' } as const;
  if (last.state === 'failed') {
    const results = items.filter(({ state }) => state === 'failed' || state === 'succeeded');
    const failures = results.slice(results.findLastIndex(({ state }) => state === 'succeeded') + 1);
    // The managers only keep the newest runs.
    const count =
      failures.length === results.length &&
      results.length >= (service.spec.schedule?.history ?? DEFAULT_RUN_HISTORY)
        ? `${failures.length} or more runs`
        : counted(failures.length, 'run');
    return {
      ...about,
      kind: 'run-failed',
      summary: `the last ${failures.length === 1 ? 'run' : count} of service ${name} failed`,
      cause: runReason(last),
      help: `skep service logs ${name}`,
      sinceMs: last.failingSinceMs ?? failures[0]?.endedAtMs ?? last.plannedAtMs,
    };
  }
  const skipped = items.slice(items.findLastIndex(({ state }) => state !== 'skipped') + 1);
  const newest = skipped.at(-1) ?? (last.cause === 'no-node' ? last : undefined);
  if (newest === undefined || (newest.cause === 'overlap' && skipped.length < OVERLAPS)) return undefined;
  const tasks = view.tasksOfService(service.id);
  const waiting = tasks.find((task) => isWanted(task) && task.status.state === 'PENDING');
  // A run that finds no node may need the one on which the earlier runs were.
  const causedBy = lossBehind(
    view,
    service,
    tasks.filter(({ status }) => waiting !== undefined || !isTerminal(status.state)),
  );
  return {
    ...about,
    ...(causedBy === undefined ? {} : { causedBy }),
    kind: 'run-overdue',
    summary: `service ${name} has missed its runs`,
    cause: (waiting && taskReason(waiting)) || runReason(newest),
    help: `skep service runs ${name}`,
    sinceMs: (skipped[0] ?? newest).plannedAtMs,
  };
}

function lookupProblem(service: Service): Condition | undefined {
  const failed = failedLookup(service);
  if (failed === undefined) return undefined;
  const { name } = service.spec;
  const sinceMs = service.lookupsFailingSinceMs ?? failed.lookedAtMs;
  return {
    ...aboutService(service, 'lookup'),
    kind: 'lookup-failed',
    severity: 'warning',
    summary: `service ${name} cannot follow the image ${failed.reference}`,
    cause: failed.error,
    help: `if its login has expired: skep service update --with-registry-auth ${name}`,
    sinceMs,
    dueAtMs: sinceMs + LOOKUP_MS,
  };
}

export function serviceConditions(view: StoreView, service: Service, nowMs: number): readonly Condition[] {
  return [taskConditions(view, service, nowMs), lookupProblem(service) ?? []].flat();
}

/** A slow loop stands for the short gaps between its tasks, but hides no long one. */
function worseOf(
  loop: Condition | undefined,
  missing: Condition | undefined,
  nowMs: number,
): Condition | undefined {
  if (loop?.severity !== 'warning' || missing === undefined) return loop ?? missing;
  const { dueAtMs = nowMs } = missing;
  return dueAtMs <= nowMs ? missing : { ...loop, untilMs: Math.min(dueAtMs, loop.untilMs ?? dueAtMs) };
}

function taskConditions(view: StoreView, service: Service, nowMs: number): readonly Condition[] {
  if (scheduleOf(service.spec) !== undefined) return [runProblem(view, service) ?? []].flat();
  const tasks = view.tasksOfService(service.id);
  const { mode } = service.spec;
  const isStopped = 'replicas' in mode && mode.replicas === 0;
  const loop = isStopped ? undefined : crashLoop(view, service, nowMs);
  const found =
    jobOf(service.spec) === undefined
      ? (missingTasks(view, service, tasks) ?? unplacedService(view, service, tasks))
      : failedJob(service, tasks);
  const missing = found && afterHold(view, service, found);
  const ofTasks = worseOf(loop && { ...aboutService(service, 'tasks'), ...loop }, missing, nowMs);
  const deploy = deployProblem(view, service);
  const isExplained = deploy?.kind === 'update-paused' || service.deployment?.phase === 'failed';
  if (deploy === undefined || ofTasks === undefined || !isExplained)
    return [deploy ?? [], ofTasks ?? []].flat();
  // The tasks of a version that has stopped its update are no news, unless none of them serves.
  const isDown =
    missing?.kind === 'no-tasks' && missing.causedBy === undefined && nowMs >= (ofTasks.dueAtMs ?? nowMs);
  return [
    isDown
      ? { ...deploy, severity: 'critical', summary: `${deploy.summary}, and it has no ready task` }
      : deploy,
    { causedBy: deploy.key, ...ofTasks },
  ];
}
