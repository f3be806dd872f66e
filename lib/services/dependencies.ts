import {
  type Dependency,
  isWanted,
  type Node,
  type Service,
  type ServiceSpec,
  type Task,
} from '../domain/objects.ts';
import { type SlotKey, slotKeyOf } from '../identifiers.ts';
import { createPlacementCheck, isInPlace, mayRunOn } from '../placement/placement-check.ts';
import { FINISHED_LABEL } from '../text/labels.ts';
import { findOneNamed, isSameName } from '../text/same-name.ts';
import { isJob, isPerNode, wantsNoTasks } from './service-mode.ts';
import { hasJustReturned, hasVersionRun, isCleared, tasksOfRun, versionKey } from './version-history.ts';

/** Finds services by name, without regard to case. */
export interface ServicesByName {
  named(name: string): readonly Service[];
}

export interface ServicesAndTasks {
  readonly servicesBy: ServicesByName;
  readonly nodes: ReadonlyMap<string, Node>;
  tasksOfService(serviceId: string): readonly Task[];
}

const CONDITION_TEXTS: Readonly<Record<Dependency['condition'], string>> = {
  started: 'has started',
  healthy: 'is healthy',
  completed: 'has completed',
};

/** Formats a dependency: `db:healthy`. */
export function formatDependency({ service, condition }: Dependency): string {
  return `${service}:${condition}`;
}

function serviceNamed({ servicesBy }: ServicesAndTasks, name: string): Service | undefined {
  return findOneNamed(servicesBy.named(name), ({ spec }) => spec.name, name);
}

export function awaitsCompletion(spec: ServiceSpec | undefined, name: string): boolean {
  return (spec?.dependsOn?.items ?? []).some(
    ({ service, condition }) => condition === 'completed' && isSameName(service, name),
  );
}

/** Returns the dependencies that one run meets for good, such as a migration. A schedule has no such run. */
export function awaitedRuns(view: ServicesAndTasks, { dependsOn }: ServiceSpec): readonly Dependency[] {
  return (dependsOn?.items ?? []).filter(({ service: name, condition }) => {
    const service = serviceNamed(view, name);
    if (service?.runs !== undefined) return false;
    return condition === 'completed' || (service !== undefined && isJob(service.spec.mode));
  });
}

/** A task of an earlier version does not need what only the current one depends on. */
function dependenciesOf({ spec, previousSpec }: Service, key: string): readonly Dependency[] {
  const items = spec.dependsOn?.items ?? [];
  if (previousSpec === undefined || key === versionKey(spec.task) || key !== versionKey(previousSpec.task))
    return items;
  return items.filter(({ service }) =>
    previousSpec.dependsOn?.items.some((earlier) => isSameName(earlier.service, service)),
  );
}

/** Reports whether a global job that has completed elsewhere has yet to prepare this node for the first time. */
function isNewNode(view: ServicesAndTasks, job: Service | undefined, nodeId: string): boolean {
  if (job === undefined || !isPerNode(job.spec.mode)) return false;
  const tasks = view.tasksOfService(job.id);
  const here = tasks.filter((task) => task.nodeId === nodeId);
  const isOpen = ({ specVersion, status }: Task) =>
    specVersion === job.specVersion && status.state !== 'COMPLETE';
  if (here.length === 0 || !here.every(isOpen)) return false;
  return job.specVersion === 1 || countCompletedSlots(view, job).done > 0;
}

/**
 * Returns why a task must not start yet, by default one of the current version; undefined if it may start. A version
 * awaits the run of a job that came with it, and no later one.
 */
export function unmetDependency(
  view: ServicesAndTasks,
  dependent: Service,
  { spec, nodeId }: Pick<Task, 'spec' | 'nodeId'> = { spec: dependent.spec.task, nodeId: '' },
): string | undefined {
  const key = versionKey(spec);
  const isReplaced =
    dependenciesOf(dependent, key).length > 0 &&
    // These try a new version beside the previous one, which an earlier release may have left without tasks.
    (dependent.spec.autoscale ?? dependent.spec.release) === undefined &&
    dependent.runs === undefined &&
    key !== versionKey(dependent.spec.task);
  if (isReplaced && !isCleared(dependent, view.tasksOfService(dependent.id), spec))
    return 'waits for its replacement: this version has never run';
  const runs = awaitedRuns(view, dependent.spec);
  const hasItsRuns = runs.length > 0 && isCleared(dependent, view.tasksOfService(dependent.id), spec);
  for (const dependency of dependenciesOf(dependent, key)) {
    const { service: name, condition } = dependency;
    const service = serviceNamed(view, name);
    if (hasItsRuns && runs.includes(dependency) && !isNewNode(view, service, nodeId)) continue;
    // A service that was removed may never return.
    if (service === undefined && hasVersionRun(view.tasksOfService(dependent.id), spec)) continue;
    const lack =
      service === undefined ? 'the service does not exist yet' : lackOf(view, service, condition, key);
    if (lack !== undefined) return `waits until ${name} ${CONDITION_TEXTS[condition]}: ${lack}`;
  }
  return undefined;
}

/** Reports whether the current version waits for the run of a job. Its slots go on with the earlier version meanwhile. */
export function awaitsRun(view: ServicesAndTasks, service: Service): boolean {
  const items = awaitedRuns(view, service.spec);
  if (items.length === 0) return false;
  return unmetDependency(view, { ...service, spec: { ...service.spec, dependsOn: { items } } }) !== undefined;
}

/** Returns `unmetDependency` for one state of the store, evaluated once for all tasks that are alike. */
export function cachedUnmetDependency(
  view: ServicesAndTasks,
): (dependent: Service, task?: Pick<Task, 'spec' | 'nodeId'>) => string | undefined {
  const reasons = new Map<string, string | undefined>();
  return (dependent, task) => {
    const key = `${dependent.id} ${task && versionKey(task.spec)} ${task?.nodeId}`;
    if (!reasons.has(key)) reasons.set(key, unmetDependency(view, dependent, task));
    return reasons.get(key);
  };
}

/** One task of a dependency is enough, because it can answer requests. For `completed`, all must have completed. */
function lackOf(
  view: ServicesAndTasks,
  service: Service,
  condition: Dependency['condition'],
  dependentKey: string,
): string | undefined {
  if (hasJustReturned(service)) return 'it is being rolled back';
  if (service.history?.withdrawn?.dependentKeys.includes(dependentKey) === true)
    return 'its run for this version was rolled back; deploy it again, or roll this service back too';
  if (FINISHED_LABEL in service.spec.labels && wantsNoTasks(service.spec)) return undefined;
  const { done, wanted } =
    condition === 'completed' ? countCompletedSlots(view, service) : countTasks(view, service, condition);
  const isMet = done > 0 && (condition !== 'completed' || done >= wanted);
  return isMet ? undefined : `${done} of ${wanted}`;
}

interface Count {
  readonly done: number;
  readonly wanted: number;
}

function countTasks(view: ServicesAndTasks, service: Service, condition: 'started' | 'healthy'): Count {
  const { mode } = service.spec;
  const tasks = view.tasksOfService(service.id);
  const isUp = condition === 'started' ? hasStarted : isHealthy;
  const done = tasks.filter(
    (task) => isCompletedJobTask(service, task) || (isUp(task) && isOnReadyNode(view, task)),
  ).length;
  const wanted = tasks.filter(isWanted).length;
  return { done, wanted: Math.max('replicas' in mode ? mode.replicas : wanted, done) };
}

/** Reports whether the task's node is ready. Otherwise the stored task state may be stale, as after a power failure. */
function isOnReadyNode({ nodes }: ServicesAndTasks, { nodeId }: Task): boolean {
  return nodes.get(nodeId)?.status.state === 'ready';
}

/** STARTING counts as started, because a task with a health check stays in that state until the check passes. */
function hasStarted(task: Task): boolean {
  const { state } = task.status;
  return isWanted(task) && (state === 'STARTING' || state === 'RUNNING');
}

/** Without a health check, a running task counts as healthy. */
function isHealthy(task: Task): boolean {
  const { state, health = 'healthy' } = task.status;
  return isWanted(task) && state === 'RUNNING' && health === 'healthy';
}

function isCompletedJobTask({ spec, specVersion }: Service, task: Task): boolean {
  return isJob(spec.mode) && task.specVersion === specVersion && task.status.state === 'COMPLETE';
}

/**
 * Counts completed tasks: for a job, those of its current run; for other services, the slots whose last task succeeded.
 */
function countCompletedSlots(view: ServicesAndTasks, service: Service): Count {
  const { id, spec, specVersion } = service;
  const tasks = view.tasksOfService(id).filter(({ desiredState }) => desiredState !== 'REMOVE');
  const placement = createPlacementCheck();
  const { constraints } = spec.task.placement;
  const stays = (task: Task) => isInPlace(task, view.nodes.get(task.nodeId), constraints, placement);
  // A service that returns to the version of the last task in a slot does not run that again.
  const lastTasks = [...new Map(tasks.map((task) => [slotKeyOf(task), task])).values()];
  const kept = new Set(tasksOfRun(service, lastTasks).filter(stays));
  const slots = new Map<SlotKey, boolean>();
  for (const task of tasks) {
    if (task.specVersion !== specVersion && !kept.has(task)) continue;
    const key = slotKeyOf(task);
    const isComplete = task.status.state === 'COMPLETE';
    slots.set(key, isComplete || (isJob(spec.mode) && slots.get(key) === true));
  }
  const done = [...slots.values()].filter(Boolean).length;
  if ('replicas' in spec.mode) return { done, wanted: spec.mode.replicas };
  const busy = new Set<SlotKey>(
    view
      .tasksOfService(id)
      .flatMap((task) => (isWanted(task) || task.status.state === 'RUNNING' ? task.nodeId : [])),
  );
  const open = [...slots].filter(
    ([key, isDone]) =>
      !isDone && (busy.has(key) || mayRunOn(spec.task, view.nodes.get(String(key)), placement)),
  );
  return { done, wanted: done + open.length };
}

/**
 * Returns the dependency cycle of a service as a list of names that starts and ends with that service; undefined if
 * there is no cycle. `spec` replaces the stored specification of the same name.
 */
export function dependencyCycle(
  servicesBy: ServicesByName,
  spec: Pick<ServiceSpec, 'name' | 'dependsOn'>,
): readonly string[] | undefined {
  if (spec.dependsOn === undefined) return undefined;
  const seen = new Set<string>();
  const paths: (readonly string[])[] = [[spec.name]];
  for (let path = paths.pop(); path !== undefined; path = paths.pop()) {
    const last = path.at(-1) ?? '';
    const { dependsOn } = path.length === 1 ? spec : (servicesBy.named(last).at(-1)?.spec ?? {});
    for (const { service } of dependsOn?.items ?? []) {
      if (isSameName(service, spec.name)) return [...path, spec.name];
      if (seen.has(service.toLowerCase())) continue;
      seen.add(service.toLowerCase());
      paths.push([...path, service]);
    }
  }
  return undefined;
}
