import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { nextUpgradeStep, planUpgrade } from '../../../../agent/containers/executor/keeper-link.ts';

const timing = { retryMs: 10_000, forceAfterMs: 600_000 };
const failure = (kind: 'busy' | 'system') => ({ kind, errno: 16, text: 'why', stepName: '', stepIndex: 0 });
const refused = (kind: 'busy' | 'system') => ({ kind: 'refused', failure: failure(kind) }) as const;

describe('the upgrade of a running keeper', () => {
  it('starts only for another build', () => {
    assert.equal(planUpgrade('a', 'b', false), 'take-over');
    assert.equal(planUpgrade('a', 'a', false), 'current');
    assert.equal(planUpgrade('a', 'a', true), 'current');
  });

  it('does not start again after it failed', () => {
    assert.equal(planUpgrade('a', 'b', true), 'failed');
  });

  it('is retried while the keeper is busy, and is forced after ten minutes', () => {
    const ask = (waitedMs: number) => nextUpgradeStep(refused('busy'), waitedMs, timing);
    assert.deepEqual(ask(5), { kind: 'retry', afterMs: 10_000, force: false });
    assert.deepEqual(ask(589_999), { kind: 'retry', afterMs: 10_000, force: false });
    assert.deepEqual(ask(590_000), { kind: 'retry', afterMs: 10_000, force: true });
    assert.deepEqual(ask(3_600_000), { kind: 'retry', afterMs: 10_000, force: true });
  });

  it('stops if the keeper refuses it, and is complete when the connection closes', () => {
    assert.deepEqual(nextUpgradeStep(refused('system'), 0, timing), { kind: 'give-up', reason: 'why' });
    assert.deepEqual(nextUpgradeStep({ kind: 'connection-ended' }, 0, timing), { kind: 'done' });
  });
});
