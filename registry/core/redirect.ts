import { SkepError } from '../../lib/errors.ts';

/** RFC 9110, 15.4, sets no limit. Registries need one or two redirects to reach their storage. */
export const MAX_REDIRECTS = 5;
const REDIRECTS: readonly number[] = [301, 302, 303, 307, 308];

export function isRedirect(status: number): boolean {
  return REDIRECTS.includes(status);
}

/** Reports whether a status is a redirect that keeps the method. For writes, only 307 and 308 do (RFC 9110, 15.4). */
export function keepsMethod(status: number, method: string): boolean {
  const isRead = method === 'GET' || method === 'HEAD';
  return isRead ? isRedirect(status) : status === 307 || status === 308;
}

/** Reports whether two URLs have the same scheme, host and port, so that both may see the same credentials. */
export function isSameOrigin(left: URL, right: URL): boolean {
  return left.origin === right.origin;
}

/** Keeps TLS for a redirect to the same host: a registry behind a TLS proxy may redirect to `http://`. */
export function keepTls(from: URL, target: URL): URL {
  const isSameHost = target.hostname === from.hostname && ['', from.port].includes(target.port);
  if (from.protocol !== 'https:' || target.protocol !== 'http:' || !isSameHost) return target;
  const secure = new URL(target);
  secure.protocol = from.protocol;
  secure.port = from.port;
  return secure;
}

/** Resolves a Location header. Throws UNAVAILABLE if the target is missing, drops TLS, or contains credentials. */
export function redirectTarget(from: URL, location: string | undefined): URL {
  const what = `${from.host} redirects to another address`;
  if (location === undefined || !URL.canParse(location, from.href)) {
    throw new SkepError('UNAVAILABLE', `${from.host} sent a redirect without a valid address`);
  }
  const target = keepTls(from, new URL(location, from));
  if (target.protocol !== 'https:' && target.protocol !== from.protocol) {
    throw new SkepError('UNAVAILABLE', `${what} without encryption: ${target.protocol}//${target.host}`, {
      help: 'configure the registry with its external https:// address',
    });
  }
  if (target.protocol !== 'https:' && target.protocol !== 'http:') {
    throw new SkepError('UNAVAILABLE', `${what} that does not use HTTP: ${target.protocol}`);
  }
  if (target.username !== '' || target.password !== '') {
    throw new SkepError('UNAVAILABLE', `${what} that contains a user name or password`);
  }
  return target;
}

/**
 * Returns the path and query of the next page (RFC 8288); null at the end. The link's scheme and host are ignored,
 * because a registry behind a proxy may not know its public name.
 */
export function nextPage(link: string | undefined, from: URL): string | null {
  const target = /<([^>]*)>\s*(?:;[^,]*)?;\s*rel\s*=\s*"?next\b/i.exec(link ?? '')?.[1];
  if (target === undefined || !URL.canParse(target, from.href)) return null;
  const { pathname, search } = new URL(target, from);
  return pathname === from.pathname && search === from.search ? null : pathname + search;
}
