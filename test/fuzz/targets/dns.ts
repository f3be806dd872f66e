import assert from 'node:assert/strict';
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import type { NetworkState } from '../../../lib/domain/assignment.ts';
import { startTestServer } from '../../agent/network/dns/test-server.ts';
import type { FuzzTarget } from '../target.ts';

const CLIENT = '127.1.0.11';
const HEADER_BYTES = 12;
const MAX_DATAGRAM_BYTES = 60_000;
const MAX_UDP_BYTES = 1_232;

const NETWORK_STATE: NetworkState = {
  peers: [],
  networks: [
    {
      kind: 'network',
      id: 'n',
      name: 'a_net',
      subnet: '127.1.0.0/24',
      subnet6: 'fd00:1::/64',
      internal: true,
      ingress: false,
    },
  ],
  balancers: [{ kind: 'balancer', id: 's', name: 'web', mode: 'dnsrr', vips: [], ports: [] }],
  // More addresses than one datagram can contain.
  backends: Array.from({ length: 60 }, (_, place) => ({
    kind: 'backend' as const,
    id: `t${place}`,
    serviceId: 's',
    nodeId: 'h',
    taskName: `web.${place}.t${place}`,
    attachments: [
      {
        networkId: 'n',
        address: `127.1.0.${11 + place}`,
        address6: `fd00:1::a01:${(11 + place).toString(16)}`,
        aliases: ['www'],
      },
    ],
    ready: true,
  })),
};

/** Creates a query with optional additional records. */
function query(name: string, type: number, additional: readonly number[] = []): Uint8Array {
  const labels = name === '' ? [] : name.split('.').flatMap((label) => [label.length, ...Buffer.from(label)]);
  const counts = [0, 1, 0, 0, 0, 0, 0, additional.length > 0 ? 1 : 0];
  return Uint8Array.from([0x12, 0x34, 1, 0, ...counts, ...labels, 0, 0, type, 0, 1, ...additional]);
}

const EDNS = [0, 0, 41, 4, 208, 0, 0, 128, 0, 0, 0];
/** An address record that refers to the name in the question. */
const RECORD = [0xc0, 12, 0, 1, 0, 1, 0, 0, 0, 60, 0, 4, 192, 0, 2, 1];

function response(records: number): Uint8Array {
  const bytes = query('web', 1, Array.from({ length: records }, () => RECORD).flat());
  bytes.set([0x81, 0x80], 2);
  bytes.set([0, records, 0, 0, 0, 0], 6);
  return bytes;
}

/** Starts the server with a resolver that gives the flags, counts and records of `reply` to every question. */
async function openServers() {
  const resolver = createSocket('udp4').bind(0, '127.0.0.1');
  await once(resolver, 'listening');
  const server = await startTestServer(NETWORK_STATE, [resolver.address()]);
  const servers = { resolver, server, reply: Buffer.alloc(0), runs: 0 };
  resolver.on('message', (asked, { port, address }) => {
    const { reply } = servers;
    const records = reply.subarray(query('web', 1).length);
    const parts = [
      asked.subarray(0, 2),
      reply.subarray(2, HEADER_BYTES),
      asked.subarray(HEADER_BYTES),
      records,
    ];
    // A refusal follows, so that the server does not wait if it ignores the reply.
    resolver.send(Buffer.concat(parts), port, address);
    resolver.send(asked.fill(0x85, 2, 4), port, address);
  });
  return servers;
}

let servers: Awaited<ReturnType<typeof openServers>> | undefined;

/**
 * Sends messages to the name server with sanitizers, as the query of a task or as the response of a resolver. A query
 * must get a response with its ID and question that fits into one datagram, and other messages none.
 */
export const dnsTarget: FuzzTarget = {
  name: 'dns',
  seeds: [
    query('web', 1),
    query('web', 28, EDNS),
    query('web', 255, EDNS),
    query('tasks.web.a_net', 1, EDNS),
    query('11.0.1.127.in-addr.arpa', 12),
    query('example.org', 1),
    query('', 2),
    response(1),
    response(3),
  ],
  words: [
    '\x03web',
    '\x05tasks',
    '\x07in-addr\x04arpa',
    '\x03ip6',
    '\xc0\x0c',
    '\xc0\xff',
    '\xff\xff',
    '\x3f',
    '\0\x29',
    '\0\x06',
    '\0\0',
  ],
  run: async (bytes) => {
    servers ??= await openServers();
    const { server } = servers;
    const input = Buffer.from(bytes.subarray(0, MAX_DATAGRAM_BYTES));
    const ask = (...request: Parameters<typeof server.ask>) =>
      server.ask(...request).catch(async (cause: unknown) => {
        throw new Error(await Promise.race([server.running().ended, 'no response']), { cause });
      });
    const resultOf = (answer: Buffer) =>
      `${answer.readUInt16BE(2) & 0x60f} ${Math.min(answer.readUInt16BE(6), 3)}`;
    if (input.length < HEADER_BYTES || input.readUInt8(2) >= 0x80) {
      assert.equal((await ask(input, 'tcp', CLIENT)).length, 0);
      servers.reply = input;
      const outside = query(`n${servers.runs++}.example`, 1);
      // The second response may come from the cache.
      return `forwarded ${resultOf(await ask(outside))} ${resultOf(await ask(outside))}`;
    }
    const answer = await ask(input, 'udp', CLIENT);
    assert.ok(answer.length <= MAX_UDP_BYTES, `${answer.length} bytes`);
    assert.equal(answer.readUInt16BE(0), input.readUInt16BE(0));
    if (answer.length === HEADER_BYTES) return 'malformed';
    const questionOf = (message: Buffer) =>
      message.subarray(HEADER_BYTES, message.indexOf(0, HEADER_BYTES) + 5);
    assert.deepEqual(questionOf(answer), questionOf(input));
    return resultOf(answer);
  },
  close: async () => {
    servers?.resolver.close();
    await servers?.server.close();
    servers = undefined;
  },
};
