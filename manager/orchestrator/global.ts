import type { Node, Service } from '../../lib/domain/objects.ts';
import { createPlacementCheck, mayRunOn, type PlacementCheck } from '../../lib/placement/placement-check.ts';
import { jobOf } from '../../lib/schedules/schedule.ts';
import { awaitsRun } from '../../lib/services/dependencies.ts';
import { stopBudget } from '../../lib/services/disruption-budget.ts';
import { platformObstacle } from '../../lib/services/image-platforms.ts';
import { hasEmulated } from '../rules/placement/emulation.ts';
import { createOutdatedCheck } from '../rules/versions/outdated.ts';
import type { Decide } from '../store/store.ts';
import { isGivenUp, outlastsNode } from './absent-nodes.ts';
import { withDependents } from './dependents.ts';
import { isOverdue, reportBudgetWait } from './leaving.ts';
import { createPass, existingServices, isFull, put, type ServicePass, toDecision } from './pass.ts';
import { firstDesiredState } from './promotion.ts';
import { isPaused } from './rollout/update-progress.ts';
import { versionToStart } from './rollout/version-to-start.ts';
import { createTask, groupSlots, type Slot, shutDown, slotPhase } from './slots.ts';
import { stopSurplus } from './surplus.ts';

/** Reports whether a node may keep the tasks of a global service: it exists, is up, not drained, and suitable. */
export function mayKeepGlobalTask(
  service: Service,
  node: Node | undefined,
  placement: PlacementCheck,
): boolean {
  return node?.status.state !== 'down' && mayRunOn(service.spec.task, node, placement);
}

/** Reports whether the node takes new tasks of a global service, whatever their images. A paused node does not. */
export function acceptsGlobalTask(service: Service, node: Node, placement: PlacementCheck): boolean {
  return node.spec.availability === 'active' && mayKeepGlobalTask(service, node, placement);
}

/** Reports whether a global service needs a task on the node, of the version `task`. */
export function needsGlobalTask(
  service: Service,
  node: Node,
  placement: PlacementCheck,
  task = service.spec.task,
): boolean {
  return acceptsGlobalTask(service, node, placement) && platformObstacle(service, node, task) === undefined;
}

/** Reports whether the slot has only tasks that cannot start, because they were created before their platform was known. */
export function isOnWrongPlatform({ view, service }: ServicePass, { key, wanted }: Slot): boolean {
  const node = view.nodes.get(String(key));
  if (node === undefined || wanted.length === 0) return false;
  return wanted.every(
    ({ status, spec }) =>
      status.state !== 'RUNNING' &&
      platformObstacle(service, node, spec) !== undefined &&
      !hasEmulated(view, node, spec),
  );
}

/** Reports whether the slot of a node that is down keeps its tasks for the node's return. */
export function awaitsReturn(scope: ServicePass, { key, wanted }: Slot): boolean {
  const node = scope.view.nodes.get(String(key));
  if (node?.status.state !== 'down') return false;
  return !isGivenUp(scope, node) || wanted.some((task) => outlastsNode(scope, task, node));
}

/** Keeps one task of each global service on every suitable node and stops those on other nodes. */
export const decideGlobal: Decide = (view, context, focus) => {
  const pass = createPass();
  const placement = createPlacementCheck();
  for (const service of existingServices(pass, view, withDependents(view, focus))) {
    if (service.spec.mode.kind !== 'global' || jobOf(service.spec) !== undefined) continue;
    keepOnNodes({ pass, view, context, service }, placement);
  }
  return toDecision(pass);
};

function keepOnNodes(scope: ServicePass, placement: PlacementCheck): void {
  const { pass, view, context, service } = scope;
  const tasks = view.tasksOfService(service.id);
  const slots = groupSlots(tasks);
  const isOutdated = createOutdatedCheck(view, service, placement);
  const rules = {
    isOutdated,
    isLeaving: () => false,
    mayStartNewVersion: !isPaused(service),
    awaitsRun: awaitsRun(view, service),
  };
  const keptSlots: Slot[] = [];
  const budget = stopBudget(service, tasks, view.nodes);
  for (const slot of slots.values()) {
    if (isFull(pass)) return;
    const node = view.nodes.get(String(slot.key));
    const isSuitable = mayKeepGlobalTask(service, node, placement) && !isOnWrongPlatform(scope, slot);
    if (awaitsReturn(scope, slot) || isSuitable) {
      keptSlots.push(slot);
      continue;
    }
    const isDrained = node?.spec.availability === 'drain';
    for (const task of slot.wanted) {
      if (!isDrained || isOverdue(scope, task) || budget.take(task)) put(pass, shutDown(task));
      else reportBudgetWait(pass, service, task);
    }
  }
  stopSurplus({ pass, view, service, budget }, keptSlots, rules);
  const taskVersion = versionToStart(view, service);
  if (taskVersion === undefined) return;
  for (const node of view.nodes.values()) {
    if (isFull(pass)) return;
    const slot = slots.get(node.id);
    const isTaken = slot !== undefined && slotPhase(slot) !== 'vacant';
    if (isTaken || !needsGlobalTask(service, node, placement, taskVersion.spec)) continue;
    const desiredState = firstDesiredState(view, slot?.all ?? []);
    const message = 'created';
    put(pass, createTask({ service, slot: 0, nodeId: node.id, desiredState, message, taskVersion }, context));
  }
}
