import assert from 'node:assert/strict';
import { downSinceMs, isSilent } from '../../../lib/cluster/nodes.ts';
import {
  hasReached,
  isTerminal,
  isWanted,
  type Node,
  type ServiceSpec,
  type Task,
} from '../../../lib/domain/objects.ts';
import { createPlacementCheck } from '../../../lib/placement/placement-check.ts';
import { awaitsCompletion } from '../../../lib/services/dependencies.ts';
import { getsTraffic } from '../../../lib/services/release.ts';
import { mountsOf } from '../../../lib/services/sidecars.ts';
import { runsOnce } from '../../../lib/services/version-history.ts';
import { mayKeepGlobalTask } from '../../../manager/orchestrator/global.ts';
import { isPaced } from '../../../manager/orchestrator/leaving.ts';
import { isRunning } from '../../../manager/orchestrator/slots.ts';
import { volumesOf } from '../cluster/mounts.ts';
import { mayStart } from './dependencies.ts';
import type { Moment, Present } from './present.ts';

/**
 * Checks the cluster after a task was created or changed, and throws if a guarantee is broken. `entryTasks` has all
 * tasks that the same entry creates or changes, by ID. `services` has the services after the entry.
 */
type ChangeRule = (
  moment: Present,
  before: Task | undefined,
  task: Task,
  entryTasks: ReadonlyMap<string, Task>,
  services: Moment['services'],
) => void;

/** Add a rule here for each guarantee about the actions of managers on a task that depends on other tasks. */
export const CHANGE_RULES: readonly ChangeRule[] = [
  checkBudget,
  checkPace,
  checkPriority,
  checkOrder,
  checkAwaitedRun,
  checkRebalancedWriter,
];

/** Returns whether the managers stop a running task. They also stop tasks that ended by themselves. */
function isStopped(before: Task, task: Task): boolean {
  return isRunning(before) && task.desiredState === 'SHUTDOWN' && task.status.state === 'RUNNING';
}

/** Returns whether the service's tasks on the node count as failed. `--on-partition wait` may end before it is down. */
function isLost({ onPartition }: ServiceSpec, node: Node, atMs: number): boolean {
  if (node.status.state === 'down') return true;
  return (
    onPartition?.action === 'wait' && isSilent(node) && atMs >= downSinceMs(node) + (onPartition.waitMs ?? 0)
  );
}

/** The managers only stop tasks if enough others stay ready for the disruption budget of the service. */
function checkBudget(
  { services, nodes, tasksOfService }: Moment,
  before: Task | undefined,
  task: Task,
): void {
  const service = services.get(task.serviceId);
  if (service?.spec.minAvailable === undefined || before === undefined) return;
  // During a release, tasks of a version without traffic do not count.
  if (!isStopped(before, task) || !getsTraffic(service, task)) return;
  const node = nodes.get(task.nodeId);
  if (node === undefined || isLost(service.spec, node, task.updatedAtMs)) return;
  if (task.updatedAtMs >= (node.drainUntilMs ?? Number.POSITIVE_INFINITY)) return;
  // The task of a global service may not stay on this node, and cannot move to another one.
  const isLeft =
    node.spec.availability !== 'drain' && !mayKeepGlobalTask(service, node, createPlacementCheck());
  if (service.spec.mode.kind === 'global' && isLeft) return;
  const tasks = tasksOfService(service.id);
  const places = new Set(tasks.filter(isWanted).map(({ nodeId }) => nodeId));
  if (isWanted(before)) places.add(task.nodeId);
  const open = [...places].filter(
    (id) => nodes.get(id)?.spec.availability !== 'drain' && nodes.get(id)?.status.state !== 'down',
  ).length;
  const { mode, name } = service.spec;
  const minimum = minimumOf(service.spec, 'replicas' in mode ? mode.replicas : open);
  const ready = tasks.filter(
    (one) => isRunning(one) && getsTraffic(service, one) && nodes.get(one.nodeId)?.status.state === 'ready',
  ).length;
  assert.ok(
    ready >= minimum,
    `task ${task.id} of ${name} is stopped, which leaves ${ready} ready of at least ${minimum}: ${task.status.message}`,
  );
}

/** Updates, drains and rebalancing together never leave more slots without a running task than allowed. */
function checkPace(
  { services, nodes, volumes, tasksOfService }: Moment,
  before: Task | undefined,
  task: Task,
): void {
  const service = services.get(task.serviceId);
  if (before === undefined || service?.spec.mode.kind !== 'replicated' || !isPaced(service)) return;
  if (!isStopped(before, task) || task.madeRoomFor !== undefined) return;
  // The last copy of a move needs all tasks of the volume to stop.
  if (volumesOf(task.spec, task.slot).some((name) => volumes.get(name)?.move !== undefined)) return;
  const node = nodes.get(task.nodeId);
  if (node === undefined || isLost(service.spec, node, task.updatedAtMs)) return;
  if (task.updatedAtMs >= (node.drainUntilMs ?? Number.POSITIVE_INFINITY)) return;
  const tasks = tasksOfService(service.id);
  const serving = new Set(tasks.filter(isRunning).map(({ slot }) => slot));
  const isInGap = ({ inPlace, slot }: Task): boolean => inPlace === true && !serving.has(slot);
  const coming = tasks.filter((one) => isInGap(one) && isWanted(one) && one.runningSinceMs === undefined);
  const gaps = new Set(
    coming
      .filter(({ status }) => hasReached(status.state, 'ASSIGNED') && !isTerminal(status.state))
      .map(({ slot }) => slot),
  );
  const { parallelism } = service.spec.update;
  if (!gaps.has(task.slot)) return;
  assert.ok(
    gaps.size <= parallelism,
    `${gaps.size} slots of ${service.spec.name} change at a time, but only ${parallelism} may: ${task.status.message}`,
  );
}

/** A drain without a deadline does not begin a run again that others await. */
function checkAwaitedRun(
  { services, nodes, tasksOfService }: Moment,
  before: Task | undefined,
  task: Task,
): void {
  const service = services.get(task.serviceId);
  if (before !== undefined || service === undefined || task.slot === 0 || task.standsInFor !== undefined)
    return;
  const { name } = service.spec;
  if (!runsOnce(service.spec) || service.runs !== undefined || volumesOf(task.spec, task.slot).length > 0)
    return;
  if (![...services.values()].some(({ spec }) => awaitsCompletion(spec, name))) return;
  for (const run of tasksOfService(service.id).filter(isRunning)) {
    const node = nodes.get(run.nodeId);
    if (node?.spec.availability !== 'drain' || isSilent(node) || node.drainUntilMs !== undefined) continue;
    assert.ok(
      run.slot !== task.slot || run.specVersion !== task.specVersion,
      `task ${task.id} repeats the run ${run.id} of ${name}, whose node is drained`,
    );
  }
}

/** Rebalancing starts no task beside one that writes to a path of their slot, which both nodes may reach. */
function checkRebalancedWriter(
  { tasks }: Moment,
  before: Task | undefined,
  task: Task,
  _entryTasks: ReadonlyMap<string, Task>,
  services: Moment['services'],
): void {
  const rebalancing = services.get(task.serviceId)?.rebalancing;
  if (before !== undefined || task.desiredState !== 'RUNNING' || rebalancing?.state !== 'moving') return;
  for (const old of rebalancing.taskIds.flatMap((id) => tasks.get(id) ?? [])) {
    const writes = mountsOf(old.spec).some(
      (mount) => mount.kind === 'bind' && !mount.readOnly && mount.source.includes('{{.Task.Slot}}'),
    );
    assert.ok(
      !writes || old.slot !== task.slot || !isRunning(old),
      `task ${task.id} is a second writer beside ${old.id}, which is rebalanced`,
    );
  }
}

function minimumOf({ minAvailable = '0' }: ServiceSpec, total: number): number {
  const number = Number.parseInt(minAvailable, 10);
  return Math.min(total, minAvailable.endsWith('%') ? Math.ceil((number * total) / 100) : number);
}

/**
 * A task is only stopped for another one with a higher priority. The other task may be new, and the priority of its
 * service may increase later in the same entry.
 */
function checkPriority(
  { services, tasks }: Moment,
  before: Task | undefined,
  task: Task,
  entryTasks: ReadonlyMap<string, Task>,
  servicesAfter: Moment['services'],
): void {
  if (task.madeRoomFor === undefined || before?.madeRoomFor !== undefined) return;
  // A restore brings the ended tasks of jobs from another swarm.
  if (before === undefined && isTerminal(task.status.state)) return;
  const priorityOf = (one: Task | undefined, all = services): number =>
    all.get(one?.serviceId ?? '')?.spec.priority ?? 0;
  const otherId = task.madeRoomFor.split('.').at(-1) ?? '';
  const other = tasks.get(otherId) ?? entryTasks.get(otherId);
  const [low, high] = [priorityOf(task), priorityOf(other)];
  assert.ok(
    other !== undefined && (high > low || priorityOf(other, servicesAfter) > priorityOf(task, servicesAfter)),
    `task ${task.id} (${low}) is stopped for ${task.madeRoomFor} (${high})`,
  );
}

/** A task only starts after the services that its service depends on. */
function checkOrder(
  moment: Present,
  before: Task | undefined,
  task: Task,
  entryTasks: ReadonlyMap<string, Task>,
): void {
  if (task.desiredState !== 'RUNNING' || before?.desiredState === 'RUNNING') return;
  if (hasReached(task.status.state, 'STARTING')) return;
  const service = moment.services.get(task.serviceId);
  if (service?.spec.dependsOn === undefined) return;
  // The decisions of one entry are made together, so a dependency that it stops has not stopped before.
  const tasksOfService = (id: string) =>
    moment
      .tasksOfService(id)
      .map(
        (one): Task =>
          entryTasks.has(one.id) && one.desiredState === 'SHUTDOWN'
            ? { ...one, desiredState: 'RUNNING' }
            : one,
      );
  const awaiting = moment.runs.awaitedBy(moment, service, task);
  assert.ok(
    mayStart(moment, awaiting) || mayStart({ ...moment, tasksOfService }, awaiting),
    `task ${task.id} of ${service.spec.name} starts before its dependencies`,
  );
}
