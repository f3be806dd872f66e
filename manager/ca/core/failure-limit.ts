/** After this many failed attempts in `WINDOW_MS`, a caller must wait. */
export const MAX_FAILURES_PER_CALLER = 20;
const WINDOW_MS = 60_000;
/** The maximum number of callers with recorded failures. Beyond it, the caller with the oldest failure is removed. */
const MAX_CALLERS = 1_024;

interface Failures {
  /** When the caller failed first; the count starts again `WINDOW_MS` later. */
  readonly sinceMs: number;
  readonly count: number;
}

/** Failed attempts by caller. Changed only by the functions of this file. */
export type FailureTable = Map<string, Failures>;

/** Reports whether the caller must wait because of too many failures. */
export function isBlocked(table: FailureTable, caller: string, nowMs: number): boolean {
  const failures = table.get(caller);
  return (
    failures !== undefined &&
    failures.count >= MAX_FAILURES_PER_CALLER &&
    nowMs - failures.sinceMs < WINDOW_MS
  );
}

export function recordFailure(table: FailureTable, caller: string, nowMs: number): void {
  const previous = table.get(caller);
  const isRecent = previous !== undefined && nowMs - previous.sinceMs < WINDOW_MS;
  table.delete(caller);
  table.set(caller, isRecent ? { ...previous, count: previous.count + 1 } : { sinceMs: nowMs, count: 1 });
  if (table.size <= MAX_CALLERS) return;
  const oldest = table.keys().next();
  if (oldest.done !== true) table.delete(oldest.value);
}
