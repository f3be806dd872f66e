import assert from 'node:assert/strict';
import { DAY_MS, HOUR_MS, MINUTE_MS } from '../../../../lib/text/units.ts';
import { type Fault, OTHER, SHOP, World, type WorldOptions } from './world.ts';

export const YEAR_MS = 365 * DAY_MS;
/** The lifetime of Let's Encrypt's short-lived certificates, which are renewed about 110 times a year. */
export const SHORT_LIFE_MS = 160 * HOUR_MS;
export const WITH_DNS = { acme: { dnsProvider: 'dns' } };

/** Lets the step with this number in the next order fail. Returns what happened, once it has. */
function failStep(world: World, place: number, fault: Fault) {
  const hit = { step: '', atMs: 0 };
  let steps = 0;
  world.faultAt = (step) => {
    const { order, renewAtMs = 0 } = world.shop;
    if ((order === undefined && world.nowMs() < renewAtMs) || steps++ !== place) return undefined;
    Object.assign(hit, { step, atMs: world.nowMs() });
    return fault;
  };
  return hit;
}

/**
 * Lets the fault happen at the first step of an order, then at the second step of the next order, and so on. Without a
 * world, each order is the first one of a new cluster. Returns the names of the steps.
 */
export async function failEachStep(fault: Fault, where: World | WorldOptions): Promise<readonly string[]> {
  const steps: string[] = [];
  for (;;) {
    const world = where instanceof World ? where : await World.start(where);
    const issued = world.live.certificates.length;
    const hit = failStep(world, steps.length, fault);
    const title = () => `${JSON.stringify(fault)} at step ${steps.length} (${hit.step})`;
    await world.renewed().catch((thrown: Error) => assert.fail(`${title()}: ${thrown.message}`));
    if (hit.step === '') return steps;
    // Pauses double, so the wait after an outage is about as long as the outage.
    const lateMs = world.nowMs() - hit.atMs - fault.durationMs;
    assert.ok(
      lateMs <= 1.5 * fault.durationMs + 5 * MINUTE_MS,
      `${title()}: ${lateMs / MINUTE_MS} minutes late`,
    );
    if (fault.durationMs <= HOUR_MS)
      assert.equal(world.live.certificates.length, issued + 1, `${title()}: wasted`);
    assert.equal(world.live.accounts.size, 1, title());
    steps.push(hit.step);
  }
}

/** All trouble ends this long before a certificate expires. */
const CALM_MS = 3 * HOUR_MS;

/** Runs a year with random settings, faults, unreachable domains, revocations and lost accounts. */
export async function randomYear(seed: number): Promise<World> {
  const lifeMs = [90 * DAY_MS, 45 * DAY_MS, SHORT_LIFE_MS][seed % 3] ?? 0;
  const isSet = (bit: number) => ((seed >> bit) & 1) === 1;
  const world = await World.start({
    ...{ seed, lifeMs, allowsRechecks: seed % 7 === 0 },
    names: lifeMs === SHORT_LIFE_MS ? [SHOP] : [SHOP, 'blog.example.com'],
    acme: { ...(isSet(0) && WITH_DNS.acme), ...(isSet(2) && { secondServer: OTHER }) },
  });
  const { fraction, live } = world;
  world.isBoundToAccount = isSet(1);
  await world.run(HOUR_MS);
  /** From a second to half the lifetime, with each order of magnitude equally often. */
  const randomDurationMs = () => {
    const expiries = [...world.store.view().certificates.values()].map(({ notAfterMs }) => notAfterMs);
    return Math.min(1_000 * (lifeMs / 2_000) ** fraction(), Math.min(...expiries) - CALM_MS - world.nowMs());
  };
  world.faultAt = (step) => {
    const isOrdering = [...world.store.view().certificates.values()].some(({ order }) => order !== undefined);
    if (fraction() > (isOrdering ? 0.08 : 0.002)) return undefined;
    const durationMs = randomDurationMs();
    if (durationMs <= 0) return undefined;
    if (step === 'challenge' && fraction() < 0.7) {
      world.unreachableUntilMs = world.nowMs() + durationMs;
      return undefined;
    }
    const kind = (['outage', 'error', 'leader'] as const)[Math.floor(fraction() * 3)] ?? 'outage';
    return { kind, isAfter: fraction() < 0.5, durationMs };
  };
  for (let day = 0; day < YEAR_MS / DAY_MS; day++) {
    const newest = live.certificates.at(-1);
    if (newest !== undefined && fraction() < 0.01) newest.isRevoked = true;
    if (fraction() < 0.003) live.accounts.clear();
    await world
      .run(DAY_MS)
      .catch((thrown: Error) => assert.fail(`seed ${seed}, day ${day}: ${thrown.message}`));
  }
  return world;
}
