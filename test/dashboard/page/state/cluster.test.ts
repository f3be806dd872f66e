import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import {
  applyMessage,
  byName,
  EMPTY_CLUSTER,
  findRow,
  sortedRows,
} from '../../../../dashboard/page/state/cluster.ts';
import { groupTasks, NO_GROUPS } from '../../../../dashboard/page/state/task-groups.ts';
import type { ServerMessage, TaskRow } from '../../../../dashboard/protocol.ts';
import { manyRows, nodeRow, taskRow } from '../../../samples/dashboard-rows.ts';

const NOTHING = { nodes: [], services: [], tasks: [], networks: [], files: [] };

describe('a sorted table', () => {
  const rows = [{ name: 'h10' }, { name: 'h9', size: 2 }, { name: '' }, { name: 'h1', size: 10 }];

  it('sorts numbers in names by value, and always has rows without a value at the end', () => {
    const names = (isDescending: boolean) =>
      sortedRows(rows, ({ name }) => name, isDescending).map(({ name }) => name);
    assert.deepEqual(names(false), ['h1', 'h9', 'h10', '']);
    assert.deepEqual(names(true), ['h10', 'h9', 'h1', '']);
    const sizes = sortedRows(rows, ({ size }) => size, true).map(({ size }) => size);
    assert.deepEqual(sizes, [10, 2, undefined, undefined]);
  });
});

describe('the state of the cluster in the page', () => {
  it('is replaced by a complete message of the manager', () => {
    const before = applyMessage(EMPTY_CLUSTER, { kind: 'all', tables: manyRows(3, 4) });
    const after = applyMessage(before, { kind: 'all', tables: { ...NOTHING, nodes: [nodeRow('h9')] } });
    assert.deepEqual([...after.nodes.keys()], ['node-h9']);
    assert.equal(after.tasks.size, 0);
  });

  it('is updated by random changes like a map', async () => {
    const slot = fc.integer({ min: 1, max: 6 });
    const change = fc.record({ put: fc.uniqueArray(slot), gone: fc.uniqueArray(slot), sinceMs: fc.nat() });
    await fc.assert(
      fc.property(fc.array(change), (changes) => {
        let cluster = EMPTY_CLUSTER;
        const table = new Map<string, TaskRow>();
        for (const { put, gone, sinceMs } of changes) {
          const rows = put.map((at) => taskRow('web', at, 'h1', { sinceMs }));
          const ids = gone.filter((at) => !put.includes(at)).map((at) => `web-${at}`);
          const message: ServerMessage = { kind: 'changes', put: { tasks: rows }, gone: { tasks: ids } };
          cluster = applyMessage(cluster, message);
          for (const id of ids) table.delete(id);
          for (const row of rows) table.set(row.id, row);
        }
        assert.deepEqual(cluster.tasks, table);
      }),
      { seed: 28 },
    );
  });

  it('keeps the same objects for unchanged tables', () => {
    const before = applyMessage(EMPTY_CLUSTER, { kind: 'all', tables: manyRows(2, 2) });
    const after = applyMessage(before, { kind: 'changes', put: { nodes: [nodeRow('h1')] }, gone: {} });
    assert.equal(after.tasks, before.tasks);
    assert.notEqual(after.nodes, before.nodes);
  });

  it('sorts numbers in names by value, and finds rows by name or ID', () => {
    const nodes = new Map(['web10', 'web2', 'Web1'].map((name) => [`node-${name}`, nodeRow(name)]));
    assert.deepEqual(
      byName(nodes).map(({ name }) => name),
      ['Web1', 'web2', 'web10'],
    );
    assert.equal(findRow(nodes, 'web2')?.id, 'node-web2');
    assert.equal(findRow(nodes, 'node-web2')?.name, 'web2');
    assert.equal(findRow(nodes, 'web'), undefined);
  });
});

describe('tasks by node and service', () => {
  const grouped = (...tasks: TaskRow[]) =>
    groupTasks(new Map(tasks.map((task) => [task.id, task])), NO_GROUPS);
  const idsOn = (tasks: readonly TaskRow[], node: string) =>
    grouped(...tasks)
      .byNode.get(node)
      ?.map(({ id }) => id);

  it('contain a failed task until another task has its slot', () => {
    const failed = taskRow('web', 1, 'h1', { id: 'old', state: 'FAILED', desiredState: 'SHUTDOWN' });
    assert.deepEqual(idsOn([failed], 'node-h1'), ['old']);
    assert.deepEqual(idsOn([failed, taskRow('web', 1, 'h1')], 'node-h1'), ['web-1']);
    const done = taskRow('web', 1, 'h1', { state: 'COMPLETE' });
    assert.equal(idsOn([done], 'node-h1'), undefined);
  });

  it('keep the same objects for unchanged groups', () => {
    const { tasks } = applyMessage(EMPTY_CLUSTER, { kind: 'all', tables: manyRows(10, 5) });
    const before = groupTasks(tasks, NO_GROUPS);
    const [first] = tasks.values();
    assert.ok(first !== undefined);
    const after = groupTasks(new Map(tasks).set(first.id, { ...first, state: 'FAILED' }), before);
    const changed = [...after.byNode].filter(([node, group]) => before.byNode.get(node) !== group);
    assert.deepEqual(
      changed.map(([node]) => node),
      [first.nodeId],
    );
  });
});
