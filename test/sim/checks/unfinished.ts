import { isWanted, type Service, type Task } from '../../../lib/domain/objects.ts';
import { createPlacementCheck } from '../../../lib/placement/placement-check.ts';
import { activeJobVersions } from '../../../lib/schedules/runs.ts';
import { isJob, isPerNode, replicasOf } from '../../../lib/services/service-mode.ts';
import { needsGlobalTask } from '../../../manager/orchestrator/global.ts';
import { groupSlots, isRunning, type Slot } from '../../../manager/orchestrator/slots.ts';
import { withWaitingReason } from '../../../manager/rules/services/dependency-rules.ts';
import { isUnderWay, phaseOf } from '../../../manager/rules/versions/phase.ts';
import type { StoreView } from '../../../manager/store/store.ts';
import { presentManagers } from '../cluster/cluster.ts';
import type { ManagerMachine, RunningManager } from '../cluster/manager.ts';
import { WORK } from '../cluster/versions.ts';
import type { World } from '../cluster/world.ts';
import { members } from '../cluster/world.ts';
import { runningContainers } from '../node/machine.ts';
import { isOfCurrentRun } from './dependencies.ts';
import { unfinishedDeploy } from './deploy-check.ts';
import { hasValidReason } from './waiting-reasons.ts';

/** Describes the first thing that a cluster still has to do after the faults. Undefined if nothing is left. */
export function findUnfinished(world: World): string | undefined {
  if (world.inputs.network.cut.size > 0) return 'a gap lasts';
  const present = presentManagers(world);
  const leaders = present.filter(({ running }) => running?.leading !== undefined);
  const leader = leaders[0]?.running;
  if (leader === undefined || leaders.length > 1) return `${leaders.length} managers are leaders`;
  for (const { name, running } of present) {
    if (running === undefined) return `${name} is not running`;
    if (running.store.view().index !== leader.store.view().index) return `${name} is behind`;
  }
  const view = leader.store.view();
  for (const node of view.nodes.values()) {
    if (node.status.state !== 'ready') return `node ${node.id} is ${node.status.state}`;
    if (node.spec.availability !== 'active') return `node ${node.id} is still ${node.spec.availability}`;
  }
  const standIn = [...view.tasks.values()].find(({ standsInFor }) => standsInFor !== undefined);
  if (standIn !== undefined) return `gaps: the stand-in ${standIn.id} is still there`;
  for (const part of world.parts) {
    const unfinished = part.unfinished?.(view);
    if (unfinished !== undefined) return unfinished;
  }
  for (const service of view.services.values()) {
    if (waitsForUser(service) || world.parts.some((part) => part.excuses?.(view, service))) continue;
    const unfinished = crashes(world, view, service)
      ? unfinishedUpdate(service)
      : unfinishedService(view, service);
    if (unfinished !== undefined) return unfinished;
  }
  const cannotRun = (service: Service) =>
    crashes(world, view, service) ||
    world.parts.some((part) => part.excuses?.(view, service)) ||
    (isPerNode(service.spec.mode) && countNodes(view, service) === 0) ||
    view.tasksOfService(service.id).some((task) => isWanted(task) && hasValidReason(view, service, task));
  const open = unfinishedDeploy(view, cannotRun);
  if (open !== undefined) return open;
  // Comes last, because serializing every state is much slower than the other checks.
  return wrongContainer(world, view) ?? findDifference(present, leader);
}

function findDifference(present: readonly ManagerMachine[], leader: RunningManager): string | undefined {
  const state = stateOf(leader);
  const other = present.find(({ running }) => running !== undefined && !stateOf(running).equals(state));
  return other === undefined
    ? undefined
    : `${other.name} has another state than the leader at the same index`;
}

function stateOf({ store }: RunningManager): Buffer {
  return Buffer.concat([...store.snapshot()]);
}

function waitsForUser(service: Service): boolean {
  if (service.turn?.isStopped === true) return true;
  const phase = phaseOf(service);
  const { mode, autoscale } = service.spec;
  if (phase.kind === 'awaiting-trial') return replicasOf(mode) === 0 && autoscale === undefined;
  return (
    phase.kind === 'releasing' &&
    phase.release.state === 'watching' &&
    phase.release.policy.promote === 'manual'
  );
}

/** After a user has continued a paused update, a version that crashes can be in all slots. */
function crashes({ versions }: World, view: StoreView, { id }: Service): boolean {
  return view.tasksOfService(id).some((task) => isWanted(task) && versions.flawOf(task.spec) === 'crashes');
}

function unfinishedUpdate(service: Service): string | undefined {
  const { spec, updateStatus } = service;
  return isUnderWay(service)
    ? `${spec.name} is ${phaseOf(service).kind}: ${updateStatus?.message}`
    : undefined;
}

function unfinishedService(view: StoreView, service: Service): string | undefined {
  const { name, mode, autoscale } = service.spec;
  const replicas = mode.kind === 'replicated' ? mode.replicas : 0;
  if (autoscale !== undefined && (replicas < autoscale.minReplicas || replicas > autoscale.maxReplicas))
    return `${name} has ${replicas} replicas, outside of its limits`;
  const state = service.updateStatus?.state;
  const { phase = 'done' } = service.deployment ?? {};
  // A failed command is only repeated by the next deploy, and the service may have no tasks until then.
  if (phase === 'job' || phase === 'failed') return undefined;
  const isStopped = phase === 'rolling' && state === 'paused';
  if (phase !== 'done' && !isStopped) return `${name} still has to run a command: ${phase}`;
  if (isUnderWay(service)) return unfinishedUpdate(service);
  if (service.spec.schedule !== undefined) return unfinishedSchedule(view, service);
  const slots = [...groupSlots(view.tasksOfService(service.id)).values()];
  const isDone = ({ tasks, wanted }: Slot): boolean =>
    (isJob(mode) || service.spec.task.restart.condition !== 'any') &&
    wanted.length === 0 &&
    tasks.some(
      (task) =>
        (task.status.state === 'COMPLETE' || service.spec.task.restart.condition === 'none') &&
        isOfCurrentRun(service, tasks, task),
    );
  const done = slots.filter(isDone).length;
  const others = slots.filter((slot) => !isDone(slot) && slot.wanted.length > 0);
  const unsettled = others.filter(({ wanted }) => !wanted.some((task) => isSettled(view, service, task)));
  const present = others.length - unsettled.length;
  const missing = ('replicas' in mode ? mode.replicas : countNodes(view, service)) - done;
  // After scaling down, or if its node no longer fits, a job can have more completed tasks than necessary.
  const expected =
    mode.kind === 'replicated-job' ? Math.min(missing, mode.maxConcurrent ?? missing) : missing;
  if (unsettled.length === 0 && (present === expected || (isJob(mode) && missing <= 0))) return undefined;
  const why = unsettled.flatMap(({ wanted }) =>
    wanted
      .map(withWaitingReason(view))
      .map(({ status }) => `${status.state} ${status.error ?? status.message}`),
  );
  return `${name} has ${present} of ${expected} tasks, and ${done} completed (${state}; ${why.join('; ')})`;
}

/** Each run of a service with a schedule has tasks, and each task belongs to a run. */
function unfinishedSchedule(view: StoreView, service: Service): string | undefined {
  const versions = activeJobVersions(service);
  const wanted = view.tasksOfService(service.id).filter(isWanted);
  if (wanted.some(({ specVersion }) => !versions.includes(specVersion)))
    return `${service.spec.name} has a task without a run`;
  const isBusy = (version: number) => wanted.some(({ specVersion }) => specVersion === version);
  return versions.every(isBusy) ? undefined : `${service.spec.name} has a run without tasks`;
}

/** Returns whether a task is running, or waits for a valid reason. Programs that end must complete instead. */
function isSettled(view: StoreView, service: Service, task: Task): boolean {
  return (
    (!isJob(service.spec.mode) && task.spec.container.args[0] !== WORK && isRunning(task)) ||
    hasValidReason(view, service, task)
  );
}

function countNodes(view: StoreView, service: Service): number {
  const placement = createPlacementCheck();
  return [...view.nodes.values()].filter((node) => needsGlobalTask(service, node, placement)).length;
}

/** Checks that the running containers are exactly those of the running tasks on each node. */
function wrongContainer(world: World, view: StoreView): string | undefined {
  // A program that crashes again and again is never at rest.
  const lasts = ({ spec }: Task): boolean => world.versions.flawOf(spec) !== 'crashes';
  for (const { name, nodeId, keeper } of members(world)) {
    for (const { task, state } of runningContainers(keeper)) {
      if (state.paused === true) return `${name} has paused task ${task.id}`;
      const stored = view.tasks.get(task.id);
      if (lasts(task) && (stored === undefined || !isRunning(stored)))
        return `${name} still runs task ${task.id}`;
    }
    for (const { id } of view.tasksOfNode(nodeId).filter(isRunning).filter(lasts)) {
      if (keeper.containers.get(id)?.state.exit !== null) return `${name} does not run task ${id}`;
    }
  }
  return undefined;
}
