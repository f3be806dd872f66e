import { describeError } from '../../lib/errors.ts';
import type { Seams } from '../../lib/seams.ts';
import { pauseAfterMs, type RetryPauses } from '../../lib/time/timing.ts';
import { BACKDATE_MS, certificatesIn } from '../../manager/ca/root-authority.ts';
import { createSerialQueue } from '../../platform/slots.ts';
import type { ClusterRoots } from '../../proto/messages.ts';
import { describeRoots, type IdentityHolder, issuingRoot, type NodeIdentity } from './node-identity.ts';

/**
 * A certificate is renewed at a random point between these fractions of its lifetime (swarmkit `ca/certificates.go`).
 */
const EARLIEST_FRACTION = 0.5;
const LATEST_FRACTION = 0.8;
/** Longer waits are split into days, because timers are limited to 24 days and the clock may be adjusted. */
const MAX_WAIT_MS = 24 * 3_600_000;
const RETRIES: RetryPauses = { firstMs: 1_000, longestMs: 300_000 };
/** The pause before another attempt to save the roots. */
const FOLLOW_RETRY_MS = 5_000;

export interface RenewalOptions extends Seams {
  readonly identities: IdentityHolder;
  /** Requests a certificate from a manager; see `renewIdentity`. */
  readonly renew: () => Promise<NodeIdentity>;
  /** Saves a new identity before it is used. */
  readonly save: (identity: NodeIdentity) => Promise<void>;
}

export interface Renewal {
  /** Renews now, for example after a role change. Rejects with the error. */
  renewNow(): Promise<void>;
  /** Trusts `roots`. If another root now signs certificates, renews at a random time within `roots.renewWithinMs`. */
  follow(roots: ClusterRoots): void;
  stop(): void;
}

/** Renews the identity before it expires, and retries after failures. */
export function startRenewal(options: RenewalOptions): Renewal {
  const { identities, clock, random, log } = options;
  const runSerially = createSerialQueue();
  let cancel: () => void = () => undefined;
  let cancelFollowing: () => void = () => undefined;
  let isStopped = false;
  let attempt: Promise<void> | undefined;
  let failures = 0;
  let dueAtMs = dueTime();

  function dueTime(): number {
    const { beginsAtMs, expiresAtMs } = identities.current();
    return renewAtMs(beginsAtMs + BACKDATE_MS, expiresAtMs, random.fraction());
  }

  /** Saves the identity that `decide` returns, and only then starts using it. */
  const updateIdentity = (decide: (current: NodeIdentity) => NodeIdentity): Promise<void> =>
    runSerially(async () => {
      const current = identities.current();
      const next = decide(current);
      if (next === current) return;
      await options.save(next);
      if (!isStopped) identities.replace(next);
    });

  async function renewOnce(): Promise<void> {
    const next = await options.renew();
    // Keep the current roots, because they may have changed during the request.
    await updateIdentity(({ rootCertificatePem }) => withRoots(next, rootCertificatePem));
    if (isStopped) return;
    failures = 0;
    dueAtMs = dueTime();
    log('info', 'The certificate of this node was renewed.', {
      role: next.role,
      expiresAt: new Date(next.expiresAtMs).toISOString(),
    });
  }

  function renewNow(): Promise<void> {
    attempt ??= renewOnce()
      .catch((thrown: unknown) => {
        failures += 1;
        throw thrown;
      })
      .finally(() => {
        attempt = undefined;
        schedule();
      });
    return attempt;
  }

  function schedule(): void {
    cancel();
    if (isStopped) return;
    const waitMs = nextAttemptMs(clock.nowMs(), dueAtMs, failures);
    cancel = clock.schedule(waitMs, () => {
      if (clock.nowMs() < dueAtMs) return schedule();
      renewNow().catch((thrown: unknown) => {
        log('warn', 'The certificate of this node could not be renewed; retrying.', {
          expiresAt: new Date(identities.current().expiresAtMs).toISOString(),
          reason: describeError(thrown),
        });
      });
    });
  }

  async function trustRoots({ certificatesPem, signingRoot, renewWithinMs }: ClusterRoots): Promise<void> {
    await updateIdentity((current) => withRoots(current, certificatesPem));
    const { certificateRoot } = describeRoots(identities.current());
    const latestMs = clock.nowMs() + renewWithinMs;
    if (signingRoot === '' || certificateRoot === signingRoot || dueAtMs <= latestMs) return;
    dueAtMs = latestMs - renewWithinMs * random.fraction();
    schedule();
  }

  function follow(roots: ClusterRoots): void {
    cancelFollowing();
    if (isStopped) return;
    trustRoots(roots).catch((thrown: unknown) => {
      log('warn', 'The roots of the cluster could not be saved; retrying.', {
        reason: describeError(thrown),
      });
      cancelFollowing();
      cancelFollowing = clock.schedule(FOLLOW_RETRY_MS, () => follow(roots));
    });
  }

  schedule();
  return {
    renewNow,
    follow,
    stop: () => {
      isStopped = true;
      cancel();
      cancelFollowing();
    },
  };
}

/** Returns the identity with these trusted roots, plus the root that signed its certificate. */
function withRoots(identity: NodeIdentity, rootsPem: string): NodeIdentity {
  if (identity.rootCertificatePem === rootsPem) return identity;
  const issuer = issuingRoot(identity);
  const rootCertificatePem = certificatesIn(rootsPem).includes(issuer) ? rootsPem : rootsPem + issuer;
  return rootCertificatePem === identity.rootCertificatePem ? identity : { ...identity, rootCertificatePem };
}

/** Returns when to renew a certificate; `fraction` is random, 0…1. */
export function renewAtMs(issuedAtMs: number, expiresAtMs: number, fraction: number): number {
  const lifetimeMs = Math.max(0, expiresAtMs - issuedAtMs);
  return issuedAtMs + lifetimeMs * (EARLIEST_FRACTION + (LATEST_FRACTION - EARLIEST_FRACTION) * fraction);
}

export function nextAttemptMs(nowMs: number, dueAtMs: number, failures: number): number {
  const untilDueMs = Math.max(0, dueAtMs - nowMs);
  const retryMs = failures === 0 ? 0 : pauseAfterMs(RETRIES, failures);
  return Math.min(MAX_WAIT_MS, Math.max(untilDueMs, retryMs));
}
