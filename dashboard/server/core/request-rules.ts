import { SkepError } from '../../../lib/errors.ts';
import { parseAddress, parseAddress6 } from '../../../lib/network/ip-address.ts';
import { RETURN_PATH } from '../../../manager/access/core/sign-on-rules.ts';
import {
  CALLS_PATH,
  CLI_LOGIN_PATH,
  CLI_LOGOUT_PATH,
  CLI_SIGN_ON_PATH,
} from '../../../proto/local/over-tls.ts';
import { LIVE_PATH, LOGOUT_PATH } from '../../protocol.ts';

export const LINK_PATH = '/link/';
export const LOGIN_PATH = '/login';
export const SIGN_ON_PATH = '/sign-on';
/** Followed by the ID of a repository, for webhooks of git servers. */
const HOOK_PATH = '/hooks/';

export interface RequestHead {
  readonly method: string;
  /** Path and query. */
  readonly url: string;
  readonly host: string | undefined;
  readonly origin: string | undefined;
  readonly isUpgrade: boolean;
}

export interface PageAddress {
  readonly scheme: 'http' | 'https';
  /** Reports whether browsers may use this host name. */
  readonly isKnownName: (name: string) => boolean;
}

export type CliAction = 'calls' | 'login' | 'logout' | 'sign-on';

export type Route =
  | { readonly kind: 'link'; readonly token: string }
  | { readonly kind: 'login' }
  | { readonly kind: 'logout' }
  | { readonly kind: 'live' }
  | { readonly kind: 'sign-on' }
  | { readonly kind: 'signed-on'; readonly query: string }
  | { readonly kind: 'cli'; readonly action: CliAction }
  | { readonly kind: 'hook'; readonly repositoryId: string }
  | { readonly kind: 'file'; readonly name: string };

/** Reports whether the host is an IP address. Addresses are always accepted, because DNS rebinding needs a name. */
function isAddress(name: string): boolean {
  return parseAddress(name) !== undefined || parseAddress6(name.replace(/^\[(.*)\]$/, '$1')) !== undefined;
}

/** Returns the host without its port. */
export function hostName(host: string): string {
  return host.replace(/:\d{1,5}$/, '').toLowerCase();
}

/** Throws PERMISSION_DENIED unless the Host header names this dashboard. */
function requireKnownHost({ host = '' }: RequestHead, pageAddress: PageAddress): void {
  const name = hostName(host);
  if (isAddress(name) || name === 'localhost' || pageAddress.isKnownName(name)) return;
  throw new SkepError(
    'PERMISSION_DENIED',
    name === '' ? 'the header Host is missing' : `the dashboard does not serve the host name ${name}`,
    { help: 'to add a name, start skepd with --dashboard-name' },
  );
}

/** Throws PERMISSION_DENIED when the request comes from another origin. */
function requireSameOrigin({ host = '', origin }: RequestHead, { scheme }: PageAddress): void {
  if (origin?.toLowerCase() === `${scheme}://${host.toLowerCase()}`) return;
  throw new SkepError('PERMISSION_DENIED', 'this request comes from a page of another site', {
    help: 'a proxy must forward the headers Host and Origin unchanged',
  });
}

const POST_ROUTES: Readonly<Record<string, Route>> = {
  [LOGIN_PATH]: { kind: 'login' },
  [LOGOUT_PATH]: { kind: 'logout' },
};

const CLI_ACTIONS: ReadonlyMap<string, CliAction> = new Map([
  [CALLS_PATH, 'calls'],
  [CLI_LOGIN_PATH, 'login'],
  [CLI_LOGOUT_PATH, 'logout'],
  [CLI_SIGN_ON_PATH, 'sign-on'],
]);

/** Reports whether the request is one of `skep`, which reads JSON. */
export function isForCli(url: string): boolean {
  return CLI_ACTIONS.has(url);
}

function cliRoute({ method, origin, isUpgrade }: RequestHead, action: CliAction): Route {
  if (origin !== undefined) throw new SkepError('PERMISSION_DENIED', 'this path is not for browsers');
  if (action === 'calls' ? isUpgrade : method === 'POST' && !isUpgrade) return { kind: 'cli', action };
  if (action !== 'calls') throw new SkepError('UNIMPLEMENTED', 'this path only supports the method POST');
  throw new SkepError('INVALID_ARGUMENT', 'this path only accepts WebSockets', {
    help: 'a proxy must pass them on',
  });
}

/** Throws PERMISSION_DENIED, NOT_FOUND, or UNIMPLEMENTED for an unsupported method. */
export function findRoute(head: RequestHead, pageAddress: PageAddress): Route {
  requireKnownHost(head, pageAddress);
  const { method, url, isUpgrade } = head;
  const [path = ''] = url.split('?');
  const isRead = method === 'GET' || method === 'HEAD';
  // Webhooks from git servers have no Origin header. They are harmless: they only trigger a check of the repository.
  if (method === 'POST' && path.startsWith(HOOK_PATH)) {
    return { kind: 'hook', repositoryId: path.slice(HOOK_PATH.length) };
  }
  const action = CLI_ACTIONS.get(url);
  if (action !== undefined) return cliRoute(head, action);
  if (isUpgrade || !isRead) requireSameOrigin(head, pageAddress);
  if (isUpgrade) {
    if (path === LIVE_PATH && method === 'GET') return { kind: 'live' };
    throw new SkepError('NOT_FOUND', `the dashboard has no WebSocket at ${path}, only at ${LIVE_PATH}`);
  }
  if (method === 'POST') {
    const route = Object.hasOwn(POST_ROUTES, path) ? POST_ROUTES[path] : undefined;
    if (route !== undefined) return route;
    throw new SkepError('NOT_FOUND', 'no such page');
  }
  if (!isRead) throw new SkepError('UNIMPLEMENTED', `the dashboard does not support the method ${method}`);
  if (path.startsWith(LINK_PATH)) {
    // A HEAD request, such as a link preview sends, must not use up the link.
    if (method === 'GET') return { kind: 'link', token: path.slice(LINK_PATH.length) };
    throw new SkepError('UNIMPLEMENTED', 'a login link only supports the method GET');
  }
  if (method === 'GET' && path === SIGN_ON_PATH) return { kind: 'sign-on' };
  if (method === 'GET' && path === RETURN_PATH)
    return { kind: 'signed-on', query: url.slice(path.length + 1) };
  return { kind: 'file', name: path === '/' ? 'index.html' : path.slice(1) };
}

export function readCookie(header: string | undefined, name: string): string | undefined {
  const pairs = (header ?? '').split(';').map((pair) => pair.trim());
  return pairs.find((pair) => pair.startsWith(`${name}=`))?.slice(name.length + 1);
}
