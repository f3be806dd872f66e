import {
  DEFAULT_HEALTH_INTERVAL_MS,
  DEFAULT_HEALTH_RETRIES,
  DEFAULT_HEALTH_START_INTERVAL_MS,
  DEFAULT_HEALTH_TIMEOUT_MS,
} from '../defaults.ts';
import type { HealthCheck } from '../domain/container-spec.ts';

export const NO_HEALTH_CHECK: HealthCheck = {
  test: ['NONE'],
  intervalMs: DEFAULT_HEALTH_INTERVAL_MS,
  timeoutMs: DEFAULT_HEALTH_TIMEOUT_MS,
  retries: DEFAULT_HEALTH_RETRIES,
  startPeriodMs: 0,
  startIntervalMs: DEFAULT_HEALTH_START_INTERVAL_MS,
};

export function completeHealth(health: HealthCheck): HealthCheck {
  return {
    ...health,
    intervalMs: health.intervalMs || DEFAULT_HEALTH_INTERVAL_MS,
    timeoutMs: health.timeoutMs || DEFAULT_HEALTH_TIMEOUT_MS,
    retries: health.retries || DEFAULT_HEALTH_RETRIES,
    startIntervalMs: health.startIntervalMs || DEFAULT_HEALTH_START_INTERVAL_MS,
  };
}
