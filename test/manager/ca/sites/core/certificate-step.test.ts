import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { DEFAULT_CLUSTER_SPEC } from '../../../../../lib/defaults.ts';
import type { AcmeSpec, SiteCertificate } from '../../../../../lib/domain/objects.ts';
import { AUTHORITIES } from '../../../../../lib/ingress/site-certificates.ts';
import { DAY_MS } from '../../../../../lib/text/units.ts';
import {
  askAgainInMs,
  nextStep,
  renewalIn,
  withClusterSignature,
  withIssued,
} from '../../../../../manager/ca/sites/core/certificate-step.ts';
import { withFailure } from '../../../../../manager/ca/sites/core/next-attempt.ts';
import { clusterSample } from '../../../../samples/cluster.ts';

const HOUR_MS = 3_600_000;
const NOW = Date.UTC(2026, 11, 21);
const ROOT = 'root\n';
const [LIVE = '', STAGING = '', OTHER = ''] = AUTHORITIES.values();
const ACME: AcmeSpec = { server: LIVE, email: '' };
const ISSUED = {
  chainPem: 'theirs',
  keyPem: 'key',
  notBeforeMs: NOW - HOUR_MS,
  notAfterMs: NOW + 90 * DAY_MS,
};
const SIGNED = { ...ISSUED, chainPem: `ours${ROOT}` };

const EMPTY: SiteCertificate = {
  ...{
    kind: 'certificate',
    id: 'c',
    version: 0,
    createdAtMs: 0,
    updatedAtMs: 0,
    names: ['shop.example.com'],
  },
  ...{ source: 'acme', chainPem: '', keyPem: '', notBeforeMs: 0, notAfterMs: 0 },
};
const SIGNED_BY_CLUSTER = withClusterSignature(EMPTY, SIGNED, NOW);

const orderAt = (server: string) => ({ server, url: '', startedAtMs: NOW, keyPem: '' });

function stepOf(
  certificate: SiteCertificate,
  nowMs = NOW,
  acme: AcmeSpec | null = ACME,
  askAtMs = nowMs + DAY_MS,
) {
  const spec = acme === null ? DEFAULT_CLUSTER_SPEC : { ...DEFAULT_CLUSTER_SPEC, acme };
  const cluster = clusterSample({ spec, rootAuthority: { certificatePem: ROOT, keyPem: '' } });
  return nextStep(certificate, cluster, { nowMs, askAtMs, hasWebServer: true });
}

const issuedBy = (server: string, acme = ACME): SiteCertificate =>
  withIssued({ ...SIGNED_BY_CLUSTER, order: orderAt(server) }, ISSUED, acme, NOW);

describe('the next step for a certificate', () => {
  it('is a signature of the cluster until an authority has signed, and after a rotation of the root', () => {
    assert.deepEqual(stepOf(EMPTY), { kind: 'sign' });
    assert.deepEqual(stepOf(SIGNED_BY_CLUSTER), { kind: 'order', server: LIVE });
    const local = { ...SIGNED_BY_CLUSTER, source: 'local' } as const;
    const step = stepOf(local);
    assert.equal(step.kind, 'wait');
    assert.deepEqual(stepOf(local, step.kind === 'wait' ? step.untilMs : 0), { kind: 'sign' });
    assert.deepEqual(stepOf({ ...local, chainPem: 'ours, of the former one\n' }), { kind: 'sign' });
  });

  it('is no order at a staging server while that of a real authority is valid', () => {
    const staging = { ...ACME, server: STAGING };
    assert.deepEqual(stepOf(issuedBy(LIVE), NOW, staging), { kind: 'wait', untilMs: ISSUED.notAfterMs });
    assert.deepEqual(stepOf(SIGNED_BY_CLUSTER, NOW, staging), { kind: 'order', server: STAGING });
    assert.deepEqual(stepOf(issuedBy(STAGING, staging)), { kind: 'order', server: LIVE });
    const failing = { ...issuedBy(LIVE), problem: { message: '', atMs: NOW, attempts: 3 } };
    const step = stepOf(failing, NOW + 80 * DAY_MS, { ...ACME, secondServer: STAGING });
    assert.deepEqual(step, { kind: 'order', server: LIVE });
  });

  it('is to wait for certificates of users and unused ones', () => {
    const idle = { kind: 'wait', untilMs: Number.POSITIVE_INFINITY };
    assert.deepEqual(stepOf({ ...EMPTY, source: 'own' }), idle);
    assert.deepEqual(stepOf({ ...issuedBy(LIVE), unusedSinceMs: NOW }, NOW + 80 * DAY_MS), idle);
  });

  it('cancels orders that are no longer needed, and continues others', () => {
    const ordered = { ...SIGNED_BY_CLUSTER, order: orderAt(LIVE) };
    assert.deepEqual(stepOf(ordered), { kind: 'continue' });
    assert.deepEqual(stepOf({ ...ordered, unusedSinceMs: NOW }), { kind: 'abandon' });
    assert.deepEqual(stepOf(ordered, NOW, null), { kind: 'abandon' });
    assert.deepEqual(stepOf(ordered, NOW, { ...ACME, server: OTHER }), { kind: 'abandon' });
    assert.deepEqual(stepOf({ ...ordered, source: 'local' }), { kind: 'abandon' });
  });

  it('is a renewal after two thirds of the lifetime, or half of a short one, but never within an hour', () => {
    const renewalOf = (lifeMs: number) => {
      const notAfterMs = NOW + lifeMs;
      const certificate = withIssued(
        { ...SIGNED_BY_CLUSTER, order: orderAt(LIVE) },
        { ...ISSUED, notBeforeMs: NOW, notAfterMs },
        ACME,
        NOW,
      );
      const step = stepOf(certificate, NOW, ACME, Number.POSITIVE_INFINITY);
      assert.ok(step.kind === 'wait');
      assert.deepEqual(stepOf(certificate, step.untilMs), { kind: 'order', server: LIVE });
      return step.untilMs - NOW;
    };
    assert.equal(renewalOf(90 * DAY_MS), 60 * DAY_MS);
    assert.equal(renewalOf(45 * DAY_MS), 30 * DAY_MS);
    assert.equal(renewalOf(6 * DAY_MS), 3 * DAY_MS);
    const renewedEarly = { ...issuedBy(LIVE), renewAtMs: NOW - DAY_MS };
    assert.notEqual(stepOf(renewedEarly, NOW + HOUR_MS - 1).kind, 'order');
    assert.equal(stepOf(renewedEarly, NOW + HOUR_MS).kind, 'order');
  });

  it('is an immediate order if another authority is configured', () => {
    assert.deepEqual(stepOf(issuedBy(STAGING, { ...ACME, server: STAGING })), {
      kind: 'order',
      server: LIVE,
    });
  });

  it('is to ask the authority for a renewal window, in which it selects a random time', () => {
    const certificate = issuedBy(LIVE);
    assert.deepEqual(stepOf(certificate, NOW, ACME, NOW), { kind: 'ask' });
    const window = { startMs: NOW + DAY_MS, endMs: NOW + 3 * DAY_MS };
    const renewAtMs = renewalIn(certificate, window, 0.25);
    assert.equal(renewAtMs, NOW + 1.5 * DAY_MS);
    assert.equal(renewalIn({ ...certificate, renewAtMs }, window, 0.9), renewAtMs);
    // The authority requests an early renewal.
    const past = { startMs: NOW - 2 * DAY_MS, endMs: NOW - DAY_MS };
    assert.ok(renewalIn({ ...certificate, renewAtMs }, past, 0.9) < NOW);
  });

  it('is to ask again when the authority says, between a minute and a day', () => {
    assert.deepEqual([0, 1_000, 2 * HOUR_MS, 7 * DAY_MS].map(askAgainInMs), [
      6 * HOUR_MS,
      60_000,
      2 * HOUR_MS,
      DAY_MS,
    ]);
  });

  it('is a real order after a trial at the staging authority, also if the problem was cleared meanwhile', () => {
    const trial = { ...SIGNED_BY_CLUSTER, order: orderAt(STAGING) };
    const certificate = withIssued(trial, ISSUED, ACME, NOW);
    assert.equal(certificate.chainPem, SIGNED.chainPem);
    assert.deepEqual(stepOf(certificate), { kind: 'order', server: LIVE });
  });
});

describe('failed certificate orders', () => {
  /** Returns the authorities that receive orders while all orders fail, with the times. */
  function attempts(acme: AcmeSpec, count: number, doesStagingSucceed: boolean) {
    let certificate: SiteCertificate = SIGNED_BY_CLUSTER;
    let nowMs = NOW;
    const asked: { server: string; afterMs: number }[] = [];
    while (asked.length < count) {
      const step = stepOf(certificate, nowMs, acme);
      if (step.kind === 'wait') nowMs = step.untilMs;
      else if (step.kind === 'sign')
        certificate = withClusterSignature(
          certificate,
          { ...SIGNED, notAfterMs: nowMs + 90 * DAY_MS },
          nowMs,
        );
      else {
        assert.ok(step.kind === 'order');
        asked.push({ server: step.server, afterMs: nowMs - NOW });
        const ordered = { ...certificate, order: orderAt(step.server) };
        const failure = { message: 'no', retryAfterMs: 0, isFinal: true };
        certificate =
          step.server === STAGING && doesStagingSucceed
            ? withIssued(ordered, ISSUED, acme, nowMs)
            : withFailure(ordered, failure, { acme, nowMs, fraction: 0 });
      }
    }
    return asked;
  }

  const servers = (acme: AcmeSpec, count: number, doesStagingSucceed = false) =>
    attempts(acme, count, doesStagingSucceed).map(({ server }) => server);

  it('are repeated at the staging authority after a day, and at the real one daily or after a success there', () => {
    assert.deepEqual(servers(ACME, 21), [
      ...Array(13).fill(LIVE),
      STAGING,
      STAGING,
      STAGING,
      LIVE,
      STAGING,
      STAGING,
      STAGING,
      LIVE,
    ]);
    assert.deepEqual(servers(ACME, 17, true).slice(13), [STAGING, LIVE, STAGING, LIVE]);
  });

  it('are repeated at both authorities in turn after three failures', () => {
    const asked = servers({ ...ACME, secondServer: OTHER }, 20);
    assert.deepEqual(asked.slice(0, 6), [LIVE, LIVE, LIVE, OTHER, LIVE, OTHER]);
    assert.deepEqual(asked.slice(14), [STAGING, OTHER, LIVE, OTHER, STAGING, OTHER]);
  });

  it('are repeated at most five times in the first hour, and later every six hours', () => {
    const times = attempts({ ...ACME, server: OTHER }, 20, false).map(({ afterMs }) => afterMs);
    assert.ok(times.filter((afterMs) => afterMs <= HOUR_MS).length <= 5);
    assert.equal((times[19] ?? 0) - (times[18] ?? 0), 6 * HOUR_MS);
  });

  it('are repeated after the time that the authority specifies', () => {
    const failed = withFailure(
      SIGNED_BY_CLUSTER,
      { message: 'limit', retryAfterMs: 2 * DAY_MS, isFinal: false },
      { acme: ACME, nowMs: NOW, fraction: 0.5 },
    );
    assert.deepEqual(stepOf(failed), { kind: 'wait', untilMs: NOW + 2 * DAY_MS });
    // The current certificate is kept.
    assert.equal(failed.chainPem, SIGNED.chainPem);
  });
});
