import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { createConnectionRates } from '../../../../agent/swarm/session/connection-rates.ts';
import {
  createNeededServices,
  type HeartbeatOptions,
  heartbeats,
} from '../../../../agent/swarm/session/heartbeats.ts';
import { createLoadReports } from '../../../../agent/swarm/session/load-reports.ts';
import { pause } from '../../../../platform/system-clock.ts';
import type { SessionReference } from '../../../../proto/messages.ts';
import { fastClock } from './fast-clock.ts';

type Connection = ReturnType<HeartbeatOptions['connectTo']>;
type Leader = { readonly isSelf: boolean; readonly address: string };

/** Sends heartbeats to `a`, which answers the first `beats`. The other managers answer with `words`. */
function startHeartbeats(
  beats: number,
  words: Readonly<Record<string, Leader>>,
  read: () => Promise<ReadonlyMap<string, number>> = () => assert.fail('nobody asked for connections'),
  countedServices: readonly (readonly string[])[] = [],
) {
  const clock = fastClock();
  const requests: string[] = [];
  const rates: unknown[] = [];
  let sentCount = 0;
  const call = {
    heartbeat: ({ serviceRates }: SessionReference) => {
      rates.push(serviceRates?.map(({ serviceId, perSecond }) => `${serviceId} ${perSecond}`).join());
      return sentCount++ < beats
        ? Promise.resolve({ periodMs: 1_000, countedServices: countedServices[sentCount - 1] })
        : new Promise((_, reject) => clock.schedule(2_000, () => reject(new Error('no answer'))));
    },
  };
  const connectTo = (address: string) => ({
    call: {
      leader: () => {
        requests.push(address);
        const word = words[address];
        return word === undefined ? Promise.reject(new Error('gone')) : Promise.resolve(word);
      },
    },
    close: () => undefined,
  });
  const result = heartbeats(
    {
      client: call as unknown as Connection['call'],
      sessionId: 's',
      periodMs: 1_000,
      slowdown: 1,
      address: 'a',
      managers: () => ['a', 'b', 'c'],
      connectTo: connectTo as unknown as HeartbeatOptions['connectTo'],
      connections: createConnectionRates(read, clock),
      loads: createLoadReports(async () => [], clock),
      needed: createNeededServices(),
      clock,
    },
    new AbortController().signal,
  );
  return { result, requests, rates, sentCount: () => sentCount, clock };
}

describe('the load reports in heartbeats', () => {
  it('are measured shortly before each heartbeat, only while the leader requests them', async () => {
    const clock = fastClock();
    const requests: string[] = [];
    const loads = createLoadReports(async (serviceIds) => {
      requests.push(`${serviceIds} ${clock.nowMs()}`);
      return [{ serviceId: 'web', tasks: [] }];
    }, clock);
    const beat = async (serviceIds: readonly string[]) => {
      loads.ask(serviceIds, 1_000);
      await pause(clock, 1_000);
      const taken = loads.take().load;
      return taken && `${taken.services[0]?.serviceId} ${taken.sampledAtMs}`;
    };
    const rates = [await beat([]), await beat(['web']), await beat(['web']), await beat([]), await beat([])];
    assert.deepEqual(rates, [undefined, 'web 1900', 'web 2900', 'web 3900', undefined]);
    assert.deepEqual(requests, ['web 1900', 'web 2900', ' 3900']);
  });

  it('are omitted if the measurement is late', async () => {
    const clock = fastClock();
    const loads = createLoadReports(() => new Promise(() => undefined), clock);
    loads.ask(['web'], 1_000);
    await pause(clock, 2_000);
    assert.deepEqual(loads.take(), {});
  });
});

describe('a service that is needed for a web request', () => {
  it('is sent immediately, in only one heartbeat', async () => {
    const clock = fastClock();
    const needed = createNeededServices();
    const { signal } = new AbortController();
    clock.schedule(100, () => needed.add('web'));
    await needed.pause(clock, 1_000, signal);
    assert.equal(clock.nowMs(), 100);
    needed.add('web');
    needed.add('api');
    await needed.pause(clock, 1_000, signal);
    assert.deepEqual([clock.nowMs(), needed.take()], [100, { neededServices: ['web', 'api'] }]);
    assert.deepEqual(needed.take(), {});
  });
});

describe('the heartbeats of an agent', () => {
  it('contact only the leader while it answers', async () => {
    const { result, requests, sentCount } = startHeartbeats(5, {});
    await assert.rejects(result, /no answer/);
    assert.equal(sentCount(), 6);
    assert.ok(requests.length > 0 && !requests.includes('a'), 'the sixth heartbeat had no answer');
  });

  it('find a new leader through another manager before they time out', async () => {
    const { result, clock } = startHeartbeats(0, { c: { isSelf: false, address: 'b' } });
    assert.equal(await result, 'b');
    assert.ok(clock.nowMs() < 2_000);
    assert.equal(await startHeartbeats(0, { b: { isSelf: true, address: '' } }).result, 'b');
  });

  it('continue with a slow leader that other managers confirm', async () => {
    const { result, requests } = startHeartbeats(0, {
      b: { isSelf: false, address: 'a' },
      c: { isSelf: false, address: '' },
    });
    await assert.rejects(result, /no answer/);
    assert.ok(requests.length >= 4, 'the other managers are asked repeatedly');
  });

  it('contain the new connections per second of requested services', async () => {
    const reads = [10, 14, 2, 5].map((web) => new Map([['web', web]]).set('other', 7));
    const read = async () => reads.shift() ?? new Map();
    const asks = [[], ['web'], ['web', 'gone'], ['web'], ['web'], []];
    const { result, rates } = startHeartbeats(7, {}, read, asks);
    await assert.rejects(result, /no answer/);
    // The first reading gives no rate, and a reset counter starts at zero.
    assert.deepEqual(rates, ['', '', '', 'web 4', 'web 0', 'web 3', '', '']);
  });

  it('do not wait for a late reading of connections', async () => {
    const { result, rates, sentCount } = startHeartbeats(3, {}, () => new Promise(() => undefined), [
      ['web'],
      ['web'],
      ['web'],
    ]);
    await assert.rejects(result, /no answer/);
    assert.equal(sentCount(), 4);
    assert.deepEqual(rates, ['', '', '', '']);
  });
});
