import type { HealthCheck } from '../../../../lib/domain/container-spec.ts';
import type { TaskHealth } from '../../../../lib/domain/objects.ts';

export type HealthStatus = 'none' | 'starting' | 'healthy' | 'unhealthy';

export interface Health {
  readonly status: HealthStatus;
  readonly failingStreak: number;
  readonly startedAtMs: number;
  readonly nextProbeAtMs: number;
  /** The pause before the next quick check of a container that was never healthy. */
  readonly quickDelayMs: number;
  /** When a result last counted. At most one failure per interval counts, so quick checks do not use up `retries`. */
  readonly lastCountedAtMs: number;
  /** A value in [0, 1) that spreads checks over the interval. */
  readonly phase: number;
  readonly output: string;
}

export interface ProbeResult {
  readonly healthy: boolean;
  readonly output: string;
}

const FIRST_PROBE_DELAY_MS = 20;
const QUICK_DELAY_FACTOR = 2;

/** Reports whether the check runs a program. */
export function isProbing(check: HealthCheck | undefined): check is HealthCheck {
  return check !== undefined && check.test.length > 0 && check.test[0] !== 'NONE';
}

export function probeArgv(check: HealthCheck): readonly string[] {
  const [kind, ...rest] = check.test;
  if (kind === 'CMD-SHELL') return ['/bin/sh', '-c', rest.join(' ')];
  return kind === 'CMD' ? rest : check.test;
}

/** Returns a phase that is derived from an ID, stable across restarts and evenly distributed. */
export function phaseOf(id: string): number {
  let hash = 2_166_136_261;
  for (let index = 0; index < id.length; index++) hash = Math.imul(hash ^ id.charCodeAt(index), 16_777_619);
  // FNV-1a needs another round for the last characters to affect the high bits.
  hash = Math.imul(hash ^ (hash >>> 15), 0x2c1b_3c6d);
  return ((hash ^ (hash >>> 12)) >>> 0) / 2 ** 32;
}

export function taskHealthOf(health: Health | null): TaskHealth | undefined {
  if (health === null || health.status === 'none') return undefined;
  return health.status === 'healthy' && health.failingStreak > 0 ? 'failing' : health.status;
}

export function initialHealth(check: HealthCheck | undefined, nowMs: number, phase = 0): Health {
  return {
    status: isProbing(check) ? 'starting' : 'none',
    failingStreak: 0,
    startedAtMs: nowMs,
    nextProbeAtMs: nowMs + FIRST_PROBE_DELAY_MS,
    quickDelayMs: FIRST_PROBE_DELAY_MS,
    lastCountedAtMs: nowMs,
    phase,
    output: '',
  };
}

/** Returns the health of a container that an earlier agent found healthy. Its next check is within one interval. */
export function adoptedHealth(check: HealthCheck, nowMs: number, phase: number): Health {
  return {
    ...initialHealth(check, nowMs, phase),
    status: 'healthy',
    nextProbeAtMs: nowMs + Math.floor(check.intervalMs * phase),
  };
}

/**
 * Updates the health with a result. Until a container is healthy for the first time, checks are more frequent, with
 * pauses that double up to the interval (or the start interval within the start period), so that it gets traffic as
 * soon as possible. Only failures at least one interval apart count towards `retries`, and none within the start
 * period.
 */
export function afterProbe(health: Health, check: HealthCheck, probe: ProbeResult, nowMs: number): Health {
  if (probe.healthy) {
    // Shorten only the first pause, by the container's phase, so that containers started together spread their checks.
    const share = health.status === 'starting' ? 1 - health.phase / 2 : 1;
    return {
      ...health,
      status: 'healthy',
      failingStreak: 0,
      nextProbeAtMs: nowMs + Math.ceil(check.intervalMs * share),
      lastCountedAtMs: nowMs,
      output: '',
    };
  }
  const inStartPeriod = health.status === 'starting' && nowMs - health.startedAtMs < check.startPeriodMs;
  const counts =
    !inStartPeriod && (health.status !== 'starting' || nowMs - health.lastCountedAtMs >= check.intervalMs);
  const failingStreak = health.failingStreak + (counts ? 1 : 0);
  const longestMs =
    inStartPeriod && check.startIntervalMs > 0
      ? Math.min(check.startIntervalMs, check.intervalMs)
      : check.intervalMs;
  const quickDelayMs = Math.min(health.quickDelayMs * QUICK_DELAY_FACTOR, longestMs);
  return {
    ...health,
    status: failingStreak >= check.retries ? 'unhealthy' : health.status,
    failingStreak,
    quickDelayMs,
    nextProbeAtMs: nowMs + (health.status === 'starting' ? quickDelayMs : check.intervalMs),
    lastCountedAtMs: counts ? nowMs : health.lastCountedAtMs,
    output: probe.output.trim().split('\n').at(-1)?.slice(0, 200) ?? '',
  };
}
