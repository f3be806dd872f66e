import { nodeName } from '../../../../lib/cluster/nodes.ts';
import type { Service, Task } from '../../../../lib/domain/objects.ts';
import { jobOf } from '../../../../lib/schedules/schedule.ts';
import {
  CRASH_WINDOW_MS,
  endsAtOnce,
  failingSinceMs,
  hasFailed,
} from '../../../../lib/services/restart-rule.ts';
import { taskReason } from '../../../../lib/services/task-reason.ts';
import { MINUTE_MS } from '../../../../lib/text/units.ts';
import { isServing } from '../../../dispatcher/core/traffic-shares.ts';
import type { StoreView } from '../../../store/store.ts';

/** A crash loop is this many failures of one slot within a window of time. */
const CRASHES = 3;
/** A program that fails within this time has not started, perhaps because it needs another one first. */
const START_MS = 10_000;
const FAILED_STARTS_MS = MINUTE_MS;
const SLOW_WINDOW_MS = 60 * MINUTE_MS;
/** A slow loop is over after this time without a failure. */
const SLOW_QUIET_MS = 30 * MINUTE_MS;
/** Workers often end with the exit code 0 on purpose. A server that does so within this time fails its visitors. */
const SHORT_RUN_MS = MINUTE_MS;

export function slotOf({ slot, nodeId }: Task): number | string {
  return slot || nodeId;
}

export function latest(tasks: readonly Task[]): Task | undefined {
  return tasks.reduce<Task | undefined>(
    (last, task) => (last === undefined || task.statusAppliedAtMs > last.statusAppliedAtMs ? task : last),
    undefined,
  );
}

function isLooping(failures: readonly Task[], windowMs: number): boolean {
  const times = failures
    .map(({ statusAppliedAtMs }) => statusAppliedAtMs)
    .sort((left, right) => right - left);
  // The managers may keep fewer tasks than have failed.
  const isQuick = (latest(failures)?.restarts?.quickFailures ?? 0) >= CRASHES - 1;
  return isQuick || (times[0] ?? 0) - (times[CRASHES - 1] ?? Number.NEGATIVE_INFINITY) <= windowMs;
}

function hasFailedToStart({ status, statusAppliedAtMs, runningSinceMs = statusAppliedAtMs }: Task): boolean {
  return statusAppliedAtMs - runningSinceMs < START_MS && status.container?.oomKilled !== true;
}

/** Failed starts count once they have lasted, and are over when a task of each slot has got further. */
function loopTimes(tasks: readonly Task[], loops: readonly (readonly Task[])[]) {
  const lastFailures = loops.flatMap((ofSlot) => latest(ofSlot) ?? []);
  const sinceMs = Math.min(...lastFailures.flatMap((task) => failingSinceMs(task) ?? []));
  const untilMs = (latest(lastFailures)?.statusAppliedAtMs ?? 0) + CRASH_WINDOW_MS;
  if (!loops.flat().every(hasFailedToStart)) return { sinceMs, untilMs };
  const starts = new Map(tasks.filter(isServing).map((task) => [slotOf(task), task.runningSinceMs]));
  const startedAtMs = Math.max(...lastFailures.map((task) => starts.get(slotOf(task)) ?? untilMs));
  return { sinceMs, dueAtMs: sinceMs + FAILED_STARTS_MS, untilMs: Math.min(untilMs, startedAtMs + START_MS) };
}

function slowLoopTimes(failures: readonly Task[]) {
  const times = failures.map(({ statusAppliedAtMs }) => statusAppliedAtMs);
  return { sinceMs: Math.min(...times), untilMs: Math.max(...times) + SLOW_QUIET_MS };
}

/** A higher limit would not help the victim. */
export function nodeMemoryHelp(host: string, reserve: string): string {
  return `find what takes the memory with skep stats on ${host}, and limit it; or ${reserve}`;
}

function findingOf({ nodes }: StoreView, { spec: { name } }: Service, last: Task) {
  if (last.status.container?.wasNodeFull === true) {
    const node = nodes.get(last.nodeId);
    const host = node === undefined ? last.nodeId : nodeName(node);
    return {
      kind: 'out-of-memory',
      summary: `the tasks of service ${name} are killed because node ${host} runs out of memory`,
      cause: taskReason(last),
      help: nodeMemoryHelp(host, `skep service update --reserve-memory SIZE ${name}`),
    } as const;
  }
  const isOutOfMemory = last.status.container?.oomKilled === true;
  return {
    kind: isOutOfMemory ? 'out-of-memory' : 'crash-loop',
    summary: `the tasks of service ${name} ${isOutOfMemory ? 'keep running out of memory' : 'keep failing'}`,
    cause:
      taskReason(last) ||
      `the program ends ${endsAtOnce(last) ? 'at once' : 'within a minute'}, with the exit code 0`,
    help: isOutOfMemory
      ? `skep service update --limit-memory SIZE ${name}`
      : `skep service ${last.status.state === 'REJECTED' ? 'ps --no-trunc' : 'logs --tail 50'} ${name}`,
  } as const;
}

/** Finds replicas whose tasks end again and again. That is only a warning if they serve for a while in between. */
export function crashLoop(view: StoreView, service: Service, nowMs: number) {
  const tasks = view.tasksOfService(service.id);
  const isJob = jobOf(service.spec) !== undefined;
  const hasVisitors = () =>
    service.spec.endpoint.ports.length > 0 || view.servicesBy.onWeb().some(({ id }) => id === service.id);
  const loopsOf = (windowMs: number, endsTooSoon: (task: Task) => boolean) => {
    const failures = tasks.filter(
      (task) => task.specVersion === service.specVersion && (hasFailed(task) || endsTooSoon(task)),
    );
    return [...Map.groupBy(failures, slotOf).values()].filter((ofSlot) => isLooping(ofSlot, windowMs));
  };
  const quick = loopsOf(CRASH_WINDOW_MS, (task) => !isJob && endsAtOnce(task));
  // A quick loop that is over does not go on as a slow one.
  const quickSlots = new Set(quick.flat().map(slotOf));
  const slow = loopsOf(SLOW_WINDOW_MS, (task) => endsAtOnce(task, SHORT_RUN_MS) && hasVisitors())
    .flat()
    .filter((task) => !isJob && !quickSlots.has(slotOf(task)));
  for (const [severity, failures] of [
    ['critical', quick.flat()],
    ['warning', slow],
  ] as const) {
    const last = latest(failures);
    if (last === undefined) continue;
    const times = severity === 'critical' ? loopTimes(tasks, quick) : slowLoopTimes(slow);
    if (nowMs < times.untilMs) return { ...findingOf(view, service, last), severity, ...times };
  }
  return undefined;
}
