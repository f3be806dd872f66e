import type { Service, Task } from '../../../lib/domain/objects.ts';
import { jobOf } from '../../../lib/schedules/schedule.ts';
import { awaitsRun, type ServicesAndTasks } from '../../../lib/services/dependencies.ts';
import { isSameTaskButForContents, withSecretsOf } from '../../../lib/services/file-versions.ts';
import { canFallBack, specBefore } from '../../../lib/services/previous-version.ts';
import { commonSources } from '../../../lib/services/task-volumes.ts';
import { knownVersion } from '../../../lib/services/version-history.ts';
import { sourcesOfOnlyWriter } from '../../rules/versions/only-writer.ts';
import { phaseOf } from '../../rules/versions/phase.ts';
import type { StoreView } from '../../store/store.ts';
import type { Slot, TaskVersion } from '../slots.ts';

/**
 * Returns the version for a task that fills an empty slot. A version that has failed, or has yet to pass its command or
 * its trial, only gets tasks from an update. Undefined = no task may start.
 */
export function versionToStart(view: ServicesAndTasks, service: Service): TaskVersion | undefined {
  const current = { spec: service.spec.task, specVersion: service.specVersion };
  switch (phaseOf(service).kind) {
    case 'updating':
      return awaitsRun(view, service) ? (versionWhileHeldBack(view, service) ?? current) : current;
    case 'steady':
    case 'rolling-back':
    case 'rollback-paused':
      return current;
    // `lanesOf` gives controllers each version of a release as a steady service.
    case 'releasing':
    case 'ending-release':
      return undefined;
    case 'awaiting-trial':
      return previousVersion(service);
    case 'paused':
      return canFallBack(service) ? previousVersion(service) : current;
    case 'preparing':
    case 'command-failed':
      return versionWhileHeldBack(view, service);
  }
}

/** Returns how many empty slots the version may fill. The others wait for the current version. */
export function roomForVersion(
  view: StoreView,
  service: Service,
  version: TaskVersion,
  filled: readonly Slot[],
): number {
  const sources = sourcesOfOnlyWriter(view, service, version.spec);
  if (sources.length === 0) return Number.POSITIVE_INFINITY;
  const writes = ({ spec }: Task) => commonSources(spec).some((source) => sources.includes(source));
  return filled.some(({ wanted, tasks }) => (wanted.length > 0 ? wanted : tasks.slice(-1)).some(writes))
    ? 0
    : 1;
}

function previousVersion(service: Service): TaskVersion {
  return { spec: specBefore(service).task, specVersion: service.specVersion - 1 };
}

/** A service that was stopped stays without tasks until its command has succeeded, unless a request may wake it. */
function versionWhileHeldBack(
  view: Pick<StoreView, 'tasksOfService'>,
  service: Service,
): TaskVersion | undefined {
  const { spec } = service;
  const hasRun = ({ specVersion, runningSinceMs, withdrawnBecause }: Task) =>
    specVersion !== service.specVersion && runningSinceMs !== undefined && withdrawnBecause === undefined;
  const last = view.tasksOfService(service.id).findLast(hasRun);
  const previous = canFallBack(service) ? previousVersion(service) : undefined;
  if (previous !== undefined && knownVersion(service, previous.spec)?.result?.isComplete === true)
    return undefined;
  if (last === undefined) return spec.autoscale?.minReplicas === 0 ? previous : undefined;
  // The last task may belong to an update that failed. A job has no updates: it goes on with what it ran last.
  const prefersPrevious = previous !== undefined && jobOf(spec) === undefined;
  if (prefersPrevious && !isSameTaskButForContents(previous.spec, last.spec)) return previous;
  const task = prefersPrevious ? previous.spec : withSecretsOf((previous ?? last).spec, last.spec);
  return { spec: task, specVersion: last.specVersion };
}
