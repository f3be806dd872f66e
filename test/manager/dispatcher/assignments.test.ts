import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import type { AssignmentItem, AssignmentMessage } from '../../../lib/domain/assignment.ts';
import type { Change, Network, Node, Service, Task, TaskState } from '../../../lib/domain/objects.ts';
import { trackNodeTasks } from '../../../manager/dispatcher/assignment-stream.ts';
import {
  type AssignmentSet,
  completeMessage,
  incrementalMessage,
  isSameAssignment,
  itemKey,
  networkItems,
  taskItems,
} from '../../../manager/dispatcher/core/assignment-set.ts';
import { createNetworkStates } from '../../../manager/dispatcher/core/network-state.ts';
import { createDrainTracker } from '../../../manager/dispatcher/drain-tracker.ts';
import { applyTransaction, createState, viewOfState } from '../../../manager/store/core/memory-state.ts';
import { networkSpec } from '../../samples/network.ts';
import { sampleService, sampleTask } from '../store/store-samples.ts';
import { descriptionOf, nodeObject } from './cluster-fixture.ts';

const STATES: readonly TaskState[] = ['NEW', 'PENDING', 'ASSIGNED', 'READY', 'RUNNING', 'FAILED'];

function task(id: string, nodeId: string, change: Partial<Task> = {}): Task {
  return {
    ...sampleTask(id, 'web', nodeId),
    attachments: [{ networkId: 'n', address: '10.0.0.9', aliases: [] }],
    ...change,
  };
}

function inState(state: TaskState, change: Partial<Task> = {}): Partial<Task> {
  return { status: { state, timestampMs: 1, message: '' }, ...change };
}

function network(id: string, subnet: string): Network {
  const spec = networkSpec({ name: id });
  return { kind: 'network', id, version: 0, createdAtMs: 0, updatedAtMs: 0, spec, subnet };
}

/** Returns a view of a store, and a function that changes it. */
function stateOf(...changes: Change[]) {
  const state = createState();
  const apply = (...more: Change[]) =>
    void applyTransaction(state, { changes: more, proposedAtMs: 0 }, state.index + 1);
  apply(...changes);
  return { view: viewOfState(state), apply };
}

const noneWithdrawn = () => false;

const put = (object: Extract<Change, { kind: 'put' }>['object']): Change => ({ kind: 'put', object });

function kindsAndIds(items: AssignmentSet): string[] {
  return [...items.keys()].sort();
}

describe('the assignments of a node', () => {
  it('contain its tasks after they are assigned, until they are removed from the store', () => {
    const { view } = stateOf(
      ...STATES.map((state) => put(task(`mine-${state}`, 'n1', inState(state)))),
      put(task('other', 'n2', inState('RUNNING'))),
    );
    assert.deepEqual(kindsAndIds(taskItems(view.tasksOfNode('n1'), noneWithdrawn)), [
      'task/mine-ASSIGNED',
      'task/mine-FAILED',
      'task/mine-READY',
      'task/mine-RUNNING',
    ]);
  });

  it('contain a peer for each reachable node, and networks that have a subnet', () => {
    const description = descriptionOf('h1');
    const { view } = stateOf(
      put(nodeObject('n1', { description, routerAddress: '10.255.0.1' })),
      put(nodeObject('n2', { description })),
      put(nodeObject('n3', { routerAddress: '10.255.0.3' })),
      put(network('net1', '10.0.1.0/24')),
      put(network('net2', '')),
    );
    assert.deepEqual(kindsAndIds(networkItems(view)), ['network/net1', 'peer/n1']);
  });

  it('contain the routes of a new service before it has its addresses', () => {
    const { endpoint: _, ...service } = sampleService('admin', 'admin');
    const routes = [{ host: 'shop.test', path: '/admin', port: 80 }];
    const ingress = { routes, redirects: [], allowed: ['10.0.0.0/8'] };
    const { view, apply } = stateOf(put(service));
    assert.deepEqual(kindsAndIds(networkItems(view)), []);
    apply(put({ ...service, spec: { ...service.spec, ingress } }));
    const [item] = networkItems(view).values();
    assert.ok(item?.kind === 'balancer');
    assert.ok(item.web?.routes.some(({ steps }) => steps.some(({ allow }) => allow !== undefined)));
    assert.deepEqual([item.vips, item.ports], [[], []]);
  });

  it('contain backends that are ready while their task and node run, unless the task has to stop', () => {
    const up = nodeObject('n1', { status: { state: 'ready', message: '', address: '' } });
    const down = nodeObject('n2', { status: { state: 'down', message: '', address: '' } });
    const { view } = stateOf(
      put(up),
      put(down),
      put(task('good', 'n1', inState('RUNNING'))),
      put(task('starting', 'n1', inState('STARTING'))),
      put(task('leaving', 'n1', inState('RUNNING', { desiredState: 'SHUTDOWN' }))),
      put(task('lost', 'n2', inState('RUNNING'))),
      put(task('over', 'n1', inState('SHUTDOWN'))),
      put(task('waiting', '', inState('PENDING'))),
      put(task('bare', 'n1', inState('RUNNING', { attachments: [] }))),
    );
    const ready = [...networkItems(view).values()].flatMap((item) =>
      item.kind === 'backend' ? [[item.id, item.ready] as const] : [],
    );
    assert.deepEqual(Object.fromEntries(ready), { good: true, starting: false, leaving: false, lost: false });
  });

  it('contain no backend for a task that waits for the address of another one', () => {
    const waiting = inState('READY', { inPlace: true, desiredState: 'READY' });
    const tasks = { attachments: [{ networkId: 'n', address: '10.0.0.8', aliases: [] }] };
    const { view, apply } = stateOf(
      put(task('old', 'n1', inState('RUNNING', { desiredState: 'SHUTDOWN' }))),
      put(task('heir', 'n2', waiting)),
      put(task('other', 'n2', { ...waiting, ...tasks })),
    );
    assert.deepEqual(kindsAndIds(networkItems(view)), ['backend/old', 'backend/other']);
    apply(put(task('old', 'n1', inState('SHUTDOWN'))));
    assert.deepEqual(kindsAndIds(networkItems(view)), ['backend/heir', 'backend/other']);
  });

  it('contain the hostnames of tasks, with their templates evaluated', () => {
    const named = (id: string, hostname: string): Task => {
      const base = task(id, 'n1', inState('RUNNING'));
      return { ...base, spec: { ...base.spec, container: { ...base.spec.container, hostname } } };
    };
    const { view } = stateOf(
      put(nodeObject('n1', { description: { ...descriptionOf('n1'), hostname: 'h1' } })),
      put(named('fixed', 'db')),
      put(named('made', '{{.Node.Hostname}}-{{.Task.ID}}')),
      put(named('wrong', '{{.Nothing}}')),
      put(task('plain', 'n1', inState('RUNNING'))),
    );
    const names = [...networkItems(view).values()].flatMap((item) =>
      item.kind === 'backend' ? [[item.id, item.hostname]] : [],
    );
    const expected = { fixed: 'db', made: 'h1-made', wrong: undefined, plain: undefined };
    assert.deepEqual(Object.fromEntries(names), expected);
  });

  it('contain backends that are ready while their health check passes, with a low weight if it is unstable', () => {
    const states = ['starting', 'healthy', 'failing', 'unhealthy'] as const;
    const { view } = stateOf(
      put(nodeObject('n1', { status: { state: 'ready', message: '', address: '' } })),
      ...states.map((health) =>
        put(task(health, 'n1', { status: { state: 'RUNNING', timestampMs: 1, message: '', health } })),
      ),
    );
    const found = [...networkItems(view).values()].flatMap((item) =>
      item.kind === 'backend' ? [[item.id, item.ready, item.weight] as const] : [],
    );
    assert.deepEqual(found, [
      ['starting', false, undefined],
      ['healthy', true, undefined],
      ['failing', true, 1],
      ['unhealthy', false, undefined],
    ]);
  });

  it('contain no ready backend on a disconnected node, unless the service has no other', () => {
    const { view } = stateOf(
      put(nodeObject('n1', { status: { state: 'ready', message: '', address: '' } })),
      put(nodeObject('n2', { status: { state: 'disconnected', message: '', address: '' } })),
      put(task('here', 'n1', inState('RUNNING'))),
      put(task('there', 'n2', inState('RUNNING'))),
      put({ ...task('only', 'n2', inState('RUNNING')), serviceId: 'db' }),
    );
    const ready = [...networkItems(view).values()].flatMap((item) =>
      item.kind === 'backend' ? [[item.id, item.ready] as const] : [],
    );
    assert.deepEqual(Object.fromEntries(ready), { here: true, there: false, only: true });
  });

  it('contain the allocated ports of a service', () => {
    const port = { protocol: 'tcp', targetPort: 80, publishedPort: 30_000 } as const;
    const service: Service = {
      ...sampleService('web', 'web'),
      endpoint: {
        mode: 'vip',
        vips: [],
        ports: [
          { ...port, publishMode: 'ingress' },
          { ...port, publishMode: 'host' },
        ],
      },
    };
    const item = networkItems(stateOf(put(service)).view).get('balancer/web');
    assert.ok(item?.kind === 'balancer');
    assert.deepEqual(
      item.ports.map(({ publishMode }) => publishMode),
      ['ingress', 'host'],
    );
  });

  it('are not sent again after changes that the agent itself reported', () => {
    const before = { kind: 'task', id: 't', task: task('t', 'n1', inState('READY')) } as const;
    const reported = {
      ...before.task,
      ...inState('RUNNING'),
      runningSinceMs: 5,
      statusAppliedAtMs: 5,
      version: 9,
    };
    assert.ok(isSameAssignment(before, { ...before, task: reported }));
    assert.ok(!isSameAssignment(before, { ...before, task: { ...reported, desiredState: 'SHUTDOWN' } }));
    const rejected = { ...before, task: { ...before.task, ...inState('REJECTED') } };
    assert.ok(!isSameAssignment(before, rejected), 'managers can also end a task');
  });
});

/** Applies the messages of a stream as an agent does. */
function createReceiver() {
  let items = new Map<string, AssignmentItem>();
  let last = '';
  return {
    items: () => items,
    take(message: AssignmentMessage): void {
      if (message.kind === 'complete') items = new Map();
      else assert.equal(message.appliesTo, last, 'no message is missing');
      last = message.resultsIn;
      for (const item of message.updates) items.set(itemKey(item), item);
      for (const key of message.removals) assert.ok(items.delete(itemKey(key)), 'the item exists');
    },
  };
}

const nodeIds = fc.constantFrom('n1', 'n2', 'n3');
const arbitraryChange: fc.Arbitrary<Change> = fc.oneof(
  fc
    .record({
      id: fc.constantFrom('t1', 't2', 't3', 't4'),
      nodeId: fc.constantFrom('', 'n1', 'n2'),
      // Most tasks run, because the readiness of one can depend on others.
      state: fc.oneof({ weight: 2, arbitrary: fc.constant('RUNNING' as const) }, fc.constantFrom(...STATES)),
      desiredState: fc.constantFrom<TaskState>('READY', 'RUNNING', 'RUNNING', 'SHUTDOWN'),
      serviceId: fc.constantFrom('s', 'other'),
    })
    .map(({ id, nodeId, state, desiredState, serviceId }) =>
      put({ ...task(id, nodeId, inState(state, { desiredState })), serviceId }),
    ),
  fc
    .record({
      id: nodeIds,
      state: fc.constantFrom('ready', 'disconnected', 'down'),
      routerAddress: fc.constantFrom('', '10.255.0.1'),
    })
    .map(({ id, state, routerAddress }) =>
      put(
        nodeObject(id, {
          description: descriptionOf(id),
          routerAddress,
          status: { state: state as Node['status']['state'], message: '', address: '' },
        }),
      ),
    ),
  fc
    .record({ id: fc.constantFrom('a', 'b'), subnet: fc.constantFrom('', '10.0.1.0/24', '10.0.2.0/24') })
    .map(({ id, subnet }) => put(network(id, subnet))),
  fc
    .record({
      objectKind: fc.constantFrom('task', 'node', 'network'),
      id: fc.constantFrom('t1', 't2', 'n1', 'a'),
    })
    .map(({ objectKind, id }) => ({ kind: 'remove', objectKind, id }) as Change),
);

describe('the stream of assignments', () => {
  it('results in the same set as a new stream, after any sequence of changes', async () => {
    await fc.assert(
      fc.property(
        fc.array(fc.array(arbitraryChange, { maxLength: 4 }), { maxLength: 25 }),
        (transactions) => {
          const { view, apply } = stateOf();
          const networkStates = createNetworkStates();
          const receiver = createReceiver();
          let sequence = 1;
          const networkState = networkStates.update(view);
          let version = networkStates.version();
          const drains = createDrainTracker(networkStates, { nowMs: () => 0 }, () => undefined);
          const tasks = trackNodeTasks(view, 'n1', { ...drains, isWithdrawn: noneWithdrawn });
          receiver.take(completeMessage([...tasks.items.values(), ...networkState.values()], sequence));
          for (const changes of transactions) {
            apply(...changes);
            networkStates.update(view);
            sequence += 1;
            const network = networkStates.deltaFrom(version);
            assert.ok(network !== undefined);
            const deltas = [tasks.next(view), network];
            receiver.take(incrementalMessage(deltas, sequence));
            version = networkStates.version();
            const expected = new Map([
              ...taskItems(view.tasksOfNode('n1'), noneWithdrawn),
              ...networkItems(view),
            ]);
            assert.deepEqual(kindsAndIds(receiver.items()), kindsAndIds(expected));
            for (const [key, item] of expected) {
              const held = receiver.items().get(key);
              assert.ok(held !== undefined && isSameAssignment(held, item), key);
            }
          }
        },
      ),
      { numRuns: 500 },
    );
  });

  it('computes the network state once for all nodes, and only after a change', () => {
    const { view, apply } = stateOf(put(network('a', '10.0.1.0/24')));
    const networkStates = createNetworkStates();
    networkStates.update(view);
    const first = networkStates.version();
    apply(put(task('t', 'n1', inState('READY', { attachments: [] }))));
    networkStates.update(view);
    assert.equal(networkStates.version(), first);
    apply(put(network('b', '10.0.2.0/24')));
    networkStates.update(view);
    assert.equal(networkStates.deltaFrom(first), networkStates.deltaFrom(first));
    assert.equal(networkStates.deltaFrom(first)?.updates.length, 1);
  });
});
