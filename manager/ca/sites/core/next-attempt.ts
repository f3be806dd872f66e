import type {
  AcmeSpec,
  CertificateOrder,
  CertificateProblem,
  SiteCertificate,
} from '../../../../lib/domain/objects.ts';
import { AUTHORITIES, isFromAuthority, wouldLoseTrust } from '../../../../lib/ingress/site-certificates.ts';
import { HOUR_MS, MINUTE_MS } from '../../../../lib/text/units.ts';
import { pauseAfterMs, type RetryPauses } from '../../../../lib/time/timing.ts';

/* When and where a certificate is ordered after a failure. docs/decisions/0034 has the reasons. */

/** The delays after failed orders. Authorities allow about five failed checks of a name in an hour. */
const AFTER_FAILURE: RetryPauses = { firstMs: 2 * MINUTE_MS, longestMs: 6 * HOUR_MS };
/** The longest delay just before a certificate expires. Let's Encrypt allows another failed check every 12 minutes. */
const LAST_PAUSE_MS = 15 * MINUTE_MS;
/** A delay takes at most this part of the time until the certificate expires. */
const PAUSE_PART_OF_REST = 1 / 8;
/** After this many failures, two configured authorities take turns. */
const FAILURES_BEFORE_SWITCH = 3;
/** This many failures take about a day. */
const FAILURES_BEFORE_STAGING = 12;
/** The attempts in a day, with the longest delay. */
const DAILY_ATTEMPTS = 4;

function configuredServers({ server, secondServer }: AcmeSpec): readonly string[] {
  return secondServer === undefined ? [server] : [server, secondServer];
}

export function isConfigured(acme: AcmeSpec, server: string | undefined): boolean {
  return server !== undefined && configuredServers(acme).includes(server);
}

/** Returns the staging authority, which makes similar checks but has separate accounts and limits. */
function stagingOf(server: string): string | undefined {
  return server === AUTHORITIES.get('letsencrypt') ? AUTHORITIES.get('letsencrypt-staging') : undefined;
}

/** Returns all servers that may get orders. */
export function serversOf(acme: AcmeSpec): readonly string[] {
  return configuredServers(acme).flatMap((url) => [url, stagingOf(url) ?? url]);
}

function pausedUntilMs({ pauses = [] }: Pick<CertificateProblem, 'pauses'>, server: string): number {
  return pauses.find((pause) => pause.server === server)?.untilMs ?? 0;
}

/**
 * Returns the server for the next order. Only a domain that has failed for a day and has no trusted certificate to lose
 * is tried at the staging server, and even then the real one gets an order each day.
 */
export function serverFor(certificate: SiteCertificate, acme: AcmeSpec, nowMs: number): string {
  const { problem } = certificate;
  if (problem === undefined || problem.attempts === 0) return acme.server;
  const { attempts, rehearsed = false } = problem;
  const servers = configuredServers(acme).filter((server) => !wouldLoseTrust(certificate, server, nowMs));
  const turn = attempts < FAILURES_BEFORE_SWITCH ? 0 : attempts % servers.length;
  const open = servers.filter((server) => pausedUntilMs(problem, server) <= nowMs);
  const chosen = open[turn] ?? open[0] ?? acme.server;
  const isDailyAttempt = attempts % DAILY_ATTEMPTS < servers.length;
  const isReal =
    attempts < FAILURES_BEFORE_STAGING ||
    isDailyAttempt ||
    rehearsed ||
    isFromAuthority(certificate, nowMs) ||
    unfinishedAt(certificate, chosen) !== undefined;
  return isReal ? chosen : (stagingOf(chosen) ?? chosen);
}

/** Returns the order that an attempt at this server continues. */
export function unfinishedAt({ problem }: SiteCertificate, server: string): CertificateOrder | undefined {
  return problem?.unfinished?.server === server ? problem.unfinished : undefined;
}

export interface OrderFailure {
  readonly message: string;
  /** The pause that the authority asks for; 0 for none. */
  readonly retryAfterMs: number;
  /** True if the order can no longer succeed. */
  readonly isFinal: boolean;
}

/** Returns the certificate after a failed order. `fraction` (0 to 1) adds jitter to the time of the next attempt. */
export function withFailure(
  { order, ...certificate }: SiteCertificate,
  { message, retryAfterMs, isFinal }: OrderFailure,
  { acme, nowMs, fraction }: { readonly acme: AcmeSpec; readonly nowMs: number; readonly fraction: number },
): SiteCertificate {
  const { problem: before } = certificate;
  const { server = acme.server } = order ?? {};
  const isReal = isConfigured(acme, server);
  const restMs = isFromAuthority(certificate, nowMs)
    ? certificate.notAfterMs - nowMs
    : Number.POSITIVE_INFINITY;
  const longestMs = Math.min(AFTER_FAILURE.longestMs, Math.max(LAST_PAUSE_MS, restMs * PAUSE_PART_OF_REST));
  const attempts = (before?.attempts ?? 0) + 1;
  const pauseMs = Math.min(longestMs, pauseAfterMs(AFTER_FAILURE, attempts) * (1 + fraction / 4));
  // An early request is only refused again, so a pause that is too long must not let the certificate expire.
  const untilMs = nowMs + Math.min(retryAfterMs, restMs / 2);
  const pauses = [
    ...(before?.pauses ?? []).filter((pause) => pause.server !== server),
    { server, untilMs },
  ].filter((pause) => pause.untilMs > nowMs && isConfigured(acme, pause.server));
  // An order that does not get on for this long may be stuck at the authority.
  const isKept =
    isReal &&
    !isFinal &&
    order !== undefined &&
    order.url !== '' &&
    nowMs + pauseMs - order.startedAtMs < longestMs;
  const ofOtherServer = before?.unfinished?.server === server ? undefined : before?.unfinished;
  const unfinished = isKept ? { ...order, challenges: [] } : ofOtherServer;
  const openAtMs = Math.min(...configuredServers(acme).map((url) => pausedUntilMs({ pauses }, url)));
  return {
    ...certificate,
    problem: {
      // The staging server can fail for reasons that do not matter.
      message: isReal ? message : (before?.message ?? message),
      atMs: nowMs,
      attempts,
      ...(unfinished && { unfinished }),
      ...(pauses.length > 0 && { pauses }),
    },
    renewAtMs: Math.max(nowMs + pauseMs, openAtMs),
  };
}
