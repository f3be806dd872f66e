import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import type { Task, TaskState } from '../../../lib/domain/objects.ts';
import { createLogBroker, type LogBroker, takeInOrder } from '../../../manager/logbroker/log-broker.ts';
import type { LogLine, LogSubscription, LogsRequest, PublishLogsRequest } from '../../../proto/messages.ts';
import { refusal } from '../../harness/refusal.ts';
import {
  descriptionOf,
  nextId,
  nodeObject,
  openStoreWithNodes,
  put,
  settle,
} from '../dispatcher/cluster-fixture.ts';
import { sampleService, sampleTask } from '../store/store-samples.ts';

const service = sampleService('web', 'web');

function task(id: string, nodeId: string, state: TaskState = 'RUNNING'): Task {
  return { ...sampleTask(id, 'web', nodeId), status: { state, timestampMs: 0, message: '' } };
}

function line(taskId: string, timestampMs: number): LogLine {
  const data = Buffer.from(`${taskId}@${timestampMs}`);
  return { taskId, serviceId: 'forged', nodeId: 'forged', stream: 'stdout', timestampMs, data };
}

async function startBroker() {
  const { time, store } = await openStoreWithNodes('n1', 'n2');
  const broker = createLogBroker({ store, clock: time.clock, newId: nextId, log: () => undefined });
  await put(store, service, task('a', 'n1'), task('b', 'n2'));
  return { time, store, broker };
}

/** Connects a node, and collects the requests that it receives in `requests`. */
function listen(broker: LogBroker, nodeId: string) {
  const abort = new AbortController();
  const requests: LogSubscription[] = [];
  const failure = (async () => {
    for await (const message of broker.listen({ nodeId, signal: abort.signal })) requests.push(message);
  })().catch((thrown: unknown) => thrown);
  const publish = (...requests: PublishLogsRequest[]) =>
    broker.publish(
      (async function* () {
        yield* requests;
      })(),
      { nodeId, signal: abort.signal },
    );
  return { requests, publish, failure, leave: () => abort.abort() };
}

/** Starts reading logs as a user, and collects the messages. */
function read(broker: LogBroker, options: Partial<LogsRequest['options']> = {}) {
  const abort = new AbortController();
  const texts: string[] = [];
  const lines: LogLine[] = [];
  const warnings: string[] = [];
  const request = {
    selector: { serviceIds: ['web'], taskIds: [] },
    options: { follow: false, tail: -1, ...options },
  };
  const ended = (async () => {
    for await (const message of broker.logs(request, abort.signal)) {
      lines.push(...message.lines);
      texts.push(...message.lines.map((one) => Buffer.from(one.data).toString()));
      if (message.warning !== '') warnings.push(message.warning);
    }
  })();
  ended.catch(() => undefined);
  return { texts, lines, warnings, ended, stop: () => abort.abort() };
}

describe('reading logs', () => {
  it('requests the logs of each task from its node, and returns the lines in the order of their times', async () => {
    const { broker } = await startBroker();
    const [first, second] = [listen(broker, 'n1'), listen(broker, 'n2')];
    const user = read(broker, { tail: 7 });
    await settle();
    const [one, two] = [first.requests[0], second.requests[0]];
    assert.ok(one !== undefined && two !== undefined);
    assert.deepEqual([one.taskIds, one.options, one.close], [['a'], { follow: false, tail: 7 }, false]);
    assert.deepEqual(two.taskIds, ['b']);
    await first.publish({ subscriptionId: one.id, lines: [line('a', 1), line('a', 4)], done: false });
    await second.publish({ subscriptionId: two.id, lines: [line('b', 2), line('b', 3)], done: true });
    await first.publish({ subscriptionId: one.id, lines: [line('a', 5)], done: true });
    await user.ended;
    assert.deepEqual(user.texts, ['a@1', 'b@2', 'b@3', 'a@4', 'a@5']);
    assert.deepEqual(user.warnings, []);
    assert.deepEqual(
      [user.lines[0]?.nodeId, user.lines[0]?.serviceId],
      ['n1', 'web'],
      'node and service are those of the task, not those that the node sent',
    );
  });

  it('returns a warning for each node that is down or not connected, and still ends', async () => {
    const { broker, store, time } = await startBroker();
    const down = { state: 'down', message: '', address: '' } as const;
    await put(store, nodeObject('n2', { status: down, description: descriptionOf('host-n2') }));
    const user = read(broker);
    await time.advance(4_000);
    await user.ended;
    assert.deepEqual(user.warnings, [
      'node host-n2 is down: cannot read the logs of its tasks',
      'node host-n1 is not connected: cannot read the logs of its tasks',
    ]);
  });

  it('returns a warning if a service stores no logs', async () => {
    const { broker, store } = await startBroker();
    await put(store, { ...task('a', 'n1'), serviceName: 'web' });
    await store.update(() => [{ kind: 'remove', objectKind: 'task', id: 'b' }]);
    const node = listen(broker, 'n1');
    const user = read(broker);
    await settle();
    const subscriptionId = node.requests[0]?.id ?? '';
    // The node was not asked for the other tasks.
    await node.publish({ subscriptionId, lines: [], done: true, unkeptTaskIds: ['a', 'b', 'c'] });
    await user.ended;
    assert.deepEqual(user.warnings, ['service web has no logs: its log driver is none']);
  });

  it('ends at the end of the requested period, even with "follow"', async () => {
    const { broker, store, time } = await startBroker();
    await store.update(() => [{ kind: 'remove', objectKind: 'task', id: 'b' }]);
    const node = listen(broker, 'n1');
    const user = read(broker, { follow: true, untilMs: time.clock.nowMs() + 5_000 });
    let ended = false;
    void user.ended.then(() => {
      ended = true;
    });
    await settle();
    await node.publish({ subscriptionId: node.requests[0]?.id ?? '', lines: [line('a', 1)], done: true });
    await time.advance(4_000);
    assert.deepEqual([user.texts, ended], [['a@1'], false]);
    await time.advance(3_000);
    assert.equal(ended, true);
  });

  it('returns a warning if a node disconnects before it has sent all lines', async () => {
    const { broker, store } = await startBroker();
    await store.update(() => [{ kind: 'remove', objectKind: 'task', id: 'b' }]);
    const node = listen(broker, 'n1');
    const user = read(broker);
    await settle();
    await node.publish({ subscriptionId: node.requests[0]?.id ?? '', lines: [line('a', 1)], done: false });
    node.leave();
    await user.ended;
    assert.deepEqual(user.texts, ['a@1']);
    assert.match(user.warnings.join(), /node host-n1 disconnected: lines of 1 of its tasks may be missing/);
  });

  it('ends with a warning after the timeout of a node', async () => {
    const { broker, time } = await startBroker();
    const [first, second] = [listen(broker, 'n1'), listen(broker, 'n2')];
    const user = read(broker);
    await settle();
    await second.publish({ subscriptionId: second.requests[0]?.id ?? '', lines: [line('b', 2)], done: true });
    await time.advance(30_000);
    await user.ended;
    assert.deepEqual(user.texts, ['b@2']);
    assert.match(user.warnings.join(), /node n1 does not respond/);
    first.leave();
  });

  it('is refused for an unknown service or an empty selection', async () => {
    const { broker } = await startBroker();
    const ask = async (serviceIds: string[]) => {
      const request = { selector: { serviceIds, taskIds: [] }, options: { follow: false, tail: -1 } };
      for await (const _message of broker.logs(request, new AbortController().signal));
    };
    await assert.rejects(ask(['gone']), refusal('NOT_FOUND', /no service "gone"/));
    await assert.rejects(ask([]), refusal('INVALID_ARGUMENT', /missing service or task/));
  });
});

describe('following logs', () => {
  it('includes tasks that start later, and notifies the nodes when the user stops', async () => {
    const { broker, store } = await startBroker();
    const node = listen(broker, 'n1');
    listen(broker, 'n2');
    const user = read(broker, { follow: true, tail: 1 });
    await settle();
    await put(store, task('c', 'n1', 'ASSIGNED'));
    await settle();
    assert.equal(node.requests.length, 1, 'a task that has not started has no log');
    await put(store, task('c', 'n1'));
    await settle();
    assert.deepEqual(node.requests[1]?.taskIds, ['c']);
    await node.publish({ subscriptionId: node.requests[1]?.id ?? '', lines: [line('c', 9)], done: false });
    await node.publish({ subscriptionId: node.requests[0]?.id ?? '', lines: [line('a', 8)], done: false });
    await settle();
    assert.deepEqual(user.texts, ['c@9', 'a@8']);
    user.stop();
    await user.ended;
    await settle();
    const closed = node.requests.filter((message) => message.close).map((message) => message.id);
    assert.deepEqual(closed, [node.requests[0]?.id, node.requests[1]?.id]);
    await assert.rejects(
      node.publish({ subscriptionId: closed[0] ?? '', lines: [], done: false }),
      refusal('NOT_FOUND', /has ended/),
    );
  });

  it('continues after the last line when a node reconnects', async () => {
    const { broker } = await startBroker();
    const old = listen(broker, 'n1');
    const user = read(broker, { follow: true });
    await settle();
    await old.publish({ subscriptionId: old.requests[0]?.id ?? '', lines: [line('a', 40)], done: false });
    old.leave();
    await settle();
    const back = listen(broker, 'n1');
    await settle();
    assert.deepEqual(back.requests[0]?.options, { follow: true, tail: -1, sinceMs: 41 });
    user.stop();
    await user.ended;
  });

  it('does not repeat the lines of a busy task beside a quiet one when a node reconnects', async () => {
    const { broker, store } = await startBroker();
    await put(store, task('c', 'n1'));
    const user = read(broker, { follow: true });
    for (const lines of [
      [line('a', 1), line('c', 2)],
      [line('c', 2), line('c', 3), line('c', 3)],
    ]) {
      const node = listen(broker, 'n1');
      await settle();
      await node.publish({ subscriptionId: node.requests[0]?.id ?? '', lines, done: false });
      node.leave();
      await settle();
    }
    assert.deepEqual(user.texts, ['a@1', 'c@2', 'c@3', 'c@3']);
    user.stop();
    await user.ended;
  });

  it('does not let a busy node hold back the lines of another', async () => {
    const { broker } = await startBroker();
    const [busy, quiet] = [listen(broker, 'n1'), listen(broker, 'n2')];
    const request = { selector: { serviceIds: ['web'], taskIds: [] }, options: { follow: true, tail: -1 } };
    const messages = broker.logs(request, new AbortController().signal)[Symbol.asyncIterator]();
    const first = messages.next();
    await settle();
    const publish = (node: typeof busy, lines: readonly LogLine[]) =>
      node.publish({ subscriptionId: node.requests[0]?.id ?? '', lines, done: false });
    await publish(busy, [line('a', 1)]);
    await first;
    await publish(busy, [line('a', 2), line('a', 3), line('a', 4)]);
    await publish(quiet, [line('b', 5)]);
    const { value } = await messages.next();
    assert.deepEqual(
      value?.lines.map(({ taskId }: LogLine) => taskId),
      ['a', 'b', 'a', 'a'],
    );
    await messages.return?.();
  });

  it('ends when the service and its tasks are removed', async () => {
    const { broker, store } = await startBroker();
    const node = listen(broker, 'n1');
    const user = read(broker, { follow: true });
    await settle();
    await node.publish({ subscriptionId: node.requests[0]?.id ?? '', lines: [line('a', 1)], done: true });
    await store.update(() => [
      { kind: 'remove', objectKind: 'task', id: 'a' },
      { kind: 'remove', objectKind: 'task', id: 'b' },
      { kind: 'remove', objectKind: 'service', id: 'web' },
    ]);
    await user.ended;
    assert.deepEqual(user.texts, ['a@1']);
  });

  it('limits the lines of a node that the user has not received yet', async () => {
    const { broker } = await startBroker();
    const node = listen(broker, 'n1');
    const request = { selector: { serviceIds: [], taskIds: ['a'] }, options: { follow: true, tail: -1 } };
    const abort = new AbortController();
    const user = broker.logs(request, abort.signal)[Symbol.asyncIterator]();
    const first = user.next();
    await settle();
    const subscriptionId = node.requests[0]?.id ?? '';
    let sent = 0;
    const source = (async function* () {
      for (; sent < 100; sent++) {
        const lines = Array.from({ length: 100 }, (_, number) => line('a', sent * 100 + number));
        yield { subscriptionId, lines, done: sent === 99 };
      }
    })();
    const published = broker.publish(source, { nodeId: 'n1', signal: abort.signal });
    let received = (await first).value?.lines.length ?? 0;
    await settle();
    assert.ok(sent < 20, `${sent} messages were read before the user took them`);
    while (received < 10_000) received += (await user.next()).value?.lines.length ?? 0;
    await published;
    assert.equal(received, 10_000);
    abort.abort();
    await user.return?.();
  });
});

describe('log lines of one megabyte', () => {
  it('are buffered and sent in limited numbers', async () => {
    const { broker } = await startBroker();
    const node = listen(broker, 'n1');
    for (const follow of [true, false]) {
      const request = { selector: { serviceIds: [], taskIds: ['a'] }, options: { follow, tail: -1 } };
      const abort = new AbortController();
      const user = broker.logs(request, abort.signal)[Symbol.asyncIterator]();
      const first = user.next();
      await settle();
      const subscriptionId = node.requests.at(-1)?.id ?? '';
      let sent = 0;
      const source = (async function* () {
        for (; sent < 40; sent++) {
          const lines = [{ ...line('a', sent), data: Buffer.alloc(1024 * 1024) }];
          yield { subscriptionId, lines, done: sent === 39 };
        }
      })();
      const published = broker.publish(source, { nodeId: 'n1', signal: abort.signal });
      const messages = [(await first).value?.lines.length ?? 0];
      await settle();
      assert.ok(sent < 12, `${sent} lines were read before the user took them`);
      while (messages.reduce((sum, count) => sum + count) < 40)
        messages.push((await user.next()).value?.lines.length ?? 0);
      assert.ok(Math.max(...messages) <= 4, `${messages} lines in one message`);
      await published;
      abort.abort();
      await user.return?.();
    }
  });
});

describe('a node that sends logs', () => {
  it('cannot use a subscription of another node, and can only send lines of its tasks', async () => {
    const { broker } = await startBroker();
    const [first, second] = [listen(broker, 'n1'), listen(broker, 'n2')];
    const user = read(broker, { follow: true });
    await settle();
    const subscriptionId = first.requests[0]?.id ?? '';
    await assert.rejects(
      second.publish({ subscriptionId, lines: [line('a', 1)], done: false }),
      refusal('PERMISSION_DENIED', /does not belong to node n2/),
    );
    await first.publish({ subscriptionId, lines: [line('b', 1), line('a', 2)], done: false });
    await settle();
    assert.deepEqual(user.texts, ['a@2']);
    broker.stop();
    await assert.rejects(user.ended, refusal('UNAVAILABLE', /no longer the leader/));
    refusal('UNAVAILABLE', /no longer the leader/)((await first.failure) as Error);
  });

  it('has only one connection: a new one replaces the previous one', async () => {
    const { broker } = await startBroker();
    const older = listen(broker, 'n1');
    const newer = listen(broker, 'n1');
    refusal('CONFLICT', /opened another connection for log requests/)((await older.failure) as Error);
    const user = read(broker, { follow: true });
    await settle();
    assert.equal(newer.requests.length, 1);
    user.stop();
    newer.leave();
  });
});

describe('takeInOrder', () => {
  it('returns all lines in order when every node is done', async () => {
    const times = fc.array(fc.nat(1_000)).map((list) => list.sort((a, b) => a - b));
    await fc.assert(
      fc.property(fc.array(times, { maxLength: 5 }), (lists) => {
        const queues = lists.map((list) => ({
          lines: list.map((timestampMs) => line('a', timestampMs)),
          done: true,
          lastActivityMs: 0,
        }));
        const taken = takeInOrder(queues, Number.MAX_SAFE_INTEGER, 0).map((one) => one.timestampMs);
        assert.deepEqual(
          taken,
          lists.flat().sort((a, b) => a - b),
        );
      }),
    );
  });

  it('waits for a node that may still send an earlier line, but not longer than a timeout', () => {
    const queues = () => [
      { lines: [line('a', 5)], done: false, lastActivityMs: 0 },
      { lines: [], done: false, lastActivityMs: 0 },
    ];
    assert.equal(takeInOrder(queues(), 10, 100).length, 0);
    assert.equal(takeInOrder(queues(), 10, 10_000).length, 1);
  });
});
