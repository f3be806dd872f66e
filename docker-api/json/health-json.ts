import type { HealthCheck } from '../../lib/domain/container-spec.ts';
import { nanoseconds, type WholeNumber } from './json-text.ts';

export function healthJson(health: HealthCheck, duration: (ms: number) => WholeNumber = nanoseconds) {
  return {
    Test: health.test,
    Interval: duration(health.intervalMs),
    Timeout: duration(health.timeoutMs),
    StartPeriod: duration(health.startPeriodMs),
    StartInterval: duration(health.startIntervalMs),
    Retries: health.retries,
  };
}
