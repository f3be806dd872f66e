import type { Scaling, Service, ServiceSpec } from '../../lib/domain/objects.ts';
import { isSameData } from '../../lib/same-data.ts';
import { rescaled, SCALING_TARGETS, type ScalingTarget, targetsOf } from '../../lib/services/autoscale.ts';
import type { LoadSample, LoadWindow } from '../../lib/services/load-windows.ts';
import { replicasOf } from '../../lib/services/service-mode.ts';
import { mainReservations } from '../../lib/services/sidecars.ts';
import { NANO_PER_CPU } from '../../lib/text/units.ts';
import { replicasWithinLimits } from '../rules/limits/needs.ts';
import { phaseOf } from '../rules/versions/phase.ts';
import type { Decide } from '../store/store.ts';
import { createPass, existingServices, put, toDecision, wakeAt } from './pass.ts';

/** How often the load is compared with the targets. Samples are a second apart. */
const CHECK_MS = 500;
/** Scaling up uses the average of the last two samples within this time, so that a single peak has little effect. */
const SCALE_UP_WINDOW_MS = 2_500;
/** Scaling down looks back this far, and keeps enough replicas for the peak load in that window. */
export const SCALE_DOWN_WINDOW_MS = 5 * 60_000;
/** After the last task has stopped, samples still contain its requests for this time. */
const IDLE_SAMPLES_MS = 5_000;
/** If two samples are further apart than this, the load between them counts as unknown. */
const MAX_SAMPLE_GAP_MS = 10_000;
/** A load within this fraction of the target does not change the number of replicas. */
const TOLERANCE = 0.1;
/** In a period, the number of replicas at most doubles, or grows by four if that is more. */
const PERIOD_MS = 15_000;
const PERIOD_GROWTH = 4;

/** A target of the specification, with the load that it allows for one task. */
interface Target {
  readonly name: ScalingTarget;
  /** As in the specification. */
  readonly target: number;
  /** In the unit of the samples. */
  readonly loadPerTask: number;
}

/** Adjusts the number of replicas of services with `autoscale` to the load that their nodes report. */
export const decideAutoscale: Decide = (view, context, focus) => {
  const pass = createPass();
  // Round the time down, so that all passes within one CHECK_MS interval come to the same result.
  const nowMs = Math.floor(context.nowMs / CHECK_MS) * CHECK_MS;
  for (const service of existingServices(pass, view, focus)) {
    if (service.spec.autoscale === undefined) {
      const { scaling, unmeasured, ...others } = service;
      if (scaling !== undefined || unmeasured !== undefined) put(pass, others);
      continue;
    }
    const window = context.loads?.get(service.id);
    const next = scaled(
      withUnmeasured(service, window, nowMs),
      window && windowBefore(window, nowMs),
      nowMs,
      () => replicasWithinLimits(view, service),
    );
    if (next !== service) put(pass, next);
    if (context.loads !== undefined) wakeAt(pass, nowMs + CHECK_MS);
  }
  return toDecision(pass);
};

/** Leaves the samples from `nowMs` on for the next check, because one may still arrive in the same millisecond. */
function windowBefore(window: LoadWindow, nowMs: number): LoadWindow {
  return { ...window, samples: window.samples.filter(({ atMs }) => atMs < nowMs) };
}

/** Records the nodes that do not report the load, unless the last sample is left for the next check. */
function withUnmeasured(service: Service, window: LoadWindow | undefined, nowMs: number): Service {
  if (window === undefined || (window.samples.at(-1)?.atMs ?? 0) >= nowMs) return service;
  const { unmeasured, ...others } = service;
  const nodeIds = window.silentNodes;
  if (isSameData(unmeasured?.nodeIds ?? [], nodeIds)) return service;
  return nodeIds.length === 0 ? others : { ...others, unmeasured: { nodeIds } };
}

/** Returns the service with the number of replicas that it needs now; the same object if nothing changes. */
export function scaled(
  service: Service,
  window: LoadWindow | undefined,
  nowMs: number,
  roomInStack = () => Infinity,
): Service {
  const { mode, autoscale } = service.spec;
  if (mode.kind !== 'replicated' || autoscale === undefined) return service;
  const { replicas } = mode;
  const { minReplicas, maxReplicas } = autoscale;
  // A user has scaled the service to zero.
  if (replicas === 0 && minReplicas > 0) return service;
  const allowed = Math.min(maxReplicas, Math.max(minReplicas, replicas));
  if (allowed !== replicas) return rescaled(service, allowed, { cause: 'limits', changedAtMs: nowMs });
  if (replicas === 0 && needsTasks(service))
    return rescaled(service, 1, { cause: 'update', changedAtMs: nowMs });
  // Its only task may have the version that failed. Without it, the next request wakes the previous version.
  if (replicas > 0 && service.scaling?.cause === 'update' && phaseOf(service).kind === 'paused')
    return rescaled(service, 0, { cause: 'update', changedAtMs: nowMs });
  const samples = samplesBetween(window?.samples ?? [], nowMs - SCALE_DOWN_WINDOW_MS, nowMs);
  return scaledUp(service, samples, nowMs, roomInStack) ?? scaledDown(service, samples, nowMs) ?? service;
}

/** Reports whether a new version is being tried, which takes tasks even if the service has no visitors. */
function needsTasks(service: Service): boolean {
  const phase = phaseOf(service);
  switch (phase.kind) {
    case 'awaiting-trial':
    case 'updating':
      return true;
    case 'releasing':
      return phase.release.state === 'starting';
    case 'steady':
    case 'preparing':
    case 'command-failed':
    case 'ending-release':
    case 'paused':
    case 'rolling-back':
    case 'rollback-paused':
      return false;
  }
}

function samplesBetween(
  samples: readonly LoadSample[],
  afterMs: number,
  untilMs: number,
): readonly LoadSample[] {
  const end = samples.findLastIndex(({ atMs }) => atMs <= untilMs);
  const start = samples.findLastIndex(({ atMs }) => atMs <= afterMs);
  return samples.slice(start + 1, end + 1);
}

function targets({ autoscale, task }: ServiceSpec): readonly Target[] {
  const wanted = autoscale === undefined ? {} : targetsOf(autoscale);
  // The load is that of the main containers alone.
  const reservations = mainReservations(task);
  const cpus = (reservations.nanoCpus ?? task.limits.nanoCpus ?? NANO_PER_CPU) / NANO_PER_CPU;
  const memoryBytes = reservations.memoryBytes ?? task.limits.memoryBytes ?? Number.POSITIVE_INFINITY;
  const units = { cpu: cpus, memory: memoryBytes, requests: 1, connections: 1 };
  return SCALING_TARGETS.flatMap((name) => {
    const target = wanted[name];
    return target === undefined ? [] : [{ name, target, loadPerTask: target * units[name] }];
  });
}

/**
 * Returns how many tasks the load of a sample needs; undefined if it is unknown. Each task without a measured load
 * counts as `tasksPerUnmeasured` tasks.
 */
function tasksNeeded(
  { name, loadPerTask }: Target,
  sample: LoadSample,
  tasksPerUnmeasured: 0 | 1,
): number | undefined {
  if (name === 'requests' || name === 'connections') {
    const load = sample[name];
    return load === undefined ? undefined : load / loadPerTask;
  }
  if (sample.measured === 0) return sample.ready === 0 ? 0 : undefined;
  const load = name === 'cpu' ? sample.cpus : sample.memoryBytes;
  return load / loadPerTask + (sample.ready - sample.measured) * tasksPerUnmeasured;
}

function average(values: readonly (number | undefined)[]): number | undefined {
  const known = values.filter((value) => value !== undefined);
  return known.length === 0 ? undefined : known.reduce((sum, value) => sum + value, 0) / known.length;
}

interface Need {
  readonly target: Target;
  readonly tasks: number;
}

function largestNeed(needs: readonly Need[]): Need | undefined {
  return needs.reduce<Need | undefined>(
    (largest, need) => (need.tasks > (largest?.tasks ?? -1) ? need : largest),
    undefined,
  );
}

/** Describes the average load of the tasks as the reason for a change. */
function reasonOf({ target, tasks }: Need, replicas: number): Pick<Scaling, 'cause' | 'load' | 'target'> {
  return { cause: target.name, load: (tasks * target.target) / Math.max(1, replicas), target: target.target };
}

/** Adds replicas at once when a target is exceeded; undefined if there is no need. */
function scaledUp(
  service: Service,
  samples: readonly LoadSample[],
  nowMs: number,
  roomInStack: () => number,
): Service | undefined {
  const replicas = replicasOf(service.spec.mode);
  const recent = samplesBetween(samples, nowMs - SCALE_UP_WINDOW_MS, nowMs).slice(-2);
  const needs = targets(service.spec).flatMap((target): readonly Need[] => {
    const tasks = average(recent.map((sample) => tasksNeeded(target, sample, 0)));
    return tasks === undefined ? [] : [{ target, tasks }];
  });
  if (replicas === 0) {
    // A node that holds a request for the service asks for the first task itself. Requests that a node refused
    // instead only show up in the samples, so start a task for them here.
    const isRequestNew = nowMs - (service.scaling?.changedAtMs ?? 0) >= IDLE_SAMPLES_MS;
    if (!isRequestNew || !recent.some(({ requests = 0 }) => requests > 0)) return undefined;
    return rescaled(service, 1, { cause: 'request', changedAtMs: nowMs });
  }
  const need = largestNeed(needs);
  if (need === undefined || need.tasks <= replicas * (1 + TOLERANCE)) return undefined;
  const { periodAtMs = 0, periodReplicas = 0 } = service.scaling ?? {};
  const period =
    nowMs - periodAtMs < PERIOD_MS
      ? { periodAtMs, periodReplicas }
      : { periodAtMs: nowMs, periodReplicas: replicas };
  const maximum = Math.max(period.periodReplicas * 2, period.periodReplicas + PERIOD_GROWTH);
  const wanted = Math.min(
    Math.ceil(need.tasks),
    maximum,
    service.spec.autoscale?.maxReplicas ?? 0,
    roomInStack(),
  );
  if (wanted <= replicas) return undefined;
  return rescaled(service, wanted, { ...reasonOf(need, replicas), ...period, changedAtMs: nowMs });
}

/** Removes the replicas that the load did not need for a while; undefined if that is not certain. */
function scaledDown(service: Service, samples: readonly LoadSample[], nowMs: number): Service | undefined {
  const replicas = replicasOf(service.spec.mode);
  const { minReplicas = 0 } = service.spec.autoscale ?? {};
  if (replicas <= minReplicas) return undefined;
  const { scaling } = service;
  const hasGrown = scaling !== undefined && scaling.to > scaling.from;
  if (hasGrown && nowMs - scaling.changedAtMs < SCALE_DOWN_WINDOW_MS) return undefined;
  const past = samples.filter(({ atMs }) => atMs > nowMs - SCALE_DOWN_WINDOW_MS);
  if (!isWithoutGaps(past, nowMs)) return undefined;
  const isIdle = past.every(({ requests, connections }) => requests === 0 && connections === 0);
  if (minReplicas === 0 && isIdle && !needsTasks(service))
    return rescaled(service, 0, { cause: 'idle', changedAtMs: nowMs });
  const needs: Need[] = [];
  for (const target of targets(service.spec)) {
    const tasks = highestNeed(samples, target, replicas);
    if (tasks === undefined) return undefined;
    needs.push({ target, tasks });
  }
  const need = largestNeed(needs);
  if (need === undefined) return undefined;
  const wanted = Math.max(1, minReplicas, withTolerance(need.tasks));
  if (wanted >= replicas) return undefined;
  return rescaled(service, wanted, { ...reasonOf(need, replicas), changedAtMs: nowMs });
}

/** Adds a margin to a number of tasks, so that a slightly higher load does not scale the service up again. */
function withTolerance(tasks: number): number {
  return Math.ceil(tasks / (1 - TOLERANCE));
}

/**
 * Returns the highest number of tasks that the average of two successive samples needed. Returns undefined if all
 * replicas were needed, or may have been needed because a load is unknown.
 */
function highestNeed(samples: readonly LoadSample[], target: Target, replicas: number): number | undefined {
  let maximum = 0;
  let next: number | undefined;
  for (let index = samples.length - 1; index >= 0; index--) {
    const sample = samples[index];
    const tasks = sample && tasksNeeded(target, sample, 1);
    if (tasks === undefined) return undefined;
    if (next !== undefined) maximum = Math.max(maximum, (tasks + next) / 2);
    if (withTolerance(maximum) >= replicas) return undefined;
    next = tasks;
  }
  return maximum;
}

function isWithoutGaps(samples: readonly LoadSample[], nowMs: number): boolean {
  let beforeMs = nowMs - SCALE_DOWN_WINDOW_MS;
  for (const { atMs } of samples) {
    if (atMs - beforeMs > MAX_SAMPLE_GAP_MS) return false;
    beforeMs = atMs;
  }
  return nowMs - beforeMs <= MAX_SAMPLE_GAP_MS;
}
