import assert from 'node:assert/strict';
import { describe, it } from 'node:test';

import { SkepError } from '../../../lib/errors.ts';
import {
  type NodeListener,
  type NodeStreams,
  sendToNode,
  stopNodeStreams,
  streamToNode,
} from '../../../manager/node-streams/node-streams.ts';

/** Creates streams of numbers, and records when nodes connect and disconnect. */
function openStreams() {
  const streams: NodeStreams<number> = { listeners: new Map(), stopped: undefined };
  const notes: string[] = [];
  const events = {
    subject: 'numbers',
    onConnected: ({ nodeId }: NodeListener<number>) => void notes.push(`${nodeId} came`),
    onDisconnected: ({ nodeId }: NodeListener<number>) => void notes.push(`${nodeId} left`),
  };
  const listen = (nodeId: string, signal = new AbortController().signal) =>
    streamToNode(streams, { nodeId, signal }, events);
  const send = (nodeId: string, message: number) =>
    sendToNode(streams.listeners.get(nodeId) ?? assert.fail(`${nodeId} is not connected`), message);
  return { streams, notes, listen, send };
}

describe('streams to nodes', () => {
  it('deliver messages in order until the node disconnects', async () => {
    const { notes, listen, send, streams } = openStreams();
    const stream = listen('n1');
    const first = stream.next();
    send('n1', 1);
    send('n1', 2);
    assert.deepEqual([(await first).value, (await stream.next()).value], [1, 2]);
    await stream.return(undefined);
    assert.deepEqual(notes, ['n1 came', 'n1 left']);
    assert.equal(streams.listeners.size, 0);
  });

  it('are replaced when a node connects again', async () => {
    const { notes, listen, send } = openStreams();
    const older = listen('n1').next();
    const newer = listen('n1').next();
    await assert.rejects(older, { code: 'CONFLICT', message: /opened another connection for numbers/ });
    assert.deepEqual(notes, ['n1 came', 'n1 left', 'n1 came']);
    send('n1', 3);
    assert.equal((await newer).value, 3);
  });

  it('are closed if a node does not receive its messages', async () => {
    const { listen, send } = openStreams();
    const stream = listen('n1');
    const first = stream.next();
    send('n1', 0);
    await first;
    for (let message = 1; message <= 1_001; message++) send('n1', message);
    await assert.rejects(stream.next(), { code: 'RESOURCE_EXHAUSTED' });
  });

  it('end with the reason when the manager stops, and new ones are refused', async () => {
    const { listen, streams } = openStreams();
    const open = listen('n1').next();
    stopNodeStreams(streams, new SkepError('NOT_LEADER', 'another one leads'));
    await assert.rejects(open, { code: 'NOT_LEADER' });
    await assert.rejects(listen('n2').next(), { code: 'NOT_LEADER' });
  });
});
