import type { HealthCheck } from '../../../lib/domain/container-spec.ts';
import { describeError } from '../../../lib/errors.ts';
import type { Clock } from '../../../lib/seams.ts';
import { createSlots } from '../../../platform/slots.ts';
import type { ContainerState, Executor, ProcessSettings } from '../../containers/executor/executor.ts';
import {
  adoptedHealth,
  afterProbe,
  type Health,
  initialHealth,
  isProbing,
  phaseOf,
  probeArgv,
  taskHealthOf,
} from './core/health.ts';

export interface ProbedRecord {
  readonly container: ContainerState | undefined;
  health: Health | null;
  /** The last results of the health check, oldest first. */
  healthLog: readonly HealthProbe[];
  cancelProbe: () => void;
  /** A paused container is not checked. */
  readonly isPaused?: boolean;
}

export interface HealthProbe {
  readonly startedAtMs: number;
  readonly endedAtMs: number;
  /** -1 after a timeout, or when the check could not run. */
  readonly exitCode: number;
  readonly output: string;
}

export interface HealthPump<Probed extends ProbedRecord> {
  /** Starts checking a container. `alreadyHealthy` means that it was RUNNING before this agent started. */
  watch(record: Probed, check: HealthCheck | undefined, alreadyHealthy: boolean): void;
}

export interface HealthPumpOptions<Probed extends ProbedRecord> {
  readonly executor: Pick<Executor, 'exec' | 'list'>;
  readonly clock: Clock;
  readonly probeSettingsOf: (record: Probed) => ProcessSettings;
  /** Reports whether the container waits for a replicated volume, which a restart would not end. Absent = never. */
  readonly hasFrozenVolume?: ((containerId: string) => Promise<boolean>) | undefined;
  readonly changed: (record: Probed) => void;
}

/** The number of results in `inspect`, as in Docker. */
const HEALTH_LOG_LENGTH = 5;

/** Maximum number of concurrent checks; others wait. The keeper runs at most 512 programs inside containers. */
export const MAX_PROBES = 128;

async function runProbe(
  { executor, clock }: Pick<HealthPumpOptions<never>, 'executor' | 'clock'>,
  id: string,
  check: HealthCheck,
  settings: ProcessSettings,
): Promise<HealthProbe> {
  const startedAtMs = clock.nowMs();
  const result = await executor.exec(id, probeArgv(check), { ...settings, timeoutMs: check.timeoutMs }).then(
    ({ exitCode, timedOut, output }) =>
      timedOut
        ? { exitCode: -1, output: `health check exceeded its timeout of ${check.timeoutMs} ms` }
        : { exitCode, output },
    (thrown: unknown) => ({ exitCode: -1, output: describeError(thrown) }),
  );
  return { ...result, startedAtMs, endedAtMs: clock.nowMs() };
}

/** Runs health checks through the keeper, and applies the pure rules to the results. */
export function createHealthPump<Probed extends ProbedRecord>(
  options: HealthPumpOptions<Probed>,
): HealthPump<Probed> {
  const { clock, probeSettingsOf, changed } = options;
  // No limit for waiting checks, because each container has at most one.
  const slots = createSlots(MAX_PROBES, Number.POSITIVE_INFINITY);

  function schedule(record: Probed, check: HealthCheck): void {
    if (record.health === null) return;
    const delayMs = Math.max(0, record.health.nextProbeAtMs - clock.nowMs());
    let isCancelled = false;
    const probeUnlessCancelled = async () => {
      if (!isCancelled) await probe(record, check);
    };
    const cancelTimer = clock.schedule(delayMs, () => void slots.run(probeUnlessCancelled));
    record.cancelProbe = () => {
      isCancelled = true;
      cancelTimer();
    };
  }

  async function isPausedNow(id: string): Promise<boolean> {
    if (await options.hasFrozenVolume?.(id)) return true;
    const containers = await options.executor.list().catch(() => []);
    return containers.some((container) => container.id === id && container.paused === true);
  }

  function postpone(record: Probed, check: HealthCheck, health: Health): void {
    record.health = { ...health, nextProbeAtMs: clock.nowMs() + check.intervalMs };
    schedule(record, check);
  }

  async function probe(record: Probed, check: HealthCheck): Promise<void> {
    const { container, health } = record;
    if (health === null || container === undefined || container.exit !== null) return;
    if (record.isPaused === true) return postpone(record, check, health);
    const result = await runProbe(options, container.id, check, probeSettingsOf(record));
    // A check fails in a paused container, and `record.isPaused` may be unset or outdated.
    const isPaused = result.exitCode !== 0 && (await isPausedNow(container.id));
    const before = record.health;
    // The container may have restarted in the meantime.
    if (before === null || record.container?.exit !== null || record.container.pid !== container.pid) return;
    if (isPaused) return postpone(record, check, before);
    record.healthLog = [...record.healthLog, result].slice(-HEALTH_LOG_LENGTH);
    const { exitCode, output } = result;
    record.health = afterProbe(before, check, { healthy: exitCode === 0, output }, clock.nowMs());
    schedule(record, check);
    if (taskHealthOf(record.health) !== taskHealthOf(before)) changed(record);
  }

  return {
    watch(record, check, alreadyHealthy) {
      record.cancelProbe();
      record.healthLog = [];
      const phase = phaseOf(record.container?.id ?? '');
      const isAdopted = alreadyHealthy && isProbing(check);
      record.health = isAdopted
        ? adoptedHealth(check, clock.nowMs(), phase)
        : initialHealth(check, clock.nowMs(), phase);
      if (isProbing(check)) schedule(record, check);
    },
  };
}
