import { hasDiskFault } from '../../../lib/cluster/nodes.ts';
import { hasReached, isTerminal, type Node, type Service, type Task } from '../../../lib/domain/objects.ts';
import { slotMounts } from '../../../lib/services/task-volumes.ts';
import { sourcesOfOnlyWriter } from '../../rules/versions/only-writer.ts';
import { differsBeyondConstraints, type OutdatedCheck } from '../../rules/versions/outdated.ts';
import { arrivingVolume, stopFirstVolume } from '../../rules/volumes/volume-places.ts';
import type { StoreView } from '../../store/store.ts';
import { isRunning } from '../slots.ts';
import { activePolicy } from './update-progress.ts';

/** Reports whether the task's image and volumes are ready on its node. */
export function isPrepared({ status }: Task): boolean {
  return hasReached(status.state, 'READY') && !isTerminal(status.state);
}

/** Reports whether a prepared task could start now because its node is available. */
export function canStart(nodes: Pick<ReadonlyMap<string, Node>, 'get'>, task: Task): boolean {
  const node = nodes.get(task.nodeId);
  return (
    isPrepared(task) &&
    node?.status.state === 'ready' &&
    node.spec.availability !== 'drain' &&
    !hasDiskFault(node)
  );
}

/** Reports whether a task was prepared before it ended or lost its node. */
export function wasPrepared(task: Task): boolean {
  const { state } = task.status;
  return isPrepared(task) || state === 'COMPLETE' || state === 'FAILED';
}

/**
 * Reports whether a new task starts while the old tasks still run (start-first). Otherwise the old tasks stop once the
 * new task is prepared. That is always the case when only one task may use a volume, and while a volume moves.
 */
export function startsBeside(
  view: Pick<StoreView, 'volumes' | 'nodes' | 'deploysBy'>,
  service: Service,
  others: readonly Task[],
): boolean {
  // Taking back a deploy must not open a gap that deploying the earlier file would not.
  const isTakenBack = view.deploysBy.ofService(service.id).at(-1)?.returnsTo !== undefined;
  const policies = [activePolicy(service), ...(isTakenBack ? [service.spec.update] : [])];
  if (policies.every(({ order }) => order !== 'start-first') || !others.some(isRunning)) return false;
  return (
    stopFirstVolume(view, service) === undefined &&
    others.every((task) => arrivingVolume(view, task) === undefined)
  );
}

/** Like {@link startsBeside}, for a task of any version. An earlier one that writes alone also keeps its own order. */
export function versionStartsBeside(
  view: StoreView,
  service: Service,
  task: Task,
  others: readonly Task[],
): boolean {
  if (!startsBeside(view, service, others)) return false;
  // The lane of a release shows only one of the service's versions.
  const stored = view.services.get(service.id) ?? service;
  if (!differsBeyondConstraints(stored, task)) return true;
  if (slotMounts(task.spec).length === 0 && sourcesOfOnlyWriter(view, stored, task.spec).length === 0)
    return true;
  const spec = { ...(stored.previousSpec ?? stored.spec), task: task.spec };
  return startsBeside(view, { ...service, spec }, others);
}

export interface SuccessionRules {
  readonly isOutdated: OutdatedCheck;
  readonly isLeaving: (task: Task) => boolean;
  /** False while an update is paused. */
  readonly mayStartNewVersion: boolean;
  /** True while the new version waits for the run of a job. */
  readonly awaitsRun?: boolean;
}

/** Reports whether `next` replaces `current`: it has the new version, or only `current` must leave its node. */
export function isSuccessorOf(next: Task, current: Task, rules: SuccessionRules): boolean {
  const { isOutdated, isLeaving, mayStartNewVersion } = rules;
  if (next === current) return false;
  if (isOutdated(current) && !isOutdated(next)) return mayStartNewVersion;
  return isLeaving(current) && !isLeaving(next) && isOutdated(current) === isOutdated(next);
}
