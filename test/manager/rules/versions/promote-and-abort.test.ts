import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { updateServiceRule } from '../../../../manager/rules/services/service-rules.ts';
import { abortServiceRule, promoteServiceRule } from '../../../../manager/rules/versions/release-rules.ts';
import { CANARY, FROM_ZERO, type Shop, shopWith, withImage } from '../../orchestrator/rollout/shop.ts';

const abort = (shop: Shop) => shop.ask((view, context) => abortServiceRule(view, context, 'shop'));

describe('a canary', () => {
  it('is not promoted in place of the one that the user saw', () => {
    const shop = shopWith(CANARY);
    const promoteSeen = (specVersion: number) =>
      shop.ask((view, context) =>
        promoteServiceRule(view, context, { reference: 'shop', full: true, specVersion }),
      );
    const { specVersion: seen } = shop.update('app:2').service;
    const { specVersion: next } = shop.update('app:3').service;
    assert.throws(() => promoteSeen(seen), /got another version meanwhile/);
    promoteSeen(next);
    assert.deepEqual(shop.running(), ['app:3 pw1']);
  });

  it("warns Docker's clients, which do not wait for its end", () => {
    const shop = shopWith({ release: { ...CANARY.release, promote: 'auto' } });
    const spec = withImage(shop.service().spec, 'app:2');
    const request = { reference: 'shop', version: 0, rollback: false, spec, writtenForm: '' };
    const { warnings } = shop.ask((view, context) => updateServiceRule(view, context, request));
    assert.match(warnings.join(), /docker may report success before the canary update/);
  });

  it('keeps its protection when it is aborted', () => {
    const { ingress } = FROM_ZERO;
    const shop = shopWith({ ...CANARY, ingress });
    shop.change((spec) => ({
      ...withImage(spec, 'app:2'),
      ingress: { ...ingress, allowed: ['10.0.0.0/8'] },
    }));
    assert.match(abort(shop).warnings.join(), /keep their newer protection/);
    assert.deepEqual(shop.service().spec.ingress?.allowed, ['10.0.0.0/8']);
  });
});

it('a new version warns that it ends the keep time of a version that was not judged', () => {
  const release = {
    kind: 'blue-green',
    steps: [],
    promote: 'manual',
    successRate: 99,
    keepMs: 3_600_000,
  } as const;
  const shop = shopWith({ ...CANARY, release, ingress: FROM_ZERO.ingress });
  assert.doesNotMatch(shop.update('app:2').warnings.join(), /kept tasks/);
  shop.ask((view, context) => promoteServiceRule(view, context, { reference: 'shop', full: true }));
  assert.match(shop.update('app:3').warnings.join(), /kept tasks .* too few requests/);
  shop.ask((view, context) => promoteServiceRule(view, context, { reference: 'shop', full: true }));
  assert.equal(shop.rotate('pw2').followers[0]?.endsKeepTime, true);
  assert.equal(shopWith(CANARY).rotate('pw2').followers[0]?.endsKeepTime, undefined);
});
