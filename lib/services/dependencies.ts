import {
  type Dependency,
  isWanted,
  type Node,
  type Service,
  type ServiceSpec,
  type Task,
} from '../domain/objects.ts';
import { findOneNamed, isSameName } from '../text/same-name.ts';
import { isJob } from './service-mode.ts';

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

/**
 * Returns why the tasks of a service must not start yet; undefined if they may start. One task of a dependency is
 * enough, because it can answer requests; for the condition `completed`, all tasks must have completed.
 */
export function unmetDependency(view: ServicesAndTasks, { dependsOn }: ServiceSpec): string | undefined {
  for (const { service: name, condition } of dependsOn?.items ?? []) {
    const service = findOneNamed(view.servicesBy.named(name), (candidate) => candidate.spec.name, name);
    if (service === undefined)
      return `waits until ${name} ${CONDITION_TEXTS[condition]}: the service does not exist yet`;
    const { done, wanted } =
      condition === 'completed' ? countCompletedSlots(view, service) : countTasks(view, service, condition);
    const isMet = condition === 'completed' ? done >= wanted && done > 0 : done > 0;
    if (!isMet) return `waits until ${name} ${CONDITION_TEXTS[condition]}: ${done} of ${wanted}`;
  }
  return undefined;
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
function countCompletedSlots(view: ServicesAndTasks, { id, spec, specVersion }: Service): Count {
  const slots = new Map<string, boolean>();
  for (const task of view.tasksOfService(id)) {
    if (task.specVersion !== specVersion || task.desiredState === 'REMOVE') continue;
    const key = task.slot > 0 ? String(task.slot) : task.nodeId;
    const isComplete = task.status.state === 'COMPLETE';
    slots.set(key, isComplete || (isJob(spec.mode) && slots.get(key) === true));
  }
  const done = [...slots.values()].filter(Boolean).length;
  return { done, wanted: 'replicas' in spec.mode ? spec.mode.replicas : slots.size };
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
