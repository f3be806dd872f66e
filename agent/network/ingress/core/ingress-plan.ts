import type {
  BackendItem,
  BalancerItem,
  CertificateItem,
  DashboardSite,
  IngressState,
  TrafficSplit,
} from '../../../../lib/domain/assignment.ts';
import type { WebMatch, WebStep, WebTarget } from '../../../../lib/domain/objects.ts';
import { digestOf } from '../../../../lib/images/digest.ts';
import { routesOfBalancer } from '../../../../lib/ingress/balancer-routes.ts';
import { SAFE_CONDITIONS } from '../../../../lib/ingress/matches.ts';
import { separateRoutesOf, targetForTask } from '../../../../lib/ingress/version-ports.ts';
import { namedSection } from './access-steps.ts';
import { isAddressBlock, needsPattern } from './conditions.ts';
import { dashboardBalancer } from './dashboard-route.ts';
import { GRPC_STATUS_LINES } from './grpc-status.ts';
import { HEALTH_KEY } from './health-lines.ts';
import { loginBackend } from './login-step.ts';
import { type Claim, planLookup, usableMatch } from './route-lookup.ts';
import {
  BACKEND_SUFFIXES,
  claimsAllSpellings,
  GRPC_SUFFIX,
  isUsableTarget,
  NEW_SUFFIX,
  poolOf,
  serviceSections,
} from './service-sections.ts';
import { planSpellings } from './spellings.ts';
import { section } from './syntax.ts';

/** The map files: the tables in which HAProxy looks up requests. */
export const MAP_FILES = ['routes', 'secure', 'wildcard-secure', 'challenges', 'health'] as const;
export type MapFile = (typeof MAP_FILES)[number];
export type MapContent = ReadonlyMap<string, string>;

/** Where HAProxy sends the requests for a task. */
export interface PlannedServer {
  readonly address: string;
  readonly port: number;
  /** Out of 100. With 0, only a cookie leads to the server. */
  readonly weight: number;
  /** True when a cookie keeps each client with one server. */
  readonly isSticky?: true;
  /** Absent = `http`. */
  readonly protocol?: WebTarget['protocol'];
  /** For a manager: the root of its certificate. Absent = any certificate is accepted. */
  readonly rootFile?: string;
}

/** The servers of a backend, by the name of their task. */
export type PlannedServers = ReadonlyMap<string, PlannedServer>;

/** What the frontends depend on. */
export interface PlannedFrontends {
  /** True when a service can divide its requests between two versions. */
  readonly hasSplits: boolean;
  /** True when a route asks another service about its requests. */
  readonly hasLogins: boolean;
  /** True when a route limits the rate of requests. */
  readonly hasRates: boolean;
  /** The lines for matches with conditions, and for the spellings of protected paths. */
  readonly rules: readonly string[];
  /** Those of the swarm. */
  readonly trustedProxies: readonly string[];
  readonly healthPort: number | undefined;
  /** True when HAProxy runs only for that port, and leaves 80 and 443 to others. */
  readonly isOnlyForHealth: boolean;
}

/** The desired state of HAProxy. Only new sections, other rules and other proxies need a reload. */
export interface IngressPlan extends PlannedFrontends {
  /** The sections of services by their first line, without the servers. */
  readonly sections: ReadonlyMap<string, string>;
  /** By the result of `poolOf` for the name of the backend. */
  readonly servers: ReadonlyMap<string, PlannedServers>;
  /** The names of all ready tasks, also of services without routes, and of the dashboard's manager. */
  readonly readyTasks: ReadonlySet<string>;
  readonly maps: Readonly<Record<MapFile, MapContent>>;
  readonly certificates: readonly PlannedCertificate[];
  /** Those that servers name as their `rootFile`. They have no key. */
  readonly roots: readonly PlannedCertificate[];
}

export interface PlannedCertificate {
  /** The name contains a digest of the content, so a renewed certificate is another file. */
  readonly file: string;
  /** The key and the certificates, without empty lines. */
  readonly pem: string;
}

export const CERTIFICATE_FOLDER = 'certificates';

/** The default of `BackendItem.weight`. */
const FULL_WEIGHT = 4;

/** Answers the requests of services that are left out, which must not reach another service. It has no servers. */
const LEFT_OUT = ':left-out';

export interface Refusal {
  readonly reason: string;
  /** True if HAProxy even refuses the conditions of the service's matches. */
  readonly hasBadConditions?: boolean;
}

/** The parts that HAProxy refuses. A part that changes is another object, and is tried again. */
export type Refusals = ReadonlyMap<BalancerItem | CertificateItem, Refusal>;

export function planIngress(state: IngressState, refusals: Refusals = new Map()): IngressPlan {
  const plan: MutablePlan = { sections: new Map(), servers: new Map(), claims: [] };
  const tasks = tasksByService(state);
  const separate = separateRoutesOf(state.backends);
  for (const balancer of state.balancers) {
    const refusal = refusals.get(balancer);
    if (refusal !== undefined) planLeftOut(plan, balancer, refusal);
    else planService(plan, balancer, tasks.get(balancer.id) ?? [], separate.get(balancer.id));
  }
  const judged = state.balancers.filter(
    (one) => state.judgedGrpcServices?.includes(one.name) && !refusals.has(one),
  );
  for (const [head, text] of judged.flatMap((one) => serviceSections(one, separate.get(one.id)).sections))
    if (head.endsWith(GRPC_SUFFIX)) plan.sections.set(head, section(text.trimEnd(), GRPC_STATUS_LINES));
  const roots = state.dashboard === undefined ? [] : planDashboard(plan, state.dashboard);
  const steps = state.balancers.flatMap(routesOfBalancer).flatMap((route) => route.steps);
  const logins = steps.flatMap(({ login, errorPage }) => login ?? errorPage ?? []);
  for (const login of logins.filter(({ target }) => isUsableTarget(target))) {
    const { port, protocol } = login.target;
    plan.servers.set(loginBackend(login), serversFor(tasks.get(login.serviceId) ?? [], { port, protocol }));
  }
  const lookups = [planLookup(plan.claims), planSpellings(plan.claims)];
  const routes = new Map(lookups.flatMap(({ map }) => [...map]));
  const rules = lookups.flatMap((lookup) => lookup.rules);
  const maps = { ...emptyMaps(), routes };
  const certificates = state.certificates.filter((certificate) => !refusals.has(certificate));
  for (const name of certificates.flatMap(({ names }) => names)) {
    const host = name.toLowerCase();
    maps[host.startsWith('*.') ? 'wildcard-secure' : 'secure'].set(host.replace(/^\*\./, ''), '1');
  }
  for (const { id, answer } of state.challenges) maps.challenges.set(id, answer);
  maps.health.set(HEALTH_KEY, state.health ?? 'ok');
  return {
    ...{ sections: plan.sections, servers: plan.servers, maps, rules, roots },
    hasSplits: state.balancers.some(({ split }) => split !== undefined),
    readyTasks: new Set([
      ...[...tasks.values()].flat().map(({ name }) => name),
      ...(state.dashboard?.addresses ?? []),
    ]),
    hasRates: steps.some(({ rate }) => rate !== undefined),
    hasLogins: logins.length > 0,
    trustedProxies: state.trustedProxies ?? [],
    healthPort: state.healthPort,
    isOnlyForHealth: state.healthPort !== undefined && plan.sections.size + maps.challenges.size === 0,
    certificates: certificates.map(plannedCertificate),
  };
}

/** Returns the roots that its servers need. */
function planDashboard(plan: MutablePlan, site: DashboardSite): readonly PlannedCertificate[] {
  const roots =
    site.rootPem === undefined ? [] : [plannedCertificate({ id: 'dashboard-root', pem: site.rootPem })];
  const managers = site.addresses.filter(isAddressBlock).map((address) => ({
    name: address,
    address,
    weight: FULL_WEIGHT,
    isNew: false,
    rootFile: roots[0]?.file,
  }));
  planService(plan, dashboardBalancer(site), managers);
  return roots;
}

/** The length of the digest that identifies a certificate in names. */
const DIGEST_CHARACTERS = 16;

function plannedCertificate({ id, pem }: Pick<CertificateItem, 'id' | 'pem'>): PlannedCertificate {
  const lines = pem.split(/[\r\n]+/).filter((line) => line.trim() !== '');
  const text = `${lines.join('\n')}\n`;
  const digest = digestOf(new TextEncoder().encode(text)).slice(-DIGEST_CHARACTERS);
  return { file: `${CERTIFICATE_FOLDER}/${id}-${digest}.pem`, pem: text };
}

interface MutablePlan {
  readonly sections: Map<string, string>;
  readonly servers: Map<string, PlannedServers>;
  readonly claims: Claim[];
}

export function emptyMaps(): Record<MapFile, Map<string, string>> {
  return {
    routes: new Map(),
    secure: new Map(),
    'wildcard-secure': new Map(),
    challenges: new Map(),
    health: new Map(),
  };
}

interface ReadyTask {
  readonly name: string;
  readonly address: string;
  /** In relation to the other tasks. */
  readonly weight: number;
  readonly isNew: boolean;
  readonly isStickyOnly?: boolean;
  readonly ownTargets?: BackendItem['ownTargets'];
  readonly rootFile?: string | undefined;
}

function tasksByService({
  backends,
  networkId,
  stickyOnlyTasks = [],
}: IngressState): ReadonlyMap<string, readonly ReadyTask[]> {
  const tasks = new Map<string, ReadyTask[]>();
  for (const backend of backends) {
    const task = readyTask(backend, networkId, stickyOnlyTasks.includes(backend.taskName));
    if (task === undefined) continue;
    const serviceTasks = tasks.get(backend.serviceId);
    if (serviceTasks === undefined) tasks.set(backend.serviceId, [task]);
    else serviceTasks.push(task);
  }
  return tasks;
}

function readyTask(
  { ready, attachments, taskName, weight = FULL_WEIGHT, isNew = false, ownTargets }: BackendItem,
  networkId: string,
  isStickyOnly: boolean,
): ReadyTask | undefined {
  const attachment = attachments.find((candidate) => candidate.networkId === networkId);
  if (!(ready || isStickyOnly) || attachment === undefined || attachment.address === '') return undefined;
  return { name: taskName, address: attachment.address, weight, isNew, isStickyOnly, ownTargets };
}

function serversFor(tasks: readonly ReadyTask[], target: WebTarget, route?: string): PlannedServers {
  const largest = tasks.reduce((max, { weight }) => Math.max(max, weight), FULL_WEIGHT);
  return new Map(
    tasks.map(({ name, address, weight, isStickyOnly, ownTargets, rootFile }) => {
      const { port, protocol, stickyCookie } = targetForTask(target, ownTargets, route);
      const server: PlannedServer = {
        address,
        port,
        weight: isStickyOnly ? 0 : Math.max(1, Math.round((weight / largest) * 100)),
        ...(stickyCookie !== undefined && { isSticky: true }),
        ...(protocol !== 'http' && { protocol }),
        ...(rootFile !== undefined && { rootFile }),
      };
      return [name, server];
    }),
  );
}

function mayKeepOut({ allow, password, login, redirect, rewrite }: WebStep): boolean {
  return (allow ?? password ?? login ?? redirect ?? rewrite) !== undefined;
}

function planService(
  plan: MutablePlan,
  balancer: BalancerItem,
  tasks: readonly ReadyTask[],
  separateRoutes?: ReadonlySet<string>,
): void {
  const { id, name: service, split, web } = balancer;
  const newTasks = tasks.filter(({ isNew }) => isNew);
  const oldTasks = tasks.filter(({ isNew }) => !isNew);
  // Requests are split only while both versions have ready tasks.
  const isSplit = split !== undefined && split.release !== '' && newTasks.length > 0 && oldTasks.length > 0;
  const { backends, sections } = serviceSections(balancer, separateRoutes);
  for (const [head, text] of sections) plan.sections.set(head, text);
  const isOpen =
    web?.routes.every(({ target, steps }) => target !== undefined && !steps.some(mayKeepOut)) === true;
  for (const { name: backend, matches, target, isProtected, guards, sharedPool, separateRoute } of backends) {
    for (const match of matches) {
      const value = isSplit && target !== undefined ? splitRoute(backend, split, match) : backend;
      plan.claims.push({
        match,
        serviceId: id,
        createdAtMs: web?.createdAtMs ?? 0,
        backend,
        value,
        isOpen,
        isProtected,
        ...(target === undefined ? {} : { passage: { pool: sharedPool, guards } }),
      });
    }
    if (target === undefined) continue;
    // The second name is that of 0.3.0, whose workers still run during an upgrade.
    const hasEarlierName = target.protocol === 'http' && separateRoute === undefined;
    const pools = [poolOf(backend), ...(hasEarlierName ? [`${service}:${target.port}`] : [])];
    // Without a split, both backends get all tasks, so no request fails while servers and routes are being updated.
    planServers(plan, pools, serversFor(isSplit ? oldTasks : tasks, target, separateRoute));
    if (split === undefined) continue;
    const newPools = pools.map((pool) => `${pool}${NEW_SUFFIX}`);
    planServers(plan, newPools, serversFor(isSplit ? newTasks : tasks, target, separateRoute));
  }
}

function planServers(plan: MutablePlan, pools: readonly string[], servers: PlannedServers): void {
  for (const pool of pools)
    for (const suffix of BACKEND_SUFFIXES) plan.servers.set(`${pool}${suffix}`, servers);
}

/** Returns a match that claims at least the same requests. One for any host must not take those of all sites. */
function withoutPatterns(match: WebMatch): WebMatch {
  const conditions = match.conditions
    .filter((condition) => !needsPattern(condition))
    .slice(0, SAFE_CONDITIONS);
  const isUnbounded = match.host === '' && conditions.length < match.conditions.length;
  return { ...match, conditions, priority: isUnbounded ? -Infinity : match.priority };
}

function planLeftOut(plan: MutablePlan, balancer: BalancerItem, { hasBadConditions }: Refusal): void {
  for (const suffix of BACKEND_SUFFIXES)
    plan.sections.set(...namedSection(`backend ${LEFT_OUT}${suffix}`, []));
  const owner = { serviceId: balancer.id, createdAtMs: balancer.web?.createdAtMs ?? 0 };
  for (const route of routesOfBalancer(balancer)) {
    for (const usable of route.matches.flatMap(usableMatch)) {
      const match = hasBadConditions === true ? withoutPatterns(usable) : usable;
      plan.claims.push({
        ...owner,
        match,
        backend: LEFT_OUT,
        value: LEFT_OUT,
        isProtected: claimsAllSpellings(route),
      });
    }
  }
}

/** Paths that are safe in the attribute of a cookie. */
const COOKIE_PATH = /^[\w/.-]+$/;

/** Returns the value of a route with two versions, which `splitLines` in `configuration.ts` reads. */
function splitRoute(backend: string, { release, share }: TrafficSplit, { path }: WebMatch): string {
  return [backend, release, share, COOKIE_PATH.test(path) ? path : '/'].join('~');
}
