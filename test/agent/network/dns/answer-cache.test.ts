import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { type Answer, decode, encode, type Packet, type PacketOpt } from 'dns-packet';
import { cacheKey, cacheTimeMs, createAnswerCache } from '../../../../agent/network/dns/core/answer-cache.ts';
import { type Query, readQuery } from '../../../../agent/network/dns/core/message.ts';

const NO_SUCH_NAME = 3;
const PADDING: PacketOpt = { code: 12, type: 'PADDING', length: 8 };

function query(name: string, more: Partial<Packet> = {}, id = 7): Query {
  const read = readQuery(encode({ type: 'query', id, questions: [{ type: 'A', name }], ...more }));
  assert.ok(typeof read !== 'string');
  return read;
}

function option(flags: number, options: readonly PacketOpt[] = []): Partial<Packet> {
  return {
    additionals: [
      {
        type: 'OPT',
        name: '.',
        udpPayloadSize: 1232,
        extendedRcode: 0,
        ednsVersion: 0,
        flags,
        flag_do: flags > 0,
        options: [...options],
      },
    ],
  };
}

function address(ttl: number): Answer {
  return { type: 'A', class: 'IN', name: 'a.example', ttl, data: '192.0.2.1' };
}

function authority(ttl: number, minimum: number): Answer {
  const numbers = { serial: 1, refresh: 2, retry: 3, expire: 4, minimum };
  return {
    type: 'SOA',
    class: 'IN',
    name: 'example',
    ttl,
    data: { mname: 'ns.example', rname: 'h.example', ...numbers },
  };
}

function response(answers: Answer[], more: Partial<Packet> = {}): Buffer {
  return encode({ type: 'response', id: 7, questions: [{ type: 'A', name: 'a.example' }], answers, ...more });
}

const keyOf = (name: string, more: Partial<Packet> = {}) => cacheKey(query(name, more));

describe('the cache of forwarded DNS responses', () => {
  it('returns a response with the ID and spelling of the query, and with TTLs reduced by its age', () => {
    const cache = createAnswerCache();
    cache.keep('k', response([address(20), address(300)]), 1_000);
    const laterQuery = query('A.exAMPLE', {}, 99);
    const kept = decode(Buffer.from(cache.find('k', laterQuery, 6_900) ?? []));
    assert.equal(kept.id, 99);
    assert.equal(kept.questions?.[0]?.name, 'A.exAMPLE');
    assert.deepEqual(
      kept.answers?.map((record) => 'ttl' in record && record.ttl),
      [15, 295],
    );
    const fresh = decode(Buffer.from(cache.find('k', laterQuery, 1_000) ?? []));
    assert.deepEqual(
      fresh.answers?.map((record) => 'ttl' in record && record.ttl),
      [20, 300],
    );
  });

  it('removes a response after its lowest TTL, and at most after 30 seconds', () => {
    const cache = createAnswerCache();
    cache.keep('k', response([address(20), address(300)]), 0);
    assert.notEqual(cache.find('k', query('a.example'), 19_999), null);
    assert.equal(cache.find('k', query('a.example'), 20_000), null);
    assert.equal(cacheTimeMs(response([address(3_600)])), 30_000);
  });

  it('keeps a negative response for the time of its SOA record, at most five seconds, and not without that record', () => {
    const negativeTime = (ttl: number, minimum: number, flags = NO_SUCH_NAME) =>
      cacheTimeMs(response([], { flags, authorities: [authority(ttl, minimum)] }));
    assert.equal(negativeTime(3_600, 2), 2_000);
    assert.equal(negativeTime(1, 3_600), 1_000);
    assert.equal(negativeTime(3_600, 3_600), 5_000);
    assert.equal(negativeTime(3_600, 3_600, 0), 5_000);
    assert.equal(cacheTimeMs(response([], { flags: NO_SUCH_NAME })), 0);
  });

  it('does not keep failures, truncated or malformed responses', () => {
    assert.equal(cacheTimeMs(response([address(60)], { flags: 2 })), 0);
    assert.equal(cacheTimeMs(response([address(60)], { flags: 1 << 9 })), 0);
    assert.equal(cacheTimeMs(response([address(60)]).subarray(0, -1)), 0);
    assert.equal(cacheTimeMs(response([address(0)])), 0);
  });

  it('has different keys for queries that can have different responses', () => {
    const others = [
      keyOf('b.example'),
      keyOf('a.example', { questions: [{ type: 'AAAA', name: 'a.example' }] }),
      keyOf('a.example', { flags: 1 << 4 }),
      keyOf('a.example', { flags: 1 << 8 }),
      keyOf('a.example', option(0)),
      keyOf('a.example', option(1 << 15)),
    ];
    assert.equal(new Set([keyOf('a.example'), ...others]).size, others.length + 1);
    assert.equal(keyOf('A.Example'), keyOf('a.example'));
  });

  it('does not keep responses to queries with EDNS options', () => {
    assert.equal(keyOf('a.example', option(0, [PADDING])), null);
  });

  it('keeps the newest 1,000 responses', () => {
    const cache = createAnswerCache();
    for (let place = 0; place <= 1_000; place++) cache.keep(`k${place}`, response([address(20)]), 0);
    assert.equal(cache.find('k0', query('a.example'), 0), null);
    assert.notEqual(cache.find('k1', query('a.example'), 0), null);
  });
});
