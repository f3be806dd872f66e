import type { Ingress, IngressRoute, Labels, ServiceSpec } from '../domain/objects.ts';
import { isSameData } from '../same-data.ts';
import { addressOf, claimOf } from './domain.ts';
import { type LabelledRoutes, readLabels } from './traefik-labels.ts';

const NO_ROUTES: LabelledRoutes = { ingress: undefined, ignored: [] };

/** A cache, because the managers need the routes of all services in every pass. Labels are never changed in place. */
const routesByLabels = new WeakMap<Labels, LabelledRoutes>();

function labelledRoutes(labels: Labels): LabelledRoutes {
  const found = routesByLabels.get(labels);
  if (found !== undefined) return found;
  const isRouted = Object.keys(labels).some((label) => /^traefik\./i.test(label));
  const read = isRouted ? readLabels(labels) : NO_ROUTES;
  routesByLabels.set(labels, read);
  return read;
}

/** Reports whether the service has domains without Traefik labels. These labels are then ignored. */
export function hasOwnDomains({ ingress }: Pick<ServiceSpec, 'ingress'>): boolean {
  return ingress !== undefined && ingress.routes.length > 0;
}

/** Returns which web requests a service gets; undefined for none. */
export function ingressOf(spec: Pick<ServiceSpec, 'ingress' | 'labels'>): Ingress | undefined {
  const { ingress, labels } = spec;
  if (hasOwnDomains(spec)) return ingress;
  const labelled = labelledRoutes(labels).ingress;
  if (labelled === undefined || ingress === undefined) return labelled;
  const { routes: _, redirects, ...settings } = ingress;
  return { ...labelled, ...settings, ...(redirects.length === 0 ? {} : { redirects }) };
}

/** An ingress without domains and settings. Decoded messages always contain these lists. */
export const BLANK_INGRESS: Ingress = { routes: [], redirects: [], users: [], allowed: [], headers: [] };

export function isBlankIngress(ingress: Ingress): boolean {
  return isSameData({ ...BLANK_INGRESS, ...ingress }, BLANK_INGRESS);
}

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

/** Returns the hosts with paths that only one service can have. */
export function claimedAddresses(spec: Pick<ServiceSpec, 'ingress' | 'labels'>): readonly string[] {
  const ingress = ingressOf(spec);
  return ingress === undefined ? [] : [...ingress.routes.map(claimOf), ...ingress.redirects];
}

/** Returns the Traefik labels without effect, as sentences for warnings. */
export function labelWarnings(spec: Pick<ServiceSpec, 'ingress' | 'labels'>): readonly string[] {
  if (hasOwnDomains(spec)) return [];
  return labelledRoutes(spec.labels).ignored.map(({ labels, reason }) => {
    const more = labels.length > MAX_SHOWN ? ` and ${labels.length - MAX_SHOWN} more` : '';
    const shown = `${labels.slice(0, MAX_SHOWN).join(', ')}${more}`;
    return `no effect of ${labels.length === 1 ? 'the label' : 'the labels'} ${shown}: ${reason}`;
  });
}

const MAX_SHOWN = 10;
