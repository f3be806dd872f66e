import assert from 'node:assert/strict';
import { networksOf, recordsOfName } from '../../../../agent/network/dns/core/answers.ts';
import { createHomeFinder } from '../../../../agent/network/dns/core/homes.ts';
import { createNetworkStateIndexer } from '../../../../agent/network/dns/core/name-index.ts';
import type { NetworkState } from '../../../../lib/domain/assignment.ts';
import { hasReached, isTerminal, isWanted, type Task } from '../../../../lib/domain/objects.ts';
import { stackOf } from '../../../../lib/text/labels.ts';
import { visibleView } from '../../../../manager/access/core/visible.ts';
import type { StoreView } from '../../../../manager/store/store.ts';
import { CUSTOMERS, callerOf, LIMITS, otherThan } from './customers.ts';

export function customerOf(name: string): string | undefined {
  return CUSTOMERS.find((stack) => name.startsWith(`${stack}_`));
}

export function waitsForRoom({ status }: Task): boolean {
  return status.error?.startsWith('no room in stack') === true;
}

/** Counts without the ledger. `maxTasks` is the most that the stack was ever granted. */
export function checkLimits(view: StoreView, stack: string, maxTasks: number, maxMemoryBytes: number): void {
  let [tasks, memoryBytes] = [0, 0];
  for (const { id, spec } of [...view.services.values()].filter((one) => stackOf(one) === stack)) {
    const placed = view
      .tasksOfService(id)
      .filter(
        (task) =>
          isWanted(task) && hasReached(task.status.state, 'ASSIGNED') && !isTerminal(task.status.state),
      );
    const slots = new Map(placed.map((task) => [task.slot || task.nodeId, task]));
    tasks += Math.min(slots.size, spec.mode.kind === 'replicated' ? spec.mode.replicas : Infinity);
    for (const task of slots.values())
      memoryBytes += task.spec.limits.memoryBytes ?? LIMITS.defaultMemoryBytes;
  }
  assert.ok(tasks <= maxTasks, `limits: ${stack} has ${tasks} tasks`);
  assert.ok(memoryBytes <= 2 * maxMemoryBytes, `limits: ${stack} has ${memoryBytes} bytes`);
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
  const isMoved =
    view.tasksOfService(serviceId).some(isWanted) &&
    view.services.get(serviceId)?.specVersion === task.specVersion;
  assert.ok(
    isMoved || view.nodes.get(nodeId)?.status.state !== 'ready',
    `neighbours: ${serviceName} is stopped`,
  );
}

export function checkHidden(view: StoreView, stack: string): void {
  const { services, networks, tasks, stacks, deploys } = visibleView(view, callerOf(otherThan(stack)));
  const names = [
    ...[...services.values(), ...networks.values()].map(({ spec }) => spec.name),
    ...[...tasks.values()].map(({ serviceName }) => serviceName),
    ...[...stacks.values()].map(({ name }) => name),
    ...[...deploys.values()].map((one) => one.stack),
  ];
  const shown = names.find((name) => name.startsWith(stack));
  assert.ok(shown === undefined, `neighbours: ${otherThan(stack)} sees ${shown}`);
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
