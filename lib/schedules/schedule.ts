import type { Labels, Schedule, ServiceSpec } from '../domain/objects.ts';
import { SkepError } from '../errors.ts';
import { isJob, type Job } from '../services/service-mode.ts';
import { parseBoolean } from '../text/units.ts';
import { type CronSchedule, requireSchedule, stepWarnings } from './cron.ts';

export const DEFAULT_RUN_HISTORY = 10;

/** The times at which a service runs, and its job. */
export interface ServiceSchedule {
  readonly times: CronSchedule;
  readonly overlap: NonNullable<Schedule['overlap']>;
  readonly deadlineMs?: number;
  readonly timeoutMs?: number;
  /** How many runs are kept. */
  readonly history: number;
  readonly job: Job;
}

type Scheduled = Pick<ServiceSpec, 'name' | 'mode' | 'labels' | 'schedule' | 'task'>;

const PREFIX = 'swarm.cronjob.';

/** The labels of the tool swarm-cronjob that Skep supports. Its other labels have no effect. */
interface CronLabels {
  readonly times: Omit<CronSchedule, 'name'>;
  readonly overlap: 'skip' | 'replace';
  readonly replicas: number;
  /** Why the labels are invalid; absent if they are valid. */
  readonly problem?: string;
}

/** A cache, because the managers need all schedules in every pass. Labels are never changed in place. */
const cache = new WeakMap<Labels, CronLabels | null>();

/** Reads a schedule of swarm-cronjob, which may begin with a time zone and with a field for seconds. */
function readTimes(text: string): CronLabels['times'] {
  const [, timeZone = 'UTC', rest = ''] = /^(?:(?:CRON_)?TZ=(\S*)\s*)?(.*)$/s.exec(text) ?? [];
  const fields = rest.split(/\s+/);
  const hasSeconds = fields.length === 6 && !rest.startsWith('@');
  return { cron: fields.slice(hasSeconds ? 1 : 0).join(' '), timeZone, stepsRestrictDays: true };
}

function readLabels(labels: Labels): CronLabels | null {
  const label = (name: string): string => (labels[`${PREFIX}${name}`] ?? '').trim();
  if (parseBoolean(label('enable')) !== true) return null;
  const times = readTimes(label('schedule'));
  const replicas = Number(label('replicas') || 1);
  const isSkipping = parseBoolean(label('skip-running')) === true;
  const parsed: CronLabels = { times, overlap: isSkipping ? 'skip' : 'replace', replicas };
  if (!Number.isInteger(replicas) || replicas < 1)
    return { ...parsed, problem: `${PREFIX}replicas must be an integer of at least 1` };
  try {
    requireSchedule({ ...times, name: '' }, 0);
    return parsed;
  } catch (thrown) {
    if (!(thrown instanceof SkepError)) throw thrown;
    return { ...parsed, problem: `${PREFIX}schedule: ${thrown.message}` };
  }
}

function cronLabels(labels: Labels): CronLabels | null {
  const cached = cache.get(labels);
  if (cached !== undefined) return cached;
  const parsed = labels[`${PREFIX}enable`] === undefined ? null : readLabels(labels);
  cache.set(labels, parsed);
  return parsed;
}

/** Returns the job that swarm-cronjob would run for a service; undefined for a long-running service. */
function labelledJob({ mode, task }: Scheduled, replicas: number): Job | undefined {
  if (isJob(mode)) return mode;
  if (mode.kind === 'replicated')
    return mode.replicas === 0 ? { kind: 'replicated-job', replicas } : undefined;
  return task.restart.condition === 'none' ? { kind: 'global-job' } : undefined;
}

/** Returns when a service runs, by its own schedule or the labels of swarm-cronjob; undefined if it has neither. */
export function scheduleOf(spec: Scheduled): ServiceSchedule | undefined {
  const { name, mode, schedule } = spec;
  if (schedule !== undefined && isJob(mode)) {
    const { cron, timeZone = 'UTC', overlap = 'skip', history = DEFAULT_RUN_HISTORY } = schedule;
    const { deadlineMs, timeoutMs } = schedule;
    return {
      times: { cron, timeZone, name },
      overlap,
      history,
      job: mode,
      ...(deadlineMs === undefined ? {} : { deadlineMs }),
      ...(timeoutMs === undefined ? {} : { timeoutMs }),
    };
  }
  const labels = cronLabels(spec.labels);
  if (labels === null || labels.problem !== undefined) return undefined;
  const job = labelledJob(spec, labels.replicas);
  if (job === undefined) return undefined;
  const times = { ...labels.times, name };
  return { times, overlap: labels.overlap, history: DEFAULT_RUN_HISTORY, job };
}

/** Reports whether the labels of swarm-cronjob are enabled on a service that is no job itself, with or without effect. */
export function hasCronLabels({ labels, mode }: Scheduled): boolean {
  return !isJob(mode) && cronLabels(labels) !== null;
}

/** Returns the job mode of a service, also if only its labels make it a job; undefined for a long-running service. */
export function jobOf(spec: Scheduled): Job | undefined {
  return isJob(spec.mode) ? spec.mode : scheduleOf(spec)?.job;
}

/** Returns warnings that explain why a schedule or the labels of swarm-cronjob do not have the intended effect. */
export function scheduleWarnings(spec: Scheduled): readonly string[] {
  const { job, times } = scheduleOf(spec) ?? {};
  if (job?.kind === 'replicated-job' && job.replicas === 0)
    return ['the service has 0 replicas, so all its runs are skipped: a schedule needs at least 1'];
  if (times !== undefined) return stepWarnings(times.cron);
  const labels = spec.schedule === undefined ? cronLabels(spec.labels) : null;
  if (labels === null) return [];
  if (labels.problem !== undefined) return [`the service has no schedule: ${labels.problem}`];
  const need = spec.mode.kind === 'replicated' ? 'replicas: 0' : 'the restart condition none';
  return [`no effect of the labels ${PREFIX}*: a service that runs at certain times needs ${need}`];
}

/** Returns a warning if a forced update, which repeats other jobs, starts no run. */
export function forcedUpdateWarnings(before: Scheduled, spec: Scheduled): readonly string[] {
  if (before.task.forceUpdate === spec.task.forceUpdate || scheduleOf(spec) === undefined) return [];
  return [
    `service "${spec.name}" has a schedule, so --force starts no run: use skep service run-now ${spec.name}`,
  ];
}

/**
 * When an update adds a schedule to a job, replaces unlimited retries (the default for jobs) with no retries. Otherwise
 * a failing run would never end, and all later runs would be skipped.
 */
export function withScheduledRestart(before: ServiceSpec, spec: ServiceSpec): ServiceSpec {
  const { restart } = spec.task;
  const getsSchedule = isJob(spec.mode) && scheduleOf(before) === undefined && scheduleOf(spec) !== undefined;
  if (!getsSchedule || restart.condition !== 'on-failure' || restart.maxAttempts > 0) return spec;
  return { ...spec, task: { ...spec.task, restart: { ...restart, condition: 'none' } } };
}

/** Reports whether a job gets or loses its schedule. Its restart policy then changes too, which is no reason to repeat it. */
export function switchesSchedule(before: Scheduled, spec: Scheduled): boolean {
  return isJob(spec.mode) && (scheduleOf(before) === undefined) !== (scheduleOf(spec) === undefined);
}
