import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { parseAffinity } from '../../../lib/placement/placement.ts';
import { refusal } from '../../harness/refusal.ts';
import { serviceSpec } from '../../manager/api/cluster-samples.ts';

describe('an affinity rule', () => {
  it('selects a service by name regardless of case, or services by label', () => {
    const db = serviceSpec({ name: 'db', labels: { tier: 'data' } });
    const rules = [
      'service=DB',
      'service = db',
      'service.labels.tier=data',
      'service.labels.tier=Data',
      'service=d',
    ];
    assert.deepEqual(
      rules.map((text) => parseAffinity(text).matches(db)),
      [true, true, true, false, false],
    );
  });

  it('applies to single nodes and is not soft by default', () => {
    const { per, isSoft } = parseAffinity('service=db');
    assert.deepEqual([per, isSoft], [undefined, false]);
    const other = parseAffinity('per=node.labels.zone, service=db, soft');
    assert.deepEqual([other.per, other.isSoft], [{ key: 'node.labels', label: 'zone' }, true]);
  });

  const refused: readonly (readonly [text: string, reason: RegExp])[] = [
    ['', /expected service=NAME or service\.labels\.LABEL=VALUE, not "/],
    ['soft', /the service is missing/],
    ['service=', /expected service=NAME or service\.labels\.LABEL=VALUE, not "/],
    ['db', /expected service=NAME or service\.labels\.LABEL=VALUE, not "db"/],
    ['service.labels.=x', /unknown key "service.labels."/],
    ['node.labels.zone=a', /unknown key "node\.labels\.zone"; use service, service\.labels\.<label>/],
    ['service=a,service=b', /unexpected "service=b": each rule names one service or label/],
    ['service=a,per=zone', /unknown key "zone"/],
    ['service=a,per=node.id,per=node.ip', /twice/],
    [`service=${'a'.repeat(600)}`, /longer than 512/],
  ];
  for (const [text, reason] of refused) {
    it(`is refused as "${text.slice(0, 30)}"`, () => {
      assert.throws(() => parseAffinity(text), refusal('INVALID_ARGUMENT', reason));
    });
  }
});
