import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { networksOf, recordsOfName } from '../../../agent/network/dns/core/answers.ts';
import { createNetworkStateIndexer } from '../../../agent/network/dns/core/name-index.ts';
import type { Service, Task, TaskState } from '../../../lib/domain/objects.ts';
import { networkItems } from '../../../manager/dispatcher/core/assignment-set.ts';
import { stateFromObjects, viewOfState } from '../../../manager/store/core/memory-state.ts';
import { sampleService, sampleTask } from '../store/store-samples.ts';
import { host } from '../volume-swarm.ts';

const NETWORK = { kind: 'network', id: 'n', name: 'a_back', subnet: '10.1.0.0/24' } as const;
const BY_SLOT = 'db-{{.Task.Slot}}';
const VIP = 100;

type Row = readonly [slot: number, state: TaskState, desired?: Task['desiredState'], nodeId?: string];

/** Returns what the first task is told. The address of a task ends with the number of its row, from 1. */
function namesOf(hostname: string, rows: readonly Row[], replicas = 3, mode: 'vip' | 'dnsrr' = 'vip') {
  const blank = sampleService('s', 'a_db');
  const service: Service = {
    ...blank,
    spec: { ...blank.spec, mode: { kind: 'replicated', replicas } },
    endpoint: { mode, ports: [], vips: mode === 'vip' ? [{ networkId: 'n', address: `10.1.0.${VIP}` }] : [] },
  };
  const tasks = rows.map(([slot, state, desiredState = 'RUNNING', nodeId = 'h1'], index): Task => {
    const task = sampleTask(`t${index + 1}`, 's', nodeId, slot);
    return {
      ...task,
      serviceName: 'a_db',
      desiredState,
      spec: { ...task.spec, container: { ...task.spec.container, hostname } },
      status: { state, timestampMs: 0, message: '' },
      attachments: [{ networkId: 'n', address: `10.1.0.${index + 1}`, aliases: ['db'] }],
    };
  });
  const lost = { ...host('lost'), status: { state: 'down', message: '', address: '' } } as const;
  const view = viewOfState(stateFromObjects([host('h1'), host('h2'), lost, service, ...tasks], 1));
  const items = [...networkItems(view).values()];
  const index = createNetworkStateIndexer()({
    peers: [],
    networks: [{ ...NETWORK, internal: false, ingress: false }],
    balancers: items.filter((item) => item.kind === 'balancer'),
    backends: items.filter((item) => item.kind === 'backend'),
  });
  return (name: string | number) => {
    const asked = typeof name === 'string' ? name : `${name}.0.1.10.in-addr.arpa`;
    const answer = recordsOfName(index, networksOf(index, '10.1.0.1'), asked);
    return answer?.records.map(({ type, data }) => (type === 'PTR' ? data : Number(data.split('.')[3])));
  };
}

describe('a host name of one task', () => {
  it('resolves in both directions before the task is ready, and while it stops', () => {
    const ask = namesOf(BY_SLOT, [
      [1, 'ASSIGNED'],
      [2, 'STARTING'],
      [3, 'RUNNING', 'SHUTDOWN'],
    ]);
    assert.deepEqual(['db-1', 'DB-2.a_back', 'db-3'].map(ask), [[1], [2], [3]]);
    assert.deepEqual([1, 2, 3].map(ask), [['db-1'], ['db-2'], ['db-3']]);
    assert.deepEqual(['db', 'tasks.db'].map(ask), [[VIP], []]);
  });

  it('stays with the old task of its slot until that stops', () => {
    assert.deepEqual(
      namesOf(BY_SLOT, [
        [1, 'RUNNING', 'SHUTDOWN'],
        [1, 'READY', 'READY'],
      ])('db-1'),
      [1],
    );
    const startFirst = namesOf(BY_SLOT, [
      [1, 'RUNNING'],
      [1, 'STARTING'],
    ]);
    assert.deepEqual(['db-1', 1, 2].map(startFirst), [[1], ['db-1'], ['a_db.1.t2.a_back']]);
  });

  it('leaves a lost node only for a successor', () => {
    const ask = namesOf(BY_SLOT, [
      [1, 'STARTING'],
      [1, 'RUNNING', 'SHUTDOWN', 'lost'],
      [2, 'RUNNING', 'RUNNING', 'lost'],
    ]);
    assert.deepEqual(['db-1', 'db-2', 'all-tasks.db'].map(ask), [[1], [3], [1, 3]]);
  });

  it('needs no template in a service with one replica, but does not hide its VIP', () => {
    assert.deepEqual(namesOf('first', [[1, 'STARTING']], 1)('first'), [1]);
    assert.deepEqual(['db', 1].map(namesOf('db', [[1, 'STARTING']], 1)), [[VIP], ['a_db.1.t1.a_back']]);
    for (const name of ['db', 'a_db'])
      assert.deepEqual([name, `tasks.${name}`].map(namesOf(name, [[1, 'STARTING']], 1, 'dnsrr')), [[1], []]);
  });
});

describe('a host name of several tasks', () => {
  it('only lists ready ones, even while one task has it', () => {
    assert.deepEqual(namesOf('same', [[1, 'STARTING']])('same'), []);
    assert.deepEqual(namesOf('{{.Service.ID}}', [[1, 'STARTING']])('s'), []);
    const ask = namesOf('same', [
      [1, 'STARTING'],
      [2, 'RUNNING'],
    ]);
    assert.deepEqual(['same', 2].map(ask), [[2], ['a_db.2.t2.a_back']]);
  });

  it('is that of a node with several replicas', () => {
    const ask = namesOf('{{.Node.ID}}', [
      [1, 'STARTING'],
      [2, 'STARTING'],
      [3, 'STARTING', 'RUNNING', 'h2'],
    ]);
    assert.deepEqual(['h1', 'h2'].map(ask), [[], [3]]);
  });
});

it('all-tasks lists the tasks that have been started, ready or not', () => {
  const ask = namesOf('same', [
    [1, 'STARTING'],
    [2, 'RUNNING'],
    [3, 'RUNNING', 'SHUTDOWN'],
    [3, 'READY', 'READY'],
  ]);
  for (const name of ['db', 'a_db', 'db.a_back']) assert.deepEqual(ask(`all-tasks.${name}`), [1, 2, 3]);
  assert.equal(ask('all-tasks.a_other'), undefined);
});
