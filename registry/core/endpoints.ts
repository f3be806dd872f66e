import { failedPrecondition, invalidArgument } from '../../lib/errors.ts';
import {
  blockContains,
  blockContains6,
  formatAddress6,
  parseAddress,
  parseAddress6,
  parseBlock,
  parseBlock6,
} from '../../lib/network/ip-address.ts';
import type { RegistrySettings } from '../registry-client.ts';

/** The security of a connection: verified TLS, unverified TLS, or plain HTTP. */
export type Trust = 'checked' | 'unchecked' | 'plain';

export interface Endpoint {
  /** The base URL, such as `https://registry.example:5000`, with a mirror's path and without a final slash. */
  readonly base: string;
  readonly trust: Trust;
  readonly isMirror: boolean;
}

/** Images are named docker.io, but Docker Hub's registry is served from another host. */
const DOCKER_HUB = 'docker.io';
const DOCKER_HUB_HOST = 'registry-1.docker.io';
const MAX_MIRRORS = 16;

/** A host in a comparable form. */
interface Host {
  /** In lower case. IPv6 addresses are canonical, without brackets. */
  readonly name: string;
  /** Empty when the text has no port. */
  readonly port: string;
  readonly address: number | undefined;
  readonly address6: bigint | undefined;
}

function readHost(hostAndPort: string): Host {
  const [, bracketed, plain = '', port = ''] =
    /^(?:\[([^\]]*)\]|([^:]*))(?::(.*))?$/s.exec(hostAndPort) ?? [];
  // An IPv6 address without a port needs no brackets.
  const address6 = parseAddress6(bracketed ?? hostAndPort);
  if (address6 !== undefined) {
    return {
      name: formatAddress6(address6),
      port: bracketed === undefined ? '' : port,
      address: undefined,
      address6,
    };
  }
  const name = (bracketed ?? plain).toLowerCase();
  return { name, port, address: parseAddress(name), address6 };
}

export function isLoopback(hostAndPort: string): boolean {
  const { name, address } = readHost(hostAndPort);
  return name === 'localhost' || name === '::1' || (address !== undefined && address >>> 24 === 127);
}

function matchesHost(entry: string, { name, port, address, address6 }: Host): boolean {
  const block = parseBlock(entry);
  if (block !== undefined) return address !== undefined && blockContains(block, address);
  const block6 = parseBlock6(entry);
  if (block6 !== undefined) return address6 !== undefined && blockContains6(block6, address6);
  const pattern = readHost(entry);
  return pattern.name === name && (pattern.port === '' || pattern.port === port);
}

/** Reports whether one of the names, addresses or ranges matches a host. */
export function isListed(hostAndPort: string, entries: readonly string[]): boolean {
  const host = readHost(hostAndPort);
  return entries.some((entry) => matchesHost(entry, host));
}

/** Reports whether a host may be contacted without verified TLS. */
export function isInsecure(hostAndPort: string, settings: RegistrySettings): boolean {
  return isLoopback(hostAndPort) || isListed(hostAndPort, settings.insecure);
}

function directEndpoints(host: string, settings: RegistrySettings): readonly Endpoint[] {
  if (!isInsecure(host, settings)) {
    return [{ base: `https://${host}`, trust: 'checked', isMirror: false }];
  }
  // As in Docker: TLS without verification first, then plain HTTP.
  return [
    { base: `https://${host}`, trust: 'unchecked', isMirror: false },
    { base: `http://${host}`, trust: 'plain', isMirror: false },
  ];
}

/** Returns the connection security for a URL. Throws FAILED_PRECONDITION if plain HTTP is not allowed. */
export function trustOf(url: URL, settings: RegistrySettings): Trust {
  // A URL omits the default port, which the user may have written.
  const port = url.port || (url.protocol === 'https:' ? '443' : '80');
  const insecure = isInsecure(`${url.hostname}:${port}`, settings);
  if (url.protocol === 'https:') return insecure ? 'unchecked' : 'checked';
  if (url.protocol === 'http:' && insecure) return 'plain';
  throw failedPrecondition(`refusing an unencrypted connection to ${url.protocol}//${url.host}`, {
    help: `to allow it, start skepd with --insecure-registry ${url.host}`,
  });
}

/**
 * Parses the URL of a layer outside the registry. Plain HTTP is allowed, because the digest identifies the layer and no
 * login is sent. Throws INVALID_ARGUMENT for other schemes.
 */
export function endpointOfUrl(text: string): { readonly url: URL; readonly endpoint: Endpoint } {
  const url = URL.canParse(text) ? new URL(text) : null;
  if (url === null || !/^https?:$/.test(url.protocol) || url.username !== '' || url.password !== '') {
    throw invalidArgument(`${JSON.stringify(text.slice(0, 200))} is not an HTTP address`);
  }
  const trust = url.protocol === 'https:' ? 'checked' : 'plain';
  return { url, endpoint: { base: url.origin, trust, isMirror: false } };
}

export function hostOf(domain: string): string {
  return domain === DOCKER_HUB || domain === 'index.docker.io' ? DOCKER_HUB_HOST : domain;
}

/** Returns the addresses for a domain, in order of preference. Mirrors are never used to push or to log in. */
export function endpointsOf(
  domain: string,
  settings: RegistrySettings,
  purpose: 'read' | 'write',
): readonly Endpoint[] {
  const host = hostOf(domain);
  const direct = directEndpoints(host, settings);
  if (host !== DOCKER_HUB_HOST || purpose === 'write') return direct;
  const mirrors = settings.mirrors.map((mirror): Endpoint => {
    const url = new URL(mirror);
    return { base: mirror.replace(/\/+$/, ''), trust: trustOf(url, settings), isMirror: true };
  });
  return [...mirrors, ...direct];
}

/** Throws INVALID_ARGUMENT. Mirrors are `https://host[:port][/path]`; plain HTTP requires an insecure host. */
export function checkRegistrySettings(settings: RegistrySettings): void {
  for (const entry of settings.insecure) {
    const isNetwork = parseBlock(entry) !== undefined || parseBlock6(entry) !== undefined;
    const isAddress6 = readHost(entry).address6 !== undefined && /^[^\]]*\]?(:[0-9]{1,5})?$/.test(entry);
    if (!isNetwork && !isAddress6 && !/^[A-Za-z0-9.-]+(:[0-9]{1,5})?$/.test(entry)) {
      throw invalidArgument(`${JSON.stringify(entry)} is not the address of a registry`, {
        help: 'write an insecure registry as host, host:port, [IPv6 address]:port, or a network such as 10.0.0.0/8',
      });
    }
  }
  if (settings.mirrors.length > MAX_MIRRORS) {
    throw invalidArgument(
      `too many registry mirrors: ${settings.mirrors.length}, the limit is ${MAX_MIRRORS}`,
    );
  }
  for (const mirror of settings.mirrors) {
    const url = URL.canParse(mirror) ? new URL(mirror) : null;
    if (url !== null && (url.username !== '' || url.password !== '')) {
      throw invalidArgument(`the address of the mirror ${url.host} must not contain a login`, {
        help: 'use https://HOST or https://HOST:PORT',
      });
    }
    if (url === null || !/^https?:$/.test(url.protocol) || url.search !== '') {
      throw invalidArgument(`${JSON.stringify(mirror)} is not the address of a mirror`, {
        help: 'use https://HOST or https://HOST:PORT',
      });
    }
    trustOf(url, settings);
  }
}
