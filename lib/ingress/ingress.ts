// The domains of one service, as far as its specification tells them. route-table.ts decides what nodes serve.

import type { Ingress, IngressRoute, Labels, PortConfig, ServiceSpec, WebTarget } from '../domain/objects.ts';
import { isSameData } from '../same-data.ts';
import { addressOf, claimOf } from './domain.ts';
import { flatRoutes } from './flat-routes.ts';
import { type Options, type TraefikLabels, traefikLabelsOf } from './traefik-labels.ts';
import { ANY_SWARM } from './traefik-middlewares.ts';
import { labelledRoutes, type RouterContext } from './traefik-routers.ts';

function optionsOf(option: string, value: string): Options {
  return new Map([[option, { label: option, value }]]);
}

/** Assumes that the swarm defines whatever the labels refer to. */
const WILLING_SWARM: RouterContext = {
  ...ANY_SWARM,
  entryPoints: {},
  otherEntryPoints: 'https',
  middleware: (name) =>
    /redirect|https/i.test(name) ? optionsOf('redirectscheme.scheme', 'https') : new Map(),
  service: () => ({ id: '', options: optionsOf('loadbalancer.server.port', '80') }),
};

/** A cache, because the managers need the domains of all services in every pass. */
const summaries = new WeakMap<TraefikLabels, Ingress>();

/** A service with a port but no router has no domains. Routers and logins of other services can still lead to it. */
function summaryOf(all: Labels): Ingress | undefined {
  const labels = traefikLabelsOf(all);
  if (labels?.isEnabled !== true) return undefined;
  const summary = summaries.get(labels) ?? flatRoutes(labelledRoutes(labels, WILLING_SWARM).routes);
  summaries.set(labels, summary);
  const hasPort = [...labels.services.values()].some((options) => options.has('loadbalancer.server.port'));
  return hasPort ? summary : undefined;
}

/** Reports whether the service specifies domains directly. */
export function hasOwnDomains({ ingress }: Pick<ServiceSpec, 'ingress'>): boolean {
  return ingress !== undefined && ingress.routes.length > 0;
}

/** Reports whether the service has domains or Traefik labels. */
export function isWebService(spec: Pick<ServiceSpec, 'ingress' | 'labels'>): boolean {
  return hasOwnDomains(spec) || traefikLabelsOf(spec.labels) !== undefined;
}

/** Returns the parts of a specification from which its routes come. */
export function webSettingsOf({ ingress, labels }: ServiceSpec) {
  const entries = Object.entries(labels).filter(([label]) => /^traefik\./i.test(label));
  return { ingress, labels: Object.fromEntries(entries) };
}

/** Reports whether the settings for domains belong to something, even to routers that are switched off. */
export function keepsDomainSettings(spec: Pick<ServiceSpec, 'ingress' | 'labels'>): boolean {
  return isWebService(spec) || Object.keys(spec.labels).some((label) => /^traefik\.http\./i.test(label));
}

/** Reports whether the routers in the labels of the service count. Its own domains usually replace them. */
export function usesLabels(spec: Pick<ServiceSpec, 'ingress'>): boolean {
  return !hasOwnDomains(spec) || spec.ingress?.keepsLabels === true;
}

/**
 * Returns the domains of a service with the settings that all of them have, from its specification and its labels;
 * undefined if it gets no web requests.
 */
export function ingressOf(spec: Pick<ServiceSpec, 'ingress' | 'labels'>): Ingress | undefined {
  const { ingress, labels } = spec;
  const labelled = usesLabels(spec) ? summaryOf(labels) : undefined;
  if (labelled === undefined) return hasOwnDomains(spec) ? ingress : undefined;
  if (ingress === undefined) return labelled;
  const { plainHttp: _, ...secure } = labelled;
  const base = (ingress.users ?? []).length === 0 && !hasOwnDomains(spec) ? labelled : secure;
  const lists = (['routes', 'redirects', 'users', 'allowed', 'headers'] as const).map((name) => [
    name,
    [...(labelled[name] ?? []), ...(ingress[name] ?? [])],
  ]);
  return { ...base, ...ingress, ...Object.fromEntries(lists) };
}

export interface NamedTarget extends Pick<WebTarget, 'port' | 'protocol'> {
  /** The address of a domain, or the name of a router. */
  readonly name: string;
}

/** Returns where the routes of a service expect its tasks to listen. */
export function targetsOf(spec: ServiceSpec): readonly NamedTarget[] {
  const { routes = [], protocol } = spec.ingress ?? {};
  const labels = usesLabels(spec) ? traefikLabelsOf(spec.labels) : undefined;
  const routers = labels?.isEnabled === true ? labelledRoutes(labels, WILLING_SWARM).routes : [];
  return [
    ...routes.map((route) => ({
      name: claimOf(route),
      port: route.port,
      protocol: route.settings?.protocol ?? protocol ?? 'http',
    })),
    ...routers.flatMap(({ name, target }) =>
      target === undefined ? [] : { name, port: target.port, protocol: protocol ?? target.protocol },
    ),
  ];
}

/** HAProxy keeps this much room in each answer for the headers of a service. */
export const MAX_ADDED_HEADER_BYTES = 6 * 1024;

/** An ingress without domains or settings. Its lists are empty rather than absent, as in a decoded message. */
export const BLANK_INGRESS: Ingress = { routes: [], redirects: [], users: [], allowed: [], headers: [] };

export function isBlankIngress(ingress: Ingress): boolean {
  return isSameData({ ...BLANK_INGRESS, ...ingress }, BLANK_INGRESS);
}

/** Returns `spec` with the maintenance mode of `current`. */
export function withMaintenanceOf(current: ServiceSpec, spec: ServiceSpec): ServiceSpec {
  const { ingress = BLANK_INGRESS, ...others } = spec;
  const { maintenance, ...settings } = ingress;
  const isOn = current.ingress?.maintenance === true && ingressOf(spec) !== undefined;
  if (isOn === (maintenance === true)) return spec;
  if (isOn) return { ...others, ingress: { ...settings, maintenance: true } };
  return isBlankIngress(settings) ? others : { ...others, ingress: settings };
}

/** Returns the address of a route for browsers; a wildcard keeps its asterisk. */
export function urlOf({ plainHttp }: Pick<Ingress, 'plainHttp'>, route: IngressRoute): string {
  return `${plainHttp === true ? 'http' : 'https'}://${addressOf(route)}`;
}

export function urlsOf(spec: Pick<ServiceSpec, 'ingress' | 'labels'>): readonly string[] {
  const ingress = ingressOf(spec);
  return ingress === undefined ? [] : ingress.routes.map((route) => urlOf(ingress, route));
}

/** Returns the hosts and paths that a service claims, which no other service may use. */
export function claimedAddresses(spec: Pick<ServiceSpec, 'ingress' | 'labels'>): readonly string[] {
  const ingress = ingressOf(spec);
  return ingress === undefined ? [] : [...ingress.routes.map(claimOf), ...ingress.redirects];
}

export const WEB_PORTS: readonly number[] = [80, 443];

export function webPortsOf({ endpoint }: ServiceSpec): readonly PortConfig[] {
  return endpoint.ports.filter(
    ({ protocol, publishedPort }) => protocol === 'tcp' && WEB_PORTS.includes(publishedPort),
  );
}
