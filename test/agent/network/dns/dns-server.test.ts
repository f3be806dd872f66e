import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { createSocket } from 'node:dgram';
import { existsSync } from 'node:fs';
import type { AddressInfo } from 'node:net';
import { connect, createServer } from 'node:net';
import { after, before, describe, it } from 'node:test';
import { decode, encode } from 'dns-packet';
import { ip6Of, networkState, withMoreOfDb } from './network-state.ts';
import { startTestServer, type TestServer } from './test-server.ts';

const SHOP = '127.0.0.21';
const STRANGER = '127.0.0.22';
const STATE = networkState({ shop: SHOP, stranger: STRANGER });
const DIG = '/usr/bin/dig';

/** Starts an external name server that knows all names below example.org, and records its queries. */
async function createUpstream(): Promise<{ port: number; queries: string[]; close: () => void }> {
  const queries: string[] = [];
  const answer = (query: Buffer, transport: string) => {
    const packet = decode(query);
    const name = packet.questions?.[0]?.name ?? '';
    queries.push(`${transport} ${name}`);
    const big = name.startsWith('big') && transport === 'udp';
    const known = name.toLowerCase().endsWith('example.org');
    return encode({
      type: 'response',
      id: packet.id ?? 0,
      flags: (known ? 0 : 3) | (big ? 1 << 9 : 0),
      questions: packet.questions ?? [],
      answers: known && !big ? [{ type: 'A', class: 'IN', name, ttl: 300, data: '192.0.2.80' }] : [],
    });
  };
  const udp = createSocket('udp4');
  udp.on('message', (query, from) => {
    udp.send(answer(query, 'udp'), from.port, from.address);
  });
  await new Promise<void>((resolve) => udp.bind(0, '127.0.0.1', resolve));
  const { port } = udp.address();
  const tcp = createServer((socket) => {
    socket.on('data', (chunk: Buffer) => {
      const response = answer(chunk.subarray(2), 'tcp');
      socket.end(Buffer.concat([new Uint8Array([response.length >>> 8, response.length & 255]), response]));
    });
  });
  await new Promise<void>((resolve) => tcp.listen(port, '127.0.0.1', resolve));
  return {
    port,
    queries,
    close: () => {
      udp.close();
      tcp.close();
    },
  };
}

async function unusedPort(): Promise<number> {
  const server = createServer();
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  const { port } = server.address() as AddressInfo;
  await new Promise((resolve) => server.close(resolve));
  return port;
}

describe('the name server', { skip: existsSync(DIG) ? false : `needs ${DIG}` }, () => {
  let upstream: Awaited<ReturnType<typeof createUpstream>>;
  let server: TestServer;
  let port: number;

  before(async () => {
    upstream = await createUpstream();
    // The first resolver is down, so the server must use the second one.
    const resolvers = [await unusedPort(), upstream.port].map((port) => ({ address: '127.0.0.1', port }));
    server = await startTestServer(STATE, resolvers);
    port = server.port;
  });

  after(async () => {
    await server.close();
    upstream.close();
  });

  const dig = (...args: readonly string[]): Promise<string> =>
    new Promise((resolve, reject) => {
      const fixed = ['@127.0.0.1', '-p', String(port), '+tries=1', '+time=5'];
      execFile(DIG, [...fixed, ...args], (error, stdout) => {
        if (error === null) resolve(stdout.trim());
        else reject(error);
      });
    });
  const short = async (client: string, ...args: readonly string[]) =>
    (await dig('-b', client, '+short', ...args)).split('\n');

  it('answers service names over UDP and TCP, depending on the client', async () => {
    assert.deepEqual(await short(SHOP, 'web'), ['10.1.0.2']);
    assert.deepEqual(await short(SHOP, '+tcp', 'web'), ['10.1.0.2']);
    assert.deepEqual((await short(SHOP, 'db')).sort(), ['10.2.0.11', '10.2.0.12']);
    assert.match(await dig('-b', STRANGER, 'web'), /status: NXDOMAIN/);
  });

  it('waits for the routes of a change, but not forever', async () => {
    const change = server.write(STATE);
    // Load can only make the wait longer.
    const startedAtMs = performance.now();
    assert.deepEqual(await short(SHOP, 'web'), ['10.1.0.2']);
    assert.ok(performance.now() - startedAtMs > 200);
    server.markRouted(change);
  });

  it('answers reverse lookups', async () => {
    assert.deepEqual(await short(SHOP, '-x', '10.1.0.11'), ['web.1.w1.front.']);
  });

  it('answers with IPv6 addresses, and resolves them to names', async () => {
    assert.deepEqual(await short(SHOP, 'web', 'AAAA'), [ip6Of('10.1.0.2')]);
    assert.deepEqual(await short(SHOP, '-x', ip6Of('10.1.0.11')), ['web.1.w1.front.']);
  });

  it('answers a known name without an IPv6 address with an empty response and a TTL of one second', async () => {
    const answer = await dig('-b', SHOP, 'db', 'AAAA');
    assert.match(answer, /status: NOERROR/);
    assert.match(answer, /ANSWER: 0, AUTHORITY: 1/);
    assert.match(answer, /^db\.\s+1\s+IN\s+SOA\s+\. \. 0 0 0 0 1$/m);
    assert.match(await dig('-b', SHOP, 'web'), /web\.\s+5\s+IN\s+A\s+10\.1\.0\.2/);
    assert.match(await dig('-b', SHOP, 'w1'), /w1\.\s+1\s+IN\s+A\s+10\.1\.0\.11/);
  });

  it('denies external names to a task that has only internal networks', async () => {
    const queries = upstream.queries.length;
    server.set(networkState({ shop: '10.1.0.21', stranger: STRANGER, vault: SHOP }));
    assert.match(await dig('-b', SHOP, 'www.example.org'), /status: NXDOMAIN/);
    server.set(STATE);
    assert.equal(upstream.queries.length, queries);
  });

  it('refuses zone transfers, other classes and unknown EDNS versions', async () => {
    assert.match(
      await dig('-b', SHOP, '+noall', '+comments', 'version.bind', 'TXT', 'CH'),
      /status: REFUSED/,
    );
    assert.match(await dig('-b', SHOP, '+edns=1', '+noednsneg', 'web'), /status: BADVERS/);
    assert.match(await dig('-b', SHOP, 'web', 'IXFR=1', '+tcp'), /REFUSED|failed/);
  });

  it('uses a new network state immediately', async () => {
    server.set({ ...STATE, backends: STATE.backends.filter(({ id }) => id !== 'd1') });
    assert.deepEqual(await short(SHOP, 'db'), ['10.2.0.12']);
    server.set(STATE);
  });

  it('forwards external names to the next resolver if one is down, and caches the response', async () => {
    assert.deepEqual(await short(SHOP, 'www.example.org'), ['192.0.2.80']);
    assert.deepEqual(await short(STRANGER, '+noedns', 'host.example.org'), ['192.0.2.80']);
    assert.deepEqual(await short(STRANGER, '+noedns', 'HOST.example.org'), ['192.0.2.80']);
    assert.equal(upstream.queries.filter((name) => /host\./i.test(name)).length, 1);
  });

  it('lets a client repeat a query over TCP after a truncated response', async () => {
    assert.deepEqual(await short(SHOP, 'big.example.org'), ['192.0.2.80']);
    assert.ok(upstream.queries.includes('tcp big.example.org'));
  });

  it('truncates a long response over plain UDP, and sends all of it over TCP', async () => {
    server.set(withMoreOfDb(STATE, 200));
    const plain = await dig('-b', SHOP, '+noedns', '+ignore', 'db');
    assert.match(plain, /flags: qr aa tc/);
    assert.equal((await short(SHOP, 'db')).length, 202);
    server.set(STATE);
  });

  it('answers a malformed query with FORMERR, and ignores other packets', async () => {
    const socket = createSocket('udp4');
    const answers: Buffer[] = [];
    socket.on('message', (message) => answers.push(message));
    const header = [0x12, 0x34, 1, 0, 0, 1, 0, 0, 0, 0, 0, 0];
    const send = (bytes: readonly number[]) =>
      new Promise<void>((resolve) => socket.send(Uint8Array.from(bytes), port, '127.0.0.1', () => resolve()));
    await send([1, 2, 3]);
    await send([0x12, 0x34, 0x81, ...header.slice(3)]);
    await send([...header, 63, 1, 2]);
    for (let attempt = 0; attempt < 100 && answers.length === 0; attempt++) {
      await new Promise((resolve) => setTimeout(resolve, 20));
    }
    socket.close();
    assert.equal(answers.length, 1);
    assert.equal((answers[0]?.[3] ?? 0) & 15, 1);
  });

  it('accepts several queries on one connection, also in parts', async () => {
    const question = encode({ type: 'query', id: 7, questions: [{ type: 'A', name: 'example.org' }] });
    const framed = Buffer.concat([new Uint8Array([0, question.length]), question]);
    const received = await new Promise<Buffer>((resolve, reject) => {
      const socket = connect(port, '127.0.0.1');
      let bytes = Buffer.alloc(0);
      socket.on('error', reject);
      socket.on('data', (chunk: Buffer) => {
        bytes = Buffer.concat([bytes, chunk]);
        const first = bytes.length < 2 ? Number.POSITIVE_INFINITY : bytes.readUInt16BE(0) + 2;
        if (bytes.length >= 2 * first) {
          socket.destroy();
          resolve(bytes);
        }
      });
      socket.write(framed.subarray(0, 5));
      setTimeout(() => socket.write(Buffer.concat([framed.subarray(5), framed])), 20);
    });
    assert.equal(decode(received.subarray(2)).id, 7);
  });
});
