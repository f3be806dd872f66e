import { newObject } from '../../../lib/domain/new-object.ts';
import type { ClusterSpec, ServiceSpec, SiteCertificate } from '../../../lib/domain/objects.ts';
import { failedPrecondition, invalidArgument } from '../../../lib/errors.ts';
import {
  adviceFor,
  hostsOf,
  isFromAuthority,
  isNameFor,
  wouldLoseTrust,
} from '../../../lib/ingress/site-certificates.ts';
import { shortList } from '../../../lib/lists.ts';
import { isHostname } from '../../../lib/text/names.ts';
import { isSameName } from '../../../lib/text/same-name.ts';
import type { CertificateSummary } from '../../../proto/messages.ts';
import { hasWebServer, requireAbility } from '../../store/core/manager-formats.ts';
import type { StoreView } from '../../store/store.ts';
import { findCertificate } from '../find.ts';
import type { Outcome, RuleContext } from '../rule.ts';

/** Minimum time between orders for the same names, because certificate authorities have rate limits. */
const MIN_BETWEEN_ORDERS_MS = 3_600_000;

export function nameOfCertificate({ name, names }: SiteCertificate): string {
  return name ?? names[0] ?? '';
}

function servicesOf(
  { services }: Pick<StoreView, 'services'>,
  { names }: SiteCertificate,
): readonly string[] {
  const isServed = (host: string) => names.some((name) => isNameFor(name, host));
  return [...services.values()]
    .filter(({ spec }) => hostsOf(spec).some(isServed))
    .map(({ spec }) => spec.name)
    .sort();
}

function stateOf(certificate: SiteCertificate, nowMs: number): CertificateSummary['state'] {
  const { notAfterMs, unusedSinceMs, order, problem } = certificate;
  if (notAfterMs > 0 && notAfterMs <= nowMs) return 'expired';
  if (unusedSinceMs !== undefined) return 'unused';
  if (order !== undefined) return 'ordering';
  if (problem !== undefined) return 'failed';
  return notAfterMs === 0 ? 'ordering' : 'issued';
}

/** Returns the reason why a certificate cannot be ordered; empty if it can. */
function orderingProblem(view: StoreView, { source }: SiteCertificate): string {
  const acme = view.cluster?.spec.acme;
  if (source !== 'acme' || acme === undefined || acme.dnsProvider !== undefined || hasWebServer(view))
    return '';
  return 'no node has HAProxy 2.6 or later, which the authority needs to check the domain: apt-get install haproxy';
}

/** Returns a certificate as users see it, without its key. `issuer` is the name of the authority that signed it. */
export function showCertificate(
  view: StoreView,
  certificate: SiteCertificate,
  nowMs: number,
  issuer: string,
): CertificateSummary {
  const { id, version, createdAtMs, updatedAtMs, names, source, notBeforeMs, notAfterMs } = certificate;
  const { renewAtMs, problem, server } = certificate;
  const [host = ''] = names;
  const advice = source === 'own' ? '' : adviceFor(host, view.cluster?.spec.acme);
  return {
    id,
    version,
    createdAtMs,
    updatedAtMs,
    names,
    source,
    issuer,
    notBeforeMs,
    notAfterMs,
    name: nameOfCertificate(certificate),
    signedByCluster: source !== 'own' && server === undefined,
    state: stateOf(certificate, nowMs),
    message: problem?.message ?? (advice || orderingProblem(view, certificate)),
    services: servicesOf(view, certificate),
    ...(renewAtMs === undefined ? {} : { renewAtMs }),
  };
}

/** Returns warnings about domains whose certificates browsers do not trust yet. */
export function certificateWarnings(view: StoreView, spec: ServiceSpec): readonly string[] {
  const uploadedNames = [...view.certificates.values()]
    .filter(({ source }) => source === 'own')
    .flatMap(({ names }) => names);
  const hostsByAdvice = new Map<string, string[]>();
  for (const host of hostsOf(spec)) {
    const advice = uploadedNames.some((name) => isNameFor(name, host))
      ? ''
      : adviceFor(host, view.cluster?.spec.acme);
    if (advice !== '') hostsByAdvice.set(advice, [...(hostsByAdvice.get(advice) ?? []), host]);
  }
  return [...hostsByAdvice].map(
    ([advice, hosts]) => `browsers will not trust the certificate of ${shortList(hosts)}: ${advice}`,
  );
}

/** Returns warnings about other uploaded certificates that share only some of their names with this one. */
export function overlapWarnings(view: StoreView, added: SiteCertificate): readonly string[] {
  return [...view.certificates.values()].flatMap((other) => {
    const shared = other.names.filter((name) => added.names.includes(name));
    if (other.source !== 'own' || other.id === added.id || shared.length === 0) return [];
    const name = nameOfCertificate(other);
    if (other.notAfterMs < added.notAfterMs && shared.length === other.names.length) return [];
    return [
      `the certificate ${name} also names ${shortList(shared)}, so visitors may get that one (skep certificate rm ${name})`,
    ];
  });
}

/** A certificate and key that a user uploaded, after validation. */
export type UploadedCertificate = Pick<
  SiteCertificate,
  'names' | 'chainPem' | 'keyPem' | 'notBeforeMs' | 'notAfterMs'
>;

/** Stores an uploaded certificate, replacing an earlier upload with the same name. */
export function addCertificateRule(
  view: StoreView,
  { nowMs, newId }: RuleContext,
  name: string,
  uploaded: UploadedCertificate,
): Outcome<{ readonly certificate: SiteCertificate; readonly created: boolean }> {
  requireAbility(view, 'certificates', 'certificates of web sites');
  if (!isHostname(name)) {
    throw invalidArgument(`the certificate name "${name}" is not allowed`, {
      help: 'use letters, digits, ".", "-" and "_", such as shop or shop.example.com',
    });
  }
  const before = [...view.certificates.values()].find(
    (certificate) => certificate.source === 'own' && isSameName(nameOfCertificate(certificate), name),
  );
  if (
    before !== undefined &&
    before.notBeforeMs <= nowMs &&
    nowMs < Math.min(before.notAfterMs, uploaded.notBeforeMs)
  ) {
    throw failedPrecondition(`the certificate ${name} is valid, and the new one is not valid yet`, {
      help: 'add it under another name: it is used as soon as it is valid',
    });
  }
  const certificate: SiteCertificate = {
    ...(before ?? { kind: 'certificate', ...newObject({ nowMs, newId }) }),
    ...uploaded,
    name,
    source: 'own',
    issuedAtMs: nowMs,
  };
  return {
    changes: [{ kind: 'put', object: certificate }],
    result: { certificate, created: before === undefined },
  };
}

/** Removes an uploaded certificate, or a managed certificate that no service needs. */
export function removeCertificateRule(view: StoreView, reference: string): Outcome<SiteCertificate> {
  const certificate = findCertificate(view, reference);
  if (certificate.source !== 'own' && certificate.unusedSinceMs === undefined) {
    const services = servicesOf(view, certificate);
    const isOfDashboard = services.length === 0 && view.cluster?.spec.ingress?.dashboardDomain !== undefined;
    const users = isOfDashboard ? 'the dashboard' : `service ${shortList(services)}`;
    throw failedPrecondition(
      `the certificate ${nameOfCertificate(certificate)} cannot be removed: ${users} needs it`,
      { help: 'the cluster removes the certificate when no service has this domain' },
    );
  }
  const { id } = certificate;
  return { changes: [{ kind: 'remove', objectKind: 'certificate', id }], result: certificate };
}

/** Returns a warning about the certificates that a new authority leaves without renewal, or replaces. */
export function authorityWarnings(view: StoreView, { acme }: ClusterSpec, nowMs: number): readonly string[] {
  if (acme === undefined || acme.server === view.cluster?.spec.acme?.server) return [];
  const foreign = [...view.certificates.values()].filter(
    (each) =>
      each.unusedSinceMs === undefined &&
      isFromAuthority(each, nowMs) &&
      each.server !== acme.server &&
      each.server !== acme.secondServer,
  );
  const kept = foreign.filter((each) => wouldLoseTrust(each, acme.server, nowMs));
  const names = shortList((kept.length > 0 ? kept : foreign).map(nameOfCertificate));
  if (kept.length > 0)
    return [`the certificates of ${names} stay, but are not renewed while the authority is a staging server`];
  return foreign.length === 0 ? [] : [`the new authority replaces the valid certificates of ${names} now`];
}

/** Orders a new certificate now instead of at the planned time. */
export function renewCertificateRule(
  view: StoreView,
  { nowMs }: RuleContext,
  reference: string,
): Outcome<SiteCertificate> {
  const certificate = findCertificate(view, reference);
  const name = nameOfCertificate(certificate);
  const { source, order, problem, server, issuedAtMs = 0, names } = certificate;
  const refuse = (reason: string, help: string) =>
    failedPrecondition(`the certificate ${name} cannot be renewed: it ${reason}`, { help });
  if (source === 'own') {
    throw refuse(
      'was added by a user',
      `upload a new certificate: skep certificate add ${name} --cert FILE --key FILE`,
    );
  }
  if (source === 'local') {
    const advice = adviceFor(names[0] ?? '', view.cluster?.spec.acme);
    throw refuse('is signed by the cluster, which renews it automatically', advice);
  }
  if (wouldLoseTrust(certificate, view.cluster?.spec.acme?.server ?? '', nowMs)) {
    throw refuse(
      'would be replaced by one of a staging server, which browsers do not trust',
      'choose a real authority first: skep swarm update --acme-server letsencrypt',
    );
  }
  if (order !== undefined) return { changes: [], result: certificate };
  if (server === view.cluster?.spec.acme?.server && nowMs < issuedAtMs + MIN_BETWEEN_ORDERS_MS) {
    throw refuse(
      'is less than an hour old',
      'try again later: certificate authorities limit how often the same names can be ordered',
    );
  }
  // Without earlier attempts, the order goes to the first authority, and never to its staging server.
  const next = { ...certificate, renewAtMs: nowMs, ...(problem && { problem: { ...problem, attempts: 0 } }) };
  return { changes: [{ kind: 'put', object: next }], result: next };
}
