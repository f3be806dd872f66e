import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { ErrorCode } from '../../../lib/errors.ts';
import { createTunnelBroker, MAX_TUNNELS } from '../../../manager/tunnel/tunnel-broker.ts';
import { MAX_PIECE_BYTES } from '../../../proto/tunnel-frames.ts';
import { describedNode, nextId, openStoreWithNodes, put, settle } from '../dispatcher/cluster-fixture.ts';
import { type End, listenAs, openEnd, type Pace, serveEnd } from './tunnel-ends.ts';

async function startBroker() {
  const { time, store } = await openStoreWithNodes('n1', 'n2');
  const broker = createTunnelBroker({ store, clock: time.clock, newId: nextId });
  return { time, store, broker };
}

/** Opens a tunnel to n1 and connects both ends. */
async function joined(
  setup: Awaited<ReturnType<typeof startBroker>>,
  pace: { readonly caller?: Pace; readonly node?: Pace } = {},
) {
  const { broker } = setup;
  const node = listenAs(broker, 'n1');
  const caller = openEnd(broker, 'n1', pace.caller);
  await settle();
  const [opening] = node.openings;
  assert.ok(opening !== undefined);
  const server = serveEnd(broker, 'n1', opening.id, pace.node);
  await settle();
  return { node, caller, server, opening };
}

function words(end: End): readonly string[] {
  return end.received.flatMap(({ message }) =>
    message === undefined ? [] : [Buffer.from(message).toString()],
  );
}

function sendWords(end: End, ...all: readonly string[]): void {
  for (const word of all) end.sender.send({ message: Buffer.from(word) });
}

function failsWith(end: { outcome(): ReturnType<End['outcome']> }, code: ErrorCode, message: RegExp): void {
  const failure = end.outcome()?.failure;
  assert.ok(failure !== undefined, 'it has not failed');
  assert.equal(failure.code, code);
  assert.match(failure.message, message);
}

const EMPTY = { listeners: 0, tunnels: 0 };
const LISTENING = { listeners: 1, tunnels: 0 };

describe('a tunnel through the leader', () => {
  it('forwards messages in both directions, and is removed after the last one', async () => {
    const setup = await startBroker();
    const { caller, server, opening, node } = await joined(setup);
    assert.deepEqual([opening.method, opening.close], ['/a/Method', false]);
    assert.equal(caller.received[0]?.accepted, true);
    sendWords(caller, 'one', 'two');
    sendWords(server, 'hello');
    // A shell can be open without any messages.
    await setup.time.advance(3_600_000);
    caller.sender.send({ end: true });
    await settle();
    sendWords(server, 'after the end');
    server.sender.send({ end: true });
    await settle();
    assert.deepEqual(words(server), ['one', 'two']);
    assert.equal(server.received.at(-1)?.end, true);
    assert.deepEqual(words(caller), ['hello', 'after the end']);
    assert.equal(caller.received.at(-1)?.end, true);
    assert.deepEqual([caller.outcome(), server.outcome()], [{ failure: undefined }, { failure: undefined }]);
    assert.deepEqual(setup.broker.load(), LISTENING);
    assert.equal(node.openings.length, 1, 'the node is not notified of its own end of the tunnel');
  });

  it('forwards all fields of an error', async () => {
    const setup = await startBroker();
    const { caller, server } = await joined(setup);
    const error = { code: 'CONFLICT', message: 'no', help: 'wait', causes: ['a', 'b'] };
    server.sender.send({ error });
    await settle();
    assert.deepEqual(caller.received.at(-1)?.error, error);
    assert.deepEqual(caller.outcome(), { failure: undefined });
    assert.deepEqual(setup.broker.load(), LISTENING);
  });

  it('waits for a node that reconnects, with a timeout', async () => {
    const { broker, time } = await startBroker();
    const [first, second] = [openEnd(broker, 'n1'), openEnd(broker, 'n2')];
    await time.advance(2_000);
    const node = listenAs(broker, 'n1');
    await time.advance(2_000);
    assert.equal(node.openings.length, 1);
    assert.equal(first.outcome(), undefined);
    failsWith(second, 'UNAVAILABLE', /^node host-n2 is not connected$/);
    assert.deepEqual(broker.load(), { listeners: 1, tunnels: 1 });
  });

  it('is refused if the node does not respond, and the node is notified', async () => {
    const { broker, time } = await startBroker();
    const node = listenAs(broker, 'n1');
    const caller = openEnd(broker, 'n1');
    await time.advance(6_000);
    failsWith(caller, 'UNAVAILABLE', /^node host-n1 does not respond$/);
    const [opening] = node.openings;
    assert.deepEqual(node.openings, [opening, { ...opening, close: true }]);
    const late = serveEnd(broker, 'n1', opening?.id ?? '');
    await settle();
    failsWith(late, 'NOT_FOUND', /has ended/);
    assert.deepEqual(broker.load(), LISTENING);
  });

  it('is refused for a node that is down or unknown, and ends when its node goes down', async () => {
    const setup = await startBroker();
    const { caller, server, node } = await joined(setup);
    await put(setup.store, describedNode('n1', 'down'));
    await settle();
    failsWith(caller, 'UNAVAILABLE', /^node host-n1 is down$/);
    failsWith(server, 'UNAVAILABLE', /is down/);
    assert.equal(node.openings.at(-1)?.close, true);
    const [again, unknown] = [openEnd(setup.broker, 'n1'), openEnd(setup.broker, 'n9')];
    await settle();
    failsWith(again, 'UNAVAILABLE', /^node host-n1 is down$/);
    failsWith(unknown, 'NOT_FOUND', /node n9 was removed/);
    assert.deepEqual(setup.broker.load(), LISTENING);
  });

  it('can only be accepted by its node, and only once', async () => {
    const setup = await startBroker();
    const node = listenAs(setup.broker, 'n1');
    const caller = openEnd(setup.broker, 'n1');
    await settle();
    const id = node.openings[0]?.id ?? '';
    const otherNode = serveEnd(setup.broker, 'n2', id);
    await settle();
    failsWith(otherNode, 'PERMISSION_DENIED', /does not belong to node n2/);
    const server = serveEnd(setup.broker, 'n1', id);
    await settle();
    const second = serveEnd(setup.broker, 'n1', id);
    await settle();
    failsWith(second, 'NOT_FOUND', /has ended/);
    sendWords(server, 'it is me');
    await settle();
    assert.deepEqual(words(caller), ['it is me']);
  });

  for (const who of ['caller', 'server'] as const) {
    it(`ends for the other side when the ${who} disconnects`, async () => {
      const setup = await startBroker();
      const ends = await joined(setup);
      ends[who].vanish();
      await settle();
      if (who === 'caller') {
        failsWith(ends.server, 'CANCELLED', /^the caller disconnected$/);
        assert.equal(ends.node.openings.at(-1)?.close, true);
      } else {
        failsWith(ends.caller, 'UNAVAILABLE', /^the connection to node host-n1 was lost$/);
      }
      assert.deepEqual(setup.broker.load(), LISTENING);
    });
  }

  it('ends when the caller disconnects, even if the node reads no messages', async () => {
    const setup = await startBroker();
    const { caller, node, opening } = await joined(setup, { node: null });
    sendWords(caller, 'one', 'two', 'three');
    await settle();
    caller.vanish();
    await settle();
    assert.deepEqual(node.openings.at(-1), { ...opening, close: true });
    assert.deepEqual(setup.broker.load(), LISTENING);
  });

  it('is not opened if the caller has already disconnected', async () => {
    const { broker } = await startBroker();
    const node = listenAs(broker, 'n1');
    await settle();
    openEnd(broker, 'n1').vanish();
    await settle();
    assert.deepEqual(broker.load(), LISTENING);
    assert.deepEqual(node.openings, [], 'the unread request is removed');
  });

  it('ends with the session of its node', async () => {
    const setup = await startBroker();
    const first = await joined(setup);
    const next = listenAs(setup.broker, 'n1');
    await settle();
    failsWith(first.node, 'CONFLICT', /opened another connection for tunnels/);
    failsWith(first.caller, 'UNAVAILABLE', /connection to node host-n1 was lost/);
    assert.deepEqual(next.openings, []);
    const second = openEnd(setup.broker, 'n1');
    await settle();
    next.vanish();
    await settle();
    failsWith(second, 'UNAVAILABLE', /connection to node host-n1 was lost/);
    assert.deepEqual(setup.broker.load(), EMPTY);
  });

  it('ends when the leader changes, and the error shows whether the call can be repeated', async () => {
    const setup = await startBroker();
    const { caller, server, node } = await joined(setup);
    const waiting = openEnd(setup.broker, 'n2');
    await settle();
    setup.broker.stop();
    await settle();
    failsWith(caller, 'UNAVAILABLE', /the leader changed/);
    failsWith(server, 'UNAVAILABLE', /the leader changed/);
    failsWith(waiting, 'NOT_LEADER', /no longer the leader/);
    failsWith(node, 'NOT_LEADER', /no longer the leader/);
    const late = [openEnd(setup.broker, 'n1'), listenAs(setup.broker, 'n1')];
    await settle();
    for (const one of late) failsWith(one, 'NOT_LEADER', /no longer the leader/);
    assert.deepEqual(setup.broker.load(), EMPTY);
  });

  it('is only read as fast as the other side receives the messages', async () => {
    const setup = await startBroker();
    const { caller, server } = await joined(setup, { caller: null, node: null });
    for (let count = 0; count < 50; count++) {
      sendWords(caller, 'request');
      sendWords(server, 'answer');
    }
    await settle();
    // Each end reads its first frame, and at most one that was not received yet.
    assert.deepEqual([caller.sender.readCount() <= 3, server.sender.readCount() <= 3], [true, true]);
  });

  it('is refused above the maximum number', async () => {
    const setup = await startBroker();
    const callers = Array.from({ length: MAX_TUNNELS }, () => openEnd(setup.broker, 'n1'));
    await settle();
    const tooMany = openEnd(setup.broker, 'n1');
    await settle();
    failsWith(tooMany, 'RESOURCE_EXHAUSTED', /256 calls to other nodes/);
    for (const caller of callers) caller.vanish();
    await settle();
    assert.deepEqual(setup.broker.load(), EMPTY);
  });

  it('ends after a frame that is too large', async () => {
    const setup = await startBroker();
    const { caller, server } = await joined(setup);
    server.sender.send({ message: new Uint8Array(MAX_PIECE_BYTES + 1) });
    await settle();
    failsWith(caller, 'INVALID_ARGUMENT', /exceeds 262144 bytes/);
    failsWith(server, 'INVALID_ARGUMENT', /exceeds 262144 bytes/);
    assert.deepEqual(setup.broker.load(), LISTENING);
  });

  it('is refused without a node or id', async () => {
    const { broker } = await startBroker();
    const caller = openEnd(broker, '');
    const server = serveEnd(broker, 'n1', '');
    await settle();
    failsWith(caller, 'NOT_FOUND', /node {2}was removed/);
    failsWith(server, 'NOT_FOUND', /tunnel ""/);
  });
});
