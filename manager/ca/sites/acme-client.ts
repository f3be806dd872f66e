import {
  createHash,
  createHmac,
  createPrivateKey,
  createPublicKey,
  type KeyObject,
  sign,
  type webcrypto,
} from 'node:crypto';
import { SkepError, tryOr } from '../../../lib/errors.ts';
import type {
  AuthorityChallenge,
  AuthorityOrder,
  AuthorityProblem,
  Authorization,
} from './core/order-step.ts';
import { describeProblem } from './core/order-step.ts';

/** The maximum attempts after a refused nonce. Nonces expire, and the test server Pebble refuses some on purpose. */
const MAX_NONCE_TRIES = 12;
/** The maximum number of pages read from the list of orders. */
const MAX_PAGES = 20;
const MAX_RETRY_AFTER_MS = 7 * 24 * 3_600_000;
const BAD_NONCE = 'urn:ietf:params:acme:error:badNonce';
const RATE_LIMITED = 'urn:ietf:params:acme:error:rateLimited';
const TOO_MANY_REQUESTS = 429;

export interface AuthorityRequest {
  readonly method: 'GET' | 'HEAD' | 'POST';
  readonly url: string;
  readonly headers: Readonly<Record<string, string>>;
  readonly body?: string;
}

export interface AuthorityAnswer {
  readonly status: number;
  readonly text: string;
  header(name: string): string | undefined;
}

/** Sends an HTTP request to a certificate authority. Throws UNAVAILABLE when there is no response. */
export type AskAuthority = (request: AuthorityRequest, signal: AbortSignal) => Promise<AuthorityAnswer>;

export class AuthorityRefusal extends SkepError {
  /** `urn:ietf:params:acme:error:…`; empty when the answer has none. */
  readonly type: string;
  /** The pause that the authority requests before the next attempt; 0 for none. */
  readonly retryAfterMs: number;
  /** True if the authority asks for fewer requests, whatever they contain. */
  readonly isLimit: boolean;
  /** True if the same request would be refused again later. */
  readonly isFinal: boolean;

  constructor(url: string, status: number, problem: AuthorityProblem, retryAfterMs: number) {
    const { type = '', detail } = problem;
    const reason = detail === undefined ? `answered with status ${status}` : describeProblem(problem);
    super(status >= 500 ? 'UNAVAILABLE' : 'FAILED_PRECONDITION', `${new URL(url).host}: ${reason}`);
    this.type = type;
    this.retryAfterMs = retryAfterMs;
    this.isLimit = status === TOO_MANY_REQUESTS || type === RATE_LIMITED || retryAfterMs > 0;
    this.isFinal = status < 500 && !this.isLimit && type !== BAD_NONCE;
  }
}

/** The resources of an authority (RFC 8555, section 7.1.1). */
interface Directory {
  readonly newNonce: string;
  readonly newAccount: string;
  readonly newOrder: string;
  readonly renewalInfo?: string;
  readonly meta?: { readonly externalAccountRequired?: boolean };
}

/** Credentials that link a new ACME account to the user's customer account (external account binding). */
export interface AccountBinding {
  readonly keyId: string;
  /** In base64url. */
  readonly key: string;
}

export interface NewAccount {
  readonly email: string;
  /** Called when the authority needs a binding. */
  readonly binding: () => Promise<AccountBinding>;
}

/** The account's key, and its URL once the account is registered. */
export interface AccountAccess {
  readonly url: string;
  readonly keyPem: string;
}

export interface AcmeResponse<Body> {
  readonly body: Body;
  /** The URL of a new resource; empty if the answer has none. */
  readonly location: string;
  readonly retryAfterMs: number;
}

/**
 * An ACME client (RFC 8555) for one account at one certificate authority. The client has no state that the next leader
 * would need.
 */
export interface AcmeClient {
  /** Registers the key, or finds its account, and returns the URL. This accepts the terms of the authority. */
  register(account: NewAccount): Promise<string>;
  /** Returns the URL of an unfinished order that the predicate accepts, if the authority lists orders. */
  findOrder(accept: (order: AuthorityOrder) => boolean): Promise<string | undefined>;
  /** Creates an order and returns its URL. `replaces` identifies the certificate to renew; empty for none. */
  newOrder(names: readonly string[], replaces: string): Promise<string>;
  order(url: string): Promise<AcmeResponse<AuthorityOrder>>;
  authorization(url: string): Promise<Authorization>;
  challenge(url: string): Promise<AuthorityChallenge>;
  /** Asks the authority to check a challenge. */
  check(url: string): Promise<void>;
  /** Sends a signing request, in DER. */
  finalize(url: string, request: Uint8Array): Promise<void>;
  download(url: string): Promise<string>;
  /** Returns the answer to a challenge (RFC 8555, section 8.1): the token with the hash of the account's key. */
  keyAuthorization(token: string): string;
}

/** RFC 9773, section 4.2. */
interface RenewalInfo {
  readonly suggestedWindow: { readonly start: string; readonly end: string };
}

const base64url = (data: string | Uint8Array): string => Buffer.from(data).toString('base64url');

/** Returns the public key with its members in the order required for its thumbprint (RFC 7638). */
function publicJwk(key: KeyObject): webcrypto.JsonWebKey {
  const { crv = '', kty = '', x = '', y = '' } = createPublicKey(key).export({ format: 'jwk' });
  return { crv, kty, x, y };
}

/** Reads `Retry-After`: seconds, or a date. */
export function readRetryAfter(text: string | undefined, nowMs: number): number {
  if (text === undefined) return 0;
  const delayMs = /^\d+$/.test(text) ? Number(text) * 1_000 : Date.parse(text) - nowMs;
  return Number.isFinite(delayMs) ? Math.min(Math.max(delayMs, 0), MAX_RETRY_AFTER_MS) : 0;
}

function parseJson(text: string): unknown {
  return tryOr(() => JSON.parse(text), undefined);
}

function problemIn({ text }: AuthorityAnswer): AuthorityProblem {
  const body = parseJson(text);
  return typeof body === 'object' && body !== null ? body : {};
}

function readAnswer<Body>(url: string, answer: AuthorityAnswer, nowMs: number): AcmeResponse<Body> {
  const retryAfterMs = readRetryAfter(answer.header('retry-after'), nowMs);
  if (answer.status >= 300) throw new AuthorityRefusal(url, answer.status, problemIn(answer), retryAfterMs);
  return { body: parseJson(answer.text) as Body, location: answer.header('location') ?? '', retryAfterMs };
}

/** Returns the renewal information for a certificate, which needs no account; undefined if the authority has none. */
export async function getRenewalInfo(
  { server, ask, nowMs, signal }: Omit<AcmeClientOptions, 'account'>,
  certificateId: string,
): Promise<AcmeResponse<RenewalInfo> | undefined> {
  const get = async <Body>(url: string) =>
    readAnswer<Body>(url, await ask({ method: 'GET', url, headers: {} }, signal), nowMs());
  const { renewalInfo } = (await get<Directory>(server)).body;
  if (renewalInfo === undefined || certificateId === '') return undefined;
  return get(`${renewalInfo.replace(/\/$/, '')}/${certificateId}`);
}

export interface AcmeClientOptions {
  /** The URL of the directory. */
  readonly server: string;
  readonly account: AccountAccess;
  readonly ask: AskAuthority;
  readonly nowMs: () => number;
  readonly signal: AbortSignal;
}

export function createAcmeClient({ server, account, ask, nowMs, signal }: AcmeClientOptions): AcmeClient {
  const key = createPrivateKey(account.keyPem);
  const jwk = publicJwk(key);
  const thumbprint = createHash('sha256').update(JSON.stringify(jwk)).digest('base64url');
  let accountUrl = account.url;
  let cachedDirectory: Directory | undefined;
  let nonce: string | undefined;

  const send = async (request: Omit<AuthorityRequest, 'headers'>): Promise<AuthorityAnswer> => {
    const headers: Record<string, string> =
      request.body === undefined ? {} : { 'content-type': 'application/jose+json' };
    const answer = await ask({ ...request, headers }, signal);
    nonce = answer.header('replay-nonce') ?? nonce;
    return answer;
  };
  const read = <Body>(url: string, answer: AuthorityAnswer) => readAnswer<Body>(url, answer, nowMs());
  const directory = async (): Promise<Directory> => {
    cachedDirectory ??= read<Directory>(server, await send({ method: 'GET', url: server })).body;
    if (typeof cachedDirectory?.newOrder === 'string') return cachedDirectory;
    cachedDirectory = undefined;
    throw new SkepError('FAILED_PRECONDITION', `${server} is not the directory of an ACME authority`);
  };
  const takeNonce = async (): Promise<string> => {
    if (nonce === undefined) await send({ method: 'HEAD', url: (await directory()).newNonce });
    const taken = nonce;
    nonce = undefined;
    if (taken !== undefined) return taken;
    throw new SkepError('UNAVAILABLE', `${new URL(server).host} did not return a nonce`);
  };
  /** Sends a signed request. Without a payload, it reads the resource (POST-as-GET). */
  const post = async (url: string, payload?: object): Promise<AuthorityAnswer> => {
    for (let tries = 1; ; tries++) {
      const identity = accountUrl === '' ? { jwk } : { kid: accountUrl };
      const head = base64url(JSON.stringify({ alg: 'ES256', nonce: await takeNonce(), url, ...identity }));
      const body = payload === undefined ? '' : base64url(JSON.stringify(payload));
      const signature = sign('sha256', Buffer.from(`${head}.${body}`), { key, dsaEncoding: 'ieee-p1363' });
      const jws = { protected: head, payload: body, signature: base64url(signature) };
      const answer = await send({ method: 'POST', url, body: JSON.stringify(jws) });
      const isRefusedNonce = answer.status >= 400 && problemIn(answer).type === BAD_NONCE;
      if (!isRefusedNonce || tries >= MAX_NONCE_TRIES) return answer;
    }
  };
  const call = async <Body>(url: string, payload?: object): Promise<AcmeResponse<Body>> =>
    read<Body>(url, await post(url, payload));

  return {
    async register({ email, binding }) {
      const { newAccount, meta } = await directory();
      const { location } = await call(newAccount, {
        termsOfServiceAgreed: true,
        ...(email === '' ? {} : { contact: [`mailto:${email}`] }),
        ...(meta?.externalAccountRequired === true && {
          externalAccountBinding: externalAccountBinding(await binding(), jwk, newAccount),
        }),
      });
      accountUrl = location;
      return location;
    },
    async findOrder(accept) {
      let page = (await call<{ readonly orders?: string }>(accountUrl)).body.orders;
      for (let pages = 0; page !== undefined && pages < MAX_PAGES; pages++) {
        const answer = await post(page);
        const { orders = [] } = read<{ readonly orders?: readonly string[] }>(page, answer).body;
        for (const url of orders) if (accept((await call<AuthorityOrder>(url)).body)) return url;
        page = /<([^>]+)>\s*;\s*rel="?next"?/.exec(answer.header('link') ?? '')?.[1];
      }
      return undefined;
    },
    async newOrder(names, replaces) {
      const { newOrder } = await directory();
      const identifiers = names.map((value) => ({ type: 'dns', value }));
      return (await call(newOrder, { identifiers, ...(replaces === '' ? {} : { replaces }) })).location;
    },
    order: (url) => call(url),
    authorization: async (url) => (await call<Authorization>(url)).body,
    challenge: async (url) => (await call<AuthorityChallenge>(url)).body,
    check: async (url) => void (await call(url, {})),
    finalize: async (url, request) => void (await call(url, { csr: base64url(request) })),
    async download(url) {
      const answer = await post(url);
      read(url, answer);
      return answer.text;
    },
    keyAuthorization: (token) => `${token}.${thumbprint}`,
  };
}

/** Returns the proof that the new account belongs to an existing customer (RFC 8555, section 7.3.4). */
function externalAccountBinding({ keyId, key }: AccountBinding, jwk: webcrypto.JsonWebKey, url: string) {
  const head = base64url(JSON.stringify({ alg: 'HS256', kid: keyId, url }));
  const payload = base64url(JSON.stringify(jwk));
  const signature = createHmac('sha256', Buffer.from(key, 'base64url'))
    .update(`${head}.${payload}`)
    .digest('base64url');
  return { protected: head, payload, signature };
}
