import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { applyUpdateFlags, specOfCreate } from '../../../cli/commands/service/core/service-flags.ts';
import type { Flags } from '../../../cli/flag-values.ts';
import { formatPreferences } from '../../../lib/placement/placement.ts';
import { usageError } from '../../harness/refusal.ts';

const NOTHING = { environment: {}, files: {} };
const create = (flags: Flags) => specOfCreate('web:1', [], { name: 'web', ...flags }, NOTHING);
const change = (before: Flags, flags: Flags) =>
  applyUpdateFlags(create(before), flags, NOTHING).task.placement;

const ZONE = 'spread=node.labels.zone';
const RACK = 'spread=node.labels.rack';

describe('--placement-pref', () => {
  it("accepts a maximum skew in addition to Docker's syntax", () => {
    const { placement } = create({ placementPref: [ZONE, `${RACK}, max-skew=2,soft`] }).task;
    assert.deepEqual(placement.preferences, {
      spread: ['node.labels.zone'],
      bounds: { items: [{ property: 'node.labels.rack', soft: true, maxSkew: 2 }] },
    });
    assert.deepEqual(formatPreferences(placement), [ZONE, `${RACK},max-skew=2,soft`]);
  });

  it('sets one preference for each property, which identifies it in updates', () => {
    const bounded = change({ placementPref: [ZONE, RACK] }, { placementPrefAdd: [`${ZONE},max-skew=1`] });
    assert.deepEqual(formatPreferences(bounded), [RACK, `${ZONE},max-skew=1`]);
    const gone = change({ placementPref: [`${ZONE},max-skew=1`] }, { placementPrefRm: [ZONE] });
    assert.equal(gone.preferences, undefined);
  });

  for (const [text, why] of [
    [`${ZONE},maxskew=1`, /"maxskew=1": use "max-skew=COUNT" or "soft"/],
    [`${ZONE},soft`, /soft works only together with max-skew/],
    ['binpack', /use spread=PROPERTY/],
  ] as const) {
    it(`refuses ${text}`, () => {
      assert.throws(() => create({ placementPref: [text] }), usageError(why));
    });
  }
});

describe('--affinity and --anti-affinity', () => {
  it('store the rules without spaces', () => {
    const flags = { affinity: ['service=db, soft'], antiAffinity: ['service=web'] };
    const { affinity, antiAffinity } = create(flags).task.placement;
    assert.deepEqual([affinity?.rules, antiAffinity?.rules], [['service=db,soft'], ['service=web']]);
  });

  it('replace a rule for the same service, and remove rules by service', () => {
    const before = { affinity: ['service=db,per=node.labels.zone', 'service=cache'] };
    const soft = change(before, { affinityAdd: ['service=cache,soft'] });
    assert.deepEqual(soft.affinity?.rules, ['service=db,per=node.labels.zone', 'service=cache,soft']);
    assert.equal(change(before, { affinityRm: ['service=db', 'service=cache'] }).affinity, undefined);
  });
});

describe('--placement-strategy', () => {
  it('stores binpack, and nothing for the default spread', () => {
    assert.equal(create({ placementStrategy: 'binpack' }).task.placement.strategy, 'binpack');
    assert.equal(
      change({ placementStrategy: 'binpack' }, { placementStrategy: 'spread' }).strategy,
      undefined,
    );
  });
});
