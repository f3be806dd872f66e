import { nodeHas } from '../../../lib/domain/abilities.ts';
import type { Ingress, PortConfig, Service, ServiceSpec } from '../../../lib/domain/objects.ts';
import { failedPrecondition, invalidArgument } from '../../../lib/errors.ts';
import { claimOf } from '../../../lib/ingress/domain.ts';
import {
  BLANK_INGRESS,
  hasOwnDomains,
  ingressOf,
  isBlankIngress,
  keepsDomainSettings,
  MAX_ADDED_HEADER_BYTES,
  targetsOf,
  WEB_PORTS,
  webPortsOf,
} from '../../../lib/ingress/ingress.ts';
import { unusedProtections } from '../../../lib/ingress/protection.ts';
import { shortList } from '../../../lib/lists.ts';
import { isSameData } from '../../../lib/same-data.ts';
import { mayBeOwnProxy } from '../../../lib/services/own-proxies.ts';
import { counted } from '../../../lib/text/units.ts';
import { hasWebServer } from '../../store/core/manager-formats.ts';
import type { StoreView } from '../../store/store.ts';
import { certificateWarnings } from './certificate-rules.ts';
import { routesOf, whyLabelsUnservedIn } from './web-routes.ts';

/**
 * Removes ingress settings that have no effect. Removing the last domain of a service also removes its other ingress
 * settings. If the service had no domain before, these settings stay, so that the validation can report them.
 */
export function completeIngress(spec: ServiceSpec, before: ServiceSpec | undefined): ServiceSpec {
  const { ingress, ...others } = spec;
  if (ingress === undefined) return spec;
  const { maintenance, ...settings } = ingress;
  const next: Ingress = { ...BLANK_INGRESS, ...settings, ...(maintenance === true ? { maintenance } : {}) };
  const isRemoved = before !== undefined && keepsDomainSettings(before) && !keepsDomainSettings(spec);
  return isBlankIngress(next) || isRemoved ? others : { ...others, ingress: next };
}

/** Reports whether the service is attached to the host network; `spec` must contain network IDs. */
function isOnHostNetwork({ networks }: StoreView, { task }: ServiceSpec): boolean {
  return task.networks.some(({ target }) => networks.get(target)?.spec.driver === 'host');
}

/** Throws INVALID_ARGUMENT for domains of a service on the host network. */
export function requireReachable(view: StoreView, spec: ServiceSpec): void {
  const { name, ingress } = spec;
  if (ingress === undefined || !isOnHostNetwork(view, spec)) return;
  throw invalidArgument(
    `service "${name}": a service on the network "host" cannot have domains: its tasks have no addresses of their own`,
    { help: 'use another network' },
  );
}

function newWebPort(spec: ServiceSpec, before: ServiceSpec | undefined): PortConfig | undefined {
  const publishedBefore =
    before === undefined ? [] : webPortsOf(before).map(({ publishedPort }) => publishedPort);
  return webPortsOf(spec).find(({ publishedPort }) => !publishedBefore.includes(publishedPort));
}

/** Throws FAILED_PRECONDITION when the service newly publishes a port that the domains of services need. */
export function requireOpenWebPorts({ servicesBy }: StoreView, spec: ServiceSpec, before?: Service): void {
  const port = newWebPort(spec, before?.spec);
  if (port === undefined) return;
  const others = servicesBy.withDomains();
  const other = hasOwnDomains(spec) ? spec : others.find(({ id }) => id !== before?.id)?.spec;
  if (other === undefined) return;
  const otherCount = others.filter(
    (service) => service.spec.name !== other.name && service.id !== before?.id,
  ).length;
  const holders = `service "${other.name}"${otherCount === 0 ? '' : ` and ${counted(otherCount, 'other')}`}`;
  throw failedPrecondition(
    `service "${spec.name}": port ${port.publishedPort} cannot be published: it would take the requests for the domains of ${holders}`,
    { help: 'give this service a domain instead: --domain' },
  );
}

/** Throws FAILED_PRECONDITION if a domain that is added to those of the labels cannot get their protection. */
export function requireProtectedAdditions(
  view: StoreView,
  spec: ServiceSpec,
  before: Service | undefined,
): void {
  if (spec.ingress?.keepsLabels !== true || before === undefined) return;
  const known = new Set(before.spec.ingress?.routes.map(claimOf));
  const added = new Set(spec.ingress.routes.map(claimOf).filter((claim) => !known.has(claim)));
  if (added.size === 0) return;
  const { routes = [] } =
    routesOf(view, [{ kind: 'put', object: { ...before, spec } }]).get(before.id)?.web ?? {};
  const refused = routes.find(({ name, refusal }) => added.has(name) && refusal !== undefined);
  if (refused === undefined) return;
  throw failedPrecondition(`service "${spec.name}": ${refused.name} cannot be added: ${refused.refusal}`, {
    help: 'add the domain to the rules in the labels instead',
  });
}

function barriersOf({ ingress }: ServiceSpec): readonly string[] {
  return [
    ...(ingress?.maintenance === true ? ['a maintenance page'] : []),
    ...(ingress?.users?.length ? ['a password'] : []),
    ...(ingress?.allowed?.length ? ['an allow list'] : []),
    ...(ingress?.login === undefined ? [] : ['a login']),
  ];
}

/** Throws FAILED_PRECONDITION if the user wants to close a site whose requests do not pass Skep. */
export function requireEffectiveBarriers(
  view: StoreView,
  spec: ServiceSpec,
  before: Service | undefined,
): void {
  const present = before === undefined ? [] : barriersOf(before.spec);
  const added = barriersOf(spec).find((barrier) => !present.includes(barrier));
  const reason = added === undefined || hasOwnDomains(spec) ? undefined : whyLabelsUnservedIn(view);
  if (reason === undefined) return;
  throw failedPrecondition(`service "${spec.name}": ${added} of Skep would have no effect: ${reason}`, {
    help: 'use a middleware in the labels instead',
  });
}

/** Warns about the routes that nodes of earlier releases send to a port of the wrong version. */
function portWarnings(
  view: StoreView,
  spec: ServiceSpec,
  before: ServiceSpec | undefined,
): readonly string[] {
  if (before === undefined || isSameData(before.task, spec.task)) return [];
  const end = spec.release === undefined ? 'runs, or a failed update is rolled back' : 'is promoted';
  const ports = new Map(targetsOf(before).map(({ name, port }) => [name, port]));
  const hasEarlierNode = [...view.nodes.values()].some(
    (node) => node.description?.webServer !== undefined && !nodeHas(node, 'versionPorts'),
  );
  return (hasEarlierNode ? targetsOf(spec) : []).flatMap(({ name, port }) => {
    const old = ports.get(name) ?? port;
    return old === port
      ? []
      : `${name} uses port ${port} at once: if the running version only listens on ${old}, its requests get the status 503 until the new one ${end}`;
  });
}

/** Sites of Traefik's labels do not prevent publishing the ports, because Traefik itself must be able to get them back. */
function takenPortWarnings(
  view: StoreView,
  spec: ServiceSpec,
  before: ServiceSpec | undefined,
): readonly string[] {
  const port = newWebPort(spec, before);
  if (port === undefined || !hasWebServer(view) || whyLabelsUnservedIn(view) !== undefined) return [];
  if (mayBeOwnProxy(spec) && view.cluster?.spec.ingress?.traefikLabels === undefined) return [];
  const names = view.servicesBy
    .onWeb()
    .map((service) => service.spec.name)
    .filter((name) => name !== spec.name);
  if (names.length === 0) return [];
  return [
    `it takes all requests on port ${port.publishedPort} from the sites of ${shortList(names)}; to keep them, give it a domain instead`,
  ];
}

function headerWarnings(spec: ServiceSpec): readonly string[] {
  const text = (ingressOf(spec)?.headers ?? []).map(({ name, value }) => name + value).join('');
  const bytes = new TextEncoder().encode(text).length;
  if (bytes <= MAX_ADDED_HEADER_BYTES) return [];
  return [
    `its headers have ${bytes} bytes: with more than ${MAX_ADDED_HEADER_BYTES}, large pages can fail with status 500`,
  ];
}

/** Returns warnings about domains that do not work yet, and about protections that nothing uses. */
export function ingressWarnings(view: StoreView, spec: ServiceSpec, before?: ServiceSpec): readonly string[] {
  const warnings = [
    ...unusedProtections(spec, before),
    ...headerWarnings(spec),
    ...portWarnings(view, spec, before),
    ...takenPortWarnings(view, spec, before),
  ];
  if (ingressOf(spec) === undefined) return warnings;
  if (!hasOwnDomains(spec) && (mayBeOwnProxy(spec) || whyLabelsUnservedIn(view) !== undefined))
    return warnings;
  if (isOnHostNetwork(view, spec))
    return [...warnings, 'its Traefik labels make no route: tasks on the network "host" have no addresses'];
  const others = WEB_PORTS.flatMap((publishedPort) =>
    view.servicesBy
      .onPort({ publishedPort, protocol: 'tcp' })
      .map(({ spec: { name } }) => ({ name, publishedPort })),
  );
  const ownPublishers = webPortsOf(spec).map(({ publishedPort }) => ({ name: spec.name, publishedPort }));
  const publishers = [...others.filter(({ name }) => name !== spec.name), ...ownPublishers];
  for (const { name, publishedPort } of publishers) {
    warnings.push(
      `service "${name}" publishes port ${publishedPort} and gets all requests there: the domains will work once that port is no longer published`,
    );
  }
  if (!hasWebServer(view))
    warnings.push(
      'no node can serve domains yet: install HAProxy 2.6 or later on the nodes with apt-get install haproxy',
    );
  return [...warnings, ...certificateWarnings(view, spec)];
}
