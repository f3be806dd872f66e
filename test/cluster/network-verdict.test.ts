import assert from 'node:assert/strict';
import { describe, it } from 'node:test';

import { gapsMs, isExplained, type TrialEvent, unexplained } from './network-verdict.ts';
import { type Failure, parseLog } from './traffic-log.ts';

const LOSS: TrialEvent = { what: 'cut of h3', lost: 'h3', startMs: 10_000, endMs: 18_000 };
const PLANNED: TrialEvent = { what: 'scale', startMs: 10_000, endMs: 18_000 };

function failure(given: Partial<Failure>): Failure {
  const startMs = given.startMs ?? 11_000;
  const blank = {
    from: 'h1',
    kind: 'new',
    target: 'web',
    answeringHost: 'h2',
    reason: 'connect/ETIMEDOUT@10.1.0.9',
  };
  return { ...blank, startMs, endMs: startMs + 100, ...given } as Failure;
}

describe('the evaluation of failed requests', () => {
  it('never accepts a failure during a planned change', () => {
    assert.deepEqual(unexplained([failure({})], [PLANNED]), [failure({})]);
  });

  it('accepts failures for 5 s after the loss of a host', () => {
    assert.ok(isExplained(failure({ startMs: 15_000 }), LOSS));
    assert.ok(!isExplained(failure({ startMs: 15_001 }), LOSS));
    assert.ok(!isExplained(failure({ startMs: 9_000 }), LOSS), 'the request ended before the loss');
  });

  it('accepts the failure of an existing connection only if it led to the lost host', () => {
    for (const kind of ['kept', 'flow'] as const) {
      const reason = 'answer/EAGAIN@10.1.0.9';
      assert.ok(isExplained(failure({ kind, reason, answeringHost: 'h3' }), LOSS));
      assert.ok(!isExplained(failure({ kind, reason, answeringHost: 'h2' }), LOSS));
    }
  });

  it('does not accept a refused connection for a host that was disconnected', () => {
    assert.ok(!isExplained(failure({ reason: 'connect/ECONNREFUSED@10.1.0.9' }), LOSS));
    assert.ok(!isExplained(failure({ reason: 'answer/ECONNRESET@10.1.0.9' }), LOSS));
    assert.ok(!isExplained(failure({ reason: 'name/dns-no-such-name@' }), LOSS));
  });

  it('accepts refused connections for one second after a power cut', () => {
    const losingPower = { ...LOSS, losesPower: true };
    const reason = 'connect/ECONNREFUSED@10.1.0.9';
    assert.ok(isExplained(failure({ reason, startMs: 10_900 }), losingPower));
    assert.ok(!isExplained(failure({ reason, startMs: 11_100 }), losingPower));
  });

  it('accepts failures of clients on or through the lost host until it has returned', () => {
    for (const side of [{ from: 'h3' }, { target: 'h3' }]) {
      assert.ok(isExplained(failure({ ...side, startMs: 22_999 }), LOSS));
      assert.ok(!isExplained(failure({ ...side, startMs: 23_001 }), LOSS));
    }
  });

  it('measures the time until the last failure on other hosts', () => {
    const felt = [failure({ startMs: 12_500 }), failure({ startMs: 17_000, from: 'h3' })];
    assert.deepEqual(gapsMs(felt, [LOSS, PLANNED]), [{ what: LOSS.what, gapMs: 2_500 }]);
  });
});

describe('the log of the load', () => {
  const text = [
    'F 100 4100 kept api api.2.x@h4 answer/EAGAIN@10.1.0.9',
    'S 2000 udp api 7 1 45',
    'F 50 60 new api - name/dns-timeout@',
    'S 4000 udp api 8 0 12',
    'F 5000 50',
  ].join('\n');

  it('is parsed into failures, without earlier and incomplete lines', () => {
    const { failures } = parseLog('h1', text, 100);
    const where = { from: 'h1', target: 'api', answeringHost: 'h4' };
    const what = { kind: 'kept', reason: 'answer/EAGAIN@10.1.0.9', startMs: 100, endMs: 4_100 };
    assert.deepEqual(failures, [{ ...where, ...what }]);
  });

  it('is summarized into counts of responses', () => {
    const { counts } = parseLog('h1', text, 100);
    assert.deepEqual([counts.answered.udp, counts.again.udp, counts.worstMs], [15, 1, 45]);
  });
});
