import { type ChangeBudget, emptyBudget, isBudgetSpent, putWithin } from '../../lib/cluster/change-budget.ts';
import { nodeName } from '../../lib/cluster/nodes.ts';
import type { Node, Task, TaskSpec, TaskStatus } from '../../lib/domain/objects.ts';
import { taskName } from '../../lib/identifiers.ts';
import { affinitiesOf } from '../../lib/placement/placement.ts';
import { isSameData } from '../../lib/same-data.ts';
import {
  createSiblingsOf,
  HELP_FOR_START_FIRST,
  isBlockedByStartFirst,
  type SiblingsOf,
} from '../../lib/services/sibling-tasks.ts';
import { taskVolumes } from '../../lib/services/task-volumes.ts';
import { namedMounts } from '../../lib/services/volume-mounts.ts';
import { awaitsAdmission } from '../rules/limits/limited-stacks.ts';
import { foreignVolumeDelay } from '../rules/owners/foreign-volumes.ts';
import { volumeDelay } from '../rules/volumes/mount-rules.ts';
import { createTaskLookup, type TaskLookup } from '../rules/volumes/volume-users.ts';
import { hostPortKeys } from '../store/core/node-use.ts';
import type { Decide, Decision, DecisionContext, Focus, StoreView } from '../store/store.ts';
import { type Candidates, createCandidates, createCandidatesWithRules } from './candidates.ts';
import { createDecidedTasks, type DecidedTasks } from './decided.ts';
import { countRefusals, type Demand, demandOf, explain, type NodeCheck, nodeCheckFor } from './filter.ts';
import { chooseGeneric } from './generic-resources.ts';
import { createLastPlaced, type KeptRooms, keepRooms, type LastPlaced } from './kept-rooms.ts';
import { type NodeRow, occupy } from './node-row.ts';
import {
  countTasksOf,
  isCounted,
  type NodeRows,
  rowWithTasks,
  setRow,
  withNodeRows,
  withRecomputedRows,
  withRequestedGeneric,
} from './node-rows.ts';
import type { PlacementRule } from './placement-rules.ts';
import {
  createPreemptionSearch,
  type PreemptionContext,
  type PreemptionSearch,
  planPreemption,
} from './preemption.ts';
import { nodesWithFailures, updateLevel } from './ranking.ts';
import {
  hasLowerPriority,
  isOn,
  occupyReplacing,
  rowWithoutReplaced,
  withoutTasks,
} from './replacement-rows.ts';

export interface SchedulingPass {
  readonly view: StoreView;
  readonly context: DecisionContext;
  readonly rows: NodeRows;
  readonly siblingsOf: SiblingsOf;
  readonly lastPlaced: LastPlaced;
  readonly tasksOf: TaskLookup;
  readonly rooms: KeptRooms;
  readonly budget: ChangeBudget;
  readonly decided: DecidedTasks;
  /** The status of all tasks placed in this pass. */
  readonly assigned: TaskStatus;
  /** A cache of groups by `groupKey`. It mainly helps global services, whose tasks are scheduled one by one. */
  readonly groups: Map<string, Group>;
  /** The different specifications of the service that is being scheduled. */
  readonly specs: TaskSpec[];
  /** The rules of all groups of the service that is being scheduled. */
  readonly rules: PlacementRule[];
  /** What the unplaced tasks wait for. */
  waitsFor: Decision['waitsFor'];
}

/** The requirements of tasks that are placed together, and the resulting node check. */
export interface Group {
  readonly demand: Demand;
  readonly refusalOf: NodeCheck;
}

function groupOf(pass: SchedulingPass, task: Task): Group {
  const key = groupKey(pass, task);
  const cached = pass.groups.get(key);
  if (cached !== undefined) return cached;
  const { view, rows: table, budget, rules, tasksOf, lastPlaced } = pass;
  const placed = (): readonly Task[] =>
    budget.changes.flatMap((change) =>
      change.kind === 'put' && change.object.kind === 'task' ? change.object : [],
    );
  // The tasks that stand-ins replace must not keep them out of a zone.
  const rows = (): Iterable<NodeRow> =>
    task.standsInFor === undefined
      ? table.byId.values()
      : [...table.byId.values()].filter(({ node }) => node.status.state !== 'down');
  const failingNodes = () => nodesWithFailures(view, task.serviceId, pass.context.nowMs);
  const demand = demandOf(task, { view, table, placed, rows, tasksOf, lastPlaced, failingNodes });
  rules.push(...demand.rules);
  const group = { demand, refusalOf: nodeCheckFor(demand) };
  pass.groups.set(key, group);
  return group;
}

/** Records that the pass changes this row, which the next pass must compute again. Call before counting a task. */
function touch({ rows }: SchedulingPass, row: NodeRow): void {
  if (!row.isTouched) rows.touched.push(row);
  row.isTouched = true;
  if (row.taskCountOfService === 0) rows.counted.push(row);
}

function assign(
  pass: SchedulingPass,
  { demand }: Group,
  task: Task,
  row: NodeRow,
  siblings: readonly Task[],
): void {
  const placed = {
    ...task,
    nodeId: row.node.id,
    status: pass.assigned,
    statusAppliedAtMs: pass.context.nowMs,
  };
  const generic = chooseGeneric(rowWithoutReplaced(row, task, siblings).freeGeneric, demand.generic);
  const assigned = generic === undefined ? placed : { ...placed, assignedGeneric: generic };
  touch(pass, row);
  occupyReplacing(row, assigned, siblings);
  for (const rule of pass.rules) rule.note(row);
  putWithin(pass.budget, assigned);
}

/** Records why a task is waiting if that changed, with a hint when the running task that it replaces blocks it. */
function keepWaiting(pass: SchedulingPass, task: Task, problem: string): void {
  const { affinity, antiAffinity } = task.spec.placement;
  // With affinities or priorities, a change to any other service may unblock the task.
  const { antiAffine, priorities } = pass.rows.services;
  const dependsOnOtherServices =
    affinity !== undefined || antiAffinity !== undefined || antiAffine.size + priorities.size > 0;
  pass.waitsFor = dependsOnOtherServices ? 'anything' : (pass.waitsFor ?? 'nodes');
  const reason = isBlockedBySibling(pass, task) ? `${problem}; ${HELP_FOR_START_FIRST}` : problem;
  if (task.status.message === reason && task.status.error === reason) return;
  const status: TaskStatus = { ...task.status, message: reason, error: reason };
  putWithin(pass.budget, { ...task, status, statusAppliedAtMs: pass.context.nowMs });
}

function isBlockedBySibling(pass: SchedulingPass, task: Task): boolean {
  return pass.siblingsOf(task).some((sibling) => {
    const row = pass.rows.byId.get(sibling.nodeId);
    if (row === undefined || !isOn(row, sibling) || !isBlockedByStartFirst(task, sibling)) return false;
    return groupOf(pass, task).refusalOf(withoutTasks(row, [sibling])) === undefined;
  });
}

function preemptionWaitMessage(node: Node): string {
  return `waiting for room on ${nodeName(node)}, where other tasks are stopping`;
}

function preemptionContext({ view, siblingsOf, decided, rows }: SchedulingPass): PreemptionContext {
  const { priorities } = rows.services;
  return {
    siblingsOf,
    decided,
    priorityOf: (serviceId) => priorities.get(serviceId) ?? 0,
    affinityChecksOf: ({ spec }) =>
      affinitiesOf(spec.placement)
        .near.filter(({ isSoft }) => !isSoft)
        .map((rule) => ({ serviceId }) => {
          const service = view.services.get(serviceId);
          return service !== undefined && rule.matches(service.spec);
        }),
  };
}

/** Starts a search for preemptions; undefined without tasks of lower priority. */
function startPreemptionSearch(
  pass: SchedulingPass,
  { serviceId }: Task,
  refusalOf: NodeCheck,
  rows: Iterable<NodeRow>,
): PreemptionSearch | undefined {
  const preemption = preemptionContext(pass);
  if (!hasLowerPriority(pass.rows.services, preemption.priorityOf(serviceId))) return undefined;
  const nodes = [...rows].filter(({ isOpen }) => isOpen).map(({ node }) => node);
  return createPreemptionSearch(preemption, nodes, refusalOf);
}

/** Reports whether the task stands in for one whose node is not down yet, which is no reason to stop other tasks. */
function standsInForAWhile({ tasks, nodes }: StoreView, { standsInFor }: Task): boolean {
  const original = tasks.get(standsInFor ?? '');
  return original !== undefined && nodes.get(original.nodeId)?.status.state !== 'down';
}

/** Stops tasks of lower priority and reserves their resources. Returns false when that does not help. */
function preempt(pass: SchedulingPass, task: Task, search: PreemptionSearch | undefined): boolean {
  const plan = standsInForAWhile(pass.view, task) ? undefined : search?.(task);
  const row = plan === undefined ? undefined : pass.rows.byId.get(plan.node.id);
  if (plan === undefined || row === undefined) return false;
  const { nowMs } = pass.context;
  const madeRoomFor = taskName({ ...task, nodeId: plan.node.id });
  for (const victim of plan.victims) {
    const message = `stopped by the managers: ${madeRoomFor} has a higher priority`;
    const status = { ...victim.status, message };
    putWithin(pass.budget, { ...victim, desiredState: 'SHUTDOWN', status, madeRoomFor });
  }
  const message = preemptionWaitMessage(plan.node);
  const status = { ...task.status, message, error: message };
  const nominated: Task = {
    ...task,
    nodeId: plan.node.id,
    awaitsRoom: true,
    status,
    statusAppliedAtMs: nowMs,
  };
  putWithin(pass.budget, nominated);
  touch(pass, row);
  occupy(row, withRequestedGeneric(nominated));
  for (const rule of pass.rules) rule.note(row);
  pass.waitsFor ??= 'nodes';
  return true;
}

/** Assigns a task to its reserved node once the preempted tasks have stopped. */
function scheduleNominated(pass: SchedulingPass, task: Task): void {
  const { rows, budget } = pass;
  const reserved = rows.byId.get(task.nodeId);
  const group = groupOf(pass, task);
  if (reserved !== undefined) {
    const others = pass.decided.tasksOnNode(task.nodeId).filter(({ id }) => id !== task.id);
    const row = rowWithTasks(reserved.node, others, pass.siblingsOf);
    row.taskCountOfService = others.filter((other) => isCounted(other, task.serviceId)).length;
    if (group.refusalOf(row) === undefined) {
      const index = rows.counted.indexOf(reserved);
      if (index >= 0) rows.counted.splice(index, 1);
      if (row.taskCountOfService > 0) rows.counted.push(row);
      setRow(rows, row);
      const { awaitsRoom: _, ...ready } = task;
      assign(pass, group, ready, row, []);
      return;
    }
    const plan = planPreemption(preemptionContext(pass), reserved.node, task, group.refusalOf);
    if (plan?.victims.length === 0) {
      keepWaiting(pass, task, preemptionWaitMessage(reserved.node));
      return;
    }
    // The row still includes this reservation, so mark the row for the next pass to recompute.
    rows.touched.push(reserved);
    reserved.isTouched = true;
  }
  // The reservation is no longer valid: look for another node.
  const { awaitsRoom: _, ...released } = task;
  putWithin(budget, task.slot === 0 ? released : { ...released, nodeId: '' });
}

/** Schedules a task of a global service, whose node is already chosen. */
function schedulePreassigned(pass: SchedulingPass, task: Task): void {
  pass.rooms.release([task]);
  const row = pass.rows.byId.get(task.nodeId);
  if (row === undefined) {
    keepWaiting(pass, task, `no suitable node (node ${task.nodeId} is not in the cluster)`);
    return;
  }
  const group = groupOf(pass, task);
  const siblings = pass.siblingsOf(task);
  const reason = group.refusalOf(rowWithoutReplaced(row, task, siblings));
  if (reason === undefined) assign(pass, group, task, row, siblings);
  else if (!preempt(pass, task, startPreemptionSearch(pass, task, group.refusalOf, [row])))
    keepWaiting(pass, task, explain(countRefusals([reason])));
}

/** Returns the nodes of the tasks that `task` replaces, each also as a copy of its row without those tasks. */
function replacedNodesOf(
  pass: SchedulingPass,
  task: Task,
  siblings: readonly Task[],
): readonly ReplacedNode[] {
  if (siblings.length === 0) return NO_NODES;
  return [...new Set(siblings.map(({ nodeId }) => nodeId))].flatMap((nodeId) => {
    const row = pass.rows.byId.get(nodeId);
    if (row === undefined) return [];
    const withoutReplaced = rowWithoutReplaced(row, task, siblings);
    return withoutReplaced === row ? [] : [{ row, withoutReplaced }];
  });
}

interface ReplacedNode {
  readonly row: NodeRow;
  readonly withoutReplaced: NodeRow;
}

const NO_NODES: readonly ReplacedNode[] = [];

/** Returns the candidate nodes for a group. `countTasksOf` must have been called for its service. */
export function candidatesOf(
  { view, context, rows }: Pick<SchedulingPass, 'view' | 'context' | 'rows'>,
  { demand, refusalOf }: Group,
  { serviceId }: Task,
): Candidates {
  const failing = nodesWithFailures(view, serviceId, context.nowMs);
  return demand.rules.length === 0 && !demand.isPacked
    ? createCandidates(rows, refusalOf, failing, demand.imageHolders)
    : createCandidatesWithRules(rows.byId.values(), demand, failing);
}

/** Places the tasks of one group, each on the best remaining node. */
function scheduleGroup(pass: SchedulingPass, tasks: readonly Task[]): void {
  const [first] = tasks;
  if (first === undefined) return;
  const group = groupOf(pass, first);
  const { refusalOf } = group;
  const candidates = candidatesOf(pass, group, first);
  let refusals: ReadonlyMap<string, number> | undefined;
  let search: PreemptionSearch | undefined;
  for (const task of tasks) {
    if (isBudgetSpent(pass.budget)) return;
    const siblings = pass.siblingsOf(task);
    const replacedNodes = replacedNodesOf(pass, task, siblings);
    const row = bestOf(candidates, replacedNodes, refusalOf);
    if (row === undefined) {
      search ??= startPreemptionSearch(pass, task, refusalOf, pass.rows.byId.values());
      if (preempt(pass, task, search)) continue;
      refusals ??= countRefusals([...pass.rows.byId.values()].map(refusalOf));
      keepWaiting(pass, task, explain(adjustRefusals(refusals, refusalOf, replacedNodes)));
      continue;
    }
    assign(pass, group, task, row, siblings);
    candidates.renew(row);
  }
}

/** Returns the best candidate, or the node of a replaced task if that is at least as good. */
function bestOf(
  candidates: Candidates,
  replacedNodes: readonly ReplacedNode[],
  refusalOf: NodeCheck,
): NodeRow | undefined {
  const best = candidates.best();
  if (replacedNodes.length === 0) return best;
  const suitable = replacedNodes.filter(({ withoutReplaced }) => refusalOf(withoutReplaced) === undefined);
  for (const { withoutReplaced } of suitable) candidates.rank(withoutReplaced);
  const [first] = suitable.sort((left, right) =>
    candidates.compare(left.withoutReplaced, right.withoutReplaced),
  );
  return first !== undefined && (best === undefined || candidates.compare(first.withoutReplaced, best) <= 0)
    ? first.row
    : best;
}

/** Adjusts the refusal counts for a task that replaces others on some nodes. */
function adjustRefusals(
  refusals: ReadonlyMap<string, number>,
  refusalOf: NodeCheck,
  replacedNodes: readonly ReplacedNode[],
): ReadonlyMap<string, number> {
  if (replacedNodes.length === 0) return refusals;
  const counts = new Map(refusals);
  for (const { row, withoutReplaced } of replacedNodes) {
    const before = refusalOf(row);
    const after = refusalOf(withoutReplaced);
    if (before === after || before === undefined || after === undefined) continue;
    counts.set(before, (counts.get(before) ?? 0) - 1);
    counts.set(after, (counts.get(after) ?? 0) + 1);
    if (counts.get(before) === 0) counts.delete(before);
  }
  return counts;
}

/**
 * Tasks of a group have the same specification, host ports and data. The version alone does not tell: tasks that get
 * the previous specification have the number before the current one, which an abandoned update may have used too.
 */
function groupKey({ specs, lastPlaced }: SchedulingPass, task: Task): string {
  const known = specs.findIndex((spec) => isSameData(spec, task.spec));
  const place = known >= 0 ? known : specs.push(task.spec) - 1;
  const role = task.standsInFor === undefined ? '' : '/stand-in';
  const hasData = task.slot > 0 && namedMounts(task.spec).length > 0;
  const data = hasData ? [lastPlaced(task)?.nodeId, ...taskVolumes(task).map(({ name }) => name)].join() : '';
  // A name with both the node and the slot is not among the known ones.
  const slot =
    hasData && namedMounts(task.spec).some(({ source }) => source.includes('.Slot')) ? task.slot : '';
  return `${task.serviceId}/${task.specVersion}/${place}/${slot}/${data}/${hostPortKeys(task.ports).join(',')}${role}`;
}

/** Groups the tasks of a service that can be placed together. */
function groupsOf(pass: SchedulingPass, tasks: readonly Task[]): Iterable<readonly Task[]> {
  const groups = new Map<string, Task[]>();
  let last: Task | undefined;
  let group: Task[] = [];
  for (const task of tasks) {
    // Most tasks belong to the same group as the previous one, so their key is not needed.
    const isSame =
      last?.specVersion === task.specVersion &&
      last.spec === task.spec &&
      last.ports === task.ports &&
      last.standsInFor === task.standsInFor &&
      namedMounts(task.spec).length === 0;
    if (!isSame) {
      const key = groupKey(pass, task);
      group = groups.get(key) ?? [];
      groups.set(key, group);
      last = task;
    }
    group.push(task);
  }
  return groups.values();
}

function scheduleService(pass: SchedulingPass, serviceId: string): void {
  const { rows } = pass;
  pass.rules.length = 0;
  pass.specs.length = 0;
  countTasksOf(pass.view, rows, pass.siblingsOf, serviceId);
  const withRoom: Task[] = [];
  const unplaced: Task[] = [];
  for (const task of pass.view.pendingTasks.of(serviceId)) {
    if (isBudgetSpent(pass.budget)) break;
    if (awaitsAdmission(pass.view, task)) continue;
    const hasVolumes = namedMounts(task.spec).length > 0;
    const delay = hasVolumes
      ? (foreignVolumeDelay(pass.view, task) ??
        volumeDelay(pass.view, task, task.nodeId || pass.lastPlaced(task)?.nodeId))
      : undefined;
    if (delay !== undefined) keepWaiting(pass, task, delay);
    else if (task.awaitsRoom === true) scheduleNominated(pass, task);
    else if (task.nodeId !== '') schedulePreassigned(pass, task);
    else (pass.rooms.hasRoom(task) ? withRoom : unplaced).push(task);
  }
  for (const tasks of groupsOf(pass, withRoom.concat(unplaced))) {
    pass.rooms.release(tasks);
    for (const row of rows.counted) updateLevel(rows.levels, row);
    if (!isBudgetSpent(pass.budget)) scheduleGroup(pass, tasks);
  }
  for (const row of rows.counted) updateLevel(rows.levels, row);
}

/** Returns the services whose pending tasks must be checked. After resources were freed, that is all such services. */
function servicesToPlace(view: StoreView, focus: Focus | undefined): readonly string[] {
  const waiting = [...view.pendingTasks.services()];
  if (focus === undefined || focus.isWide || waiting.length === 0) return waiting;
  const { services } = focus;
  // The tasks of a service with negative priority can be preempted by those of any other service.
  if ([...services].some((id) => (view.services.get(id)?.spec.priority ?? 0) < 0)) return waiting;
  return waiting.filter((id) => services.has(id));
}

/** Sorts by priority, highest first, and otherwise keeps the order. */
function byPriority(serviceIds: readonly string[], { services }: NodeRows): readonly string[] {
  const { priorities } = services;
  if (priorities.size === 0) return serviceIds;
  return [...serviceIds].sort((left, right) => (priorities.get(right) ?? 0) - (priorities.get(left) ?? 0));
}

/**
 * The scheduler: assigns PENDING tasks to nodes. A task without a suitable node stays PENDING, and its message lists
 * the reasons. Filters and order are those of swarmkit, with free resources as an additional criterion.
 */
export const decideScheduling: Decide = (view, context, focus) => {
  const services = servicesToPlace(view, focus);
  if (services.length === 0) return { changes: [] };
  const siblingsOf = createSiblingsOf((serviceId) => view.tasksOfService(serviceId));
  const budget = emptyBudget();
  const unfinished: string[] = [];
  const run = focus === undefined ? withRecomputedRows : withNodeRows;
  return run(view, siblingsOf, (rows) => {
    const lastPlaced = createLastPlaced(view);
    const pass: SchedulingPass = {
      view,
      context,
      rows,
      siblingsOf,
      lastPlaced,
      tasksOf: createTaskLookup(view),
      rooms: keepRooms({ view, rows, siblingsOf, lastPlaced }),
      budget,
      assigned: { state: 'ASSIGNED', timestampMs: context.nowMs, message: 'assigned to a node' },
      groups: new Map(),
      waitsFor: undefined,
      decided: createDecidedTasks(view, budget.changes),
      specs: [],
      rules: [],
    };
    for (const serviceId of byPriority(services, rows)) {
      if (!isBudgetSpent(budget)) scheduleService(pass, serviceId);
      if (isBudgetSpent(budget)) unfinished.push(serviceId);
    }
    const { waitsFor } = pass;
    return { changes: budget.changes, unfinished, ...(waitsFor === undefined ? {} : { waitsFor }) };
  });
};
