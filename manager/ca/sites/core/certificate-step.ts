import type { AcmeSpec, Cluster, SiteCertificate } from '../../../../lib/domain/objects.ts';
import { isFromAuthority, renewalMs, wouldLoseTrust } from '../../../../lib/ingress/site-certificates.ts';
import { DAY_MS, HOUR_MS, MINUTE_MS } from '../../../../lib/text/units.ts';
import { isConfigured, serverFor, serversOf } from './next-attempt.ts';

/** The minimum interval between orders. A bug in Skep must not exhaust the rate limit of an authority. */
const MIN_BETWEEN_ORDERS_MS = HOUR_MS;
/** The same for certificates that would expire during that interval. Only private authorities issue them. */
const MIN_BETWEEN_SHORT_ORDERS_MS = MINUTE_MS;
/** The part of its lifetime that a certificate has left at the latest renewal, whatever the authority suggests. */
const LAST_PART_OF_LIFE = 0.1;
/** The interval between requests for the renewal time, if the authority names none (RFC 9773, section 4.3). */
const ASK_EVERY_MS = 6 * HOUR_MS;

/** What the leader does next with a certificate. */
export type CertificateStep =
  /** Wait until this time, or until an object changes. */
  | { readonly kind: 'wait'; readonly untilMs: number }
  /** Sign with the root of the cluster. */
  | { readonly kind: 'sign' }
  /** Begin an order at this authority. */
  | { readonly kind: 'order'; readonly server: string }
  /** Continue the stored order. */
  | { readonly kind: 'continue' }
  /** Cancel an order that is no longer needed. */
  | { readonly kind: 'abandon' }
  /** Ask the authority when to renew. */
  | { readonly kind: 'ask' };

const WAIT_FOR_CHANGE: CertificateStep = { kind: 'wait', untilMs: Number.POSITIVE_INFINITY };

export interface StepContext {
  readonly nowMs: number;
  /** When the authority may be asked again about the renewal. */
  readonly askAtMs: number;
  /** Whether any node can answer the requests with which an authority checks a domain. */
  readonly hasWebServer: boolean;
  /** True in a rehearsal, when the domain still leads to the old swarm. */
  readonly isSuspended?: boolean;
}

/**
 * Returns the next step for a certificate. The cluster signs it first, so that the site can use HTTPS at once. A
 * certificate from an authority, which browsers trust, replaces it later.
 */
export function nextStep(
  certificate: SiteCertificate,
  { rootAuthority, spec: { acme } }: Pick<Cluster, 'rootAuthority' | 'spec'>,
  { nowMs, askAtMs, hasWebServer, isSuspended }: StepContext,
): CertificateStep {
  const { source, order, unusedSinceMs } = certificate;
  if (source === 'own') return WAIT_FOR_CHANGE;
  const needsAuthority =
    source === 'acme' && acme !== undefined && unusedSinceMs === undefined && !isSuspended;
  if (order !== undefined && !(needsAuthority && serversOf(acme).includes(order.server)))
    return { kind: 'abandon' };
  if (unusedSinceMs !== undefined) return WAIT_FOR_CHANGE;
  const isTrusted = isFromAuthority(certificate, nowMs);
  const signAtMs = isTrusted
    ? certificate.notAfterMs
    : clusterRenewalMs(certificate, rootAuthority.certificatePem);
  // Sign even while an order is in progress, so that the site always has a valid certificate.
  if (nowMs >= signAtMs) return { kind: 'sign' };
  if (!needsAuthority || wouldLoseTrust(certificate, acme.server, nowMs))
    return { kind: 'wait', untilMs: signAtMs };
  if (order !== undefined) return { kind: 'continue' };
  const canValidate = hasWebServer || acme.dnsProvider !== undefined;
  const orderAtMs = canValidate ? nextOrderMs(certificate, acme) : Number.POSITIVE_INFINITY;
  if (nowMs >= orderAtMs) return { kind: 'order', server: serverFor(certificate, acme, nowMs) };
  // After a failure the renewal is already due, and only the pause determines its time.
  if (!isTrusted || certificate.problem !== undefined)
    return { kind: 'wait', untilMs: Math.min(signAtMs, orderAtMs) };
  if (nowMs >= askAtMs) return { kind: 'ask' };
  return { kind: 'wait', untilMs: Math.min(signAtMs, orderAtMs, askAtMs) };
}

/** Returns when the cluster has to sign a certificate again; 0 (at once) after a change of the root. */
function clusterRenewalMs(certificate: SiteCertificate, rootPem: string): number {
  return certificate.chainPem.endsWith(rootPem) ? renewalMs(certificate) : 0;
}

function nextOrderMs(certificate: SiteCertificate, acme: AcmeSpec): number {
  const { server, issuedAtMs = 0, renewAtMs, problem } = certificate;
  // The certificate is not from a configured authority: order at once, or at the planned retry time after a failure.
  if (!isConfigured(acme, server)) return problem === undefined ? 0 : (renewAtMs ?? 0);
  const usualMs = renewalMs(certificate);
  const earliestMs = Math.min(
    issuedAtMs + MIN_BETWEEN_ORDERS_MS,
    Math.max(usualMs, issuedAtMs + MIN_BETWEEN_SHORT_ORDERS_MS),
  );
  return Math.max(renewAtMs ?? usualMs, earliestMs);
}

/** A certificate that an authority or the cluster has signed, with its chain and key. */
export interface Issued extends Pick<SiteCertificate, 'chainPem' | 'keyPem' | 'notBeforeMs' | 'notAfterMs'> {}

/** Returns the certificate after the cluster has signed it. An order in progress continues. */
export function withClusterSignature(
  { server: _, ...certificate }: SiteCertificate,
  issued: Issued,
  nowMs: number,
) {
  return { ...certificate, ...issued, issuedAtMs: nowMs };
}

/**
 * Returns the certificate after a successful order. If the order was only a trial at the staging authority after a
 * failure, its certificate is discarded, and the real order becomes due at once.
 */
export function withIssued(
  { order, problem, renewAtMs: _, ...certificate }: SiteCertificate,
  issued: Issued,
  acme: AcmeSpec,
  nowMs: number,
): SiteCertificate {
  if (!isConfigured(acme, order?.server)) {
    return { ...certificate, ...(problem && { problem: { ...problem, rehearsed: true } }), renewAtMs: nowMs };
  }
  return {
    ...certificate,
    ...issued,
    ...(order && { server: order.server }),
    issuedAtMs: nowMs,
    renewAtMs: renewalMs(issued),
  };
}

/** The period in which an authority suggests a renewal (RFC 9773). */
export interface RenewalWindow {
  readonly startMs: number;
  readonly endMs: number;
}

/** Returns when to renew: a random moment in the window, which stays the same as long as the window contains it. */
export function renewalIn(
  { renewAtMs = 0, notBeforeMs, notAfterMs }: SiteCertificate,
  window: RenewalWindow,
  fraction: number,
): number {
  const endMs = Math.min(window.endMs, notAfterMs - (notAfterMs - notBeforeMs) * LAST_PART_OF_LIFE);
  const startMs = Math.min(window.startMs, endMs);
  const isInWindow = renewAtMs >= startMs && renewAtMs <= endMs;
  return isInWindow ? renewAtMs : startMs + (endMs - startMs) * fraction;
}

/** Returns the delay until the next request for the renewal time. `retryAfterMs` is 0 if the authority names none. */
export function askAgainInMs(retryAfterMs: number): number {
  return retryAfterMs === 0 ? ASK_EVERY_MS : Math.min(DAY_MS, Math.max(MINUTE_MS, retryAfterMs));
}

/** Returns a number that is lower for steps that should run first: signatures, then what expires soonest. */
export function rankOf(certificate: SiteCertificate, { kind }: CertificateStep, nowMs: number): number {
  if (kind === 'sign') return 0;
  return kind !== 'ask' && isFromAuthority(certificate, nowMs)
    ? certificate.notAfterMs
    : Number.MAX_SAFE_INTEGER;
}
