import { unreachedPairs } from '../lib/cluster/encryption-progress.ts';
import {
  isWanted,
  type Node,
  type Problem,
  type ReplicationStatus,
  type Service,
  TASK_STATE_ORDER,
  type Task,
  type TaskState,
} from '../lib/domain/objects.ts';
import { ENCRYPTION_STAGES, type EncryptionStage } from '../lib/network/node-encryption.ts';
import type { Distribution } from '../lib/time/histogram.ts';
import { each, type Family, type FamilyDefinition, single } from './family.ts';

export interface ServiceTally {
  readonly service: string;
  readonly wanted: number;
  readonly ready: number;
  /** Restarts that led to the current tasks. */
  readonly restarts: number;
  /** Consecutive failures soon after the start; the maximum over all slots. */
  readonly quickFailures: number;
  readonly outOfMemory: number;
  /** Empty before the first update. */
  readonly updateState: string;
}

export interface SiteCertificateFacts {
  readonly name: string;
  readonly source: string;
  /** 0 before the first certificate. */
  readonly notAfterMs: number;
  readonly failedOrders: number;
}

interface ReplicatedVolumeFacts extends ReplicationStatus {
  readonly name: string;
}

export interface ClusterFacts {
  readonly replicatedVolumes: readonly ReplicatedVolumeFacts[];
  readonly nodes: Iterable<Node>;
  readonly encryptionStage: EncryptionStage;
  readonly services: readonly ServiceTally[];
  /** Tasks by state, including ended ones that the managers keep. */
  readonly taskStates: ReadonlyMap<TaskState, number>;
  /** The number of voting managers; undefined when etcd stores the state. */
  readonly voters: { readonly all: number; readonly reachable: number } | undefined;
  readonly certificates: readonly SiteCertificateFacts[];
  readonly problems: readonly Problem[];
  readonly objects: readonly { readonly kind: string; readonly count: number }[];
  readonly schedulingSeconds: Distribution;
  readonly startSeconds: Distribution;
}

const OF_CLUSTER = { labels: [], reportedBy: 'leader' } as const;
const OF_SERVICE = { labels: ['service'], type: 'gauge', reportedBy: 'leader' } as const;

const NODES: FamilyDefinition = {
  ...OF_CLUSTER,
  name: 'skep_nodes',
  type: 'gauge',
  help: 'Nodes by role, state and availability.',
  labels: ['role', 'state', 'availability'],
};
const NODE_READY: FamilyDefinition = {
  ...OF_CLUSTER,
  name: 'skep_node_ready',
  type: 'gauge',
  help: '1 for each node that is ready, 0 for each other node.',
  labels: ['hostname', 'node_id'],
};
const ENCRYPTION: FamilyDefinition = {
  ...OF_CLUSTER,
  name: 'skep_encryption_stage',
  type: 'gauge',
  help: '1 for the current stage of the encryption between nodes, 0 for the others: off, accepted, used, required.',
  labels: ['stage'],
};
const UNREACHED_PAIRS: FamilyDefinition = {
  ...OF_CLUSTER,
  name: 'skep_encryption_unreached_pairs',
  type: 'gauge',
  help: 'Pairs of ready nodes that should have an encrypted connection, and have none.',
};
const VOTERS: FamilyDefinition = {
  ...OF_CLUSTER,
  name: 'skep_managers',
  type: 'gauge',
  help: 'Managers that vote on every change.',
};
const REACHABLE: FamilyDefinition = {
  ...OF_CLUSTER,
  name: 'skep_managers_reachable',
  type: 'gauge',
  help: 'Voting managers that the leader reaches, including itself. The quorum is more than half of all voting managers.',
};
const WANTED: FamilyDefinition = {
  ...OF_SERVICE,
  name: 'skep_service_tasks_wanted',
  help: 'Tasks that should run.',
};
const READY: FamilyDefinition = {
  ...OF_SERVICE,
  name: 'skep_service_tasks_ready',
  help: 'Tasks that run, pass their health check, and are on a reachable node.',
};
const RESTARTS: FamilyDefinition = {
  ...OF_SERVICE,
  name: 'skep_service_restarts',
  help: 'Restarts that preceded the current tasks. An update of the service resets the number.',
};
const QUICK_FAILURES: FamilyDefinition = {
  ...OF_SERVICE,
  name: 'skep_service_quick_failures',
  help: 'Consecutive tasks that failed soon after their start, in the slot with the most. A high number is a crash loop.',
};
const OUT_OF_MEMORY: FamilyDefinition = {
  ...OF_SERVICE,
  name: 'skep_service_tasks_out_of_memory',
  help: 'Tasks that were killed for lack of memory, including ended tasks that the managers still store.',
};
const UPDATE: FamilyDefinition = {
  ...OF_SERVICE,
  name: 'skep_service_update_state',
  help: '1 for the state of the last update.',
  labels: ['service', 'state'],
};
const OF_VOLUME = { labels: ['volume'], type: 'gauge', reportedBy: 'leader' } as const;
const REPLICATION: FamilyDefinition = {
  ...OF_VOLUME,
  name: 'skep_volume_replication_state',
  help: '1 for the state of a replicated volume, with the nodes of its copies. Only `protected` survives the loss of a node.',
  labels: ['volume', 'state', 'primary', 'secondary'],
};
const VOLUME_SIZE: FamilyDefinition = {
  ...OF_VOLUME,
  name: 'skep_volume_size_bytes',
  help: 'Size of a replicated volume.',
};
const VOLUME_USED: FamilyDefinition = {
  ...OF_VOLUME,
  name: 'skep_volume_used_ratio',
  help: 'How full a replicated volume is, from 0 to 1.',
};
const TASKS: FamilyDefinition = {
  ...OF_CLUSTER,
  name: 'skep_tasks',
  type: 'gauge',
  help: 'Tasks by state, including ended tasks that the managers still store.',
  labels: ['state'],
};
const SCHEDULING: FamilyDefinition = {
  ...OF_CLUSTER,
  name: 'skep_task_scheduling_seconds',
  type: 'histogram',
  help: 'Time from the creation of a task until it is assigned to a node.',
};
const STARTING: FamilyDefinition = {
  ...OF_CLUSTER,
  name: 'skep_task_start_seconds',
  type: 'histogram',
  help: 'Time from the creation of a task until it runs, including the download of its image.',
};
const CERTIFICATE_EXPIRY: FamilyDefinition = {
  ...OF_CLUSTER,
  name: 'skep_site_certificate_expiry_timestamp_seconds',
  type: 'gauge',
  help: 'Expiry time of the certificate of a web site, in seconds since 1970. `source` is acme, own or local.',
  labels: ['certificate', 'source'],
};
const CERTIFICATE_FAILURES: FamilyDefinition = {
  ...OF_CLUSTER,
  name: 'skep_site_certificate_failed_orders',
  type: 'gauge',
  help: 'Orders of a certificate that failed since the last success.',
  labels: ['certificate', 'source'],
};
const PROBLEMS: FamilyDefinition = {
  ...OF_CLUSTER,
  name: 'skep_problem',
  type: 'gauge',
  help: '1 for each row of `skep alert ls`, also if it is silenced.',
  labels: ['kind', 'severity', 'object'],
};
const OBJECTS: FamilyDefinition = {
  ...OF_CLUSTER,
  name: 'skep_store_objects',
  type: 'gauge',
  help: 'Objects in the store of the managers, by kind.',
  labels: ['kind'],
};

export const CLUSTER_DEFINITIONS = [
  ...[NODES, NODE_READY, ENCRYPTION, UNREACHED_PAIRS, VOTERS, REACHABLE],
  ...[WANTED, READY, RESTARTS, QUICK_FAILURES, OUT_OF_MEMORY, UPDATE],
  ...[REPLICATION, VOLUME_SIZE, VOLUME_USED],
  ...[TASKS, SCHEDULING, STARTING, CERTIFICATE_EXPIRY, CERTIFICATE_FAILURES, PROBLEMS, OBJECTS],
];

/** Counts the tasks of a service; `wanted` is the desired count that `service ls` shows. */
export function tallyService(
  { spec, updateStatus }: Service,
  tasks: readonly Task[],
  wanted: number,
  isServed: (task: Task) => boolean,
): ServiceTally {
  let [ready, restarts, quickFailures, outOfMemory] = [0, 0, 0, 0];
  for (const task of tasks) {
    if (task.status.container?.oomKilled === true) outOfMemory++;
    if (!isWanted(task)) continue;
    if (isServed(task)) ready++;
    restarts += task.restarts?.count ?? 0;
    quickFailures = Math.max(quickFailures, task.restarts?.quickFailures ?? 0);
  }
  const updateState = updateStatus?.state ?? '';
  return { service: spec.name, wanted, ready, restarts, quickFailures, outOfMemory, updateState };
}

function labelsOf({ kind, severity, object }: Problem): readonly string[] {
  return [kind, severity, object];
}

function countNodes(nodes: readonly Node[]): Family {
  const counts = new Map<string, { readonly labels: readonly string[]; value: number }>();
  for (const { spec, status } of nodes) {
    const labels = [spec.role, status.state, spec.availability];
    const known = counts.get(labels.join());
    if (known === undefined) counts.set(labels.join(), { labels, value: 1 });
    else known.value++;
  }
  return { definition: NODES, samples: [...counts.values()] };
}

function volumeFamilies(volumes: readonly ReplicatedVolumeFacts[]): readonly Family[] {
  return [
    each(REPLICATION, volumes, ({ name, state, nodeNames: [primary = '', secondary = ''] }) => ({
      labels: [name, state, primary, secondary],
      value: 1,
    })),
    each(VOLUME_SIZE, volumes, ({ name, sizeBytes }) => ({ labels: [name], value: sizeBytes })),
    each(VOLUME_USED, volumes, ({ name, usedPercent }) => ({
      labels: [name],
      value: usedPercent && usedPercent / 100,
    })),
  ];
}

/** Returns the metrics of the cluster, which only the leader reports. */
export function clusterFamilies(facts: ClusterFacts): readonly Family[] {
  const { services, taskStates, voters } = facts;
  const nodes = [...facts.nodes];
  const ofService = (definition: FamilyDefinition, read: (tally: ServiceTally) => number) =>
    each(definition, services, (tally) => ({ labels: [tally.service], value: read(tally) }));
  return [
    countNodes(nodes),
    each(NODE_READY, nodes, ({ id, description, status }) => ({
      labels: [description?.hostname ?? '', id],
      value: Number(status.state === 'ready'),
    })),
    each(ENCRYPTION, ENCRYPTION_STAGES, (stage) => ({
      labels: [stage],
      value: Number(stage === facts.encryptionStage),
    })),
    single(UNREACHED_PAIRS, unreachedPairs(nodes).length),
    single(VOTERS, voters?.all),
    single(REACHABLE, voters?.reachable),
    ofService(WANTED, ({ wanted }) => wanted),
    ofService(READY, ({ ready }) => ready),
    ofService(RESTARTS, ({ restarts }) => restarts),
    ofService(QUICK_FAILURES, ({ quickFailures }) => quickFailures),
    ofService(OUT_OF_MEMORY, ({ outOfMemory }) => outOfMemory),
    each(UPDATE, services, ({ service, updateState }) => ({
      labels: [service, updateState],
      value: updateState === '' ? undefined : 1,
    })),
    ...volumeFamilies(facts.replicatedVolumes),
    each(TASKS, Object.keys(TASK_STATE_ORDER) as readonly TaskState[], (state) => ({
      labels: [state.toLowerCase()],
      value: taskStates.get(state) ?? 0,
    })),
    single(SCHEDULING, facts.schedulingSeconds),
    single(STARTING, facts.startSeconds),
    each(CERTIFICATE_EXPIRY, facts.certificates, ({ name, source, notAfterMs }) => ({
      labels: [name, source],
      value: notAfterMs === 0 ? undefined : notAfterMs / 1_000,
    })),
    each(CERTIFICATE_FAILURES, facts.certificates, ({ name, source, failedOrders }) => ({
      labels: [name, source],
      value: failedOrders,
    })),
    // Two nodes can have the same name, but no two samples the same labels.
    each(
      PROBLEMS,
      [...Map.groupBy(facts.problems, (problem) => labelsOf(problem).join()).values()],
      ([first]) => ({
        labels: first === undefined ? [] : labelsOf(first),
        value: 1,
      }),
    ),
    each(OBJECTS, facts.objects, ({ kind, count }) => ({ labels: [kind], value: count })),
  ];
}
