import { newObject } from '../../lib/domain/new-object.ts';
import type { SiteCertificate } from '../../lib/domain/objects.ts';
import { routeTable } from '../../lib/ingress/route-table.ts';
import {
  isFromAuthority,
  isNameFor,
  type ManagedSource,
  sourceFor,
} from '../../lib/ingress/site-certificates.ts';
import { withKeptRoutes } from '../../lib/services/kept-routes.ts';
import { DAY_MS } from '../../lib/text/units.ts';
import { areObjectsArriving } from '../rules/swarm/recovery.ts';
import { whyLabelsUnservedIn } from '../rules/web/web-routes.ts';
import { managersHave } from '../store/core/manager-formats.ts';
import type { Decide, StoreView } from '../store/store.ts';
import { createPass, type Pass, put, remove, toDecision, wakeAt } from './pass.ts';

/** How long an unused certificate is kept for a service that is created again, because authorities have rate limits. */
const KEEP_UNUSED_MS = 14 * DAY_MS;
/** Above this number, the certificates that have been unused longest are removed earlier. */
const MAX_UNUSED = 100;
/** An uploaded certificate gives way to a wildcard this long before it expires. */
const LAST_DAY_MS = DAY_MS;

/**
 * Creates a certificate for each domain of a service or the dashboard, unless an uploaded certificate or a wildcard
 * covers it. Removes certificates that nothing needs. manager/ca/sites signs and orders them.
 */
export const decideCertificates: Decide = (view, { nowMs, newId }) => {
  const pass = createPass();
  // Wait until all managers run a version of Skep that can store certificates.
  if (!managersHave(view, 'certificates') || areObjectsArriving(view)) return toDecision(pass);
  const certificates = [...view.certificates.values()];
  const uploaded = certificates.filter(({ source }) => source === 'own');
  const uploadedNames = uploaded.flatMap(({ names, notBeforeMs }) => (notBeforeMs <= nowMs ? names : []));
  markReplaced(pass, uploaded, nowMs);
  const issuedNames = new Set(
    certificates.filter((each) => isFromAuthority(each, nowMs)).flatMap(({ names }) => names),
  );
  const wanted = wantedHosts(view, uploadedNames, issuedNames);
  const unused: SiteCertificate[] = [];
  for (const certificate of certificates) {
    if (certificate.source === 'own') continue;
    const [host = ''] = certificate.names;
    const source = wanted.get(host);
    wanted.delete(host);
    if (source !== undefined) markUsed(pass, certificate, source);
    // A certificate stays until the leader has ended its order.
    else if (certificate.order !== undefined) markUnused(pass, certificate, nowMs);
    // An unused certificate is kept if an authority signed it, unless HAProxy would prefer it to an uploaded wildcard.
    else if (uploadedNames.some((name) => isNameFor(name, host)) || !isFromAuthority(certificate, nowMs)) {
      remove(pass, certificate);
    } else unused.push(certificate);
  }
  keepForReuse(pass, unused, nowMs);
  for (const [host, source] of wanted) {
    put(pass, {
      kind: 'certificate',
      ...newObject({ nowMs, newId }),
      names: [host],
      source,
      chainPem: '',
      keyPem: '',
      notBeforeMs: 0,
      notAfterMs: 0,
    });
  }
  return toDecision(pass);
};

/**
 * Withdraws the uploaded certificates that are not valid yet, or whose names all have one that lasts longer, because
 * HAProxy shows the first.
 */
function markReplaced(pass: Pass, uploaded: readonly SiteCertificate[], nowMs: number): void {
  for (const certificate of uploaded) {
    const { names, notAfterMs } = certificate;
    const later = uploaded.filter((other) => other.notAfterMs > notAfterMs);
    const laterNames = later.flatMap((other) => (other.notBeforeMs <= nowMs ? other.names : []));
    const lastDayMs = notAfterMs - LAST_DAY_MS;
    const hasSuccessor = (name: string) =>
      laterNames.some((other) => (nowMs < lastDayMs ? other === name : isNameFor(other, name)));
    if (nowMs < certificate.notBeforeMs || names.every(hasSuccessor)) markUnused(pass, certificate, nowMs);
    else markUsed(pass, certificate, 'own');
    if (nowMs < certificate.notBeforeMs) wakeAt(pass, certificate.notBeforeMs);
    if (nowMs < lastDayMs && later.length > 0) wakeAt(pass, lastDayMs);
  }
}

/** Returns the host names that no uploaded certificate and no wildcard covers, with the source for each certificate. */
function wantedHosts(
  view: StoreView,
  uploadedNames: readonly string[],
  issuedNames: ReadonlySet<string>,
): Map<string, ManagedSource> {
  const { servicesBy, cluster } = view;
  const servesLabels = whyLabelsUnservedIn(view) === undefined;
  const acme = cluster?.spec.acme;
  const hosts = new Map<string, ManagedSource>();
  const want = (host: string): void => {
    if (!hosts.has(host) && !uploadedNames.some((name) => isNameFor(name, host)))
      hosts.set(host, sourceFor(host, acme));
  };
  const [sites, settings] = [servicesBy.onWeb(), cluster?.spec.ingress];
  for (const { web, rules } of withKeptRoutes(routeTable, sites, settings).values()) {
    for (const { name, matches, refusal } of web.routes) {
      const isServed = refusal === undefined && (servesLabels || !rules.has(name));
      // A route that is not served may be internal, so no authority hears of its host.
      for (const { host } of matches) if (host !== '' && (isServed || issuedNames.has(host))) want(host);
    }
  }
  const dashboardDomain = cluster?.spec.ingress?.dashboardDomain;
  if (dashboardDomain !== undefined) want(dashboardDomain);
  const wildcards = [...hosts].filter(([host]) => host.startsWith('*.'));
  for (const [host, source] of hosts) {
    // A host keeps its certificate from an authority until the wildcard has one too.
    const canReplace = (name: string) => issuedNames.has(name) || !issuedNames.has(host);
    const isCovered = wildcards.some(
      ([name, wildcardSource]) =>
        name !== host && wildcardSource === source && isNameFor(name, host) && canReplace(name),
    );
    if (isCovered) hosts.delete(host);
  }
  return hosts;
}

function markUsed(pass: Pass, certificate: SiteCertificate, source: SiteCertificate['source']): void {
  const { unusedSinceMs, ...used } = certificate;
  if (source === certificate.source) {
    if (unusedSinceMs !== undefined) put(pass, used);
    return;
  }
  const { problem: _problem, renewAtMs: _renewAtMs, ...rest } = used;
  put(pass, { ...rest, source });
}

function markUnused(pass: Pass, certificate: SiteCertificate, nowMs: number): void {
  if (certificate.unusedSinceMs === undefined) put(pass, { ...certificate, unusedSinceMs: nowMs });
}

function keepForReuse(pass: Pass, unused: readonly SiteCertificate[], nowMs: number): void {
  const sinceMs = ({ unusedSinceMs = nowMs }: SiteCertificate) => unusedSinceMs;
  const newestFirst = [...unused].sort((left, right) => sinceMs(right) - sinceMs(left));
  for (const [index, certificate] of newestFirst.entries()) {
    const untilMs = Math.min(sinceMs(certificate) + KEEP_UNUSED_MS, certificate.notAfterMs);
    if (index >= MAX_UNUSED || nowMs >= untilMs) {
      remove(pass, certificate);
      continue;
    }
    wakeAt(pass, untilMs);
    markUnused(pass, certificate, nowMs);
  }
}
