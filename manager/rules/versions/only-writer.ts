import {
  isWanted,
  type Service,
  type ServiceMode,
  type Task,
  type TaskSpec,
} from '../../../lib/domain/objects.ts';
import { withoutConstraints } from '../../../lib/placement/placement.ts';
import { maxReplicasOf } from '../../../lib/services/autoscale.ts';
import { isSameTaskButForContents, isSameTaskSpec } from '../../../lib/services/file-versions.ts';
import { hadSeveralTasks } from '../../../lib/services/previous-version.ts';
import { isOfRelease } from '../../../lib/services/release.ts';
import { commonSources } from '../../../lib/services/task-volumes.ts';
import type { StoreView } from '../../store/store.ts';
import { historyOf } from './service-revisions.ts';

/**
 * Returns the volumes and paths that an earlier version wrote to with its only replica. If there are any, it must not
 * get the replicas that were asked for the current version.
 */
export function sourcesOfOnlyWriter(
  view: Pick<StoreView, 'volumes' | 'revisionsOfService'>,
  service: Service,
  earlier: TaskSpec,
): readonly string[] {
  const { id, spec, previousSpec } = service;
  if (previousSpec === undefined || maxReplicasOf(previousSpec) > 1) return [];
  const sources = commonSources(earlier).filter((name) => view.volumes.get(name)?.spec.scope !== 'each-node');
  if (sources.length === 0 || isSameTaskSpec(earlier, spec.task)) return [];
  return maxReplicasOf(previousSpec) === 0 && hadSeveralTasks(historyOf(view, id), earlier) ? [] : sources;
}

/** Returns the replicas of the old side of a release. An only writer gets no more slots than `tasks` already have. */
export function modeOfOldTasks(view: StoreView, service: Service, tasks: readonly Task[]): ServiceMode {
  const { spec, previousSpec = spec } = service;
  const { mode } = spec;
  if (mode.kind !== 'replicated' || mode.replicas <= 1) return mode;
  if (sourcesOfOnlyWriter(view, service, previousSpec.task).length === 0) return mode;
  const slots = new Set(tasks.filter(isWanted).map(({ slot }) => slot));
  return { ...mode, replicas: Math.min(mode.replicas, Math.max(1, slots.size)) };
}

/**
 * Reports whether the task is of an overtaken update, on the old side of a release whose version writes alone. Their
 * version numbers may be the same, but each such slot would add a writer if it got the version of `lane`.
 */
export function isBesideOnlyWriter(view: StoreView, lane: Service, { spec }: Task): boolean {
  const { task } = lane.spec;
  if (sourcesOfOnlyWriter(view, view.services.get(lane.id) ?? lane, task).length === 0) return false;
  return !isSameTaskButForContents(withoutConstraints(spec), withoutConstraints(task));
}

/** Returns the replicas that the old version keeps if its release is withdrawn. */
export function modeOfOldVersion(view: StoreView, service: Service): ServiceMode {
  const { id, spec, previousSpec = spec, release } = service;
  const isOld = (task: Task) =>
    !(release && isOfRelease(release, task)) && isSameTaskButForContents(task.spec, previousSpec.task);
  return modeOfOldTasks(view, service, view.tasksOfService(id).filter(isOld));
}
