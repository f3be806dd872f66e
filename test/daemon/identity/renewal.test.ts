import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import { createIdentityHolder, type NodeIdentity } from '../../../daemon/identity/node-identity.ts';
import { nextAttemptMs, renewAtMs, startRenewal } from '../../../daemon/identity/renewal.ts';
import { createLogRecord, createManualClock } from '../../manager/dispatcher/cluster-fixture.ts';

const HOUR_MS = 3_600_000;
const DAY_MS = 24 * HOUR_MS;

/** Returns an identity with these times and an invalid certificate. */
function identityAt(issuedAtMs: number, lifetimeMs: number): NodeIdentity {
  return {
    nodeId: 'n1',
    clusterId: 'c',
    role: 'worker',
    rootCertificatePem: '',
    certificatePem: `issued ${issuedAtMs}`,
    keyPem: '',
    beginsAtMs: issuedAtMs - HOUR_MS,
    expiresAtMs: issuedAtMs + lifetimeMs,
  };
}

describe('the time of a renewal', () => {
  it('is between 50 and 80 percent of the lifetime', async () => {
    const lifetimes = fc.integer({ min: 1_000, max: 400 * DAY_MS });
    await fc.assert(
      fc.property(lifetimes, fc.double({ min: 0, max: 1, noNaN: true }), (lifetimeMs, fraction) => {
        const share = (renewAtMs(5_000, 5_000 + lifetimeMs, fraction) - 5_000) / lifetimeMs;
        assert.ok(share >= 0.499 && share <= 0.801, String(share));
      }),
    );
  });

  it('is limited to what timers support, and has longer delays after failures', () => {
    assert.equal(nextAttemptMs(0, 60 * DAY_MS, 0), DAY_MS);
    assert.equal(nextAttemptMs(100, 50, 0), 0);
    const waits = [1, 2, 3, 20].map((failures) => nextAttemptMs(100, 50, failures));
    assert.deepEqual(waits, [1_000, 2_000, 4_000, 300_000]);
  });
});

describe('a renewal', () => {
  function start(renew: (nowMs: number) => Promise<NodeIdentity>) {
    const time = createManualClock();
    const issuedAtMs = time.clock.nowMs();
    const identities = createIdentityHolder(identityAt(issuedAtMs, 90 * DAY_MS));
    const saved: NodeIdentity[] = [];
    const record = createLogRecord();
    const renewal = startRenewal({
      identities,
      clock: time.clock,
      random: { bytes: () => new Uint8Array(), fraction: () => 0 },
      log: record.log,
      renew: () => renew(time.clock.nowMs()),
      save: async (identity) => void saved.push(identity),
    });
    return { time, identities, saved, record, renewal };
  }

  it('runs automatically and repeatedly, and is saved before it is used', async () => {
    const { time, identities, saved, renewal } = start(async (nowMs) => identityAt(nowMs, 90 * DAY_MS));
    const seen: string[] = [];
    identities.watch((identity) => {
      assert.ok(saved.includes(identity));
      seen.push(identity.certificatePem);
    });
    await time.advance(44 * DAY_MS);
    assert.equal(seen.length, 0);
    await time.advance(2 * DAY_MS);
    assert.equal(seen.length, 1);
    await time.advance(46 * DAY_MS);
    assert.equal(seen.length, 2);
    renewal.stop();
    await time.advance(200 * DAY_MS);
    assert.equal(seen.length, 2);
  });

  it('is repeated after a failure, which is logged', async () => {
    let isBroken = true;
    let attempts = 0;
    const { time, identities, record, renewal } = start(async (nowMs) => {
      attempts += 1;
      if (isBroken) throw new Error('no manager answers');
      return identityAt(nowMs, 90 * DAY_MS);
    });
    const before = identities.current();
    await time.advance(45 * DAY_MS + 10_000);
    assert.ok(attempts >= 3 && attempts <= 5, String(attempts));
    assert.equal(identities.current(), before);
    assert.match(record.text(), /could not be renewed.*no manager answers/);
    isBroken = false;
    await time.advance(HOUR_MS);
    assert.notEqual(identities.current(), before);
    renewal.stop();
  });

  it('can be requested immediately, with one attempt for concurrent requests', async () => {
    let attempts = 0;
    const { identities, renewal } = start(async (nowMs) => {
      attempts += 1;
      return { ...identityAt(nowMs, 90 * DAY_MS), role: 'manager' };
    });
    await Promise.all([renewal.renewNow(), renewal.renewNow()]);
    assert.equal(attempts, 1);
    assert.equal(identities.current().role, 'manager');
    renewal.stop();
  });
});
