import { isCutOff, losesReach } from '../../lib/cluster/cut-off.ts';
import { isAbsent, isSilent, nodeName } from '../../lib/cluster/nodes.ts';
import { hasReached, isTerminal, isWanted, type Node, type Task } from '../../lib/domain/objects.ts';
import { jobOf } from '../../lib/schedules/schedule.ts';
import { mayRestart } from '../../lib/services/restart-rule.ts';
import { isPerNode } from '../../lib/services/service-mode.ts';
import { mayRunTwice } from '../rules/placement/running-twice.ts';
import { isLastOfEarlierRun } from '../rules/versions/earlier-run.ts';
import { differsBeyondConstraints } from '../rules/versions/outdated.ts';
import type { Decide } from '../store/store.ts';
import { isGivenUp, isReplacedEarly, mayHaveStandIn, outlastsNode } from './absent-nodes.ts';
import { createDependencyCheck, type DependencyCheck, withDependents } from './dependents.ts';
import {
  createPass,
  isFull,
  put,
  type ServicePass,
  servicesToCheck,
  toDecision,
  waitsUntil,
} from './pass.ts';
import { isPrepared } from './rollout/succession.ts';
import { createTask, isRunning, markForRemoval, nextHistory, restartDelayMs, shutDown } from './slots.ts';

/** The shortest pause after a stand-in has failed, whatever the restart policy says. */
const MIN_RETRY_MS = 5_000;

/**
 * Starts stand-ins for tasks whose node is absent: at once for web services without data, and for the others when the
 * node is given up. A stand-in is removed when the node returns. It takes over the slot once it has started and the node
 * is given up, so a task is never stopped for a replacement that can run nowhere.
 */
export const decideStandIns: Decide = (view, context, focus) => {
  const pass = createPass();
  const dependencies = createDependencyCheck(view);
  const hasAbsentNode = [...view.nodes.values()].some(isAbsent);
  for (const serviceId of servicesToCheck(pass, view, withDependents(view, focus))) {
    const service = view.services.get(serviceId);
    if (service === undefined || isPerNode(service.spec.mode)) continue;
    const scope = { pass, view, context, service, dependencies };
    const standIns = new Map<string, Task[]>();
    for (const task of view.tasksOfService(serviceId)) {
      if (task.standsInFor !== undefined && task.desiredState !== 'REMOVE')
        standIns.set(task.standsInFor, [...(standIns.get(task.standsInFor) ?? []), task]);
      else if (hasAbsentNode && task.standsInFor === undefined && isOnAbsentNode(scope, task))
        standIns.set(task.id, standIns.get(task.id) ?? []);
    }
    for (const [originalId, tasks] of standIns) {
      if (!isFull(pass)) settleStandIns(scope, view.tasks.get(originalId), tasks);
    }
  }
  return dependencies.isWaiting() ? { ...toDecision(pass), waitsFor: 'anything' } : toDecision(pass);
};

interface StandInPass extends ServicePass {
  readonly dependencies: DependencyCheck;
}

function isOnAbsentNode({ view }: ServicePass, task: Task): boolean {
  const node = view.nodes.get(task.nodeId);
  return node !== undefined && isAbsent(node) && isWanted(task);
}

function settleStandIns(scope: StandInPass, original: Task | undefined, standIns: readonly Task[]): void {
  const kept = original === undefined ? [] : keptStandIns(scope, original, standIns);
  for (const task of standIns) if (!kept.includes(task)) put(scope.pass, markForRemoval(task));
}

/** Continues or creates the stand-in of a task, and returns those of `standIns` that stay. */
function keptStandIns(scope: StandInPass, original: Task, standIns: readonly Task[]): readonly Task[] {
  const { pass, view } = scope;
  const current = standIns.find((task) => isWanted(task) && isOnUsableNode(scope, task));
  if (current !== undefined && takesOver(scope, original, current)) {
    const { standsInFor: _, restarts: _attempts, ...successor } = current;
    put(pass, { ...successor, ...(original.restarts && { restarts: original.restarts }) });
    if (isWanted(original)) put(pass, shutDown(original));
    return [current];
  }
  const node = view.nodes.get(original.nodeId);
  if (node === undefined || original.desiredState !== 'RUNNING' || isTerminal(original.status.state))
    return [];
  if (!needsStandIn(scope, original, node, standIns.length > 0)) {
    // The task is back, but does not serve yet.
    return current !== undefined && isRunning(current) && !isRunning(original) ? [current] : [];
  }
  // A stand-in whose own node is disconnected may serve again in a moment.
  const away = standIns.filter(
    (task) => isRunning(task) && view.nodes.get(task.nodeId)?.status.state === 'disconnected',
  );
  if (current === undefined || isRetryDue(scope, current)) {
    put(pass, createStandIn(scope, original, node, current));
    return away;
  }
  if (
    current.desiredState === 'READY' &&
    isPrepared(current) &&
    scope.dependencies.areMet(scope.service, current)
  )
    put(pass, { ...current, desiredState: 'RUNNING' });
  return [current, ...away];
}

function isOnUsableNode({ view }: ServicePass, { nodeId }: Task): boolean {
  const node = view.nodes.get(nodeId);
  return nodeId === '' || (node !== undefined && !isSilent(node) && node.spec.availability !== 'drain');
}

/** Reports whether the stand-in becomes the task of its slot: it has started, and the original will not serve again. */
function takesOver(scope: ServicePass, original: Task, standIn: Task): boolean {
  const { state } = standIn.status;
  if (!hasReached(state, 'STARTING') || state === 'REJECTED' || original.desiredState === 'REMOVE')
    return false;
  if (isTerminal(original.status.state)) {
    const isDone = original.status.state === 'COMPLETE' && jobOf(scope.service.spec) !== undefined;
    return !isDone && mayRestart(original) && !isTerminal(state);
  }
  // An update has stopped the original, and treats the stand-in in the same way.
  if (!isWanted(original)) return !isTerminal(state);
  const node = scope.view.nodes.get(original.nodeId);
  if (node === undefined) return true;
  if (
    losesReach(scope.view.nodes, original, standIn) &&
    isRunning(original) &&
    mayRunTwice(scope.service, original, node)
  )
    return false;
  return (
    isGivenUp(scope, node, original) && (state === 'RUNNING' || !mayServeMeanwhile(scope, original, node))
  );
}

/**
 * Reports whether the task keeps its clients until its stand-in is healthy, because only its daemon may be away.
 */
function mayServeMeanwhile(scope: ServicePass, task: Task, node: Node): boolean {
  return isRunning(task) && mayRunTwice(scope.service, task, node) && !hasConnectedTask(scope);
}

function needsStandIn(scope: ServicePass, task: Task, node: Node, hasStandIn: boolean): boolean {
  const { view, service } = scope;
  if (!isAbsent(node) || isLastOfEarlierRun(view, service, task)) return false;
  if (isGivenUp(scope, node, task)) return outlastsNode(scope, task, node);
  if (!isReplacedEarly(view, service, task, node)) return false;
  if (hasStandIn) return true;
  if (node.spec.availability === 'drain' || !mayHaveStandIn(view, service, task)) return false;
  // After an election, many nodes may be late. That only matters if nothing else serves.
  return isSilent(node) || !hasConnectedTask(scope);
}

function hasConnectedTask({ view, service }: ServicePass): boolean {
  return view
    .tasksOfService(service.id)
    .some(
      (task) =>
        isRunning(task) &&
        view.nodes.get(task.nodeId)?.status.state === 'ready' &&
        !isCutOff(view.nodes, task),
    );
}

function isRetryDue(scope: ServicePass, standIn: Task): boolean {
  if (!isTerminal(standIn.status.state)) return false;
  const endedAtMs = standIn.statusAppliedAtMs;
  const delayMs = restartDelayMs(standIn, nextHistory(standIn, endedAtMs));
  return !waitsUntil(scope, endedAtMs + Math.max(MIN_RETRY_MS, delayMs));
}

/** The stand-in has the version of the original, because only an update changes versions. */
function createStandIn(
  { context, service }: ServicePass,
  original: Task,
  node: Node,
  failed: Task | undefined,
): Task {
  const keepsSpec = jobOf(service.spec) !== undefined || differsBeyondConstraints(service, original);
  const task = createTask(
    {
      service,
      slot: original.slot,
      nodeId: '',
      desiredState: 'RUNNING',
      message: `created in place of task ${original.id}, whose node ${nodeName(node)} does not answer`,
      restarts: failed && nextHistory(failed, context.nowMs),
      taskVersion: keepsSpec ? original : { spec: service.spec.task, specVersion: original.specVersion },
    },
    context,
  );
  return { ...task, standsInFor: original.id };
}
