import assert from 'node:assert/strict';
import { createSocket } from 'node:dgram';
import { createServer } from 'node:net';
import { after, describe, it } from 'node:test';
import { decode, encode } from 'dns-packet';
import { type Query, readQuery } from '../../../../agent/network/dns/core/message.ts';
import type { Resolver } from '../../../../agent/network/dns/core/resolvers.ts';
import { createForwarder } from '../../../../agent/network/dns/dns-server.ts';
import { systemClock } from '../../../../platform/system-clock.ts';
import { createManualClock } from '../../../manager/dispatcher/cluster-fixture.ts';

/** Short times for a fast test. The total is much longer than one step. */
const TIMING = { stepMs: 60, totalMs: 600 };
const SERVER_FAILURE = 2;

interface Upstream extends Resolver {
  readonly queries: Buffer[];
}

/** The responses to a query, with their delays. */
type Reply = (query: Buffer) => readonly { readonly bytes: Uint8Array; readonly delayMs?: number }[];

const closing: (() => void)[] = [];
after(() => {
  for (const close of closing) close();
});

async function upstream(reply: Reply, address = '127.0.0.1'): Promise<Upstream> {
  const queries: Buffer[] = [];
  const socket = createSocket(address.includes(':') ? 'udp6' : 'udp4');
  const timers = new Set<NodeJS.Timeout>();
  socket.on('message', (query, from) => {
    queries.push(query);
    for (const { bytes, delayMs = 0 } of reply(query)) {
      timers.add(setTimeout(() => socket.send(bytes, from.port, from.address), delayMs));
    }
  });
  await new Promise<void>((resolve) => socket.bind(0, address, resolve));
  closing.push(() => {
    for (const timer of timers) clearTimeout(timer);
    socket.close();
  });
  return { address, port: socket.address().port, queries };
}

function answer(
  query: Buffer,
  data: string,
  more: { flags?: number; id?: number; name?: string } = {},
): Buffer {
  const packet = decode(query);
  const name = more.name ?? packet.questions?.[0]?.name ?? '';
  return encode({
    type: 'response',
    id: more.id ?? packet.id ?? 0,
    flags: more.flags ?? 0,
    questions: [{ type: 'A', name }],
    answers: [{ type: 'A', class: 'IN', name, ttl: 60, data }],
  });
}

const answering =
  (data: string, delayMs = 0): Reply =>
  (query) => [{ bytes: answer(query, data), delayMs }];
const SILENT: Reply = () => [];

function question(name = 'Www.Example.org'): Query {
  const query = readQuery(encode({ type: 'query', id: 4_711, questions: [{ type: 'A', name }] }));
  assert.ok(typeof query !== 'string');
  return query;
}

const forwarder = () => createForwarder(systemClock, TIMING);

async function addressFrom(response: Promise<Uint8Array>): Promise<string> {
  const packet = decode(Buffer.from(await response));
  assert.equal(packet.id, 4_711);
  const [record] = packet.answers ?? [];
  return record?.type === 'A' ? record.data : `code ${packet.flags === undefined ? '' : packet.flags & 15}`;
}

describe('forwarded DNS queries', () => {
  it('go to the next resolver if the first does not respond, and then start with that one', async () => {
    const [silent, good] = [await upstream(SILENT), await upstream(answering('192.0.2.1'))];
    const time = createManualClock();
    const { ask } = createForwarder(time.clock, TIMING);
    const response = ask(question(), 'udp', [silent, good]);
    await time.advance(TIMING.stepMs);
    assert.equal(await addressFrom(response), '192.0.2.1');
    assert.equal(silent.queries.length, 1);
    assert.equal(await addressFrom(ask(question(), 'udp', [silent, good])), '192.0.2.1');
    assert.equal(silent.queries.length, 1);
    assert.equal(good.queries.length, 2);
  });

  it('are repeated to the only resolver, because a datagram can be lost', async () => {
    let count = 0;
    const lossy = await upstream((query) => (++count === 1 ? [] : answering('192.0.2.2')(query)));
    assert.equal(await addressFrom(forwarder().ask(question(), 'udp', [lossy])), '192.0.2.2');
  });

  it('return the first response, also from a slow resolver', async () => {
    const slow = await upstream(answering('192.0.2.3', 2 * TIMING.stepMs));
    const slower = await upstream(answering('192.0.2.4', 8 * TIMING.stepMs));
    assert.equal(await addressFrom(forwarder().ask(question(), 'udp', [slow, slower])), '192.0.2.3');
    assert.equal(slower.queries.length, 1);
  });

  it('have a random ID, and ignore responses with another ID or question', async () => {
    const misleading = await upstream((query) => {
      const id = decode(query).id ?? 0;
      return [
        { bytes: Buffer.from('rubbish') },
        { bytes: answer(query, '192.0.2.66', { id: (id + 1) % 65_536 }) },
        { bytes: answer(query, '192.0.2.67', { name: 'wwx.example.org' }) },
        { bytes: query },
        { bytes: answer(query, '192.0.2.5'), delayMs: 20 },
      ];
    });
    const { ask } = forwarder();
    const ids = new Set<number>();
    for (let round = 0; round < 3; round++) {
      assert.equal(await addressFrom(ask(question(), 'udp', [misleading])), '192.0.2.5');
    }
    for (const query of misleading.queries) ids.add(decode(query).id ?? 0);
    assert.ok(ids.size > 1);
  });

  it('keep the case of names in queries and responses', async () => {
    const good = await upstream(answering('192.0.2.6'));
    const response = await forwarder().ask(question('wWw.eXample.Org'), 'udp', [good]);
    assert.equal(decode(good.queries[0] ?? Buffer.of()).questions?.[0]?.name, 'wWw.eXample.Org');
    assert.equal(decode(Buffer.from(response)).questions?.[0]?.name, 'wWw.eXample.Org');
  });

  it('return a failure only if no other resolver has an answer', async () => {
    const failing = await upstream((query) => [
      { bytes: encode({ type: 'response', id: decode(query).id ?? 0, flags: SERVER_FAILURE }) },
    ]);
    const good = await upstream(answering('192.0.2.7'));
    assert.equal(await addressFrom(forwarder().ask(question(), 'udp', [failing, good])), '192.0.2.7');
    assert.equal(await addressFrom(forwarder().ask(question(), 'udp', [failing])), 'code 2');
  });

  it('can use resolvers with IPv6 addresses', async () => {
    const six = await upstream(answering('192.0.2.8'), '::1');
    assert.equal(await addressFrom(forwarder().ask(question(), 'udp', [six])), '192.0.2.8');
  });

  it('ignore responses to other questions over TCP too', async () => {
    const frame = (bytes: Uint8Array) =>
      Buffer.concat([Buffer.of(bytes.length >>> 8, bytes.length & 255), bytes]);
    const server = createServer((socket) => {
      socket.on('error', () => {});
      socket.on('data', (chunk: Buffer) => {
        const query = chunk.subarray(2);
        const wrong = answer(query, '192.0.2.68', { name: 'wwx.example.org' });
        socket.write(Buffer.concat([frame(wrong), frame(answer(query, '192.0.2.9')).subarray(0, 9)]));
        setTimeout(() => socket.write(frame(answer(query, '192.0.2.9')).subarray(9)), 10);
      });
    });
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
    closing.push(() => server.close());
    const address = server.address();
    assert.ok(address !== null && typeof address === 'object');
    const resolver = { address: '127.0.0.1', port: address.port };
    assert.equal(await addressFrom(forwarder().ask(question(), 'tcp', [resolver])), '192.0.2.9');
  });

  it('fail with UNAVAILABLE if no resolver responds, and immediately without resolvers', async () => {
    const silent = await upstream(SILENT);
    await assert.rejects(forwarder().ask(question(), 'udp', [silent]), { code: 'UNAVAILABLE' });
    assert.equal(silent.queries.length, 4);
    await assert.rejects(forwarder().ask(question(), 'udp', []), { code: 'UNAVAILABLE' });
  });
});
