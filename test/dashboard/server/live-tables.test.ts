import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import type { ServerMessage, TableName } from '../../../dashboard/protocol.ts';
import {
  countDirtyRows,
  emptyTables,
  formatAll,
  type LiveTables,
  markAllRows,
  markChangedRows,
  markWaitingTasks,
  takeChanges,
} from '../../../dashboard/server/core/live-tables.ts';
import type { Change, Service, StoreObject, TaskState } from '../../../lib/domain/objects.ts';
import { applyTransaction, createState, viewOfState } from '../../../manager/store/core/memory-state.ts';
import type { StoreView } from '../../../manager/store/store.ts';
import { sampleObject, sampleService, sampleTask } from '../../manager/store/store-samples.ts';

type Rows = Map<string, unknown>;

/** Applies a message to the rows that a page knows, which are identified by table and ID. */
function applyMessage(known: Rows, text: string): void {
  const message = JSON.parse(text) as ServerMessage;
  if (message.kind === 'all') known.clear();
  const put = message.kind === 'all' ? message.tables : message.kind === 'changes' ? message.put : {};
  for (const [table, rows] of Object.entries(put))
    for (const row of rows) known.set(`${table} ${row.id}`, row);
  const gone = message.kind === 'changes' ? message.gone : {};
  for (const [table, ids] of Object.entries(gone)) for (const id of ids) known.delete(`${table} ${id}`);
}

/** Sends all pending changes in messages with at most this number of rows. */
function sendRest(tables: LiveTables, view: StoreView, limit: number, rows: Rows): void {
  while (countDirtyRows(tables) > 0) {
    const text = takeChanges(tables, view, limit);
    if (text !== undefined) applyMessage(rows, text);
  }
}

function allRows(view: StoreView): Rows {
  const tables = emptyTables();
  markAllRows(tables, view);
  while (countDirtyRows(tables) > 0) takeChanges(tables, view, 1_000);
  const rows: Rows = new Map();
  applyMessage(rows, [...formatAll(tables, 2)].join(''));
  return rows;
}

const id = fc.constantFrom('a', 'b', 'c');
const state = fc.constantFrom<TaskState>('NEW', 'PENDING', 'PREPARING', 'RUNNING', 'COMPLETE', 'FAILED');
const anyTask = fc
  .tuple(id, id, id, state, fc.constantFrom<TaskState>('READY', 'RUNNING', 'SHUTDOWN'))
  .map(([taskId, serviceId, nodeId, now, desiredState]): StoreObject => {
    const task = sampleTask(`t${taskId}`, serviceId, nodeId);
    return { ...task, desiredState, status: { ...task.status, state: now } };
  });
function waitingFor(service: Service, other: string): Service {
  const dependsOn = { items: [{ service: other, condition: 'started' }] } as const;
  return { ...service, spec: { ...service.spec, dependsOn } };
}
const anyService = fc.tuple(id, id, fc.boolean()).map(([serviceId, other, waits]): StoreObject => {
  const service = sampleService(serviceId, serviceId);
  return waits && other !== serviceId ? waitingFor(service, other) : service;
});
const anyNode = fc.tuple(id, fc.constantFrom('ready', 'down')).map(([nodeId, now]): StoreObject => {
  const node = sampleObject('node', nodeId, now);
  assert.ok(node.kind === 'node');
  return { ...node, status: { state: now === 'down' ? 'down' : 'ready', message: '', address: '' } };
});
const anyOther = fc
  .tuple(fc.constantFrom('network', 'secret', 'config'), id, id, fc.constantFrom('', '.2'))
  .map(([kind, objectId, note, version]) =>
    sampleObject(kind as 'network', `${kind}${objectId}${kind === 'network' ? '' : version}`, note),
  );
const anyChange = fc
  .tuple(fc.oneof(anyTask, anyTask, anyService, anyNode, anyOther), fc.integer({ min: 0, max: 3 }))
  .map(
    ([object, dice]): Change =>
      dice === 0 ? { kind: 'remove', objectKind: object.kind, id: object.id } : { kind: 'put', object },
  );

function started(taskId: string, serviceId: string, desiredState: TaskState): StoreObject {
  const task = sampleTask(taskId, serviceId, serviceId);
  return { ...task, desiredState, status: { ...task.status, state: 'RUNNING' } };
}

/** Three nodes with one service each. The first service depends on the second. */
const INITIAL: readonly Change[] = [
  ...['a', 'b', 'c'].map((nodeId) => sampleObject('node', nodeId, 'ready')),
  waitingFor(sampleService('a', 'a'), 'b'),
  ...['b', 'c'].map((serviceId) => sampleService(serviceId, serviceId)),
  ...[started('ta', 'a', 'READY'), started('tb', 'b', 'RUNNING'), started('tc', 'c', 'RUNNING')],
].map((object) => ({ kind: 'put', object }));

describe('the tables of the dashboard', () => {
  it('are equal after single updates and after a complete one, for any changes', async () => {
    const steps = fc.array(fc.tuple(fc.array(anyChange, { maxLength: 4 }), fc.integer({ min: 0, max: 5 })), {
      maxLength: 8,
      size: 'max',
    });
    await fc.assert(
      fc.property(steps, (transactions) => {
        const [stored, tables, rows] = [createState(), emptyTables(), new Map()];
        const view = viewOfState(stored);
        [[INITIAL, 100] as const, ...transactions].forEach(([changes, limit], place) => {
          const happened = applyTransaction(stored, { changes, proposedAtMs: place }, place + 1);
          markChangedRows(tables, view, happened);
          if (countDirtyRows(tables) > 0) markWaitingTasks(tables);
          // Sometimes only a part is sent before further changes.
          const text = takeChanges(tables, view, limit);
          if (text !== undefined) applyMessage(rows, text);
        });
        sendRest(tables, view, 2, rows);
        assert.deepEqual(rows, allRows(view));
      }),
      { seed: 24, numRuns: 300 },
    );
  });

  it('cause no message for invisible changes', () => {
    const [stored, tables] = [createState(), emptyTables()];
    const view = viewOfState(stored);
    const change = (object: StoreObject, index: number) => {
      const transaction = { changes: [{ kind: 'put', object } as const], proposedAtMs: 1 };
      markChangedRows(tables, view, applyTransaction(stored, transaction, index));
      return takeChanges(tables, view, 100);
    };
    const task = sampleTask('t', 's', 'n');
    assert.match(change(task, 1) ?? '', /"tasks":\[\{"id":"t"/);
    assert.equal(change({ ...task, statusAppliedAtMs: 99 }, 2), undefined);
  });

  it('have rows for all objects, without the content of secrets', () => {
    const stored = createState();
    const service = sampleService('s', 'web');
    const ports = [
      { protocol: 'tcp', targetPort: 80, publishedPort: 8_080, publishMode: 'ingress' },
      { protocol: 'tcp', targetPort: 81, publishedPort: 8_081, publishMode: 'host' },
    ] as const;
    const key = { name: 'password', target: 'key', uid: '0', gid: '0', mode: 0o444 };
    const container = {
      ...service.spec.task.container,
      mounts: [{ kind: 'volume', source: 'data', target: '/data', readOnly: false } as const],
      // The third version, mounted at two paths.
      secrets: {
        items: [
          { ...key, id: 'x.3' },
          { ...key, id: 'x.3', target: 'other' },
        ],
      },
    };
    const task = { ...service.spec.task, container, networks: [{ target: 'net', aliases: [] }] };
    const secret = sampleObject('secret', 'x', 'password');
    assert.ok(secret.kind === 'secret');
    const objects: readonly StoreObject[] = [
      { ...service, spec: { ...service.spec, endpoint: { mode: 'vip', ports }, task } },
      { ...sampleTask('t', 's', 'n'), status: { state: 'RUNNING', timestampMs: 7, message: 'started' } },
      sampleObject('node', 'n', ''),
      { ...secret, data: Buffer.from('hunter2') },
    ];
    const changes = objects.map((object) => ({ kind: 'put', object }) as const);
    applyTransaction(stored, { changes, proposedAtMs: 1 }, 1);
    const rows = allRows(viewOfState(stored));
    const rowOf = (table: TableName, rowId: string) => rows.get(`${table} ${rowId}`);
    assert.deepEqual(rowOf('services', 's'), {
      ...{ id: 's', version: 1, name: 'web', stack: '', mode: 'replicated', image: 'web:1' },
      ...{ running: 1, desired: 2, ports: ['*:8080->80/tcp'], domains: [] },
      ...{ networks: ['net'], files: ['x'], volumes: ['data'] },
    });
    assert.deepEqual(rowOf('tasks', 't'), {
      ...{ id: 't', serviceId: 's', slot: 1, nodeId: 'n', state: 'RUNNING', desiredState: 'RUNNING' },
      ...{ sinceMs: 7, message: '', version: 1, image: 'web:1' },
    });
    assert.deepEqual(rowOf('files', 'x'), {
      ...{ id: 'x', kind: 'secret', name: 'password', stack: '', createdAtMs: 1, updatedAtMs: 1, number: 1 },
    });
    const text = JSON.stringify([...rows]);
    for (const leak of ['hunter2', Buffer.from('hunter2').toString('base64')])
      assert.ok(!text.includes(leak));
  });
});

it('a replica counts as completed only if it is not restarted', () => {
  const completedWith = (condition: 'none' | 'any') => {
    const [service, task] = [sampleService('a', 'a'), sampleTask('t', 'a', 'n')];
    const spec = { ...task.spec, restart: { ...task.spec.restart, condition } };
    const ended = { ...task, spec, status: { ...task.status, state: 'COMPLETE' } } as const;
    const store = createState();
    const changes = [service, ended].map((object): Change => ({ kind: 'put', object }));
    applyTransaction(store, { changes, proposedAtMs: 0 }, 1);
    return (allRows(viewOfState(store)).get('services a') as { completed?: number }).completed;
  };
  assert.deepEqual([completedWith('none'), completedWith('any')], [1, undefined]);
});
