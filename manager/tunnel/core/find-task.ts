import { hasReached, isTerminal, type Service, type Task } from '../../../lib/domain/objects.ts';
import { failedPrecondition, invalidArgument, type SkepError } from '../../../lib/errors.ts';
import { taskName } from '../../../lib/identifiers.ts';
import { sidecarTask } from '../../../lib/services/sidecar-task.ts';
import { sidecarsOf } from '../../../lib/services/sidecars.ts';
import { findOneNamed } from '../../../lib/text/same-name.ts';
import type { StoreView } from '../../store/store.ts';

/** The maximum number of task names in an error message. */
const MAX_NAMED = 8;

/**
 * Finds a task by its container: by ID, unique ID prefix, `web.1.<id>`, `web.1` or `web.<node id>` (the newest running
 * task there), or `web` when the service has one running task. `web.1.NAME` finds a sidecar, which is returned as a
 * task. Returns undefined without a match. Throws INVALID_ARGUMENT with the names of several matches, and
 * FAILED_PRECONDITION for a task without a container.
 */
export function findTaskOfContainer(view: StoreView, text: string): Task | undefined {
  const reference = text.replace(/^\//, '');
  if (reference === '') return undefined;
  const exact = view.tasks.get(reference);
  if (exact !== undefined) return requireContainer(exact);
  const service = serviceOf(view, reference);
  if (service !== undefined) return onlyRunning(reference, view.tasksOfService(service.id));
  const [name = '', slotOrNode, idPrefix, ...rest] = reference.split('.');
  const owner = slotOrNode === undefined ? undefined : serviceOf(view, name);
  if (owner !== undefined && slotOrNode !== undefined) {
    const tasks = view.tasksOfService(owner.id).filter((task) => isAt(view, task, slotOrNode));
    if (idPrefix === undefined) return newestRunning(reference, tasks);
    const sidecar = sidecarNamed(tasks, [idPrefix, ...rest].join('.'));
    if (sidecar !== undefined) return sidecar;
    return onlyOne(
      reference,
      tasks.filter(({ id }) => idPrefix !== '' && id.startsWith(idPrefix)),
    );
  }
  const hasPrefix = ({ id }: Task) => id.startsWith(reference);
  return (
    onlyOne(reference, [...view.tasks.values()].filter(hasPrefix)) ??
    onlyOne(reference, allSidecars(view).filter(hasPrefix))
  );
}

export function allSidecars({ tasks }: StoreView): readonly Task[] {
  return [...tasks.values()].flatMap((task) => sidecarsOf(task).map((spec) => sidecarTask(task, spec)));
}

/** Finds a sidecar by `NAME` or `NAME.<container id>`. */
function sidecarNamed(tasks: readonly Task[], text: string): Task | undefined {
  const found = byAge(tasks).flatMap((task) =>
    sidecarsOf(task).flatMap((spec) => {
      const sidecar = sidecarTask(task, spec);
      return text === spec.name || text === `${spec.name}.${sidecar.id}` ? [sidecar] : [];
    }),
  );
  return runningAmong(found).at(-1) ?? found.at(-1);
}

function serviceOf(view: StoreView, reference: string): Service | undefined {
  const exact = view.services.get(reference);
  if (exact !== undefined) return exact;
  return findOneNamed(view.services.values(), ({ spec }) => spec.name, reference);
}

/** `slotOrNode` is the slot number or, for a global service, the node's ID, ID prefix or hostname. */
function isAt(view: StoreView, task: Task, slotOrNode: string): boolean {
  if (task.slot > 0) return String(task.slot) === slotOrNode;
  if (task.nodeId === '' || slotOrNode === '') return false;
  return (
    task.nodeId.startsWith(slotOrNode) || view.nodes.get(task.nodeId)?.description?.hostname === slotOrNode
  );
}

/** A task is STARTING until its health check passes. Its container counts unless another task is further. */
function runningAmong(tasks: readonly Task[]): readonly Task[] {
  const running = tasks.filter(({ status }) => status.state === 'RUNNING');
  return running.length > 0 ? running : tasks.filter(({ status }) => status.state === 'STARTING');
}

/** Sorts by age, newest last, and by position in the store for equal times. */
function byAge(tasks: readonly Task[]): readonly Task[] {
  return [...tasks].sort((left, right) => left.createdAtMs - right.createdAtMs);
}

function onlyOne(reference: string, tasks: readonly Task[]): Task | undefined {
  if (tasks.length > 1) throw ambiguous(reference, tasks, 'match');
  const [found] = tasks;
  return found === undefined ? undefined : requireContainer(found);
}

function onlyRunning(reference: string, tasks: readonly Task[]): Task {
  const running = runningAmong(tasks);
  if (running.length > 1) throw ambiguous(reference, running, 'of this service are running');
  const [found] = running;
  if (found === undefined) throw noRunningTask(reference, tasks);
  return found;
}

function newestRunning(reference: string, tasks: readonly Task[]): Task | undefined {
  if (tasks.length === 0) return undefined;
  const running = byAge(runningAmong(tasks));
  const nodes = new Set(running.filter(({ slot }) => slot === 0).map(({ nodeId }) => nodeId));
  if (nodes.size > 1) throw ambiguous(reference, running, 'match');
  const found = running.at(-1);
  if (found === undefined) throw noRunningTask(reference, tasks);
  return found;
}

function ambiguous(reference: string, tasks: readonly Task[], what: string): SkepError {
  const names = tasks.slice(0, MAX_NAMED).map(taskName);
  const listed = tasks.length > MAX_NAMED ? [...names, '…'] : names;
  return invalidArgument(`"${reference}" is ambiguous: ${tasks.length} tasks ${what}`, {
    help: `use one of these names: ${listed.join(', ')}`,
  });
}

function noRunningTask(reference: string, tasks: readonly Task[]): SkepError {
  const newest = byAge(tasks).at(-1);
  if (newest === undefined) {
    return failedPrecondition(`"${reference}" has no tasks`, {
      help: 'skep service inspect shows what it is waiting for',
    });
  }
  return failedPrecondition(`no task of "${reference}" is running; the newest is ${describeState(newest)}`, {
    help: `its container can still be accessed by the full name: ${taskName(newest)}`,
  });
}

/** Throws FAILED_PRECONDITION for a task that has no container yet. */
function requireContainer(task: Task): Task {
  const { state } = task.status;
  if (task.nodeId !== '' && (isTerminal(state) || hasReached(state, 'STARTING'))) return task;
  throw failedPrecondition(`task ${taskName(task)} has no container: it is ${describeState(task)}`);
}

function describeState({ status }: Task): string {
  const detail = status.error ?? status.message;
  return detail === '' ? status.state : `${status.state} (${detail})`;
}
