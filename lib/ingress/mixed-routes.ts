// Edits the domains and routers of a version that returns in a rollback.

import type { Labels, ServiceSpec, WebMatch } from '../domain/objects.ts';
import { claimOf } from './domain.ts';
import { mapRoutes, withoutDomain } from './domain-moves.ts';
import {
  BLANK_INGRESS,
  claimedAddresses,
  hasOwnDomains,
  ingressOf,
  usesLabels,
  webSettingsOf,
} from './ingress.ts';
import { listOf, type Options, referenceOf, traefikLabelsOf } from './traefik-labels.ts';
import { formatRule, parseRule } from './traefik-rule.ts';

export function labelsOf(options: Options | undefined, prefix = ''): Labels {
  const wanted = [...(options ?? [])].filter(
    ([option]) => option === prefix || option.startsWith(prefix && `${prefix}[`),
  );
  return Object.fromEntries(wanted.map(([, { label, value }]) => [label, value]));
}

export function replaceLabels(labels: Labels, removed: Labels, added: Labels): Labels {
  const kept = Object.entries(labels).filter(([label]) => !Object.hasOwn(removed, label));
  return { ...Object.fromEntries(kept), ...added };
}

/** Returns `earlier` with today's domains and Traefik labels. They lead to its own port, if it has only one. */
export function withRoutesOf(today: ServiceSpec, earlier: ServiceSpec): ServiceSpec {
  const [first, ...more] = new Set(ingressOf(earlier)?.routes.map(({ port }) => port));
  const port = more.length === 0 ? first : undefined;
  const routers = Object.entries(webSettingsOf(today).labels).map(([label, value]) => [
    label,
    /^traefik\.http\.services\..*\.server\.port$/i.test(label) ? String(port ?? value) : value,
  ]);
  const labels = replaceLabels(earlier.labels, webSettingsOf(earlier).labels, Object.fromEntries(routers));
  const { ingress: _, ...others } = earlier;
  const spec = { ...others, labels, ...(today.ingress && { ingress: today.ingress }) };
  return mapRoutes(spec, (route) => ({ ...route, port: port ?? route.port }));
}

interface Router {
  readonly name: string;
  readonly options: Options;
  readonly addresses: readonly string[];
}

function routersOf(spec: ServiceSpec): readonly Router[] {
  const routers = usesLabels(spec) ? traefikLabelsOf(spec.labels)?.routers : undefined;
  const shared = Object.fromEntries(
    Object.entries(spec.labels).filter(([label]) => !/^traefik\.http\.routers\./i.test(label)),
  );
  return [...(routers ?? [])].map(([name, options]) => ({
    name,
    options,
    addresses: claimedAddresses({ labels: { ...shared, ...labelsOf(options) } }),
  }));
}

export function addressOfMatch({
  host,
  path,
  pathKind,
}: Pick<WebMatch, 'host' | 'path' | 'pathKind'>): string {
  return claimOf({ host, path: path.replace(/\/+$/, ''), port: 0, exactPath: pathKind === 'exact' });
}

/** Spaces give the result the length of `rule`, because that is its priority among all other routes. */
function ruleWithout(rule: string, taken: readonly string[]): string {
  const kept = parseRule(rule).matches.filter((match) => !taken.includes(addressOfMatch(match)));
  if (kept.length === 0) return rule;
  const shorter = formatRule(kept);
  const lengthOf = (text: string) => new TextEncoder().encode(text).length;
  return `${shorter.slice(0, -1)}${' '.repeat(Math.max(0, lengthOf(rule) - lengthOf(shorter)))})`;
}

/** Takes the addresses out of the rules of the routers, and removes those that have no others. */
export function withoutRouters(spec: ServiceSpec, taken: readonly string[]): ServiceSpec {
  let { labels } = spec;
  for (const { options, addresses } of routersOf(spec)) {
    const kept = addresses.filter((address) => !taken.includes(address));
    const rule = options.get('rule');
    if (kept.length === addresses.length || rule === undefined) continue;
    labels =
      kept.length === 0
        ? replaceLabels(labels, labelsOf(options), {})
        : { ...labels, [rule.label]: ruleWithout(rule.value, taken) };
  }
  return { ...spec, labels };
}

export function hostOf(address: string): string {
  return address.replace(/\/.*/s, '');
}

export function withoutHosts(spec: ServiceSpec, hosts: readonly string[]): ServiceSpec {
  return withoutAddresses(
    spec,
    claimedAddresses(spec).filter((address) => hosts.includes(hostOf(address))),
  );
}

/** Routers that own domains had replaced do not begin to serve by this. */
export function withoutAddresses(spec: ServiceSpec, addresses: readonly string[]): ServiceSpec {
  if (addresses.length === 0) return spec;
  const rest = addresses.reduce(withoutDomain, withoutRouters(spec, addresses));
  if (usesLabels(spec) || !usesLabels(rest)) return rest;
  const labels = Object.entries(rest.labels).filter(([label]) => !/^traefik\.http\.routers\./i.test(label));
  return { ...rest, labels: Object.fromEntries(labels) };
}

/** Returns the addresses that a middleware of the service may guard. Own domains get the guards of the routers. */
export function addressesBehind(spec: ServiceSpec, middleware: string): readonly string[] {
  const leadsThere = (references: readonly string[]) => {
    const names = new Set(references.map((one) => referenceOf(one).name));
    for (const name of names) {
      const options = traefikLabelsOf(spec.labels)?.middlewares.get(name) ?? new Map();
      for (const link of listOf(options, 'chain.middlewares')) names.add(referenceOf(link).name);
    }
    return names.has(middleware);
  };
  const { middlewares, routes } = spec.ingress ?? BLANK_INGRESS;
  if (leadsThere(middlewares?.items ?? [])) return claimedAddresses(spec);
  const routers = routersOf(spec).filter(({ options }) => leadsThere(listOf(options, 'middlewares')));
  const own = routes.filter(
    ({ settings }) => routers.length > 0 || leadsThere(settings?.middlewares?.items ?? []),
  );
  return [...routers.flatMap(({ addresses }) => addresses), ...own.map(claimOf)];
}

/** Returns the addresses of `earlier` that `spec` lacks. */
export function lostAddresses(earlier: ServiceSpec, spec: ServiceSpec): readonly string[] {
  const kept = claimedAddresses(spec);
  return claimedAddresses(earlier).filter((address) => !kept.includes(address));
}

export function hasLostAllSites(earlier: ServiceSpec, spec: ServiceSpec): boolean {
  return claimedAddresses(earlier).length > 0 && claimedAddresses(spec).length === 0;
}

/** Adds the middlewares of `model` that `own` does not define. */
export function withDefinitionsOf(model: Labels, own: Labels): Labels {
  const defined = traefikLabelsOf(own)?.middlewares;
  const missing = [...(traefikLabelsOf(model)?.middlewares ?? [])].filter(
    ([name]) => defined?.has(name) === false,
  );
  return Object.assign({}, own, ...missing.map(([, options]) => labelsOf(options)));
}

function withLostRouters(earlier: ServiceSpec, spec: ServiceSpec): ServiceSpec {
  const lost = lostAddresses(earlier, spec);
  const rest = withoutRouters(earlier, claimedAddresses(spec));
  const routers = routersOf(rest).filter(({ addresses }) => addresses.some((one) => lost.includes(one)));
  if (routers.length === 0) return spec;
  const present = usesLabels(spec) ? traefikLabelsOf(spec.labels) : undefined;
  if (present === undefined) {
    const labels = replaceLabels(spec.labels, webSettingsOf(spec).labels, webSettingsOf(rest).labels);
    const ingress = hasOwnDomains(spec) && { ...BLANK_INGRESS, ...spec.ingress, keepsLabels: true };
    return { ...spec, labels, ...(ingress && { ingress }) };
  }
  const isRenamed = (reference: string) => {
    const { name } = referenceOf(reference);
    return traefikLabelsOf(earlier.labels)?.services.has(name) && !present.services.has(name);
  };
  const added = routers.flatMap(({ name, options }) => {
    const prefix = `traefik.http.routers.${present.routers.has(name) ? `${name}-earlier` : name}`;
    return [...options]
      .filter(([option, { value }]) => option !== 'service' || !isRenamed(value))
      .map(([option, { value }]) => [`${prefix}.${option}`, value]);
  });
  return {
    ...spec,
    labels: withDefinitionsOf(earlier.labels, { ...Object.fromEntries(added), ...spec.labels }),
  };
}

function withLostDomains(earlier: ServiceSpec, spec: ServiceSpec): ServiceSpec {
  const lost = lostAddresses(earlier, spec);
  const {
    routes,
    redirects: _hosts,
    maintenance: _page,
    keepsLabels: _labels,
    ...shared
  } = earlier.ingress ?? BLANK_INGRESS;
  const { users = [], allowed = [], headers = [] } = shared;
  const added = routes
    .filter((route) => lost.includes(claimOf(route)))
    .map(({ settings, ...route }) => ({
      ...route,
      settings: {
        ...shared,
        ...settings,
        headers: [...headers, ...(settings?.headers ?? [])],
        users: settings?.users?.length ? settings.users : users,
        allowed: settings?.allowed?.length ? settings.allowed : allowed,
      },
    }));
  if (added.length === 0) return spec;
  const { ingress = BLANK_INGRESS } = spec;
  const keepsLabels = routersOf(spec).length > 0;
  return {
    ...spec,
    ingress: { ...ingress, routes: [...ingress.routes, ...added], ...(keepsLabels && { keepsLabels }) },
  };
}

/** Adds the domains and routers of `earlier` for the addresses that `spec` lacks, with their guards. */
export function withLostSites(earlier: ServiceSpec, spec: ServiceSpec): ServiceSpec {
  return withLostDomains(earlier, withLostRouters(earlier, spec));
}
