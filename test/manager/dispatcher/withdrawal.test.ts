import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { AssignmentMessage } from '../../../lib/domain/assignment.ts';
import type { Task } from '../../../lib/domain/objects.ts';
import { BLANK_INGRESS } from '../../../lib/ingress/ingress.ts';
import { createDispatcher, type Dispatcher } from '../../../manager/dispatcher/dispatcher.ts';
import { findProblems } from '../../../manager/operations/alerts/core/problems.ts';
import type { ReplicatedStore } from '../../../manager/store/memory-store.ts';
import { systemRandom } from '../../../platform/system-clock.ts';
import { LOG_FORMAT } from '../../../proto/log-format.ts';
import type { IngressOutcome } from '../../../proto/messages.ts';
import { sampleManager, sampleObject, sampleService, sampleTask } from '../store/store-samples.ts';
import {
  clusterObject,
  createManualClock,
  createTestStore,
  describedNode,
  descriptionOf,
  nodeObject,
  put,
} from './cluster-fixture.ts';

const UP = { state: 'ready', message: '', address: '' } as const;

function servingTask(): Task {
  return {
    ...sampleTask('t1', 'web', 'n1'),
    desiredState: 'RUNNING',
    status: { state: 'RUNNING', timestampMs: 1, message: '' },
    attachments: [{ networkId: 'net', address: '10.0.0.9', aliases: [] }],
  };
}

/** Connects an agent that records its messages and confirms network states only when the test requests it. */
async function joinNode(dispatcher: Dispatcher, nodeId: string) {
  const abort = new AbortController();
  const caller = { nodeId, address: '192.0.2.7:1', signal: abort.signal };
  const session = dispatcher
    .session({ description: descriptionOf(nodeId), updates: [] }, caller)
    [Symbol.asyncIterator]();
  const first = await session.next();
  assert.ok(first.done !== true);
  session.next().catch(() => undefined);
  const { sessionId } = first.value;
  const messages: AssignmentMessage[] = [];
  void (async () => {
    for await (const message of dispatcher.assignments({ sessionId }, caller)) messages.push(message);
  })().catch(() => undefined);
  return {
    messages,
    heartbeat: () => dispatcher.heartbeat({ sessionId, serviceRates: [] }, caller),
    leave: () => abort.abort(),
    confirm: (ingress?: IngressOutcome) =>
      dispatcher.confirm(
        { sessionId, sequence: messages.at(-1)?.resultsIn ?? '', ...(ingress && { ingress }) },
        caller,
      ),
    isConfirmationRequested: () => messages.some(({ confirm }) => confirm === true),
    isTaskWithdrawn: () =>
      messages.some(({ updates }) => updates.some((item) => item.kind === 'task' && item.withdrawn === true)),
  };
}

async function startThreeNodes() {
  const time = createManualClock();
  const store = createTestStore(time.clock.nowMs);
  const nodes = ['n1', 'n2', 'n3'].map((id) =>
    nodeObject(id, { description: descriptionOf(id), status: UP, routerAddress: `10.255.0.${id.at(1)}` }),
  );
  await put(store, clusterObject(), ...nodes, servingTask());
  const managers = () => [];
  const dispatcher = createDispatcher({
    nodeId: 'leader',
    ...{ store, clock: time.clock, random: systemRandom, log: () => undefined, managers },
  });
  await dispatcher.start();
  const [own, second, third] = await Promise.all(['n1', 'n2', 'n3'].map((id) => joinNode(dispatcher, id)));
  assert.ok(own !== undefined && second !== undefined && third !== undefined);
  await time.advance(50);
  return { time, store, dispatcher, own, second, third };
}

const stopTask = (store: ReplicatedStore) => put(store, { ...servingTask(), desiredState: 'SHUTDOWN' });

describe('a task that has to stop', () => {
  it('is withdrawn when all nodes have confirmed a network state without it', async () => {
    const { time, store, dispatcher, own, second, third } = await startThreeNodes();
    assert.equal(second.isConfirmationRequested(), false, 'no confirmation is needed while no task stops');
    await stopTask(store);
    await time.advance(50);
    for (const node of [own, second, third]) assert.equal(node.isConfirmationRequested(), true);
    await own.confirm();
    await second.confirm();
    await time.advance(50);
    assert.equal(own.isTaskWithdrawn(), false, 'the third node can still send connections');
    await third.confirm();
    await time.advance(50);
    assert.equal(own.isTaskWithdrawn(), true);
    dispatcher.stop();
  });

  it('is withdrawn in the same way when its node reports it as unhealthy', async () => {
    const { time, store, dispatcher, own, second, third } = await startThreeNodes();
    const task = servingTask();
    await put(store, { ...task, status: { ...task.status, health: 'unhealthy' } });
    await time.advance(50);
    for (const node of [own, second, third]) {
      assert.equal(own.isTaskWithdrawn(), false);
      await node.confirm();
      await time.advance(50);
    }
    assert.equal(own.isTaskWithdrawn(), true);
    dispatcher.stop();
  });

  it('does not wait for the confirmation of a node that is down', async () => {
    const { time, store, dispatcher, own, second } = await startThreeNodes();
    await stopTask(store);
    await time.advance(50);
    await own.confirm();
    await second.confirm();
    await store.update((view) => {
      const node = view.nodes.get('n3');
      return node === undefined
        ? []
        : [{ kind: 'put', object: { ...node, status: { ...UP, state: 'down' } } }];
    });
    await time.advance(50);
    assert.equal(own.isTaskWithdrawn(), true);
    dispatcher.stop();
  });

  it('waits for a node that lost its session, because it still uses its old network state', async () => {
    const { time, store, dispatcher, own, second, third } = await startThreeNodes();
    third.leave();
    await stopTask(store);
    await time.advance(50);
    await own.confirm();
    await second.confirm();
    await time.advance(50);
    assert.equal(own.isTaskWithdrawn(), false);
    const again = await joinNode(dispatcher, 'n3');
    await time.advance(50);
    assert.equal(again.messages[0]?.confirm, true, 'the first message requests a confirmation');
    await again.confirm();
    await time.advance(50);
    assert.equal(own.isTaskWithdrawn(), true);
    dispatcher.stop();
  });

  it('requests confirmations in an empty message if the task was already absent from the network state', async () => {
    const { time, store, dispatcher, second } = await startThreeNodes();
    const starting = { ...servingTask().status, health: 'starting' } as const;
    await put(store, { ...servingTask(), status: starting });
    await time.advance(50);
    assert.equal(second.isConfirmationRequested(), false);
    await put(store, { ...servingTask(), status: starting, desiredState: 'SHUTDOWN' });
    await time.advance(50);
    const last = second.messages.at(-1);
    assert.deepEqual([last?.confirm, last?.updates, last?.removals], [true, [], []]);
    dispatcher.stop();
  });
});

describe('the response to an ACME challenge', () => {
  it('is ready when all nodes have confirmed it, including those without a web server', async () => {
    const { time, store, dispatcher, own, second, third } = await startThreeNodes();
    const manager = { role: 'manager', availability: 'active', labels: {} } as const;
    const description = { ...descriptionOf('m'), logFormat: LOG_FORMAT };
    await put(store, nodeObject('m', { spec: manager, description, status: { ...UP, state: 'down' } }));
    const certificate = sampleObject('certificate', 'c', 'shop.example.com');
    assert.ok(certificate.kind === 'certificate');
    const challenges = [{ token: 'token', answer: 'answer' }];
    const order = { server: '', url: '', startedAtMs: 0, keyPem: '', challenges };
    await put(store, { ...certificate, order });
    await time.advance(50);
    for (const node of [own, second, third]) {
      assert.equal(dispatcher.isAnswered('token'), false);
      assert.equal(node.isConfirmationRequested(), true);
      await node.confirm();
    }
    assert.equal(dispatcher.isAnswered('token'), true);
    assert.equal(dispatcher.isAnswered('other'), false);
    await put(store, certificate);
    await time.advance(50);
    assert.equal(dispatcher.isAnswered('token'), false, 'the order has ended');
    dispatcher.stop();
  });
});

it('a change waits until the nodes confirm it, and names those that do not in time', async () => {
  const { time, store, dispatcher, own, second, third } = await startThreeNodes();
  const lateAfter = async (address: string, ...confirming: readonly (typeof own)[]) => {
    await put(store, { ...servingTask(), attachments: [{ networkId: 'net', address, aliases: [] }] });
    let late: readonly string[] | undefined;
    void dispatcher.lateNodes().then((nodes) => {
      late = nodes.map(({ id }) => id);
    });
    await time.advance(100);
    assert.equal(late, undefined);
    for (const node of confirming) await node.confirm();
    for (let turn = 0; turn < 500 && late === undefined; turn++) {
      for (const node of [own, second, third]) await node.heartbeat();
      await time.advance(10);
    }
    return late;
  };
  assert.deepEqual(await lateAfter('10.0.0.10', own, second, third), []);
  await put(store, describedNode('n4', 'down'));
  assert.deepEqual(await lateAfter('10.0.0.12', own, second, third), ['n4']);
  assert.deepEqual(await lateAfter('10.0.0.11', own, third), ['n2', 'n4']);
  dispatcher.stop();
});

describe('the state of a log entry', () => {
  async function startWithSite() {
    const swarm = await startThreeNodes();
    const web = sampleService('web', 'web');
    const ingress = { ...BLANK_INGRESS, routes: [{ host: 'shop.example', path: '', port: 80 }] };
    await put(swarm.store, { ...web, spec: { ...web.spec, ingress } });
    const { index } = swarm.store.view();
    const state = () => swarm.dispatcher.applied.at(index);
    assert.deepEqual(state().behind, ['n1', 'n2', 'n3']);
    await swarm.time.advance(50);
    return { ...swarm, index, state, nodes: [swarm.own, swarm.second, swarm.third] };
  }

  it('is applied without messages if it changes nothing for the nodes, and stays so', async () => {
    const { time, store, dispatcher, index, state, nodes, own } = await startWithSite();
    for (const node of nodes) await node.confirm();
    assert.equal(dispatcher.applied.at(index + 1).behind.length, 3, 'the entry does not exist yet');
    const sent = own.messages.length;
    await put(store, sampleService('idle', 'idle'));
    assert.deepEqual(dispatcher.applied.at(index + 1).behind, []);
    await time.advance(50);
    assert.equal(own.messages.length, sent);
    await stopTask(store);
    assert.deepEqual([state().behind, dispatcher.applied.at(index + 2).behind.length], [[], 3]);
    dispatcher.stop();
  });

  it('is awaited from a node without a session, until that is silent', async () => {
    const { store, dispatcher, state, nodes } = await startWithSite();
    for (const node of nodes) await node.confirm();
    await put(store, describedNode('n4'), describedNode('n5', 'down'));
    assert.deepEqual(state(), { behind: ['n4'], absent: ['n5'], refusals: [], unserved: [] });
    dispatcher.stop();
  });

  it('is a problem of a node while that answers and does not confirm it', async () => {
    const { time, store, dispatcher, nodes, own, third } = await startWithSite();
    await put(store, sampleManager('m', LOG_FORMAT));
    const lateAfter = async (seconds: number, confirming: typeof nodes) => {
      for (let second = 0; second < seconds; second++) {
        for (const node of nodes) await node.heartbeat();
        for (const node of confirming) await node.confirm();
        await time.advance(1_000);
      }
      const { problems } = findProblems(store.view(), time.clock.nowMs());
      return problems.flatMap(({ kind, object }) => (kind === 'node-behind' ? object : []));
    };
    assert.deepEqual(await lateAfter(50, [own, third]), []);
    assert.deepEqual(await lateAfter(50, [own, third]), ['node/n2']);
    assert.deepEqual(await lateAfter(30, nodes), []);
    dispatcher.stop();
  });

  it('is refused if one node refuses a route, or if HAProxy starts nowhere', async () => {
    const { store, dispatcher, state, nodes, own } = await startWithSite();
    await put(store, sampleManager('m', LOG_FORMAT));
    await put(store, {
      ...describedNode('n1'),
      description: { ...descriptionOf('n1'), webServer: 'HAProxy' },
    });
    const counts = () => [state().refusals.length, state().unserved.length];
    await own.confirm({ refusals: [{ serviceId: 'web', reason: 'bad line' }] });
    assert.deepEqual(state().refusals, [{ nodeId: 'n1', serviceId: 'web', reason: 'bad line' }]);
    for (const node of nodes) await node.confirm({ refusals: [], failure: 'port in use' });
    assert.deepEqual(counts(), [3, 0]);
    await own.confirm({ refusals: [] });
    assert.deepEqual(counts(), [0, 2]);
    dispatcher.stop();
  });
});

it('the leader knows when a node has last been slow to apply a state', async () => {
  const { time, store, dispatcher, own, second, third } = await startThreeNodes();
  const slowAtMs = () => dispatcher.applied.at(store.view().index).slowAtMs;
  assert.equal(slowAtMs(), undefined);
  await time.advance(1_000);
  for (const node of [own, second]) await node.confirm();
  assert.equal(slowAtMs(), undefined);
  await time.advance(2_000);
  assert.equal(slowAtMs(), time.clock.nowMs());
  await time.advance(500);
  await third.confirm();
  await time.advance(500);
  assert.equal(slowAtMs(), time.clock.nowMs() - 500);
  dispatcher.stop();
});
