import type { ServiceSpec, Task } from '../../../lib/domain/objects.ts';
import { invalidArgument } from '../../../lib/errors.ts';
import { taskPlace } from '../../../lib/identifiers.ts';
import {
  cachedUnmetDependency,
  dependencyCycle,
  formatDependency,
} from '../../../lib/services/dependencies.ts';
import { findOneNamed } from '../../../lib/text/same-name.ts';
import type { StoreView } from '../../store/store.ts';
import { holdsUpDrain } from '../versions/earlier-run.ts';
import { volumeWaitReason } from '../volumes/mount-rules.ts';

/** Throws INVALID_ARGUMENT for a circular dependency. */
export function requireAcyclicDependencies(view: StoreView, spec: ServiceSpec): void {
  const { name, dependsOn } = spec;
  if (dependsOn === undefined) return;
  const cycle = dependencyCycle(view.servicesBy, spec);
  if (cycle !== undefined) {
    const path = cycle.join(' → ');
    throw invalidArgument(`service "${name}" has a circular dependency: ${path}`, {
      help: 'remove one of these dependencies',
    });
  }
}

/** Returns warnings about services for which the tasks will wait: missing ones, and those that scale to zero. */
export function dependencyWarnings(view: StoreView, { dependsOn }: ServiceSpec): readonly string[] {
  return (dependsOn?.items ?? []).flatMap((dependency) => {
    const { service: name } = dependency;
    const service = findOneNamed(view.servicesBy.named(name), ({ spec }) => spec.name, name);
    if (service === undefined)
      return `there is no service for ${formatDependency(dependency)} yet; the tasks wait until it is created`;
    return service.spec.autoscale?.minReplicas === 0
      ? `${name} scales to zero, and a dependency does not wake it: tasks cannot start until it gets a request; give it --min-replicas 1`
      : [];
  });
}

/** Returns a function that adds to a task's status what the task waits for: a dependency, or the node of its volume. */
export function withWaitingReason(view: StoreView): (task: Task) => Task {
  const reasonOf = cachedUnmetDependency(view);
  return (task) => {
    if (holdsUpDrain(view, task)) {
      const message = `runs to its end first; skep kill ${taskPlace(task)} ends it`;
      return { ...task, status: { ...task.status, message, waitsFor: 'end' } };
    }
    const volumeProblem = volumeWaitReason(view, task);
    if (volumeProblem !== undefined) return { ...task, status: { ...task.status, error: volumeProblem } };
    if (task.desiredState !== 'READY' || task.status.error !== undefined) return task;
    const { serviceId } = task;
    const service = view.services.get(serviceId);
    if (service?.spec.dependsOn === undefined) return task;
    const error = reasonOf(service, task);
    return error === undefined ? task : { ...task, status: { ...task.status, error } };
  };
}
