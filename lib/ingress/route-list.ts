// What happens to the requests for each host and path, for people to read.

import { nodeName } from '../cluster/nodes.ts';
import type {
  ClosedPath,
  IngressSpec,
  Network,
  Node,
  OwnProxy,
  Task,
  WebCondition,
  WebMatch,
  WebRoute,
  WebStep,
} from '../domain/objects.ts';
import { shortList } from '../lists.ts';
import { isSameData } from '../same-data.ts';
import { limitsClients } from './access.ts';
import { releaseCommand } from './closed-paths.ts';
import { claimOf } from './domain.ts';
import { GIVEN_UP } from './domain-moves.ts';
import { isProtected } from './guards.ts';
import { webPortsOf } from './ingress.ts';
import { covers } from './matches.ts';
import { hostsCovering } from './priorities.ts';
import { routeTable, type WebService } from './route-table.ts';
import { dashboardServer } from './swarm-settings.ts';
import { SERVE_COMMAND, whyLabelsUnserved } from './unserved-labels.ts';

export interface ListedRoute {
  /** `https` if plain HTTP is redirected or gets no answer, `http(s)` if both are served. */
  readonly scheme: 'http' | 'https' | 'http(s)';
  /** Empty for any host. */
  readonly host: string;
  /** The host, the path and further conditions; the rule of a router that matches no request. */
  readonly address: string;
  /** Empty for the dashboard. */
  readonly service: string;
  /** The name of the router or domain; empty for the dashboard. */
  readonly route: string;
  readonly protection: readonly string[];
  /** `waiting`: nothing is wrong with the route, but no node serves it yet. `closed`: it was removed. */
  readonly state: 'served' | 'waiting' | 'not-served' | 'closed';
  readonly reason: string;
  /** What the route does other than passing requests to tasks, such as a redirect. */
  readonly note: string;
  /** False if the route matches no request, so that it has no URL. */
  readonly hasRequests: boolean;
  readonly isFromLabels: boolean;
  /** The reason only applies to the nodes that it names, so others may serve the route. */
  readonly failsOnNodes?: true;
}

export interface RouteList {
  readonly routes: readonly ListedRoute[];
  /** About labels without effect, and other differences to Traefik. */
  readonly warnings: readonly string[];
}

export interface RouteFacts {
  readonly services: readonly WebService[];
  readonly closedPaths?: readonly ClosedPath[] | undefined;
  readonly settings: IngressSpec | undefined;
  readonly labelOwner?: OwnProxy | undefined;
  readonly nodes: readonly Node[];
  readonly networks: readonly Network[];
  /** The IDs of the services that {@link unreachableServices} returns. */
  readonly unreachable: ReadonlySet<string>;
}

/** One match with its route. */
interface Claim {
  readonly service: WebService;
  readonly route: WebRoute;
  readonly match: WebMatch;
  readonly isFromLabels: boolean;
}

/** Returns, for each claim that gets no request, the one that takes them. */
function findWinners(claims: readonly Claim[]): ReadonlyMap<Claim, Claim> {
  const ranked = claims.toSorted(
    (left, right) =>
      right.match.priority - left.match.priority ||
      left.service.createdAtMs - right.service.createdAtMs ||
      // The services of one deploy have the same age.
      Number(left.service.id > right.service.id) - Number(left.service.id < right.service.id),
  );
  const earlier = new Map<string, Claim[]>();
  const winners = new Map<Claim, Claim>();
  for (const claim of ranked) {
    const { host } = claim.match;
    const winner = hostsCovering(host)
      .flatMap((name) => earlier.get(name)?.find(({ match }) => covers(match, claim.match)) ?? [])
      .at(0);
    if (winner !== undefined) winners.set(claim, winner);
    else if (earlier.get(host)?.push(claim) === undefined) earlier.set(host, [claim]);
  }
  return winners;
}

/** Routers that are not served are compared as if they were, but most of them take nothing from Skep's own domains. */
function winnersOnNodes(
  { settings, labelOwner }: RouteFacts,
  claims: readonly Claim[],
): ReadonlyMap<Claim, Claim> {
  const all = findWinners(claims);
  if (whyLabelsUnserved(settings, labelOwner) === undefined) return all;
  const actual = findWinners(claims.filter(({ isFromLabels, route }) => !isFromLabels || isProtected(route)));
  return new Map([...actual, ...[...all].filter(([claim]) => claim.isFromLabels)]);
}

function conditionText({ subject, name, test, value, isNegated }: WebCondition): string {
  const sign = { prefix: '^=', pattern: '~' }[test as string] ?? '=';
  return `${isNegated ? 'not ' : ''}${subject}${name === '' ? '' : ` ${name}`}${sign}${value}`;
}

function addressOf({ host, path, pathKind, conditions }: WebMatch): string {
  const isAnyPath = path === '' || (path === '/' && pathKind !== 'exact');
  const shownPath = isAnyPath ? '' : `${path}${pathKind === 'prefix' ? '*' : ''}`;
  const limits = [...(pathKind === 'exact' ? ['only this path'] : []), ...conditions.map(conditionText)];
  return `${host || '*'}${shownPath}${limits.length === 0 ? '' : ` (${limits.join(', ')})`}`;
}

function protectionOf(steps: readonly WebStep[], services: readonly WebService[]): readonly string[] {
  const names = steps.flatMap(({ password, allow, login }) => {
    if (login === undefined) return password ? ['password'] : limitsClients(allow) ? ['allow list'] : [];
    return [`login at ${services.find(({ id }) => id === login.serviceId)?.spec.name ?? login.host}`];
  });
  return [...new Set(names)];
}

function isUpgraded({ match, route }: Claim): boolean {
  return match.scheme === 'http' && route.steps.some(({ https }) => https !== undefined);
}

/** Reports whether plain requests reach the tasks as long as the host has no certificate. */
function isUpgradedLater(claim: Claim): boolean {
  const { target, steps } = claim.route;
  return (
    isUpgraded(claim) && target !== undefined && steps.every(({ https }) => https?.needsCertificate !== false)
  );
}

const LATER_REDIRECT = 'redirects to HTTPS once it has a certificate';

function noteOf(claim: Claim): string {
  const { steps, target } = claim.route;
  const otherHost = steps.find((step) => step.otherHost !== undefined)?.otherHost;
  if (otherHost !== undefined) return `redirects to ${otherHost}`;
  if (isUpgradedLater(claim)) return LATER_REDIRECT;
  if (isUpgraded(claim)) return 'redirects to HTTPS';
  if (steps.some(({ maintenance }) => maintenance === true)) return 'maintenance page';
  if (target !== undefined) return '';
  return steps.some(({ redirect }) => redirect !== undefined) ? 'only redirects' : 'answers with 404';
}

/** Describes what keeps requests with these schemes from HAProxy; undefined if nothing does. */
export function obstacleFor(
  { services, nodes }: RouteFacts,
  scheme: ListedRoute['scheme'],
): { readonly reason: string; readonly isEverywhere: boolean } | undefined {
  if (!nodes.some(({ description }) => description?.webServer !== undefined))
    return { reason: 'no node has HAProxy', isEverywhere: true };
  const wanted = scheme === 'http' ? [80] : scheme === 'https' ? [443] : [443, 80];
  const published = services.flatMap(({ spec }) =>
    webPortsOf(spec).map((port) => ({ ...port, name: spec.name })),
  );
  const takers = wanted.map((port) => published.filter(({ publishedPort }) => publishedPort === port));
  const [first] = takers.flat();
  if (first === undefined) return undefined;
  const isEverywhere = takers.every((ports) =>
    ports.some(({ publishMode, access }) => publishMode !== 'host' && !access?.addresses.length),
  );
  return { reason: `service ${first.name} publishes port ${first.publishedPort}`, isEverywhere };
}

function nodeProblem(nodes: readonly Node[], serviceId: string): string {
  const problems = nodes.flatMap((node) =>
    (node.status.state === 'down' ? [] : (node.description?.webProblems?.items ?? []))
      .filter((problem) => problem.serviceId === serviceId)
      .map(({ reason }) => ({ name: nodeName(node), reason })),
  );
  const names = [...new Set(problems.map(({ name }) => name))];
  return problems[0] === undefined ? '' : `on ${shortList(names)}: ${problems[0].reason}`;
}

function lossReason(claim: Claim, { service, route, match }: Claim): string {
  const owner = service === claim.service ? '' : ` of service ${service.spec.name}`;
  const cause =
    match.priority > claim.match.priority ? 'has a higher priority' : 'comes first at equal priority';
  return `the route ${route.name}${owner} ${cause} and takes all its requests`;
}

/** A lost match is left out if its route gets the address with the other scheme, or if the winner does the same. */
function isWorthListing(
  claims: readonly Claim[],
  winners: ReadonlyMap<Claim, Claim>,
): (claim: Claim) => boolean {
  const keyOf = ({ service, route, match }: Claim) => `${service.id} ${route.name} ${addressOf(match)}`;
  const reached = new Set(claims.filter((claim) => !winners.has(claim) && !isUpgraded(claim)).map(keyOf));
  return (claim) => {
    const winner = winners.get(claim);
    if (winner === undefined) return true;
    if (winner.route === claim.route || reached.has(keyOf(claim))) return false;
    const isAlsoSecure = claim.route.matches.some(({ scheme }) => scheme === 'https');
    return !isUpgraded(claim) || !(isAlsoSecure || isUpgraded(winner));
  };
}

/** Returns the services whose running tasks all lack an address in the ingress network, as after an upgrade. */
export function unreachableServices(
  tasks: readonly Task[],
  networks: readonly Network[],
): ReadonlySet<string> {
  const ingressId = networks.find(({ spec }) => spec.ingress)?.id;
  const running = Map.groupBy(
    tasks.filter(({ status }) => status.state === 'RUNNING'),
    ({ serviceId }) => serviceId,
  );
  const isReachable = ({ attachments }: Task) => attachments.some(({ networkId }) => networkId === ingressId);
  return new Set([...running].flatMap(([serviceId, all]) => (all.some(isReachable) ? [] : [serviceId])));
}

type Line = Omit<ListedRoute, 'state'> & { readonly isMoving?: true; readonly isClosed?: true };

/** Describes a domain that gets no requests because of its move; undefined for others. */
function moveReason({ service, route }: Claim, winner: Claim | undefined): string | undefined {
  const { move } = service.spec.ingress?.routes.find((own) => claimOf(own) === route.name) ?? {};
  if (move === undefined || winner === undefined) return undefined;
  const other = `service ${winner.service.spec.name}`;
  if (move.isLeaving === true) return `it has moved to ${other}`;
  return move.untilMs === GIVEN_UP
    ? `its move from ${other} was given up; the next update tries again`
    : `it moves from ${other} when this one is ready`;
}

function lineOf(facts: RouteFacts, claim: Claim, winner: Claim | undefined): Line {
  const { service, route, match } = claim;
  const isOfDashboard = match.host === facts.settings?.dashboardDomain;
  const isOnHost = service.spec.task.networks.some(({ target }) =>
    facts.networks.some(({ id, spec }) => id === target && spec.driver === 'host'),
  );
  const isUnreachable = route.target !== undefined && facts.unreachable.has(service.id);
  const moving = moveReason(claim, winner);
  const everywhere =
    route.refusal ??
    (isOnHost && route.target !== undefined ? 'tasks on the network "host" have no addresses' : undefined) ??
    (isUnreachable
      ? `its tasks have no address for web requests: run skep service update --force ${service.spec.name}`
      : undefined) ??
    (isOfDashboard ? 'the dashboard has this domain' : undefined) ??
    moving ??
    (winner === undefined ? '' : lossReason(claim, winner));
  const reason = everywhere || nodeProblem(facts.nodes, service.id);
  return {
    scheme: match.scheme === 'http' ? 'http' : 'https',
    host: match.host,
    address: addressOf(match),
    service: service.spec.name,
    route: route.name,
    protection: protectionOf(route.steps, facts.services),
    reason,
    note: everywhere === '' ? noteOf(claim) : '',
    hasRequests: true,
    isFromLabels: claim.isFromLabels,
    ...(reason === everywhere ? {} : { failsOnNodes: true }),
    ...(reason === moving ? { isMoving: true } : {}),
  };
}

/** Joins the lines for both schemes of one address, unless they differ in more than a redirect to HTTPS. */
function joinSchemes(lines: readonly Line[]): readonly Line[] {
  const secure = lines.filter(({ scheme }) => scheme === 'https');
  const isTwin = (left: Line, right: Line) =>
    isSameData({ ...left, scheme: '', route: '' }, { ...right, scheme: '', route: '' });
  const plain = lines.filter(({ scheme }) => scheme === 'http');
  const isImplied = ({ note, reason, protection }: Line) =>
    note === LATER_REDIRECT
      ? secure.some(
          (other) => reason !== '' || (other.reason === '' && isSameData(other.protection, protection)),
        )
      : secure.length > 0 && note === 'redirects to HTTPS';
  return [
    ...secure.map(
      (line): Line => (plain.some((other) => isTwin(line, other)) ? { ...line, scheme: 'http(s)' } : line),
    ),
    ...plain.filter((line) => !isImplied(line) && !secure.some((other) => isTwin(line, other))),
  ];
}

function unmatchedLine({ spec }: WebService, route: string, address: string, reason: string): Line {
  const unknown = { scheme: 'http(s)', host: '', protection: [], note: '', hasRequests: false } as const;
  return { ...unknown, service: spec.name, route, address, reason, isFromLabels: true };
}

function dashboardLines({ settings, nodes }: RouteFacts): readonly Line[] {
  const host = settings?.dashboardDomain;
  if (host === undefined) return [];
  const reason = dashboardServer(nodes) === undefined ? 'no manager serves the dashboard to other nodes' : '';
  const names = { service: '', route: '', protection: ['login'], isFromLabels: false };
  return [{ scheme: 'https', host, address: host, ...names, reason, note: '', hasRequests: true }];
}

function closedLines(path: ClosedPath): readonly Line[] {
  return joinSchemes(
    path.matches.map((match) => ({
      scheme: match.scheme,
      host: match.host,
      address: addressOf(match),
      service: path.service || '(hidden)',
      route: '',
      protection: [],
      reason: `its protected route was removed; ${releaseCommand(path)} opens it`,
      note: '',
      hasRequests: true,
      isFromLabels: false,
      isClosed: true,
    })),
  );
}

function withStates(facts: RouteFacts, lines: readonly Line[]): readonly ListedRoute[] {
  const unserved = whyLabelsUnserved(facts.settings, facts.labelOwner);
  const obstacles = new Map(
    (['http', 'https', 'http(s)'] as const).map((each) => [each, obstacleFor(facts, each)]),
  );
  return lines.map(({ isMoving, isClosed, ...line }): ListedRoute => {
    if (isClosed) return { ...line, state: 'closed' };
    if (line.reason !== '') return { ...line, state: isMoving ? 'waiting' : 'not-served' };
    if (line.isFromLabels && unserved !== undefined) return { ...line, reason: unserved, state: 'waiting' };
    const obstacle = obstacles.get(line.scheme);
    if (obstacle === undefined) return { ...line, state: 'served' };
    if (obstacle.isEverywhere) return { ...line, reason: obstacle.reason, state: 'waiting' };
    return {
      ...line,
      note: `${line.note && `${line.note}, `}except where ${obstacle.reason}`,
      state: 'served',
    };
  });
}

export function listRoutes(facts: RouteFacts, table = routeTable(facts.services, facts.settings)): RouteList {
  const claims: Claim[] = [];
  const unmatched: Line[] = [];
  const warnings: string[] = [];
  for (const service of facts.services.toSorted((left, right) =>
    left.spec.name.localeCompare(right.spec.name),
  )) {
    const routes = table.get(service.id);
    for (const route of routes?.web.routes ?? []) {
      const isFromLabels = routes?.rules.has(route.name) === true;
      claims.push(...route.matches.map((match) => ({ service, route, match, isFromLabels })));
      if (route.matches.length > 0) continue;
      const rule = routes?.rules.get(route.name) || `router ${route.name}`;
      unmatched.push(
        unmatchedLine(service, route.name, rule, route.refusal ?? 'its rule matches no request'),
      );
    }
    // Sites with the labels of Traefik 1 have no route at all.
    for (const label of routes?.ignored.flatMap(({ labels }) => labels) ?? []) {
      if (!/frontend\.rule$/i.test(label) || routes?.web.routes.length !== 0) continue;
      const rule = service.spec.labels[label] ?? label;
      unmatched.push(unmatchedLine(service, '', rule, 'Skep does not read the labels of Traefik 1'));
    }
    if (
      routes?.web.routes.some(
        ({ name, steps }) => routes.rules.has(name) && steps.some(({ compress }) => compress),
      )
    )
      warnings.push(`service ${service.spec.name}: only answers with the statuses 200 to 203 are compressed`);
    for (const { labels, reason } of routes?.ignored ?? [])
      warnings.push(
        `service ${service.spec.name}: ${labels.length === 0 ? '' : `no effect of ${shortList(labels)}: `}${reason}`,
      );
  }
  const winners = winnersOnNodes(facts, claims);
  const lines = claims
    .filter(isWorthListing(claims, winners))
    .map((claim) => lineOf(facts, claim, winners.get(claim)));
  const joined = [...Map.groupBy(lines, ({ service, address }) => `${service} ${address}`).values()].flatMap(
    joinSchemes,
  );
  const sorted = [
    ...joined,
    ...dashboardLines(facts),
    ...(facts.closedPaths ?? []).flatMap(closedLines),
  ].sort((left, right) => left.host.localeCompare(right.host) || left.address.localeCompare(right.address));
  const routes = withStates(facts, [...sorted, ...unmatched]);
  if (facts.labelOwner !== undefined && routes.some(({ isFromLabels }) => isFromLabels))
    warnings.push(`no node serves Traefik's labels until you run ${SERVE_COMMAND}`);
  return { routes, warnings };
}
