import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { DAY_MS, HOUR_MS, MINUTE_MS } from '../../../../lib/text/units.ts';
import { THIRD_FORMAT } from '../../../../proto/log-format.ts';
import { failEachStep, randomYear, SHORT_LIFE_MS, WITH_DNS, YEAR_MS } from './trials.ts';
import { type Fault, OTHER, SHOP, World, type WorldOptions } from './world.ts';

/** Returns a world whose first certificate was just issued. */
async function issued(options: WorldOptions = { lifeMs: SHORT_LIFE_MS }): Promise<World> {
  const world = await World.start(options);
  await world.renewed(MINUTE_MS);
  await world.run(MINUTE_MS);
  return world;
}

const untilRenewal = (world: World) => world.run((world.shop.renewAtMs ?? 0) - world.nowMs());

function failOnce(world: World, at: string, fault: Fault): void {
  const { faults } = world;
  world.faultAt = (step) => (step === at && world.faults === faults ? fault : undefined);
}

const LOST: Fault = { kind: 'outage', isAfter: true, durationMs: 10 * MINUTE_MS };

describe('a year of renewals', () => {
  it('has no expiry, delay or wasted certificate with a failure or a new leader at each step', async () => {
    const world = await issued({ ...WITH_DNS, lifeMs: SHORT_LIFE_MS });
    const startMs = world.nowMs();
    for (const kind of ['outage', 'leader'] as const) {
      for (const isAfter of [false, true]) {
        const steps = await failEachStep({ kind, isAfter, durationMs: 10 * MINUTE_MS }, world);
        assert.deepEqual(
          [...new Set(steps)].join(),
          'write,directory,newNonce,newOrder,order,authorization,dns set,challenge,finalize,certificate,dns remove',
        );
      }
    }
    await world.run(Math.max(0, startMs + YEAR_MS - world.nowMs()));
  });

  it('has no expiry under random faults', async () => {
    assert.ok((await randomYear(7)).faults > 10);
  });
});

describe('a renewal that broke off', () => {
  it('is continued, although ordinary orders have reached their limit', async () => {
    const world = await issued({ ...WITH_DNS, lifeMs: SHORT_LIFE_MS });
    for (const step of ['dns set', 'finalize']) {
      await untilRenewal(world);
      world.live.exhaust('duplicates', SHOP);
      failOnce(world, step, LOST);
      await world.renewed(30 * MINUTE_MS);
      await world.run(MINUTE_MS);
    }
    assert.deepEqual([world.faults, world.live.counts.orders, world.records.size], [2, 3, 0]);
  });

  it('is ordered without `replaces` while a manager cannot store unfinished orders', async () => {
    const world = await issued({ lifeMs: SHORT_LIFE_MS, format: THIRD_FORMAT });
    failOnce(world, 'finalize', LOST);
    await world.renewed();
    assert.equal(world.live.counts.alreadyReplaced, 1);
  });

  it('is given up if the authority cannot complete it', async () => {
    const world = await issued();
    const { live } = world;
    await untilRenewal(world);
    world.faultAt = (step) =>
      step === 'certificate' && live.counts.orders === 2
        ? { kind: 'error', isAfter: false, durationMs: 0 }
        : undefined;
    await world.renewed(12 * HOUR_MS);
  });

  it('succeeds with a new account if the authority has lost the old one', async () => {
    const world = await issued();
    await untilRenewal(world);
    world.live.accounts.clear();
    await world.renewed(MINUTE_MS);
  });
});

describe('a domain that always fails at the staging server', () => {
  it('is renewed soon after a failed check', async () => {
    const world = await issued();
    world.isBoundToAccount = true;
    await untilRenewal(world);
    world.unreachableUntilMs = world.nowMs() + MINUTE_MS;
    await world.renewed();
    assert.ok(world.nowMs() < world.unreachableUntilMs + 3 * MINUTE_MS);
  });

  it('is renewed if it becomes reachable half an hour before the expiry, without reaching a limit', async () => {
    const world = await issued();
    world.isBoundToAccount = true;
    world.unreachableUntilMs = world.shop.notAfterMs - 30 * MINUTE_MS;
    await world.renewed();
    assert.equal(world.live.counts.limited, 0);
  });

  it('gets its first certificate within a day of its repair, or at once on request', async () => {
    for (const isRequested of [false, true]) {
      const world = await World.start();
      world.isBoundToAccount = true;
      world.unreachableUntilMs = world.nowMs() + 4 * DAY_MS;
      await world.run(4 * DAY_MS);
      // Let's Encrypt forgives one failure a day, and pauses a domain with too many.
      assert.ok(world.live.counts.failedChecks <= 13 + 3);
      assert.match(world.shop.problem?.message ?? '', /timed out/);
      if (isRequested) await world.renew();
      await world.renewed(isRequested ? MINUTE_MS : DAY_MS);
    }
  });
});

describe('a rate limit', () => {
  it('is waited for without further orders', async () => {
    for (const [limit, name, waitMs] of [
      ['newOrders', '', 3 * MINUTE_MS],
      ['failedChecks', SHOP, 13 * MINUTE_MS],
      ['duplicates', SHOP, 34 * HOUR_MS],
    ] as const) {
      const world = await World.start();
      world.live.exhaust(limit, name);
      await world.renewed(waitMs);
      assert.equal(world.live.counts.limited, 1, limit);
    }
  });

  it('of one authority sends the order to the second one', async () => {
    const world = await World.start({ acme: { secondServer: OTHER } });
    world.live.exhaust('duplicates', SHOP);
    await world.renewed(3 * MINUTE_MS);
    assert.equal(world.shop.server, OTHER);
  });
});

describe('renewal information', () => {
  it('reveals a revocation within six hours, and does not shorten the pause of a rate limit', async () => {
    const world = await issued({});
    const revoke = () => Object.assign(world.live.certificates.at(-1) ?? {}, { isRevoked: true });
    revoke();
    await world.renewed(6 * HOUR_MS + MINUTE_MS);
    await world.run(MINUTE_MS);
    revoke();
    world.live.exhaust('duplicates', SHOP);
    await world.renewed(34 * HOUR_MS);
    assert.equal(world.live.counts.limited, 1);
  });

  it('is not followed beyond the expiry', async () => {
    const world = await issued();
    world.live.windowOffsetMs = SHORT_LIFE_MS;
    await world.renewed();
  });
});

describe('a private authority', () => {
  it('is asked to repeat a failed check, and its reason is shown', async () => {
    const world = await World.start({ allowsRechecks: true });
    world.unreachableUntilMs = world.nowMs() + 4 * MINUTE_MS;
    await world.run(2 * MINUTE_MS);
    assert.equal(world.shop.problem?.message, `${SHOP}: the DNS query timed out`);
    assert.ok(world.live.counts.requests < 150, `${world.live.counts.requests} requests`);
    await world.renewed(3 * MINUTE_MS);
  });

  it('can issue certificates for less than an hour', async () => {
    const world = await issued({ lifeMs: 30 * MINUTE_MS });
    await world.renewed(20 * MINUTE_MS);
  });
});
