import assert from 'node:assert/strict';
import { cacheTimeMs } from '../../../agent/network/dns/core/answer-cache.ts';
import { isResponseTo, readQuery, readResponse, uint16 } from '../../../agent/network/dns/core/message.ts';
import { createNetworkStateIndexer } from '../../../agent/network/dns/core/name-index.ts';
import { createQueryHandler } from '../../../agent/network/dns/dns-server.ts';
import type { NetworkState } from '../../../lib/domain/assignment.ts';
import type { FuzzTarget } from '../target.ts';

const CLIENT = '10.1.0.11';
const HEADER_BYTES = 12;
const MAX_UDP_BYTES = 1_232;

const NETWORK_STATE: NetworkState = {
  peers: [],
  networks: [
    {
      kind: 'network',
      id: 'n',
      name: 'a_net',
      subnet: '10.1.0.0/24',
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
        address: `10.1.0.${11 + place}`,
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

const handle = createQueryHandler({
  index: () => INDEX,
  resolvers: () => [],
  log: () => {},
  clock: { nowMs: () => 0, schedule: () => () => {} },
});
const INDEX = createNetworkStateIndexer()(NETWORK_STATE);

/**
 * Parses DNS messages as a query of a task and as a response of a resolver. A query must get a valid response with the same
 * ID that fits into one datagram, or none.
 */
export const dnsTarget: FuzzTarget = {
  name: 'dns',
  seeds: [
    query('web', 1),
    query('web', 28, EDNS),
    query('web', 255, EDNS),
    query('tasks.web.a_net', 1, EDNS),
    query('11.0.1.10.in-addr.arpa', 12),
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
  run: async (input) => {
    const facts = readResponse(input);
    assert.ok(cacheTimeMs(input) >= 0 && cacheTimeMs(input) <= 30_000);
    const kind =
      facts === null
        ? 'no response'
        : `${facts.code} ${facts.isTruncated} ${Math.min(facts.answers, 3)} ${facts.negativeTtl !== null}`;
    const answer = await handle(input, CLIENT, 'udp');
    if (answer === null) return `no answer; ${kind}`;
    assert.ok(answer.length <= MAX_UDP_BYTES, `${answer.length} bytes`);
    assert.equal(uint16(answer, 0), uint16(input, 0));
    const question = readQuery(input);
    assert.notEqual(question, 'not-a-question');
    if (typeof question === 'string') {
      assert.equal(answer.length, HEADER_BYTES);
      return question;
    }
    const parsed = readResponse(answer);
    assert.ok(parsed !== null, 'the answer cannot be read');
    assert.ok(isResponseTo(answer, question, question.id), 'the answer belongs to another query');
    return `${parsed.code} ${parsed.isTruncated} ${Math.min(parsed.answers, 3)} ${question.edns?.version} ${question.type > 255}`;
  },
};
