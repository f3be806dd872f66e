import type { Autoscale, Scaling } from '../domain/objects.ts';
import { SCALING_TARGETS, type ScalingTarget, targetsOf } from '../services/autoscale.ts';
import { counted } from '../text/units.ts';

/** Formats a ratio such as 0.7 as `70%`. */
export function formatPercent(ratio: number): string {
  return `${Math.round(ratio * 1e4) / 100}%`;
}

function formatLoad(target: ScalingTarget, load: number): string {
  if (target === 'cpu' || target === 'memory') return formatPercent(load);
  const rounded = Math.round(load * 10) / 10;
  return target === 'requests' ? `${rounded}/s` : String(rounded);
}

/** Returns the limits and targets of a service that scales itself: `1 to 10 replicas, requests 50/s`. */
export function formatAutoscale(autoscale: Autoscale): string {
  const targetValues = targetsOf(autoscale);
  const targets = SCALING_TARGETS.flatMap((name) => {
    const target = targetValues[name];
    return target === undefined ? [] : [`${name} ${formatLoad(name, target)}`];
  });
  return [`${autoscale.minReplicas} to ${counted(autoscale.maxReplicas, 'replica')}`, ...targets].join(', ');
}

const REASONS = {
  idle: 'no web requests for 5 minutes',
  request: 'the first web request after a time without any',
  limits: 'the limits have changed',
  user: 'scaled by a user',
  update: 'the trial of a new version',
} as const;

/** Formats a scaling event with its reason: `2 to 4 replicas: requests 90/s per task, target 50/s`. */
export function formatScaling({ from, to, cause, load = 0, target = 0 }: Scaling): string {
  const isTarget = cause === 'cpu' || cause === 'memory' || cause === 'requests' || cause === 'connections';
  const reason = isTarget
    ? `${cause} ${formatLoad(cause, load)} per task, target ${formatLoad(cause, target)}`
    : REASONS[cause];
  return `${from} to ${counted(to, 'replica')}: ${reason}`;
}

/** Describes the effect of scaling an autoscaled service by hand. `clamped` is `chosen` after applying the limits. */
export function formatChoice(
  { minReplicas, maxReplicas }: Autoscale,
  chosen: number,
  clamped: number,
): string {
  if (clamped === 0 && minReplicas > 0) return 'stays off until it is scaled again';
  const outside =
    clamped === chosen ? '' : `has ${clamped} replicas, because ${chosen} is outside of its limits; it `;
  return `${outside}continues to scale itself from ${minReplicas} to ${counted(maxReplicas, 'replica')}`;
}
