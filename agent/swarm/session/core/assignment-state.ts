import type {
  AssignmentItem,
  AssignmentKey,
  AssignmentMessage,
  BackendItem,
  IngressState,
  NetworkState,
  TaskItem,
} from '../../../../lib/domain/assignment.ts';
import type { Task } from '../../../../lib/domain/objects.ts';
import { routesOfBalancer } from '../../../../lib/ingress/balancer-routes.ts';
import { targetForTask } from '../../../../lib/ingress/version-ports.ts';

/** The node's assignments, as the managers last sent them. */
export interface AssignmentState {
  readonly sequence: string;
  /** By ID. Separate from the network state, which is larger and changes independently. */
  readonly tasks: ReadonlyMap<string, TaskItem>;
  /** All other items, by `kind/id`. */
  readonly network: ReadonlyMap<string, AssignmentItem>;
}

const EMPTY: AssignmentState = { sequence: '', tasks: new Map(), network: new Map() };

function keyOf({ kind, id }: AssignmentKey): string {
  return `${kind}/${id}`;
}

/** Applies a message. Returns null if one was missed; the caller then reopens the stream to get a complete set. */
export function applyAssignments(
  previous: AssignmentState | null,
  message: AssignmentMessage,
): AssignmentState | null {
  const isComplete = message.kind === 'complete';
  const state = isComplete ? EMPTY : previous;
  if (state === null || (!isComplete && state.sequence !== message.appliesTo)) return null;
  const tasks = new Map(state.tasks);
  const network = touchesNetwork(message) ? new Map(state.network) : undefined;
  for (const key of message.removals) {
    if (key.kind === 'task') tasks.delete(key.id);
    else network?.delete(keyOf(key));
  }
  for (const item of message.updates) {
    if (item.kind === 'task') tasks.set(item.id, item);
    else network?.set(keyOf(item), item);
  }
  return { sequence: message.resultsIn, tasks, network: network ?? state.network };
}

export function tasksOf(state: AssignmentState): ReadonlyMap<string, Task> {
  const tasks = new Map<string, Task>();
  for (const { id, task } of state.tasks.values()) tasks.set(id, task);
  return tasks;
}

/** Returns the IDs of tasks that no node sends new connections to. */
export function withdrawnOf(state: AssignmentState): ReadonlySet<string> {
  const withdrawn = new Set<string>();
  for (const item of state.tasks.values()) if (item.withdrawn === true) withdrawn.add(item.id);
  return withdrawn;
}

/** Returns the ports that web requests arrive at, by the ID of the task. */
export function webPortsOf(
  state: AssignmentState,
  { balancers }: Pick<IngressState, 'balancers'>,
): ReadonlyMap<string, readonly number[]> {
  const byId = new Map(balancers.map((balancer) => [balancer.id, balancer]));
  const ports = new Map<string, readonly number[]>();
  for (const { id, task } of state.tasks.values()) {
    const balancer = byId.get(task.serviceId);
    if (balancer === undefined) continue;
    const backend = state.network.get(keyOf({ kind: 'backend', id }));
    const ownTargets = backend?.kind === 'backend' ? backend.ownTargets : undefined;
    const own = routesOfBalancer(balancer).flatMap(({ name, target }) =>
      target === undefined ? [] : targetForTask(target, ownTargets, name).port,
    );
    ports.set(id, [...new Set(own)]);
  }
  return ports;
}

export function touchesNetwork(message: AssignmentMessage): boolean {
  return (
    message.kind === 'complete' ||
    message.updates.some((item) => item.kind !== 'task') ||
    message.removals.some((key) => key.kind !== 'task')
  );
}

export function ingressStateOf(state: AssignmentState): IngressState {
  const items = [...state.network.values()];
  const { networks, balancers, backends } = networkStateOf(state);
  const routed = balancers.filter(({ web, routing }) => web !== undefined || routing !== undefined);
  const services = new Set(routed.map(({ id }) => id));
  const settings = items.find((item) => item.kind === 'ingress');
  const networkId = networks.find(({ ingress }) => ingress)?.id ?? '';
  const isReachable = ({ attachments }: BackendItem) =>
    routed.length > 0 && attachments.some((attachment) => attachment.networkId === networkId);
  return {
    networkId,
    balancers: routed,
    backends: backends.filter((backend) => services.has(backend.serviceId) || isReachable(backend)),
    certificates: items.filter((item) => item.kind === 'certificate'),
    challenges: items.filter((item) => item.kind === 'challenge'),
    ...(settings === undefined ? {} : { trustedProxies: settings.trustedProxies }),
    ...(settings?.dashboard === undefined ? {} : { dashboard: settings.dashboard }),
  };
}

export function networkStateOf(state: AssignmentState): NetworkState {
  const items = [...state.network.values()];
  return {
    peers: items.filter((item) => item.kind === 'peer'),
    networks: items.filter((item) => item.kind === 'network'),
    balancers: items.filter((item) => item.kind === 'balancer'),
    backends: items.filter((item) => item.kind === 'backend'),
  };
}
