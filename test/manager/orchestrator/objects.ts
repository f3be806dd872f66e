import {
  DEFAULT_CLUSTER_SPEC,
  DEFAULT_RESTART_POLICY,
  DEFAULT_UPDATE_POLICY,
} from '../../../lib/defaults.ts';
import type {
  Cluster,
  Node,
  NodeAvailability,
  NodeState,
  PartitionPolicy,
  ReleasePolicy,
  Resources,
  RestartPolicy,
  Service,
  ServiceMode,
  ServiceSpec,
  Task,
  TaskSpec,
  TaskState,
  UpdatePolicy,
} from '../../../lib/domain/objects.ts';
import { blankTaskSpec } from '../../../lib/services/blank-service.ts';
import { clusterSample } from '../../samples/cluster.ts';
import { nodeDescription } from '../../samples/node.ts';

const META = { version: 0, createdAtMs: 0, updatedAtMs: 0 };

export interface SpecOptions {
  readonly image?: string;
  readonly restart?: Partial<RestartPolicy>;
  readonly constraints?: readonly string[];
  readonly reservations?: Resources;
}

/** Returns a minimal task specification with the given fields. */
export function taskSpec(options: SpecOptions = {}): TaskSpec {
  return {
    ...blankTaskSpec(options.image ?? 'web:1'),
    reservations: options.reservations ?? {},
    restart: { ...DEFAULT_RESTART_POLICY, ...options.restart },
    placement: { constraints: options.constraints ?? [], maxReplicasPerNode: 0 },
  };
}

export interface ServiceOptions extends SpecOptions {
  readonly id?: string;
  readonly mode?: ServiceMode;
  readonly update?: Partial<UpdatePolicy>;
  readonly rollback?: Partial<UpdatePolicy>;
  readonly minAvailable?: string | undefined;
  readonly rebalance?: 'auto';
  readonly onPartition?: PartitionPolicy;
  readonly release?: ReleasePolicy | undefined;
}

export function serviceSpec(options: ServiceOptions = {}): ServiceSpec {
  return {
    name: options.id ?? 'web',
    labels: {},
    mode: options.mode ?? { kind: 'replicated', replicas: 1 },
    task: taskSpec(options),
    update: { ...DEFAULT_UPDATE_POLICY, ...options.update },
    rollback: { ...DEFAULT_UPDATE_POLICY, ...options.rollback },
    endpoint: { mode: 'vip', ports: [] },
    ...(options.minAvailable === undefined ? {} : { minAvailable: options.minAvailable }),
    ...(options.rebalance === undefined ? {} : { rebalance: options.rebalance }),
    ...(options.onPartition === undefined ? {} : { onPartition: options.onPartition }),
    ...(options.release === undefined ? {} : { release: options.release }),
  };
}

export function service(options: ServiceOptions = {}, fields: Partial<Service> = {}): Service {
  const id = options.id ?? 'web';
  return { kind: 'service', id, ...META, spec: serviceSpec(options), specVersion: 1, ...fields };
}

/** Returns the service after an update by a user, as the API stores it. */
export function changed(old: Service, options: ServiceOptions): Service {
  const { updateStatus: _, ...rest } = old;
  return { ...rest, spec: serviceSpec(options), previousSpec: old.spec, specVersion: old.specVersion + 1 };
}

export interface NodeOptions {
  readonly state?: NodeState;
  readonly availability?: NodeAvailability;
  readonly labels?: Readonly<Record<string, string>>;
  readonly nanoCpus?: number;
  readonly memoryBytes?: number;
  readonly updatedAtMs?: number;
  readonly drainUntilMs?: number;
}

export function node(id: string, options: NodeOptions = {}): Node {
  return {
    kind: 'node',
    id,
    ...META,
    updatedAtMs: options.updatedAtMs ?? 0,
    spec: { role: 'worker', availability: options.availability ?? 'active', labels: options.labels ?? {} },
    description: nodeDescription(id, {
      nanoCpus: options.nanoCpus ?? 4e9,
      memoryBytes: options.memoryBytes ?? 8e9,
    }),
    status: { state: options.state ?? 'ready', message: '', address: '192.0.2.1' },
    routerAddress: '',
    certificateExpiresAtMs: 0,
    ...(options.drainUntilMs === undefined ? {} : { drainUntilMs: options.drainUntilMs }),
  };
}

export interface TaskOptions {
  readonly state?: TaskState;
  readonly desired?: TaskState;
  readonly slot?: number;
  readonly nodeId?: string;
  readonly message?: string;
}

/** Returns a task of `owner`, which by default runs in slot 1 on node n1 since time 0. */
export function task(
  id: string,
  owner: Service,
  options: TaskOptions = {},
  fields: Partial<Task> = {},
): Task {
  const isGlobal = owner.spec.mode.kind === 'global';
  const state = options.state ?? 'RUNNING';
  return {
    kind: 'task',
    id,
    ...META,
    serviceId: owner.id,
    serviceName: owner.spec.name,
    slot: isGlobal ? 0 : (options.slot ?? 1),
    nodeId: options.nodeId ?? 'n1',
    spec: owner.spec.task,
    specVersion: owner.specVersion,
    desiredState: options.desired ?? 'RUNNING',
    status: { state, timestampMs: 0, message: options.message ?? '' },
    statusAppliedAtMs: 0,
    attachments: [],
    ports: [],
    ...(state === 'RUNNING' ? { runningSinceMs: 0 } : {}),
    ...fields,
  };
}

export function cluster(taskHistoryLimit: number): Cluster {
  return clusterSample({ spec: { ...DEFAULT_CLUSTER_SPEC, taskHistoryLimit } });
}
