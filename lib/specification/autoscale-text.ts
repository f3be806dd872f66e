import type { Autoscale, Scaling, ServiceSpec } from '../domain/objects.ts';
import { SCALING_TARGETS, type ScalingTarget, targetsOf } from '../services/autoscale.ts';
import { counted } from '../text/units.ts';
import { type Field, inside, type Lens, lensesOf, type ReadValue, readCount, valueField } from './field.ts';
import { readRate } from './ingress-fields.ts';

const ofAutoscale = lensesOf<Autoscale>();
const autoscale = lensesOf<ServiceSpec>()('autoscale');
/** The initial settings. Validation rejects them until the user sets `maxReplicas`. */
const BLANK: Autoscale = { minReplicas: 1, maxReplicas: 0 };

function setting<Value>(inner: Lens<Autoscale, Value>): Lens<ServiceSpec, Value> {
  return inside(autoscale, inner, BLANK);
}

/** Parses `70%` or `70` as 0.7. */
const readPercent: ReadValue<number> = (text, refuse) => {
  const [, number, sign] = /^\s*(\d{1,5}(?:\.\d+)?)\s*(%?)\s*$/.exec(text) ?? [];
  const percent = Number(number);
  // Without a percent sign, 0.7 is ambiguous: it could mean 70% or 0.7%.
  if (number === undefined || (sign === '' && percent > 0 && percent <= 1)) {
    throw refuse('expected a percentage such as 70%');
  }
  return percent / 100;
};

/** Formats a ratio for {@link readPercent}: `70%`. */
export function formatPercent(ratio: number): string {
  return `${Math.round(ratio * 1e4) / 100}%`;
}

/** Zero turns autoscaling off. */
const maxReplicas: Field<ServiceSpec, number> = {
  read: readCount,
  set: (spec, count) =>
    count === 0 ? autoscale.put(spec, undefined) : setting(ofAutoscale('maxReplicas')).put(spec, count),
};

/** The limits and targets of a service that scales itself. A target of zero means none. */
export const autoscaleFields = {
  maxReplicas,
  minReplicas: valueField(setting(ofAutoscale('minReplicas')), readCount),
  cpu: valueField(setting(ofAutoscale('cpu')), readPercent, 0),
  memory: valueField(setting(ofAutoscale('memory')), readPercent, 0),
  requests: valueField(setting(ofAutoscale('requests')), readRate),
  connections: valueField(setting(ofAutoscale('connections')), readCount, 0),
};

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
