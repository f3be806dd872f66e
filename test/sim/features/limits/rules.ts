import assert from 'node:assert/strict';
import { networksOf, recordsOfName } from '../../../../agent/network/dns/core/answers.ts';
import { createHomeFinder } from '../../../../agent/network/dns/core/homes.ts';
import { createNetworkStateIndexer } from '../../../../agent/network/dns/core/name-index.ts';
import type { NetworkState } from '../../../../lib/domain/assignment.ts';
import { type Event, hasReached, isTerminal, isWanted, type Task } from '../../../../lib/domain/objects.ts';
import { stackOf } from '../../../../lib/text/labels.ts';
import { visibleEvents, visibleView } from '../../../../manager/access/core/visible.ts';
import type { StoreView } from '../../../../manager/store/store.ts';
import { CUSTOMERS, callerOf, LIMITS, otherThan } from './customers.ts';

export function customerOf(name: string): string | undefined {
  return CUSTOMERS.find((stack) => name.startsWith(`${stack}_`));
}

export function waitsForRoom({ status }: Task): boolean {
  return status.error?.startsWith('no room in stack') === true;
}

/** The most that a stack was ever granted. */
export interface Granted {
  tasks: number;
  memoryBytes: number;
  /** The return from a version that has not succeeded needs no room. */
  hasReturned: boolean;
}

const bytesOf = ({ limits }: Task['spec']) => limits.memoryBytes ?? LIMITS.defaultMemoryBytes;

/** Counts without the ledger. */
export function checkLimits(view: StoreView, stack: string, most: Granted): void {
  let [tasks, memoryBytes, settledBytes] = [0, 0, 0];
  for (const { id, spec } of [...view.services.values()].filter((one) => stackOf(one) === stack)) {
    const placed = view
      .tasksOfService(id)
      .filter(
        (task) =>
          isWanted(task) && hasReached(task.status.state, 'ASSIGNED') && !isTerminal(task.status.state),
      );
    const slots = new Map(placed.map((task) => [task.slot || task.nodeId, task]));
    const replicas = spec.mode.kind === 'replicated' ? spec.mode.replicas : Infinity;
    tasks += Math.min(slots.size, replicas);
    for (const task of slots.values()) memoryBytes += bytesOf(task.spec);
    const settled = [...slots.values()].filter((task) => bytesOf(task.spec) === bytesOf(spec.task));
    settledBytes += Math.min(settled.length, replicas) * bytesOf(spec.task);
  }
  assert.ok(tasks <= most.tasks, `limits: ${stack} has ${tasks} tasks`);
  assert.ok(memoryBytes <= 2 * most.memoryBytes, `limits: ${stack} has ${memoryBytes} bytes`);
  assert.ok(
    most.hasReturned || settledBytes <= most.memoryBytes,
    `limits: ${stack} keeps ${settledBytes} bytes`,
  );
}

/** `wasWanted` tells the state of the task before this entry. */
export function checkUntouched(view: StoreView, stack: string, task: Task, wasWanted: boolean): void {
  const { serviceName, serviceId, madeRoomFor, nodeId, status } = task;
  assert.ok(
    customerOf(madeRoomFor ?? '') !== otherThan(stack),
    `neighbours: ${madeRoomFor} has displaced ${serviceName}`,
  );
  if (serviceName !== `${stack}_client`) return;
  assert.ok(!waitsForRoom(task), `limits: the replacement of ${serviceName} waits`);
  if (!wasWanted || isWanted(task) || status.state !== 'RUNNING' || madeRoomFor !== undefined) return;
  const service = view.services.get(serviceId);
  const hasCause =
    view.nodes.get(nodeId)?.spec.availability !== 'active' || service?.rebalancing !== undefined;
  const isMoved =
    view
      .tasksOfService(serviceId)
      .some((next) => isWanted(next) && (hasCause || (next.nodeId !== '' && next.nodeId !== nodeId))) &&
    service?.specVersion === task.specVersion;
  assert.ok(
    isMoved || view.nodes.get(nodeId)?.status.state !== 'ready',
    `neighbours: ${serviceName} is stopped`,
  );
}

export function checkHidden(view: StoreView, stack: string): void {
  const { services, networks, tasks, stacks, deploys, volumes, owners, nodes } = visibleView(
    view,
    callerOf(otherThan(stack)),
  );
  const names = [
    ...[...services.values(), ...networks.values(), ...volumes.values()].map(({ spec }) => spec.name),
    ...[...tasks.values()].map(({ serviceName }) => serviceName),
    ...[...stacks.values(), ...owners.values()].map(({ name }) => name),
    ...[...nodes.values()].flatMap(({ description }) => [
      ...(description?.volumes ?? []),
      ...(description?.images ?? []).flatMap(({ references }) => references),
    ]),
    ...[...deploys.values()].map((one) => one.stack),
  ];
  const shown = names.find((name) => name.startsWith(stack));
  assert.ok(shown === undefined, `neighbours: ${otherThan(stack)} sees ${shown}`);
}

export function checkHiddenEvents(view: StoreView, stack: string, events: readonly Event[]): void {
  for (const {
    type,
    attributes: { name },
  } of visibleEvents(view, callerOf(otherThan(stack)), events))
    assert.ok(
      !name?.startsWith(stack),
      `neighbours: ${otherThan(stack)} sees an event of the ${type} ${name}`,
    );
}

/** Returns the rule for the states of one node: the short names of a customer's task lead to no other stack. */
export function createNameCheck(nodeId: string): (state: NetworkState) => void {
  const [indexOf, homesOf] = [createNetworkStateIndexer(), createHomeFinder()];
  return (state) => {
    const clients = state.backends.filter((one) => one.nodeId === nodeId && customerOf(one.taskName));
    if (clients.length === 0) return;
    const [index, homeOf] = [indexOf(state), homesOf(state)];
    for (const client of clients) {
      const networks = networksOf(index, client.attachments[0]?.address ?? '');
      for (const name of ['sql', 'tasks.sql', 'client']) {
        for (const { data } of recordsOfName(index, networks, name, homeOf(client))?.records ?? []) {
          const owners = (index.owners.get(data) ?? []).map((one) =>
            one.kind === 'backend' ? one.taskName : one.name,
          );
          const isOwn = owners.some((owner) => customerOf(owner) === customerOf(client.taskName));
          assert.ok(isOwn, `neighbours: ${name} leads ${client.taskName} to ${owners.join()}`);
        }
      }
    }
  };
}
