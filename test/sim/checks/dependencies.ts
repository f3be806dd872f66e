import {
  type Dependency,
  isWanted,
  type Service,
  type Task,
  type TaskSpec,
} from '../../../lib/domain/objects.ts';
import { slotKeyOf } from '../../../lib/identifiers.ts';
import { isJob } from '../../../lib/services/service-mode.ts';
import { knownVersion } from '../../../lib/services/version-history.ts';
import type { StoreView } from '../../../manager/store/store.ts';
import { versionOf } from '../cluster/versions.ts';

type Swarm = Pick<StoreView, 'services' | 'nodes' | 'tasksOfService'>;

/** Returns whether all dependencies of a service are satisfied. Does not use the code of the product. */
export function mayStart(moment: Swarm, { spec }: Service): boolean {
  return (spec.dependsOn?.items ?? []).every((dependency) => isSatisfied(moment, dependency));
}

/** Reports whether a job that the task awaits was rolled back to a version before the task's own. */
export function lacksItsRun({ services }: Swarm, { spec }: Service, task: Task): boolean {
  const isAwaited = ({ spec: { name } }: Service) =>
    spec.dependsOn?.items.some(({ service }) => service === name);
  return [...services.values()].some(
    (job) =>
      isAwaited(job) &&
      job.history?.withdrawn !== undefined &&
      !(versionOf(job.spec.task) >= versionOf(task.spec)),
  );
}

/** Remembers which jobs have run for which versions. */
export interface RunMemory {
  note(moment: Swarm, object: Service | Task): void;
  /** Returns the service with only the dependencies for which this task has to wait. */
  awaitedBy(moment: Swarm, service: Service, task: Task): Service;
}

export function createRunMemory(): RunMemory {
  const met = new Set<string>();
  const started = new Set<string>();
  const nameOf = (service: string, { container, forceUpdate }: TaskSpec) =>
    `${service} ${container.image} ${forceUpdate}`;
  return {
    note(moment, object) {
      if (object.kind === 'task' && object.status.state === 'RUNNING')
        started.add(nameOf(object.serviceName, object.spec));
      if (object.kind === 'task' && object.status.state !== 'COMPLETE') return;
      // A restored service has had its runs in another swarm.
      if (object.kind === 'service' && moment.tasksOfService(object.id).length === 0) {
        for (const { name, task } of [object.spec, object.previousSpec ?? object.spec])
          if (knownVersion(object, task)?.isCleared === true) started.add(nameOf(name, task));
      }
      for (const { spec } of moment.services.values()) {
        for (const dependency of spec.dependsOn?.items ?? [])
          if (isSatisfied(moment, dependency))
            met.add(`${nameOf(spec.name, spec.task)} ${dependency.service}`);
      }
    },
    awaitedBy(moment, service, task) {
      const { spec, previousSpec = spec } = service;
      const version = nameOf(spec.name, task.spec);
      const own = task.specVersion === service.specVersion ? spec : previousSpec;
      const items = (spec.dependsOn?.items ?? []).filter(({ service: name, condition }) => {
        if (!own.dependsOn?.items.some((one) => one.service === name)) return false;
        const exists = [...moment.services.values()].some((one) => one.spec.name === name);
        if (!exists && started.has(version)) return false;
        const isRun =
          condition === 'completed' ||
          [...moment.services.values()].some((one) => one.spec.name === name && isJob(one.spec.mode));
        return !isRun || !(started.has(version) || met.has(`${version} ${name}`));
      });
      return { ...service, spec: { ...spec, dependsOn: { items } } };
    },
  };
}

/** Only a job runs again when it returns to the version of the last task in a slot. */
export function isOfCurrentRun({ spec, specVersion }: Service, tasks: readonly Task[], task: Task): boolean {
  if (task.specVersion === specVersion) return true;
  if (isJob(spec.mode) || versionOf(task.spec) !== versionOf(spec.task)) return false;
  if (task.spec.forceUpdate !== spec.task.forceUpdate) return false;
  return task === tasks.findLast((other) => slotKeyOf(other) === slotKeyOf(task));
}

function isSatisfied(moment: Swarm, { service: name, condition }: Dependency): boolean {
  const service = [...moment.services.values()].find(({ spec }) => spec.name === name);
  if (service === undefined) return false;
  const tasks = moment.tasksOfService(service.id);
  const isDone = (task: Task): boolean =>
    (isJob(service.spec.mode) || condition === 'completed') &&
    isOfCurrentRun(service, tasks, task) &&
    task.status.state === 'COMPLETE';
  if (condition === 'completed') {
    const { mode } = service.spec;
    const slots = new Set(tasks.filter(isWanted).map(slotKeyOf));
    const done = new Set(tasks.filter(isDone).map(slotKeyOf));
    // After scaling down, there can temporarily be more tasks than replicas.
    const isAll = 'replicas' in mode ? done.size >= mode.replicas : [...slots].every((key) => done.has(key));
    return done.size > 0 && isAll;
  }
  const isUp = (task: Task): boolean => {
    const { state } = task.status;
    const hasBegun = state === 'RUNNING' || (state === 'STARTING' && condition === 'started');
    return hasBegun && isWanted(task) && moment.nodes.get(task.nodeId)?.status.state === 'ready';
  };
  return tasks.some((task) => isDone(task) || isUp(task));
}
