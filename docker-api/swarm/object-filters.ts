import { RE2JS, RE2JSSyntaxException } from 're2js';
import {
  type Labels,
  type Network,
  type Node,
  type Service,
  type ServiceMode,
  TASK_STATE_ORDER,
  type Task,
} from '../../lib/domain/objects.ts';
import { invalidArgument, notFound } from '../../lib/errors.ts';
import { taskName } from '../../lib/identifiers.ts';
import { canServePorts } from '../../lib/network/ports.ts';
import { withoutConstraints } from '../../lib/placement/placement.ts';
import { isSameData } from '../../lib/same-data.ts';
import { isJob } from '../../lib/services/service-mode.ts';
import { mainContainerOf } from '../../lib/services/sidecars.ts';
import { declaringStackOf, matchesLabel, STACK_LABEL } from '../../lib/text/labels.ts';
import { findNetworks } from '../../lib/text/same-name.ts';
import type { NetworkMember, StoredFile } from '../../proto/messages.ts';
import type { Filters } from '../filters.ts';
import { type NetworkScope, runsInNetwork } from './network-json.ts';
import { desiredStateOf } from './task-json.ts';

/** The filters of cluster objects. Names that start with an underscore are internal and left out of error hints. */
export const SERVICE_FILTERS = ['id', 'label', 'mode', 'name', 'runtime'];
export const NODE_FILTERS = ['id', 'label', 'membership', 'name', 'node.label', 'role'];
export const TASK_FILTERS = [
  'desired-state',
  'id',
  'label',
  'name',
  'node',
  'runtime',
  'service',
  '_up-to-date',
];
export const SECRET_FILTERS = ['id', 'label', 'name', 'names'];
export const CONFIG_FILTERS = ['id', 'label', 'name'];

/** As in Docker Swarm, ID and name filters match by prefix. */
function beginsWithAny(text: string, prefixes: readonly string[]): boolean {
  return prefixes.length === 0 || prefixes.some((prefix) => text.startsWith(prefix));
}

function isAnyOf(word: string, words: readonly string[]): boolean {
  return words.length === 0 || words.includes(word);
}

function hasLabels(labels: Labels, filters: readonly string[]): boolean {
  return filters.every((filter) => matchesLabel(labels, filter));
}

/** Docker's client removes all that it finds by the label of a stack, so that label finds nothing external. */
function hasPartLabels(labels: Labels, filters: readonly string[]): boolean {
  const { [STACK_LABEL]: _, ...others } = labels;
  return hasLabels(declaringStackOf({ spec: { labels } }) === undefined ? others : labels, filters);
}

/** Throws INVALID_ARGUMENT unless all values of the filter are among the words. */
export function requireWords(filters: Filters, name: string, words: readonly string[]): readonly string[] {
  const values = filters.values(name);
  const unknown = values.find((value) => !words.includes(value));
  if (unknown === undefined) return values;
  throw invalidArgument(`invalid filter '${name}=${unknown.slice(0, 60)}'`, {
    help: `use ${words.join(', ')}`,
  });
}

/** Applies the `runtime` filter. Docker's tasks can also be plugins, but Skep's are always containers. */
function hasRuntime(filters: Filters): boolean {
  return isAnyOf('container', filters.values('runtime'));
}

const STATES = Object.keys(TASK_STATE_ORDER).map((state) => state.toLowerCase());
const MODES: readonly ServiceMode['kind'][] = ['replicated', 'global', 'replicated-job', 'global-job'];

/** Throws INVALID_ARGUMENT. */
export function serviceFilter(filters: Filters): (service: Service) => boolean {
  const modes = requireWords(filters, 'mode', MODES);
  return ({ id, spec }) =>
    beginsWithAny(id, filters.values('id')) &&
    beginsWithAny(spec.name, filters.values('name')) &&
    hasLabels(spec.labels, filters.values('label')) &&
    isAnyOf(spec.mode.kind, modes) &&
    hasRuntime(filters);
}

/** Returns a predicate for nodes. `label` tests the engine labels, and `node.label` the labels in the node's spec. */
export function nodeFilter(filters: Filters): (node: Node) => boolean {
  const roles = requireWords(filters, 'role', ['worker', 'manager']);
  // All known nodes are accepted members.
  const memberships = requireWords(filters, 'membership', ['accepted', 'pending']);
  return ({ id, spec, description }) =>
    beginsWithAny(id, filters.values('id')) &&
    beginsWithAny(description?.hostname ?? '', filters.values('name')) &&
    hasLabels(description?.engineLabels ?? {}, filters.values('label')) &&
    hasLabels(spec.labels, filters.values('node.label')) &&
    isAnyOf(spec.role, roles) &&
    isAnyOf('accepted', memberships);
}

/** Reports whether the task matches its service's current specification, so that it needs no replacement. */
export function isUpToDate(task: Task, service: Service | undefined): boolean {
  if (service === undefined) return false;
  if (task.specVersion === service.specVersion) return true;
  return (
    canServePorts(task.ports, service.endpoint?.ports ?? []) &&
    isSameData(withoutConstraints(task.spec), withoutConstraints(service.spec.task))
  );
}

/** Returns the labels that the `label` filter tests: the service's, or the task's own if the service is gone. */
function labelsOf(task: Task, service: Service | undefined): Labels {
  return service?.spec.labels ?? task.serviceLabels?.items ?? mainContainerOf(task.spec).labels;
}

/**
 * Returns a predicate for the task filters, except `service` and `node`, which the managers have already applied.
 * `service` is undefined if the task's service was removed. Throws INVALID_ARGUMENT.
 */
export function taskFilter(filters: Filters): (task: Task, service: Service | undefined) => boolean {
  const states = requireWords(filters, 'desired-state', STATES);
  const upToDate = filters.flag('_up-to-date') ?? false;
  return (task, service) =>
    beginsWithAny(task.id, filters.values('id')) &&
    beginsWithAny(taskName(task), filters.values('name')) &&
    hasLabels(labelsOf(task, service), filters.values('label')) &&
    isAnyOf(desiredStateOf(task, service !== undefined && isJob(service.spec.mode)), states) &&
    hasRuntime(filters) &&
    (!upToDate || isUpToDate(task, service));
}

/** Returns a predicate for secrets or configs. `name` matches by prefix, and `names` matches exactly. */
export function fileFilter(filters: Filters): (file: StoredFile) => boolean {
  return ({ id, spec }) =>
    beginsWithAny(id, filters.values('id')) &&
    beginsWithAny(spec.name, filters.values('name')) &&
    isAnyOf(spec.name, filters.values('names')) &&
    hasPartLabels(spec.labels, filters.values('label'));
}

/** Returns a test for names that contain one of the patterns, as Docker does for networks and volumes. */
export function namePattern(filter: string, patterns: readonly string[]): (name: string) => boolean {
  const tests = patterns.map((text) => {
    try {
      return RE2JS.compile(text);
    } catch (thrown) {
      if (!(thrown instanceof RE2JSSyntaxException)) throw thrown;
      const reason = thrown.getDescription();
      throw invalidArgument(`invalid filter '${filter}=${text.slice(0, 60)}': ${reason}`, {
        cause: thrown,
      });
    }
  });
  return (name) => tests.length === 0 || patterns.includes(name) || tests.some((test) => test.test(name));
}

/** A network of the cluster or this node, with its containers on this node. */
export interface ShownNetwork {
  readonly network: Network;
  readonly scope: NetworkScope;
  readonly members: readonly NetworkMember[];
}

export const NETWORK_FILTERS = ['dangling', 'driver', 'id', 'label', 'name', 'scope', 'type'];

const BUILT_IN: ReadonlySet<string> = new Set(['bridge', 'host', 'none', 'ingress']);

export function isBuiltIn({ network }: ShownNetwork): boolean {
  return BUILT_IN.has(network.spec.name);
}

/** Throws INVALID_ARGUMENT. */
export function networkFilter(filters: Filters): (shown: ShownNetwork) => boolean {
  const hasName = namePattern('name', filters.values('name'));
  const hasId = namePattern('id', filters.values('id'));
  const dangling = filters.flag('dangling');
  return (shown) => {
    const { network, scope, members } = shown;
    const { name, driver, labels } = network.spec;
    return (
      hasName(name) &&
      hasId(network.id) &&
      isAnyOf(driver === 'none' ? 'null' : driver, filters.values('driver')) &&
      isAnyOf(scope, filters.values('scope')) &&
      isAnyOf(isBuiltIn(shown) ? 'builtin' : 'custom', filters.values('type')) &&
      hasPartLabels(labels, filters.values('label')) &&
      (dangling === undefined || dangling === (!members.some(runsInNetwork) && !isBuiltIn(shown)))
    );
  };
}

/** Finds a network by ID, name or start of an ID. Throws NOT_FOUND, INVALID_ARGUMENT. */
export function findNetwork(all: readonly ShownNetwork[], reference: string): ShownNetwork {
  const named = ({ network }: ShownNetwork) => ({ id: network.id, name: network.spec.name });
  const [found, other] = findNetworks(all, named, reference);
  if (found === undefined) throw notFound(`network ${reference} not found`);
  if (other === undefined) return found;
  throw invalidArgument(`network ${reference} is ambiguous: several IDs start with it`);
}
