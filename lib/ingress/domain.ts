import type { IngressRoute } from '../domain/objects.ts';
import type { SkepError } from '../errors.ts';
import { parseAddress6 } from '../network/ip-address.ts';
import { isHostname } from '../text/names.ts';
import { invalid, quote } from '../text/requirements.ts';

/** The port of the tasks when a domain specifies no port. */
export const DEFAULT_PORT = 80;
const MAX_PATH_LENGTH = 1_000;

function invalidDomain(text: string, reason: string, help = ''): SkepError {
  return invalid(`domain ${quote(text)}`, reason, help);
}

/**
 * Parses a host name as people type it, with `*.` in front for all names one level below. Returns it as browsers send
 * it: lowercase, international names in ASCII, no dot at the end. Throws INVALID_ARGUMENT.
 */
export function parseHost(text: string): string {
  const trimmed = text.trim();
  const [, wildcard = '', name = ''] = /^(\*\.)?(.*)$/s.exec(trimmed) ?? [];
  if (name === '') throw invalidDomain(text, 'the host name is missing', 'for example shop.example.com');
  if (name.includes('*'))
    throw invalidDomain(text, '"*" can only be the first part of a name', 'for example *.example.com');
  const help = 'use letters, digits, "-" and dots, for example shop.example.com';
  // Text pasted from a word processor may contain typographic dashes and quotation marks.
  const [, lookalike] = /([\p{Pd}\p{Pi}\p{Pf}])/u.exec(name.replaceAll('-', '')) ?? [];
  if (lookalike !== undefined)
    throw invalidDomain(
      text,
      `the name contains ${lookalike}, which only looks like "-" or a quotation mark`,
      help,
    );
  // These characters would end the host name in a URL, or be dropped.
  if (/[\s/?#@:%\\[\]]/.test(name)) throw invalidDomain(text, `${quote(name)} is not a host name`, help);
  const url = `http://${name}`;
  const host = URL.canParse(url) ? new URL(url).hostname.replace(/\.$/, '') : '';
  if (/^\d+(?:\.\d+){3}$/.test(host))
    throw invalidDomain(text, 'an IP address is not a domain', PUBLISH_PORT_HELP);
  if (!isHostname(host)) throw invalidDomain(text, `${quote(name)} is not a host name`, help);
  return `${wildcard}${host}`;
}

const PUBLISH_PORT_HELP = 'publish a port to serve requests for an address';

/** Parses a path prefix. Returns an empty string for a prefix that matches all paths. Throws INVALID_ARGUMENT. */
export function parsePath(text: string): string {
  const trimmed = text.trim().replace(/\/\*$/, '/');
  if (trimmed === '' || trimmed === '/') return '';
  if (/[?#]/.test(trimmed)) throw invalidDomain(text, 'a path ends before "?" and "#"');
  if (/[*,:\s\\]/.test(trimmed))
    throw invalidDomain(
      text,
      'a path cannot contain spaces, "*", ",", ":" or "\\"',
      '/api matches everything below it too',
    );
  const path = new URL(`http://host${trimmed.startsWith('/') ? '' : '/'}${trimmed}`).pathname.replace(
    /\/+$/,
    '',
  );
  if (path.length > MAX_PATH_LENGTH)
    throw invalidDomain(text, `the path is longer than ${MAX_PATH_LENGTH} characters`);
  return path;
}

function parsePort(text: string, port: string): number {
  const number = /^\d{1,5}$/.test(port.trim()) ? Number(port) : 0;
  if (number >= 1 && number <= 65_535) return number;
  throw invalidDomain(
    text,
    `${quote(port)} is not a port`,
    'use the port that the tasks listen on, 1 to 65535',
  );
}

interface Parts {
  readonly host?: string;
  readonly path?: string;
  readonly port?: string;
  readonly stripPath?: boolean;
}

/** Parses `shop.example.com/api:8080`; the port may also follow the host, as in a URL. */
function parseShortForm(text: string, short: string): Parts {
  const trimmed = short.trim().replace(/^https?:\/\//i, '');
  if (parseAddress6(trimmed.replace(/^\[|\](?::\d*)?$/g, '')) !== undefined)
    throw invalidDomain(text, 'an IP address is not a domain', PUBLISH_PORT_HELP);
  const [, host = '', port, path = '', last] =
    /^([^/:]*)(?::([^/:]*))?(\/.*?)?(?::([^/:]*))?$/s.exec(trimmed) ?? [];
  if (host === '' || (port !== undefined && last !== undefined))
    throw invalidDomain(text, 'expected HOST[/PATH][:PORT]', 'for example shop.example.com/api:8080');
  const chosen = port ?? last;
  return { host, path, ...(chosen === undefined ? {} : { port: chosen }) };
}

/** Parses a field such as `path=/api` or `port=8080`. */
function parseField(text: string, part: string): Parts {
  const [, name = '', value] = /^\s*([^=]*?)\s*(?:=(.*))?$/s.exec(part) ?? [];
  const word = name.toLowerCase();
  if ((word === 'host' || word === 'path' || word === 'port') && value !== undefined)
    return { [word]: value };
  if (word === 'strip-path' && (value === undefined || /^(?:true|false)$/i.test(value)))
    return { stripPath: value?.toLowerCase() !== 'false' };
  const isSecondDomain = part.includes('.') && value === undefined;
  const help = isSecondDomain
    ? 'give each domain its own --domain'
    : 'use host=, path=, port= and strip-path';
  throw invalidDomain(text, `unknown field ${quote(part.trim())}`, help);
}

function partsOf(text: string): Parts {
  const [first = '', ...others] = text.split(',');
  const isLong = /^\s*(?:host|path|port|strip-path)\s*(?:=|$)/i.test(first);
  const parts: Parts[] = [
    isLong ? parseField(text, first) : parseShortForm(text, first),
    ...others.map((part) => parseField(text, part)),
  ];
  return Object.assign({}, ...parts);
}

/** Reports whether the text for {@link parseDomain} has a port. */
export function namesPort(text: string): boolean {
  return partsOf(text).port !== undefined;
}

/**
 * Parses `shop.example.com`, `https://Shop.example.com/api:8080`, `host=shop.example.com,path=/api,port=8080,strip-path`.
 * Throws INVALID_ARGUMENT.
 */
export function parseDomain(text: string): IngressRoute {
  const { host, path = '', port, stripPath = false } = partsOf(text);
  if (host === undefined) throw invalidDomain(text, 'the field "host" is missing');
  const route = {
    host: parseHost(host.replace(/^\s*https?:\/\//i, '').replace(/\/$/, '')),
    path: parsePath(path),
    port: port === undefined ? DEFAULT_PORT : parsePort(text, port),
  };
  if (!stripPath) return route;
  if (route.path === '')
    throw invalidDomain(text, 'strip-path needs a path', 'for example path=/api,strip-path');
  return { ...route, stripPath };
}

/** Returns host and path: `shop.example.com/api`. */
export function addressOf({ host, path }: Pick<IngressRoute, 'host' | 'path'>): string {
  return `${host}${path}`;
}

/**
 * Returns the key that a route claims, which no other service may use. An exact path does not claim the paths below it.
 */
export function claimOf(route: IngressRoute): string {
  return route.exactPath === true ? `${addressOf(route)} (only this path)` : addressOf(route);
}

/** Formats a domain for {@link parseDomain}. */
export function formatDomain(route: IngressRoute): string {
  const port = route.port === DEFAULT_PORT ? '' : `:${route.port}`;
  return `${addressOf(route)}${port}${route.stripPath === true ? ',strip-path' : ''}`;
}

/** Reports whether the text can be the name of a header or cookie (RFC 9110, 5.6.2). */
export function isHttpToken(text: string): boolean {
  return /^[!#$%&'*+.^_`|~\w-]{1,100}$/.test(text);
}

/** Returns a pattern of RE2 for exactly this text. */
export function patternFor(text: string): string {
  return text.replaceAll(/[\\^$.*+?()[\]{}|]/g, '\\$&');
}
