import type { ServiceRun, ServiceRuns } from '../../../lib/domain/objects.ts';
import { RETURN_MS, type TrialEvent } from '../network-verdict.ts';

const MINUTE_MS = 60_000;
/** The leader plans the first run shortly after the service is created, so a minute can begin in between. */
const PLANNING_MS = 5_000;

/** What is known about a service that runs every minute, at a time when no run is due or in progress. */
export interface ScheduleHistory {
  readonly createdAtMs: number;
  readonly runs: ServiceRuns;
  /** The times that the program itself has recorded. */
  readonly executionsMs: readonly number[];
  readonly faults: readonly TrialEvent[];
}

function timeText(timeMs: number): string {
  return new Date(timeMs).toISOString();
}

function gaps({ createdAtMs, runs }: ScheduleHistory): readonly string[] {
  if (runs.nextAtMs === undefined) return ['no next run is planned'];
  const planned = [...runs.items.map(({ plannedAtMs }) => plannedAtMs), runs.nextAtMs];
  return planned.flatMap((timeMs, place) => {
    const sinceMs = timeMs - (planned[place - 1] ?? createdAtMs);
    const isRegular = place === 0 ? sinceMs <= MINUTE_MS + PLANNING_MS : sinceMs === MINUTE_MS;
    return isRegular ? [] : [`no run for ${sinceMs / 1_000} s before ${timeText(timeMs)}`];
  });
}

/** A run that a fault has hit may fail, or be repeated on another node. It must not succeed without an execution. */
function wrongResult(run: ServiceRun, { executionsMs, faults }: ScheduleHistory): readonly string[] {
  const { plannedAtMs, endedAtMs = plannedAtMs, state } = run;
  const executions = executionsMs.filter((timeMs) => plannedAtMs <= timeMs && timeMs <= endedAtMs).length;
  const isHit = faults.some(({ startMs, endMs }) => startMs <= endedAtMs && plannedAtMs <= endMs + RETURN_MS);
  const isRight = state === 'succeeded' ? executions === 1 || (isHit && executions > 1) : isHit;
  if (isRight) return [];
  return [`the run of ${timeText(plannedAtMs)} was executed ${executions} times: ${JSON.stringify(run)}`];
}

/** Returns the minutes without a run, and the runs with a result that no fault explains. */
export function scheduleProblems(history: ScheduleHistory): readonly string[] {
  return [...gaps(history), ...history.runs.items.flatMap((run) => wrongResult(run, history))];
}
