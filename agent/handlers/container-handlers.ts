import type { Empty, StopContainerRequest } from '../../proto/messages.ts';
import type { Cancellable } from '../../proto/method.ts';
import type { Handlers } from '../../proto/rpc.ts';
import type { containerMethods } from '../../proto/services.ts';
import type { Engine } from '../engine.ts';
import {
  killContainer,
  pauseContainer,
  removeContainer,
  renameContainer,
  restartContainer,
  startContainer,
  stopContainer,
  unpauseContainer,
} from '../standalone/container-actions.ts';
import { containerLogs } from '../standalone/container-logs.ts';
import { attachContainer, execInContainer } from '../standalone/container-streams.ts';
import { untilTrue, waitCondition } from '../standalone/container-wait.ts';
import { createContainer } from '../standalone/create-container.ts';
import { inspectContainer, listContainers } from '../standalone/describe-container.ts';
import { type FoundContainer, findOnNode } from '../standalone/find-container.ts';
import type { LocalContext, LocalRecord } from '../standalone/local-context.ts';
import {
  endedWithin,
  killTask,
  requireTaskRunning,
  serviceTaskError,
  stopTask,
} from '../standalone/task-actions.ts';
import { updateContainer } from '../standalone/update-container.ts';
import type { TaskContainer } from '../swarm/worker/worker.ts';
import { containerFileHandlers } from './container-file-handlers.ts';

type ContainerHandlers = Handlers<typeof containerMethods, Cancellable>;

/** Returns a standalone container. Throws for a task's container, which only its service may change. */
function requireStandalone(context: LocalContext, reference: string, verb: string): LocalRecord {
  const found = findOnNode(context, reference);
  if (found.kind === 'task') throw serviceTaskError(found.entry, verb);
  return found.record;
}

/** Calls `onStandalone` for a standalone container, and `onTask` for the container of a task. */
async function dispatchByKind(
  found: FoundContainer,
  onStandalone: (record: LocalRecord) => Promise<void>,
  onTask: (entry: TaskContainer) => Promise<void>,
): Promise<Empty> {
  await (found.kind === 'local' ? onStandalone(found.record) : onTask(found.entry));
  return {};
}

function stopHandlers(
  context: LocalContext,
): Pick<ContainerHandlers, 'stop' | 'restart' | 'kill' | 'pause' | 'unpause'> {
  const find = ({ reference }: { readonly reference: string }) => findOnNode(context, reference);
  const { executor } = context;
  const endTask = (request: StopContainerRequest) => (entry: TaskContainer) =>
    stopTask(context, entry, request);
  const onRunningTask = (work: (id: string) => Promise<void>) => async (entry: TaskContainer) => {
    requireTaskRunning(entry);
    await work(entry.task.id);
  };
  return {
    stop: (request) =>
      dispatchByKind(find(request), (record) => stopContainer(context, record, request), endTask(request)),
    // The service replaces the task instead of restarting its container.
    restart: (request) =>
      dispatchByKind(find(request), (record) => restartContainer(context, record, request), endTask(request)),
    kill: (request) =>
      dispatchByKind(
        find(request),
        (record) => killContainer(context, record, request),
        (entry) => killTask(context, entry, request.signal),
      ),
    pause: (request) =>
      dispatchByKind(
        find(request),
        (record) => pauseContainer(context, record),
        onRunningTask(executor.pause),
      ),
    unpause: (request) =>
      dispatchByKind(
        find(request),
        (record) => unpauseContainer(context, record),
        onRunningTask(executor.unpause),
      ),
  };
}

/** Returns the handlers for the containers of this node. They throw NOT_FOUND for an unknown container. */
export function containerHandlers(engine: Engine, context: LocalContext): ContainerHandlers {
  return {
    ...containerFileHandlers(engine, context),
    ...stopHandlers(context),
    wait: async ({ reference, condition }, { signal }) => {
      const found = findOnNode(context, reference);
      if (found.kind === 'task') {
        const find = () => context.tasks().find(({ task }) => task.id === found.id)?.container;
        await endedWithin(context, () => find()?.exit === null, found.id, null, signal);
        return { exitCode: find()?.exit?.exitCode ?? 0, error: '' };
      }
      const { record } = found;
      await untilTrue(record, waitCondition(record, condition), signal);
      return { exitCode: record.stored.exitCode, error: record.stored.error };
    },
    create: ({ spec }) => createContainer(context, spec),
    start: async ({ reference }) => {
      await startContainer(context, requireStandalone(context, reference, 'started'), null);
      return {};
    },
    remove: async (request) => {
      await removeContainer(context, requireStandalone(context, request.reference, 'removed'), request);
      return {};
    },
    rename: async ({ reference, name }) => {
      await renameContainer(context, requireStandalone(context, reference, 'renamed'), name);
      return {};
    },
    update: async (request) => {
      await updateContainer(context, requireStandalone(context, request.reference, 'changed'), request);
      return {};
    },
    list: async (request) => ({ containers: await listContainers(context, request) }),
    inspect: (request) => inspectContainer(context, request),
    logs: (request, { signal }) => containerLogs(context, request, signal),
    attach: (requests, { signal }) => attachContainer(context, requests, signal),
    exec: (requests, { signal }) => execInContainer(context, requests, signal),
  };
}
