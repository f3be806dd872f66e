import { isWanted, type Service, type Task } from '../../../lib/domain/objects.ts';
import { activeJobVersions } from '../../../lib/schedules/runs.ts';
import { isReleasing } from '../../../lib/services/release.ts';
import { isJob } from '../../../lib/services/service-mode.ts';
import { needsGlobalTask } from '../../../manager/orchestrator/global.ts';
import { isUpdating } from '../../../manager/orchestrator/rollout/update-progress.ts';
import { groupSlots, isRunning, type Slot } from '../../../manager/orchestrator/slots.ts';
import { createPlacementCheck } from '../../../manager/rules/placement/placement-check.ts';
import type { StoreView } from '../../../manager/store/store.ts';
import type { AgentMachine } from '../cluster/agent.ts';
import type { ManagerMachine, RunningManager } from '../cluster/manager.ts';
import { hasValidReason } from './waiting-reasons.ts';

/** Describes the first thing that a cluster still has to do after the faults. Undefined if nothing is left. */
export function findUnfinished(
  machines: readonly ManagerMachine[],
  agents: readonly AgentMachine[],
): string | undefined {
  const present = machines.filter(({ isRetired }) => !isRetired);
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
  for (const service of view.services.values()) {
    const unfinished = unfinishedService(view, service);
    if (unfinished !== undefined) return unfinished;
  }
  // Comes last, because serializing every state is much slower than the other checks.
  return wrongContainer(view, agents) ?? findDifference(present, leader);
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
  if (isUpdating(service) || isReleasing(service))
    return `${name} is ${state}: ${service.updateStatus?.message}`;
  if (service.spec.schedule !== undefined) return unfinishedSchedule(view, service);
  const slots = [...groupSlots(view.tasksOfService(service.id)).values()];
  const isDone = ({ tasks, wanted }: Slot): boolean =>
    isJob(mode) &&
    wanted.length === 0 &&
    tasks.some(
      ({ status, specVersion }) => status.state === 'COMPLETE' && specVersion === service.specVersion,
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
    wanted.map(({ status }) => `${status.state} ${status.message}`),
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

/** Returns whether a task is running, or waits for a valid reason. Tasks of jobs must complete instead. */
function isSettled(view: StoreView, service: Service, task: Task): boolean {
  return (!isJob(service.spec.mode) && isRunning(task)) || hasValidReason(view, service, task);
}

function countNodes(view: StoreView, service: Service): number {
  const placement = createPlacementCheck();
  return [...view.nodes.values()].filter((node) => needsGlobalTask(service, node, placement)).length;
}

/** Checks that the running containers are exactly those of the running tasks on each node. */
function wrongContainer(view: StoreView, agents: readonly AgentMachine[]): string | undefined {
  for (const { name, records } of agents) {
    for (const { task, container } of records.values()) {
      if (container === undefined || container.exit !== null) continue;
      const stored = view.tasks.get(task.id);
      if (stored === undefined || !isRunning(stored)) return `${name} still runs task ${task.id}`;
    }
  }
  for (const task of view.tasks.values()) {
    if (!isRunning(task)) continue;
    const container = agents.find(({ name }) => name === task.nodeId)?.records.get(task.id)?.container;
    if (container === undefined || container.exit !== null)
      return `${task.nodeId} does not run task ${task.id}`;
  }
  return undefined;
}
