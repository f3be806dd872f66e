import { accessOf, usersOf } from '../../../lib/access/accounts.ts';
import { nodeName } from '../../../lib/cluster/nodes.ts';
import { nodeHas } from '../../../lib/domain/abilities.ts';
import type { ClusterSpec, IngressSpec, ServiceSpec } from '../../../lib/domain/objects.ts';
import { failedPrecondition } from '../../../lib/errors.ts';
import { withClosedPaths } from '../../../lib/ingress/closed-paths.ts';
import { tableChangeWarnings } from '../../../lib/ingress/protection.ts';
import { refusedOnlyIn, routeTable } from '../../../lib/ingress/route-table.ts';
import { adviceFor, hostsOf, isNameFor } from '../../../lib/ingress/site-certificates.ts';
import {
  BLANK_INGRESS_SPEC,
  dashboardServer,
  middlewareNameOf,
} from '../../../lib/ingress/swarm-settings.ts';
import { middlewareProblems } from '../../../lib/ingress/traefik-middlewares.ts';
import { shortList } from '../../../lib/lists.ts';
import { parseSubnet, subnetsOverlap } from '../../../lib/network/ip-address.ts';
import { isSameData } from '../../../lib/same-data.ts';
import { servingSpecOf } from '../../../lib/services/serving-guards.ts';
import { hasWebServer, requireAbility } from '../../store/core/manager-formats.ts';
import type { StoreView } from '../../store/store.ts';
import { requireCluster } from '../../store/store.ts';
import { HELD_HELP } from '../check/removals.ts';
import { closedPathsAfter } from './closed-path-rules.ts';
import { closedWarnings, labelWarnings } from './route-warnings.ts';
import { closedPathsOf, proxyFactsOf } from './web-routes.ts';

const FEATURE = 'the ingress settings of the swarm';

/** Returns `requested` with the stored ingress settings if it has none. Blank settings are not stored. */
export function completeIngressSpec(stored: ClusterSpec, requested: ClusterSpec): ClusterSpec {
  const { ingress = stored.ingress, ...others } = requested;
  return ingress === undefined || isSameData(ingress, BLANK_INGRESS_SPEC) ? others : { ...others, ingress };
}

/** An earlier worker would ignore the settings, and so serve the same site differently. */
function requireKnownToAll(view: StoreView): void {
  requireAbility(view, 'ingressSettings', FEATURE);
  const earlier = [...view.nodes.values()].find(
    (node) => node.description?.webServer !== undefined && !nodeHas(node, 'ingressSettings'),
  );
  if (earlier === undefined) return;
  throw failedPrecondition(
    `node "${nodeName(earlier)}" runs an earlier version of Skep without support for ${FEATURE}`,
    { help: 'upgrade all nodes first, or remove that node if it is gone' },
  );
}

function requireDashboardFor(view: StoreView, domain: string): void {
  const refuse = (reason: string, help: string) =>
    failedPrecondition(`the dashboard cannot have the domain ${domain}: ${reason}`, { help });
  const holder = [...view.services.values()].find(({ spec }) => hostsOf(spec).includes(domain));
  if (holder !== undefined)
    throw refuse(`it is a domain of service "${holder.spec.name}"`, 'use a host name of its own');
  if (dashboardServer(view.nodes.values()) === undefined) {
    const manager = [...view.nodes.values()].find(
      ({ spec, description }) => spec.role === 'manager' && description?.dashboardAddress !== undefined,
    );
    throw refuse(
      manager === undefined
        ? 'no manager serves it'
        : `manager "${nodeName(manager)}" serves it at ${manager.description?.dashboardAddress}, which is not an IP address that other nodes can reach`,
      'start skepd on the managers with --dashboard 0.0.0.0:8443',
    );
  }
  if (!hasWebServer(view)) throw refuse('no node has HAProxy', 'install it with apt-get install haproxy');
}

/** The user sees no use of such a middleware, but its site would be down, also after a rollback. */
function requireHeldMiddlewares(view: StoreView, after: IngressSpec | undefined): void {
  const services = view.servicesBy.onWeb();
  const serving = services.map((service) => ({ ...service, spec: servingSpecOf(service) }));
  const [held] = refusedOnlyIn(
    routeTable(serving, after),
    routeTable(serving, view.cluster?.spec.ingress),
    routeTable(services, after),
  );
  if (held !== undefined)
    throw failedPrecondition(`the middleware is in use by service "${held.service}"`, { help: HELD_HELP });
}

/** Throws FAILED_PRECONDITION if the nodes cannot follow the changed settings. */
export function requirePossibleIngress(view: StoreView, after: IngressSpec | undefined): void {
  const before = view.cluster?.spec.ingress;
  if (!isSameData(before?.middlewares ?? {}, after?.middlewares ?? {})) requireHeldMiddlewares(view, after);
  if (after === undefined || isSameData(before, after)) return;
  requireKnownToAll(view);
  if (after.traefikLabels !== before?.traefikLabels) requireAbility(view, 'ownProxies', '--traefik-labels');
  const domain = after.dashboardDomain;
  if (domain !== undefined && domain !== before?.dashboardDomain) requireDashboardFor(view, domain);
}

/** Throws FAILED_PRECONDITION if the service has a route on the host of the dashboard, which would share its cookie. */
export function requireNoDashboardDomain({ cluster }: StoreView, spec: ServiceSpec): void {
  const domain = cluster?.spec.ingress?.dashboardDomain;
  if (domain === undefined || !hostsOf(spec).includes(domain)) return;
  throw failedPrecondition(`service "${spec.name}": ${domain} is the domain of the dashboard`, {
    help: 'use another domain, or first free this one with skep swarm update --dashboard-domain none',
  });
}

function overlap(left: string, right: string): boolean {
  const [one, other] = [parseSubnet(left), parseSubnet(right)];
  return one !== undefined && other !== undefined && subnetsOverlap(one, other);
}

/** The largest private blocks are 10.0.0.0/8 and fc00::/7. HAProxy reads ::ffff:0:0/96 as IPv4. */
function isWide(block: string): boolean {
  const length = Number(block.split('/')[1]);
  if (block.startsWith('::ffff:')) return length < 96 + 8;
  return length < (block.includes(':') ? 7 : 8);
}

function proxyWarnings(view: StoreView, before: IngressSpec, after: IngressSpec): readonly string[] {
  const wide = after.trustedProxies
    .filter((block) => isWide(block) && !before.trustedProxies.includes(block))
    .map(
      (block) => `all clients in ${block} can now claim any address, and pass allow lists and rate limits`,
    );
  const removed = before.trustedProxies.filter((block) => !after.trustedProxies.includes(block));
  if (removed.length === 0) return wide;
  // The clients of a proxy that is not trusted all have its address.
  const sites = [...routeTable(view.services.values(), after).values()]
    .flatMap(({ web }) => web.routes)
    .filter(({ steps }) =>
      steps.some(({ allow }) =>
        allow?.blocks.some((block) => removed.some((proxy) => overlap(block, proxy))),
      ),
    )
    .flatMap(({ matches }) => matches.map(({ host, path }) => `${host || '*'}${path}`));
  if (sites.length === 0) return wide;
  return [
    ...wide,
    `every client of the removed proxies can open ${shortList([...new Set(sites)])}: the allow list contains the address of the proxy`,
  ];
}

function middlewareWarnings(before: IngressSpec, after: IngressSpec): readonly string[] {
  const changed = Object.keys(after.middlewares).filter(
    (key) => after.middlewares[key] !== before.middlewares[key],
  );
  const names = new Set(changed.map(middlewareNameOf));
  const known = new Set(middlewareProblems(before.middlewares).map(({ name }) => name));
  return middlewareProblems(after.middlewares)
    .filter(({ name }) => names.has(name.toLowerCase()) || !known.has(name))
    .map(({ name, reason }) => `routes with the middleware ${name} will not be served: ${reason}`);
}

function dashboardWarnings(view: StoreView, { acme }: ClusterSpec, domain: string): readonly string[] {
  const isUploaded = [...view.certificates.values()].some(
    ({ source, names }) => source === 'own' && names.some((name) => isNameFor(name, domain)),
  );
  const advice = isUploaded ? '' : adviceFor(domain, acme);
  const publishers = [80, 443].flatMap((publishedPort) =>
    view.servicesBy
      .onPort({ publishedPort, protocol: 'tcp' })
      .map(
        ({ spec }) =>
          `service "${spec.name}" publishes port ${publishedPort} and gets all requests there: ${domain} will work once that port is no longer published`,
      ),
  );
  const hasUsers = usersOf(view.cluster).length > 0 || accessOf(view.cluster).signOn !== undefined;
  return [
    ...publishers,
    ...(advice === '' ? [] : [`browsers will not trust the certificate of ${domain}: ${advice}`]),
    ...(hasUsers ? [] : [`${domain} will open once the dashboard has a user: skep dashboard user add NAME`]),
  ];
}

/** Returns warnings about the sites that the new settings take away or open, and about settings without effect. */
export function ingressSpecWarnings(view: StoreView, spec: ClusterSpec): readonly string[] {
  const before = view.cluster?.spec.ingress ?? BLANK_INGRESS_SPEC;
  const after = spec.ingress ?? BLANK_INGRESS_SPEC;
  if (isSameData(before, after)) return [];
  const domain = after.dashboardDomain;
  const tableWith = (settings: IngressSpec) => routeTable(view.services.values(), settings);
  const closed = closedPathsAfter(view, [{ kind: 'put', object: { ...requireCluster(view), spec } }]);
  return [
    ...closedWarnings(
      view,
      closed.filter((path) => !closedPathsOf(view).includes(path)),
    ),
    ...labelWarnings(view, { ...proxyFactsOf(view), settings: after }, tableWith(after)),
    ...middlewareWarnings(before, after),
    ...tableChangeWarnings(
      withClosedPaths(tableWith(before), closedPathsOf(view)),
      withClosedPaths(tableWith(after), closed),
    ),
    ...proxyWarnings(view, before, after),
    ...(domain === undefined || domain === before.dashboardDomain
      ? []
      : dashboardWarnings(view, spec, domain)),
  ];
}
