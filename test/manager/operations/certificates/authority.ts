import { createHash } from 'node:crypto';
import type { Clock } from '../../../../lib/seams.ts';
import { DAY_MS, HOUR_MS } from '../../../../lib/text/units.ts';
import type { AuthorityAnswer, AuthorityRequest } from '../../../../manager/ca/sites/acme-client.ts';
import { quickCertificate } from './quick-certificate.ts';

/*
 * A stand-in for Boulder, the server of Let's Encrypt, in virtual time. Its rules are those of RFC 8555, RFC 9773,
 * https://letsencrypt.org/docs/rate-limits/ and NewOrder in Boulder's wfe2/wfe.go. It has no list of orders. It does
 * not verify signatures, which the tests with Pebble do.
 */

const ORDER_LIFE_MS = 7 * DAY_MS;
/** As for short-lived certificates, so that each renewal has all steps. */
const AUTHORIZATION_REUSE_MS = 7 * HOUR_MS;
const WORK_MS = 400;
/** How many events a limit allows at once, and after what time it allows another one. */
const LIMITS = {
  failedChecks: { burst: 5, refillMs: HOUR_MS / 5 },
  duplicates: { burst: 5, refillMs: (7 * DAY_MS) / 5 },
  newOrders: { burst: 300, refillMs: (3 * HOUR_MS) / 300 },
};
type Limit = keyof typeof LIMITS;

export interface AuthorityOptions {
  readonly server: string;
  readonly clock: Clock;
  readonly lifeMs: number;
  /** Returns why the domain does not show the answer; undefined if it does. */
  readonly validate: (name: string, type: string, token: string, answer: string) => string | undefined;
  /** The limits of the staging server are too high to matter. */
  readonly hasLimits: boolean;
  /** As step-ca: after a failed check, the challenge stays pending until the client asks again. */
  readonly allowsRechecks?: boolean;
}

interface Authorization {
  readonly id: number;
  readonly account: string;
  readonly name: string;
  status: 'pending' | 'valid' | 'invalid';
  expiresAtMs: number;
  failed?: { readonly type: string; readonly detail: string };
}

interface Order {
  readonly id: number;
  readonly authorization: Authorization;
  readonly expiresAtMs: number;
  isFinalized?: boolean;
  certificate?: Certificate;
}

interface Certificate {
  readonly id: string;
  readonly pem: string;
  readonly name: string;
  readonly account: string;
  readonly issuedAtMs: number;
  replacement?: Order;
  isRevoked?: boolean;
}

function answer(status: number, body: unknown, headers: Record<string, string> = {}): AuthorityAnswer {
  const text = typeof body === 'string' ? body : JSON.stringify(body);
  return { status, text, header: (name) => headers[name] };
}

export function problem(status: number, type: string, retryAfterMs = 0): AuthorityAnswer {
  const headers = retryAfterMs > 0 ? { 'retry-after': String(Math.ceil(retryAfterMs / 1_000)) } : {};
  return answer(status, { type: `urn:ietf:params:acme:error:${type}`, detail: type }, headers);
}

const decode = (text: string) =>
  text === '' ? undefined : JSON.parse(Buffer.from(text, 'base64url').toString());

export class Authority {
  readonly certificates: Certificate[] = [];
  readonly counts = {
    requests: 0,
    orders: 0,
    failedChecks: 0,
    alreadyReplaced: 0,
    limited: 0,
    renewalInfo: 0,
  };
  /** The thumbprints of the keys, by the URL of the account. */
  readonly accounts = new Map<string, string>();
  /** Moves the windows for renewals. */
  windowOffsetMs = 0;
  readonly #options: AuthorityOptions;
  readonly #origin: string;
  readonly #orders: Order[] = [];
  readonly #authorizations: Authorization[] = [];
  readonly #nonces = new Set<string>();
  /** When each limit has all its events again. */
  readonly #fullAtMs = new Map<string, number>();

  constructor(options: AuthorityOptions) {
    this.#options = options;
    this.#origin = new URL(options.server).origin;
  }

  get #nowMs(): number {
    return this.#options.clock.nowMs();
  }

  /** Uses a limit up, as another client would. */
  exhaust(limit: Limit, name = ''): void {
    while (this.#waitMs(limit, name) <= 0) this.#spend(limit, name);
  }

  #spend(limit: Limit, name: string): void {
    const fromMs = Math.max(this.#nowMs, this.#fullAtMs.get(limit + name) ?? 0);
    this.#fullAtMs.set(limit + name, fromMs + LIMITS[limit].refillMs);
  }

  #waitMs(limit: Limit, name: string): number {
    const { burst, refillMs } = LIMITS[limit];
    return (this.#fullAtMs.get(limit + name) ?? 0) - (burst - 1) * refillMs - this.#nowMs;
  }

  handle(request: AuthorityRequest): AuthorityAnswer {
    const nonce = `n${++this.counts.requests}`;
    const result = this.#route(request);
    if (request.method === 'GET') return result;
    this.#nonces.add(nonce);
    return { ...result, header: (name) => (name === 'replay-nonce' ? nonce : result.header(name)) };
  }

  #route({ url, body }: AuthorityRequest): AuthorityAnswer {
    const origin = this.#origin;
    const [, kind, id = '', type = ''] = url.slice(origin.length).split('/');
    if (url === this.#options.server) {
      const names = ['newNonce', 'newAccount', 'newOrder', 'renewalInfo'];
      return answer(200, Object.fromEntries(names.map((name) => [name, `${origin}/${name}`])));
    }
    if (kind === 'renewalInfo') return this.#renewalInfo(id);
    if (body === undefined) return answer(200, '');
    const jws = JSON.parse(body);
    const [{ nonce, kid, jwk }, payload] = [decode(jws.protected), decode(jws.payload)];
    if (!this.#nonces.delete(nonce)) return problem(400, 'badNonce');
    if (kind === 'newAccount') {
      const thumbprint = createHash('sha256').update(JSON.stringify(jwk)).digest('base64url');
      const known = [...this.accounts].find(([, each]) => each === thumbprint)?.[0];
      const location = known ?? `${origin}/account/${this.counts.requests}`;
      this.accounts.set(location, thumbprint);
      return answer(known === undefined ? 201 : 200, { status: 'valid' }, { location });
    }
    if (!this.accounts.has(kid)) return problem(400, 'accountDoesNotExist');
    if (kind === 'account') return answer(200, { status: 'valid' });
    if (kind === 'newOrder') return this.#newOrder(kid, payload.identifiers[0].value, payload.replaces);
    const isOfOrder = kind !== 'authorization' && kind !== 'challenge';
    const order = isOfOrder ? this.#orders[Number(id)] : undefined;
    const authorization = isOfOrder ? order?.authorization : this.#authorizations[Number(id)];
    if (authorization === undefined || authorization.account !== kid) return problem(404, 'malformed');
    if (order === undefined) {
      if (kind === 'authorization') return answer(200, this.#showAuthorization(authorization));
      if (payload !== undefined) this.#check(authorization, type);
      return answer(200, this.#showChallenge(authorization, type));
    }
    if (kind === 'certificate') return answer(200, order.certificate?.pem);
    if (order.expiresAtMs <= this.#nowMs) return problem(404, 'malformed');
    return kind === 'finalize' ? this.#finalize(order, payload.csr) : this.#showOrder(200, order);
  }

  #statusOf({ authorization, isFinalized, certificate, expiresAtMs }: Order): string {
    if (isFinalized) return certificate === undefined ? 'processing' : 'valid';
    if (Math.min(expiresAtMs, authorization.expiresAtMs) <= this.#nowMs) return 'invalid';
    return authorization.status === 'valid' ? 'ready' : authorization.status;
  }

  #newOrder(account: string, name: string, replaces: string | undefined): AuthorityAnswer {
    const replaced = this.certificates.find(({ id }) => id === replaces);
    if (replaces !== undefined && replaced === undefined) return problem(404, 'malformed');
    if (replaced?.replacement !== undefined && this.#statusOf(replaced.replacement) !== 'invalid') {
      this.counts.alreadyReplaced++;
      return problem(409, 'alreadyReplaced');
    }
    if (replaced !== undefined && replaced.account !== account) return problem(403, 'unauthorized');
    const window = replaced && this.#windowOf(replaced);
    if (window === undefined || this.#nowMs < window.startMs || this.#nowMs > window.endMs) {
      const isRenewal = this.certificates.some((each) => each.name === name);
      const ordersMs = isRenewal ? 0 : this.#waitMs('newOrders', '');
      const waitMs = Math.max(ordersMs, this.#waitMs('failedChecks', name), this.#waitMs('duplicates', name));
      if (waitMs > 0 && this.#options.hasLimits) {
        this.counts.limited++;
        return problem(429, 'rateLimited', waitMs);
      }
      if (!isRenewal) this.#spend('newOrders', '');
    }
    const isOwn = (each: Authorization) => each.account === account && each.name === name;
    const open = this.#orders.findLast(
      (each) => isOwn(each.authorization) && ['pending', 'ready'].includes(this.#statusOf(each)),
    );
    if (open !== undefined) return this.#showOrder(201, open);
    const expiresAtMs = this.#nowMs + ORDER_LIFE_MS;
    const authorization = this.#authorizations.findLast(
      (each) => isOwn(each) && each.status === 'valid' && each.expiresAtMs > this.#nowMs + HOUR_MS,
    ) ?? { id: this.#authorizations.length, account, name, status: 'pending', expiresAtMs };
    this.#authorizations[authorization.id] = authorization;
    const order = { id: this.#orders.length, authorization, expiresAtMs };
    this.#orders.push(order);
    this.counts.orders++;
    if (replaced !== undefined) replaced.replacement = order;
    return this.#showOrder(201, order);
  }

  #check(authorization: Authorization, type: string): void {
    const { clock, validate, allowsRechecks } = this.#options;
    const { id, name, account } = authorization;
    clock.schedule(WORK_MS, () => {
      if (authorization.status !== 'pending') return;
      const detail = validate(name, type, `t${id}`, `t${id}.${this.accounts.get(account)}`);
      if (detail === undefined) {
        Object.assign(authorization, { status: 'valid', expiresAtMs: this.#nowMs + AUTHORIZATION_REUSE_MS });
        return;
      }
      Object.assign(authorization, {
        status: allowsRechecks ? 'pending' : 'invalid',
        failed: { type, detail },
      });
      this.counts.failedChecks++;
      if (!allowsRechecks) this.#spend('failedChecks', name);
    });
  }

  #finalize(order: Order, request: string): AuthorityAnswer {
    if (this.#statusOf(order) !== 'ready') return problem(403, 'orderNotReady');
    const { clock, lifeMs } = this.#options;
    const { name, account } = order.authorization;
    order.isFinalized = true;
    clock.schedule(WORK_MS, () => {
      const issuedAtMs = this.#nowMs;
      const made = quickCertificate(
        Buffer.from(request, 'base64url'),
        name,
        order.id,
        issuedAtMs,
        issuedAtMs + lifeMs,
      );
      order.certificate = { ...made, name, account, issuedAtMs };
      this.certificates.push(order.certificate);
      this.#spend('duplicates', name);
    });
    return this.#showOrder(200, order);
  }

  #windowOf({ issuedAtMs, isRevoked }: Certificate) {
    if (isRevoked) return { startMs: this.#nowMs - HOUR_MS, endMs: this.#nowMs - HOUR_MS / 2 };
    const { lifeMs } = this.#options;
    const middleMs = issuedAtMs + lifeMs * (lifeMs < 10 * DAY_MS ? 1 / 2 : 2 / 3) + this.windowOffsetMs;
    return { startMs: middleMs - lifeMs / 100, endMs: middleMs + lifeMs / 100 };
  }

  #renewalInfo(id: string): AuthorityAnswer {
    this.counts.renewalInfo++;
    const certificate = this.certificates.findLast((each) => each.id === id);
    if (certificate === undefined) return problem(404, 'malformed');
    const { startMs, endMs } = this.#windowOf(certificate);
    const suggestedWindow = { start: new Date(startMs), end: new Date(endMs) };
    return answer(200, { suggestedWindow }, { 'retry-after': String(6 * 3_600) });
  }

  #showOrder(code: number, order: Order): AuthorityAnswer {
    const { id, authorization, certificate } = order;
    const status = this.#statusOf(order);
    const body = {
      status,
      identifiers: [{ type: 'dns', value: authorization.name }],
      authorizations: [`${this.#origin}/authorization/${authorization.id}`],
      finalize: `${this.#origin}/finalize/${id}`,
      ...(certificate && { certificate: `${this.#origin}/certificate/${id}` }),
    };
    const location = `${this.#origin}/order/${id}`;
    return answer(code, body, { location, ...(status === 'processing' && { 'retry-after': '3' }) });
  }

  #showAuthorization(authorization: Authorization) {
    const { name: value, status } = authorization;
    const challenges = ['http-01', 'dns-01'].map((type) => this.#showChallenge(authorization, type));
    return { identifier: { type: 'dns', value }, status, challenges };
  }

  #showChallenge({ id, status, failed }: Authorization, type: string) {
    const error = status !== 'valid' && failed?.type === type ? { detail: failed.detail } : undefined;
    return { type, status, error, token: `t${id}`, url: `${this.#origin}/challenge/${id}/${type}` };
  }
}
