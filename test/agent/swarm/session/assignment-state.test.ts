import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import {
  applyAssignments,
  ingressStateOf,
  networkStateOf,
  tasksOf,
  touchesNetwork,
  webPortsOf,
} from '../../../../agent/swarm/session/core/assignment-state.ts';
import type { AssignmentMessage, NetworkItem } from '../../../../lib/domain/assignment.ts';
import { sampleTask } from '../worker/sample-task.ts';

const NETWORK: NetworkItem = {
  kind: 'network',
  id: 'n',
  name: 'net',
  subnet: '10.1.0.0/24',
  internal: false,
  ingress: false,
};
const COMPLETE: AssignmentMessage = {
  kind: 'complete',
  appliesTo: '',
  resultsIn: '1',
  updates: [NETWORK, { kind: 'task', id: 'task1', task: sampleTask() }],
  removals: [],
};

describe('the assignments of a node', () => {
  it('start with a complete set, followed by changes', () => {
    const first = applyAssignments(null, COMPLETE);
    assert.ok(first !== null);
    assert.deepEqual([...tasksOf(first).keys()], ['task1']);
    const next = applyAssignments(first, {
      kind: 'incremental',
      appliesTo: '1',
      resultsIn: '2',
      updates: [{ ...NETWORK, id: 'm' }],
      removals: [{ kind: 'task', id: 'task1' }],
    });
    assert.ok(next !== null);
    assert.equal(tasksOf(next).size, 0);
    assert.deepEqual(
      networkStateOf(next).networks.map(({ id }) => id),
      ['n', 'm'],
    );
    assert.equal(tasksOf(first).size, 1, 'the earlier set is unchanged');
  });

  it('show the ports that the web requests for each task arrive at', () => {
    const routes = [
      { host: 'shop.example', path: '', port: 80 },
      { host: 'shop.example', path: '/api', port: 3_000 },
      { host: 'www.shop.example', path: '', port: 80 },
    ];
    const balancer = { kind: 'balancer', id: 's', name: 'shop', mode: 'vip', vips: [], ports: [] } as const;
    const tasks = ['s', 'other'].map((serviceId) => ({
      kind: 'task' as const,
      id: `${serviceId}-task`,
      task: { ...sampleTask(), id: `${serviceId}-task`, serviceId },
    }));
    const updates = [{ ...balancer, routing: { routes, redirects: [] } }, ...tasks];
    const state = applyAssignments(null, { ...COMPLETE, updates });
    assert.ok(state !== null);
    assert.deepEqual([...webPortsOf(state, ingressStateOf(state))], [['s-task', [80, 3_000]]]);
  });

  it('are refused if a message is missing', () => {
    const first = applyAssignments(null, COMPLETE);
    const gap = { kind: 'incremental', appliesTo: '7', resultsIn: '8', updates: [], removals: [] } as const;
    assert.equal(applyAssignments(first, gap), null);
    assert.equal(applyAssignments(null, { ...gap, appliesTo: '' }), null);
  });

  it('show whether a message changes the network', () => {
    const onlyTasks = {
      ...COMPLETE,
      kind: 'incremental',
      updates: [],
      removals: [{ kind: 'task', id: 'x' }],
    } as const;
    assert.equal(touchesNetwork(onlyTasks), false);
    assert.equal(touchesNetwork({ ...onlyTasks, removals: [{ kind: 'backend', id: 'x' }] }), true);
  });
});
