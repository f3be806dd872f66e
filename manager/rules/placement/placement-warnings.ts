import type { Node, Service, ServiceSpec } from '../../../lib/domain/objects.ts';
import { nodeValue } from '../../../lib/placement/node-value.ts';
import {
  type Affinity,
  affinitiesOf,
  nodeMatches,
  parseConstraints,
} from '../../../lib/placement/placement.ts';
import { minAvailableOf } from '../../../lib/services/disruption-budget.ts';
import { isPerNode, replicasOf } from '../../../lib/services/service-mode.ts';
import type { StoreView } from '../../store/store.ts';

export function strategyWarnings({ task }: ServiceSpec): readonly string[] {
  const { nanoCpus = 0, memoryBytes = 0 } = task.reservations;
  if (task.placement.strategy !== 'binpack' || nanoCpus > 0 || memoryBytes > 0) return [];
  return ['binpack needs reservations, and these tasks have none: they are spread across the nodes instead'];
}

function nodesMatching(nodes: readonly Node[], spec: ServiceSpec): readonly Node[] {
  const constraints = parseConstraints(spec.task.placement.constraints);
  return nodes.filter((node) => nodeMatches(constraints, node));
}

/** Returns warnings about affinities that no node currently satisfies: the tasks will wait. */
export function affinityWarnings(view: StoreView, spec: ServiceSpec): readonly string[] {
  const { near, apart } = affinitiesOf(spec.task.placement);
  if (near.length + apart.length === 0) return [];
  const nodes = [...view.nodes.values()];
  const eligibleNodes = nodesMatching(nodes, spec);
  const others = [...view.services.values()].filter((service) => service.spec.name !== spec.name);
  const context = { nodes, eligibleNodes, others, spec };
  return [
    ...near.flatMap((rule) => (rule.isSoft ? [] : affinityWarning(rule, context))),
    ...apart.flatMap((rule) => (rule.isSoft ? [] : antiAffinityWarning(rule, context))),
  ];
}

interface AffinityContext {
  readonly nodes: readonly Node[];
  /** The nodes that satisfy the service's constraints. */
  readonly eligibleNodes: readonly Node[];
  readonly others: readonly Service[];
  readonly spec: ServiceSpec;
}

/** Returns the topology domain of a node for the rule: the value of its `per` property, or the node itself. */
function domainOf({ per }: Affinity, node: Node): string {
  return per === undefined ? node.id : (nodeValue(per, node) ?? '');
}

function affinityWarning(
  rule: Affinity,
  { nodes, eligibleNodes, others, spec }: AffinityContext,
): readonly string[] {
  if (rule.matches(spec)) return [];
  const matching = others.filter((other) => rule.matches(other.spec));
  if (matching.length === 0)
    return [`no service matches the affinity ${rule.text}; the tasks wait until one does`];
  const domains = new Set(
    matching.flatMap((other) => nodesMatching(nodes, other.spec)).map((node) => domainOf(rule, node)),
  );
  if (eligibleNodes.some((node) => domains.has(domainOf(rule, node)))) return [];
  return [
    `no node can satisfy affinity ${rule.text}: the constraints of this service and of the matching services exclude each other`,
  ];
}

function antiAffinityWarning(
  rule: Affinity,
  { nodes, eligibleNodes, others, spec }: AffinityContext,
): readonly string[] {
  const perNodeServices = others.filter((other) => isPerNode(other.spec.mode) && rule.matches(other.spec));
  const taken = new Set(
    perNodeServices.flatMap((other) => nodesMatching(nodes, other.spec)).map((node) => domainOf(rule, node)),
  );
  const domains = new Set(
    eligibleNodes.map((node) => domainOf(rule, node)).filter((domain) => !taken.has(domain)),
  );
  if (domains.size === 0 && eligibleNodes.length > 0) {
    return [`no node can satisfy anti-affinity ${rule.text}: every suitable node has such tasks`];
  }
  const count = replicasOf(spec.mode);
  if (!rule.matches(spec) || count <= domains.size) return [];
  return [`anti-affinity ${rule.text} only allows ${domains.size} of the ${count} replicas; the others wait`];
}

/** Returns a warning if --min-available never allows a task to stop, which blocks stop-first updates. */
export function budgetWarnings(view: StoreView, spec: ServiceSpec): readonly string[] {
  const { mode, minAvailable, update, rollback } = spec;
  const taskCount = 'replicas' in mode ? mode.replicas : view.nodes.size;
  if (minAvailable === undefined || taskCount === 0 || minAvailableOf(spec, taskCount) < taskCount) return [];
  const flags = [
    ...(update.order === 'stop-first' ? ['--update-order start-first'] : []),
    ...(rollback.order === 'stop-first' ? ['--rollback-order start-first'] : []),
  ];
  if (flags.length === 0) return [];
  let tasks = taskCount === 1 ? 'the only task' : `all ${taskCount} tasks`;
  if (isPerNode(mode)) tasks = 'every task';
  const effect = update.order === 'stop-first' ? 'updates and drains wait' : 'a rollback waits';
  return [
    `--min-available ${minAvailable} requires ${tasks} to be ready at any time, so none can stop before its successor runs, and ${effect}: add ${flags.join(' ')}, or lower --min-available`,
  ];
}
