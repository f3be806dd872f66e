// What a reboot waits for, and what it interrupts.

import { isCutOff, misses } from '../../../../lib/cluster/cut-off.ts';
import { nodeName, quorumOf } from '../../../../lib/cluster/nodes.ts';
import { hasRebootMark } from '../../../../lib/cluster/reboot-mark.ts';
import {
  hasReached,
  isTerminal,
  isWanted,
  type Node,
  type Service,
  type Task,
} from '../../../../lib/domain/objects.ts';
import { needsLocalTask } from '../../../../lib/network/port-access.ts';
import { scheduleOf } from '../../../../lib/schedules/schedule.ts';
import { lastReportOf } from '../../../../lib/services/replicated-volumes.ts';
import { isJob, isLeftBehind, isPerNode, replicasOf } from '../../../../lib/services/service-mode.ts';
import type { AddressRow, ClusterVolume, TaskMove } from '../../../../proto/messages.ts';
import { markedLines } from './server-facts.ts';

export interface SwarmFacts {
  readonly nodes: readonly Node[];
  readonly services: readonly Service[];
  readonly tasks: readonly Task[];
  readonly volumes: readonly ClusterVolume[];
  readonly addresses: readonly AddressRow[];
}

/** Something that keeps the swarm from being whole. */
export interface Fault {
  /** Changes when the fault does, so that `--force` accepts nothing worse than it has found. */
  readonly key: string;
  readonly text: string;
  /** For a service, the number of tasks that are not ready. */
  readonly missing?: number;
}

export function isPresent({ status, manager }: Node): boolean {
  return status.state === 'ready' && (manager === undefined || manager.reachability === 'reachable');
}

function isReady(task: Task): boolean {
  const { state, health } = task.status;
  return isWanted(task) && state === 'RUNNING' && health !== 'starting' && health !== 'unhealthy';
}

function lastingServices({ services, tasks }: SwarmFacts) {
  const byService = Map.groupBy(tasks, ({ serviceId }) => serviceId);
  return services
    .filter(({ spec }) => !isJob(spec.mode) && scheduleOf(spec) === undefined)
    .map((service) => ({ service, tasks: byService.get(service.id) ?? [] }));
}

function nodeFaults(node: Node): readonly Fault[] {
  const fault = (state: string) => [{ key: `node/${node.id}`, text: `node ${nodeName(node)} is ${state}` }];
  if (hasRebootMark(node.spec)) return fault('being rebooted');
  if (isPresent(node)) return node.behindSinceMs === undefined ? [] : fault('behind with its network');
  const isRetired = node.spec.availability === 'drain' && node.manager === undefined;
  return isRetired
    ? []
    : fault(node.status.state === 'ready' ? 'unreachable as a manager' : node.status.state);
}

function linkFaults({ nodes }: SwarmFacts): readonly Fault[] {
  const present = nodes.filter(isPresent);
  return present.flatMap((node) =>
    present
      .filter((peer) => node.id < peer.id && (misses(node, peer) || misses(peer, node)))
      .map((peer) => ({
        key: `link/${node.id}/${peer.id}`,
        text: `the overlay between ${nodeName(node)} and ${nodeName(peer)} is broken`,
      })),
  );
}

/** Reports whether a slot has done its work for good, as a migration does. */
function hasCompleted(slot: readonly Task[]): boolean {
  return (
    slot.toSorted((left, right) => left.createdAtMs - right.createdAtMs).at(-1)?.status.state === 'COMPLETE'
  );
}

function serviceFaults(service: Service, tasks: readonly Task[], nodes: readonly Node[]): readonly Fault[] {
  const { id, spec, rebalancing } = service;
  const slots = [...Map.groupBy(tasks, ({ slot, nodeId }) => String(slot || nodeId)).values()];
  const isFine = (slot: readonly Task[]) =>
    slot.some(isReady) || (spec.task.restart.condition !== 'any' && hasCompleted(slot));
  const isExpected = (task: Task) =>
    isWanted(task) &&
    !isLeftBehind(
      service,
      nodes.find((node) => node.id === task.nodeId),
    );
  const missing = Math.max(
    slots.filter((slot) => slot.some(isExpected) && !isFine(slot)).length,
    replicasOf(spec.mode) - slots.filter(isFine).length,
  );
  const key = `service/${id}`;
  if (missing > 0) return [{ key, missing, text: `service ${spec.name} lacks ${missing} of its tasks` }];
  return rebalancing?.state === 'moving' ? [{ key, text: `service ${spec.name} is being rebalanced` }] : [];
}

function volumeFaults({ name, replication }: ClusterVolume): readonly Fault[] {
  if (replication === undefined) return [];
  const { state, reason } = replication;
  if (state === 'protected' || state === 'unplaced') return [];
  return [{ key: `volume/${name}/${reason}`, text: `volume ${name} is ${state} (${reason})` }];
}

function addressFaults({ nodes, addresses }: SwarmFacts): readonly Fault[] {
  return addresses
    .filter(({ state }) => state !== 'ready' && (state !== 'at-risk' || nodes.length > 1))
    .map(({ address, state, reason }) => ({
      key: `address/${address}/${state}`,
      text: `address ${address} is ${state} (${reason})`,
    }));
}

export function faultsOf(facts: SwarmFacts, accepted: readonly Fault[] = []): readonly Fault[] {
  return [
    ...facts.nodes.flatMap(nodeFaults),
    ...linkFaults(facts),
    ...facts.volumes.flatMap(volumeFaults),
    ...addressFaults(facts),
    ...lastingServices(facts).flatMap(({ service, tasks }) => serviceFaults(service, tasks, facts.nodes)),
  ].filter(
    ({ key, missing = 0 }) => !accepted.some((one) => one.key === key && missing <= (one.missing ?? 0)),
  );
}

/** A drained node cannot take over, so the drain itself leaves the volumes unprotected whose second copy it has. */
function goesOnWithout({ nodeId, replication, volume }: ClusterVolume, drainedId: string): boolean {
  if (nodeId === drainedId || replication?.state !== 'unprotected') return false;
  const mirror = volume?.mirror;
  return mirror === undefined || lastReportOf(mirror, mirror.plan.primary)?.device?.disk === 'up-to-date';
}

/** Returns the faults that forbid to go on with a marked node. A service that has left it has nothing more to lose. */
export function faultsBeside(
  facts: SwarmFacts,
  nodeId: string,
  accepted: readonly Fault[],
): readonly Fault[] {
  const remaining = facts.tasks.filter((task) => task.nodeId === nodeId && isReady(task));
  const services = facts.services.filter(({ id }) => remaining.some(({ serviceId }) => serviceId === id));
  const volumes = facts.volumes.filter((volume) => !goesOnWithout(volume, nodeId));
  return faultsOf({ ...facts, services, volumes }, accepted).filter(({ key }) => key !== `node/${nodeId}`);
}

/** The script prints how far it got, because an exit code could also mean that the reboot has cut the connection. */
export const REBOOT_SCRIPT = `echo skep:started=yes
text=$(systemctl reboot 2>&1) || [ $? -gt 128 ] || echo skep:refused=$text`;

/** Returns why that script has ordered no reboot; undefined if it has. */
export function rebootRefusal(output: {
  readonly stdout: string;
  readonly stderr: string;
}): string | undefined {
  const values = markedLines(output.stdout);
  if (values.has('started')) return values.get('refused')?.[0];
  return output.stderr.trim().split('\n').at(-1) || 'it does not answer';
}

/** With `pauses`, the swarm has too few managers to do without one. With `lost`, it would if all were there. */
export function quorumWithout({ nodes }: SwarmFacts, { id, manager }: Node): 'kept' | 'pauses' | 'lost' {
  if (manager === undefined) return 'kept';
  const others = nodes.filter((node) => node.manager !== undefined && node.id !== id);
  const usesEtcd = manager.raftAddress === '';
  const needed = usesEtcd ? 1 : quorumOf(others.length + 1);
  if (others.filter(isPresent).length >= needed) return 'kept';
  return others.length < needed ? 'pauses' : 'lost';
}

/** Without another node to take the tasks, a drain would only stop them for longer. */
export function needsDrain({ nodes }: SwarmFacts, nodeId: string): boolean {
  return nodes.some((node) => node.id !== nodeId && node.spec.availability === 'active' && isPresent(node));
}

/** Returns the volume with which the tasks of a service stay on a drained node. */
function keepingVolume({ volumes }: SwarmFacts, nodeId: string, serviceName: string): string | undefined {
  return volumes.find(
    ({ volume, replication, services = [] }) =>
      volume?.nodeId === nodeId && replication === undefined && services.includes(serviceName),
  )?.name;
}

/** Returns the services that could not start again, because their node takes no new tasks. */
export function strandedServices(facts: SwarmFacts, { id, spec }: Node): readonly string[] {
  if (spec.availability === 'active') return [];
  const names = facts.tasks
    .filter((task) => task.nodeId === id && isReady(task))
    .map((task) => task.serviceName);
  return [...new Set(names)].filter(
    (name) => !needsDrain(facts, id) || keepingVolume(facts, id, name) !== undefined,
  );
}

/** Returns the addresses that lead to a node, each with the other nodes that can serve it. */
function addressesOn({ addresses, nodes }: SwarmFacts, nodeId: string) {
  return addresses
    .filter(({ nodeIds }) => nodeIds.includes(nodeId))
    .map(({ address, nodeNames, standbyNames }) => {
      const names = [...nodeNames, ...standbyNames];
      return {
        address,
        others: nodes.filter((node) => node.id !== nodeId && names.includes(nodeName(node))),
      };
    });
}

/** Returns what a drained node has still to hand over. Tasks that find no other node are not waited for. */
export function pendingHandovers(
  facts: SwarmFacts,
  nodeId: string,
  leaving: readonly Service[],
): readonly string[] {
  const placed = facts.tasks.filter(
    ({ status }) => hasReached(status.state, 'ASSIGNED') && !isTerminal(status.state),
  );
  const tasks = placed.flatMap((task) => {
    const { serviceName, serviceId, status } = task;
    if (task.nodeId !== nodeId) {
      const isStarting = isWanted(task) && !isReady(task) && leaving.some(({ id }) => id === serviceId);
      return isStarting ? [`service ${serviceName} is starting on another node`] : [];
    }
    if (isWanted(task) && keepingVolume(facts, nodeId, serviceName) !== undefined) return [];
    return [
      `service ${serviceName} has a task there${status.waitsFor === undefined ? '' : ` (${status.message})`}`,
    ];
  });
  const volumes = facts.volumes
    .filter(({ volume }) => volume?.move !== undefined)
    .map(({ name }) => `volume ${name} is moving`);
  return [...new Set([...pendingAddresses(facts, nodeId), ...volumes, ...tasks])];
}

const MAX_FAILED_REPLACEMENTS = 3;

function hasFailed({ status }: SwarmFacts['tasks'][number]): boolean {
  return status.state === 'FAILED' || status.state === 'REJECTED';
}

/** Reports whether a service with a replicated volume is still on its way, so that its clients may fail. */
export function isDataMoving({ volumes, tasks }: SwarmFacts, leaving: readonly Service[]): boolean {
  const unready = leaving.filter(({ id }) => !tasks.some((task) => task.serviceId === id && isReady(task)));
  return volumes.some(
    ({ volume, replication, services }) =>
      volume?.move !== undefined ||
      (replication && unready.some(({ spec }) => services?.includes(spec.name))),
  );
}

/** Returns why a service that has left the node keeps failing since `earlier`; undefined if none does. */
export function failedHandover(
  earlier: SwarmFacts,
  facts: SwarmFacts,
  leaving: readonly Service[],
): string | undefined {
  const known = new Set(earlier.tasks.map(({ id }) => id));
  for (const { id, spec } of leaving) {
    const fresh = facts.tasks.filter((task) => task.serviceId === id && !known.has(task.id));
    const failed = fresh.filter(hasFailed);
    if (failed.length >= MAX_FAILED_REPLACEMENTS && !fresh.some(isReady))
      return `service ${spec.name} fails on other nodes: ${failed.at(-1)?.status.error}`;
  }
  return undefined;
}

export function pendingAddresses(facts: SwarmFacts, nodeId: string): readonly string[] {
  return addressesOn(facts, nodeId)
    .filter(({ others }) => others.some(({ spec }) => spec.availability !== 'drain' && !hasRebootMark(spec)))
    .map(({ address }) => `address ${address} leads there`);
}

/** Returns the ports of its own that a node has still to open before visitors return to it. */
export function pendingPorts(facts: SwarmFacts, nodeId: string): readonly string[] {
  return lastingServices(facts)
    .filter(({ service }) => service.spec.endpoint.ports.some(needsLocalTask))
    .filter(({ tasks }) => tasks.some((task) => task.nodeId === nodeId && isWanted(task) && !isReady(task)))
    .map(({ service }) => `service ${service.spec.name} is starting there`);
}

/** Returns the services without faults that have a task on the node. */
export function servicesOn(facts: SwarmFacts, nodeId: string): readonly Service[] {
  return lastingServices(facts)
    .filter(({ tasks }) => tasks.some((task) => task.nodeId === nodeId && isReady(task)))
    .filter(({ service, tasks }) => serviceFaults(service, tasks, facts.nodes).length === 0)
    .map(({ service }) => service);
}

/** Returns a sentence for each address and service whose clients notice the reboot. `moves` is the plan of the drain. */
export function interruptions(
  facts: SwarmFacts,
  nodeId: string,
  moves: readonly TaskMove[],
): readonly string[] {
  const addresses = addressesOn(facts, nodeId)
    .filter(({ others }) => others.length === 0)
    .map(({ address }) => `address ${address} is down until the server is back: no other node can serve it`);
  return [...addresses, ...interruptedServices(facts, nodeId, moves)];
}

function interruptedServices(
  facts: SwarmFacts,
  nodeId: string,
  moves: readonly TaskMove[],
): readonly string[] {
  const nodes = new Map(facts.nodes.map((node) => [node.id, node]));
  return lastingServices(facts).flatMap(({ service: { spec }, tasks }) => {
    const ready = tasks.filter(isReady);
    const subject = `service ${spec.name}`;
    if (!ready.some((task) => task.nodeId === nodeId)) return [];
    if (ready.some((task) => task.nodeId !== nodeId && !isCutOff(nodes, task))) return [];
    const isDown = `${subject} is down until the server is back`;
    const volume = keepingVolume(facts, nodeId, spec.name);
    if (volume !== undefined) return [`${isDown}: it stays with volume ${volume}`];
    if (!needsDrain(facts, nodeId) || isPerNode(spec.mode)) return [`${isDown}: no other node can run it`];
    if (facts.volumes.some(({ replication, services }) => replication && services?.includes(spec.name)))
      return [`${subject} pauses while it switches to the other copy of its volume`];
    const own = moves.filter(({ serviceName }) => serviceName === spec.name);
    if (own.length > 0 && own.every(({ toNodeId }) => toNodeId === ''))
      return [`${isDown}: no other node can run it`];
    return spec.update.order === 'start-first' ? [] : [`${subject} pauses while it moves to another node`];
  });
}
