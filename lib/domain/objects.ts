import type {
  Alert,
  Attachment,
  Backup,
  Cluster,
  Config,
  Deploy,
  EndpointSpec,
  Network,
  NetworkSpec,
  Node,
  NodeSpec,
  NodeStatus,
  Owner,
  PortConfig,
  Repository,
  Revision,
  Secret,
  Service,
  SiteCertificate,
  Stack,
  Task,
  TaskStatus,
  UpdateStatus,
  Volume,
} from './generated/objects.ts';

export type * from './generated/objects.ts';

export type NodeRole = NodeSpec['role'];
export type NodeAvailability = NodeSpec['availability'];
export type NodeState = NodeStatus['state'];

/**
 * `overlay` spans the nodes of a cluster; `bridge` and `macvlan` belong to one node; `host` is the node's own network
 * and `none` is no network: both always exist and cannot be created.
 */
export type NetworkDriver = NetworkSpec['driver'];

/** Reports whether users see a network as internal. As in Docker, `none` is not. */
export function isInternal({ internal, driver }: NetworkSpec): boolean {
  return internal && driver !== 'none';
}

export type ServiceMode =
  | { readonly kind: 'replicated'; readonly replicas: number }
  | { readonly kind: 'global' }
  /** Each replica runs once to completion. `maxConcurrent` limits how many run at a time; absent = all. */
  | { readonly kind: 'replicated-job'; readonly replicas: number; readonly maxConcurrent?: number }
  | { readonly kind: 'global-job' };

export type PortProtocol = PortConfig['protocol'];
export type PublishMode = PortConfig['publishMode'];
/**
 * How a new connection selects a task: round robin, by client address, preferably on the receiving node, or only on the
 * receiving node.
 */
export type PortPolicy = NonNullable<PortConfig['policy']>;

export type EndpointMode = EndpointSpec['mode'];

export type UpdateState = UpdateStatus['state'];

/** `failing`: the last probe failed, but the retries are not used up yet. */
export type TaskHealth = NonNullable<TaskStatus['health']>;

/** The store's metadata of an object. */
export interface Meta {
  /** 25 random characters of base 36. */
  readonly id: string;
  /** The log index of the entry that wrote this version; 0 until the object is committed. */
  readonly version: number;
  readonly createdAtMs: number;
  readonly updatedAtMs: number;
}

export type Labels = Readonly<Record<string, string>>;

/** Secrets and configs follow the same rules. */
export type FileKind = (Config | Secret)['kind'];

/**
 * The states of a task with their numbers in the swarm protocol. The gaps leave room for new states. A task's observed
 * state only ever increases.
 */
export const TASK_STATE_ORDER = {
  NEW: 0,
  PENDING: 64,
  ASSIGNED: 192,
  ACCEPTED: 256,
  PREPARING: 320,
  READY: 384,
  STARTING: 448,
  RUNNING: 512,
  COMPLETE: 576,
  SHUTDOWN: 640,
  FAILED: 704,
  REJECTED: 768,
  REMOVE: 800,
  ORPHANED: 832,
} as const;

export type TaskState = keyof typeof TASK_STATE_ORDER;

/** Returns a negative number when `left` comes before `right`, zero when equal, positive when after. */
export function compareTaskStates(left: TaskState, right: TaskState): number {
  return TASK_STATE_ORDER[left] - TASK_STATE_ORDER[right];
}

/** Reports whether a task can never run again: it exited, was rejected, or its node is considered lost. */
export function isTerminal(state: TaskState): boolean {
  return TASK_STATE_ORDER[state] > TASK_STATE_ORDER.RUNNING;
}

export function hasReached(state: TaskState, floor: TaskState): boolean {
  return TASK_STATE_ORDER[state] >= TASK_STATE_ORDER[floor];
}

/** Reports whether a task should run or prepare to run. */
export function isWanted({ desiredState }: { readonly desiredState: TaskState }): boolean {
  return hasReached('RUNNING', desiredState);
}

/** Every type of object that managers replicate. */
export type StoreObject =
  | Cluster
  | Node
  | Service
  | Task
  | Network
  | Attachment
  | Revision
  | Secret
  | Config
  | Stack
  | Volume
  | Backup
  | SiteCertificate
  | Repository
  | Owner
  | Alert
  | Deploy;
export type StoreObjectKind = StoreObject['kind'];

/** One write of a transaction. The store sets `version` and the timestamps. */
export type Change =
  | { readonly kind: 'put'; readonly object: StoreObject }
  | { readonly kind: 'remove'; readonly objectKind: StoreObjectKind; readonly id: string };
