import { nodeName } from '../../../lib/cluster/nodes.ts';
import {
  type DeployCommand,
  type DeployResult,
  hasReached,
  isTerminal,
  isWanted,
  type Service,
  type Task,
  type TaskSpec,
  type UpdateStatus,
} from '../../../lib/domain/objects.ts';
import { createPlacementCheck } from '../../../lib/placement/placement-check.ts';
import { isSameData } from '../../../lib/same-data.ts';
import {
  commandProblem,
  commandSpec,
  DEFAULT_COMMAND_TIMEOUT_MS,
  isCommandJob,
  isHeldBack,
  newDeployment,
} from '../../../lib/services/deploy-commands.ts';
import { isLeftBehind } from '../../../lib/services/service-mode.ts';
import { mainContainerOf, mapContainers } from '../../../lib/services/sidecars.ts';
import { formatDuration } from '../../../lib/text/units.ts';
import { commandTaskOf } from '../../rules/versions/deploy-course.ts';
import { holdsUpDrain } from '../../rules/versions/earlier-run.ts';
import { createOutdatedCheck } from '../../rules/versions/outdated.ts';
import { heldServices } from '../../rules/volumes/volume-holds.ts';
import { volumesOfService } from '../../rules/volumes/volume-places.ts';
import type { Decide, StoreView } from '../../store/store.ts';
import { mayReportLate } from '../absent-nodes.ts';
import { withDependents } from '../dependents.ts';
import { needsGlobalTask } from '../global.ts';
import { isOverdue } from '../leaving.ts';
import {
  createPass,
  type Pass,
  put,
  remove,
  type ServicePass,
  servicesToCheck,
  toDecision,
  wakeAt,
} from '../pass.ts';
import { createdAtMsOf, isRunning } from '../slots.ts';
import { isPaused, isUpdating } from './update-progress.ts';

/** The time limit for the start of a command, unless the update policy sets another one. */
const DEFAULT_START_TIMEOUT_MS = 10 * 60_000;

/**
 * Runs the pre-deploy and post-deploy commands of services. The commands run as a separate job with the new image, so a
 * new leader can continue them. Until the pre-deploy command has succeeded, other controllers start no task with the
 * new version.
 */
export const decideDeployCommands: Decide = (view, context, focus) => {
  const pass = createPass();
  const isHeld = heldServices(view);
  const advanced = new Set<string>();
  for (const id of servicesToCheck(pass, view, withDependents(view, focus))) {
    const found = view.services.get(id);
    if (found === undefined) removeJobsOf(pass, view, id);
    if (found?.deployment === undefined) continue;
    // The job of a command is a service too. When the job changes, advance the deployment of the service that owns it.
    const isJob = isCommandJob(found);
    const service = isJob ? view.services.get(found.deployment.ownerId ?? '') : found;
    if (isJob && service?.deployment?.jobId !== id) remove(pass, found);
    if (service?.deployment === undefined || advanced.has(service.id) || isHeld(service)) continue;
    advanced.add(service.id);
    advance({ pass, view, context, service });
  }
  return toDecision(pass);
};

function removeJobsOf(pass: Pass, { services }: StoreView, ownerId: string): void {
  for (const service of services.values()) {
    if (service.deployment?.ownerId === ownerId) remove(pass, service);
  }
}

function advance(scope: ServicePass): void {
  const { pass, view, service } = scope;
  const { deployment, ...others } = service;
  if (deployment === undefined || service.turn !== undefined) return;
  const { deployCommands } = service.spec;
  const job = view.services.get(deployment.jobId ?? '');
  const { phase } = deployment;
  if (phase === 'before' && deployCommands?.before === undefined) {
    if (waitsForEarlierCommand(scope, job, {})) return;
    if (job !== undefined) stopJob(scope, job);
    const next = newDeployment(deployCommands)?.phase ?? 'done';
    put(pass, withoutStatus({ ...service, deployment: { ...deployment, phase: next } }));
    return;
  }
  if (deployCommands === undefined) {
    put(pass, isHeldBack(service) ? withoutStatus(others) : others);
    if (job !== undefined) remove(pass, job);
    return;
  }
  if (phase === 'before' && deployCommands.before !== undefined) {
    if (deployment.jobVersion !== undefined) checkCommand(scope, job, deployCommands.before, 'before');
    else if (!waitsForEarlierCommand(scope, job, deployCommands.before))
      startCommand(scope, job, deployCommands.before);
  } else if (phase === 'after' && deployCommands.after !== undefined) {
    checkCommand(scope, job, deployCommands.after, 'after');
  } else if (phase === 'rolling' && deployCommands.after !== undefined) {
    if (isUpdated(scope)) startCommand(scope, job, deployCommands.after);
  } else if (phase !== 'failed') {
    if (phase !== 'done') put(pass, { ...others, deployment: { ...deployment, phase: 'done' } });
    // A rollback may have ended the deployment while the command was running, so stop the command.
    else if (job !== undefined) stopJob(scope, job);
  }
}

/** Lets the running command of an earlier version end, because a migration must not stop halfway. */
function waitsForEarlierCommand(
  scope: ServicePass,
  job: Service | undefined,
  command: Pick<DeployCommand, 'timeoutMs'>,
): boolean {
  const { pass, view, context, service } = scope;
  const isStarted = (task: Task) => isWanted(task) && hasReached(task.status.state, 'STARTING');
  if (job === undefined) return false;
  const isCurrent = view
    .tasksOfService(job.id)
    .some((task) => isStarted(task) && task.specVersion === job.specVersion);
  if (!isCurrent || outcomeOf(scope, job, command) !== undefined) return false;
  const message = 'update in progress: waiting for the command of the previous version';
  if (service.updateStatus?.message !== message) {
    put(pass, { ...service, updateStatus: { state: 'updating', startedAtMs: context.nowMs, message } });
  }
  return true;
}

function withoutStatus({ updateStatus: _, ...service }: Service): Service {
  return service;
}

/** Starts the command as a new version of its job. The new task waits until the job's earlier tasks have stopped. */
function startCommand(
  { pass, context, service }: ServicePass,
  job: Service | undefined,
  { command }: DeployCommand,
) {
  const { nowMs, newId } = context;
  const { result, ...deployment } = service.deployment ?? { phase: 'before' };
  const isBefore = deployment.phase === 'before';
  const { registryLogin, imagePlatforms, unprovenImages } = service;
  const id = job?.id ?? newId();
  const specVersion = (job?.specVersion ?? 0) + 1;
  const newObject = { kind: 'service', id, version: 0, createdAtMs: nowMs, updatedAtMs: nowMs } as const;
  const { unprovenImages: _, ...earlier } = job ?? { ...newObject, unprovenImages };
  put(pass, {
    ...earlier,
    spec: commandSpec(service.spec, command),
    specVersion,
    deployment: { phase: 'job', ownerId: service.id },
    ...(registryLogin === undefined ? {} : { registryLogin }),
    ...(unprovenImages && { unprovenImages }),
    ...(imagePlatforms === undefined ? {} : { imagePlatforms }),
  });
  const updateStatus: UpdateStatus = {
    state: 'updating',
    startedAtMs: nowMs,
    message: 'update in progress: the command before the deploy is running',
  };
  put(pass, {
    ...service,
    ...(isBefore ? { updateStatus } : {}),
    deployment: {
      ...deployment,
      phase: isBefore ? 'before' : 'after',
      jobId: id,
      jobVersion: specVersion,
      ...(!isBefore && result?.command === 'before' ? { beforeResult: result } : {}),
    },
  });
}

/** Returns the job's task spec without mounts, unless a task still uses them or a new volume has no node yet. */
function withoutUnusedMounts(view: StoreView, job: Service): TaskSpec {
  const { task } = job.spec;
  if (view.tasksOfService(job.id).some(({ status }) => !isTerminal(status.state))) return task;
  if (volumesOfService(view, job).some(({ nodeId }) => nodeId === '')) return task;
  return mapContainers(task, (container) => ({ ...container, mounts: [] }));
}

/**
 * Scales the job to zero unless its command has succeeded, so that a task lost with its node is not replaced. The job
 * stays for its logs, but without secrets, configs and networks, so that users can remove them.
 */
function stopJob({ pass, view }: ServicePass, job: Service): void {
  const hasSucceeded = view
    .tasksOfService(job.id)
    .some(({ specVersion, status }) => specVersion === job.specVersion && status.state === 'COMPLETE');
  // Drop `previousSpec` too. It exists if a secret or config got a new version while the command ran.
  const { previousSpec: _, ...others } = job;
  const { mode } = job.spec;
  const task = withoutUnusedMounts(view, job);
  const { secrets: _secrets, configs: _configs, ...container } = mainContainerOf(task);
  const spec = {
    ...job.spec,
    mode: hasSucceeded || mode.kind !== 'replicated-job' ? mode : { ...mode, replicas: 0 },
    task: { ...task, container, networks: [] },
  };
  if (!isSameData(spec, job.spec)) put(pass, { ...others, spec });
}

/**
 * Once the command has ended or can no longer succeed, continues the deployment. A failed pre-deploy command pauses the
 * update instead.
 */
function checkCommand(
  scope: ServicePass,
  job: Service | undefined,
  command: DeployCommand,
  kind: DeployResult['command'],
): void {
  const { pass, context, service } = scope;
  const outcome = job === undefined ? { problem: 'its job was removed' } : outcomeOf(scope, job, command);
  if (outcome === undefined || service.deployment === undefined) return;
  if (job !== undefined) stopJob(scope, job);
  const result: DeployResult = {
    command: kind,
    endedAtMs: context.nowMs,
    ...outcome,
    ...commandTaskOf(scope.view, service),
  };
  const { jobVersion: _, ...rest } = service.deployment;
  const problem = commandProblem(result);
  const { updateStatus } = service;
  if (kind === 'after') {
    const message = problem === undefined ? undefined : `update completed; ${problem}`;
    const status =
      updateStatus === undefined || message === undefined
        ? {}
        : { updateStatus: { ...updateStatus, message } };
    put(pass, { ...service, ...status, deployment: { ...rest, phase: 'done', result } });
  } else if (problem === undefined) {
    const phase = newDeployment({ ...service.spec.deployCommands, before: undefined })?.phase ?? 'done';
    put(pass, withoutStatus({ ...service, deployment: { ...rest, phase, result } }));
  } else {
    const startedAtMs = updateStatus?.startedAtMs ?? context.nowMs;
    put(pass, {
      ...service,
      updateStatus: { state: 'paused', startedAtMs, message: `update paused: ${problem}` },
      deployment: { ...rest, phase: 'failed', result },
    });
  }
}

type Outcome = Pick<DeployResult, 'problem' | 'exitCode'>;

/**
 * Returns how the command ended; undefined while it may still succeed. Only the first task counts: an interrupted
 * command is not repeated, because it may have done half of its work.
 */
function outcomeOf(
  scope: ServicePass,
  job: Service,
  { timeoutMs = DEFAULT_COMMAND_TIMEOUT_MS }: Pick<DeployCommand, 'timeoutMs'>,
): Outcome | undefined {
  const { pass, view, service } = scope;
  const { nowMs } = scope.context;
  const task = view.tasksOfService(job.id).find(({ specVersion }) => specVersion === job.specVersion);
  if (task === undefined) return undefined;
  const { state, message, error, container } = task.status;
  if (state === 'COMPLETE') return {};
  const problem = whyInterrupted(scope, task);
  if (problem !== undefined) {
    const exitCode = container?.exitCode;
    if (exitCode === undefined) return { problem: error ?? problem };
    return { problem: `exit code ${exitCode}`, exitCode };
  }
  const isStarted = task.runningSinceMs !== undefined;
  const limitMs = isStarted ? timeoutMs : (service.spec.update.deadlineMs ?? DEFAULT_START_TIMEOUT_MS);
  const untilMs = (task.runningSinceMs ?? createdAtMsOf(task)) + limitMs;
  if (nowMs < untilMs) wakeAt(pass, untilMs);
  else if (mayReportLate(scope, task)) return undefined;
  else if (isStarted) return { problem: `it ran for more than ${formatDuration(limitMs)}` };
  else if (limitMs > 0) return { problem: `it did not start within ${formatDuration(limitMs)}: ${message}` };
  return undefined;
}

function whyInterrupted(scope: ServicePass, task: Task): string | undefined {
  if (isTerminal(task.status.state)) return task.status.message;
  if (!isWanted(task)) return 'its task was stopped';
  if (!hasReached(task.status.state, 'ASSIGNED')) return undefined;
  const node = scope.view.nodes.get(task.nodeId);
  if (node === undefined) return 'its node was removed';
  if (node.status.state === 'down') return `its node ${nodeName(node)} is down`;
  if (holdsUpDrain(scope.view, task) && !isOverdue(scope, task)) return undefined;
  return node.spec.availability === 'drain' ? `its node ${nodeName(node)} is drained` : undefined;
}

/** Reports whether all tasks run the current version, and the update is complete. */
function isUpdated({ view, service }: ServicePass): boolean {
  if (isUpdating(service) || isPaused(service)) return false;
  const placement = createPlacementCheck();
  const isOutdated = createOutdatedCheck(view, service, placement);
  const tasks = view
    .tasksOfService(service.id)
    .filter((task) => isWanted(task) && !isLeftBehind(service, view.nodes.get(task.nodeId)));
  const { mode } = service.spec;
  const nodes = [...view.nodes.values()].filter((node) => needsGlobalTask(service, node, placement));
  const desired = 'replicas' in mode ? mode.replicas : nodes.length;
  return tasks.length >= desired && tasks.every((task) => isRunning(task) && !isOutdated(task));
}
