import { createHash } from 'node:crypto';
import type { RegistryLogin } from '../lib/domain/image.ts';
import { hasCode, SkepError } from '../lib/errors.ts';
import type { Clock } from '../lib/seams.ts';
import { unlessCancelled } from './cancellation.ts';
import { isInsecure, trustOf } from './core/endpoints.ts';
import { isRedirect, keepTls, MAX_REDIRECTS, redirectTarget } from './core/redirect.ts';
import { errorOfAnswer, errorOfFailure } from './core/registry-errors.ts';
import {
  basicAuthorization,
  type Challenge,
  chooseChallenge,
  parseToken,
  planTokenRequest,
  type TokenRequest,
} from './core/token-plan.ts';
import type { RegistrySettings } from './registry-client.ts';
import { type HttpAnswer, NoAnswer, type Transport } from './transport.ts';

const MAX_TOKEN_BYTES = 1 << 20;
const MAX_CACHED_AUTHORIZATIONS = 1000;
const TOKEN_TIMEOUT_MS = 60_000;

/** The requested access to a registry, with the login for it. */
export interface Subject {
  readonly host: string;
  /** The registry's name as users write it, for messages. */
  readonly registry: string;
  readonly scopes: readonly string[];
  /** Scopes in addition to those of the challenge. */
  readonly extraScopes: readonly string[];
  readonly login: RegistryLogin | null;
}

/** Answers challenges, and caches credentials that were accepted. */
export interface Authorizer {
  /** Returns the cached Authorization header; null if there is none or it has expired. */
  known(subject: Subject): string | null;
  /** Returns a new header; null if nothing is left to try. `refused` is the header that the registry just rejected. */
  answer(
    subject: Subject,
    challenges: readonly Challenge[],
    refused: string | null,
    signal: AbortSignal,
  ): Promise<string | null>;
}

interface CachedHeader {
  readonly header: string;
  readonly usableUntilMs: number;
}

function keyOf({ host, scopes, extraScopes, login }: Subject): string {
  // The key is hashed so that it does not hold the password in memory.
  return createHash('sha256')
    .update(JSON.stringify([host, scopes, extraScopes, login]))
    .digest('base64');
}

/** Requests a token. Follows redirects only for GET, and never sends the login to another origin. */
async function sendTokenRequest(
  transport: Transport,
  settings: RegistrySettings,
  plan: TokenRequest,
  host: string,
): Promise<HttpAnswer> {
  // An insecure registry may have an insecure token server.
  const registry = new URL(`${isInsecure(host, settings) ? 'http' : 'https'}://${host}`);
  let url = keepTls(registry, new URL(plan.url));
  let headers = plan.headers;
  const signal = AbortSignal.timeout(TOKEN_TIMEOUT_MS);
  for (let hops = 0; ; hops++) {
    const body = plan.body === null ? {} : { body: plan.body };
    const answer = await transport.send({
      method: plan.method,
      url,
      trust: trustOf(url, settings),
      headers,
      ...body,
      signal,
    });
    if (!isRedirect(answer.status) || plan.method !== 'GET' || hops === MAX_REDIRECTS) return answer;
    const target = redirectTarget(url, answer.header('location'));
    await answer.discard();
    if (target.origin !== url.origin) headers = {};
    url = target;
  }
}

/** Concurrent callers share one request for a token. */
export function createAuthorizer(transport: Transport, settings: RegistrySettings, clock: Clock): Authorizer {
  const cache = new Map<string, CachedHeader>();
  const pendingTokens = new Map<string, Promise<CachedHeader>>();

  function store(key: string, entry: CachedHeader): void {
    cache.delete(key);
    cache.set(key, entry);
    const [oldest] = cache.keys();
    if (cache.size > MAX_CACHED_AUTHORIZATIONS && oldest !== undefined) cache.delete(oldest);
  }

  function known(subject: Subject): string | null {
    const key = keyOf(subject);
    const entry = cache.get(key);
    if (entry === undefined) return null;
    if (clock.nowMs() < entry.usableUntilMs) return entry.header;
    cache.delete(key);
    return null;
  }

  async function fetchToken(subject: Subject, challenge: Challenge): Promise<CachedHeader> {
    const requestedAtMs = clock.nowMs();
    const plan = planTokenRequest(challenge, subject);
    const server = new URL(plan.url).host;
    const context = {
      what: `get a token for ${subject.registry}`,
      registry: subject.registry,
      hasLogin: subject.login !== null,
    };
    try {
      const answer = await sendTokenRequest(transport, settings, plan, subject.host);
      const body = await answer.collect(MAX_TOKEN_BYTES);
      if (answer.status !== 200) {
        // OAuth2 uses 400 for an unknown token (RFC 6749, 5.2).
        const status = answer.status === 400 && plan.method === 'POST' ? 401 : answer.status;
        throw errorOfAnswer({ status, body, retryAfterMs: null }, context);
      }
      const token = parseToken(body, server);
      return { header: `Bearer ${token.value}`, usableUntilMs: requestedAtMs + token.usableMs };
    } catch (error) {
      if (error instanceof NoAnswer) {
        throw errorOfFailure(error.failure, error.failureCode, {
          ...context,
          what: `get a token from ${server}`,
        });
      }
      // Only the timeout can cancel this request.
      if (hasCode(error, 'CANCELLED')) {
        throw new SkepError('UNAVAILABLE', `the token server ${server} did not answer in time`);
      }
      throw error;
    }
  }

  /** Returns the Basic header; null if there is no password or the registry already rejected it. */
  function passwordHeader(key: string, { login }: Subject, refused: string | null): string | null {
    if (login === null || login.password === '') return null;
    const header = basicAuthorization(login);
    if (header === refused) return null;
    store(key, { header, usableUntilMs: Number.POSITIVE_INFINITY });
    return header;
  }

  return {
    known,
    async answer(subject, challenges, refused, signal) {
      const key = keyOf(subject);
      const current = known(subject);
      // Another caller has already received a new token.
      if (current !== null && current !== refused) return current;
      cache.delete(key);
      const challenge = chooseChallenge(challenges);
      if (challenge === null) {
        const offered = challenges.map(({ scheme }) => scheme).join(', ') || 'nothing';
        throw new SkepError(
          'UNAUTHENTICATED',
          `registry ${subject.registry} requires a login method that Skep does not support`,
          { help: `Skep supports bearer and basic; the registry offers ${offered.slice(0, 80)}` },
        );
      }
      if (challenge.scheme === 'basic') return passwordHeader(key, subject, refused);
      let pending = pendingTokens.get(key);
      if (pending === undefined) {
        pending = fetchToken(subject, challenge).finally(() => pendingTokens.delete(key));
        pendingTokens.set(key, pending);
        void pending.then((entry) => store(key, entry)).catch(() => undefined);
      }
      return (await unlessCancelled(pending, signal)).header;
    },
  };
}
