import { isActive, nodeName } from '../../lib/cluster/nodes.ts';
import type { Node, Task } from '../../lib/domain/objects.ts';
import { nodeValue } from '../../lib/placement/node-value.ts';
import { type Constraint, nodeMatches } from '../../lib/placement/placement.ts';
import { createSiblingsOf, type SiblingsOf, waitsForPredecessor } from '../../lib/services/sibling-tasks.ts';
import { counted, formatMemory, NANO_PER_CPU } from '../../lib/text/units.ts';
import type { FilterVerdict } from '../../proto/messages.ts';
import type { StoreView } from '../store/store.ts';
import { nodeOrderFor } from './candidates.ts';
import {
  countRefusals,
  type Demand,
  demandOf,
  explain,
  FILTERS,
  type FilterName,
  nodeCheckFor,
  type Refusal,
} from './filter.ts';
import { missingGeneric } from './generic-resources.ts';
import type { NodeRow } from './node-row.ts';
import { countTasksOf, rowWithTasks, withNodeRows } from './node-rows.ts';
import { hasFailures, nodesWithFailures, rankNode } from './ranking.ts';
import { isOn, rowWithoutReplaced, withoutTasks } from './replacement-rows.ts';

/** The scheduler's view of a task in the current state. */
export interface PlacementExplanation {
  /** The number of possible nodes: all, or one for a task of a global service. */
  readonly nodes: number;
  readonly fitting: number;
  readonly filters: readonly FilterVerdict[];
  /** Why no node is suitable; otherwise the node with the reason for its choice. */
  readonly reason: string;
}

/** Applies the scheduler's filters to a task that is waiting or already placed. */
export function explainPlacement(view: StoreView, task: Task, nowMs: number): PlacementExplanation {
  const siblingsOf = createSiblingsOf((serviceId) => view.tasksOfService(serviceId));
  return withNodeRows(view, siblingsOf, (table) => {
    countTasksOf(view, table, siblingsOf, task.serviceId);
    const all = [...table.byId.values()].map((row) => rowFor(view, siblingsOf, row, task));
    const demand = demandOf(task, { view, table, placed: () => [], rows: () => all });
    const rows = task.slot === 0 ? all.filter(({ node }) => node.id === task.nodeId) : all;
    const refusals = rows.map(nodeCheckFor(demand));
    const fitting = rows.filter((_row, index) => refusals[index] === undefined);
    return {
      nodes: rows.length,
      fitting: fitting.length,
      filters: verdictsOf(demand, rows),
      reason:
        fitting.length === 0
          ? explain(countRefusals(refusals))
          : choiceOf(task, fitting, nodesWithFailures(view, task.serviceId, nowMs), demand),
    };
  });
}

/** Returns why each unsuitable node could not run the task, even if it had its volumes. */
export function refusalsWithoutVolumes(view: StoreView, task: Task): ReadonlyMap<string, string> {
  const siblingsOf = createSiblingsOf((serviceId) => view.tasksOfService(serviceId));
  return withNodeRows(view, siblingsOf, (table) => {
    countTasksOf(view, table, siblingsOf, task.serviceId);
    const rows = [...table.byId.values()].map((row) => rowFor(view, siblingsOf, row, task));
    const demand = demandOf(task, { view, table, placed: () => [], rows: () => rows });
    const check = nodeCheckFor({
      ...demand,
      rules: demand.rules.filter(({ filter }) => filter === 'anti-affinity'),
    });
    return new Map(
      rows.flatMap((row) => {
        const reason = check(row)?.replace('{count}', 'this node');
        return reason === undefined ? [] : [[row.node.id, reason] as const];
      }),
    );
  });
}

/** Returns the node's row without the task itself and without tasks that it replaces. */
function rowFor(view: StoreView, siblingsOf: SiblingsOf, row: NodeRow, task: Task): NodeRow {
  if (task.awaitsRoom === true && row.node.id === task.nodeId) {
    const others = view.tasksOfNode(row.node.id).filter(({ id }) => id !== task.id);
    return { ...rowWithTasks(row.node, others, siblingsOf), taskCountOfService: row.taskCountOfService - 1 };
  }
  const siblings = siblingsOf(task);
  const others = rowWithoutReplaced(row, task, siblings);
  return isOn(row, task) && !waitsForPredecessor(task) ? withoutTasks(others, [task]) : others;
}

function verdictsOf(demand: Demand, rows: readonly NodeRow[]): readonly FilterVerdict[] {
  const names = (Object.keys(FILTERS) as readonly FilterName[]).filter((name) =>
    FILTERS[name].concerns(demand),
  );
  const refusals = new Map(
    names.map((name) => [name, rows.map((row) => FILTERS[name].refusalOf(demand, row))]),
  );
  const refusedBy = (name: FilterName, index: number): Refusal => refusals.get(name)?.[index];
  return names.map((name) => {
    const refused = rows.filter((_row, index) => refusedBy(name, index) !== undefined);
    // Prefer examples that only this filter refuses, because those nodes are the easiest to make suitable.
    const refusedOnlyHere = rows.filter(
      (_row, index) =>
        refusedBy(name, index) !== undefined &&
        names.every((other) => other === name || refusedBy(other, index) === undefined),
    );
    const examples = refusedOnlyHere.length > 0 ? refusedOnlyHere : refused;
    const [example] = examples;
    const reason = example === undefined ? undefined : FILTERS[name].refusalOf(demand, example);
    return {
      filter: name,
      refused: refused.length,
      exampleNodeId: example?.node.id ?? '',
      reason: reason?.replace('{count}', 'this node') ?? '',
      remedy: remedyFor(name, demand, examples),
    };
  });
}

/** Describes the choice of the task's current or next node: `h3, which has the fewest tasks (1; h2 has 3)`. */
function choiceOf(
  task: Task,
  fitting: readonly NodeRow[],
  failing: ReadonlySet<string>,
  demand: Demand,
): string {
  const ranked = fitting.map((row) => rankNode(row, failing, demand.imageHolders));
  const order = ranked.sort(nodeOrderFor(demand));
  const [first, second] = order;
  if (first === undefined) return '';
  const name = nodeName(first.node);
  if (second === undefined) return `${name}, the only suitable node`;
  const current = order.find(({ node }) => node.id === task.nodeId);
  if (current === undefined || current === first)
    return `${name}, which ${advantageOf(first, second, demand)}`;
  const advantage = advantageOf(first, current, demand);
  return `${nodeName(current.node)}; a new task would be placed on ${name}, which ${advantage}`;
}

/** Describes why the first of two ranked nodes is better: `has the fewest tasks (1; h2 has 3)`. */
function advantageOf(first: NodeRow, second: NodeRow, { rules, isPacked }: Demand): string {
  const other = nodeName(second.node);
  const rule = rules.find(({ isHard, excessAt }) => !isHard && excessAt(first) !== excessAt(second));
  if (rule !== undefined) return `suits ${rule.text} better than ${other}`;
  if (hasFailures(first) !== hasFailures(second)) {
    return `had no recent failures of this service (${other} had)`;
  }
  if (isPacked && first.freeShare !== second.freeShare)
    return `has less room left than ${other}, as binpack prefers`;
  const fewest = (things: string, taskCount: number, otherCount: number): string =>
    `has the fewest ${things} (${taskCount}; ${other} has ${otherCount})`;
  if (first.taskCountOfService !== second.taskCountOfService) {
    return fewest('tasks of this service', first.taskCountOfService, second.taskCountOfService);
  }
  if (first.taskCount !== second.taskCount) return fewest('tasks', first.taskCount, second.taskCount);
  if (first.rank !== second.rank) return `already has the image (${other} does not)`;
  if (first.freeShare !== second.freeShare) return `has more room than ${other}`;
  return `is as good as ${other} and was chosen by its ID`;
}

/** Returns what must change for the refused nodes, of which there is at least one. */
type Remedy = (demand: Demand, refused: readonly NodeRow[]) => string;

/** The maximum number of label values or nodes in a message. */
const MAX_VALUES = 3;

function largestFree(
  rows: readonly NodeRow[],
  amountOf: (row: NodeRow) => number,
): readonly [amount: number, nodeName: string] {
  let largest = Number.NEGATIVE_INFINITY;
  let name = '';
  for (const row of rows) {
    const amount = amountOf(row);
    if (amount > largest) [largest, name] = [amount, nodeName(row.node)];
  }
  return [Math.max(0, largest), name];
}

const availability: Remedy = (_demand, refused) => {
  const down = refused.filter(({ node }) => node.status.state !== 'ready');
  const inactive = refused.filter(({ node }) => node.status.state === 'ready' && !isActive(node));
  const unwritable = refused.filter(({ node }) => isActive(node));
  const named = (rows: readonly NodeRow[]): string => {
    const names = rows.slice(0, MAX_VALUES).map(({ node }) => nodeName(node));
    return `${names.join(', ')}${rows.length > MAX_VALUES ? ', …' : ''}`;
  };
  return [
    ...(down.length === 0 ? [] : [`start skepd on ${named(down)}`]),
    ...(unwritable.length === 0 ? [] : [`free or repair the disk of ${named(unwritable)}`]),
    ...(inactive.length === 0 ? [] : [`skep node update --availability active for ${named(inactive)}`]),
  ].join('; ');
};

const cpu: Remedy = ({ nanoCpus }, refused) => {
  const [largest, name] = largestFree(refused, (row) => row.freeNanoCpus);
  return `needs ${nanoCpus / NANO_PER_CPU} CPUs; at most ${largest / NANO_PER_CPU} are free on one node (${name})`;
};

const memory: Remedy = ({ memoryBytes }, refused) => {
  const [largest, name] = largestFree(refused, (row) => row.freeMemoryBytes);
  return `needs ${formatMemory(memoryBytes)}; at most ${formatMemory(largest)} are free on one node (${name})`;
};

const generic: Remedy = (demand, refused) => {
  const [first] = refused;
  const missing = first === undefined ? undefined : missingGeneric(first.freeGeneric, demand.generic);
  if (missing === undefined) return '';
  const { kind, wanted } = missing;
  const [largest, name] = largestFree(refused, ({ freeGeneric }) => {
    const shortage = missingGeneric(freeGeneric, [{ kind, count: wanted }]);
    return shortage?.free ?? wanted;
  });
  return `needs ${wanted} ${kind}; at most ${largest} are free on one node (${name})`;
};

/** Lists the nodes' values for a constraint: `2 nodes have us-east`. */
function valuesOf([rule]: Constraint, nodes: readonly Node[]): string {
  if (rule === undefined) return '';
  const counts = new Map<string, number>();
  for (const node of nodes) {
    const value = nodeValue(rule, node) ?? 'no value';
    counts.set(value, (counts.get(value) ?? 0) + 1);
  }
  const sorted = [...counts].sort((left, right) => right[1] - left[1]);
  const shown = sorted
    .slice(0, MAX_VALUES)
    .map(([value, count]) => `${counted(count, 'node')} ${count === 1 ? 'has' : 'have'} ${value}`);
  return `${shown.join(', ')}${sorted.length > MAX_VALUES ? ', …' : ''}`;
}

/** Suggests a command if the constraint is about a label: other properties of a node cannot be changed. */
function constraintRemedy(text: string, constraint: Constraint, violating: readonly Node[]): string {
  const [rule, ...others] = constraint;
  const isLabel = rule?.key === 'node.labels' && rule.value !== undefined && others.length === 0;
  if (!isLabel) return `${text}: ${valuesOf(constraint, violating)}`;
  const isMissing = violating.every((node) => nodeValue(rule, node) === undefined);
  const fact = isMissing
    ? `${counted(violating.length, 'node')} without the label "${rule.label}"`
    : `label "${rule.label}": ${valuesOf(constraint, violating)}`;
  return `${fact}; skep node update --label-add ${rule.label}=${rule.value} NODE`;
}

const constraints: Remedy = (demand, refused) => {
  if (demand.constraintProblem !== undefined) return 'correct the constraint with skep service update';
  const nodes = refused.map(({ node }) => node);
  const lacking = demand.constraints.flatMap(({ text, parsed }) => {
    const violating = nodes.filter((node) => !nodeMatches([parsed], node));
    return violating.length === 0 ? [] : [constraintRemedy(text, parsed, violating)];
  });
  return lacking.join('; ');
};

const REMEDIES: Readonly<Record<FilterName, Remedy>> = {
  availability,
  platform: () => 'build the image for the platform of the node, or add a node that can run it',
  cpu,
  memory,
  'generic resources': generic,
  image: () => 'start a node that has the image, or import the image on a suitable node',
  constraints,
  'host ports': () => 'publish another port, publish it without mode=host, or add a node',
  'replicas per node': () => 'raise --replicas-max-per-node, or add a node',
  volumes: () => 'start the node with the volume, or move it with skep volume move while its node is up',
  affinity: () => 'start the tasks that the affinity refers to, or free resources where they run',
  'anti-affinity': () => 'add a node that satisfies the anti-affinity',
  spread: () => 'free resources where the fewest tasks run, or raise max-skew',
  reach: () => 'repair the links of the node; skep system check there tests them',
  files: () => 'upgrade Skep on the node',
  'security modules': () => 'upgrade Skep on the node',
  sidecars: () => 'upgrade Skep on the node',
  encryption: () => 'load the kernel module wireguard on the node, or use a network without encryption',
};

/** Returns a hint for a filter: `needs 2GiB; at most 1.5GiB are free on one node (n3)`. */
function remedyFor(filter: FilterName, demand: Demand, refused: readonly NodeRow[]): string {
  return refused.length === 0 ? '' : REMEDIES[filter](demand, refused);
}
