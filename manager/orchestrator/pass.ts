import { type ChangeBudget, emptyBudget, isBudgetSpent, putWithin } from '../../lib/cluster/change-budget.ts';
import type { Change, Service, StoreObject } from '../../lib/domain/objects.ts';
import { hasJustReturned } from '../../lib/services/version-history.ts';
import { earlierRunOf } from '../rules/versions/earlier-run.ts';
import { heldServices } from '../rules/volumes/volume-holds.ts';
import { wholeFocus } from '../store/core/draft.ts';
import type { Decision, DecisionContext, Focus, StoreView } from '../store/store.ts';

/** A sliced pass (`Focus.isSliced`) ends after about this many tasks, which takes one or two milliseconds. */
const TASKS_IN_SLICE = 4_000;

/**
 * The decisions of a controller's pass. A pass ends when its changes fill a log entry, and the next pass continues.
 * Related changes, such as stopping a task and creating its replacement, are never split.
 */
export interface Pass {
  readonly budget: ChangeBudget;
  /** The ID of the service or node that is being checked. */
  currentId: string;
  /** Wake-up times by ID of the service or node. */
  readonly wakes: Map<string, number>;
  /** The IDs that are left for the next pass. */
  readonly unfinished: string[];
}

export interface ServicePass {
  readonly pass: Pass;
  readonly view: StoreView;
  readonly context: DecisionContext;
  readonly service: Service;
}

export function createPass(): Pass {
  return { budget: emptyBudget(), currentId: '', wakes: new Map(), unfinished: [] };
}

export function put(pass: Pass, object: StoreObject): void {
  putWithin(pass.budget, object);
}

export function addChanges(pass: Pass, changes: readonly Change[]): void {
  for (const change of changes) {
    if (change.kind === 'put') put(pass, change.object);
    else pass.budget.changes.push(change);
  }
}

export function remove(pass: Pass, { kind, id }: Pick<StoreObject, 'kind' | 'id'>): void {
  pass.budget.changes.push({ kind: 'remove', objectKind: kind, id });
}

/** Requests another pass at `atMs`; the earliest time counts. */
export function wakeAt(pass: Pass, atMs: number): void {
  const current = pass.wakes.get(pass.currentId);
  if (current === undefined || atMs < current) pass.wakes.set(pass.currentId, atMs);
}

/** Reports whether `atMs` is still in the future. If so, requests another pass at that time. */
export function waitsUntil({ pass, context }: Pick<ServicePass, 'pass' | 'context'>, atMs: number): boolean {
  if (context.nowMs >= atMs) return false;
  wakeAt(pass, atMs);
  return true;
}

/** Reports whether the rest must wait for the next pass. */
export function isFull(pass: Pass): boolean {
  return isBudgetSpent(pass.budget);
}

/**
 * Yields the IDs of the services to check. Callers must not leave the loop early: the generator must run to its end to
 * record the services that do not fit into this pass.
 */
export function servicesToCheck(pass: Pass, view: StoreView, focus: Focus | undefined): Iterable<string> {
  return withoutHeld(view, allServicesToCheck(pass, view, focus));
}

/** Like {@link servicesToCheck}, including those that are held. */
export function allServicesToCheck(pass: Pass, view: StoreView, focus: Focus | undefined): Iterable<string> {
  const { services, isSliced } = focus ?? wholeFocus(view);
  return inSlices(pass, services, isSliced, (id) => view.tasksOfService(id).length);
}

/**
 * Leaves out services whose volume is held for a backup or restore: they have no tasks until the hold ends. Also those
 * that have yet to get the result of their run, which would be repeated, and those that wait for an earlier run.
 */
function* withoutHeld(view: StoreView, ids: Iterable<string>): Generator<string, void> {
  const isHeld = heldServices(view);
  for (const id of ids) {
    const service = view.services.get(id);
    if (service === undefined) yield id;
    else if (!isHeld(service) && !hasJustReturned(service) && earlierRunOf(view, service).length === 0)
      yield id;
  }
}

/** Like {@link servicesToCheck}, but only yields existing services. */
export function* existingServices(
  pass: Pass,
  view: StoreView,
  focus: Focus | undefined,
): Generator<Service, void> {
  for (const id of servicesToCheck(pass, view, focus)) {
    const service = view.services.get(id);
    if (service !== undefined) yield service;
  }
}

/** Like {@link servicesToCheck}, for nodes. */
export function nodesToCheck(pass: Pass, view: StoreView, focus: Focus | undefined): Iterable<string> {
  const { nodes, isSliced } = focus ?? wholeFocus(view);
  return inSlices(pass, nodes, isSliced, (id) => view.tasksOfNode(id).length);
}

function* inSlices(
  pass: Pass,
  ids: Iterable<string>,
  isSliced: boolean,
  countTasks: (id: string) => number,
): Generator<string, void> {
  let taskCount = 0;
  for (const id of ids) {
    if (isFull(pass) || (isSliced && taskCount >= TASKS_IN_SLICE)) {
      pass.unfinished.push(id);
      continue;
    }
    if (isSliced) taskCount += 1 + countTasks(id);
    pass.currentId = id;
    yield id;
    if (isFull(pass)) pass.unfinished.push(id);
  }
}

export function toDecision({ budget: { changes }, wakes, unfinished }: Pass): Decision {
  if (wakes.size === 0) return { changes, unfinished };
  let wakeAtMs = Number.POSITIVE_INFINITY;
  for (const atMs of wakes.values()) wakeAtMs = Math.min(wakeAtMs, atMs);
  return { changes, unfinished, wakes, wakeAtMs };
}
