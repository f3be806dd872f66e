import {
  isWanted,
  type Node,
  type Service,
  type SpreadBound,
  type Task,
} from '../../../lib/domain/objects.ts';
import {
  type Affinity,
  affinitiesOf,
  nodeMatches,
  parseConstraints,
} from '../../../lib/placement/placement.ts';
import { awaitsAdmission } from '../../../manager/rules/limits/limited-stacks.ts';
import type { StoreView } from '../../../manager/store/store.ts';
import { fits } from '../../manager/scheduler/reference-scheduler.ts';
import { lacksItsRun, mayStart } from './dependencies.ts';

/** Returns whether a task may wait forever: it must show a reason, and no node could run it. */
export function hasValidReason(view: StoreView, service: Service, task: Task): boolean {
  if (task.status.state === 'READY')
    return task.desiredState === 'READY' && (!mayStart(view, service) || lacksItsRun(view, service, task));
  if (task.status.state !== 'PENDING' || task.status.error === undefined) return false;
  if (awaitsAdmission(view, task)) return true;
  const nodes = [...view.nodes.values()].filter(({ id }) => task.nodeId === '' || task.nodeId === id);
  return !nodes.some((node) => hasRoom(view, service, task, node) && keepsRules(view, service, task, node));
}

/** Returns whether the node has room. Tasks with a lower priority only count if they have a disruption budget. */
function hasRoom(view: StoreView, service: Service, task: Task, node: Node): boolean {
  const isStaying = ({ serviceId }: Task): boolean => {
    const other = view.services.get(serviceId)?.spec;
    const isLower = (other?.priority ?? 0) < (service.spec.priority ?? 0);
    return !isLower || other?.minAvailable !== undefined;
  };
  const tasks = view.tasksOfNode(node.id);
  const staying = tasks.filter(isStaying);
  const rules = affinitiesOf(task.spec.placement).near.filter(({ isSoft }) => !isSoft);
  // Completed tasks use no room, but do not satisfy affinity rules either.
  const satisfies = (rule: Affinity, one: Task): boolean => {
    const other = view.services.get(one.serviceId);
    return isWanted(one) && other !== undefined && rule.matches(other.spec);
  };
  const unmet = rules.find((rule) => !staying.some((other) => satisfies(rule, other)));
  const companions = tasks.filter((other) => unmet !== undefined && satisfies(unmet, other));
  // One of the tasks that satisfy the affinity rule must stay, even with a lower priority.
  return companions.length === 0
    ? fits(node, task, staying)
    : companions.some((one) => fits(node, task, [...staying, one]));
}

/** Returns whether the placement rules allow the task on this node, considering the other tasks. */
function keepsRules(view: StoreView, service: Service, task: Task, node: Node): boolean {
  const { near, apart } = affinitiesOf(task.spec.placement);
  const countOn = (rule: Affinity, matches = rule.matches): number =>
    placedTasks(view, matches).filter((one) => isSamePlace(rule, node, view.nodes.get(one.nodeId))).length;
  const isNear = (rule: Affinity): boolean =>
    countOn(rule) > 0 || (rule.matches(service.spec) && placedTasks(view, rule.matches).length === 0);
  if (near.some((rule) => !rule.isSoft && !isNear(rule))) return false;
  if (apart.some((rule) => !rule.isSoft && countOn(rule) > 0)) return false;
  for (const other of view.services.values()) {
    if (other.id === service.id) continue;
    const rules = affinitiesOf(other.spec.task.placement).apart;
    const isKeptAway = (rule: Affinity): boolean =>
      !rule.isSoft && rule.matches(service.spec) && countOn(rule, ({ name }) => name === other.spec.name) > 0;
    if (rules.some(isKeptAway)) return false;
  }
  const bounds = task.spec.placement.preferences?.bounds?.items ?? [];
  return bounds.every((bound) => bound.soft === true || keepsBound(view, service, task, node, bound));
}

function placedTasks(view: StoreView, matches: Affinity['matches']): readonly Task[] {
  return [...view.services.values()]
    .filter(({ spec }) => matches(spec))
    .flatMap(({ id }) => view.tasksOfService(id))
    .filter((task) => isWanted(task) && task.nodeId !== '' && task.status.state !== 'PENDING');
}

function isSamePlace({ per }: Affinity, node: Node, other: Node | undefined): boolean {
  if (per === undefined) return node.id === other?.id;
  return labelOf(node, per.label) === labelOf(other, per.label);
}

function labelOf(node: Node | undefined, label: string): string | undefined {
  return node?.spec.labels[label];
}

/** Returns whether another task on this node keeps the difference to the least used label value within the limit. */
function keepsBound(
  view: StoreView,
  service: Service,
  task: Task,
  node: Node,
  { property, maxSkew }: SpreadBound,
): boolean {
  const label = property.replace('node.labels.', '');
  const constraints = parseConstraints(task.spec.placement.constraints);
  const open = [...view.nodes.values()].filter((one) => nodeMatches(constraints, one));
  const placed = placedTasks(view, ({ name }) => name === service.spec.name);
  const countAt = (value: string | undefined): number =>
    placed.filter(({ nodeId }) => labelOf(view.nodes.get(nodeId), label) === value).length;
  const counts = open.map((one) => countAt(labelOf(one, label)));
  return countAt(labelOf(node, label)) + 1 - Math.min(...counts) <= maxSkew;
}
