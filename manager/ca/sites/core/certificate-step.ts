import type {
  AcmeSpec,
  CertificateProblem,
  Cluster,
  SiteCertificate,
} from '../../../../lib/domain/objects.ts';
import { AUTHORITIES, isFromAuthority, renewalMs } from '../../../../lib/ingress/site-certificates.ts';
import { HOUR_MS } from '../../../../lib/text/units.ts';
import { pauseAfterMs, type RetryPauses } from '../../../../lib/time/timing.ts';

/** The minimum interval between orders. A bug in Skep must not exhaust the rate limit of an authority. */
const MIN_BETWEEN_ORDERS_MS = HOUR_MS;
/** The delays after failed orders. Authorities allow about five failed checks of a name in an hour. */
const AFTER_FAILURE: RetryPauses = { firstMs: 120_000, longestMs: 6 * HOUR_MS };
/** After this many failures, the next orders go to the other authority, if two are configured. */
const FAILURES_BEFORE_SWITCH = 3;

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
}

/**
 * Returns the next step for a certificate. The cluster signs it first, so that the site can use HTTPS at once. A
 * certificate from an authority, which browsers trust, replaces it later.
 */
export function nextStep(
  certificate: SiteCertificate,
  { rootAuthority, spec: { acme } }: Pick<Cluster, 'rootAuthority' | 'spec'>,
  { nowMs, askAtMs, hasWebServer }: StepContext,
): CertificateStep {
  const { source, order, unusedSinceMs } = certificate;
  if (source === 'own') return WAIT_FOR_CHANGE;
  const needsAuthority = source === 'acme' && acme !== undefined && unusedSinceMs === undefined;
  if (order !== undefined && !(needsAuthority && serversOf(acme).includes(order.server)))
    return { kind: 'abandon' };
  if (unusedSinceMs !== undefined) return WAIT_FOR_CHANGE;
  const isTrusted = isFromAuthority(certificate, nowMs);
  const signAtMs = isTrusted
    ? certificate.notAfterMs
    : clusterRenewalMs(certificate, rootAuthority.certificatePem);
  // Sign even while an order is in progress, so that the site always has a valid certificate.
  if (nowMs >= signAtMs) return { kind: 'sign' };
  if (!needsAuthority) return { kind: 'wait', untilMs: signAtMs };
  if (order !== undefined) return { kind: 'continue' };
  const canValidate = hasWebServer || acme.dnsProvider !== undefined;
  const orderAtMs = canValidate ? nextOrderMs(certificate, acme) : Number.POSITIVE_INFINITY;
  if (nowMs >= orderAtMs) return { kind: 'order', server: serverFor(acme, certificate.problem) };
  if (!isTrusted) return { kind: 'wait', untilMs: Math.min(signAtMs, orderAtMs) };
  if (nowMs >= askAtMs) return { kind: 'ask' };
  return { kind: 'wait', untilMs: Math.min(signAtMs, orderAtMs, askAtMs) };
}

/** Returns when the cluster has to sign a certificate again; 0 (at once) after a change of the root. */
function clusterRenewalMs(certificate: SiteCertificate, rootPem: string): number {
  return certificate.chainPem.endsWith(rootPem) ? renewalMs(certificate) : 0;
}

function nextOrderMs(certificate: SiteCertificate, acme: AcmeSpec): number {
  const { server, issuedAtMs = 0, renewAtMs, problem } = certificate;
  const isFromConfigured = server === acme.server || (server !== undefined && server === acme.secondServer);
  // The certificate is not from a configured authority: order at once, or at the planned retry time after a failure.
  if (!isFromConfigured) return problem === undefined ? 0 : (renewAtMs ?? 0);
  return Math.max(renewAtMs ?? renewalMs(certificate), issuedAtMs + MIN_BETWEEN_ORDERS_MS);
}

/** Returns the staging authority, which makes the same checks but has separate limits for failures. */
function stagingOf(server: string): string | undefined {
  return server === AUTHORITIES.get('letsencrypt') ? AUTHORITIES.get('letsencrypt-staging') : undefined;
}

function serversOf({ server, secondServer }: AcmeSpec): readonly string[] {
  const servers = secondServer === undefined ? [server] : [server, secondServer];
  return servers.flatMap((url) => [url, stagingOf(url) ?? url]);
}

/**
 * Returns the authority for the next order. After a failure, an order must first succeed at the staging authority; after
 * several failures, the other authority is used.
 */
function serverFor({ server, secondServer }: AcmeSpec, problem: CertificateProblem | undefined): string {
  const { attempts, rehearsed } = problem ?? { attempts: 0 };
  const isSecond = Math.floor(attempts / FAILURES_BEFORE_SWITCH) % 2 === 1;
  const chosen = isSecond ? (secondServer ?? server) : server;
  return attempts === 0 || rehearsed === true ? chosen : (stagingOf(chosen) ?? chosen);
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
  { server, secondServer }: AcmeSpec,
  nowMs: number,
): SiteCertificate {
  const isRealOrder = order?.server === server || order?.server === secondServer;
  if (!isRealOrder && problem !== undefined) {
    return { ...certificate, problem: { ...problem, rehearsed: true }, renewAtMs: nowMs };
  }
  return {
    ...certificate,
    ...issued,
    ...(order && { server: order.server }),
    issuedAtMs: nowMs,
    renewAtMs: renewalMs(issued),
  };
}

/** Returns the certificate after a failed order. `fraction` (0 to 1) adds jitter to the time of the next attempt. */
export function withFailure(
  { order: _, ...certificate }: SiteCertificate,
  failure: { readonly message: string; readonly retryAfterMs: number },
  nowMs: number,
  fraction: number,
): SiteCertificate {
  const attempts = (certificate.problem?.attempts ?? 0) + 1;
  const pauseMs = pauseAfterMs(AFTER_FAILURE, attempts) * (1 + fraction / 4);
  return {
    ...certificate,
    problem: { message: failure.message, atMs: nowMs, attempts },
    renewAtMs: nowMs + Math.max(pauseMs, failure.retryAfterMs),
  };
}

/** The period in which an authority suggests a renewal (RFC 9773). */
export interface RenewalWindow {
  readonly startMs: number;
  readonly endMs: number;
}

/** Returns when to renew: a random moment in the window, which stays the same as long as the window contains it. */
export function renewalIn(
  { renewAtMs = 0 }: SiteCertificate,
  { startMs, endMs }: RenewalWindow,
  fraction: number,
): number {
  const isInWindow = renewAtMs >= startMs && renewAtMs <= endMs;
  return isInWindow ? renewAtMs : startMs + (endMs - startMs) * fraction;
}
