import { nodeName } from '../../lib/cluster/nodes.ts';
import {
  isWanted,
  type Node,
  type Service,
  type SpreadBound,
  type Task,
  type Volume,
} from '../../lib/domain/objects.ts';
import { type NodeProperty, nodeValue } from '../../lib/placement/node-value.ts';
import {
  type Affinity,
  affinitiesOf,
  nodeMatches,
  parseConstraints,
  parseSpread,
  spreadOf,
} from '../../lib/placement/placement.ts';
import { isPerNode } from '../../lib/services/service-mode.ts';
import { usesResources } from '../store/core/node-use.ts';
import { oneNodeVolumes, placeOfVolume, servicesMounting } from '../store/core/volume-places.ts';
import type { StoreView } from '../store/store.ts';
import type { NodeRow } from './node-row.ts';
import type { NodeRows } from './node-rows.ts';
import type { AntiAffineService } from './replacement-rows.ts';

/** A rule that depends on tasks already placed. Nodes with the same value are equal for it. */
export interface PlacementRule {
  readonly filter: 'spread' | 'affinity' | 'anti-affinity' | 'volumes';
  /** The rule as written by the user. */
  readonly text: string;
  /** Why the rule excludes a node; absent = by its filter and text. `{count}` stands for the number of nodes. */
  readonly refusal?: () => string;
  /** True when the rule excludes nodes; otherwise it only ranks them last. */
  readonly isHard: boolean;
  /** Returns the node's value. Nodes without one form a group of their own. */
  readonly placeOf: (node: Node) => string;
  /** Returns how far the node would violate the rule with the next task; 0 if not at all. */
  readonly excessAt: (row: NodeRow) => number;
  /** Must be called after a task of the group was placed on the row. */
  readonly note: (row: NodeRow) => void;
}

export interface DemandContext {
  readonly view: StoreView;
  readonly table: NodeRows;
  /** Tasks placed since the view was created. */
  readonly placed: () => readonly Task[];
  /** All nodes, as seen by the task. */
  readonly rows: () => Iterable<NodeRow>;
}

interface RuleContext extends DemandContext {
  /** Reports whether tasks of the group may use the node, so that its value counts for the spread. */
  readonly isEligible: (row: NodeRow) => boolean;
}

const NO_RULES: readonly PlacementRule[] = [];

function placeOfProperty(property: NodeProperty | undefined): PlacementRule['placeOf'] {
  return property === undefined ? ({ id }) => id : (node) => nodeValue(property, node) ?? '';
}

/** Returns the rules for a task, the most important first. Usually there are none. */
export function rulesFor(task: Task, context: RuleContext): readonly PlacementRule[] {
  const { preferences, affinity, antiAffinity } = task.spec.placement;
  const { antiAffine } = context.table.services;
  const isPlain = preferences === undefined && affinity === undefined && antiAffinity === undefined;
  // The tasks of a global service use the volumes of their nodes.
  const volumes = task.slot === 0 ? [] : oneNodeVolumes(context.view, task.spec);
  if (isPlain && antiAffine.size === 0 && volumes.length === 0) return NO_RULES;
  const service = context.view.services.get(task.serviceId);
  const own = affinitiesOf(task.spec.placement);
  return [
    ...volumes.map((volume) => volumeRule(volume, task, context)),
    ...own.near.map((rule) => affinityRule(rule, task, context)),
    ...own.apart.map((rule) => antiAffinityRule(rule, task, context)),
    ...[...antiAffine.values()].flatMap((other) =>
      service === undefined ? [] : reverseAntiAffinity(other, service, context),
    ),
    ...(preferences?.bounds?.items ?? []).map((bound) => boundRule(bound, context)),
    ...spreadRules(spreadOf(task.spec.placement), context),
  ];
}

/** Returns the node where a volume is or will be, because a task that mounts it is already placed there. */
function nodeOfVolume(volume: Volume, { view, placed }: RuleContext): string | undefined {
  const volumeNodeId = placeOfVolume(volume);
  if (volumeNodeId !== '') return volumeNodeId;
  const services = servicesMounting(view, volume.spec.name).filter(({ spec }) => !isPerNode(spec.mode));
  const ids = new Set(services.map(({ id }) => id));
  const tasks = [...[...ids].flatMap((id) => view.tasksOfService(id)), ...placed()];
  return tasks.find((task) => ids.has(task.serviceId) && isWanted(task) && usesResources(task))?.nodeId;
}

function volumeRule(volume: Volume, task: Task, context: RuleContext): PlacementRule {
  const { name } = volume.spec;
  const { byId } = context.table;
  let volumeNodeId = nodeOfVolume(volume, context);
  // The store has no node for volumes of earlier versions. Several nodes may have a volume with this name.
  const constraints = parseConstraints(task.spec.placement.constraints);
  const holders = new Set(
    [...byId.values()].flatMap(({ node }) =>
      node.description?.volumes?.includes(name) && nodeMatches(constraints, node) ? [node.id] : [],
    ),
  );
  return {
    filter: 'volumes',
    text: name,
    isHard: true,
    placeOf: ({ id }) => id,
    refusal() {
      const nodes = [...(volumeNodeId === undefined ? holders : [volumeNodeId])].map((id) => {
        const node = byId.get(id)?.node;
        if (node === undefined) return `node ${id}, which left the cluster`;
        const { status, spec } = node;
        if (status.state !== 'ready') return `${nodeName(node)}, which is ${status.state}`;
        return `${nodeName(node)}${spec.availability === 'active' ? '' : ', which accepts no tasks'}`;
      });
      return `volume ${name} is on ${nodes.join(' and ')}`;
    },
    excessAt({ node }) {
      const isPossible =
        volumeNodeId === undefined ? holders.size === 0 || holders.has(node.id) : node.id === volumeNodeId;
      return isPossible ? 0 : 1;
    },
    note: ({ node }) => {
      volumeNodeId ??= node.id;
    },
  };
}

/** Counts the tasks of other services by node value. */
function countOthers(
  { view, table, placed }: RuleContext,
  serviceIds: ReadonlySet<string>,
  placeOf: PlacementRule['placeOf'],
  isCounted: (task: Task) => boolean,
): ReadonlyMap<string, number> {
  const counts = new Map<string, number>();
  const stored = [...serviceIds].flatMap((id) => view.tasksOfService(id)).filter(usesResources);
  const newTasks = placed().filter(({ serviceId }) => serviceIds.has(serviceId));
  for (const task of [...stored, ...newTasks].filter(isCounted)) {
    const row = table.byId.get(task.nodeId);
    if (row === undefined) continue;
    const value = placeOf(row.node);
    counts.set(value, (counts.get(value) ?? 0) + 1);
  }
  return counts;
}

/** The tasks that an affinity refers to, which may include the service's own tasks. */
interface AffinityTarget {
  readonly placeOf: PlacementRule['placeOf'];
  readonly at: (row: NodeRow) => number;
  /** Reports whether there is no such task on any node, using this row for its node. */
  readonly isNowhere: (row: NodeRow) => boolean;
  readonly includesOwnTasks: boolean;
  readonly note: (row: NodeRow) => void;
}

function affinityTarget(
  rule: Affinity,
  task: Task,
  context: RuleContext,
  isCounted: (task: Task) => boolean,
): AffinityTarget {
  const placeOf = placeOfProperty(rule.per);
  const services = [...context.view.services.values()].filter(({ spec }) => rule.matches(spec));
  const ids = new Set(services.map(({ id }) => id));
  const includesOwnTasks = ids.delete(task.serviceId);
  const others = countOthers(context, ids, placeOf, isCounted);
  const own: Tally | undefined = includesOwnTasks
    ? createTally(context.rows(), placeOf, () => true)
    : undefined;
  return {
    placeOf,
    at: (row) => (others.get(placeOf(row.node)) ?? 0) + (own?.at(row) ?? 0),
    isNowhere: (row) => others.size === 0 && (own?.total(row) ?? 0) === 0,
    includesOwnTasks,
    note: (row) => own?.note(row),
  };
}

function affinityRule(rule: Affinity, task: Task, context: RuleContext): PlacementRule {
  const target = affinityTarget(rule, task, context, isWanted);
  return {
    filter: 'affinity',
    text: rule.text,
    isHard: !rule.isSoft,
    placeOf: target.placeOf,
    note: target.note,
    // The first task of a service that must be near its own tasks may use any node.
    excessAt: (row) => (target.at(row) > 0 || (target.includesOwnTasks && target.isNowhere(row)) ? 0 : 1),
  };
}

/** Unlike an affinity, also counts tasks that are stopping. */
function antiAffinityRule(rule: Affinity, task: Task, context: RuleContext): PlacementRule {
  const { placeOf, at, note } = affinityTarget(rule, task, context, () => true);
  return { filter: 'anti-affinity', text: rule.text, isHard: !rule.isSoft, placeOf, note, excessAt: at };
}

function reverseAntiAffinity(
  { service: other, rules }: AntiAffineService,
  service: Service,
  context: RuleContext,
): readonly PlacementRule[] {
  if (other.id === service.id) return [];
  return rules
    .filter((rule) => rule.matches(service.spec))
    .map(({ per, text }) => {
      const placeOf = placeOfProperty(per);
      const counts = countOthers(context, new Set([other.id]), placeOf, () => true);
      return {
        filter: 'anti-affinity',
        text: `${text} of ${other.spec.name}`,
        isHard: true,
        placeOf,
        excessAt: ({ node }) => counts.get(placeOf(node)) ?? 0,
        note: () => undefined,
      };
    });
}

function boundRule({ property, maxSkew, soft }: SpreadBound, context: RuleContext): PlacementRule {
  const placeOf = placeOfProperty(parseSpread(property));
  const tally = createTally(context.rows(), placeOf, context.isEligible);
  return {
    filter: 'spread',
    text: `${property},max-skew=${maxSkew}`,
    isHard: soft !== true,
    placeOf,
    excessAt: (row) => Math.max(0, tally.at(row) + 1 - tally.least() - maxSkew),
    note: tally.note,
  };
}

/** Returns one rule per property: as few tasks as possible with the same values up to this property. */
function spreadRules(properties: readonly NodeProperty[], { rows }: RuleContext): readonly PlacementRule[] {
  return properties.map((property, index) => {
    const path = properties.slice(0, index + 1).map(placeOfProperty);
    const placeOf = (node: Node): string => path.map((placeOfOne) => placeOfOne(node)).join('\0');
    const tally = createTally(rows(), placeOf, () => true);
    const text = `spread=${property.key}${property.label === '' ? '' : `.${property.label}`}`;
    return { filter: 'spread', text, isHard: false, placeOf, excessAt: tally.at, note: tally.note };
  });
}

interface Tally {
  /** Returns the number for the row's value. The row may be a copy without some tasks. */
  at(row: NodeRow): number;
  /** Returns the number on all nodes, using this row for its node. */
  total(row: NodeRow): number;
  /** Returns the lowest number among the values of eligible nodes. */
  least(): number;
  /** Must be called after a task was placed on the row. */
  note(row: NodeRow): void;
}

/** Counts the tasks on the rows. `isEligible` selects the nodes whose values the tasks may use. */
function createTally(
  rows: Iterable<NodeRow>,
  placeOf: (node: Node) => string,
  isEligible: (row: NodeRow) => boolean,
): Tally {
  const perValue = new Map<string, number>();
  /** The tasks already included in the sums, by node. */
  const seen = new Map<string, number>();
  const values = new Set<string>();
  let sum = 0;
  let fewest: number | undefined;

  /** Returns the difference between the row and the sums. */
  const uncounted = (row: NodeRow): number => row.taskCountOfService - (seen.get(row.node.id) ?? 0);
  const note = (row: NodeRow): void => {
    const uncountedTasks = uncounted(row);
    if (uncountedTasks === 0) return;
    const value = placeOf(row.node);
    seen.set(row.node.id, row.taskCountOfService);
    perValue.set(value, (perValue.get(value) ?? 0) + uncountedTasks);
    sum += uncountedTasks;
    fewest = undefined;
  };
  for (const row of rows) {
    if (isEligible(row)) values.add(placeOf(row.node));
    note(row);
  }
  return {
    at: (row) => (perValue.get(placeOf(row.node)) ?? 0) + uncounted(row),
    total: (row) => sum + uncounted(row),
    least() {
      fewest ??= Math.min(...[...values].map((value) => perValue.get(value) ?? 0));
      return fewest;
    },
    note,
  };
}
