import { invalidArgument } from '../../lib/errors.ts';
import type { LogsRequest } from '../../proto/messages.ts';
import { parseTime } from '../moment.ts';
import type { Query } from '../query.ts';

const ALL_LINES = -1;

function tailOf(query: Query): number {
  const text = query.text('tail');
  const lines = text === 'all' ? ALL_LINES : (query.number('tail') ?? ALL_LINES);
  return Math.max(lines, ALL_LINES);
}

/** Parses the parameters `since` and `until`. Throws INVALID_ARGUMENT. */
export function periodOf(query: Query): { readonly sinceMs?: number; readonly untilMs?: number } {
  const nowMs = Date.now();
  const sinceMs = parseTime('since', query.text('since'), nowMs);
  const untilMs = parseTime('until', query.text('until'), nowMs);
  return {
    ...(sinceMs === undefined ? {} : { sinceMs }),
    ...(untilMs === undefined ? {} : { untilMs }),
  };
}

export function logOptionsOf(query: Query): LogsRequest['options'] {
  return { follow: query.flag('follow'), tail: tailOf(query), ...periodOf(query) };
}

/** Throws INVALID_ARGUMENT when no output is requested. */
export function outputsOf(query: Query): readonly string[] {
  const outputs = ['stdout', 'stderr'].filter((name) => query.flag(name));
  if (outputs.length > 0) return outputs;
  throw invalidArgument('Bad parameters: you must choose at least one stream: stdout or stderr');
}
