import { requireQuickHashes } from './access.ts';
// Turns a middleware of Traefik into the steps of a route.

import type {
  CorsStep,
  ErrorPageStep,
  IngressHeader,
  Labels,
  LoginStep,
  WebStep,
} from '../domain/objects.ts';
import { invalidArgument, SkepError } from '../errors.ts';
import { quote } from '../text/requirements.ts';
import { parseBoolean, parseDurationMs } from '../text/units.ts';
import { parseClients, parseUser } from './access.ts';
import { isHttpToken } from './domain.ts';
import { listOf, middlewaresOf, type Options } from './traefik-labels.ts';
import { encodedPath, requirePattern } from './traefik-rule.ts';

/** What a middleware needs from the rest of the swarm. The functions throw INVALID_ARGUMENT. */
export interface MiddlewareContext {
  /** Returns the steps of another middleware, for chains. */
  readonly stepsOf: (reference: string) => readonly WebStep[];
  readonly loginAt: (address: string) => Pick<LoginStep, 'serviceId' | 'target' | 'host' | 'path' | 'sleeps'>;
  readonly hasTrustedProxies: boolean;
  /** Returns a service of Traefik; undefined if no labels define it. */
  readonly serviceAt: (reference: string) => Pick<ErrorPageStep, 'serviceId' | 'target'> | undefined;
  /** Called for each label without effect, and with an empty label for other differences to Traefik. */
  readonly ignore: (label: string, reason?: string) => void;
}

/** The options of one kind of middleware. It records which ones were read. */
class OptionReader {
  readonly #options: Options;
  readonly #kind: string;
  readonly #read = new Set<string>();

  constructor(options: Options, kind: string) {
    this.#options = options;
    this.#kind = kind;
  }

  text(option: string): string | undefined {
    this.#read.add(`${this.#kind}.${option}`);
    return this.#options.get(`${this.#kind}.${option}`)?.value || undefined;
  }

  isOn(option: string): boolean {
    return parseBoolean(this.text(option) ?? '') === true;
  }

  number(option: string): number {
    const number = Number(this.text(option) ?? '0');
    if (number >= 0 && Number.isFinite(number)) return number;
    throw invalidArgument(`${this.#kind}.${option} is not a number`);
  }

  list(option: string): readonly string[] {
    this.#read.add(`${this.#kind}.${option}`);
    return listOf(this.#options, `${this.#kind}.${option}`);
  }

  /** Returns the options below one, by their names in the original spelling. */
  below(option: string): readonly IngressHeader[] {
    const prefix = `${this.#kind}.${option}.`;
    return [...this.#options].flatMap(([key, { label, value }]) => {
      if (!key.startsWith(prefix)) return [];
      this.#read.add(key);
      return [{ name: label.slice(prefix.length - key.length), value }];
    });
  }

  /** Marks options as read that need nothing in Skep. */
  skip(...options: readonly string[]): void {
    for (const option of options) {
      this.text(option);
      this.below(option);
    }
  }

  /** Returns the value of the label without an option, as in `compress=true`. */
  get own(): string | undefined {
    this.#read.add(this.#kind);
    return this.#options.get(this.#kind)?.value;
  }

  get unread(): readonly string[] {
    return [...this.#options].flatMap(([key, { label }]) =>
      kindOf(key) === this.#kind && !this.#read.has(key.replace(/\[\d+\]$/, '')) ? [label] : [],
    );
  }
}

function kindOf(option: string): string {
  return option.split('.', 1)[0] ?? '';
}

type Middleware = (options: OptionReader, context: MiddlewareContext) => readonly WebStep[];

/** Stack files double the dollar sign, and people copy that to the command line. */
export function withSingleDollars(text: string): string {
  return text.replaceAll('$$', '$');
}

/** HAProxy knows `\1` to `\9`. */
const MAX_GROUPS = 9;

function patternOf(options: OptionReader): { readonly pattern: string; readonly replacement: string } {
  const pattern = requirePattern(withSingleDollars(options.text('regex') ?? ''));
  const replacement = withSingleDollars(options.text('replacement') ?? '');
  if (new Set([...replacement.matchAll(/\$\{?(\w+)/g)].map(([, group]) => group)).size > MAX_GROUPS)
    throw invalidArgument(`a replacement can use at most ${MAX_GROUPS} groups`);
  return { pattern, replacement };
}

function requireHeaderName(name: string): string {
  if (isHttpToken(name)) return name;
  throw invalidArgument(`${quote(name)} is not the name of a header`);
}

const allowList: Middleware = (options, { hasTrustedProxies }) => {
  const blocks = options.list('sourcerange').map(parseClients);
  // An unset variable makes an empty list. Traefik then serves nobody.
  if (blocks.length === 0) throw invalidArgument('the allow list has no addresses');
  const isBehindProxy =
    options.number('ipstrategy.depth') + options.list('ipstrategy.excludedips').length > 0;
  if (isBehindProxy && !hasTrustedProxies)
    throw invalidArgument(
      'the allow list is for clients behind a proxy (ipstrategy), but the swarm has no trusted proxies',
    );
  return [{ allow: { blocks } }];
};

const basicAuth: Middleware = (options) => {
  const users = options.list('users').map((user) => parseUser(withSingleDollars(user)));
  if (users.length === 0)
    throw invalidArgument(
      options.text('usersfile') === undefined
        ? 'basicauth has no users'
        : 'Skep cannot read basicauth.usersfile; put its lines into basicauth.users',
    );
  requireQuickHashes(users);
  const userHeader = options.text('headerfield');
  const password = {
    users,
    realm: options.text('realm') ?? 'traefik',
    ...(options.isOn('removeheader') ? { removesHeader: true } : {}),
    ...(userHeader === undefined ? {} : { userHeader: requireHeaderName(userHeader) }),
  };
  return [{ password }];
};

const forwardAuth: Middleware = (options, { loginAt }) => {
  // The nodes set the forwarded headers themselves, and limit the answer.
  options.skip('trustforwardheader', 'tls.insecureskipverify', 'maxresponsebodysize');
  if (options.isOn('forwardbody') || options.isOn('preserverequestmethod'))
    throw invalidArgument('forwardauth only sends GET requests without a body');
  const pattern = options.text('authresponseheadersregex');
  const login = {
    ...loginAt(options.text('address') ?? ''),
    requestHeaders: options.list('authrequestheaders').map(requireHeaderName),
    responseHeaders: options.list('authresponseheaders').map(requireHeaderName),
    ...(pattern === undefined ? {} : { responseHeaderPattern: requirePattern(pattern) }),
    cookies: options.list('addauthcookiestoresponse'),
  };
  return [{ login }];
};

function statusRange(text: string): { readonly first: number; readonly last: number } | undefined {
  const [, first, last = first] = /^([2-5]\d\d)(?:-([2-5]\d\d))?$/.exec(text) ?? [];
  return Number(first) <= Number(last) ? { first: Number(first), last: Number(last) } : undefined;
}

const MAX_STATUS_RANGES = 20;

/** Pages protect nothing, so the router is served without those that Skep cannot show. */
const errorPages: Middleware = (options, { serviceAt, ignore }) => {
  const [reference, path] = [options.text('service') ?? '', options.text('query') ?? '/'];
  const ranges = options.list('status').map(statusRange);
  const rewrites = options.below('statusrewrites').map(({ name, value }) => {
    const range = statusRange(name);
    return range && /^[2-5]\d\d$/.test(value) ? { ...range, replacement: Number(value) } : undefined;
  });
  const all = [...ranges, ...rewrites];
  const service = serviceAt(reference);
  if (service === undefined || all.includes(undefined) || all.length > MAX_STATUS_RANGES) {
    const cause = service ? 'their statuses are invalid or too many' : 'no labels define that service';
    ignore('', `the error pages of ${quote(reference)} are not shown: ${cause}`);
    return [];
  }
  const caught = ranges.flatMap((range) => range ?? []);
  const rewritten = rewrites
    .flatMap((rewrite) => rewrite ?? [])
    .flatMap(({ first, last, replacement }) =>
      caught.map((range) => ({
        first: Math.max(first, range.first),
        last: Math.min(last, range.last),
        replacement,
      })),
    )
    .filter(({ first, last }) => first <= last);
  ignore(
    '',
    `the error pages of ${quote(reference)} only replace answers of tasks and logins, and only if they are smaller than 23 kB`,
  );
  return [{ errorPage: { ...service, statuses: [...rewritten, ...caught], path } }];
};

const rateLimit: Middleware = (options) => {
  const average = options.number('average');
  const burst = Math.round(options.number('burst'));
  const period = options.text('period') ?? '1s';
  const periodMs = /^\d+$/.test(period) ? Number(period) * 1_000 : parseDurationMs(period);
  if (!periodMs) throw invalidArgument('ratelimit.period is not a duration');
  options.skip('sourcecriterion.ipstrategy');
  if (average === 0) return [];
  return [
    { rate: { perSecond: (average * 1_000) / periodMs, ...(burst > 0 ? { burst } : {}), counter: '' } },
  ];
};

/** The options of the `headers` middleware that set a well-known header, with the value if it is fixed. */
const SECURITY_HEADERS: Readonly<Record<string, readonly [name: string, value?: string]>> = {
  framedeny: ['X-Frame-Options', 'DENY'],
  customframeoptionsvalue: ['X-Frame-Options'],
  contenttypenosniff: ['X-Content-Type-Options', 'nosniff'],
  browserxssfilter: ['X-XSS-Protection', '1; mode=block'],
  custombrowserxssvalue: ['X-XSS-Protection'],
  contentsecuritypolicy: ['Content-Security-Policy'],
  contentsecuritypolicyreportonly: ['Content-Security-Policy-Report-Only'],
  referrerpolicy: ['Referrer-Policy'],
  permissionspolicy: ['Permissions-Policy'],
  featurepolicy: ['Feature-Policy'],
};

function securityHeaders(options: OptionReader): readonly IngressHeader[] {
  return Object.entries(SECURITY_HEADERS).flatMap(([option, [name, fixed]]) => {
    const text = options.text(option);
    if (text === undefined || (fixed !== undefined && parseBoolean(text) !== true)) return [];
    return [{ name, value: fixed ?? text }];
  });
}

function transportSecurity(options: OptionReader): readonly WebStep[] {
  const seconds = options.number('stsseconds');
  const words = [
    `max-age=${seconds}`,
    ...(options.isOn('stsincludesubdomains') ? ['includeSubDomains'] : []),
    ...(options.isOn('stspreload') ? ['preload'] : []),
  ];
  const headers = [{ name: 'Strict-Transport-Security', value: words.join('; ') }];
  const needsHttps = !options.isOn('forcestsheader');
  return seconds === 0 ? [] : [{ responseHeaders: { headers, needsHttps } }];
}

function corsOf(options: OptionReader): CorsStep | undefined {
  const cors = {
    origins: options.list('accesscontrolalloworiginlist'),
    originPatterns: options.list('accesscontrolalloworiginlistregex').map(requirePattern),
    methods: options.list('accesscontrolallowmethods'),
    headers: options.list('accesscontrolallowheaders'),
    exposedHeaders: options.list('accesscontrolexposeheaders'),
    allowsCredentials: options.isOn('accesscontrolallowcredentials'),
    maxAgeSeconds: Math.min(2 ** 31, Math.round(options.number('accesscontrolmaxage'))),
    addsVary: options.isOn('addvaryheader'),
  };
  const isSet = Object.values(cors).some((value) => (Array.isArray(value) ? value.length > 0 : value));
  return isSet ? cors : undefined;
}

/** HAProxy sets these headers for each connection. It passes on the upgrade to a WebSocket without them. */
const CONNECTION_HEADERS = /^(?:connection|content-length|keep-alive|te|trailer|transfer-encoding|upgrade)$/i;

/** Keeps the last header of each name. */
function usableHeaders(headers: readonly IngressHeader[]): readonly IngressHeader[] {
  const usable = headers.filter(({ name }) => !CONNECTION_HEADERS.test(requireHeaderName(name)));
  return [...new Map(usable.map((header) => [header.name.toLowerCase(), header])).values()];
}

const headers: Middleware = (options) => {
  options.skip('sslproxyheaders', 'hostsproxyheaders');
  const request = usableHeaders(options.below('customrequestheaders'));
  const response = usableHeaders([...securityHeaders(options), ...options.below('customresponseheaders')]);
  const cors = corsOf(options);
  const status = options.isOn('ssltemporaryredirect') ? 302 : 301;
  return [
    ...(options.isOn('sslredirect') || status === 302
      ? [{ https: { status, needsCertificate: false } }]
      : []),
    ...(cors === undefined ? [] : [{ cors }]),
    ...(request.length === 0 ? [] : [{ requestHeaders: { headers: request } }]),
    ...(response.length === 0 ? [] : [{ responseHeaders: { headers: response } }]),
    ...transportSecurity(options),
  ];
};

const redirectScheme: Middleware = (options) => {
  if (options.text('scheme')?.toLowerCase() !== 'https')
    throw invalidArgument('only redirects to https are supported');
  const port = options.number('port');
  if (port > 65_535 || !Number.isInteger(port)) throw invalidArgument('redirectscheme.port is not a port');
  const status = options.isOn('permanent') ? 301 : 302;
  return [{ https: { status, needsCertificate: false, ...(port === 0 || port === 443 ? {} : { port }) } }];
};

const MIDDLEWARES: Readonly<Record<string, Middleware>> = {
  basicauth: basicAuth,
  forwardauth: forwardAuth,
  ipallowlist: allowList,
  ipwhitelist: allowList,
  ratelimit: rateLimit,
  headers,
  errors: errorPages,
  redirectscheme: redirectScheme,
  redirectregex: (options) => [
    { redirect: { ...patternOf(options), status: options.isOn('permanent') ? 301 : 302 } },
  ],
  stripprefix: (options) => {
    options.skip('forceslash');
    return [{ strip: { prefixes: options.list('prefixes').map(encodedPath), patterns: [] } }];
  },
  stripprefixregex: (options) => [
    { strip: { prefixes: [], patterns: options.list('regex').map(requirePattern) } },
  ],
  addprefix: (options) => {
    const prefix = options.text('prefix');
    if (prefix === undefined) throw invalidArgument('addprefix has no prefix');
    return [{ addPrefix: encodedPath(prefix) }];
  },
  replacepath: (options) => [{ rewrite: { replacement: encodedPath(options.text('path') ?? '') } }],
  replacepathregex: (options) => [{ rewrite: patternOf(options) }],
  compress: (options) => (parseBoolean(options.own ?? '') === false ? [] : [{ compress: true }]),
  buffering: (options) => {
    options.skip('memrequestbodybytes', 'memresponsebodybytes');
    const maxBodyBytes = options.number('maxrequestbodybytes');
    return maxBodyBytes === 0 ? [] : [{ maxBodyBytes }];
  },
  chain: (options, { stepsOf }) => options.list('middlewares').flatMap(stepsOf),
};

/** Middlewares that can be ignored: without them, each request still reaches the right tasks. */
const IGNORED: readonly string[] =
  'circuitbreaker contenttype grpcweb inflightreq passtlsclientcert retry'.split(' ');

/** Throws INVALID_ARGUMENT for a middleware that is not supported, and cannot be ignored safely. */
export function readMiddleware(options: Options, context: MiddlewareContext): readonly WebStep[] {
  return [...new Set([...options.keys()].map(kindOf))].flatMap((kind) => {
    const middleware = Object.hasOwn(MIDDLEWARES, kind) ? MIDDLEWARES[kind] : undefined;
    if (middleware === undefined && !IGNORED.includes(kind))
      throw invalidArgument(`${kind} is not supported`);
    const reader = new OptionReader(options, kind);
    const steps = middleware?.(reader, context) ?? [];
    for (const label of reader.unread) context.ignore(label);
    return steps;
  });
}

/** A context in which all references are valid. */
export const ANY_SWARM: MiddlewareContext = {
  stepsOf: () => [],
  loginAt: () => ({ serviceId: '', target: { port: 80, protocol: 'http' }, host: '', path: '/' }),
  serviceAt: () => undefined,
  hasTrustedProxies: true,
  ignore: () => undefined,
};

/** Returns the middlewares of the swarm with which no route can be served. */
export function middlewareProblems(middlewares: Labels): readonly { name: string; reason: string }[] {
  return [...middlewaresOf(middlewares)].flatMap(([name, options]) => {
    try {
      readMiddleware(options, ANY_SWARM);
      return [];
    } catch (thrown) {
      if (!(thrown instanceof SkepError)) throw thrown;
      return [{ name, reason: thrown.message }];
    }
  });
}
