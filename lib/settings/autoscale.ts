import type { Autoscale, ServiceSpec } from '../domain/objects.ts';
import { formatPercent } from '../specification/autoscale-text.ts';
import { inside, type Lens, lensesOf } from '../specification/field.ts';
import { count, type Kind, rate } from './kinds.ts';
import { type Setting, settingsOf, shown } from './setting.ts';

const lens = lensesOf<ServiceSpec>()('autoscale');

/** Validation rejects the initial settings until the user sets `maxReplicas`. */
function inAutoscale<Value>(inner: Lens<Autoscale, Value>): Lens<ServiceSpec, Value> {
  return inside(lens, inner, { minReplicas: 1, maxReplicas: 0 });
}

const autoscale = settingsOf<Autoscale>('autoscale', inAutoscale);

/** A ratio such as 0.7, written as `70%` or `70`. */
const share: Kind<number> = {
  read: (text, refuse) => {
    const [, number, sign] = /^\s*(\d{1,5}(?:\.\d+)?)\s*(%?)\s*$/.exec(text) ?? [];
    const percent = Number(number);
    // Without a percent sign, 0.7 is ambiguous: it could mean 70% or 0.7%.
    if (number === undefined || (sign === '' && percent > 0 && percent <= 1)) {
      throw refuse('expected a percentage such as 70%');
    }
    return percent / 100;
  },
  format: formatPercent,
  yaml: 'string or number',
};

/** The maximum comes first, because the other settings need it. */
export const AUTOSCALE: readonly Setting[] = [
  shown('autoscale', { title: 'Autoscaling', since: 7, feature: 'services that scale themselves' }),
  autoscale.value('maxReplicas', {
    kind: count,
    title: 'Maximum replicas',
    flag: '--max-replicas <count>',
    help: 'Adjust the number of tasks to the load, up to this number (0 = off)',
    key: 'deploy.x-autoscale.max',
    form: { example: 'no automatic scaling', none: '0' },
    set: (spec, max) =>
      max === 0
        ? lens.put(spec, undefined)
        : inAutoscale(lensesOf<Autoscale>()('maxReplicas')).put(spec, max),
  }),
  autoscale.value('minReplicas', {
    kind: count,
    title: 'Minimum replicas',
    flag: '--min-replicas <count>',
    help: 'Minimum number of tasks with --max-replicas (default 1, 0 = none without web requests)',
    key: 'deploy.x-autoscale.min',
    note: 'Minimum number of tasks (default 1, 0 = none without web requests)',
    form: { example: '1', none: '1' },
  }),
  autoscale.value('cpu', {
    kind: share,
    unset: 0,
    title: 'Target CPU per task',
    flag: '--target-cpu <percent>',
    help: 'Target CPU usage per task, in percent of its reservation, or else its limit, or one CPU (default 80%)',
    key: 'deploy.x-autoscale.cpu',
    form: { example: '80%', none: '0' },
  }),
  autoscale.value('memory', {
    kind: share,
    unset: 0,
    title: 'Target memory per task',
    flag: '--target-memory <percent>',
    help: 'Target memory usage per task, in percent of its reservation, or else its limit',
    key: 'deploy.x-autoscale.memory',
    form: { example: 'none', none: '0' },
  }),
  autoscale.value('requests', {
    kind: rate,
    title: 'Target requests per task',
    flag: '--target-requests <rate>',
    help: 'Target web requests per task: 50/s or 300/m',
    key: 'deploy.x-autoscale.requests',
    form: { example: 'none, or 50/s', none: '0' },
  }),
  autoscale.value('connections', {
    kind: count,
    unset: 0,
    title: 'Target connections per task',
    flag: '--target-connections <count>',
    help: 'Target number of open web requests and WebSockets per task',
    key: 'deploy.x-autoscale.connections',
    form: { example: 'none', none: '0' },
  }),
];
