import type { LogDriver } from '../../lib/domain/container-spec.ts';
import { SkepError } from '../../lib/errors.ts';
import { mainContainerOf } from '../../lib/services/sidecars.ts';
import type { ContainerLogsMessage, ContainerLogsRequest } from '../../proto/messages.ts';
import { DEFAULT_LOG_DRIVER, effectiveLogDriver } from '../containers/logs/core/log-settings.ts';
import type { LoggedContainer } from '../containers/logs/forward/log-sources.ts';
import type { LogRecord } from '../containers/logs/log-files.ts';
import { readLog } from '../containers/logs/read-log.ts';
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

interface WatchedRun {
  /** Returns when the run was found to have ended; infinity while it lasts. */
  endMs(): number;
  release(): void;
}

/** Watches the current run of a container. Between two runs, it has ended already. */
function watchRun({ clock }: LocalContext, record: LocalRecord): WatchedRun {
  const { exits } = record;
  let endMs = Number.POSITIVE_INFINITY;
  const check = () => {
    const hasEnded = record.isGone || record.exits > exits || record.stored.runBy === '';
    if (hasEnded) endMs = Math.min(endMs, clock.nowMs());
  };
  record.listeners.add(check);
  check();
  return { endMs: () => endMs, release: () => record.listeners.delete(check) };
}

export function localLogs(
  context: LocalContext,
  records: Iterable<LocalRecord> = context.records.values(),
): readonly LoggedContainer[] {
  return [...records].map((record) => ({
    id: record.stored.id,
    name: record.stored.spec.name,
    spec: record.stored.spec.container,
    path: () => logPathOf(context, record.stored.id),
    isLive: () => isWrittenTo(record),
    endedRuns: record.exits,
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
  const run =
    found.kind === 'local' && request.follow && request.endsAtExit === true
      ? watchRun(context, found.record)
      : undefined;
  const isLive = () => {
    if (run !== undefined) return run.endMs() === Number.POSITIVE_INFINITY;
    return found.kind === 'local' ? isWrittenTo(found.record) : isTaskRunning(context, id);
  };
  const { follow, tail, sinceMs, untilMs } = request;
  const options = {
    follow,
    tail,
    ...(sinceMs === undefined ? {} : { sinceMs }),
    ...(untilMs === undefined ? {} : { untilMs }),
  };
  try {
    for await (const records of readLog(path, options, { clock: context.clock, isLive, signal })) {
      // The next run may have written lines before the reader notices the end.
      const ofRun =
        run === undefined ? records : records.filter(({ timestampMs }) => timestampMs <= run.endMs());
      if (ofRun.length > 0) yield { lines: ofRun.map(toLine) };
      if (ofRun.length < records.length) return;
    }
  } finally {
    run?.release();
  }
}
