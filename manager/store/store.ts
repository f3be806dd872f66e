import type { Change, Cluster, Revision, StoreObjectKind, Task } from '../../lib/domain/objects.ts';
import { SkepError } from '../../lib/errors.ts';
import type { LoadWindows } from '../../lib/services/load-windows.ts';
import type { DeployLookup, ObjectTables, ServiceLookup } from './core/indexes.ts';
import type { Journal } from './core/journal.ts';
import type { NodeUse } from './core/node-use.ts';

/** The state of the cluster after one log entry. Reads are synchronous. */
export interface StoreView extends ObjectTables {
  /** Index of the last applied entry. */
  readonly index: number;
  readonly servicesBy: ServiceLookup;
  readonly deploysBy: DeployLookup;
  tasksOfService(serviceId: string): readonly Task[];
  tasksOfNode(nodeId: string): readonly Task[];
  /** Returns the tasks that have an address in the network, or had one when they ended. */
  tasksOfNetwork(networkId: string): readonly Task[];
  /** Returns the IDs of the nodes that have tasks, including removed nodes. */
  nodesWithTasks(): Iterable<string>;
  servicesWithTasks(): Iterable<string>;
  /** The tasks in the state NEW, which wait for the allocator. */
  readonly newTasks: WaitingTasks;
  /** The tasks in the state PENDING, which have their addresses and wait for the scheduler. */
  readonly pendingTasks: WaitingTasks;
  /** Returns the resources used on a node; undefined when it never had a task. */
  useOfNode(nodeId: string): NodeUse | undefined;
  /** Returns the revisions in the order of their numbers. */
  revisionsOfService(serviceId: string): readonly Revision[];
  /** Returns the IDs of the services that have revisions, including removed services. */
  servicesWithRevisions(): Iterable<string>;
  readonly journal: Journal;
}

/**
 * Reports whether the changes may affect objects of this kind. An empty list means that a snapshot replaced the whole
 * state, which may affect everything.
 */
export function mayAffect(changes: readonly Change[], kind: StoreObjectKind): boolean {
  const kindOf = (change: Change) => (change.kind === 'put' ? change.object.kind : change.objectKind);
  return changes.length === 0 || changes.some((change) => kindOf(change) === kind);
}

/** The tasks that should run but are still in the same early state, in order of creation. */
export interface WaitingTasks {
  services(): Iterable<string>;
  of(serviceId: string): readonly Task[];
}

/** The result of one pass of a controller. */
export interface Decision {
  readonly changes: readonly Change[];
  /** The time of the next pass if nothing changes; absent if only a change can cause one. */
  readonly wakeAtMs?: number;
  /** Separate times for services or nodes, by ID. */
  readonly wakes?: ReadonlyMap<string, number>;
  /** IDs of services and nodes to continue with in the next pass. */
  readonly unfinished?: readonly string[];
  /**
   * Set when something waits for resources, and says when to check again: after any change (`anything`), or after the
   * resource usage of any node has changed (`nodes`).
   */
  readonly waitsFor?: 'anything' | 'nodes';
}

/** The objects that a controller must check. Checking others too does not change its decisions. */
export interface Focus {
  /**
   * The IDs of the services that changed, whose tasks or nodes changed, or whose wake-up time has come. May include
   * removed services.
   */
  readonly services: ReadonlySet<string>;
  readonly nodes: ReadonlySet<string>;
  /** True when resources may have become available, so that everything that waits must be checked too. */
  readonly isWide: boolean;
  /** True when the controller may stop before the end to let other work run, and continue in its next pass. */
  readonly isSliced: boolean;
}

/** A service whose domains a node does not serve. */
export interface NodeRefusal {
  readonly nodeId: string;
  readonly serviceId: string;
  /** `its domains are not served, because …` */
  readonly reason: string;
}

/** How far the kernels and ingresses of the nodes are with the state after a log entry. */
export interface AppliedState {
  /** The IDs of the nodes that count as reachable, and have not confirmed this state or a later one. */
  readonly behind: readonly string[];
  /** The IDs of the nodes that have missed their heartbeats. */
  readonly absent: readonly string[];
  /** What fails a deploy of the service: HAProxy refuses its routes, or starts on no node. */
  readonly refusals: readonly NodeRefusal[];
  /** What deserves a warning: HAProxy does not start on this node, but others may serve the domains. */
  readonly unserved: readonly NodeRefusal[];
  /** The last time at which any node had lacked a state for seconds. */
  readonly slowAtMs?: number;
}

export interface AppliedStates {
  /**
   * Also asks the nodes that are behind to confirm. Their answers do not change the store, so a controller has to ask
   * again. All nodes are behind an entry that is not committed yet.
   */
  at(index: number): AppliedState;
}

export interface DecisionContext {
  readonly nowMs: number;
  readonly newId: () => string;
  /** The load of services for which `needsLoad` is true. Absent in dry runs (manager/plan/forecast.ts). */
  readonly loads?: Pick<LoadWindows, 'get'>;
  /** Returns the IDs of the nodes that have had visitors of a service lately, or at their loss. Absent in dry runs. */
  readonly visitedNodes?: (serviceId: string) => readonly string[];
  /** Absent in dry runs. */
  readonly applied?: AppliedStates;
  /** When this manager became the leader. Absent in dry runs. */
  readonly leadingSinceMs?: number;
}

/**
 * A controller's decision function: returns the changes for the current state. Called again after each change. Without
 * a focus it checks everything, which is slower but has the same result.
 */
export type Decide = (view: StoreView, context: DecisionContext, focus?: Focus) => Decision;

/** What the store needs from the replication: Raft or etcd. */
export interface Proposer {
  /**
   * Resolves with the index of the entry once the entry is durable on a quorum and applied here. Rejects with
   * UNAVAILABLE if the outcome is unknown, and with NOT_LEADER if the entry will never be committed.
   */
  propose(entry: Uint8Array): Promise<number>;
  /** Throws while an entry that was rejected may still be applied. Needless if a rejection ends the leadership. */
  requireSettled?(): void;
  /** Returns the index of the last applied entry. */
  version(): number;
  /** Reports whether this member may propose. */
  isLeader(): boolean;
}

/** Returns the changes with those that have to come with them. Throws if they may not be stored. */
export type WriteGuard = (view: StoreView, changes: readonly Change[]) => readonly Change[];

export interface Store {
  /** The view changes with each applied entry, so do not keep it across an `await`. */
  view(): StoreView;
  /**
   * Runs `decide` on the newest state, which includes changes that are not committed yet, and proposes the returned
   * changes as one transaction. Resolves with the index of the log entry that contains them or, without changes, with
   * the current index. An error in `decide` changes nothing.
   */
  update(decide: (view: StoreView) => readonly Change[]): Promise<number>;
  /**
   * Adds a listener that is called after each applied entry with its changes and their time, which may be
   * long ago for entries replayed at the start.
   */
  watch(listener: (changes: readonly Change[], index: number, proposedAtMs: number) => void): () => void;
}

/** Returns the IDs of all services, including removed ones that still have tasks or revisions. */
export function allServiceIds(view: StoreView): ReadonlySet<string> {
  return new Set([...view.services.keys(), ...view.servicesWithTasks(), ...view.servicesWithRevisions()]);
}

/** Throws UNAVAILABLE on a new manager that has not received the state yet. */
export function requireCluster({ cluster }: Pick<StoreView, 'cluster'>): Cluster {
  if (cluster !== undefined) return cluster;
  throw new SkepError('UNAVAILABLE', 'this manager has not received the cluster state yet', {
    help: 'try again in a moment',
  });
}
