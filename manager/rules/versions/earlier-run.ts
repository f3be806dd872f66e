// A migration must not stop halfway, so a change of its service or its node waits for the run that has begun.

import { DEFAULT_UPDATE_DEADLINE_MS } from '../../../lib/defaults.ts';
import type { Service, Task } from '../../../lib/domain/objects.ts';
import { taskPlace } from '../../../lib/identifiers.ts';
import { awaitsCompletion } from '../../../lib/services/dependencies.ts';
import { isCommandJob } from '../../../lib/services/deploy-commands.ts';
import { isReleasing } from '../../../lib/services/release.ts';
import { isJob } from '../../../lib/services/service-mode.ts';
import { runsOnce } from '../../../lib/services/version-history.ts';
import type { StoreView } from '../../store/store.ts';
import { differsBeyondConstraints } from './outdated.ts';
import { phaseOf } from './phase.ts';

/** The change may also have removed the dependency, so previous specifications count. */
export function isAwaited({ services }: StoreView, name: string): boolean {
  return [...services.values()].some(
    ({ spec, previousSpec }) => awaitsCompletion(spec, name) || awaitsCompletion(previousSpec, name),
  );
}

function isAtWork({ nodes }: StoreView, { desiredState, status, nodeId, slot, standsInFor }: Task): boolean {
  // A stand-in counts once it has taken over its slot, which the wait would prevent.
  if (standsInFor !== undefined) return false;
  if (desiredState !== 'RUNNING' || (status.state !== 'STARTING' && status.state !== 'RUNNING')) return false;
  const node = nodes.get(nodeId);
  if (node === undefined || node.status.state === 'down') return false;
  // The run of a global service is about its node, and nothing awaits it on a drained one.
  return slot > 0 || node.spec.availability !== 'drain';
}

/** Reports whether the task runs to its end where it is, because a move would begin its work again. */
export function endsInPlace(view: StoreView, service: Service, task: Task): boolean {
  if (!isAtWork(view, task)) return false;
  if (isCommandJob(service)) return true;
  const { spec, runs } = service;
  const canEnd = isJob(spec.mode) || task.spec.restart.condition !== 'any';
  return canEnd && runsOnce(spec) && runs === undefined && isAwaited(view, spec.name);
}

export function holdsUpDrain(view: StoreView, task: Task): boolean {
  if (view.nodes.get(task.nodeId)?.spec.availability !== 'drain') return false;
  const service = view.services.get(task.serviceId);
  return service !== undefined && endsInPlace(view, service, task);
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

/** Returns how long a deploy waits for such a task, which then goes on without it; 0 for no limit. */
export function earlierRunLimitMs({ spec }: Service): number {
  return spec.update.deadlineMs ?? DEFAULT_UPDATE_DEADLINE_MS;
}

/** Returns why the service waits; undefined if no earlier run holds it up. */
export function earlierRunReason(view: StoreView, service: Service): string | undefined {
  const [task] = earlierRunOf(view, service);
  if (task === undefined) return undefined;
  return `waiting for the run of an earlier version; skep kill ${taskPlace(task)} ends it`;
}
