import { failedPrecondition, ignoreNotFound, type SkepError } from '../../lib/errors.ts';
import { taskName } from '../../lib/identifiers.ts';
import { mainContainerOf } from '../../lib/services/sidecars.ts';
import type { StopContainerRequest } from '../../proto/messages.ts';
import type { ContainerState } from '../containers/executor/executor.ts';
import { effectiveGraceMs, parseSignal, SIGNAL_KILL } from '../launch/supervisor/core/stop-step.ts';
import type { TaskContainer } from '../swarm/worker/worker.ts';
import type { LocalContext } from './local-context.ts';

/** How long a call waits for a killed container to exit. After that, the worker keeps trying in the background. */
const KILL_TIMEOUT_MS = 10_000;

/** Returns the error for an action on a task's container that only its service may do. */
export function serviceTaskError({ task }: TaskContainer, verb: string): SkepError {
  return failedPrecondition(
    `container ${taskName(task)} belongs to service ${task.serviceName} and cannot be ${verb} directly`,
    { help: `use skep service update or skep service rm ${task.serviceName}` },
  );
}

export function requireTaskRunning({ task, container }: TaskContainer): void {
  if (container.exit === null) return;
  throw failedPrecondition(`container ${taskName(task)} is not running`);
}

/** Resolves to whether the container ended within `limitMs`; null = no limit. */
export function endedWithin(
  { executor, clock }: Pick<LocalContext, 'executor' | 'clock'>,
  isRunning: () => boolean,
  id: string,
  limitMs: number | null,
  signal?: AbortSignal,
): Promise<boolean> {
  if (!isRunning()) return Promise.resolve(true);
  return new Promise((resolve) => {
    let cancel: () => void = () => undefined;
    const onAbort = () => finish(false);
    const finish = (ended: boolean) => {
      cancel();
      unsubscribe();
      signal?.removeEventListener('abort', onAbort);
      resolve(ended);
    };
    const unsubscribe = executor.onExit((state: ContainerState) => {
      if (state.id === id) finish(true);
    });
    signal?.addEventListener('abort', onAbort);
    if (limitMs !== null) cancel = clock.schedule(limitMs, () => finish(false));
  });
}

export function isTaskRunning({ tasks }: LocalContext, id: string): boolean {
  return tasks().some(({ task, container }) => task.id === id && container.exit === null);
}

async function endTask(context: LocalContext, id: string): Promise<void> {
  const ended = endedWithin(context, () => isTaskRunning(context, id), id, KILL_TIMEOUT_MS);
  await context.executor.kill(id).catch(ignoreNotFound);
  await ended;
}

/** Stops a task's container. The service's restart policy decides whether the task is replaced. */
export async function stopTask(
  context: LocalContext,
  entry: TaskContainer,
  { signal, graceMs }: StopContainerRequest,
): Promise<void> {
  const { task, container, stopSignal } = entry;
  if (container.exit !== null) return;
  const { executor } = context;
  const limitMs = effectiveGraceMs(graceMs, mainContainerOf(task.spec).stopGracePeriodMs);
  const number = signal === '' ? stopSignal : parseSignal(signal);
  if (number !== SIGNAL_KILL) {
    const ended = endedWithin(context, () => isTaskRunning(context, task.id), task.id, limitMs);
    await executor.signal(task.id, number).catch(ignoreNotFound);
    if (container.paused === true) await executor.unpause(task.id).catch(ignoreNotFound);
    if (await ended) return;
  }
  await endTask(context, task.id);
}

/** Sends a signal to a task's container. For SIGKILL, waits for the exit. */
export async function killTask(context: LocalContext, entry: TaskContainer, signal: string): Promise<void> {
  requireTaskRunning(entry);
  const number = signal === '' ? SIGNAL_KILL : parseSignal(signal);
  if (number === SIGNAL_KILL) await endTask(context, entry.task.id);
  else await context.executor.signal(entry.task.id, number);
}
