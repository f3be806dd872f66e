// A migration must not stop halfway, so a change of its service waits for the run that has begun.

import { DEFAULT_UPDATE_DEADLINE_MS } from '../../../lib/defaults.ts';
import type { Service, ServiceSpec, Task } from '../../../lib/domain/objects.ts';
import { taskPlace } from '../../../lib/identifiers.ts';
import { isReleasing } from '../../../lib/services/release.ts';
import { isJob } from '../../../lib/services/service-mode.ts';
import { runsOnce } from '../../../lib/services/version-history.ts';
import { isSameName } from '../../../lib/text/same-name.ts';
import { formatDuration } from '../../../lib/text/units.ts';
import type { StoreView } from '../../store/store.ts';
import { differsBeyondConstraints } from './outdated.ts';
import { phaseOf } from './phase.ts';

/** The change may also have removed the dependency, so previous specifications count. */
function isAwaited({ services }: StoreView, name: string): boolean {
  const awaits = (spec: ServiceSpec | undefined) =>
    spec?.dependsOn?.items.some(
      ({ service, condition }) => condition === 'completed' && isSameName(service, name),
    );
  return [...services.values()].some(({ spec, previousSpec }) => awaits(spec) || awaits(previousSpec));
}

function isAtWork({ nodes }: StoreView, { desiredState, status, nodeId, standsInFor }: Task): boolean {
  // A stand-in counts once it has taken over its slot, which the wait would prevent.
  if (standsInFor !== undefined) return false;
  if (desiredState !== 'RUNNING' || (status.state !== 'STARTING' && status.state !== 'RUNNING')) return false;
  const node = nodes.get(nodeId);
  return node !== undefined && node.status.state !== 'down' && node.spec.availability !== 'drain';
}

/** Returns the tasks of earlier versions that have to end before controllers go on with the service. */
export function earlierRunOf(view: StoreView, service: Service): readonly Task[] {
  const { id, spec, specVersion, runs } = service;
  const { mode } = spec;
  if (!runsOnce(spec) || runs !== undefined || isReleasing(service)) return [];
  if ('replicas' in mode && mode.replicas === 0) return [];
  const isEarlier = (task: Task) =>
    isJob(mode)
      ? task.specVersion !== specVersion
      : task.spec.restart.condition !== 'any' && differsBeyondConstraints(service, task);
  const tasks = view.tasksOfService(id).filter((task) => isAtWork(view, task) && isEarlier(task));
  return tasks.length > 0 && isAwaited(view, spec.name) ? tasks : [];
}

/** Reports whether the current version follows this task of an earlier run, which therefore does not start again. */
export function isLastOfEarlierRun(view: StoreView, service: Service, task: Task): boolean {
  const { spec, runs } = service;
  if (!runsOnce(spec) || runs !== undefined || task.runningSinceMs === undefined) return false;
  return (
    differsBeyondConstraints(service, task) &&
    ['steady', 'updating', 'rolling-back'].includes(phaseOf(service).kind) &&
    isAwaited(view, spec.name)
  );
}

/** Returns when such a task is stopped after all; undefined for never. Further deploys do not extend its time. */
export function earlierRunDeadlineMs(
  { deploysBy }: StoreView,
  service: Service,
  task: Task,
  nowMs: number,
): number | undefined {
  const { deadlineMs = DEFAULT_UPDATE_DEADLINE_MS } = service.spec.update;
  if (deadlineMs === 0) return undefined;
  const first = deploysBy
    .ofService(service.id)
    .find(({ parts }) =>
      parts.some(({ id, specVersion = 0 }) => id === service.id && specVersion > task.specVersion),
    );
  return Math.min(first?.createdAtMs ?? nowMs, service.updatedAtMs || nowMs) + deadlineMs;
}

/** Returns why the service waits; undefined if no earlier run holds it up. */
export function earlierRunReason(view: StoreView, service: Service): string | undefined {
  const [task] = earlierRunOf(view, service);
  if (task === undefined) return undefined;
  const { deadlineMs = DEFAULT_UPDATE_DEADLINE_MS } = service.spec.update;
  const limit = deadlineMs === 0 ? '' : ` up to ${formatDuration(deadlineMs)}`;
  return `waiting${limit} for the run of an earlier version; skep kill ${taskPlace(task)} ends it`;
}
