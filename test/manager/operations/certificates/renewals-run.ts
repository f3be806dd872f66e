import { parseArgs } from 'node:util';
import { HOUR_MS, MINUTE_MS } from '../../../../lib/text/units.ts';
import { failEachStep, randomYear, SHORT_LIFE_MS, WITH_DNS } from './trials.ts';
import { World } from './world.ts';

/* The long form of renewals.test.ts: every fault at every step of first orders and renewals, then random years. */

const { values } = parseArgs({
  options: {
    seed: { type: 'string', default: '1' },
    years: { type: 'string', default: '48' },
    'only-random': { type: 'boolean' },
  },
});

let cases = 0;
for (const options of values['only-random'] ? [] : [{}, WITH_DNS]) {
  const world = await World.start({ ...options, lifeMs: SHORT_LIFE_MS });
  await world.renewed();
  for (const kind of ['outage', 'error', 'leader'] as const) {
    for (const durationMs of [0, 10 * MINUTE_MS, 10 * HOUR_MS]) {
      for (const isAfter of [false, true]) {
        for (const where of [world, options])
          cases += (await failEachStep({ kind, isAfter, durationMs }, where)).length;
      }
    }
  }
}
console.log(`${cases} single faults`);

const total = { years: 0, renewals: 0, faults: 0 };
for (; total.years < Number(values.years); total.years++) {
  const { renewals, faults } = await randomYear(Number(values.seed) + total.years);
  total.renewals += renewals;
  total.faults += faults;
}
console.log(
  `${total.years} random years with ${total.renewals} certificates and ${total.faults} faults; none expired`,
);
