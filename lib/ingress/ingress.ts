import type { Ingress, IngressRoute, Labels, ServiceSpec } from '../domain/objects.ts';
import { isSameData } from '../same-data.ts';
import { addressOf, claimOf } from './domain.ts';
import { type LabelledRoutes, readLabels } from './traefik-labels.ts';

const NO_ROUTES: LabelledRoutes = { ingress: undefined, ignored: [] };

/** A cache, because the managers need the routes of all services in every pass. Labels are never changed in place. */
const routesByLabels = new WeakMap<Labels, LabelledRoutes>();

function labelledRoutes(labels: Labels): LabelledRoutes {
  const cached = routesByLabels.get(labels);
  if (cached !== undefined) return cached;
  const isRouted = Object.keys(labels).some((label) => /^traefik\./i.test(label));
  const parsed = isRouted ? readLabels(labels) : NO_ROUTES;
  routesByLabels.set(labels, parsed);
  return parsed;
}

/** Reports whether the service specifies domains directly. Its Traefik labels are then ignored. */
export function hasOwnDomains({ ingress }: Pick<ServiceSpec, 'ingress'>): boolean {
  return ingress !== undefined && ingress.routes.length > 0;
}

/** Returns the routes and web settings of a service, from its specification or its labels; undefined without routes. */
export function ingressOf(spec: Pick<ServiceSpec, 'ingress' | 'labels'>): Ingress | undefined {
  const { ingress, labels } = spec;
  if (hasOwnDomains(spec)) return ingress;
  const labelled = labelledRoutes(labels).ingress;
  if (labelled === undefined || ingress === undefined) return labelled;
  // A stored list is empty if it was never set, so only one with items replaces that of the labels.
  const settings = Object.entries(ingress).filter(([, value]) => !Array.isArray(value) || value.length > 0);
  const headers = [...(labelled.headers ?? []), ...(ingress.headers ?? [])];
  const { plainHttp: _, ...secure } = labelled;
  const base = (ingress.users ?? []).length === 0 ? labelled : secure;
  return { ...base, ...Object.fromEntries(settings), ...(headers.length === 0 ? {} : { headers }) };
}

/** Returns the service with the routes and settings of its labels as its own, so that more domains can be added. */
export function withOwnDomains(spec: ServiceSpec): ServiceSpec {
  const ingress = ingressOf(spec);
  return ingress === undefined ? spec : { ...spec, ingress };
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

/** Returns warnings about the Traefik labels that have no effect. */
export function labelWarnings(spec: Pick<ServiceSpec, 'ingress' | 'labels'>): readonly string[] {
  if (hasOwnDomains(spec)) return [];
  return labelledRoutes(spec.labels).ignored.map(({ labels, reason }) => {
    const more = labels.length > MAX_SHOWN ? ` and ${labels.length - MAX_SHOWN} more` : '';
    const shown = `${labels.slice(0, MAX_SHOWN).join(', ')}${more}`;
    return `no effect of ${labels.length === 1 ? 'the label' : 'the labels'} ${shown}: ${reason}`;
  });
}

const MAX_SHOWN = 10;
