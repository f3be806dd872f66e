import { RE2JS, RE2JSException } from 're2js';
import type { IngressHeader, IngressUser } from '../domain/objects.ts';
import { invalidArgument } from '../errors.ts';
import { parseBoolean, parseDurationMs } from '../text/units.ts';
import { parseClients, parseUser } from './access.ts';
import { parseHost, parsePath } from './domain.ts';

/** The labels of one router, service or middleware, by the lowercase end of their key: `basicauth.users`. */
export type Options = ReadonlyMap<string, { readonly label: string; readonly value: string }>;

/** What the middlewares of a router do with its requests. */
export interface Effects {
  readonly users?: readonly IngressUser[];
  readonly allowed?: readonly string[];
  readonly rateLimit?: number;
  readonly headers?: readonly IngressHeader[];
  /** Paths that are stripped from the requests. */
  readonly strip?: readonly string[];
  readonly redirectsToHttps?: boolean;
  /** Returns the host to which requests for `host` are redirected; undefined if they are not redirected. */
  readonly redirect?: (host: string) => string | undefined;
}

interface Middleware {
  readonly options: readonly string[];
  readonly read: (value: (option: string) => string | undefined) => Effects;
}

function listOf(text: string | undefined): readonly string[] {
  return (text ?? '').split(',').flatMap((item) => (item.trim() === '' ? [] : [item.trim()]));
}

const allowList: Middleware = {
  options: ['sourcerange'],
  read: (value) => {
    const allowed = listOf(value('sourcerange')).map(parseClients);
    // An unset variable makes an empty list. Traefik then serves nobody.
    if (allowed.length === 0) throw invalidArgument('the allow list has no addresses');
    return { allowed };
  },
};

/** Converts a `redirectregex` to a function on hosts. Throws INVALID_ARGUMENT if it changes more than the host. */
function hostRedirect(regex: string, replacement: string): (host: string) => string | undefined {
  let pattern: RE2JS;
  try {
    pattern = RE2JS.compile(regex.replaceAll('$$', '$'));
  } catch (thrown) {
    if (thrown instanceof RE2JSException) throw invalidArgument('redirectregex has an invalid pattern');
    throw thrown;
  }
  const text = replacement.replaceAll('$$', '$').replaceAll(/\$\{(\d+)\}/g, '$$$1');
  return (host) => {
    const target = (scheme: string): string | undefined => {
      const matcher = pattern.matcher(`${scheme}://${host}/path`);
      return matcher.find() ? matcher.replaceFirst(text) : undefined;
    };
    const url = target('https') ?? target('http');
    if (url === undefined) return undefined;
    const [, next = ''] = /^https?:\/\/([^/]+)\/path$/.exec(url) ?? [];
    if (next === '') throw invalidArgument('only redirects to another host with the same path are supported');
    return parseHost(next) === host ? undefined : parseHost(next);
  };
}

/** The options of the `headers` middleware that set a well-known header, with the value if it is fixed. */
const SECURITY_HEADERS: Readonly<Record<string, readonly [name: string, value?: string]>> = {
  framedeny: ['X-Frame-Options', 'DENY'],
  customframeoptionsvalue: ['X-Frame-Options'],
  contenttypenosniff: ['X-Content-Type-Options', 'nosniff'],
  browserxssfilter: ['X-XSS-Protection', '1; mode=block'],
  contentsecuritypolicy: ['Content-Security-Policy'],
  referrerpolicy: ['Referrer-Policy'],
  permissionspolicy: ['Permissions-Policy'],
};

function securityHeaders(value: (option: string) => string | undefined): readonly IngressHeader[] {
  const headers = Object.entries(SECURITY_HEADERS).flatMap(([option, [name, fixed]]) => {
    const text = value(option);
    if (text === undefined || (fixed !== undefined && parseBoolean(text) !== true)) return [];
    return [{ name, value: fixed ?? text }];
  });
  const seconds = value('stsseconds');
  if (seconds === undefined || seconds === '0') return headers;
  const isOn = (option: string) => parseBoolean(value(option) ?? '') === true;
  const words = [
    `max-age=${seconds}`,
    ...(isOn('stsincludesubdomains') ? ['includeSubDomains'] : []),
    ...(isOn('stspreload') ? ['preload'] : []),
  ];
  return [...headers, { name: 'Strict-Transport-Security', value: words.join('; ') }];
}

const MIDDLEWARES: Readonly<Record<string, Middleware>> = {
  redirectscheme: {
    options: ['scheme', 'permanent', 'port'],
    read: (value) => {
      if (value('scheme')?.toLowerCase() === 'https') return { redirectsToHttps: true };
      throw invalidArgument('only redirects to https are supported');
    },
  },
  redirectregex: {
    options: ['regex', 'replacement', 'permanent'],
    read: (value) => ({ redirect: hostRedirect(value('regex') ?? '', value('replacement') ?? '') }),
  },
  stripprefix: {
    options: ['prefixes', 'forceslash'],
    read: (value) => ({ strip: listOf(value('prefixes')).map(parsePath) }),
  },
  basicauth: {
    options: ['users', 'realm', 'removeheader'],
    read: (value) => {
      const users = listOf(value('users')).map((user) => parseUser(user.replaceAll('$$', '$')));
      if (users.length === 0) throw invalidArgument('basicauth has no users');
      return { users };
    },
  },
  ipallowlist: allowList,
  ipwhitelist: allowList,
  ratelimit: {
    options: ['average', 'period'],
    read: (value) => {
      const average = Number(value('average') ?? '0');
      const period = value('period') ?? '1s';
      const periodMs = /^\d+$/.test(period) ? Number(period) * 1_000 : parseDurationMs(period);
      if (!(average >= 0) || !periodMs) throw invalidArgument('ratelimit has an invalid number');
      return average === 0 ? {} : { rateLimit: (average * 1_000) / periodMs };
    },
  },
  headers: {
    options: [...Object.keys(SECURITY_HEADERS), 'stsseconds', 'stsincludesubdomains', 'stspreload'],
    read: (value) => ({ headers: securityHeaders(value) }),
  },
};

/** Middlewares that can be ignored: without them, each request still reaches the right tasks. */
const IGNORED: readonly string[] =
  'buffering circuitbreaker compress contenttype errors grpcweb inflightreq passtlsclientcert retry'.split(
    ' ',
  );

const RESPONSE_HEADER = /^headers\.customresponseheaders\.(.+)$/i;
/** HAProxy sets this header for every request. */
const AUTOMATIC_HEADER = /^headers\.customrequestheaders\.x-forwarded-proto$/;

/** Returns the headers that are set by name, in their original spelling. */
function customHeaders(options: Options): readonly IngressHeader[] {
  return [...options.values()].flatMap(({ label, value }) => {
    const [, name] = RESPONSE_HEADER.exec(label.split('.').slice(4).join('.')) ?? [];
    return name === undefined || value === '' ? [] : [{ name, value }];
  });
}

/**
 * Returns the effects of a middleware, and calls `ignore` for labels without effect. Throws INVALID_ARGUMENT for an
 * unsupported middleware that cannot be ignored safely.
 */
export function readMiddleware(options: Options, ignore: (label: string) => void): Effects {
  const kinds = new Set([...options.keys()].map((key) => key.split('.', 1)[0] ?? ''));
  const effects: Effects[] = [];
  for (const kind of kinds) {
    const middleware = Object.hasOwn(MIDDLEWARES, kind) ? MIDDLEWARES[kind] : undefined;
    if (middleware === undefined && !IGNORED.includes(kind))
      throw invalidArgument(`${kind} is not supported`);
    for (const [key, { label, value }] of options) {
      if (key !== kind && !key.startsWith(`${kind}.`)) continue;
      const option = key.slice(kind.length + 1);
      const isHeader = RESPONSE_HEADER.test(key) && value !== '';
      if (!isHeader && !AUTOMATIC_HEADER.test(key) && middleware?.options.includes(option) !== true)
        ignore(label);
    }
    if (middleware !== undefined)
      effects.push(middleware.read((option) => options.get(`${kind}.${option}`)?.value));
  }
  const headers = [...effects.flatMap((effect) => effect.headers ?? []), ...customHeaders(options)];
  return { ...Object.assign({}, ...effects), ...(headers.length === 0 ? {} : { headers }) };
}
