import {
  type Deploy,
  isWanted,
  type PortConfig,
  type Revision,
  type Service,
  type ServiceSpec,
  type StoreObject,
  type StoreObjectKind,
  type Task,
  type TaskState,
} from '../../../lib/domain/objects.ts';
import { claimedAddresses, hasOwnDomains, isWebService } from '../../../lib/ingress/ingress.ts';
import { ownParts } from '../../../lib/services/deploys.ts';
import { mattersForProxies } from '../../../lib/services/own-proxies.ts';
import type { ReferenceKind } from '../../../lib/services/references.ts';
import { REFERENCE_KINDS, REFERENCES } from '../../../lib/services/references.ts';
import { FIFTH_FORMAT, FOURTH_FORMAT, formatOfKind, SECOND_FORMAT } from '../../../proto/log-format.ts';

/** The table of each kind of object, in the order of snapshots and backups. The cluster is stored separately. */
const TABLE_OF = {
  node: 'nodes',
  network: 'networks',
  service: 'services',
  task: 'tasks',
  attachment: 'attachments',
  revision: 'revisions',
  secret: 'secrets',
  config: 'configs',
  stack: 'stacks',
  volume: 'volumes',
  backup: 'backups',
  certificate: 'certificates',
  repository: 'repositories',
  alert: 'alerts',
  deploy: 'deploys',
  owner: 'owners',
} as const satisfies Record<Exclude<StoreObjectKind, 'cluster'>, string>;

type Kind = keyof typeof TABLE_OF;
type ObjectOf<Of extends Kind> = Extract<StoreObject, { readonly kind: Of }>;

/** The objects of each kind by ID, in insertion order. */
export type Tables = { readonly [Of in Kind as (typeof TABLE_OF)[Of]]: ReadonlyMap<string, ObjectOf<Of>> };

export interface ObjectTables extends Tables {
  readonly cluster: Extract<StoreObject, { readonly kind: 'cluster' }> | undefined;
}

const TABLES = Object.values(TABLE_OF);

export function emptyTables(): Tables {
  return Object.fromEntries(TABLES.map((table) => [table, new Map()])) as unknown as Tables;
}

/** Returns only the tables of a larger object. */
export function tablesOf(tables: Tables): Tables {
  return Object.fromEntries(TABLES.map((table) => [table, tables[table]])) as unknown as Tables;
}

function tableOf(tables: Tables, kind: Kind): ReadonlyMap<string, StoreObject> {
  return tables[TABLE_OF[kind]];
}

export function tableToChange(tables: Tables, kind: Kind): Map<string, StoreObject> {
  return tableOf(tables, kind) as Map<string, StoreObject>;
}

export function findObject(tables: ObjectTables, kind: StoreObjectKind, id: string): StoreObject | undefined {
  if (kind !== 'cluster') return tableOf(tables, kind).get(id);
  return tables.cluster?.id === id ? tables.cluster : undefined;
}

/** Returns every object; within a kind in table order. */
export function* objectsOf(tables: ObjectTables): Generator<StoreObject, void> {
  if (tables.cluster !== undefined) yield tables.cluster;
  for (const table of TABLES) yield* tables[table].values();
}

/** Returns the first log format (proto/log-format.ts) that can contain these objects. */
export function formatOfObjects(tables: ObjectTables): number {
  const { dashboardAccess, dockerAccess, access, alerting, recovery } = tables.cluster ?? {};
  const kinds = Object.keys(TABLE_OF) as readonly Kind[];
  const formats = kinds.map((kind) => (tableOf(tables, kind).size === 0 ? 0 : formatOfKind(kind)));
  const hasLimits = [...tables.repositories.values()].some(({ spec }) => spec.role !== undefined);
  if ((access ?? alerting ?? recovery) !== undefined || hasLimits) formats.push(FOURTH_FORMAT);
  // An earlier version would serve the labels that are meant for a proxy.
  if ((tables.cluster?.ownProxies ?? tables.cluster?.spec.ingress?.traefikLabels) !== undefined)
    formats.push(FIFTH_FORMAT);
  if (
    (tables.cluster?.closedPaths ?? tables.cluster?.limitedStacks ?? tables.cluster?.addresses) !== undefined
  )
    formats.push(FIFTH_FORMAT);
  return Math.max((dashboardAccess ?? dockerAccess) === undefined ? 0 : SECOND_FORMAT, ...formats);
}

/** A mutable holder for a task. Indexes refer to entries, because an entry stays the same when its task is updated. */
export interface TaskEntry {
  task: Task;
  /** Increases in the order of creation; -1 once the task is removed. */
  position: number;
}

/** All tasks by ID, in order of creation. */
export interface TaskTable extends ReadonlyMap<string, Task> {
  put(task: Task): TaskEntry;
  remove(taskId: string): TaskEntry | undefined;
}

export function createTaskTable(): TaskTable {
  const entries = new Map<string, TaskEntry>();
  let nextPosition = 0;

  function* values(): Generator<Task, undefined> {
    for (const { task } of entries.values()) yield task;
  }
  function* pairs(): Generator<[string, Task], undefined> {
    for (const [id, { task }] of entries) yield [id, task];
  }
  const table: TaskTable = {
    get size() {
      return entries.size;
    },
    get: (id) => entries.get(id)?.task,
    has: (id) => entries.has(id),
    keys: () => entries.keys(),
    values,
    entries: pairs,
    [Symbol.iterator]: pairs,
    forEach: (callback) => {
      for (const [id, { task }] of entries) callback(task, id, table);
    },
    put(task) {
      const existing = entries.get(task.id);
      if (existing !== undefined) {
        existing.task = task;
        return existing;
      }
      const entry = { task, position: nextPosition };
      nextPosition += 1;
      entries.set(task.id, entry);
      return entry;
    },
    remove(taskId) {
      const entry = entries.get(taskId);
      if (entry === undefined) return undefined;
      entries.delete(taskId);
      entry.position = -1;
      return entry;
    },
  };
  return table;
}

/** Finds services by the names, ports and domains that they use. */
export interface ServiceLookup {
  /** Returns the services with this name, ignoring case. */
  named(name: string): readonly Service[];
  /** Returns the services that publish the port, requested or assigned. */
  onPort(port: Pick<PortConfig, 'publishedPort' | 'protocol'>): readonly Service[];
  /** Returns the services with this network alias, ignoring case. */
  withAlias(alias: string): readonly Service[];
  /** Returns the services that get the web requests for a host with a path: `shop.example.com/api`. */
  onDomain(address: string): readonly Service[];
  /** Returns the services with domains in their ingress settings, not only in Traefik labels. */
  withDomains(): readonly Service[];
  /** Returns the services with domains or Traefik labels. */
  onWeb(): readonly Service[];
  /** Returns the services that decide for whom Traefik's labels are meant. */
  ownProxies(): readonly Service[];
  /** Returns the services whose current or previous specification has this key of `REFERENCES`. */
  referringTo(kind: ReferenceKind, key: string): readonly Service[];
}

export interface ServiceIndex extends ServiceLookup {
  /** Updates the index after a service replaced `previous` or was removed. */
  update(previous: Service | undefined, next: Service | undefined): void;
}

const nameKey = (name: string): string => `name ${name.toLowerCase()}`;
const aliasKey = (alias: string): string => `alias ${alias.toLowerCase()}`;
const portKey = ({ publishedPort, protocol }: Pick<PortConfig, 'publishedPort' | 'protocol'>): string =>
  `port ${publishedPort}/${protocol}`;
const domainKey = (address: string): string => `domain ${address}`;
const referenceKey = (kind: ReferenceKind, key: string): string => `refers ${kind} ${key}`;
const ANY_DOMAIN = 'domains';
const ON_WEB = 'web';
const OWN_PROXY = 'proxy';

function referenceKeysOf(spec: ServiceSpec): readonly string[] {
  return REFERENCE_KINDS.flatMap((kind) => REFERENCES[kind](spec).map((key) => referenceKey(kind, key)));
}

/** A cache, because one write passes several indexes, and most writes keep the specification. */
const specKeys = new WeakMap<ServiceSpec, readonly string[]>();

function keysOfSpec(spec: ServiceSpec): readonly string[] {
  const known = specKeys.get(spec);
  if (known !== undefined) return known;
  const keys = [nameKey(spec.name), ...spec.endpoint.ports.map(portKey), ...referenceKeysOf(spec)];
  for (const { aliases } of spec.task.networks) for (const alias of aliases) keys.push(aliasKey(alias));
  for (const address of claimedAddresses(spec)) keys.push(domainKey(address));
  if (hasOwnDomains(spec)) keys.push(ANY_DOMAIN);
  if (isWebService(spec)) keys.push(ON_WEB);
  if (mattersForProxies(spec)) keys.push(OWN_PROXY);
  specKeys.set(spec, keys);
  return keys;
}

function keysOf({ spec, previousSpec, endpoint }: Service): readonly string[] {
  return [
    ...keysOfSpec(spec),
    ...(endpoint?.ports.map(portKey) ?? []),
    ...(previousSpec === undefined ? [] : referenceKeysOf(previousSpec)),
  ];
}

export function createServiceIndex(services: ReadonlyMap<string, Service>): ServiceIndex {
  const idsByKey = new Map<string, Set<string>>();
  const add = (service: Service): void => {
    for (const key of keysOf(service)) {
      const ids = idsByKey.get(key);
      if (ids === undefined) idsByKey.set(key, new Set([service.id]));
      else ids.add(service.id);
    }
  };
  const drop = (service: Service): void => {
    for (const key of keysOf(service)) {
      const ids = idsByKey.get(key);
      ids?.delete(service.id);
      if (ids?.size === 0) idsByKey.delete(key);
    }
  };
  for (const service of services.values()) add(service);
  const find = (key: string): readonly Service[] =>
    [...(idsByKey.get(key) ?? [])].flatMap((id) => services.get(id) ?? []);
  return {
    named: (name) => find(nameKey(name)),
    onPort: (port) => find(portKey(port)),
    withAlias: (alias) => find(aliasKey(alias)),
    onDomain: (address) => find(domainKey(address)),
    withDomains: () => find(ANY_DOMAIN),
    onWeb: () => find(ON_WEB),
    ownProxies: () => find(OWN_PROXY),
    referringTo: (kind, key) => find(referenceKey(kind, key)),
    update(previous, next) {
      if (previous !== undefined) drop(previous);
      if (next !== undefined) add(next);
    },
  };
}

/** Revisions by service, including removed services, in the order of their numbers. */
export type RevisionIndex = Map<string, readonly Revision[]>;

/** Updates the index after a revision replaced `previous` or was removed. */
export function updateRevisionIndex(
  index: RevisionIndex,
  previous: Revision | undefined,
  next: Revision | undefined,
): void {
  if (previous !== undefined) {
    const others = (index.get(previous.serviceId) ?? []).filter(({ id }) => id !== previous.id);
    if (others.length === 0) index.delete(previous.serviceId);
    else index.set(previous.serviceId, others);
  }
  if (next === undefined) return;
  const all = [...(index.get(next.serviceId) ?? []), next];
  index.set(
    next.serviceId,
    all.sort((left, right) => left.number - right.number || (left.id < right.id ? -1 : 1)),
  );
}

/** Finds deploys, oldest first. */
export interface DeployLookup {
  ofStack(name: string): readonly Deploy[];
  /** Returns the deploys that name the service, which may have been removed. */
  ofService(serviceId: string): readonly Deploy[];
}

export interface DeployIndex extends DeployLookup {
  /** Updates the index after a deploy replaced `previous` or was removed. */
  update(previous: Deploy | undefined, next: Deploy | undefined): void;
}

function keysOfDeploy(deploy: Deploy): readonly string[] {
  // Controllers find the deploy of one service only through that service.
  const parts = deploy.scope === 'service' ? deploy.parts : ownParts(deploy);
  const serviceIds = parts.flatMap(({ kind, id }) => (kind === 'service' ? id : []));
  return deploy.stack === '' ? serviceIds : [nameKey(deploy.stack), ...serviceIds];
}

export function createDeployIndex(): DeployIndex {
  const lists = new Map<string, readonly Deploy[]>();
  const find = (key: string) => lists.get(key) ?? [];
  const byNumber = (left: Deploy, right: Deploy) =>
    left.number - right.number || (left.id < right.id ? -1 : 1);
  return {
    ofStack: (name) => find(nameKey(name)),
    ofService: find,
    update(previous, next) {
      for (const key of previous === undefined ? [] : keysOfDeploy(previous)) {
        const others = find(key).filter(({ id }) => id !== previous?.id);
        if (others.length === 0) lists.delete(key);
        else lists.set(key, others);
      }
      if (next === undefined) return;
      for (const key of keysOfDeploy(next)) lists.set(key, [...find(key), next].sort(byNumber));
    },
  };
}

/** Finds tasks by a key, such as the ID of their service or node. The tasks with the same key are in one bucket. */
export interface TaskIndex {
  readonly keysOf: (task: Task) => readonly string[] | string;
  readonly buckets: Map<string, Bucket>;
}

interface Bucket {
  /**
   * The entries of the tasks. Until the next read, it may also contain tasks that were removed from the bucket, and
   * contain a task twice that was removed and added again.
   */
  entries: TaskEntry[];
  size: number;
  /** The tasks in table order; undefined after a change, until the next read. */
  list: readonly Task[] | undefined;
  /** The highest table position of any entry that was ever added. */
  lastPosition: number;
  /** False when `entries` may not be in table order. */
  isOrdered: boolean;
}

const NO_TASKS: readonly Task[] = [];

/** A bucket with more outdated entries than this is cleaned up without a read. */
const MAX_STALE_ENTRIES = 32;

/** A task with an empty key is not indexed. */
export function createTaskIndex(keysOf: TaskIndex['keysOf']): TaskIndex {
  return { keysOf, buckets: new Map() };
}

export function updateTaskIndex(
  index: TaskIndex,
  entry: TaskEntry,
  before: Task | undefined,
  after: Task | undefined,
): void {
  const old = before === undefined ? '' : index.keysOf(before);
  const next = after === undefined ? '' : index.keysOf(after);
  if (typeof old === 'string' && typeof next === 'string') {
    if (old === next) clearList(index, next);
    else {
      removeFromBucket(index, old);
      addToBucket(index, next, entry);
    }
    return;
  }
  const oldKeys = typeof old === 'string' ? [old] : old;
  const nextKeys = typeof next === 'string' ? [next] : next;
  for (const key of oldKeys) if (!nextKeys.includes(key)) removeFromBucket(index, key);
  for (const key of nextKeys) {
    if (oldKeys.includes(key)) clearList(index, key);
    else addToBucket(index, key, entry);
  }
}

/** Returns all tasks with the key in table order. Returns the same array until one of them changes. */
export function readIndex(index: TaskIndex, key: string): readonly Task[] {
  const bucket = index.buckets.get(key);
  if (bucket === undefined) return NO_TASKS;
  if (bucket.list === undefined) {
    cleanUp(index, key, bucket);
    bucket.list = bucket.entries.map(({ task }) => task);
  }
  return bucket.list;
}

/** Removes outdated entries, and restores the table order. */
function cleanUp(index: TaskIndex, key: string, bucket: Bucket): void {
  if (bucket.entries.length > bucket.size) {
    bucket.entries = bucket.entries.filter(({ task, position }) => position >= 0 && hasKey(index, task, key));
  }
  if (bucket.isOrdered) return;
  bucket.entries.sort((left, right) => left.position - right.position);
  if (bucket.entries.length > bucket.size) {
    bucket.entries = bucket.entries.filter((entry, index, entries) => entry !== entries[index - 1]);
  }
  bucket.isOrdered = true;
}

function hasKey(index: TaskIndex, task: Task, key: string): boolean {
  const keys = index.keysOf(task);
  return typeof keys === 'string' ? keys === key : keys.includes(key);
}

function clearList(index: TaskIndex, key: string): void {
  if (key === '') return;
  const bucket = index.buckets.get(key);
  if (bucket !== undefined) bucket.list = undefined;
}

function removeFromBucket(index: TaskIndex, key: string): void {
  if (key === '') return;
  const bucket = index.buckets.get(key);
  if (bucket === undefined) return;
  bucket.list = undefined;
  bucket.size -= 1;
  if (bucket.size === 0) index.buckets.delete(key);
  else if (bucket.entries.length > 2 * bucket.size + MAX_STALE_ENTRIES) cleanUp(index, key, bucket);
}

function addToBucket(index: TaskIndex, key: string, entry: TaskEntry): void {
  if (key === '') return;
  const bucket = index.buckets.get(key);
  if (bucket === undefined) {
    const lastPosition = entry.position;
    index.buckets.set(key, { entries: [entry], size: 1, list: undefined, lastPosition, isOrdered: true });
    return;
  }
  if (entry.position <= bucket.lastPosition) bucket.isOrdered = false;
  else bucket.lastPosition = entry.position;
  bucket.entries.push(entry);
  bucket.size += 1;
  bucket.list = undefined;
}

/** Reports whether the task should run, but is still in the given state. */
export function isWaitingIn(state: TaskState, task: Task): boolean {
  return task.status.state === state && isWanted(task);
}
