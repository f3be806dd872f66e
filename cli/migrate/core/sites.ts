// Who serves the sites of Traefik's labels after a switch.

import { fieldsOf } from '../../../docker-api/json/fields.ts';
import { parseService } from '../../../docker-api/swarm/service-request.ts';
import { nodeName } from '../../../lib/cluster/nodes.ts';
import type { ServiceSpec } from '../../../lib/domain/objects.ts';
import { tryOr } from '../../../lib/errors.ts';
import { webPortsOf } from '../../../lib/ingress/ingress.ts';
import { listRoutes, type RouteFacts } from '../../../lib/ingress/route-list.ts';
import { refusedOnlyIn, routeTable, type WebService } from '../../../lib/ingress/route-table.ts';
import { traefikLabelsOf } from '../../../lib/ingress/traefik-labels.ts';
import { SERVE_COMMAND, whyLabelsUnserved } from '../../../lib/ingress/unserved-labels.ts';
import { hasSocket, isPlainTraefik, mayBeOwnProxy } from '../../../lib/services/own-proxies.ts';
import { wantsNoTasks } from '../../../lib/services/service-mode.ts';
import { isMarked } from './docker-changes.ts';
import { type Facts, runningTasks } from './facts.ts';
import type { Group } from './plan.ts';
import { isOnHostNetwork } from './plan-service.ts';
import type { Sites } from './record.ts';

export interface SkepWeb extends RouteFacts {
  /** Reports whether a host has or will get a certificate that browsers trust. */
  readonly isTrusted: (host: string) => boolean;
}

/** The services of both swarms, with the names of their networks in place of IDs. */
interface Sides {
  readonly moving: readonly WebService[];
  readonly staying: readonly WebService[];
  readonly present: readonly WebService[];
}

const OTHER_ROUTER = /^traefik\.(?:tcp|udp)\.routers\./i;

const runs = ({ spec }: WebService) => !wantsNoTasks(spec);
const isProxy = ({ spec }: WebService) => mayBeOwnProxy(spec);
const isSite = (one: WebService) =>
  runs(one) && !isProxy(one) && traefikLabelsOf(one.spec.labels) !== undefined;

function reaches({ spec }: WebService, other: WebService): boolean {
  const targets = other.spec.task.networks.map(({ target }) => target);
  return (
    [spec, other.spec].some(isOnHostNetwork) ||
    spec.task.networks.some(({ target }) => targets.includes(target))
  );
}

function withNetworkNames(spec: ServiceSpec, names: ReadonlyMap<string, string>): ServiceSpec {
  const networks = spec.task.networks.map((one) => ({ ...one, target: names.get(one.target) ?? one.target }));
  return { ...spec, task: { ...spec.task, networks } };
}

function sidesOf(facts: Facts, group: Group, skep: SkepWeb): Sides {
  const names = new Map([
    ...facts.networks.map(({ Id, Name }) => [Id, Name] as const),
    ...skep.networks.map(({ id, spec }) => [id, spec.name] as const),
  ]);
  const named = (id: string, spec: ServiceSpec | undefined) =>
    spec ? { id, createdAtMs: Number.MAX_SAFE_INTEGER, spec: withNetworkNames(spec, names) } : [];
  return {
    moving: group.services.flatMap(({ docker, request }) => named(docker.ID, request?.spec)),
    staying: facts.services
      .filter(({ ID, Spec }) => !isMarked(Spec) && !group.services.some(({ docker }) => docker.ID === ID))
      .flatMap(({ ID, Spec }) =>
        named(
          ID,
          tryOr(() => parseService(fieldsOf(Spec)).spec, undefined),
        ),
      ),
    present: skep.services.map((one) => ({ ...one, spec: withNetworkNames(one.spec, names) })),
  };
}

/** Returns the routers of `sites` that only work with the labels of the services in the other swarm. */
function tornRoutes(sites: readonly WebService[], here: readonly WebService[], there: readonly WebService[]) {
  return refusedOnlyIn(routeTable(here, undefined), routeTable([...here, ...there], undefined))
    .filter(({ service }) => sites.some(({ spec }) => spec.name === service))
    .map(
      ({ service, route }) =>
        `the router ${route} of ${service} needs labels that would be in the other swarm`,
    );
}

function lossesInDocker({ moving, staying }: Sides): readonly string[] {
  const proxies = staying.filter(isProxy).filter(runs);
  const sites = staying.filter(isSite);
  const served = sites.filter((site) => proxies.some((proxy) => reaches(proxy, site)));
  const isNeededBy = (site: WebService, one: WebService) =>
    isProxy(one)
      ? reaches(one, site) && !served.includes(site)
      : hasSocket(one.spec) &&
        proxies.some((proxy) => !hasSocket(proxy.spec) && reaches(proxy, one) && reaches(proxy, site));
  return [
    ...sites.flatMap((site) =>
      moving
        .filter((one) => runs(one) && isNeededBy(site, one))
        .map(({ spec }) => `${site.spec.name} stays in Docker, where its sites need ${spec.name}`),
    ),
    ...tornRoutes(served, staying, moving),
  ];
}

/** A proxy that arrives gets the labels and the ports that Skep's ingress has had. */
function lossesInSkep({ moving, present }: Sides, { settings, labelOwner }: SkepWeb): readonly string[] {
  if (whyLabelsUnserved(settings, labelOwner) !== undefined) return [];
  const takers = moving.filter(
    (one) =>
      webPortsOf(one.spec).some(({ publishMode }) => publishMode !== 'host') ||
      (isProxy(one) && settings?.traefikLabels === undefined),
  );
  return present
    .filter((site) => isSite(site) && !takers.some((one) => isProxy(one) && runs(one) && reaches(one, site)))
    .flatMap((site) =>
      takers.map(({ spec }) => `${spec.name} would take the requests for ${site.spec.name} in Skep`),
    );
}

/** A proxy with files may have routes to any of its neighbours. */
function unknownRoutes({ moving }: Sides, proxy: WebService): readonly string[] {
  if (isPlainTraefik(proxy.spec)) return [];
  return moving
    .filter((one) => runs(one) && !isProxy(one) && reaches(proxy, one))
    .filter(({ spec }) => !Object.keys(spec.labels).some((label) => /^traefik\./i.test(label)))
    .map(
      ({ spec }) =>
        `the files of ${proxy.spec.name} may have routes to ${spec.name}, which has none in its labels`,
    );
}

function routesOf(skep: RouteFacts, { services, nodeIds }: Sites) {
  const nodes = skep.nodes.filter(({ id }) => nodeIds.includes(id));
  return listRoutes({ ...skep, nodes }).routes.filter(
    ({ service, isFromLabels }) => isFromLabels && services.includes(service),
  );
}

/** Returns why Skep's ingress does not serve all of the sites. */
export function unservedSites(skep: RouteFacts, sites: Sites): readonly string[] {
  const unserved = whyLabelsUnserved(skep.settings, skep.labelOwner);
  if (unserved !== undefined) return [`${unserved}; run ${SERVE_COMMAND}`];
  return [
    ...skep.nodes
      .filter(({ id, description }) => sites.nodeIds.includes(id) && description?.webServer === undefined)
      .map((node) => `Skep's node ${nodeName(node)} has no HAProxy`),
    ...routesOf(skep, sites)
      .filter(({ state }) => state !== 'served')
      .map(({ address, service, reason }) => `${address} of ${service}: ${reason}`),
  ];
}

/** Returns what Traefik does for a site, and what no route of Skep stands for. */
function lostAbilities(
  { spec }: WebService,
  skep: SkepWeb,
  routes: ReturnType<typeof routesOf>,
): readonly string[] {
  const own = routes.filter(({ service }) => service === spec.name);
  const labels = traefikLabelsOf(spec.labels);
  if (Object.keys(spec.labels).some((label) => OTHER_ROUTER.test(label)))
    return [`${spec.name} has a router for TCP or UDP; publish its port instead`];
  if (own.length === 0 && labels?.isEnabled && labels.routers.size + labels.middlewares.size === 0) {
    const table = routeTable(skep.services, skep.settings);
    const { id } = skep.services.find((one) => one.spec === spec) ?? {};
    const steps = [...table.values()].flatMap(({ web }) => web.routes.flatMap((route) => route.steps));
    if (!steps.some(({ login, errorPage }) => (login ?? errorPage)?.serviceId === id))
      return [`${spec.name} has no router, and Skep has no default rule`];
  }
  return own
    .filter(
      ({ route, host }) =>
        labels?.routers.get(route)?.has('tls.certresolver') && host && !skep.isTrusted(host),
    )
    .map(
      ({ host }) => `browsers would refuse the certificate of ${host}; run skep swarm update --acme-server`,
    );
}

/** Returns the IDs of Skep's nodes that get the visitors of these proxies. */
function entrancesOf(facts: Facts, proxies: readonly WebService[]): readonly string[] {
  const hasMesh = proxies.some(({ spec }) =>
    webPortsOf(spec).some(({ publishMode }) => publishMode !== 'host'),
  );
  const homes = proxies
    .flatMap(({ id }) => runningTasks(facts.tasks.get(id) ?? []))
    .map(({ nodeId }) => nodeId);
  return [...facts.successors].flatMap(([id, { node }]) =>
    hasMesh || homes.length === 0 || homes.includes(id) ? node.id : [],
  );
}

function heldPorts(facts: Facts, { id, spec }: WebService, { nodeIds }: Sites): readonly string[] {
  const tasks = runningTasks(facts.tasks.get(id) ?? []);
  const shared = [...facts.successors].filter(([, one]) => one.isSameServer && nodeIds.includes(one.node.id));
  return webPortsOf(spec)
    .filter(({ publishMode }) =>
      shared.some(([dockerId]) => publishMode !== 'host' || tasks.some(({ nodeId }) => nodeId === dockerId)),
    )
    .map(({ publishedPort }) => `${spec.name} keeps port ${publishedPort} in Docker, which Skep needs`);
}

/** Returns the sites that Skep's ingress has to serve, and why a site of either swarm would go down. */
export function planSites(
  facts: Facts,
  group: Group,
  skep: SkepWeb,
): { readonly sites?: Sites; readonly losses: readonly string[] } {
  const sides = sidesOf(facts, group, skep);
  const { moving, staying, present } = sides;
  const left = staying.filter(isProxy);
  const arriving = moving.find(isProxy);
  const isServing = whyLabelsUnserved(skep.settings, skep.labelOwner) === undefined;
  const hasProxy = (site: WebService) => {
    if (!isServing && present.some((one) => isProxy(one) && runs(one) && reaches(one, site))) return true;
    if (left.some((one) => reaches(one, site))) return false;
    return arriving !== undefined || skep.settings?.traefikLabels === 'ignore';
  };
  const services = [...present, ...moving];
  const losses = [
    ...lossesInDocker(sides),
    ...lossesInSkep(sides, skep),
    ...left.flatMap((proxy) => unknownRoutes(sides, proxy)),
    ...tornRoutes(moving.filter(isSite).filter(hasProxy), services, staying),
  ];
  const orphans = moving.filter((one) => isSite(one) && !hasProxy(one));
  if (orphans.length === 0) return { losses };
  const sites = { services: orphans.map(({ spec }) => spec.name), nodeIds: entrancesOf(facts, left) };
  const after: SkepWeb = {
    ...skep,
    services,
    networks: skep.networks.map((one) => ({ ...one, id: one.spec.name })),
    ...(arriving &&
      skep.settings?.traefikLabels === undefined && {
        labelOwner: { name: arriving.spec.name, role: 'guarding', isGone: false },
      }),
  };
  const routes = routesOf(after, sites);
  losses.push(
    ...unservedSites(after, sites),
    ...orphans.flatMap((site) => lostAbilities(site, after, routes)),
    ...staying.flatMap((one) => heldPorts(facts, one, sites)),
  );
  return { sites, losses: [...new Set(losses)] };
}
