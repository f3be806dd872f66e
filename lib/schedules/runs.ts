import type { Service, ServiceRun, ServiceRuns, Task } from '../domain/objects.ts';
import type { Job } from '../services/service-mode.ts';
import { type CronSchedule, latestTimeMs, nextTimeMs } from './cron.ts';
import { hasCronLabels, type ServiceSchedule, scheduleOf } from './schedule.ts';

const NO_RUNS: ServiceRuns = { plannedBy: '', items: [] };

/** Returns the runs that are in progress. */
export function openRuns({ runs }: Pick<Service, 'runs'>): readonly ServiceRun[] {
  return runs?.items.filter(({ state }) => state === 'running') ?? [];
}

/** Returns the `specVersion` of the tasks that a job has to complete now. */
export function activeJobVersions(
  service: Pick<Service, 'runs' | 'spec' | 'specVersion'>,
): readonly number[] {
  if (scheduleOf(service.spec) === undefined) return [service.specVersion];
  return openRuns(service).flatMap(({ specVersion }) => (specVersion === undefined ? [] : [specVersion]));
}

/** Returns the `specVersion` of the tasks in the newest run of a job. */
export function runVersion({ runs, specVersion }: Pick<Service, 'runs' | 'specVersion'>): number {
  return runs?.items.findLast((run) => run.specVersion !== undefined)?.specVersion ?? specVersion;
}

function sizeOf(job: Job): Pick<ServiceRun, 'replicas'> {
  return job.kind === 'replicated-job' ? { replicas: job.replicas } : {};
}

/**
 * For a job that got its schedule while its tasks were running: records these tasks as a run, so that they can finish.
 */
export function withAdoptedRun(
  service: Service,
  { createdAtMs: startedAtMs, specVersion }: Task,
  job: Job,
): Service {
  if (service.runs !== undefined) return service;
  const run: ServiceRun = {
    plannedAtMs: startedAtMs,
    startedAtMs,
    state: 'running',
    specVersion,
    manual: true,
    ...sizeOf(job),
  };
  return { ...service, runs: { ...NO_RUNS, items: [run] } };
}

/** Returns the last run that ended, or else the last one that was skipped. */
export function lastResult({ runs }: Pick<Service, 'runs'>): ServiceRun | undefined {
  const ended = runs?.items.filter(({ state }) => state !== 'running') ?? [];
  return ended.findLast(({ state }) => state !== 'skipped') ?? ended.at(-1);
}

/**
 * Keeps the newest runs. Skipped runs have a separate limit, so that they do not push out the results of other runs.
 */
function trimHistory(items: readonly ServiceRun[], history: number): readonly ServiceRun[] {
  const counts = { skipped: 0, ended: 0 };
  return items
    .toReversed()
    .filter(({ state }) => {
      if (state === 'running') return true;
      const kind = state === 'skipped' ? 'skipped' : 'ended';
      counts[kind] += 1;
      return counts[kind] <= history;
    })
    .reverse();
}

function withRun(service: Service, run: ServiceRun, history: number): Service {
  const { items, ...runs } = service.runs ?? NO_RUNS;
  // Runs stay in the order in which they began. Their times can be out of order after a clock was corrected.
  return { ...service, runs: { ...runs, items: trimHistory([...items, run], history) } };
}

/** Lets a failed run remember when the failures began, because the history forgets the first ones. */
function afterEarlier(run: ServiceRun, earlier: readonly ServiceRun[]): ServiceRun {
  const before = earlier.findLast(({ state }) => state === 'failed' || state === 'succeeded');
  const failingSinceMs = before?.failingSinceMs ?? before?.endedAtMs;
  const continues = run.state === 'failed' && before?.state === 'failed' && failingSinceMs !== undefined;
  return continues ? { ...run, failingSinceMs } : run;
}

/** Returns the service with changed runs, which are found by their planned time. */
export function withChangedRuns(service: Service, changed: readonly ServiceRun[], history: number): Service {
  const { runs } = service;
  if (runs === undefined || changed.length === 0) return service;
  const items: ServiceRun[] = [];
  for (const run of runs.items) {
    const next = changed.find(({ plannedAtMs }) => plannedAtMs === run.plannedAtMs);
    items.push(next === undefined ? run : afterEarlier(next, items));
  }
  return { ...service, runs: { ...runs, items: trimHistory(items, history) } };
}

type NewRun = Pick<ServiceRun, 'plannedAtMs' | 'manual' | 'missed'>;

/**
 * Returns the service with a new run. If the previous run has not ended, `overlap` decides whether the new run is
 * skipped or replaces it. The run is stored before its first task, so that a new leader can continue it.
 */
export function beginRun(
  service: Service,
  { overlap, history, job }: ServiceSchedule,
  run: NewRun,
  nowMs: number,
): Service {
  const open = openRuns(service);
  if (open.length > 0 && overlap === 'skip') {
    return withRun(service, { ...run, state: 'skipped', cause: 'overlap' }, history);
  }
  const replaced = overlap === 'replace' ? open : [];
  const specVersion = service.specVersion + 1;
  const withStoppedRuns = withChangedRuns(
    service,
    replaced.map((earlier) => ({ ...earlier, state: 'stopped', cause: 'replaced', endedAtMs: nowMs })),
    history,
  );
  return withRun(
    { ...withStoppedRuns, specVersion },
    { ...run, state: 'running', startedAtMs: nowMs, specVersion, ...sizeOf(job) },
    history,
  );
}

/** Returns the next due time that has no run. Only after the clock was set back can a later time have one. */
function nextFreeTimeMs(times: CronSchedule, runs: readonly ServiceRun[], nowMs: number): number | undefined {
  let atMs = nextTimeMs(times, nowMs);
  while (atMs !== undefined && runs.some(({ plannedAtMs }) => plannedAtMs === atMs))
    atMs = nextTimeMs(times, atMs);
  return atMs;
}

/** Identifies the schedule for which the next time was calculated. */
export function planOf({ times: { cron, timeZone } }: ServiceSchedule): string {
  return `${cron} ${timeZone}`;
}

/** Missed runs are counted only up to this number, so that counting does not delay a new leader with many services. */
export const MAX_MISSED = 1_000;

/**
 * Starts the next run if it is due, and sets the time of the run after it. If several runs were missed, only the latest
 * starts. If the clock was set back, the next run is planned again.
 */
export function withDueRun(service: Service, schedule: ServiceSchedule, nowMs: number): Service {
  const { times, deadlineMs = Number.POSITIVE_INFINITY } = schedule;
  const runs: ServiceRuns = service.runs ?? NO_RUNS;
  const { nextAtMs, suspended } = runs;
  const plannedBy = planOf(schedule);
  const withNextTime = (next: Service): Service => {
    const items = next.runs?.items ?? runs.items;
    const atMs = suspended === true ? undefined : nextFreeTimeMs(times, items, nowMs);
    const suspension = suspended === true ? { suspended } : {};
    return {
      ...next,
      runs: { plannedBy, items, ...suspension, ...(atMs === undefined ? {} : { nextAtMs: atMs }) },
    };
  };
  if (plannedBy !== runs.plannedBy || suspended === true) {
    const isUpToDate = plannedBy === runs.plannedBy && nextAtMs === undefined;
    return isUpToDate ? service : withNextTime(service);
  }
  if (nextAtMs === undefined) return service;
  if (nowMs < nextAtMs) {
    const isTooLate = nextAtMs > (nextFreeTimeMs(times, runs.items, nowMs) ?? nextAtMs);
    return isTooLate ? withNextTime(service) : service;
  }
  const plannedAtMs = latestTimeMs(times, nextAtMs, nowMs);
  let missed = 0;
  for (let atMs = nextAtMs; atMs < plannedAtMs && missed < MAX_MISSED; missed++) {
    atMs = nextTimeMs(times, atMs) ?? plannedAtMs;
  }
  const run: NewRun = { plannedAtMs, ...(missed === 0 ? {} : { missed }) };
  // A user may have started a run in the same millisecond.
  if (runs.items.some((earlier) => earlier.plannedAtMs === plannedAtMs)) return withNextTime(service);
  const next =
    nowMs - plannedAtMs > deadlineMs
      ? withRun(service, { ...run, state: 'skipped', cause: 'late' }, schedule.history)
      : beginRun(service, schedule, run, nowMs);
  return withNextTime(next);
}

/**
 * Returns a service that has no schedule now, without its runs. Users of swarm-cronjob scale a service up to run it by
 * hand, so with these labels it keeps its results and its suspension.
 */
export function withoutSchedule(service: Service, nowMs: number): Service {
  const { runs, ...others } = service;
  if (runs === undefined) return service;
  if (!hasCronLabels(service.spec)) return others;
  if (runs.plannedBy === '' && openRuns(service).length === 0) return service;
  const { nextAtMs: _, ...kept } = runs;
  const end = { state: 'stopped', error: 'an update ended the schedule', endedAtMs: nowMs } as const;
  const items = runs.items.map((run) => (run.state === 'running' ? { ...run, ...end } : run));
  return { ...service, runs: { ...kept, plannedBy: '', items } };
}

/** Suspends or resumes the schedule. Runs in progress continue. */
export function withSuspension(service: Service, isSuspended: boolean, nowMs: number): Service {
  const schedule = scheduleOf(service.spec);
  if (schedule === undefined) return service;
  const { nextAtMs: _, suspended: _before, ...runs } = service.runs ?? NO_RUNS;
  const plannedBy = planOf(schedule);
  if (isSuspended) return { ...service, runs: { ...runs, plannedBy, suspended: true } };
  const nextAtMs = nextFreeTimeMs(schedule.times, runs.items, nowMs);
  return { ...service, runs: { ...runs, plannedBy, ...(nextAtMs === undefined ? {} : { nextAtMs }) } };
}
