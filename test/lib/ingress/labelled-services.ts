import { specOfCreate } from '../../../cli/commands/service/core/service-flags.ts';
import type { Flags } from '../../../cli/flag-values.ts';
import type { IngressSpec, WebMatch, WebRoute } from '../../../lib/domain/objects.ts';
import { type RouteTable, routeTable, type WebService } from '../../../lib/ingress/route-table.ts';
import { BLANK_INGRESS_SPEC } from '../../../lib/ingress/swarm-settings.ts';
import { isHostOf } from '../../../lib/ingress/traefik-rule.ts';

export const HASH = '{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g=';
export const PORT = 'services.web.loadbalancer.server.port=8080';
export const PASSWORD = `middlewares.auth.basicauth.users=ann:${HASH}`;

/** Returns the labels of a router for HTTPS. Later labels replace earlier ones. */
export function router(name: string, rule: string, ...options: readonly string[]): readonly string[] {
  return [`rule=${rule}`, 'entrypoints=websecure', ...options].map((option) => `routers.${name}.${option}`);
}

/** Labels get `traefik.http.` in front, unless they begin with `traefik.`. */
export type Described = readonly string[] | (Flags & { readonly labels?: readonly string[] });

export function serviceOf(name: string, described: Described, createdAtMs: number): WebService {
  const { labels, ...flags } = 'length' in described ? { labels: described as readonly string[] } : described;
  const label = labels && [
    'traefik.enable=true',
    ...labels.map((line) => line.replace(/^(?!traefik\.)/, 'traefik.http.')),
  ];
  const all = { name, ...(label && { label }), ...flags };
  return { id: name, createdAtMs, spec: specOfCreate('web:1', [], all, { environment: {}, files: {} }) };
}

/** Returns the routes of services by name, the oldest first. */
export function tableOf(
  services: Readonly<Record<string, Described>>,
  settings: Partial<IngressSpec> = {},
): RouteTable {
  const all = Object.entries(services).map(([name, described], index) => serviceOf(name, described, index));
  return routeTable(all, { ...BLANK_INGRESS_SPEC, ...settings });
}

function fits({ scheme, host, path, pathKind, conditions }: WebMatch, url: URL): boolean {
  const hasPath = {
    exact: url.pathname === path,
    prefix: url.pathname.startsWith(path),
    below: `${url.pathname}/`.startsWith(`${path}/`),
  }[pathKind];
  return (
    `${scheme}:` === url.protocol &&
    (host === '' || isHostOf(url.hostname, host)) &&
    hasPath &&
    conditions.length === 0
  );
}

export function routeFor(
  table: RouteTable,
  address: string,
): (WebRoute & { readonly service: string }) | undefined {
  const url = new URL(address);
  const found = [...table].flatMap(([service, { web }]) =>
    web.routes.flatMap((route) =>
      route.matches
        .filter((match) => fits(match, url))
        .map(({ priority }) => ({ priority, route: { ...route, service } })),
    ),
  );
  const ageOf = ({ route }: (typeof found)[number]) => table.get(route.service)?.web.createdAtMs ?? 0;
  return found.sort((left, right) => right.priority - left.priority || ageOf(left) - ageOf(right))[0]?.route;
}

/** Describes what a request meets: `password shop:8080`, `redirect`, `refused` or `none`. */
export function fateOf(table: RouteTable, address: string): string {
  const route = routeFor(table, address);
  if (route === undefined) return 'none';
  if (route.refusal !== undefined) return 'refused';
  const kinds = route.steps.flatMap((step) => Object.keys(step));
  if (address.startsWith('http:') && kinds.includes('https')) return 'redirect';
  const end = route.target === undefined ? 'none' : `${route.service}:${route.target.port}`;
  return [...kinds.filter((kind) => kind !== 'https'), end].join(' ');
}
