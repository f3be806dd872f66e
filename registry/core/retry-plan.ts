import { MS_PER_SECOND } from '../../lib/text/units.ts';
import { pauseAfterMs, type RetryPauses } from '../../lib/time/timing.ts';

/** The number of requests, including the first. */
export const MAX_ATTEMPTS = 5;
const BACKOFF: RetryPauses = { firstMs: 500, longestMs: 10_000 };
/** A longer Retry-After is reported as an error. */
export const MAX_RETRY_AFTER_MS = 60_000;

const RETRIED_STATUSES: readonly number[] = [408, 429, 500, 502, 503, 504];

export type RetryDecision =
  { readonly kind: 'retry'; readonly delayMs: number } | { readonly kind: 'giveUp' };

/** Parses seconds or a date (RFC 9110, 10.2.3). `readDate` returns milliseconds since the epoch, or NaN. */
export function retryAfterMs(
  header: string | undefined,
  nowMs: number,
  readDate: (text: string) => number,
): number | null {
  if (header === undefined) return null;
  const text = header.trim();
  if (/^[0-9]{1,9}$/.test(text)) return Number(text) * MS_PER_SECOND;
  // A date contains letters. Date parsers may read a number as a year.
  const atMs = /[A-Za-z]/.test(text) ? readDate(text) : Number.NaN;
  return Number.isNaN(atMs) ? null : Math.max(0, atMs - nowMs);
}

/** The delay doubles from 0.5 s up to 10 s. Half of it is random, so that nodes do not all retry at once. */
export function pauseMs(attempt: number, fraction: number): number {
  const maxMs = pauseAfterMs(BACKOFF, attempt);
  return Math.round(maxMs / 2 + (maxMs / 2) * fraction);
}

/** Returns whether to retry after a status, and the pause. `attempt` counts from 1, and `fraction` is random. */
export function afterStatus(
  status: number,
  answer: { readonly retryAfterMs: number | null; readonly attempt: number; readonly fraction: number },
): RetryDecision {
  if (!RETRIED_STATUSES.includes(status) || answer.attempt >= MAX_ATTEMPTS) return { kind: 'giveUp' };
  const requestedMs = answer.retryAfterMs;
  if (requestedMs !== null && requestedMs > MAX_RETRY_AFTER_MS) return { kind: 'giveUp' };
  return { kind: 'retry', delayMs: Math.max(requestedMs ?? 0, pauseMs(answer.attempt, answer.fraction)) };
}

/** Decides whether to retry a failed connection. Unknown names, DNS timeouts (ETIMEOUT) and TLS errors are final. */
export function afterFailure(
  failureCode: string,
  { attempt, fraction }: { readonly attempt: number; readonly fraction: number },
): RetryDecision {
  const isPermanent =
    /^(ENOTFOUND|ETIMEOUT|ERR_TLS|CERT_|DEPTH_ZERO|SELF_SIGNED|UNABLE_TO_|ERR_SSL|EPROTO)/.test(failureCode);
  // These errors occur immediately. Two retries are enough to cover a restart of the registry.
  const isUnreachable = /^(ECONNREFUSED|EAI_AGAIN|ENETUNREACH|EHOSTUNREACH)$/.test(failureCode);
  const limit = isUnreachable ? Math.min(3, MAX_ATTEMPTS) : MAX_ATTEMPTS;
  return isPermanent || attempt >= limit
    ? { kind: 'giveUp' }
    : { kind: 'retry', delayMs: pauseMs(attempt, fraction) };
}
