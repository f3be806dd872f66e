import type { AcmeSpec, ServiceSpec, SiteCertificate } from '../domain/objects.ts';
import { parseAddress, parseAddress6 } from '../network/ip-address.ts';
import { DAY_MS } from '../text/units.ts';
import { ingressOf } from './ingress.ts';

/** Certificates with a shorter lifetime are renewed halfway through it; all others when a third is left. */
const SHORT_LIFE_MS = 10 * DAY_MS;

/** The ACME directory URLs of well-known certificate authorities, by short name. */
export const AUTHORITIES: ReadonlyMap<string, string> = new Map([
  ['letsencrypt', 'https://acme-v02.api.letsencrypt.org/directory'],
  ['letsencrypt-staging', 'https://acme-staging-v02.api.letsencrypt.org/directory'],
  ['zerossl', 'https://acme.zerossl.com/v2/DV90'],
]);

export type ManagedSource = Exclude<SiteCertificate['source'], 'own'>;

/** Returns what prevents an authority from signing a certificate for the host name; undefined when nothing does. */
export function obstacleFor(
  host: string,
  acme: AcmeSpec | undefined,
): 'local-name' | 'no-authority' | 'no-dns-provider' | undefined {
  if (isLocalName(host)) return 'local-name';
  if (acme === undefined) return 'no-authority';
  return host.startsWith('*.') && acme.dnsProvider === undefined ? 'no-dns-provider' : undefined;
}

export function sourceFor(host: string, acme: AcmeSpec | undefined): ManagedSource {
  return obstacleFor(host, acme) === undefined ? 'acme' : 'local';
}

/** Returns what an administrator can do so that browsers trust the site; empty when there is nothing to do. */
export function adviceFor(host: string, acme: AcmeSpec | undefined): string {
  switch (obstacleFor(host, acme)) {
    case 'no-authority':
      return 'no authority is set: skep swarm update --acme-server letsencrypt, or add a certificate with skep certificate add';
    case 'no-dns-provider':
      return 'authorities sign wildcards only with a DNS provider: skep swarm update --acme-dns-provider NAME, or add a certificate with skep certificate add';
    default:
      return '';
  }
}

/** Returns when to renew a certificate if its authority suggests no time. */
export function renewalMs({
  notBeforeMs,
  notAfterMs,
}: Pick<SiteCertificate, 'notBeforeMs' | 'notAfterMs'>): number {
  const lifeMs = notAfterMs - notBeforeMs;
  return notAfterMs - lifeMs / (lifeMs < SHORT_LIFE_MS ? 2 : 3);
}

/** Reports whether an authority signed the certificate, and it is still valid. */
export function isFromAuthority({ server, notAfterMs }: SiteCertificate, nowMs: number): boolean {
  return server !== undefined && nowMs < notAfterMs;
}

/** Authorities call their servers for trials `staging`. Browsers do not trust their certificates. */
function isStaging(server: string): boolean {
  return /^[^/]*\/\/[^/]*staging/i.test(server);
}

/** Reports whether an order at this server would replace a real certificate with one for trials. */
export function wouldLoseTrust(certificate: SiteCertificate, server: string, nowMs: number): boolean {
  return isStaging(server) && isFromAuthority(certificate, nowMs) && !isStaging(certificate.server ?? '');
}

/** Special-use domains, for which no public authority issues certificates (RFC 6761, RFC 6762, RFC 8375). */
const LOCAL_ENDINGS = ['localhost', 'internal', 'local', 'test', 'home.arpa'];

/** Reports whether no public authority signs certificates for a host name. */
export function isLocalName(name: string): boolean {
  const host = name.replace(/^\*\./, '');
  if (!host.includes('.') || parseAddress(host) !== undefined || parseAddress6(host) !== undefined)
    return true;
  return LOCAL_ENDINGS.some((ending) => host.endsWith(`.${ending}`));
}

/** Reports whether a certificate for `name` is valid for a host; a wildcard stands for one label. */
export function isNameFor(name: string, host: string): boolean {
  if (name === host) return true;
  return name.startsWith('*.') && !host.startsWith('*.') && host.slice(host.indexOf('.')) === name.slice(1);
}

/** A cache, because controllers often need the hosts. Specifications are never changed in place. */
const hostsBySpec = new WeakMap<ServiceSpec, readonly string[]>();

/** Returns the host names of a service's web requests, which all need a certificate. */
export function hostsOf(spec: ServiceSpec): readonly string[] {
  const cached = hostsBySpec.get(spec);
  if (cached !== undefined) return cached;
  const { routes = [], redirects = [] } = ingressOf(spec) ?? {};
  const hosts = new Set([...routes.map(({ host }) => host), ...redirects].map((host) => host.toLowerCase()));
  hostsBySpec.set(spec, [...hosts]);
  return [...hosts];
}
