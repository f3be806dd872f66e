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

/** Sends heartbeats to a leader that answers the first `beats`. */
function startHeartbeats(
  beats: number,
  read: () => Promise<ReadonlyMap<string, number>> = () => assert.fail('nobody asked for connections'),
  countedServices: readonly (readonly string[])[] = [],
) {
  const clock = fastClock();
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
  const result = heartbeats(
    {
      client: call as unknown as HeartbeatOptions['client'],
      sessionId: 's',
      periodMs: 1_000,
      awaitLeader: (answer) => answer,
      connections: createConnectionRates(read, clock),
      loads: createLoadReports(async () => [], clock),
      needed: createNeededServices(),
      visitedServices: () => [],
      clock,
    },
    new AbortController().signal,
  );
  return { result, rates, sentCount: () => sentCount, clock };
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
  it('contain the new connections per second of requested services', async () => {
    const reads = [10, 14, 2, 5].map((web) => new Map([['web', web]]).set('other', 7));
    const read = async () => reads.shift() ?? new Map();
    const asks = [[], ['web'], ['web', 'gone'], ['web'], ['web'], []];
    const { result, rates } = startHeartbeats(7, read, asks);
    await assert.rejects(result, /no answer/);
    // The first reading gives no rate, and a reset counter starts at zero.
    assert.deepEqual(rates, ['', '', '', 'web 4', 'web 0', 'web 3', '', '']);
  });

  it('do not wait for a late reading of connections', async () => {
    const { result, rates, sentCount } = startHeartbeats(3, () => new Promise(() => undefined), [
      ['web'],
      ['web'],
      ['web'],
    ]);
    await assert.rejects(result, /no answer/);
    assert.equal(sentCount(), 4);
    assert.deepEqual(rates, ['', '', '', '']);
  });
});
