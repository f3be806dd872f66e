import { cutOffNodeIds, needsOverlay } from '../../lib/cluster/cut-off.ts';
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
import { type Affinity, affinitiesOf, parseSpread, spreadOf } from '../../lib/placement/placement.ts';
import { isFolder, mountsVolume, taskVolumes } from '../../lib/services/task-volumes.ts';
import { namedMounts } from '../../lib/services/volume-mounts.ts';
import { mayRunTwice } from '../rules/placement/running-twice.ts';
import { nodeVolumeOf } from '../rules/volumes/node-volumes.ts';
import {
  candidateNodes,
  holdersOf,
  isOnStorage,
  oneNodeVolumes,
  targetNodeOfVolume,
  volumeObstacle,
  whyLost,
} from '../rules/volumes/volume-places.ts';
import { createTaskLookup, type TaskLookup, volumesOfTask } from '../rules/volumes/volume-users.ts';
import { usesResources } from '../store/core/node-use.ts';
import type { StoreView } from '../store/store.ts';
import type { NodeRow } from './node-row.ts';
import type { NodeRows } from './node-rows.ts';
import type { AntiAffineService } from './replacement-rows.ts';

/**
 * A rule that depends on tasks already placed. Each rule groups the nodes into domains, such as the nodes with the same
 * value of a label, and treats all nodes of a domain alike.
 */
export interface PlacementRule {
  readonly filter: 'spread' | 'affinity' | 'anti-affinity' | 'volumes' | 'reach';
  /** The rule as written by the user. */
  readonly text: string;
  /**
   * Why the rule excludes a node; if absent, the reason is built from `filter` and `text`. `{count}` stands for the
   * number of nodes.
   */
  readonly refusal?: () => string;
  /** True when the rule excludes nodes; otherwise it only ranks them last. */
  readonly isHard: boolean;
  /** Returns the node's domain. All nodes that lack the rule's property form one domain. */
  readonly domainOf: (node: Node) => string;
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
  /** A pass that places tasks has these three; a look at a single task does without. */
  readonly tasksOf?: TaskLookup;
  readonly lastPlaced?: (task: Task) => Task | undefined;
  readonly failingNodes?: () => ReadonlySet<string>;
}

interface RuleContext extends DemandContext {
  /** Reports whether tasks of the group may use the node, so that its domain counts for the spread. */
  readonly isEligible: (row: NodeRow) => boolean;
}

const NO_RULES: readonly PlacementRule[] = [];

function domainByProperty(property: NodeProperty | undefined): PlacementRule['domainOf'] {
  return property === undefined ? ({ id }) => id : (node) => nodeValue(property, node) ?? '';
}

/** Returns the rules for a task, the most important first. Usually there are none. */
export function rulesFor(task: Task, context: RuleContext): readonly PlacementRule[] {
  const { preferences, affinity, antiAffinity } = task.spec.placement;
  const { antiAffine } = context.table.services;
  const hasNoRules = preferences === undefined && affinity === undefined && antiAffinity === undefined;
  // A task of a global service (slot 0) needs no volume rule, because it uses the volumes of its own node.
  const volumes = task.slot === 0 ? NO_RULES : volumeRules(task, context);
  const folders = folderRules(task, context);
  const reach = reachRules(task, context);
  if (hasNoRules && antiAffine.size === 0 && volumes.length === 0) return [...folders, ...reach];
  // A replica does not leave its data for a broken link.
  const [first, last] = folders.length === 0 ? [reach, NO_RULES] : [NO_RULES, reach];
  const service = context.view.services.get(task.serviceId);
  const affinities = affinitiesOf(task.spec.placement);
  return [
    ...volumes,
    ...first,
    ...affinities.near.map((rule) => affinityRule(rule, task, context)),
    ...affinities.apart.map((rule) => antiAffinityRule(rule, task, context)),
    ...[...antiAffine.values()].flatMap((other) =>
      service === undefined ? [] : reverseAntiAffinity(other, service, context),
    ),
    ...(preferences?.bounds?.items ?? []).map((bound) => boundRule(bound, context)),
    ...spreadRules(spreadOf(task.spec.placement), context),
    ...folders,
    ...last,
  ];
}

/** Reports whether the task is a stand-in whose start stops a task that may still serve. */
function endsOriginal({ tasks, nodes, services }: StoreView, task: Task): boolean {
  const node = nodes.get(tasks.get(task.standsInFor ?? '')?.nodeId ?? '');
  const service = services.get(task.serviceId);
  return node !== undefined && service !== undefined && !mayRunTwice(service, task, node);
}

function reachRules(task: Task, { view }: RuleContext): readonly PlacementRule[] {
  if (task.slot === 0 || !needsOverlay(task)) return NO_RULES;
  const cutOff = cutOffNodeIds(view.nodes);
  if (cutOff.size === 0) return NO_RULES;
  return [
    {
      filter: 'reach',
      text: 'the need to be reached by other nodes',
      isHard: endsOriginal(view, task),
      refusal: () => '{count} that most others cannot reach',
      domainOf: ({ id }) => String(cutOff.has(id)),
      excessAt: ({ node }) => Number(cutOff.has(node.id)),
      note: () => undefined,
    },
  ];
}

/** Returns the node of a volume or, if it has none yet, the node where a task that mounts it is already placed. */
function nodeOfVolume(
  volume: Volume,
  { view, placed, tasksOf = createTaskLookup(view) }: RuleContext,
): string | undefined {
  const volumeNodeId = targetNodeOfVolume(volume);
  if (volumeNodeId !== '') return volumeNodeId;
  const tasks = [...tasksOf(volume.id), ...placed().filter((task) => mountsVolume(task, volume.id))];
  return tasks.find((task) => task.slot > 0 && isWanted(task) && usesResources(task))?.nodeId;
}

function volumeRules(task: Task, context: RuleContext): readonly PlacementRule[] {
  const { view } = context;
  return [
    ...oneNodeVolumes(view, task).map((volume) => volumeRule(volume, task, context)),
    ...taskVolumes(task)
      .filter(isFolder)
      .flatMap(({ name }) => (view.volumes.has(name) ? [] : storageRule(name, view))),
  ];
}

/** With a volume on each node, a task prefers a folder that no other replica uses, and first that of its slot's node. */
function folderRules(task: Task, context: RuleContext): readonly PlacementRule[] {
  const { view, lastPlaced, failingNodes } = context;
  if (task.slot === 0 || namedMounts(task.spec).length === 0 || oneNodeVolumes(view, task).length > 0)
    return NO_RULES;
  const hasFolder = ({ id, description }: Node): boolean =>
    volumesOfTask(view, { ...task, nodeId: id }).some((volume) =>
      // Options may name a disk of that node as well as a share.
      isFolder(volume)
        ? nodeVolumeOf(view, volume.name, id) !== undefined
        : description?.volumes?.includes(volume.name),
    );
  const last = lastPlaced?.(task);
  // Services of earlier releases can have separate folders under the name of one slot.
  const ofSlot = taskVolumes(task).flatMap(({ name, naming }) =>
    naming === 'slot' ? (nodeVolumeOf(view, name, last?.nodeId ?? '') ?? []) : [],
  );
  if (ofSlot.length > 0) return ofSlot.map((volume) => volumeRule(volume, task, context));
  const failing = failingNodes?.();
  const nodeIds = new Set(
    [...view.nodes.values()].flatMap((node) => (!failing?.has(node.id) && hasFolder(node) ? node.id : [])),
  );
  if (nodeIds.size === 0) return NO_RULES;
  // The new version of a canary or blue-green update starts beside the old task of its slot.
  const isBeside =
    last !== undefined && isWanted(last) && last.specVersion !== task.specVersion && task.inPlace !== true;
  const isLost = (nodeId: string): boolean =>
    taskVolumes(task)
      .flatMap(({ name }) => nodeVolumeOf(view, name, nodeId) ?? [])
      .some((volume) => whyLost(view, volume) !== undefined);
  const excessAt = ({ node: { id }, taskCountOfService }: NodeRow): number => {
    if (id === last?.nodeId && nodeIds.has(id) && taskCountOfService <= Number(isBeside)) return 0;
    if (isLost(id)) return 3;
    return taskCountOfService === 0 && nodeIds.has(id) ? 1 : 2;
  };
  const text = 'a folder of its volumes that no other replica uses';
  return [
    { filter: 'volumes', text, isHard: false, domainOf: ({ id }) => id, excessAt, note: () => undefined },
  ];
}

/** If a volume was created with options on some nodes, any other node would give the task an empty folder. */
function storageRule(name: string, view: StoreView): readonly PlacementRule[] {
  const nodes = holdersOf(view, name).filter((node) => isOnStorage(node, name));
  if (nodes.length === 0) return NO_RULES;
  return [
    {
      filter: 'volumes',
      text: name,
      isHard: true,
      domainOf: ({ id }) => id,
      refusal: () => `volume ${name} was created with its storage only on ${nodes.map(nodeName).join(', ')}`,
      excessAt: ({ node }) => (isOnStorage(node, name) ? 0 : 1),
      note: () => undefined,
    },
  ];
}

function volumeRule(volume: Volume, task: Task, context: RuleContext): PlacementRule {
  const { name } = volume.spec;
  const { byId } = context.table;
  let volumeNodeId = nodeOfVolume(volume, context);
  const obstacle = volumeObstacle(context.view, volume, task.spec);
  // Until the volume has a node, a folder with its name may have data that the user put there.
  const candidates = volumeNodeId === undefined ? candidateNodes(context.view, name, task.spec) : [];
  const holders = new Set(candidates.map(({ id }) => id));
  return {
    filter: 'volumes',
    text: name,
    isHard: true,
    domainOf: ({ id }) => id,
    refusal() {
      if (obstacle !== undefined) return obstacle;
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
      return isPossible && obstacle === undefined ? 0 : 1;
    },
    note: ({ node }) => {
      volumeNodeId ??= node.id;
    },
  };
}

/** Counts the tasks of other services by domain. */
function countOthers(
  { view, table, placed }: RuleContext,
  serviceIds: ReadonlySet<string>,
  domainOf: PlacementRule['domainOf'],
  isCounted: (task: Task) => boolean,
): ReadonlyMap<string, number> {
  const counts = new Map<string, number>();
  const stored = [...serviceIds].flatMap((id) => view.tasksOfService(id)).filter(usesResources);
  const newTasks = placed().filter(({ serviceId }) => serviceIds.has(serviceId));
  for (const task of [...stored, ...newTasks].filter(isCounted)) {
    const row = table.byId.get(task.nodeId);
    if (row === undefined) continue;
    const domain = domainOf(row.node);
    counts.set(domain, (counts.get(domain) ?? 0) + 1);
  }
  return counts;
}

/** The tasks that an affinity refers to, which may include the service's own tasks. */
interface AffinityTarget {
  readonly domainOf: PlacementRule['domainOf'];
  readonly countAt: (row: NodeRow) => number;
  /** Reports whether no node has such a task. For the row's node, the counts in `row` are used. */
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
  const domainOf = domainByProperty(rule.per);
  const services = [...context.view.services.values()].filter(({ spec }) => rule.matches(spec));
  const ids = new Set(services.map(({ id }) => id));
  const includesOwnTasks = ids.delete(task.serviceId);
  const others = countOthers(context, ids, domainOf, isCounted);
  const ownTasks: Tally | undefined = includesOwnTasks
    ? createTally(context.rows(), domainOf, () => true)
    : undefined;
  return {
    domainOf,
    countAt: (row) => (others.get(domainOf(row.node)) ?? 0) + (ownTasks?.countAt(row) ?? 0),
    isNowhere: (row) => others.size === 0 && (ownTasks?.total(row) ?? 0) === 0,
    includesOwnTasks,
    note: (row) => ownTasks?.note(row),
  };
}

function affinityRule(rule: Affinity, task: Task, context: RuleContext): PlacementRule {
  const target = affinityTarget(rule, task, context, isWanted);
  return {
    filter: 'affinity',
    text: rule.text,
    isHard: !rule.isSoft,
    domainOf: target.domainOf,
    note: target.note,
    // The first task of a service that must be near its own tasks may use any node.
    excessAt: (row) =>
      target.countAt(row) > 0 || (target.includesOwnTasks && target.isNowhere(row)) ? 0 : 1,
  };
}

/** Unlike an affinity, also counts tasks that are stopping. */
function antiAffinityRule(rule: Affinity, task: Task, context: RuleContext): PlacementRule {
  const { domainOf, countAt, note } = affinityTarget(rule, task, context, () => true);
  return {
    filter: 'anti-affinity',
    text: rule.text,
    isHard: !rule.isSoft,
    domainOf,
    note,
    excessAt: countAt,
  };
}

/** Returns the rules that keep `service` away from another service that has an anti-affinity to it. */
function reverseAntiAffinity(
  { service: other, rules }: AntiAffineService,
  service: Service,
  context: RuleContext,
): readonly PlacementRule[] {
  if (other.id === service.id) return [];
  return rules
    .filter((rule) => rule.matches(service.spec))
    .map(({ per, text }) => {
      const domainOf = domainByProperty(per);
      const counts = countOthers(context, new Set([other.id]), domainOf, () => true);
      return {
        filter: 'anti-affinity',
        text: `${text} of ${other.spec.name}`,
        isHard: true,
        domainOf,
        excessAt: ({ node }) => counts.get(domainOf(node)) ?? 0,
        note: () => undefined,
      };
    });
}

function boundRule({ property, maxSkew, soft }: SpreadBound, context: RuleContext): PlacementRule {
  const domainOf = domainByProperty(parseSpread(property));
  const tally = createTally(context.rows(), domainOf, context.isEligible);
  return {
    filter: 'spread',
    text: `${property},max-skew=${maxSkew}`,
    isHard: soft !== true,
    domainOf,
    excessAt: (row) => Math.max(0, tally.countAt(row) + 1 - tally.least() - maxSkew),
    note: tally.note,
  };
}

/**
 * Returns one rule per property: prefer the nodes with the fewest tasks among those that share this and all earlier
 * properties.
 */
function spreadRules(properties: readonly NodeProperty[], { rows }: RuleContext): readonly PlacementRule[] {
  return properties.map((property, index) => {
    const path = properties.slice(0, index + 1).map(domainByProperty);
    const domainOf = (node: Node): string =>
      path.map((domainOfProperty) => domainOfProperty(node)).join('\0');
    const tally = createTally(rows(), domainOf, () => true);
    const text = `spread=${property.key}${property.label === '' ? '' : `.${property.label}`}`;
    return { filter: 'spread', text, isHard: false, domainOf, excessAt: tally.countAt, note: tally.note };
  });
}

interface Tally {
  /** Returns the number of tasks in the row's domain. The row may be a copy without some tasks. */
  countAt(row: NodeRow): number;
  /** Returns the number of tasks on all nodes. For the row's node, the counts in `row` are used. */
  total(row: NodeRow): number;
  /** Returns the lowest number of tasks in any domain with an eligible node. */
  least(): number;
  /** Must be called after a task was placed on the row. */
  note(row: NodeRow): void;
}

/** Counts the tasks on the rows. `isEligible` selects the nodes whose domains the tasks may use. */
function createTally(
  rows: Iterable<NodeRow>,
  domainOf: (node: Node) => string,
  isEligible: (row: NodeRow) => boolean,
): Tally {
  const perDomain = new Map<string, number>();
  /** The tasks already included in the sums, by node. */
  const seen = new Map<string, number>();
  const domains = new Set<string>();
  let sum = 0;
  let fewest: number | undefined;

  /** Returns how many of the row's tasks the sums do not include yet; negative for a copy without some tasks. */
  const uncounted = (row: NodeRow): number => row.taskCountOfService - (seen.get(row.node.id) ?? 0);
  const note = (row: NodeRow): void => {
    const uncountedTasks = uncounted(row);
    if (uncountedTasks === 0) return;
    const domain = domainOf(row.node);
    seen.set(row.node.id, row.taskCountOfService);
    perDomain.set(domain, (perDomain.get(domain) ?? 0) + uncountedTasks);
    sum += uncountedTasks;
    fewest = undefined;
  };
  for (const row of rows) {
    if (isEligible(row)) domains.add(domainOf(row.node));
    note(row);
  }
  return {
    countAt: (row) => (perDomain.get(domainOf(row.node)) ?? 0) + uncounted(row),
    total: (row) => sum + uncounted(row),
    least() {
      fewest ??= Math.min(...[...domains].map((domain) => perDomain.get(domain) ?? 0));
      return fewest;
    },
    note,
  };
}
