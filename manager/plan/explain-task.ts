import { nodeName } from '../../lib/cluster/nodes.ts';
import { hasReached, isTerminal, isWanted, type Task } from '../../lib/domain/objects.ts';
import { slotKeyOf, taskName } from '../../lib/identifiers.ts';
import { waitsForPredecessor } from '../../lib/services/sibling-tasks.ts';
import { findOneNamed } from '../../lib/text/same-name.ts';
import { formatDuration } from '../../lib/text/units.ts';
import type { TaskExplanation } from '../../proto/messages.ts';
import { stoppingTasks } from '../orchestrator/promotion.ts';
import { findTask } from '../rules/find.ts';
import { awaitsAdmission } from '../rules/limits/limited-stacks.ts';
import { explainPlacement, type PlacementExplanation } from '../scheduler/explanation.ts';
import type { StoreView } from '../store/store.ts';

const NO_PLACEMENT: PlacementExplanation = { nodes: 0, fitting: 0, filters: [], reason: '' };

/** Returns the newest task of a slot (`web.3`, or `web.NODE` for a global service), preferring wanted ones. */
export function findTaskOfSlot(view: StoreView, reference: string): Task {
  const [name = '', slotOrNode] = reference.split(/\.(.*)/, 2);
  const service = findOneNamed(view.services.values(), ({ spec }) => spec.name, name);
  if (service === undefined || slotOrNode === undefined) return findTask(view, reference);
  const tasks = view.tasksOfService(service.id).filter(({ slot, nodeId }) => {
    if (slot > 0) return String(slot) === slotOrNode;
    return nodeId === slotOrNode || view.nodes.get(nodeId)?.description?.hostname === slotOrNode;
  });
  return tasks.findLast(isWanted) ?? tasks.at(-1) ?? findTask(view, reference);
}

/** Explains why a task is waiting or on its node, using the reasons of the orchestrator, allocator and scheduler. */
export function explainTask(view: StoreView, task: Task, nowMs: number): TaskExplanation {
  const { id, nodeId, status } = task;
  const hasEnded = isTerminal(status.state) || !isWanted(task);
  const placement = hasEnded ? NO_PLACEMENT : explainPlacement(view, task, nowMs);
  const { nodes, fitting, filters } = placement;
  const reasons = hasEnded
    ? [endReason(task)]
    : [...waitReasons(view, task, nowMs), placementReason(view, task, placement)];
  return { id, name: taskName(task), state: status.state, nodeId, reasons, nodes, fitting, filters };
}

function statusText({ status }: Task): string {
  const detail = status.error ?? status.message;
  return detail === '' ? '' : `: ${detail}`;
}

function endReason(task: Task): string {
  const { state } = task.status;
  if (task.madeRoomFor !== undefined) {
    return `stopped to make room for ${task.madeRoomFor}, which has a higher priority`;
  }
  if (isTerminal(state)) return `ended (${state.toLowerCase()})${statusText(task)}`;
  return `stopping${statusText(task)}`;
}

/** Returns why the orchestrator or allocator keeps the task waiting. */
function waitReasons(view: StoreView, task: Task, nowMs: number): readonly string[] {
  const { status, desiredState, startNotBeforeMs = 0 } = task;
  const waits: string[] = [];
  if (status.state === 'NEW') {
    waits.push(
      status.error === undefined
        ? 'waiting for its addresses'
        : `waiting for an address or a port: ${status.error}`,
    );
  }
  const slot = view.tasksOfService(task.serviceId).filter((other) => slotKeyOf(other) === slotKeyOf(task));
  const before = slot.findLast((other) => other.id !== task.id);
  if (!hasReached(status.state, 'ASSIGNED') && before?.madeRoomFor !== undefined) {
    waits.push(`the previous task made room for ${before.madeRoomFor}, which has a higher priority`);
  }
  if (task.awaitsRoom === true) waits.push(status.message);
  if (desiredState !== 'READY') return waits;
  if (startNotBeforeMs > nowMs) {
    const pause = formatDuration(Math.ceil((startNotBeforeMs - nowMs) / 1_000) * 1_000);
    waits.push(`starts in ${pause}, after the restart delay (--restart-delay)`);
  }
  const [stopping] = stoppingTasks(view, slot);
  const current = slot.find((other) => other.id !== task.id && isWanted(other));
  if (stopping !== undefined) waits.push(`starts when ${taskName(stopping)} has stopped`);
  else if (waitsForPredecessor(task) && current !== undefined) {
    waits.push(`replaces ${taskName(current)}, which runs until this task is ready to start`);
  }
  return waits.length > 0 ? waits : [`held back${statusText(task)}`];
}

function placementReason(view: StoreView, task: Task, { fitting, reason }: PlacementExplanation): string {
  if (awaitsAdmission(view, task)) return `held back by the limits of its stack${statusText(task)}`;
  if (!hasReached(task.status.state, 'ASSIGNED')) {
    return fitting === 0 ? `waiting for a node: ${reason}` : `about to be placed on ${reason}`;
  }
  const node = view.nodes.get(task.nodeId);
  const location = `placed on ${node === undefined ? task.nodeId : nodeName(node)}`;
  if (task.slot === 0) return `${location}: its service runs one task on each suitable node`;
  return fitting === 0 ? `${location}, which could not take it again: ${reason}` : `placed on ${reason}`;
}
