import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import type { GenericResource, StoreObject, Task } from '../../../lib/domain/objects.ts';
import { formatGenericResource, parseNodeResources } from '../../../lib/services/generic-resource.ts';
import { decideScheduling } from '../../../manager/scheduler/scheduling.ts';
import { node, service, settle, task, taskSpec } from '../api/cluster-samples.ts';

const nodeWith = (id: string, ...resources: string[]) =>
  node(id, { description: { generic: { items: parseNodeResources(resources) } } });

const reserve = (...items: GenericResource[]) => ({
  spec: taskSpec({ reservations: { generic: { items } } }),
});
const gpus = (count: number) => reserve({ kind: 'GPU', count });
const pending = (id: string, changes: Partial<Task>) => task(id, 'web', 'PENDING', changes);

function schedule(...objects: readonly StoreObject[]): ReadonlyMap<string, Task> {
  return settle(decideScheduling, [service('web'), ...objects]).view.tasks;
}

function resultOf(tasks: ReadonlyMap<string, Task>, id: string): string {
  const found = tasks.get(id);
  if (found?.status.state !== 'ASSIGNED') return found?.status.message ?? 'no task';
  const items = found.assignedGeneric?.items ?? [];
  return `${found.nodeId} ${items.map(formatGenericResource).join(' ')}`;
}

describe('a task that reserves generic resources', () => {
  it('gets the requested number, with the names of named resources', () => {
    const counted = schedule(nodeWith('n1', 'GPU=2'), pending('t1', gpus(2)));
    assert.equal(resultOf(counted, 't1'), 'n1 GPU=2');
    const named = schedule(nodeWith('n1', 'GPU=B', 'GPU=A,GPU=C', 'SSD=5'), pending('t1', gpus(2)));
    assert.equal(resultOf(named, 't1'), 'n1 GPU=A GPU=B');
  });

  it('waits, and its status shows how many are free', () => {
    const missing = schedule(nodeWith('n1', 'GPU=1'), node('n2'), pending('t1', gpus(3)));
    assert.equal(
      resultOf(missing, 't1'),
      'no suitable node (insufficient GPU: 3 requested, 0 free on 1 node; insufficient GPU: 3 requested, 1 free on 1 node)',
    );
    const both = reserve({ kind: 'GPU', count: 1 }, { kind: 'SSD', count: 2 });
    const other = schedule(nodeWith('n1', 'GPU=1', 'SSD=X'), pending('t1', both));
    assert.match(resultOf(other, 't1'), /insufficient SSD: 2 requested, 1 free on 1 node/);
  });

  it('does not get those of another task until that has ended', () => {
    const holder = (state: 'RUNNING' | 'FAILED') =>
      task('old', 'web', state, {
        nodeId: 'n1',
        assignedGeneric: { items: [{ kind: 'GPU', name: 'A', count: 1 }] },
      });
    const [first, second] = [pending('t1', gpus(1)), pending('t2', gpus(1))];
    const held = schedule(nodeWith('n1', 'GPU=A', 'GPU=B'), holder('RUNNING'), first, second);
    assert.deepEqual([resultOf(held, 't1'), resultOf(held, 't2')].sort(), [
      'n1 GPU=B',
      'no suitable node (insufficient GPU: 1 requested, 0 free on 1 node)',
    ]);
    const free = schedule(nodeWith('n1', 'GPU=A', 'GPU=B'), holder('FAILED'), first, second);
    assert.deepEqual([resultOf(free, 't1'), resultOf(free, 't2')].sort(), ['n1 GPU=A', 'n1 GPU=B']);
  });

  it('runs on a node that has them, even if other nodes have fewer tasks', () => {
    const tasks = schedule(
      node('n1'),
      nodeWith('n2', 'GPU=1'),
      task('busy', 'web', 'RUNNING', { nodeId: 'n2' }),
      pending('t1', gpus(1)),
    );
    assert.equal(resultOf(tasks, 't1'), 'n2 GPU=1');
  });

  it('of a global service also needs them on its node', () => {
    const tasks = schedule(
      nodeWith('n1', 'GPU=A'),
      node('n2'),
      pending('t1', { ...gpus(1), nodeId: 'n1' }),
      pending('t2', { ...gpus(1), nodeId: 'n2' }),
    );
    assert.equal(resultOf(tasks, 't1'), 'n1 GPU=A');
    assert.match(resultOf(tasks, 't2'), /insufficient GPU: 1 requested, 0 free on 1 node/);
  });

  it('is not affected if a node has fewer of them than before', () => {
    const items = [
      { kind: 'GPU', name: 'gone', count: 1 },
      { kind: 'SSD', count: 9 },
    ];
    const old = task('old', 'web', 'RUNNING', { nodeId: 'n1', assignedGeneric: { items } });
    const tasks = schedule(nodeWith('n1', 'GPU=A', 'SSD=2'), old, pending('t1', gpus(1)));
    assert.equal(resultOf(tasks, 't1'), 'n1 GPU=A');
    const ssd = schedule(nodeWith('n1', 'SSD=2'), old, pending('t1', reserve({ kind: 'SSD', count: 1 })));
    assert.match(resultOf(ssd, 't1'), /1 requested, 0 free/);
  });

  it('never shares them with another task', async () => {
    const nodes = fc.array(fc.integer({ min: 0, max: 4 }), { minLength: 1, maxLength: 4 });
    const requests = fc.array(fc.integer({ min: 1, max: 3 }), { minLength: 1, maxLength: 8 });
    await fc.assert(
      fc.property(nodes, requests, fc.boolean(), (counts, wanted, byName) => {
        const objects = counts.map((count, index) => {
          const names = Array.from({ length: count }, (_, number) => `GPU=U${number}`);
          return nodeWith(`n${index}`, ...(byName ? names : count > 0 ? [`GPU=${count}`] : []));
        });
        // Each request has a different specification, because tasks of one version always request the same.
        const pendingTasks = wanted.map((count, index) =>
          task(`t${index}`, 'web', 'PENDING', { ...gpus(count), specVersion: index }),
        );
        const tasks = schedule(...objects, ...pendingTasks);
        const placed = [...tasks.values()].filter(({ status }) => status.state === 'ASSIGNED');
        for (const [index, count] of counts.entries()) {
          const items = placed
            .filter(({ nodeId }) => nodeId === `n${index}`)
            .flatMap((each) => each.assignedGeneric?.items ?? []);
          const names = items.flatMap(({ name }) => (name === undefined ? [] : [name]));
          assert.equal(new Set(names).size, names.length);
          assert.ok(items.reduce((sum, item) => sum + item.count, 0) <= count);
        }
        for (const each of placed) {
          const sum = (each.assignedGeneric?.items ?? []).reduce((total, item) => total + item.count, 0);
          assert.equal(sum, wanted[Number(each.id.slice(1))]);
        }
      }),
    );
  });
});
