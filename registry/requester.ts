import { describeError, SkepError } from '../lib/errors.ts';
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

/** The cached credentials, a new token, and another one in case the token was just being replaced. */
const MAX_AUTHORIZATIONS = 3;
const MAX_ERROR_BYTES = 64 * 1024;
/** A failed mirror is skipped for this long. */
const MIRROR_PAUSE_MS = 60_000;
const MAX_KEPT_HOSTS = 1000;

export interface RegistryRequest {
  readonly method: HttpRequest['method'];
  /** Domain as in references. */
  readonly domain: string;
  /** The path below the endpoint, `/v2/…`; or a whole URL from this registry, with its endpoint. */
  readonly path: string | { readonly url: URL; readonly endpoint: Endpoint };
  readonly purpose: 'read' | 'write';
  readonly scopes: readonly string[];
  readonly extraScopes?: readonly string[];
  readonly headers?: Readonly<Record<string, string>>;
  /** Called for each attempt. */
  readonly body?: () => Uint8Array | AsyncIterable<Uint8Array>;
  /** Successful statuses. All others are errors. */
  readonly accepted: readonly number[];
  /** The request in messages: `get the manifest of web:1`. */
  readonly what: string;
  readonly call: RegistryCall;
  readonly withoutMirrors?: boolean;
  /** Asks the registry before its mirrors. */
  readonly mirrorsLast?: boolean;
  /** True for upload data, which must not be repeated before the received range is known. */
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

/** Credentials are not sent to other addresses. */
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
async function askEndpoint(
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

/** Returns the answer, or the error and whether to retry. */
async function outcomeOf(
  { clock, random }: RequesterDependencies,
  request: RegistryRequest,
  result: HttpAnswer | NoAnswer,
  attempt: number,
): Promise<Outcome | null> {
  const question = { what: request.what, registry: request.domain, hasLogin: request.call.login !== null };
  const timing = { attempt, fraction: random.fraction() };
  if (result instanceof NoAnswer) {
    const error = errorOfFailure(result.failure, result.failureCode, question);
    return { decision: afterFailure(result.failureCode, timing), error };
  }
  if (request.accepted.includes(result.status)) return null;
  const waitMs = retryAfterMs(result.header('retry-after'), clock.nowMs(), Date.parse);
  const body = await result.collect(MAX_ERROR_BYTES).catch(() => new Uint8Array());
  const error = errorOfAnswer({ status: result.status, body, retryAfterMs: waitMs }, question);
  return { decision: afterStatus(result.status, { ...timing, retryAfterMs: waitMs }), error };
}

/** Tries the addresses in turn until one answers. */
async function askFirst(
  dependencies: RequesterDependencies,
  request: RegistryRequest,
  endpoints: readonly Endpoint[],
): Promise<RegistryAnswer | NoAnswer> {
  let failed = new NoAnswer(new Error('no address'));
  for (const endpoint of endpoints) {
    try {
      return { ...(await askEndpoint(dependencies, request, endpoint)), endpoint };
    } catch (error) {
      if (!(error instanceof NoAnswer)) throw error;
      failed = error;
    }
  }
  return failed;
}

/** Retries a group of equivalent addresses until one answers or the limit is reached. */
async function askGroup(
  dependencies: RequesterDependencies,
  request: RegistryRequest,
  endpoints: readonly Endpoint[],
): Promise<RegistryAnswer> {
  const { clock } = dependencies;
  for (let attempt = 1; ; attempt++) {
    throwIfCancelled(request.call.signal);
    const result = await askFirst(dependencies, request, endpoints);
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

  function ownAddresses(own: readonly Endpoint[]): readonly Endpoint[] {
    const kept = own.find(({ base }) => working.has(base));
    if (kept === undefined) return own;
    // A host that used TLS once is never contacted without it. Plain HTTP may be replaced by TLS later.
    return kept.trust === 'plain' || isLoopback(new URL(kept.base).host)
      ? [kept, ...own.filter((endpoint) => endpoint !== kept)]
      : [kept];
  }

  function remember(endpoint: Endpoint): void {
    working.set(endpoint.base, endpoint);
    const [oldest] = working.keys();
    if (working.size > MAX_KEPT_HOSTS && oldest !== undefined) working.delete(oldest);
  }

  function isSkipped({ base }: Endpoint): boolean {
    return clock.nowMs() < (skippedUntilMs.get(base) ?? 0);
  }

  async function askMirrors(
    request: RegistryRequest,
    mirrors: readonly Endpoint[],
  ): Promise<RegistryAnswer | undefined> {
    for (const mirror of mirrors) {
      try {
        return await askGroup(dependencies, request, [mirror]);
      } catch (error) {
        throwIfCancelled(request.call.signal);
        // A mirror without the content still works.
        if (!(error instanceof SkepError && error.code === 'NOT_FOUND')) skipForNow(mirror);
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
      if (typeof request.path !== 'string') return askGroup(dependencies, request, [request.path.endpoint]);
      const all = endpointsOf(request.domain, settings, request.purpose);
      const mirrors =
        request.withoutMirrors === true
          ? []
          : all.filter((endpoint) => endpoint.isMirror && !isSkipped(endpoint));
      const mirrored = request.mirrorsLast === true ? undefined : await askMirrors(request, mirrors);
      if (mirrored !== undefined) return mirrored;
      const own = all.filter((endpoint) => !endpoint.isMirror);
      try {
        const answer = await askGroup(dependencies, request, ownAddresses(own));
        remember(answer.endpoint);
        return answer;
      } catch (error) {
        throwIfCancelled(request.call.signal);
        const fromMirror = request.mirrorsLast === true ? await askMirrors(request, mirrors) : undefined;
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
