import {
  hasReached,
  isTerminal,
  isWanted,
  type PortConfig,
  type Service,
  type Task,
} from '../../../lib/domain/objects.ts';
import { waitsForPredecessor } from '../../../lib/services/sibling-tasks.ts';

/** The resources of a node that its tasks reserve. */
export interface NodeUse {
  nanoCpus: number;
  memoryBytes: number;
  /** The number of assigned tasks that should run. */
  taskCount: number;
  /** The number of tasks per host port, such as `8080/tcp`. */
  readonly hostPorts: Map<string, number>;
  /**
   * The number of tasks that these sums do not fully include: waiting successors, tasks with generic resources, and
   * tasks that wait for a preemption. If there are any, each task of the node must be checked.
   */
  special: number;
}

const NO_PORTS: readonly string[] = [];

/** Returns the host ports of a task, such as `8080/tcp`. */
export function hostPortKeys(ports: readonly PortConfig[]): readonly string[] {
  if (ports.length === 0) return NO_PORTS;
  return ports
    .filter((port) => port.publishMode === 'host' && port.publishedPort > 0)
    .map((port) => `${port.publishedPort}/${port.protocol}`);
}

/** Reports whether a task uses resources of its node. Before the state ASSIGNED, its node may still change. */
export function usesResources({ status, nodeId }: Task): boolean {
  return nodeId !== '' && hasReached(status.state, 'ASSIGNED') && !isTerminal(status.state);
}

/** Reports whether resources of a node are reserved for the task, while tasks with a lower priority stop there. */
export function isNominated(task: Task): boolean {
  const { awaitsRoom, nodeId, status } = task;
  return awaitsRoom === true && nodeId !== '' && status.state === 'PENDING' && isWanted(task);
}

export function usesSameResources(left: Task, right: Task): boolean {
  return (
    usesResources(left) === usesResources(right) &&
    isNominated(left) === isNominated(right) &&
    left.nodeId === right.nodeId &&
    left.desiredState === right.desiredState &&
    left.inPlace === right.inPlace &&
    left.spec.reservations.nanoCpus === right.spec.reservations.nanoCpus &&
    left.spec.reservations.memoryBytes === right.spec.reservations.memoryBytes &&
    (left.assignedGeneric === undefined) === (right.assignedGeneric === undefined) &&
    (left.ports === right.ports || hostPortKeys(left.ports).join() === hostPortKeys(right.ports).join())
  );
}

/** Adds the resources of a task to those of its node, or subtracts them. */
export function countUse(uses: Map<string, NodeUse>, task: Task, sign: 1 | -1): void {
  const isReserved = isNominated(task);
  if (!isReserved && !usesResources(task)) return;
  let use = uses.get(task.nodeId);
  if (use === undefined) {
    use = { nanoCpus: 0, memoryBytes: 0, taskCount: 0, hostPorts: new Map(), special: 0 };
    uses.set(task.nodeId, use);
  }
  if (isReserved || task.assignedGeneric !== undefined || waitsForPredecessor(task)) use.special += sign;
  if (isReserved || waitsForPredecessor(task)) return;
  const { nanoCpus = 0, memoryBytes = 0 } = task.spec.reservations;
  use.nanoCpus += sign * nanoCpus;
  use.memoryBytes += sign * memoryBytes;
  if (isWanted(task)) use.taskCount += sign;
  for (const key of hostPortKeys(task.ports)) {
    const count = (use.hostPorts.get(key) ?? 0) + sign;
    if (count === 0) use.hostPorts.delete(key);
    else use.hostPorts.set(key, count);
  }
}

function isRequested(port: PortConfig, requests: readonly PortConfig[]): boolean {
  return requests.some(
    ({ protocol, targetPort, publishedPort }) =>
      protocol === port.protocol &&
      (publishedPort === port.publishedPort || (publishedPort === 0 && targetPort === port.targetPort)),
  );
}

/** Returns the service without the requested and assigned ports that match none of `requests`. */
export function withoutUnwantedPorts(service: Service, requests = service.spec.endpoint.ports): Service {
  const { endpoint, spec } = service;
  const isStillRequested = (port: PortConfig): boolean => isRequested(port, requests);
  if (spec.endpoint.ports.every(isStillRequested) && (endpoint?.ports ?? []).every(isStillRequested))
    return service;
  const requested = spec.endpoint.ports.filter(isStillRequested);
  const assigned = endpoint?.ports.filter(isStillRequested);
  return {
    ...service,
    spec: { ...spec, endpoint: { ...spec.endpoint, ports: requested } },
    ...(endpoint === undefined || assigned === undefined
      ? {}
      : { endpoint: { ...endpoint, ports: assigned } }),
  };
}
