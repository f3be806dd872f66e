// Compares the routes before and after a change. A protection that a user ends gets a warning that names the site.

import type { ServiceSpec, WebMatch, WebRoute } from '../domain/objects.ts';
import { shortList } from '../lists.ts';
import { limitsClients } from './access.ts';
import { changedHandovers, changedIds, type Handover } from './changed-requests.ts';
import { ingressOf, keepsDomainSettings, usesLabels } from './ingress.ts';
import { siteOf } from './matches.ts';
import type { RouteTable, ServiceRoutes } from './route-table.ts';
import type { IgnoredLabels } from './traefik-labels.ts';

function protectionsOf({ steps }: WebRoute, match?: WebMatch): readonly string[] {
  const hasClientCondition = match?.conditions.some(
    ({ subject, isNegated }) => subject === 'client' && !isNegated,
  );
  return [
    ...(steps.some(({ password }) => password) ? ['password'] : []),
    ...(steps.some(({ allow }) => limitsClients(allow)) || hasClientCondition ? ['allow list'] : []),
    ...(steps.some(({ login }) => login) ? ['login'] : []),
  ];
}

/** Reports whether the same address of a login leads to another service. */
function hasOtherLogin(before: WebRoute, after: WebRoute): boolean {
  return before.steps.some(({ login: old }) =>
    after.steps.some(
      ({ login }) => old !== undefined && login?.host === old.host && login.serviceId !== old.serviceId,
    ),
  );
}

/** Describes the protection that the requests lose; undefined if they lose none. */
function lossOf({ before, after }: Handover): string | undefined {
  if (after.route.target === undefined) return undefined;
  const kept = protectionsOf(after.route, after.match);
  const who = `${kept.length === 0 ? 'everybody' : 'more clients'} can open`;
  const isOther = before.service.name !== after.service.name;
  if (before.route.refusal !== undefined) {
    const isSameRoute = !isOther && before.route.name === after.route.name;
    return (isSameRoute || before.route.isClosed === true) && kept.length > 0
      ? undefined
      : `service "${after.service.name}" now gets requests that were refused: ${who}`;
  }
  const lost = protectionsOf(before.route, before.match).filter((name) => !kept.includes(name));
  if (lost.length === 0)
    return hasOtherLogin(before.route, after.route)
      ? `another service now checks the logins of service "${after.service.name}": other users can open`
      : undefined;
  return isOther
    ? `service "${after.service.name}" now gets requests of service "${before.service.name}", without its ${lost.join(' and ')}: ${who}`
    : `service "${after.service.name}" loses its ${lost.join(' and ')}: ${who}`;
}

/** A service whose sites change their names at the same time has no request in common with before. */
function renamedLoss(
  before: ServiceRoutes | undefined,
  after: ServiceRoutes,
): readonly (readonly [string, string])[] {
  const served = ({ web }: ServiceRoutes) => web.routes.filter(({ target }) => target !== undefined);
  if (before === undefined) return [];
  const had = new Set(served(before).flatMap((route) => protectionsOf(route)));
  const kept = new Set(served(after).flatMap((route) => protectionsOf(route)));
  const lost = [...had].filter((name) => !kept.has(name));
  const known = new Set(before.web.routes.flatMap(({ matches }) => matches.map(siteOf)));
  const loss = `service "${after.name}" loses its ${lost.join(' and ')}: ${kept.size === 0 ? 'everybody' : 'more clients'} can open`;
  const sites = served(after).flatMap(({ matches }) => matches.map(siteOf));
  return lost.length === 0 ? [] : sites.filter((site) => !known.has(site)).map((site) => [loss, site]);
}

/** Returns a warning for each protection that some requests no longer have. */
export function lostProtections(before: RouteTable, after: RouteTable): readonly string[] {
  const ids = changedIds(before, after);
  if (ids.length === 0) return [];
  const { handovers, isWhole } = changedHandovers(before, after);
  const sites = new Map<string, Set<string>>();
  const add = (loss: string | undefined, site: string) =>
    loss && sites.set(loss, (sites.get(loss) ?? new Set()).add(site));
  for (const handover of handovers) add(lossOf(handover), siteOf(handover));
  for (const id of ids) {
    const entry = after.get(id);
    for (const [loss, site] of entry === undefined ? [] : renamedLoss(before.get(id), entry)) add(loss, site);
  }
  const more = isWhole
    ? []
    : ['there are too many routes to compare: skep ingress ls shows which sites are public'];
  return [...[...sites].map(([loss, names]) => `${loss} ${shortList([...names])}`), ...more];
}

/** Describes the requests that a rollback takes from a protected route. It names no service, which may be of another stack. */
export function returnedRequests(from: RouteTable, to: RouteTable): readonly string[] {
  const losses = changedHandovers(from, to).handovers.flatMap((handover) => {
    const { before, after } = handover;
    if (before.serviceId === after.serviceId || after.route.target === undefined) return [];
    const kept = protectionsOf(after.route, after.match);
    const lost = protectionsOf(before.route, before.match).filter((name) => !kept.includes(name));
    const loss = `without the ${lost.join(' and ')}: ${kept.length === 0 ? 'everybody' : 'more clients'} can open`;
    return lost.length === 0 ? [] : { loss, site: siteOf(handover) };
  });
  return [...Map.groupBy(losses, ({ loss }) => loss)].map(
    ([loss, same]) =>
      `requests return to a service ${loss} ${shortList([...new Set(same.map(({ site }) => site))])}`,
  );
}

export function refusalOf({ rules }: ServiceRoutes, { name, matches, refusal }: WebRoute): string {
  const sites = [...new Set(matches.map(siteOf))];
  const subject = sites.length > 0 ? shortList(sites) : rules.get(name) || 'a site';
  return `${subject} will not be served${rules.has(name) ? ` (router ${name})` : ''}: ${refusal}`;
}

const MAX_SHOWN = 10;

function ignoredText({ labels, reason }: IgnoredLabels): string {
  if (labels.length === 0) return reason;
  const more = labels.length > MAX_SHOWN ? ` and ${labels.length - MAX_SHOWN} more` : '';
  const shown = `${labels.slice(0, MAX_SHOWN).join(', ')}${more}`;
  return `no effect of ${labels.length === 1 ? 'the label' : 'the labels'} ${shown}: ${reason}`;
}

/** Returns warnings about the routes of a service that are not served, and its labels without effect. */
export function routeWarnings(service: ServiceRoutes | undefined): readonly string[] {
  if (service === undefined) return [];
  const refused = service.web.routes.filter(
    ({ refusal, isClosed }) => refusal !== undefined && isClosed !== true,
  );
  const more =
    refused.length > MAX_SHOWN
      ? [`${refused.length - MAX_SHOWN} more routes will not be served: see skep ingress ls`]
      : [];
  return [
    ...refused.slice(0, MAX_SHOWN).map((route) => refusalOf(service, route)),
    ...more,
    ...service.ignored.map(ignoredText),
  ];
}

/** Returns warnings about the sites that are no longer served, except for those of `exceptIds`. */
export function stoppedRouteWarnings(
  before: RouteTable,
  after: RouteTable,
  exceptIds: ReadonlySet<string> = new Set(),
): readonly string[] {
  const stopped = changedIds(before, after).flatMap((id) => {
    const [earlier, service] = [before.get(id), after.get(id)];
    if (exceptIds.has(id) || earlier === undefined || service === undefined) return [];
    const wasServed = (name: string) =>
      earlier.web.routes.some((route) => route.name === name && route.refusal === undefined);
    return service.web.routes
      .filter(({ name, refusal }) => refusal !== undefined && wasServed(name))
      .map((route) => `service "${service.name}": ${refusalOf(service, route)}`);
  });
  const more =
    stopped.length > MAX_SHOWN
      ? [`${stopped.length - MAX_SHOWN} more routes will not be served: see skep ingress ls`]
      : [];
  return [...stopped.slice(0, MAX_SHOWN), ...more];
}

/** Returns warnings about the sites that lose a protection, or are no longer served. */
export function tableChangeWarnings(before: RouteTable, after: RouteTable): readonly string[] {
  return [...lostProtections(before, after), ...stoppedRouteWarnings(before, after)];
}

type Routed = Pick<ServiceSpec, 'ingress' | 'labels'>;

function storedProtections(spec: Routed | undefined): readonly string[] {
  const { users = [], allowed = [], login } = (spec && (ingressOf(spec) ?? spec.ingress)) ?? {};
  return [
    ...(users.length > 0 ? ['password'] : []),
    ...(allowed.length > 0 ? ['allow list'] : []),
    ...(login === undefined ? [] : ['login']),
  ];
}

/** Returns warnings about protections that no site has any more, but that the user may still count on. */
export function unusedProtections(spec: Routed, before: Routed | undefined): readonly string[] {
  const ingress = ingressOf(spec);
  if (!keepsDomainSettings(spec)) {
    const removed = before?.ingress === undefined ? [] : storedProtections(before);
    return removed.length === 0
      ? []
      : [`its last domain takes its ${removed.join(' and ')} with it: a domain that you add later is public`];
  }
  if (ingress === undefined || usesLabels(spec)) return [];
  const kept = storedProtections(spec);
  const unused = storedProtections({ labels: spec.labels }).filter((name) => !kept.includes(name));
  const sites = shortList([...new Set(ingress.routes.map(siteOf))]);
  return unused.length === 0
    ? []
    : [
        `its own domains do not have the ${unused.join(' and ')} of its Traefik labels: ${kept.length === 0 ? 'everybody' : 'more clients'} can open ${sites}`,
      ];
}
