import { hasReached, type Task } from '../../lib/domain/objects.ts';
import type { Clock } from '../../lib/seams.ts';
import { type Bookmark, bookmark, changedSince } from '../store/core/journal.ts';
import type { AppliedState, StoreView } from '../store/store.ts';
import { activeNodes, appliedState, type Confirmation, type Confirmations } from './core/applied-state.ts';
import type { NetworkStates } from './core/network-state.ts';

/**
 * Tracks which version of the network state all nodes have applied. This shows when a stopping task is withdrawn (no
 * node sends it new connections any more), when every node can answer an ACME challenge, and when a change is in effect.
 */
export interface DrainTracker {
  /** Updates the tracker after a change of the store; must be called before the other methods. */
  update(view: StoreView): void;
  /** Increases when more tasks may be withdrawn. */
  version(): number;
  /** Reports whether every active node has a network state without the task. */
  isWithdrawn(taskId: string): boolean;
  /** Reports whether every active node has a network state with the answer to this challenge. */
  isAnswered(token: string): boolean;
  /** See `AppliedStates.at`. */
  appliedAt(view: StoreView, index: number): AppliedState;
  /** Returns the version of the network state that nodes should confirm; 0 for none. */
  awaited(): number;
  confirm(nodeId: string, confirmation: Confirmation): void;
}

/** Far more than a node usually takes to apply a state, even with a reload of HAProxy. */
const SLOW_MS = 2_000;

/** `onChange` is called when more tasks are withdrawn, and when the nodes should confirm a later version. */
export function createDrainTracker(
  networkStates: NetworkStates,
  clock: Pick<Clock, 'nowMs'>,
  onChange: () => void,
): DrainTracker {
  const confirmed = new Map<string, Confirmation>();
  let stoppingTasks: AwaitedVersions = new Map();
  let challenges: AwaitedVersions = new Map();
  let lastIndex = -1;
  let lastView: StoreView | undefined;
  let confirmedVersion = Number.POSITIVE_INFINITY;
  let mark: Bookmark | undefined;
  let changeCount = 0;
  let requestedVersion = 0;
  /** The first version that each node was found to lack, and still lacks. */
  const lacking = new Map<string, { readonly version: number; readonly sinceMs: number }>();
  let slowAtMs: number | undefined;
  const noteIfSlow = (sinceMs: number): void => {
    if (clock.nowMs() - sinceMs > SLOW_MS) slowAtMs = clock.nowMs();
  };

  const isConfirmed = (version: number | undefined): boolean =>
    version !== undefined && version <= confirmedVersion;

  return {
    version: () => changeCount,
    update(view) {
      if (view.index === lastIndex && view === lastView) return;
      networkStates.update(view);
      const changedObjects = changedSince(view.journal, mark);
      mark = bookmark(view.journal);
      const before = stoppingTasks;
      stoppingTasks = nextStoppingTasks(before, view, networkStates.version(), changedObjects?.tasks);
      if (changedObjects === undefined || changedObjects.isOtherChanged) {
        challenges = nextChallenges(challenges, view, networkStates.version());
      }
      const isAwaiting = stoppingTasks.size + challenges.size > 0;
      const earlierVersion = confirmedVersion;
      confirmedVersion = isAwaiting ? versionOfAllNodes(view, confirmed) : Number.POSITIVE_INFINITY;
      if (stoppingTasks !== before || confirmedVersion !== earlierVersion) changeCount += 1;
      if (changedObjects === undefined || changedObjects.nodes.size > 0) {
        for (const nodeId of [...confirmed.keys()]) if (!view.nodes.has(nodeId)) confirmed.delete(nodeId);
      }
      lastIndex = view.index;
      lastView = view;
    },
    isWithdrawn: (taskId) => isConfirmed(stoppingTasks.get(taskId)),
    isAnswered: (token) => isConfirmed(challenges.get(token)),
    appliedAt(view, index) {
      const version = networkStates.versionAt(index);
      if (version > requestedVersion && Number.isFinite(version)) {
        requestedVersion = version;
        onChange();
      }
      const state = appliedState(view, confirmed, version);
      for (const nodeId of lacking.keys())
        if (!view.nodes.has(nodeId) || state.absent.includes(nodeId)) lacking.delete(nodeId);
      for (const nodeId of Number.isFinite(version) ? state.behind : [])
        noteIfSlow(lacking.getOrInsert(nodeId, { version, sinceMs: clock.nowMs() }).sinceMs);
      return slowAtMs === undefined ? state : { ...state, slowAtMs };
    },
    awaited: () =>
      Math.max(
        requestedVersion,
        versionAwaited(stoppingTasks, confirmedVersion),
        versionAwaited(challenges, confirmedVersion),
      ),
    confirm(nodeId, { version, ingress }) {
      confirmed.set(nodeId, { version: Math.max(version, confirmed.get(nodeId)?.version ?? 0), ingress });
      const lacked = lacking.get(nodeId);
      if (lacked !== undefined && version >= lacked.version) {
        noteIfSlow(lacked.sinceMs);
        lacking.delete(nodeId);
      }
      if (lastView === undefined || stoppingTasks.size + challenges.size === 0) return;
      const before = confirmedVersion;
      confirmedVersion = versionOfAllNodes(lastView, confirmed);
      if (confirmedVersion === before) return;
      changeCount += 1;
      onChange();
    },
  };
}

/** Stopping tasks or challenges, with the first version of the network state that takes them into account. */
type AwaitedVersions = ReadonlyMap<string, number>;

/** Reports whether the task has left the traffic but may still receive connections. */
function isStopping({ status, desiredState, attachments }: Task): boolean {
  // A node that shuts down reports its tasks as unhealthy.
  const hasLeft = hasReached(desiredState, 'SHUTDOWN') || status.health === 'unhealthy';
  return status.state === 'RUNNING' && hasLeft && attachments.length > 0;
}

/**
 * Returns the stopping tasks, each with the version of the network state that excludes it. A new leader does not know
 * when a task was excluded, so it uses the current version, which is never too early. `changedIds` are the tasks that
 * may have changed or been removed since `previous`, which is returned if it still holds.
 */
function nextStoppingTasks(
  previous: AwaitedVersions,
  view: StoreView,
  version: number,
  changedIds: Iterable<string> = [...previous.keys(), ...view.tasks.keys()],
): AwaitedVersions {
  const next = new Map(previous);
  for (const taskId of changedIds) {
    const task = view.tasks.get(taskId);
    if (task === undefined || !isStopping(task)) next.delete(taskId);
    else if (!next.has(taskId)) next.set(taskId, version);
  }
  const isSame = next.size === previous.size && [...next.keys()].every((taskId) => previous.has(taskId));
  return isSame ? previous : next;
}

/** Returns the challenges, each with a version of the network state that contains its answer. */
function nextChallenges(previous: AwaitedVersions, view: StoreView, version: number): AwaitedVersions {
  const challenges = [...view.certificates.values()].flatMap(({ order }) => order?.challenges ?? []);
  return new Map(challenges.map(({ token }) => [token, previous.get(token) ?? version]));
}

/** Returns the version that all active nodes have applied. */
function versionOfAllNodes(view: StoreView, confirmed: Confirmations): number {
  return Math.min(...activeNodes(view).map(({ id }) => confirmed.get(id)?.version ?? 0));
}

/** Returns the newest version that a stopping task or a challenge waits for; 0 for none. */
function versionAwaited(awaited: AwaitedVersions, confirmedVersion: number): number {
  let newest = 0;
  for (const version of awaited.values()) if (version > confirmedVersion) newest = Math.max(newest, version);
  return newest;
}
