import { describeError, hasCode, SkepError } from '../lib/errors.ts';
import type { ImageReference } from '../lib/images/image-reference.ts';
import type { Seams } from '../lib/seams.ts';
import type { Authorizer, Subject } from './authorizer.ts';
import { pauseUnlessCancelled, throwIfCancelled } from './cancellation.ts';
import { type Endpoint, endpointsOf, isLoopback, trustOf } from './core/endpoints.ts';
import { isSameOrigin, keepsMethod, MAX_REDIRECTS, redirectTarget } from './core/redirect.ts';
import { errorOfAnswer, errorOfFailure } from './core/registry-errors.ts';
import { afterFailure, afterStatus, type RetryDecision, retryAfterMs } from './core/retry-plan.ts';
import { parseChallenges } from './core/token-plan.ts';
import type { RegistryCall, RegistrySettings } from './registry-client.ts';
import { type HttpAnswer, type HttpRequest, NoAnswer, type Transport } from './transport.ts';

/** Allows three tries: the cached credentials, a new token, and one more in case that token was just replaced. */
const MAX_AUTHORIZATIONS = 3;
const MAX_ERROR_BYTES = 64 * 1024;
/** A failed mirror is skipped for this long. */
const MIRROR_PAUSE_MS = 60_000;
const MAX_CACHED_HOSTS = 1000;

export interface RegistryRequest {
  readonly method: HttpRequest['method'];
  /** The registry's domain, as written in image references. */
  readonly domain: string;
  /** The path below the endpoint, `/v2/…`; or a whole URL from this registry, with its endpoint. */
  readonly path: string | { readonly url: URL; readonly endpoint: Endpoint };
  readonly purpose: 'read' | 'write';
  readonly scopes: readonly string[];
  readonly extraScopes?: readonly string[];
  readonly headers?: Readonly<Record<string, string>>;
  /** Returns the request body. Called again for each attempt. */
  readonly body?: () => Uint8Array | AsyncIterable<Uint8Array>;
  /** Successful statuses. All others are errors. */
  readonly accepted: readonly number[];
  /** Describes the request in error messages: `get the manifest of web:1`. */
  readonly what: string;
  readonly call: RegistryCall;
  readonly withoutMirrors?: boolean;
  /** Asks the registry before its mirrors. */
  readonly mirrorsLast?: boolean;
  /** Disables retries. Upload data must not be sent again before the client knows how much has arrived. */
  readonly isOneShot?: boolean;
}

export interface RegistryAnswer extends HttpAnswer {
  readonly endpoint: Endpoint;
}

/** Sends requests to the right address of a registry, with credentials, redirects and retries. */
export interface Requester {
  ask(request: RegistryRequest): Promise<RegistryAnswer>;
  /** Skips a mirror that sent wrong or incomplete data. */
  distrust(endpoint: Endpoint): void;
}

export interface RequesterDependencies extends Seams {
  readonly transport: Transport;
  readonly authorizer: Authorizer;
  readonly settings: RegistrySettings;
}

/** Follows redirects, but never sends the credentials to another origin. */
async function sendWithRedirects(
  { transport, settings }: RequesterDependencies,
  request: RegistryRequest,
  start: { readonly url: URL; readonly endpoint: Endpoint; readonly authorization: string | null },
): Promise<HttpAnswer> {
  let { url } = start;
  let sendsCredentials = start.authorization !== null && isSameOrigin(url, new URL(start.endpoint.base));
  for (let hops = 0; ; hops++) {
    const credentials =
      sendsCredentials && start.authorization !== null ? { authorization: start.authorization } : {};
    const body = request.body?.();
    const answer = await transport.send({
      method: request.method,
      url,
      trust: isSameOrigin(url, new URL(start.endpoint.base)) ? start.endpoint.trust : trustOf(url, settings),
      headers: { ...request.headers, ...credentials },
      ...(body === undefined ? {} : { body }),
      signal: request.call.signal,
    });
    if (!keepsMethod(answer.status, request.method)) return answer;
    await answer.discard();
    if (hops === MAX_REDIRECTS) {
      throw new SkepError(
        'UNAVAILABLE',
        `cannot ${request.what}: registry ${request.domain} redirects more than ${MAX_REDIRECTS} times`,
      );
    }
    const target = redirectTarget(url, answer.header('location'));
    // Credentials stay removed, even if a redirect leads back.
    sendsCredentials = sendsCredentials && isSameOrigin(url, target);
    url = target;
  }
}

/** Sends a request to one address, and answers its challenges. */
async function requestFromEndpoint(
  dependencies: RequesterDependencies,
  request: RegistryRequest,
  endpoint: Endpoint,
): Promise<HttpAnswer> {
  const { authorizer } = dependencies;
  const url = typeof request.path === 'string' ? new URL(endpoint.base + request.path) : request.path.url;
  const subject: Subject = {
    host: new URL(endpoint.base).host,
    registry: request.domain,
    scopes: request.scopes,
    extraScopes: request.extraScopes ?? [],
    // Mirrors get no login.
    login: endpoint.isMirror ? null : request.call.login,
  };
  let authorization = authorizer.known(subject);
  for (let attempts = 0; ; attempts++) {
    const answer = await sendWithRedirects(dependencies, request, { url, endpoint, authorization });
    const challenge = answer.header('www-authenticate');
    if (answer.status !== 401 || challenge === undefined || !isSameOrigin(answer.url, new URL(endpoint.base)))
      return answer;
    if (attempts + 1 >= MAX_AUTHORIZATIONS) return answer;
    const next = await authorizer.answer(
      subject,
      parseChallenges(challenge),
      authorization,
      request.call.signal,
    );
    if (next === null || next === authorization) return answer;
    await answer.discard();
    authorization = next;
  }
}

interface Outcome {
  readonly decision: RetryDecision;
  readonly error: SkepError;
}

/** Returns the error and whether to retry; null if the request succeeded. */
async function outcomeOf(
  { clock, random }: RequesterDependencies,
  request: RegistryRequest,
  result: HttpAnswer | NoAnswer,
  attempt: number,
): Promise<Outcome | null> {
  const context = { what: request.what, registry: request.domain, hasLogin: request.call.login !== null };
  const timing = { attempt, fraction: random.fraction() };
  if (result instanceof NoAnswer) {
    const error = errorOfFailure(result.failure, result.failureCode, context);
    return { decision: afterFailure(result.failureCode, timing), error };
  }
  if (request.accepted.includes(result.status)) return null;
  const waitMs = retryAfterMs(result.header('retry-after'), clock.nowMs(), Date.parse);
  const body = await result.collect(MAX_ERROR_BYTES).catch(() => new Uint8Array());
  const error = errorOfAnswer({ status: result.status, body, retryAfterMs: waitMs }, context);
  return { decision: afterStatus(result.status, { ...timing, retryAfterMs: waitMs }), error };
}

/** Tries the addresses in turn until one answers. */
async function tryEndpoints(
  dependencies: RequesterDependencies,
  request: RegistryRequest,
  endpoints: readonly Endpoint[],
): Promise<RegistryAnswer | NoAnswer> {
  let failed = new NoAnswer(new Error('no address'));
  for (const endpoint of endpoints) {
    try {
      return { ...(await requestFromEndpoint(dependencies, request, endpoint)), endpoint };
    } catch (error) {
      if (!(error instanceof NoAnswer)) throw error;
      failed = error;
    }
  }
  return failed;
}

/** Sends a request to a group of equivalent addresses, and retries temporary failures. Mirrors get only one try. */
async function requestWithRetries(
  dependencies: RequesterDependencies,
  request: RegistryRequest,
  endpoints: readonly Endpoint[],
): Promise<RegistryAnswer> {
  const { clock } = dependencies;
  for (let attempt = 1; ; attempt++) {
    throwIfCancelled(request.call.signal);
    const result = await tryEndpoints(dependencies, request, endpoints);
    const outcome = await outcomeOf(dependencies, request, result, attempt);
    if (outcome === null) return result as RegistryAnswer;
    const { decision, error } = outcome;
    const isMirror = endpoints[0]?.isMirror ?? false;
    if (decision.kind === 'giveUp' || isMirror || request.isOneShot === true) throw error;
    const seconds = Math.max(1, Math.round(decision.delayMs / 1000));
    request.call.onRetry?.(`${error.message}; trying again in ${seconds} s`);
    await pauseUnlessCancelled(clock, decision.delayMs, request.call.signal);
  }
}

/** Creates a requester that remembers working addresses and failed mirrors. */
export function createRequester(dependencies: RequesterDependencies): Requester {
  const { settings, clock, log } = dependencies;
  /** The addresses that have answered. */
  const working = new Map<string, Endpoint>();
  const skippedUntilMs = new Map<string, number>();

  function skipForNow(endpoint: Endpoint): void {
    if (endpoint.isMirror) skippedUntilMs.set(endpoint.base, clock.nowMs() + MIRROR_PAUSE_MS);
  }

  function preferWorking(direct: readonly Endpoint[]): readonly Endpoint[] {
    const lastWorking = direct.find(({ base }) => working.has(base));
    if (lastWorking === undefined) return direct;
    // Once a remote host has answered over TLS, never fall back to plain HTTP. An upgrade to TLS is still possible.
    return lastWorking.trust === 'plain' || isLoopback(new URL(lastWorking.base).host)
      ? [lastWorking, ...direct.filter((endpoint) => endpoint !== lastWorking)]
      : [lastWorking];
  }

  function remember(endpoint: Endpoint): void {
    working.set(endpoint.base, endpoint);
    const [oldest] = working.keys();
    if (working.size > MAX_CACHED_HOSTS && oldest !== undefined) working.delete(oldest);
  }

  function isSkipped({ base }: Endpoint): boolean {
    return clock.nowMs() < (skippedUntilMs.get(base) ?? 0);
  }

  async function tryMirrors(
    request: RegistryRequest,
    mirrors: readonly Endpoint[],
  ): Promise<RegistryAnswer | undefined> {
    for (const mirror of mirrors) {
      try {
        return await requestWithRetries(dependencies, request, [mirror]);
      } catch (error) {
        throwIfCancelled(request.call.signal);
        // A mirror that merely lacks the content is not considered broken.
        if (!hasCode(error, 'NOT_FOUND')) skipForNow(mirror);
        log('debug', 'A mirror could not provide the content.', {
          mirror: mirror.base,
          error: describeError(error),
        });
      }
    }
    return undefined;
  }

  return {
    distrust: skipForNow,
    async ask(request) {
      if (typeof request.path !== 'string')
        return requestWithRetries(dependencies, request, [request.path.endpoint]);
      const all = endpointsOf(request.domain, settings, request.purpose);
      const mirrors =
        request.withoutMirrors === true
          ? []
          : all.filter((endpoint) => endpoint.isMirror && !isSkipped(endpoint));
      const mirrored = request.mirrorsLast === true ? undefined : await tryMirrors(request, mirrors);
      if (mirrored !== undefined) return mirrored;
      const direct = all.filter((endpoint) => !endpoint.isMirror);
      try {
        const answer = await requestWithRetries(dependencies, request, preferWorking(direct));
        remember(answer.endpoint);
        return answer;
      } catch (error) {
        throwIfCancelled(request.call.signal);
        const fromMirror = request.mirrorsLast === true ? await tryMirrors(request, mirrors) : undefined;
        if (fromMirror === undefined) throw error;
        return fromMirror;
      }
    },
  };
}

export function readScope(reference: ImageReference): string {
  return `repository:${reference.path}:pull`;
}

/** Reads an answer completely; `what` names it in errors. */
export async function readWhole(
  answer: RegistryAnswer,
  limitBytes: number,
  { signal }: RegistryCall,
  what: string,
): Promise<Uint8Array> {
  try {
    return await answer.collect(limitBytes);
  } catch (error) {
    throwIfCancelled(signal);
    if (error instanceof SkepError) throw error;
    throw new SkepError('UNAVAILABLE', `the connection was lost while receiving ${what}`, { cause: error });
  }
}
