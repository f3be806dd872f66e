import { downSinceMs, nodeName } from '../../../lib/cluster/nodes.ts';
import type {
  Change,
  Config,
  Network,
  Node,
  Secret,
  Service,
  StoreObjectKind,
  Task,
} from '../../../lib/domain/objects.ts';
import { imageWithoutDigest } from '../../../lib/images/image-reference.ts';
import { urlsOf } from '../../../lib/ingress/ingress.ts';
import { listedPorts, publishedRanges } from '../../../lib/network/ports.ts';
import { scheduleSummary } from '../../../lib/schedules/run-text.ts';
import { lastResult } from '../../../lib/schedules/runs.ts';
import { isCommandJob } from '../../../lib/services/deploy-commands.ts';
import { fileIdOf, versionOf } from '../../../lib/services/file-versions.ts';
import { mayRestart } from '../../../lib/services/restart-rule.ts';
import { mainContainerOf } from '../../../lib/services/sidecars.ts';
import { imageProgress, taskReason } from '../../../lib/services/task-reason.ts';
import { slotsOf, taskVolumes } from '../../../lib/services/task-volumes.ts';
import { formatScaling } from '../../../lib/specification/autoscale-text.ts';
import { stackOf } from '../../../lib/text/labels.ts';
import { showFile } from '../../../manager/rules/files/file-rules.ts';
import { newestFiles } from '../../../manager/rules/files/file-users.ts';
import { withWaitingReason } from '../../../manager/rules/services/dependency-rules.ts';
import { serviceStatus } from '../../../manager/rules/services/service-status.ts';
import type { StoreView } from '../../../manager/store/store.ts';
import type { FileRow, NetworkRow, NodeRow, ServiceRow, TableName, TaskRow } from '../../protocol.ts';
import { deployStateOf } from './deploy-state.ts';

type PerTable<T> = Readonly<Record<TableName, T>>;

/**
 * The rows that all open dashboard pages have received, as JSON (`texts`), and the IDs of the rows that may have
 * changed since (`dirty`). Only functions in this file modify these tables.
 */
export interface LiveTables {
  readonly texts: PerTable<Map<string, string>>;
  readonly dirty: PerTable<Set<string>>;
  /** The service of each task, to update its counts after the task is gone. */
  readonly serviceOfTask: Map<string, string>;
  /**
   * Tasks that may be waiting for other services. The reason shown for such a task can change while the task does not.
   */
  readonly waitingTasks: Set<string>;
}

/** Tasks come before services, because the counts of a service depend on its tasks. */
const TABLES: readonly TableName[] = ['nodes', 'tasks', 'services', 'networks', 'files'];

function perTable<T>(make: (table: TableName) => T): PerTable<T> {
  return Object.fromEntries(TABLES.map((table) => [table, make(table)])) as Record<TableName, T>;
}

export function emptyTables(): LiveTables {
  return {
    texts: perTable(() => new Map()),
    dirty: perTable(() => new Set()),
    serviceOfTask: new Map(),
    waitingTasks: new Set(),
  };
}

/** Marks every row as possibly changed. */
export function markAllRows({ texts, dirty }: LiveTables, view: StoreView): void {
  for (const table of TABLES) for (const id of texts[table].keys()) dirty[table].add(id);
  for (const table of ['nodes', 'services', 'tasks', 'networks'] as const) {
    for (const id of view[table].keys()) dirty[table].add(id);
  }
  for (const files of [view.secrets, view.configs]) {
    for (const id of files.keys()) dirty.files.add(fileIdOf(id));
  }
}

/** Marks the rows that these changes may affect. */
export function markChangedRows(tables: LiveTables, view: StoreView, changes: readonly Change[]): void {
  for (const change of changes) {
    if (change.kind === 'remove') markObject(tables, view, change.objectKind, change.id);
    else markObject(tables, view, change.object.kind, change.object.id);
  }
}

function markObject(
  { dirty, serviceOfTask }: LiveTables,
  view: StoreView,
  kind: StoreObjectKind,
  id: string,
): void {
  switch (kind) {
    case 'task': {
      dirty.tasks.add(id);
      const before = serviceOfTask.get(id);
      const now = view.tasks.get(id)?.serviceId;
      for (const serviceId of [before, now]) if (serviceId !== undefined) dirty.services.add(serviceId);
      if (now !== undefined) serviceOfTask.set(id, now);
      return;
    }
    case 'service':
      dirty.services.add(id);
      for (const task of view.tasksOfService(id)) if (mayBeWaiting(task)) dirty.tasks.add(task.id);
      return;
    case 'deploy':
      for (const part of view.deploys.get(id)?.parts ?? [])
        if (part.kind === 'service') dirty.services.add(part.id);
      return;
    case 'node':
      dirty.nodes.add(id);
      // The task counts of services may change too, because tasks on a lost node do not count as running.
      for (const { serviceId } of view.tasksOfNode(id)) dirty.services.add(serviceId);
      return;
    case 'network':
      dirty.networks.add(id);
      return;
    case 'secret':
    case 'config':
      dirty.files.add(fileIdOf(id));
      return;
    default:
  }
}

function mayBeWaiting({ desiredState }: Task): boolean {
  return desiredState === 'READY';
}

export function countDirtyRows({ dirty }: LiveTables): number {
  return TABLES.reduce((sum, table) => sum + dirty[table].size, 0);
}

/** Marks the rows of waiting tasks, which must be checked after every change. */
export function markWaitingTasks({ dirty, waitingTasks }: LiveTables): void {
  for (const id of waitingTasks) dirty.tasks.add(id);
}

type TextOf = (id: string) => string | undefined;

function textOf<T>(object: T | undefined, rowOf: (object: T) => object): string | undefined {
  return object === undefined ? undefined : JSON.stringify(rowOf(object));
}

function rowTexts({ serviceOfTask, waitingTasks }: LiveTables, view: StoreView): PerTable<TextOf> {
  const withReason = withWaitingReason(view);
  let files: ReadonlyMap<string, Parameters<typeof fileRow>[0]> | undefined;
  return {
    nodes: (id) => textOf(view.nodes.get(id), nodeRow),
    services: (id) => {
      const service = view.services.get(id);
      const isShown = service !== undefined && !isCommandJob(service);
      return textOf(isShown ? service : undefined, (shown) => serviceRow(view, shown));
    },
    tasks: (id) => {
      const task = view.tasks.get(id);
      if (task === undefined) serviceOfTask.delete(id);
      else serviceOfTask.set(id, task.serviceId);
      if (task !== undefined && mayBeWaiting(task)) waitingTasks.add(id);
      else waitingTasks.delete(id);
      const service = task && view.services.get(task.serviceId);
      const isShown = service === undefined || !isCommandJob(service);
      return textOf(isShown ? task : undefined, (shown) => taskRow(withReason(shown)));
    },
    networks: (id) => textOf(view.networks.get(id), networkRow),
    files: (id) => {
      files ??= new Map([...newestFiles(view.secrets), ...newestFiles(view.configs)]);
      return textOf(files.get(id), fileRow);
    },
  };
}

/** Checks up to `limit` dirty rows. Returns a message with the changes; undefined if no row changed. */
export function takeChanges(tables: LiveTables, view: StoreView, limit: number): string | undefined {
  const current = rowTexts(tables, view);
  const put: string[] = [];
  const gone: string[] = [];
  let remaining = limit;
  for (const table of TABLES) {
    const dirty = tables.dirty[table];
    const sentRows = tables.texts[table];
    const rows: string[] = [];
    const removedIds: string[] = [];
    for (const id of dirty) {
      if (remaining === 0) break;
      remaining -= 1;
      dirty.delete(id);
      const text = current[table](id);
      if (text === sentRows.get(id)) continue;
      if (text === undefined) {
        sentRows.delete(id);
        removedIds.push(JSON.stringify(id));
      } else {
        sentRows.set(id, text);
        rows.push(text);
      }
    }
    if (rows.length > 0) put.push(`"${table}":[${rows.join(',')}]`);
    if (removedIds.length > 0) gone.push(`"${table}":[${removedIds.join(',')}]`);
  }
  if (put.length + gone.length === 0) return undefined;
  return `{"kind":"changes","put":{${put.join(',')}},"gone":{${gone.join(',')}}}`;
}

/** Returns the message with the whole state, in pieces of up to `limit` rows. */
export function* formatAll({ texts }: LiveTables, limit: number): Generator<string, void> {
  let opening = '{"kind":"all","tables":{';
  for (const table of TABLES) {
    yield `${opening}"${table}":[`;
    opening = '],';
    let rows: string[] = [];
    let comma = '';
    for (const text of texts[table].values()) {
      rows.push(text);
      if (rows.length < limit) continue;
      yield comma + rows.join(',');
      comma = ',';
      rows = [];
    }
    if (rows.length > 0) yield comma + rows.join(',');
  }
  yield ']}}';
}

function nodeRow(node: Node): NodeRow {
  const { id, spec, status, manager, description } = node;
  return {
    id,
    name: nodeName(node),
    role: spec.role,
    isLeader: manager?.leader === true,
    isReachable: manager?.reachability === 'reachable',
    availability: spec.availability,
    state: status.state,
    message: status.message,
    ...(status.state === 'down' ? { downSinceMs: downSinceMs(node) } : {}),
    address: status.address,
    ...(description?.encryption && { encryption: description.encryption }),
    version: description?.engineVersion ?? '',
    platform: description === undefined ? '' : `${description.os}/${description.architecture}`,
    nanoCpus: description?.nanoCpus ?? 0,
    memoryBytes: description?.memoryBytes ?? 0,
    labels: spec.labels,
  };
}

function usedBy(service: Service): Pick<ServiceRow, 'networks' | 'files' | 'volumes'> {
  const { task } = service.spec;
  const { secrets, configs } = mainContainerOf(task);
  const references = [...(secrets?.items ?? []), ...(configs?.items ?? [])];
  return {
    networks: task.networks.map(({ target }) => target),
    files: [...new Set(references.flatMap(({ id }) => (id === undefined ? [] : [fileIdOf(id)])))],
    volumes: [...new Set(slotsOf(service).flatMap((slot) => taskVolumes(slot).map(({ name }) => name)))],
  };
}

function scheduleOfRow(service: Service): Pick<ServiceRow, 'schedule'> {
  const summary = scheduleSummary(service, 0);
  if (summary === undefined) return {};
  const { nextAtMs, suspended } = service.runs ?? {};
  return {
    schedule: {
      times: summary.schedule,
      isSuspended: suspended === true,
      last: summary.last,
      ...(lastResult(service)?.state === 'failed' ? { hasFailed: true } : {}),
      ...(nextAtMs === undefined ? {} : { nextAtMs }),
    },
  };
}

/** Counts those that have succeeded and are not restarted, such as a migration; undefined for none. */
function finishedReplicas(view: StoreView, { id, specVersion }: Service): number | undefined {
  const finished = view
    .tasksOfService(id)
    .filter(
      (task) => task.specVersion === specVersion && task.status.state === 'COMPLETE' && !mayRestart(task),
    );
  return new Set(finished.map(({ slot, nodeId }) => slot || nodeId)).size || undefined;
}

function serviceRow(view: StoreView, service: Service): ServiceRow {
  const {
    running,
    desired,
    completed = finishedReplicas(view, service),
    outdated,
  } = serviceStatus(view, service);
  const { id, version, spec, updateStatus, scaling } = service;
  return {
    id,
    version,
    name: spec.name,
    stack: stackOf(service) ?? '',
    mode: spec.mode.kind,
    image: imageWithoutDigest(mainContainerOf(spec.task).image),
    running,
    desired,
    ...(completed === undefined ? {} : { completed }),
    ...(outdated === undefined ? {} : { outdated }),
    ports: publishedRanges(listedPorts(service)),
    domains: urlsOf(spec),
    ...usedBy(service),
    ...deployStateOf(view, service, outdated !== undefined),
    ...(spec.autoscale && {
      autoscale: { minReplicas: spec.autoscale.minReplicas, maxReplicas: spec.autoscale.maxReplicas },
    }),
    ...scheduleOfRow(service),
    ...(scaling && { scaling: { text: formatScaling(scaling), changedAtMs: scaling.changedAtMs } }),
    ...(updateStatus === undefined
      ? {}
      : {
          update: {
            state: updateStatus.state,
            message: updateStatus.message,
            startedAtMs: updateStatus.startedAtMs,
          },
        }),
  };
}

/** Returns the message for a task that waits for its restart delay, because no agent reports this state. */
function restartWait({ desiredState, startNotBeforeMs }: Task): string {
  return desiredState === 'READY' && startNotBeforeMs !== undefined ? 'waits for the restart delay' : '';
}

function taskRow(task: Task): TaskRow {
  const { id, serviceId, slot, nodeId, desiredState, status } = task;
  return {
    id,
    serviceId,
    slot,
    nodeId,
    state: status.state,
    desiredState,
    sinceMs: status.timestampMs,
    version: task.specVersion,
    image: imageWithoutDigest(mainContainerOf(task.spec).image),
    message: taskReason(task) || imageProgress(task) || restartWait(task),
    ...(status.health === undefined ? {} : { health: status.health }),
  };
}

function networkRow(network: Network): NetworkRow {
  const { id, spec, subnet, subnet6, moreSubnets, problem } = network;
  return {
    id,
    name: spec.name,
    driver: spec.driver,
    stack: stackOf(network) ?? '',
    problem: problem ?? '',
    subnets: [subnet, ...(moreSubnets ?? []), subnet6 ?? ''].filter((block) => block !== ''),
  };
}

function fileRow(file: Secret | Config): FileRow {
  const { id, createdAtMs, updatedAtMs, spec } = showFile(file);
  return {
    id,
    kind: file.kind,
    name: spec.name,
    stack: stackOf(file) ?? '',
    createdAtMs,
    updatedAtMs,
    number: versionOf(file),
  };
}
