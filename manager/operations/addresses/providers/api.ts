import { Agent, EnvHttpProxyAgent, request as send } from 'undici';
import { failedPrecondition, invalidArgument } from '../../../../lib/errors.ts';
import { asList, type JsonRecord, parseRecord } from '../../../../lib/text/json-fields.ts';
import { proxyOptionsFor } from '../../../../registry/proxy.ts';
import type { ProviderAnswer, ProviderRequest } from '../run-provider.ts';

const CALL_TIMEOUT_MS = 15_000;
const MAX_PAGES = 100;
const DEFAULT_WAIT_S = 60;

export type ProviderState = Omit<Extract<ProviderAnswer, { kind: 'state' }>, 'kind'>;

interface Refusal {
  readonly code?: unknown;
  readonly message?: unknown;
}

/** What differs between the providers' APIs. `Envelope` has the fields that all their responses share. */
export interface ApiDescription<Envelope> {
  readonly name: string;
  readonly endpoint: string;
  /** The options besides `endpoint`. */
  readonly options: readonly string[];
  readonly tokenRights: string;
  readonly pageSize: number;
  hasNextPage(body: Envelope, page: number): boolean;
  refusalOf(body: Envelope): Refusal | undefined;
  /** The wait after a 429 without Retry-After. Absent headers are NaN. */
  waitS(limit: { readonly resetInS: number; readonly calls: number; readonly remaining: number }): number;
}

export interface Api {
  /** Returns the field `key` of the response. */
  call<Result>(method: Method, path: string, key: string, body?: JsonRecord): Promise<Result>;
  /** Joins the lists `key` of all pages. */
  list<Item>(path: string, key: string, filter?: Readonly<Record<string, string>>): Promise<readonly Item[]>;
}

type Method = 'GET' | 'POST' | 'DELETE';

export class ApiError extends Error {
  readonly status: number;
  readonly providerCode: string;
  readonly retryAfterMs: number | undefined;

  constructor(message: string, status: number, providerCode: string, retryAfterMs: number | undefined) {
    super(message);
    this.status = status;
    this.providerCode = providerCode;
    this.retryAfterMs = retryAfterMs;
  }
}

function waitMsOf(api: ApiDescription<unknown>, headers: JsonRecord): number {
  // The provider's clock counts, because that of this server may be wrong.
  const nowS = (Date.parse(String(headers.date)) || Date.now()) / 1_000;
  const fromLimit = api.waitS({
    resetInS: Number(headers['ratelimit-reset']) - nowS,
    calls: Number(headers['ratelimit-limit']),
    remaining: Number(headers['ratelimit-remaining']),
  });
  const waitS = [Number(headers['retry-after']), fromLimit].find(Number.isFinite) ?? DEFAULT_WAIT_S;
  return Math.max(1, Math.ceil(waitS)) * 1_000;
}

function readSettings(api: ApiDescription<unknown>, { provider, options, credential }: ProviderRequest) {
  const known = ['endpoint', ...api.options];
  const unknown = Object.keys(options).find((name) => !known.includes(name));
  if (unknown !== undefined) {
    throw invalidArgument(`${provider} has no option "${unknown}"`, { help: `it has ${known.join(', ')}` });
  }
  const endpoint = (options.endpoint ?? api.endpoint).replace(/\/+$/, '');
  if (!/^https?:\/\//.test(endpoint) || !URL.canParse(endpoint)) {
    throw invalidArgument(`the option endpoint must be a URL such as ${api.endpoint}`);
  }
  const token = credential.trim();
  if (!/^[!-~]+$/.test(token)) {
    throw invalidArgument(`the credential for ${provider} must be one API token, with ${api.tokenRights}`);
  }
  return { endpoint, token };
}

export function openApi<Envelope>(api: ApiDescription<Envelope>, request: ProviderRequest): Api {
  const { endpoint, token } = readSettings(api, request);
  const proxy = proxyOptionsFor(new URL(endpoint), process.env);
  const dispatcher = proxy === undefined ? new Agent() : new EnvHttpProxyAgent(proxy);

  async function exchange(
    method: Method,
    path: string,
    key: string,
    content?: JsonRecord,
  ): Promise<JsonRecord> {
    const what = `${method} ${path.split('?')[0]}`;
    const { status, headers, text } = await send(endpoint + path, {
      method,
      dispatcher,
      headers: { authorization: `Bearer ${token}`, 'content-type': 'application/json', 'user-agent': 'skep' },
      body: content === undefined ? null : JSON.stringify(content),
      signal: AbortSignal.timeout(CALL_TIMEOUT_MS),
    })
      .then(async (answer) => ({
        status: answer.statusCode,
        headers: answer.headers,
        text: await answer.body.text(),
      }))
      .catch((cause: unknown) => {
        throw failedPrecondition(`${api.name} did not answer ${what}`, { cause });
      });
    const body = parseRecord(text) ?? {};
    if (status < 300 && body[key]) return body;
    const refusal = api.refusalOf(body as Envelope);
    const help = status === 401 || status === 403 ? `; use a token with ${api.tokenRights}` : '';
    throw new ApiError(
      `${api.name} answered ${what} with ${status}: ${refusal?.message ?? 'unexpected content'}${help}`,
      status,
      String(refusal?.code ?? ''),
      status === 429 ? waitMsOf(api, headers) : undefined,
    );
  }

  return {
    async call<Result>(method: Method, path: string, key: string, body?: JsonRecord) {
      return (await exchange(method, path, key, body))[key] as Result;
    },
    async list<Item>(path: string, key: string, filter = {}) {
      const items: unknown[] = [];
      for (let page = 1; page <= MAX_PAGES; page++) {
        const query = new URLSearchParams({ ...filter, page: String(page), per_page: String(api.pageSize) });
        const body = await exchange('GET', `${path}?${query}`, key);
        items.push(...asList(body[key], `"${key}" from ${api.name}`));
        if (!api.hasNextPage(body as Envelope, page)) return items as Item[];
      }
      throw failedPrecondition(`${api.name} lists more than ${MAX_PAGES} pages for ${path}`);
    },
  };
}
