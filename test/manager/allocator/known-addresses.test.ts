import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { Node, StoreObject } from '../../../lib/domain/objects.ts';
import { decideAllocation } from '../../../manager/allocator/allocation.ts';
import { knownSpans, withKnownAddresses } from '../../../manager/allocator/known-addresses.ts';
import { LOG_FORMAT } from '../../../proto/log-format.ts';
import { cluster, network, node, service, settle, task, taskSpec } from '../api/cluster-samples.ts';

const MANAGER = node('m', { spec: { role: 'manager' }, description: { logFormat: LOG_FORMAT } });
const ADDRESS_COUNT = 13;

function inState(worker: Node, state: Node['status']['state']): Node {
  return { ...worker, status: { ...worker.status, state } };
}

function allocate(...objects: readonly StoreObject[]) {
  const small = network('net', { subnet: '10.1.0.0/28' }, '10.1.0.0/28');
  const { view } = settle(decideAllocation, [cluster(), MANAGER, small, service('s'), ...objects]);
  const tasks = [...view.tasks.values()];
  const addresses = tasks.flatMap(({ attachments }) => attachments.map(({ address }) => address));
  return { worker: view.nodes.get('w') ?? assert.fail(), tasks, addresses };
}

function newTasks(count: number) {
  const spec = taskSpec({ networks: [{ target: 'net', aliases: [] }] });
  return Array.from({ length: count }, (_, index) =>
    task(`t${index}`, 's', 'NEW', { spec, slot: index + 1 }),
  );
}

describe('the addresses of tasks that are removed while a node is away', () => {
  const earlier = allocate(node('w'), ...newTasks(6));
  const { worker } = allocate(inState(earlier.worker, 'disconnected'), ...earlier.tasks);

  for (const state of ['disconnected', 'unknown', 'down'] as const) {
    it(`go to no new task while it is ${state}`, () => {
      const { addresses } = allocate(inState(worker, state), ...newTasks(ADDRESS_COUNT - 6));
      assert.equal(new Set([...earlier.addresses, ...addresses]).size, ADDRESS_COUNT);
    });
  }

  it('are used if the subnet has no others', () => {
    assert.equal(allocate(worker, ...newTasks(ADDRESS_COUNT)).addresses.length, ADDRESS_COUNT);
  });

  it('are free when it has returned', () => {
    const returned = allocate(inState(worker, 'ready')).worker;
    assert.deepEqual(allocate(returned, ...newTasks(6)).addresses, earlier.addresses);
  });

  it('are all recorded in few spans, however scattered they are', () => {
    const scattered = Array.from({ length: 2_000 }, (_, index) => index ** 2);
    const spans = knownSpans(withKnownAddresses([inState(node('w'), 'down')], () => scattered));
    assert.ok(spans.length <= 500);
    assert.ok(
      scattered.every((address) => spans.some(({ first, last }) => first <= address && address <= last)),
    );
  });
});
