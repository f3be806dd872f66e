import type { Wakeup } from '../../lib/time/timing.ts';
import type { LogLine, LogOptions, LogsRequest } from '../../proto/messages.ts';

/** The part of a query that one node answers, with the lines that wait for the user, oldest first. */
export interface LogPart {
  readonly id: string;
  readonly nodeId: string;
  readonly taskIds: ReadonlySet<string>;
  /** True if the part has the kept logs of forgotten tasks, instead of `taskIds`. */
  readonly isKept: boolean;
  readonly lines: LogLine[];
  /** For each task, the timestamp of the newest line that arrived before this part began. */
  readonly receivedUntilMs: ReadonlyMap<string, number | undefined>;
  /** True when the node will send no more lines. */
  done: boolean;
  /** When the node last sent data. */
  lastActivityMs: number;
  /** Resumes calls that wait for space. */
  readonly waiting: Set<() => void>;
}

/** A user's request for logs while it is in progress. */
export interface LogQuery {
  readonly request: LogsRequest;
  readonly startedAtMs: number;
  readonly wakeup: Wakeup;
  readonly parts: Map<string, LogPart>;
  /** The IDs of tasks whose logs were requested from their node, or skipped because the node is unavailable. */
  readonly covered: Set<string>;
  /** The timestamp of the newest line of each task, from which to continue after a lost connection. */
  readonly newestMs: Map<string, number>;
  /** The IDs of nodes that have yet to be asked for their kept logs. */
  readonly keepers: Set<string>;
  readonly warned: Set<string>;
  readonly warnings: string[];
}

export function createLogQuery(request: LogsRequest, startedAtMs: number, wakeup: Wakeup): LogQuery {
  return {
    request,
    startedAtMs,
    wakeup,
    parts: new Map(),
    covered: new Set(),
    newestMs: new Map(),
    keepers: new Set(),
    warned: new Set(),
    warnings: [],
  };
}

/** Sends a warning to the user, once. */
export function warn(query: LogQuery, warning: string): void {
  if (query.warned.has(warning)) return;
  query.warned.add(warning);
  query.warnings.push(warning);
}

export function resumePublishers(part: LogPart): void {
  for (const resume of [...part.waiting]) resume();
}

/**
 * Returns the log options for one node. Tasks that have already sent lines continue after their newest line. `tail`
 * applies only at the start of the query (`isFirst`): tasks that appear later send all their lines.
 */
export function partOptions(query: LogQuery, taskIds: readonly string[], isFirst: boolean): LogOptions {
  const { options } = query.request;
  const seen = taskIds.flatMap((id) => query.newestMs.get(id) ?? []);
  if (seen.length > 0) return { ...options, tail: -1, sinceMs: Math.min(...seen) + 1 };
  return isFirst ? options : { ...options, tail: -1 };
}

/** Ends an interrupted part. When following, its tasks are requested again. */
export function losePart(query: LogQuery, part: LogPart, reason: string): void {
  if (part.done) return;
  part.done = true;
  if (part.isKept) warn(query, `${reason}: lines of its earlier tasks may be missing`);
  else if (query.request.options.follow) for (const taskId of part.taskIds) query.covered.delete(taskId);
  else warn(query, `${reason}: lines of ${part.taskIds.size} of its tasks may be missing`);
  resumePublishers(part);
  query.wakeup.wake();
}
