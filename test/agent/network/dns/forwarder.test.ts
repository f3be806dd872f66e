import assert from 'node:assert/strict';
import { createSocket } from 'node:dgram';
import { createServer } from 'node:net';
import { after, describe, it } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { type Answer, decode, encode, type Packet } from 'dns-packet';
import type { Resolver } from '../../../../agent/network/dns/core/resolvers.ts';
import { networkState } from './network-state.ts';
import { framed, startTestServer } from './test-server.ts';

const STATE = networkState({ shop: '10.1.0.21', stranger: '10.3.0.21' });
const SERVER_FAILURE = 2;

interface Upstream extends Resolver {
  readonly queries: Buffer[];
}

/** The responses to a query, with their delays. */
type Reply = (query: Buffer) => readonly { readonly bytes: Uint8Array; readonly delayMs?: number }[];

const closing: (() => unknown)[] = [];
after(() => Promise.all(closing.map((close) => close())));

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
    answers: [{ type: 'A', class: 'IN', name, ttl: 0, data }],
  });
}

const answering =
  (data: string, delayMs = 0): Reply =>
  (query) => [{ bytes: answer(query, data), delayMs }];
const SILENT: Reply = () => [];

function question(name = 'Www.Example.org', more: Packet = {}): Buffer {
  return encode({ type: 'query', id: 4_711, questions: [{ type: 'A', name }], ...more });
}

function forwarder() {
  const starting = startTestServer(STATE);
  closing.push(async () => (await starting).close());
  return {
    async ask(query: Buffer, transport: 'udp' | 'tcp', resolvers: readonly Resolver[]) {
      const server = await starting;
      server.set(STATE, resolvers);
      return server.ask(query, transport);
    },
  };
}

async function addressFrom(response: Promise<Uint8Array>): Promise<string> {
  const packet = decode(Buffer.from(await response));
  assert.equal(packet.id, 4_711);
  const [record] = packet.answers ?? [];
  return record?.type === 'A' ? record.data : `code ${packet.flags === undefined ? '' : packet.flags & 15}`;
}

describe('forwarded DNS queries', () => {
  it('go to the next resolver if the first does not respond, and then start with that one', async () => {
    const silent = await upstream((query) =>
      query.includes('later') ? answering('192.0.2.66', 500)(query) : [],
    );
    const good = await upstream(answering('192.0.2.1'));
    const { ask } = forwarder();
    const response = ask(question(), 'udp', [silent, good]);
    assert.equal(await addressFrom(response), '192.0.2.1');
    assert.ok(silent.queries.length > 0);
    assert.equal(await addressFrom(ask(question('later.example'), 'udp', [silent, good])), '192.0.2.1');
  });

  it('are repeated to the only resolver, because a datagram can be lost', async () => {
    let count = 0;
    const lossy = await upstream((query) => (++count === 1 ? [] : answering('192.0.2.2')(query)));
    assert.equal(await addressFrom(forwarder().ask(question(), 'udp', [lossy])), '192.0.2.2');
  });

  it('return the first response, also from a slow resolver', async () => {
    const slow = await upstream(answering('192.0.2.3', 1_200));
    const slower = await upstream(SILENT);
    assert.equal(await addressFrom(forwarder().ask(question(), 'udp', [slow, slower])), '192.0.2.3');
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
    const server = createServer((socket) => {
      socket.on('error', () => {});
      socket.on('data', (chunk: Buffer) => {
        const query = chunk.subarray(2);
        const wrong = answer(query, '192.0.2.68', { name: 'wwx.example.org' });
        socket.write(Buffer.concat([framed(wrong), framed(answer(query, '192.0.2.9')).subarray(0, 9)]));
        setTimeout(() => socket.write(framed(answer(query, '192.0.2.9')).subarray(9)), 10);
      });
    });
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
    closing.push(() => server.close());
    const address = server.address();
    assert.ok(address !== null && typeof address === 'object');
    const resolver = { address: '127.0.0.1', port: address.port };
    assert.equal(await addressFrom(forwarder().ask(question(), 'tcp', [resolver])), '192.0.2.9');
  });

  it('fail if no resolver responds, and without resolvers', async () => {
    const silent = await upstream(SILENT);
    const { ask } = forwarder();
    assert.equal(await addressFrom(ask(question(), 'udp', [silent])), 'code 2');
    assert.ok(silent.queries.length <= 4);
    assert.equal(await addressFrom(ask(question(), 'udp', [])), 'code 2');
  });
});

describe('the cache of forwarded DNS queries', () => {
  const record = (ttl: number): Answer => ({ type: 'A', name: 'example.org', ttl, data: '192.0.2.1' });
  const zone = (minimum: number): Answer => ({
    type: 'SOA',
    name: 'org',
    ttl: 60,
    data: { mname: 'a', rname: 'b', minimum },
  });
  /** After `forget`, the resolver fails, so only the cache has the response. */
  async function resolverWith(response: Packet) {
    let content = response;
    const resolver = await upstream((query) => {
      const { id, questions } = decode(query);
      return [{ bytes: encode({ type: 'response', id, questions, ...content }) }];
    });
    const forget = () => {
      content = { flags: SERVER_FAILURE };
    };
    return { ...resolver, forget };
  }

  it('returns a response with the ID and spelling of the query and reduced TTLs, until the lowest ends', async () => {
    const { ask } = forwarder();
    const lasting = await resolverWith({ answers: [record(60)] });
    const brief = await resolverWith({ answers: [record(60), record(1)] });
    for (const resolver of [lasting, brief]) {
      await ask(question(), 'udp', [resolver]);
      resolver.forget();
    }
    await sleep(1_100);
    const {
      id,
      questions,
      answers: [first] = [],
    } = decode(await ask(question('WWW.example.ORG', { id: 5 }), 'udp', [lasting]));
    assert.deepEqual([id, questions?.[0]?.name], [5, 'WWW.example.ORG']);
    assert.ok(first?.type === 'A' && (first.ttl ?? 60) < 60);
    assert.equal(await addressFrom(ask(question(), 'udp', [brief])), 'code 2');
  });

  it('keeps negative responses only as their zone allows, and no refusals or truncated ones', async () => {
    const { ask } = forwarder();
    const cases: readonly [Packet, string][] = [
      [{ flags: 3, authorities: [zone(60)] }, 'code 3'],
      [{ flags: 3, authorities: [zone(0)] }, 'code 2'],
      [{ flags: 3 }, 'code 2'],
      [{ flags: 5, authorities: [zone(60)] }, 'code 2'],
      [{ flags: 0x200, answers: [record(60)] }, 'code 2'],
    ];
    for (const [response, expected] of cases) {
      const resolver = await resolverWith(response);
      await ask(question(), 'udp', [resolver]);
      resolver.forget();
      assert.equal(await addressFrom(ask(question(), 'udp', [resolver])), expected);
    }
  });

  it('shares no response between other types, flags or resolvers, or queries with options of EDNS', async () => {
    const { ask } = forwarder();
    const resolver = await resolverWith({ answers: [record(60)] });
    const withEdns = (data: string) =>
      Buffer.concat([question().fill(1, 11, 12), Buffer.from(`00002904d000000000${data}`, 'hex')]);
    const withCookie = withEdns('000c000a00080102030405060708');
    for (const query of [question(), withCookie]) await ask(query, 'udp', [resolver]);
    resolver.forget();
    const six = question('', { questions: [{ type: 'AAAA', name: 'www.example.org' }] });
    for (const query of [six, question(undefined, { flags: 0x10 }), withEdns('0000'), withCookie])
      assert.equal(await addressFrom(ask(query, 'udp', [resolver])), 'code 2');
    assert.equal(await addressFrom(ask(question(), 'udp', [])), 'code 2');
  });
});
