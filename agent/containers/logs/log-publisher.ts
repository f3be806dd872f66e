import type { LogDriver } from '../../../lib/domain/container-spec.ts';
import type { Task } from '../../../lib/domain/objects.ts';
import { describeError } from '../../../lib/errors.ts';
import type { Clock, Log } from '../../../lib/seams.ts';
import { mainContainerOf } from '../../../lib/services/sidecars.ts';
import { mergeByTime } from '../../../platform/merge-by-time.ts';
import type { LogLine, LogSubscription, PublishLogsRequest } from '../../../proto/messages.ts';
import type { Connection } from '../../../proto/rpc.ts';
import type { logBrokerMethods } from '../../../proto/services.ts';
import { effectiveLogDriver } from './core/log-settings.ts';
import type { LogRecord } from './log-files.ts';
import { readLog } from './read-log.ts';

export interface LogPublisherDependencies {
  readonly nodeId: string;
  readonly tasks: () => readonly Task[];
  /** Returns false when the task's log is complete. */
  readonly isLive: (taskId: string) => boolean;
  readonly logPath: (taskId: string) => string;
  /** The default for containers without a log driver. */
  readonly logDriver: LogDriver;
  readonly clock: Clock;
  readonly log: Log;
}

type Client = Connection<typeof logBrokerMethods>['call'];

function toLines(nodeId: string, task: Task, records: readonly LogRecord[]): readonly LogLine[] {
  return records.map((record) => ({
    taskId: task.id,
    serviceId: task.serviceId,
    nodeId,
    stream: record.stream,
    timestampMs: record.timestampMs,
    time: record.time,
    data: new TextEncoder().encode(record.text),
  }));
}

async function* publishRequests(
  dependencies: LogPublisherDependencies,
  subscription: LogSubscription,
  signal: AbortSignal,
): AsyncGenerator<PublishLogsRequest> {
  const { clock, nodeId } = dependencies;
  const subscriptionId = subscription.id;
  const tasks = dependencies.tasks().filter((task) => subscription.taskIds.includes(task.id));
  const hasLog = (task: Task) =>
    effectiveLogDriver(mainContainerOf(task.spec).logDriver, dependencies.logDriver).name !== 'none';
  const taskIdsWithoutLog = tasks.filter((task) => !hasLog(task)).map((task) => task.id);
  if (taskIdsWithoutLog.length > 0)
    yield { subscriptionId, lines: [], done: false, unkeptTaskIds: taskIdsWithoutLog };
  const sources = tasks.filter(hasLog).map(async function* (task) {
    const isLive = () => dependencies.isLive(task.id);
    const follow = { clock, signal, isLive };
    for await (const records of readLog(dependencies.logPath(task.id), subscription.options, follow)) {
      yield toLines(nodeId, task, records);
    }
  });
  for await (const lines of mergeByTime(sources, subscription.options.follow, clock)) {
    if (signal.aborted) return;
    yield { subscriptionId, lines, done: false };
  }
  yield { subscriptionId, lines: [], done: true };
}

/**
 * Answers the log requests of the leader. There is no limit on subscriptions here: the leader limits the requests, and
 * one request that follows a service opens another subscription whenever new tasks start.
 */
export async function publishLogs(
  client: Client,
  sessionId: string,
  dependencies: LogPublisherDependencies,
  signal: AbortSignal,
): Promise<void> {
  const open = new Map<string, AbortController>();
  const endAll = () => {
    for (const abort of open.values()) abort.abort();
  };
  signal.addEventListener('abort', endAll, { once: true });
  for await (const subscription of client.listen({ sessionId }, { signal })) {
    open.get(subscription.id)?.abort();
    if (subscription.close) {
      open.delete(subscription.id);
      continue;
    }
    const abort = new AbortController();
    open.set(subscription.id, abort);
    client
      .publish(publishRequests(dependencies, subscription, abort.signal), {
        signal: abort.signal,
        timeoutMs: Number.POSITIVE_INFINITY,
      })
      .catch((thrown: unknown) => {
        if (!abort.signal.aborted)
          dependencies.log('warn', 'Cannot send logs to a manager.', { error: describeError(thrown) });
      })
      .finally(() => {
        if (open.get(subscription.id) === abort) open.delete(subscription.id);
      });
  }
}
