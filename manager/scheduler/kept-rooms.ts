// A slot keeps the resources of its ended task for the next one, so that waiting tasks cannot take them in between.

import { isTerminal, isWanted, type Task } from '../../lib/domain/objects.ts';
import { copiesOf } from '../../lib/services/replicated-volumes.ts';
import { mayRestart } from '../../lib/services/restart-rule.ts';
import type { SiblingsOf } from '../../lib/services/sibling-tasks.ts';
import { awaitsAdmission } from '../rules/limits/limited-stacks.ts';
import { heldServices } from '../rules/volumes/volume-holds.ts';
import { createTaskLookup } from '../rules/volumes/volume-users.ts';
import { hostPortKeys, usesResources } from '../store/core/node-use.ts';
import type { StoreView } from '../store/store.ts';
import { demandOf, nodeCheckFor } from './filter.ts';
import { chooseGeneric } from './generic-resources.ts';
import { type NodeRow, occupy, vacate } from './node-row.ts';
import { countTasksOf, type NodeRows } from './node-rows.ts';
import { updateLevel } from './ranking.ts';

/** Returns the newest task that a node has got in the slot of this task; undefined in a new slot. */
export type LastPlaced = (task: Task) => Task | undefined;

export function createLastPlaced(view: StoreView): LastPlaced {
  const services = new Map<string, ReadonlyMap<number | string, Task>>();
  const slotOf = ({ slot, nodeId }: Task) => slot || nodeId;
  const wasPlaced = (task: Task) =>
    task.nodeId !== '' && (usesResources(task) || isTerminal(task.status.state));
  return (task) => {
    const { serviceId } = task;
    const slots =
      services.get(serviceId) ??
      new Map(
        view
          .tasksOfService(serviceId)
          .filter(wasPlaced)
          .map((one) => [slotOf(one), one]),
      );
    services.set(serviceId, slots);
    return slots.get(slotOf(task));
  };
}

export interface KeptRooms {
  hasRoom(task: Task): boolean;
  /** Frees the rooms of these tasks, which are about to be placed. */
  release(tasks: readonly Task[]): void;
}

interface RoomContext {
  readonly view: StoreView;
  readonly rows: NodeRows;
  readonly siblingsOf: SiblingsOf;
  readonly lastPlaced: LastPlaced;
}

function needsRoom({ spec: { reservations }, ports }: Task): boolean {
  const { nanoCpus = 0, memoryBytes = 0, generic } = reservations;
  return nanoCpus + memoryBytes > 0 || generic !== undefined || hostPortKeys(ports).length > 0;
}

/** Returns the tasks that wait for a node, and for services that a hold has stopped, their last ones. */
function* claimants({ view, lastPlaced }: RoomContext): Generator<Task, void> {
  for (const id of view.pendingTasks.services()) {
    for (const task of view.pendingTasks.of(id))
      if (needsRoom(task) && task.awaitsRoom !== true && !awaitsAdmission(view, task)) yield task;
  }
  if (![...view.volumes.values()].some(({ hold }) => hold !== undefined)) return;
  for (const { id } of [...view.services.values()].filter(heldServices(view))) {
    const tasks = view.tasksOfService(id);
    const filled = new Set(tasks.filter(isWanted).map(lastPlaced));
    yield* tasks.filter(
      (task) => needsRoom(task) && lastPlaced(task) === task && !filled.has(task) && mayRestart(task),
    );
  }
}

/** Returns a task of each slot with a replicated volume, with each node of a copy on which the slot has no task. */
function standbyClaims({ view, rows }: RoomContext) {
  const claims = new Map<string, { readonly task: Task; readonly row: NodeRow; readonly isNext: boolean }>();
  const tasksOf = createTaskLookup(view);
  for (const { id, mirror } of view.volumes.values()) {
    if (mirror === undefined) continue;
    const tasks = tasksOf(id).filter(
      (task) => task.slot > 0 && needsRoom(task) && !isTerminal(task.status.state),
    );
    for (const task of tasks.filter(isWanted)) {
      const ofSlot = tasks.filter(
        ({ serviceId, slot }) => serviceId === task.serviceId && slot === task.slot,
      );
      for (const copy of copiesOf(mirror.plan)) {
        const row = rows.byId.get(copy.nodeId);
        if (row === undefined || ofSlot.some(({ nodeId }) => nodeId === copy.nodeId)) continue;
        claims.set(`${task.serviceId}/${task.slot}/${copy.nodeId}`, {
          task,
          row,
          isNext: copy === mirror.plan.primary,
        });
      }
    }
  }
  return claims.values();
}

/** Takes the kept rooms out of the rows. A room that its next task cannot use is not kept. */
export function keepRooms(context: RoomContext): KeptRooms {
  const { view, rows, siblingsOf, lastPlaced } = context;
  const claims = [...claimants(context)].flatMap((task) => {
    const last = lastPlaced(task);
    const row = rows.byId.get(last?.nodeId ?? '');
    if (last === undefined || row?.isOpen !== true || !isTerminal(last.status.state)) return [];
    return last.desiredState === 'REMOVE' || last.madeRoomFor !== undefined ? [] : { task, last, row };
  });
  const rooms = new Map<string, { readonly row: NodeRow; readonly holder: Task }>();
  let countedId = '';
  // If two slots had the same room, it belongs to the one that had it last.
  claims.sort((left, right) => right.last.statusAppliedAtMs - left.last.statusAppliedAtMs);
  const keep = (task: Task, row: NodeRow, isNext: boolean): void => {
    if (countedId !== task.serviceId) countTasksOf(view, rows, siblingsOf, task.serviceId);
    countedId = task.serviceId;
    const demand = demandOf(task, { view, table: rows, placed: () => [], rows: () => rows.byId.values() });
    if (nodeCheckFor(isNext ? demand : { ...demand, rules: [] })(row) !== undefined) return;
    const assignedGeneric = chooseGeneric(row.freeGeneric, demand.generic);
    // A stopped task has its resources, but does not count as one of the node's tasks.
    const holder: Task = { ...task, desiredState: 'SHUTDOWN', ...(assignedGeneric && { assignedGeneric }) };
    if (!row.isTouched) rows.touched.push(row);
    row.isTouched = true;
    occupy(row, holder);
    updateLevel(rows.levels, row);
    if (isNext) rooms.set(task.id, { row, holder });
  };
  for (const { task, row } of claims) keep(task, row, true);
  for (const { task, row, isNext } of standbyClaims(context))
    if (!isNext || !rooms.has(task.id)) keep(task, row, isNext);
  return {
    hasRoom: ({ id }) => rooms.has(id),
    release(tasks) {
      for (const { id } of rooms.size === 0 ? [] : tasks) {
        const room = rooms.get(id);
        rooms.delete(id);
        if (room === undefined || rows.byId.get(room.row.node.id) !== room.row) continue;
        vacate(room.row, room.holder);
        updateLevel(rows.levels, room.row);
      }
    },
  };
}
