import type { LogDriver } from '../../../lib/domain/container-spec.ts';
import type { Task } from '../../../lib/domain/objects.ts';
import { describeError } from '../../../lib/errors.ts';
import type { Clock, Log } from '../../../lib/seams.ts';
import { sidecarId } from '../../../lib/services/sidecar-task.ts';
import { mainContainerOf } from '../../../lib/services/sidecars.ts';
import { MINUTE_MS } from '../../../lib/text/units.ts';
import { runPeriodically } from '../../../lib/time/timing.ts';
import { mergeByTime } from '../../../platform/merge-by-time.ts';
import type {
  KeptLogSelector,
  LogLine,
  LogOptions,
  LogSubscription,
  PublishLogsRequest,
} from '../../../proto/messages.ts';
import type { Connection } from '../../../proto/rpc.ts';
import type { logBrokerMethods } from '../../../proto/services.ts';
import { effectiveLogDriver } from './core/log-settings.ts';
import { createMatcher, lastLines, type Matcher, type SearchLog, searchLog } from './grep.ts';
import type { KeptLog } from './kept/core/retention.ts';
import type { KeptLogs } from './kept/kept-logs.ts';

export interface LogPublisherDependencies {
  readonly nodeId: string;
  readonly tasks: () => readonly Task[];
  /** Returns false when the task's log is complete. */
  readonly isLive: (taskId: string) => boolean;
  readonly logPath: (taskId: string) => string;
  readonly keptLogs: KeptLogs;
  /** The default for containers without a log driver. */
  readonly logDriver: LogDriver;
  readonly clock: Clock;
  readonly log: Log;
}

type Client = Connection<typeof logBrokerMethods>['call'];

/** The leader waits 2 s for the next lines of a node before it passes on those of the others. */
const SIGN_OF_LIFE_MS = 500;
const REMOVAL_CHECK_PERIOD_MS = MINUTE_MS;

type Lines = AsyncGenerator<readonly LogLine[]>;
type Writer = Pick<LogLine, 'taskId' | 'serviceId' | 'nodeId' | 'forgotten'>;

/** The work for one subscription. */
interface Reading extends LogPublisherDependencies, Omit<SearchLog, 'isLive'> {
  readonly options: LogOptions;
}

/** Returns the ID of the container of a task whose log is wanted. */
function containerIdOf({ sidecar }: LogOptions, taskId: string): string {
  return sidecar === undefined ? taskId : sidecarId(taskId, sidecar);
}

async function* linesOf(reading: Reading, writer: Writer, path: string): Lines {
  const isLive = () => reading.isLive(containerIdOf(reading.options, writer.taskId));
  for await (const records of searchLog(path, reading.options, { ...reading, isLive })) {
    yield records.map(({ stream, timestampMs, time, text }) => ({
      ...writer,
      stream,
      timestampMs,
      time,
      data: new TextEncoder().encode(text),
    }));
  }
}

/** Reads kept logs one after another, so that only one of them is open. */
async function* keptLines(reading: Reading, logs: readonly KeptLog[]): Lines {
  const { nodeId, keptLogs, signal } = reading;
  for (const log of logs.toSorted((left, right) => left.endedAtMs - right.endedAtMs)) {
    if (signal.aborted) return;
    const { taskId, sidecar, serviceId, serviceName, slot, state } = log;
    const writer = {
      taskId: sidecar?.mainTaskId ?? taskId,
      serviceId,
      nodeId,
      forgotten: { serviceName, slot, state },
    };
    yield* linesOf(reading, writer, keptLogs.pathOf(taskId));
  }
}

async function keptSources(reading: Reading, selector: KeptLogSelector): Promise<readonly Lines[]> {
  const known = new Set(selector.exceptTaskIds.map((id) => containerIdOf(reading.options, id)));
  const all = (await reading.keptLogs.list()).filter(
    ({ taskId, sidecar }) => sidecar?.name === reading.options.sidecar && !known.has(taskId),
  );
  const byService = Map.groupBy(all, ({ serviceId }) => serviceId);
  return [...new Set(selector.serviceIds)].map((serviceId) => {
    const bySlot = Map.groupBy(byService.get(serviceId) ?? [], ({ slot }) => slot);
    const slots = [...bySlot.values()].map((logs) => keptLines(reading, logs));
    return lastLines(
      mergeByTime(slots, false, reading.clock),
      reading.options.tail,
      ({ data }) => data.length,
    );
  });
}

/** Adds an empty batch whenever a search has advanced for a while without a result. */
async function* withSignsOfLife(source: Lines, clock: Clock, progress: () => number): Lines {
  let reported = progress();
  try {
    for (let next = source.next(); ;) {
      let cancel = (): void => undefined;
      const result = await new Promise<Awaited<typeof next> | undefined>((resolve, reject) => {
        cancel = clock.schedule(SIGN_OF_LIFE_MS, () => resolve(undefined));
        next.then(resolve, reject);
      }).finally(() => cancel());
      if (result?.done === true) return;
      if (result !== undefined || progress() !== reported) yield result?.value ?? [];
      reported = progress();
      if (result !== undefined) next = source.next();
    }
  } finally {
    await source.return(undefined);
  }
}

async function* publishRequests(
  dependencies: LogPublisherDependencies & { readonly match: Matcher },
  { id: subscriptionId, taskIds, options, kept }: LogSubscription,
  signal: AbortSignal,
): AsyncGenerator<PublishLogsRequest> {
  const { clock, nodeId } = dependencies;
  let batches = 0;
  const reading = { ...dependencies, options, signal, onProgress: () => void batches++ };
  const taskIdOf = new Map(taskIds.map((id) => [containerIdOf(options, id), id]));
  const tasks = dependencies.tasks().filter((task) => taskIdOf.has(task.id));
  const hasLog = (task: Task) =>
    effectiveLogDriver(mainContainerOf(task.spec).logDriver, dependencies.logDriver).name !== 'none';
  const taskIdsWithoutLog = tasks
    .filter((task) => !hasLog(task))
    .flatMap((task) => taskIdOf.get(task.id) ?? []);
  if (taskIdsWithoutLog.length > 0)
    yield { subscriptionId, lines: [], done: false, unkeptTaskIds: taskIdsWithoutLog };
  const sources = tasks
    .filter(hasLog)
    .map(({ id, serviceId }) =>
      linesOf(reading, { taskId: taskIdOf.get(id) ?? id, serviceId, nodeId }, dependencies.logPath(id)),
    );
  const missing = [...taskIdOf.keys()].filter((taskId) => !tasks.some(({ id }) => id === taskId));
  for (const log of missing.length === 0 ? [] : await dependencies.keptLogs.list())
    if (missing.includes(log.taskId)) sources.push(keptLines(reading, [log]));
  if (kept !== undefined) sources.push(...(await keptSources(reading, kept)));
  const merged = mergeByTime(sources, options.follow, clock);
  try {
    for await (const lines of options.follow ? merged : withSignsOfLife(merged, clock, () => batches)) {
      if (signal.aborted) return;
      yield { subscriptionId, lines, done: false };
    }
  } catch (thrown) {
    return yield { subscriptionId, lines: [], done: true, problem: describeError(thrown) };
  }
  yield { subscriptionId, lines: [], done: true };
}

async function removeLogsOfRemovedServices(client: Client, keptLogs: KeptLogs, signal: AbortSignal) {
  const serviceIds = [...new Set((await keptLogs.list()).map(({ serviceId }) => serviceId))];
  if (serviceIds.length === 0) return;
  const removed = new Set((await client.findRemoved({ serviceIds }, { signal })).serviceIds);
  await keptLogs.remove(({ serviceId }) => removed.has(serviceId));
}

/**
 * Answers the log requests of the leader. There is no limit on subscriptions here: the leader limits the requests, and
 * one request that follows a service opens another subscription whenever new tasks start.
 */
async function answerSubscriptions(
  client: Client,
  sessionId: string,
  dependencies: LogPublisherDependencies & { readonly match: Matcher },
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

/** Serves the logs of this node to the leader for the time of a session. */
export async function publishLogs(
  client: Client,
  sessionId: string,
  dependencies: LogPublisherDependencies,
  signal: AbortSignal,
): Promise<void> {
  const { clock, keptLogs, log } = dependencies;
  const { match, close } = createMatcher(clock);
  const stopChecking = runPeriodically(clock, REMOVAL_CHECK_PERIOD_MS, () =>
    // A leader of an earlier release cannot answer. The logs then stay until they are too old.
    removeLogsOfRemovedServices(client, keptLogs, signal).catch((thrown: unknown) =>
      log('debug', 'Cannot ask for removed services.', { error: describeError(thrown) }),
    ),
  );
  try {
    await answerSubscriptions(client, sessionId, { ...dependencies, match }, signal);
  } finally {
    stopChecking();
    close();
  }
}
