import type { LogDriver } from '../../../lib/domain/container-spec.ts';
import { SkepError } from '../../../lib/errors.ts';
import { mainContainerOf } from '../../../lib/services/sidecars.ts';
import type { ContainerLogsMessage, ContainerLogsRequest } from '../../../proto/messages.ts';
import { DEFAULT_LOG_DRIVER, effectiveLogDriver } from '../logs/core/log-settings.ts';
import type { LoggedContainer } from '../logs/forward/log-sources.ts';
import type { LogRecord } from '../logs/log-files.ts';
import { readLog } from '../logs/read-log.ts';
import { findOnNode } from './find-container.ts';
import { isRunningOrRestarting, type LocalContext, type LocalRecord, logPathOf } from './local-context.ts';
import { isTaskRunning } from './task-actions.ts';

function toLine(record: LogRecord): ContainerLogsMessage['lines'][number] {
  const { stream, timestampMs, text, time } = record;
  return { stream, timestampMs, time, data: new TextEncoder().encode(text) };
}

/** Reports whether a container's log may still grow. */
function isWrittenTo(record: LocalRecord): boolean {
  return !record.isGone && (record.busy || isRunningOrRestarting(record));
}

export function localLogs(context: LocalContext): readonly LoggedContainer[] {
  return [...context.records.values()].map((record) => ({
    id: record.stored.id,
    name: record.stored.spec.name,
    spec: record.stored.spec.container,
    path: () => logPathOf(context, record.stored.id),
    isLive: () => isWrittenTo(record),
  }));
}

function requireLog({ facts }: LocalContext, name: string, logDriver: LogDriver | undefined): void {
  if (effectiveLogDriver(logDriver, facts.logDriver ?? DEFAULT_LOG_DRIVER).name !== 'none') return;
  throw new SkepError('FAILED_PRECONDITION', `container ${name} has no log: its log driver is none`, {
    help: 'attach to it, or create it again with another --log-driver',
  });
}

export async function* containerLogs(
  context: LocalContext,
  request: ContainerLogsRequest,
  signal: AbortSignal,
): AsyncGenerator<ContainerLogsMessage> {
  const found = findOnNode(context, request.reference);
  const { id } = found;
  const { logDriver } =
    found.kind === 'local' ? found.record.stored.spec.container : mainContainerOf(found.entry.task.spec);
  requireLog(context, found.name, logDriver);
  const path = found.kind === 'local' ? logPathOf(context, id) : context.taskLogPath(id);
  const isLive = () => (found.kind === 'local' ? isWrittenTo(found.record) : isTaskRunning(context, id));
  const { follow, tail, sinceMs, untilMs } = request;
  const options = {
    follow,
    tail,
    ...(sinceMs === undefined ? {} : { sinceMs }),
    ...(untilMs === undefined ? {} : { untilMs }),
  };
  for await (const records of readLog(path, options, { clock: context.clock, isLive, signal })) {
    if (records.length > 0) yield { lines: records.map(toLine) };
  }
}
