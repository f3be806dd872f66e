import type { Service, ServiceRun } from '../domain/objects.ts';
import { formatAge, formatDuration } from '../text/units.ts';
import { localTimeMs, nextTimeMs } from './cron.ts';
import { lastResult, MAX_MISSED, openRuns, planOf } from './runs.ts';
import { scheduleOf } from './schedule.ts';

/** Formats a time as the clocks of the schedule's time zone show it: `2026-03-29 03:00:00`. */
export function localTimeText(timeMs: number, timeZone: string): string {
  return new Date(localTimeMs(timeZone, timeMs)).toISOString().slice(0, 19).replace('T', ' ');
}

const CAUSES: Readonly<Record<NonNullable<ServiceRun['cause']>, string>> = {
  overlap: 'another run had not ended',
  late: 'it could not start within the deadline',
  replaced: 'the next run replaced it',
  'no-node': 'no node could run it',
  timeout: 'it was stopped at its timeout',
};

/** Returns why a run failed, was skipped or stopped; may be empty. */
export function runReason({ state, cause, exitCode, error, missed = 0 }: ServiceRun): string {
  const reason =
    cause === undefined
      ? (error ?? (state === 'failed' ? `exit code ${exitCode ?? 'unknown'}` : ''))
      : CAUSES[cause];
  const count = `${missed < MAX_MISSED ? '' : 'at least '}${missed}`;
  const missedText =
    missed === 0 ? '' : `${count} earlier ${missed === 1 ? 'run was' : 'runs were'} missed without a leader`;
  return [reason, missedText].filter((part) => part !== '').join('; ');
}

/** Returns how long a run took, or has taken so far; empty when it never started. */
export function runDuration({ startedAtMs, endedAtMs }: ServiceRun, nowMs: number): string {
  if (startedAtMs === undefined) return '';
  const durationMs = Math.max(0, (endedAtMs ?? nowMs) - startedAtMs);
  return formatDuration(durationMs < 1_000 ? durationMs : Math.round(durationMs / 1_000) * 1_000);
}

/** The schedule of a service, its next run and its last result, as texts. */
export interface ScheduleSummary {
  /** With the time zone, unless that is UTC: `0 3 * * * Europe/Berlin`. */
  readonly schedule: string;
  /** `in 5 hours`, `suspended`, or `never` if the schedule has no further due time. */
  readonly next: string;
  /** `succeeded`, `failed (3)`, `running`; empty before the first run. */
  readonly last: string;
}

export function scheduleSummary(service: Service, nowMs: number): ScheduleSummary | undefined {
  const schedule = scheduleOf(service.spec);
  if (schedule === undefined) return undefined;
  const { cron, timeZone } = schedule.times;
  const { plannedBy, nextAtMs: storedMs, suspended } = service.runs ?? {};
  // Until the managers have planned a new or changed schedule, its next time is calculated here.
  const nextAtMs = plannedBy === planOf(schedule) ? storedMs : nextTimeMs(schedule.times, nowMs);
  const last = openRuns(service).at(-1) ?? lastResult(service);
  const age =
    nextAtMs === undefined
      ? 'never'
      : `in ${formatAge(Math.max(0, nextAtMs - nowMs)).replace(/^[AL]/, (letter) => letter.toLowerCase())}`;
  return {
    schedule: timeZone === 'UTC' ? cron : `${cron} ${timeZone}`,
    next: suspended === true ? 'suspended' : age,
    last:
      last === undefined ? '' : `${last.state}${last.exitCode === undefined ? '' : ` (${last.exitCode})`}`,
  };
}

export function scheduleSentence(service: Service, nowMs: number): string | undefined {
  const summary = scheduleSummary(service, nowMs);
  if (summary === undefined) return undefined;
  const { schedule, next, last } = summary;
  const results =
    last === '' ? 'it has not run yet' : last === 'running' ? 'it is running' : `last run ${last}`;
  return `${service.spec.name} runs at "${schedule}"; next run ${next}; ${results}`;
}
