import type {
  BackendItem,
  BalancerItem,
  CertificateItem,
  IngressState,
  TrafficSplit,
} from '../../../../lib/domain/assignment.ts';
import type { Ingress, IngressRoute } from '../../../../lib/domain/objects.ts';
import { digestOf } from '../../../../lib/images/digest.ts';
import {
  type BackendOptions,
  grpcName,
  redirectSection,
  section,
  serviceSections,
} from './service-sections.ts';

/** The map files: the tables in which HAProxy looks up requests. */
export const MAP_FILES = ['routes', 'wildcard-routes', 'secure', 'wildcard-secure', 'challenges'] as const;
export type MapFile = (typeof MAP_FILES)[number];
export type MapContent = ReadonlyMap<string, string>;

/** Where HAProxy sends the requests for a task. */
export interface PlannedServer {
  readonly address: string;
  readonly port: number;
  /** Out of 100. */
  readonly weight: number;
  /** True when a cookie keeps each client with one server. */
  readonly isSticky?: true;
}

/** The servers of a backend, by the name of their task. */
export type PlannedServers = ReadonlyMap<string, PlannedServer>;

/** The desired state of HAProxy. Only new or changed sections need a reload. */
export interface IngressPlan {
  /** True when a service can divide its requests between two versions. */
  readonly hasSplits: boolean;
  /** The sections of services by their first line, without the servers. */
  readonly sections: ReadonlyMap<string, string>;
  /** By the name of the backend. */
  readonly servers: ReadonlyMap<string, PlannedServers>;
  readonly maps: Readonly<Record<MapFile, MapContent>>;
  readonly certificates: readonly PlannedCertificate[];
}

export interface PlannedCertificate {
  /** The name contains a digest of the content, so a renewed certificate is another file. */
  readonly file: string;
  /** The key and the certificates, without empty lines. */
  readonly pem: string;
}

export const CERTIFICATE_FOLDER = 'certificates';

const HOST = /^(?:\*\.)?[a-z0-9](?:[a-z0-9.-]*[a-z0-9])?$/;
const PATH = /^(?:\/[!-~]*[!-.0-~])?$/;
const MAX_PORT = 65_535;
/** The default of `BackendItem.weight`. */
const FULL_WEIGHT = 4;

/** Answers the requests of services that are left out, which must not reach another service. It has no servers. */
const LEFT_OUT = ':left-out';

/** `leftOut` has the services and certificates that HAProxy refuses. */
export function planIngress(
  state: IngressState,
  leftOut: Pick<ReadonlySet<BalancerItem | CertificateItem>, 'has'> = new Set(),
): IngressPlan {
  const sections = new Map<string, string>();
  const servers = new Map<string, PlannedServers>();
  const maps = emptyMaps();
  const tasks = tasksByService(state);
  for (const balancer of state.balancers) {
    if (balancer.routing === undefined) continue;
    if (leftOut.has(balancer)) planLeftOut({ sections, servers, maps }, balancer.routing);
    else planService({ sections, servers, maps }, balancer, balancer.routing, tasks.get(balancer.id) ?? []);
  }
  const certificates = state.certificates.filter((certificate) => !leftOut.has(certificate));
  for (const { names } of certificates) for (const name of names) addHost(maps, 'secure', name, '', '1');
  for (const { id, answer } of state.challenges) maps.challenges.set(id, answer);
  const hasSplits = state.balancers.some(({ split }) => split !== undefined);
  return { hasSplits, sections, servers, maps, certificates: certificates.map(plannedCertificate) };
}

/** The length of the digest that identifies a certificate in names. */
const DIGEST_CHARACTERS = 16;

function plannedCertificate({ id, pem }: CertificateItem): PlannedCertificate {
  const lines = pem.split(/[\r\n]+/).filter((line) => line.trim() !== '');
  const text = `${lines.join('\n')}\n`;
  const digest = digestOf(new TextEncoder().encode(text)).slice(-DIGEST_CHARACTERS);
  return { file: `${CERTIFICATE_FOLDER}/${id}-${digest}.pem`, pem: text };
}

interface MutablePlan {
  readonly sections: Map<string, string>;
  readonly servers: Map<string, PlannedServers>;
  readonly maps: Record<MapFile, Map<string, string>>;
}

export function emptyMaps(): Record<MapFile, Map<string, string>> {
  return {
    routes: new Map(),
    'wildcard-routes': new Map(),
    secure: new Map(),
    'wildcard-secure': new Map(),
    challenges: new Map(),
  };
}

interface ReadyTask {
  readonly name: string;
  readonly address: string;
  /** In relation to the other tasks. */
  readonly weight: number;
  readonly isNew: boolean;
}

function tasksByService({ backends, networkId }: IngressState): ReadonlyMap<string, readonly ReadyTask[]> {
  const tasks = new Map<string, ReadyTask[]>();
  for (const backend of backends) {
    const task = readyTask(backend, networkId);
    if (task === undefined) continue;
    const serviceTasks = tasks.get(backend.serviceId);
    if (serviceTasks === undefined) tasks.set(backend.serviceId, [task]);
    else serviceTasks.push(task);
  }
  return tasks;
}

function readyTask(
  { ready, attachments, taskName, weight = FULL_WEIGHT, isNew = false }: BackendItem,
  networkId: string,
): ReadyTask | undefined {
  const attachment = attachments.find((candidate) => candidate.networkId === networkId);
  if (!ready || attachment === undefined || attachment.address === '') return undefined;
  return { name: taskName, address: attachment.address, weight, isNew };
}

function serversFor(tasks: readonly ReadyTask[], port: number, isSticky: boolean): PlannedServers {
  const largest = tasks.reduce((max, { weight }) => Math.max(max, weight), FULL_WEIGHT);
  return new Map(
    tasks.map(({ name, address, weight }) => [
      name,
      {
        address,
        port,
        weight: Math.max(1, Math.round((weight / largest) * 100)),
        ...(isSticky && { isSticky }),
      },
    ]),
  );
}

function isUsable({ host, path, port }: IngressRoute): boolean {
  return HOST.test(host.toLowerCase()) && PATH.test(trimmed(path)) && port > 0 && port <= MAX_PORT;
}

function trimmed(path: string): string {
  return path.replace(/\/+$/, '');
}

/** Caches the sections of each service. The item of an unchanged service is the same object in every state. */
const SECTION_CACHE = new WeakMap<BalancerItem, ReturnType<typeof serviceSections>>();

function planService(
  plan: MutablePlan,
  balancer: BalancerItem,
  routing: Ingress,
  tasks: readonly ReadyTask[],
): void {
  const { id, name, split, sleeps = false } = balancer;
  const newTasks = tasks.filter(({ isNew }) => isNew);
  const oldTasks = tasks.filter(({ isNew }) => !isNew);
  // Requests are split only while both versions have ready tasks.
  const isSplit = split !== undefined && split.release !== '' && newTasks.length > 0 && oldTasks.length > 0;
  const routes = routing.routes.filter(isUsable);
  const backends = new Map<string, BackendOptions>();
  for (const { host, path, port, stripPath, exactPath } of routes) {
    const stripped = stripPath === true ? trimmed(path) : '';
    const backend = backendName(name, port, stripped);
    backends.set(backend, { name: backend, port, stripped });
    if (split !== undefined) backends.set(newName(backend), { name: newName(backend), port, stripped });
    addHost(
      plan.maps,
      'routes',
      host,
      keyOfPath(path, exactPath),
      isSplit ? splitRoute(backend, split, trimmed(path)) : backend,
    );
  }
  if (backends.size === 0) return;
  const sections =
    SECTION_CACHE.get(balancer) ??
    serviceSections({ id, name, sleeps, routing, backends: [...backends.values()] });
  SECTION_CACHE.set(balancer, sections);
  for (const [head, text] of sections) plan.sections.set(head, text);
  for (const { name: backend, port } of backends.values()) {
    // Without a split, both backends get all tasks, so no request fails while servers and routes are being updated.
    const oneVersion = backend.endsWith(NEW_SUFFIX) ? newTasks : oldTasks;
    const servers = serversFor(isSplit ? oneVersion : tasks, port, routing.stickyCookie !== undefined);
    plan.servers.set(backend, servers);
    plan.servers.set(grpcName(backend), servers);
  }
  planRedirects(plan, name, routing);
}

function keyOfPath(path: string, isExact = false): string {
  return isExact ? `${trimmed(path) || '/'}/#` : `${trimmed(path)}/`;
}

function planLeftOut(plan: MutablePlan, { routes }: Ingress): void {
  const head = `backend ${LEFT_OUT}`;
  plan.sections.set(head, section(head, []));
  for (const { host, path, exactPath } of routes.filter(isUsable))
    addHost(plan.maps, 'routes', host, keyOfPath(path, exactPath), LEFT_OUT);
}

function planRedirects(plan: MutablePlan, service: string, routing: Ingress): void {
  const target = routing.routes[0]?.host.toLowerCase() ?? '';
  const hosts = routing.redirects.filter((host) => HOST.test(host.toLowerCase()));
  if (hosts.length === 0 || !HOST.test(target) || target.startsWith('*')) return;
  const { backend, head, text } = redirectSection(service, target, routing);
  plan.sections.set(head, text);
  for (const host of hosts) addHost(plan.maps, 'routes', host, '/', backend);
}

const NEW_SUFFIX = ':new';

function newName(backend: string): string {
  return `${backend}${NEW_SUFFIX}`;
}

/** Paths that are safe in the attribute of a cookie. */
const COOKIE_PATH = /^[\w/.-]+$/;

/** Returns the value of a route with two versions, which `splitLines` in `configuration.ts` reads. */
function splitRoute(backend: string, { release, share }: TrafficSplit, path: string): string {
  return [backend, release, share, COOKIE_PATH.test(path) ? path : '/'].join('~');
}

/** Returns `service:port[:path]`. The path is escaped, because HAProxy allows no slashes in names. */
function backendName(service: string, port: number, stripped: string): string {
  const path = stripped.replaceAll(
    /[^A-Za-z0-9.-]/g,
    (character) => `_${character.charCodeAt(0).toString(16)}`,
  );
  return path === '' ? `${service}:${port}` : `${service}:${port}:${path}`;
}

/** Adds a host to a map. If several services claim the same host and path, the first one wins. */
function addHost(
  maps: MutablePlan['maps'],
  file: 'routes' | 'secure',
  host: string,
  path: string,
  value: string,
): void {
  const lower = host.toLowerCase();
  const isWildcard = lower.startsWith('*.');
  const map = maps[isWildcard ? (`wildcard-${file}` as const) : file];
  const key = `${isWildcard ? lower.slice('*.'.length) : lower}${path}`;
  if (!map.has(key)) map.set(key, value);
}
