import type { ContainerSpec, HealthCheck } from '../domain/container-spec.ts';
import { NO_HEALTH_CHECK } from '../services/health-check.ts';
import {
  type Field,
  inside,
  type Lens,
  lensesOf,
  readBoolean,
  readCount,
  readDuration,
  readText,
  readWord,
  unchangedByZero,
  valueField,
} from './field.ts';

const health = lensesOf<ContainerSpec>()('health');
const ofHealth = lensesOf<HealthCheck>();

function setting<Value>(lens: Lens<HealthCheck, Value>): Lens<ContainerSpec, Value> {
  return inside(health, lens, NO_HEALTH_CHECK);
}

const enabled: Field<ContainerSpec, boolean> = {
  read: readBoolean,
  set: (spec, isEnabled) => {
    if (!isEnabled) return health.put(spec, NO_HEALTH_CHECK);
    return health.get(spec)?.test[0] === 'NONE' ? health.put(spec, undefined) : spec;
  },
};

const command: Field<ContainerSpec, string> = {
  read: readText,
  set: (spec, text) => setting(ofHealth('test')).put(spec, text === '' ? ['NONE'] : ['CMD-SHELL', text]),
};

/** The check in the format of images: `['NONE']`, `['CMD', …]`, or `['CMD-SHELL', command]`. */
const test: Field<ContainerSpec, readonly string[]> = {
  read: (text) => ['CMD-SHELL', text],
  set: setting(ofHealth('test')).put,
};

/** The fields of a health check. Setting zero keeps the current value, except for `startPeriod`. */
export const healthFields = {
  /** False disables the image's check, true restores it. */
  enabled,
  /** A shell command; empty = no check. */
  command,
  test,
  interval: unchangedByZero(valueField(setting(ofHealth('intervalMs')), readDuration)),
  timeout: unchangedByZero(valueField(setting(ofHealth('timeoutMs')), readDuration)),
  retries: unchangedByZero(valueField(setting(ofHealth('retries')), readCount)),
  startPeriod: valueField(setting(ofHealth('startPeriodMs')), readDuration),
  startInterval: unchangedByZero(valueField(setting(ofHealth('startIntervalMs')), readDuration)),
  onUnhealthy: valueField(setting(ofHealth('onUnhealthy')), readWord(['restart', 'drop']), 'restart'),
};

/** Reports whether the specification sets no health check or disables it. The check of the image is not considered. */
export function lacksHealthCommand(spec: ContainerSpec): boolean {
  return (health.get(spec) ?? NO_HEALTH_CHECK).test[0] === 'NONE';
}
