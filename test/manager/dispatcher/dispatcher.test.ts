import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { AssignmentMessage } from '../../../lib/domain/assignment.ts';
import { DISCONNECTED_AFTER_MS, LEADER_START_GRACE_MS } from '../../../manager/dispatcher/core/liveness.ts';
import { createDispatcher, type Dispatcher } from '../../../manager/dispatcher/dispatcher.ts';
import { systemRandom } from '../../../platform/system-clock.ts';
import { LOG_FORMAT } from '../../../proto/log-format.ts';
import type { SessionMessage, TaskStatusUpdate } from '../../../proto/messages.ts';
import { refusal } from '../../harness/refusal.ts';
import { sampleService, sampleTask } from '../store/store-samples.ts';
import {
  clusterObject,
  createLogRecord,
  createManualClock,
  createTestStore,
  descriptionOf,
  nodeObject,
  put,
  settle,
} from './cluster-fixture.ts';

const PERIOD_MS = 1_000;

async function startDispatcher() {
  const time = createManualClock();
  const store = createTestStore(time.clock.nowMs);
  const record = createLogRecord();
  await put(store, clusterObject(undefined, undefined, { heartbeatPeriodMs: PERIOD_MS }), nodeObject('n1'));
  const managers = () => [{ nodeId: 'm1', address: '192.0.2.1:2377' }];
  const options = { store, nodeId: 'm1', clock: time.clock, random: systemRandom, log: record.log, managers };
  return { time, store, record, options, dispatcher: createDispatcher(options) };
}

function callerOf(nodeId: string, address = '::ffff:192.0.2.7:4711') {
  const abort = new AbortController();
  return { nodeId, address, signal: abort.signal, abort: () => abort.abort() };
}

/** Opens a session and receives its first message. */
async function open(
  dispatcher: Dispatcher,
  nodeId = 'n1',
  updates: readonly TaskStatusUpdate[] = [],
  address?: string,
  description = descriptionOf('h1'),
) {
  const caller = callerOf(nodeId, address);
  const request = { description, updates };
  const stream = dispatcher.session(request, caller)[Symbol.asyncIterator]();
  const first = await stream.next();
  assert.ok(first.done !== true);
  const message: SessionMessage = first.value;
  // From here on, the stream waits for the next message, as it does in a server.
  const next = stream.next();
  next.catch(() => undefined);
  return { caller, message, sessionId: message.sessionId, next, stream };
}

describe('a session of an agent', () => {
  it('stores the description, state and address of the node', async () => {
    const { dispatcher, store } = await startDispatcher();
    const { message, caller } = await open(dispatcher);
    const node = store.view().nodes.get('n1');
    assert.deepEqual(node?.status, { state: 'ready', message: '', address: '192.0.2.7' });
    assert.equal(node.description?.hostname, 'h1');
    assert.deepEqual(message.managers, [{ nodeId: 'm1', address: '192.0.2.1:2377' }]);
    assert.equal(message.heartbeatPeriodMs, PERIOD_MS);
    assert.equal(message.node.id, 'n1');
    caller.abort();
    dispatcher.stop();
  });

  it('stores the public address of a manager that connects over the loopback interface', async () => {
    const { dispatcher, store } = await startDispatcher();
    const manager = store.view().nodes.get('n1');
    assert.ok(manager !== undefined);
    const address = '192.0.2.9:2377';
    const status = { raftId: 1, address, leader: true, reachability: 'reachable', raftAddress: '' } as const;
    await put(store, { ...manager, manager: status });
    const { caller } = await open(dispatcher, 'n1', [], '127.0.0.1:4711');
    assert.equal(store.view().nodes.get('n1')?.status.address, '192.0.2.9');
    caller.abort();
    dispatcher.stop();
  });

  it('corrects the version of release 0.2.0, which reports 0.1.0', async () => {
    const { dispatcher, store } = await startDispatcher();
    for (const [logFormat, engineVersion] of [
      [0, '0.1.0'],
      [6, '0.2.0'],
    ] as const) {
      const description = { ...descriptionOf('h1'), engineVersion: '0.1.0', logFormat };
      const { caller } = await open(dispatcher, 'n1', [], undefined, description);
      assert.equal(store.view().nodes.get('n1')?.description?.engineVersion, engineVersion);
      caller.abort();
    }
    dispatcher.stop();
  });

  it('stores the node and the reported task states in one transaction', async () => {
    const { dispatcher, store } = await startDispatcher();
    const running = { state: 'RUNNING', timestampMs: 0, message: '' } as const;
    await put(store, { ...sampleTask('t1', 'web', 'n1'), status: running });
    const seen: string[] = [];
    store.watch(() => {
      const { nodes, tasks } = store.view();
      seen.push(`${nodes.get('n1')?.status.address} ${tasks.get('t1')?.status.state}`);
    });
    const status = { state: 'FAILED', timestampMs: 1, message: 'failed', error: 'gone' } as const;
    const { caller } = await open(dispatcher, 'n1', [{ taskId: 't1', status }]);
    assert.deepEqual(seen, ['192.0.2.7 FAILED']);
    caller.abort();
    dispatcher.stop();
  });

  it('is refused for an unknown node', async () => {
    const { dispatcher } = await startDispatcher();
    await assert.rejects(open(dispatcher, 'n9'), refusal('PERMISSION_DENIED', /n9 was removed/));
  });

  it('replaces the previous session of the node, which ends with an error', async () => {
    const { dispatcher, record } = await startDispatcher();
    const older = await open(dispatcher);
    const newer = await open(dispatcher);
    await assert.rejects(older.next, refusal('CONFLICT', /opened another session from 192\.0\.2\.7/));
    await assert.rejects(
      dispatcher.heartbeat({ sessionId: older.sessionId }, older.caller),
      refusal('NOT_FOUND', /has no session/),
    );
    const { periodMs } = await dispatcher.heartbeat({ sessionId: newer.sessionId }, newer.caller);
    assert.ok(periodMs >= 0.9 * PERIOD_MS && periodMs <= 1.1 * PERIOD_MS);
    assert.match(record.text(), /opened a new session/);
    dispatcher.stop();
  });

  it('ends when its node is removed', async () => {
    const { dispatcher, store, time } = await startDispatcher();
    await dispatcher.start();
    const { next } = await open(dispatcher);
    await store.update(() => [{ kind: 'remove', objectKind: 'node', id: 'n1' }]);
    await time.advance(50);
    await assert.rejects(next, refusal('PERMISSION_DENIED', /was removed/));
    dispatcher.stop();
  });

  it('notifies the node of a new role, but not of its own description', async () => {
    const { dispatcher, store, time } = await startDispatcher();
    await dispatcher.start();
    const { next, sessionId, caller } = await open(dispatcher);
    await dispatcher.describe({ sessionId, description: descriptionOf('renamed') }, caller);
    await time.advance(50);
    assert.equal(store.view().nodes.get('n1')?.description?.hostname, 'renamed');
    assert.equal(await Promise.race([next, settle().then(() => 'silent')]), 'silent');
    const node = store.view().nodes.get('n1');
    assert.ok(node !== undefined);
    await put(store, { ...node, spec: { ...node.spec, role: 'manager' } });
    await time.advance(50);
    const message = await next;
    assert.equal(message.value?.node.spec.role, 'manager');
    dispatcher.stop();
  });

  it('ends when the manager is no longer the leader', async () => {
    const { dispatcher } = await startDispatcher();
    const { next } = await open(dispatcher);
    dispatcher.stop();
    await assert.rejects(next, refusal('UNAVAILABLE', /no longer the leader/));
    await assert.rejects(open(dispatcher), refusal('UNAVAILABLE', /no longer the leader/));
  });

  it('ends without an error when the agent disconnects', async () => {
    const { dispatcher } = await startDispatcher();
    const { next, caller, sessionId } = await open(dispatcher);
    caller.abort();
    assert.equal((await next).done, true);
    await assert.rejects(dispatcher.heartbeat({ sessionId }, caller), refusal('NOT_FOUND', /no session/));
  });
});

describe('the state of a node', () => {
  const stateOf = (store: ReturnType<typeof createTestStore>, id = 'n1') =>
    store.view().nodes.get(id)?.status.state;

  it('is ready while heartbeats arrive, disconnected after three are missing, and down after 15 s', async () => {
    const { dispatcher, store, time } = await startDispatcher();
    await dispatcher.start();
    const { sessionId, caller, next } = await open(dispatcher);
    let periodMs = PERIOD_MS;
    for (let beat = 0; beat < 20; beat++) {
      await time.advance(periodMs);
      ({ periodMs } = await dispatcher.heartbeat({ sessionId }, caller));
      assert.equal(stateOf(store), 'ready');
    }
    await time.advance(2.6 * PERIOD_MS);
    assert.equal(stateOf(store), 'ready');
    await time.advance(0.8 * PERIOD_MS);
    assert.equal(stateOf(store), 'disconnected');
    const { downSinceMs } = store.view().nodes.get('n1')?.status ?? {};
    await time.advance(12 * PERIOD_MS);
    assert.equal(stateOf(store), 'disconnected');
    await time.advance(2 * PERIOD_MS);
    assert.deepEqual(
      [stateOf(store), store.view().nodes.get('n1')?.status.downSinceMs],
      ['down', downSinceMs],
    );
    await assert.rejects(next, refusal('DEADLINE_EXCEEDED', /missed its heartbeats/));
    dispatcher.stop();
  });

  it('is down after the time that the swarm sets', async () => {
    const { dispatcher, store, time } = await startDispatcher();
    const manager = nodeObject('m1');
    const description = { ...descriptionOf('m1'), logFormat: LOG_FORMAT };
    await put(store, { ...manager, spec: { ...manager.spec, role: 'manager' }, description });
    await put(store, clusterObject(undefined, undefined, { replaceAfterMs: 60_000 }));
    await dispatcher.start();
    await open(dispatcher);
    await time.advance(60_000);
    assert.equal(stateOf(store), 'disconnected');
    await time.advance(2 * PERIOD_MS);
    assert.equal(stateOf(store), 'down');
    dispatcher.stop();
  });

  it('stays ready without heartbeats if it is the leader', async () => {
    const { options, store, time } = await startDispatcher();
    const dispatcher = createDispatcher({ ...options, nodeId: 'n1' });
    await dispatcher.start();
    const { sessionId, caller } = await open(dispatcher);
    await time.advance(60_000);
    assert.equal(stateOf(store), 'ready');
    await dispatcher.heartbeat({ sessionId }, caller);
    dispatcher.stop();
  });

  it('gets the whole time again from a new leader', async () => {
    const { dispatcher, options, store, time } = await startDispatcher();
    await dispatcher.start();
    await open(dispatcher);
    await time.advance(14_000);
    dispatcher.stop();
    const next = createDispatcher(options);
    await next.start();
    await time.advance(14_000);
    assert.equal(stateOf(store), 'disconnected');
    await time.advance(1_001);
    assert.equal(stateOf(store), 'down');
    next.stop();
  });

  for (const jumpMs of [3_600_000, -3_600_000]) {
    it(`is down on time if the clock of the leader jumps by ${jumpMs} ms`, async () => {
      const { options, store, time } = await startDispatcher();
      let offsetMs = 0;
      const clock = { ...time.clock, nowMs: () => time.clock.nowMs() + offsetMs };
      const dispatcher = createDispatcher({ ...options, clock });
      await dispatcher.start();
      await open(dispatcher);
      await time.advance(5_000);
      offsetMs = jumpMs;
      await time.advance(10_000);
      assert.equal(stateOf(store), 'disconnected');
      await time.advance(2_000);
      assert.equal(stateOf(store), 'down');
      dispatcher.stop();
    });
  }

  it('is ready again after the next session starts', async () => {
    const { dispatcher, store, time } = await startDispatcher();
    await dispatcher.start();
    await open(dispatcher);
    await time.advance(20 * PERIOD_MS);
    assert.equal(stateOf(store), 'down');
    await open(dispatcher);
    assert.equal(stateOf(store), 'ready');
    dispatcher.stop();
  });

  it('is unknown after a new leader starts, and only becomes disconnected after a grace period', async () => {
    const { dispatcher, store, time } = await startDispatcher();
    const ready = { state: 'ready', message: '', address: '' } as const;
    await put(store, nodeObject('n1', { status: ready }), nodeObject('n2', { status: ready }));
    await dispatcher.start();
    assert.equal(stateOf(store), 'unknown');
    await time.advance(LEADER_START_GRACE_MS);
    const { sessionId, caller } = await open(dispatcher);
    await time.advance(2 * PERIOD_MS);
    await dispatcher.heartbeat({ sessionId }, caller);
    assert.deepEqual([stateOf(store), stateOf(store, 'n2')], ['ready', 'unknown']);
    await time.advance(PERIOD_MS + 1);
    assert.deepEqual([stateOf(store), stateOf(store, 'n2')], ['ready', 'disconnected']);
    dispatcher.stop();
  });
});

describe('a node that does not connect to a new leader', () => {
  it('is disconnected before the others have connected if it was the leader', async () => {
    const { dispatcher, store, time } = await startDispatcher();
    const status = { state: 'ready', message: '', address: '' } as const;
    const manager = {
      raftId: 1,
      address: '',
      raftAddress: '',
      leader: true,
      reachability: 'reachable',
    } as const;
    await put(store, nodeObject('n1', { status }), nodeObject('n2', { status, manager }));
    await dispatcher.start();
    await time.advance(DISCONNECTED_AFTER_MS);
    const states = [...store.view().nodes.values()].map((node) => node.status.state);
    assert.deepEqual(states, ['unknown', 'disconnected']);
    dispatcher.stop();
  });

  it('is disconnected once most others have connected, and ready when it connects', async () => {
    const { dispatcher, store, time } = await startDispatcher();
    const ready = { state: 'ready', message: '', address: '' } as const;
    await put(store, ...['n1', 'n2', 'n3'].map((id) => nodeObject(id, { status: ready })));
    await dispatcher.start();
    const stateOf = (id: string) => store.view().nodes.get(id)?.status.state;
    const { sessionId, caller } = await open(dispatcher, 'n1');
    await time.advance(DISCONNECTED_AFTER_MS);
    await dispatcher.heartbeat({ sessionId }, caller);
    assert.equal(stateOf('n3'), 'unknown', 'most nodes have not connected yet');
    await open(dispatcher, 'n2');
    await time.advance(PERIOD_MS);
    assert.equal(stateOf('n3'), 'disconnected');
    await open(dispatcher, 'n3');
    assert.equal(stateOf('n3'), 'ready');
    dispatcher.stop();
  });
});

describe('a service without replicas that receives a web request', () => {
  it('gets a replica immediately, unless it was scaled to zero by a user', async () => {
    const { dispatcher, store } = await startDispatcher();
    const { sessionId, caller } = await open(dispatcher);
    const withoutReplicas = (id: string, minReplicas: number) => {
      const service = sampleService(id, id);
      const mode = { kind: 'replicated', replicas: 0 } as const;
      return { ...service, spec: { ...service.spec, mode, autoscale: { minReplicas, maxReplicas: 3 } } };
    };
    await put(store, withoutReplicas('web', 0), withoutReplicas('off', 1));
    await dispatcher.heartbeat({ sessionId, neededServices: ['web', 'off', 'unknown'] }, caller);
    await settle();
    const of = (id: string) => store.view().services.get(id);
    assert.deepEqual(of('web')?.spec.mode, { kind: 'replicated', replicas: 1 });
    assert.equal(of('web')?.scaling?.cause, 'request');
    assert.deepEqual(of('off')?.spec.mode, { kind: 'replicated', replicas: 0 });
    dispatcher.stop();
  });
});

describe('the connection rate of a service', () => {
  it('is requested from all nodes while a client reads it, and includes only nodes with recent heartbeats', async () => {
    const { dispatcher, store, time } = await startDispatcher();
    await put(store, nodeObject('n2'));
    const [one, two] = [await open(dispatcher, 'n1'), await open(dispatcher, 'n2')];
    const beat = ({ sessionId, caller }: typeof one, rates: Readonly<Record<string, number>> = {}) => {
      const serviceRates = Object.entries(rates).map(([serviceId, perSecond]) => ({ serviceId, perSecond }));
      return dispatcher.heartbeat({ sessionId, serviceRates }, caller);
    };
    assert.deepEqual((await beat(one, { web: 9 })).countedServices, []);

    const viewers = [new AbortController(), new AbortController()] as const;
    const [stream, other] = viewers.map(({ signal }) =>
      dispatcher.serviceConnections('web', signal)[Symbol.asyncIterator](),
    );
    assert.ok(stream !== undefined && other !== undefined);
    const next = async () => {
      const message = stream.next();
      await time.advance(PERIOD_MS);
      return (await message).value?.perSecond;
    };
    assert.equal(await next(), undefined, 'no node has reported it yet');
    await other.next();
    assert.deepEqual((await beat(one, { web: 2.5, api: 100 })).countedServices, ['web']);
    await beat(two, { web: 4 });
    assert.equal(await next(), 6.5);
    for (let beats = 0; beats < 4; beats++) {
      await beat(one, { web: 3 });
      await time.advance(PERIOD_MS);
    }
    assert.equal(await next(), 3, 'the other node sends no heartbeats');

    for (const [viewer, reader, left] of [
      [viewers[0], stream, ['web']],
      [viewers[1], other, []],
    ] as const) {
      viewer.abort();
      assert.equal((await reader.next()).done, true);
      assert.deepEqual((await beat(one)).countedServices, left);
    }
    dispatcher.stop();
  });

  it('ends with an error when the manager is no longer the leader', async () => {
    const { dispatcher, time } = await startDispatcher();
    const stream = dispatcher.serviceConnections('web', new AbortController().signal)[Symbol.asyncIterator]();
    await stream.next();
    dispatcher.stop();
    const next = stream.next();
    next.catch(() => undefined);
    await time.advance(PERIOD_MS);
    await assert.rejects(next, refusal('UNAVAILABLE', /no longer the leader/));
  });
});

describe('the stream of assignments', () => {
  it('starts with the complete set, and then sends several changes in one message', async () => {
    const { dispatcher, store, time } = await startDispatcher();
    await dispatcher.start();
    const task = (id: string) => ({
      ...sampleTask(id, 'web', 'n1'),
      status: { state: 'ASSIGNED', timestampMs: 0, message: '' } as const,
    });
    await put(store, task('t1'));
    const { sessionId, caller } = await open(dispatcher);
    const stream = dispatcher.assignments({ sessionId }, caller)[Symbol.asyncIterator]();
    const complete = (await stream.next()).value as AssignmentMessage;
    assert.equal(complete.kind, 'complete');
    assert.deepEqual(
      complete.updates.map((item) => item.id),
      ['t1'],
    );
    const pending = stream.next();
    await put(store, task('t2'));
    await put(store, task('t3'));
    await store.update(() => [{ kind: 'remove', objectKind: 'task', id: 't1' }]);
    await put(store, { ...task('elsewhere'), nodeId: 'n2' });
    await time.advance(50);
    const next = (await pending).value as AssignmentMessage;
    assert.equal(next.kind, 'incremental');
    assert.equal(next.appliesTo, complete.resultsIn);
    assert.deepEqual(
      next.updates.map((item) => item.id),
      ['t2', 't3'],
    );
    assert.deepEqual(next.removals, [{ kind: 'task', id: 't1' }]);
    const silent = stream.next();
    await dispatcher.heartbeat({ sessionId }, caller);
    const update = { taskId: 't2', status: { state: 'RUNNING', timestampMs: 1, message: '' } } as const;
    const reported = dispatcher.updateTaskStatus({ sessionId, updates: [update] }, caller);
    await time.advance(100);
    await reported;
    assert.equal(store.view().tasks.get('t2')?.status.state, 'RUNNING');
    assert.equal(await Promise.race([silent, settle().then(() => 'silent')]), 'silent');
    caller.abort();
    assert.equal((await silent).done, true);
    dispatcher.stop();
  });

  it('needs a session', async () => {
    const { dispatcher } = await startDispatcher();
    const stream = dispatcher.assignments({ sessionId: 'none' }, callerOf('n1'))[Symbol.asyncIterator]();
    await assert.rejects(stream.next(), refusal('NOT_FOUND', /has no session "none"/));
  });

  it('replaces a previous stream of the same session', async () => {
    const { dispatcher } = await startDispatcher();
    const { sessionId, caller } = await open(dispatcher);
    const first = dispatcher.assignments({ sessionId }, caller)[Symbol.asyncIterator]();
    await first.next();
    const waiting = first.next();
    const second = dispatcher.assignments({ sessionId }, caller)[Symbol.asyncIterator]();
    await second.next();
    await assert.rejects(waiting, refusal('CONFLICT', /another stream of assignments/));
    dispatcher.stop();
  });
});

describe('reported task states', () => {
  it('of several calls are stored in one transaction', async () => {
    const { dispatcher, store, time } = await startDispatcher();
    const ids = Array.from({ length: 50 }, (_, number) => `t${number}`);
    const assigned = { state: 'ASSIGNED', timestampMs: 0, message: '' } as const;
    await put(store, ...ids.map((id) => ({ ...sampleTask(id, 'web', 'n1'), status: assigned })));
    const { sessionId, caller } = await open(dispatcher);
    const before = store.view().index;
    const status = { state: 'RUNNING', timestampMs: 1, message: '' } as const;
    const calls = ids.map((taskId) =>
      dispatcher.updateTaskStatus({ sessionId, updates: [{ taskId, status }] }, caller),
    );
    await time.advance(200);
    await Promise.all(calls);
    assert.equal(store.view().index, before + 1);
    assert.ok(ids.every((id) => store.view().tasks.get(id)?.status.state === 'RUNNING'));
    dispatcher.stop();
  });
});
