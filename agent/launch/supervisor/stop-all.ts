import type { Clock } from '../../../lib/seams.ts';
import { pause } from '../../../platform/system-clock.ts';
import type { Executor } from '../../containers/executor/executor.ts';
import { type ContainerStop, nextStopStep } from './core/stop-step.ts';

export interface StoppedContainer {
  readonly id: string;
  readonly signal: number;
  readonly graceMs: number | null;
  /** Resolves when the signal may be sent. */
  readonly drained: Promise<void>;
}

type StoppingExecutor = Pick<Executor, 'signal' | 'kill' | 'list'>;

const CHECK_PERIOD_MS = 100;
/** How long to wait for a killed container, so that a process that hangs in the kernel cannot block `stopAll`. */
const KILL_TIMEOUT_MS = 15_000;

async function isRunning(executor: StoppingExecutor, id: string): Promise<boolean> {
  return (await executor.list()).some((container) => container.id === id && container.exit === null);
}

async function stopContainer(
  executor: StoppingExecutor,
  clock: Clock,
  { id, signal, graceMs, drained }: StoppedContainer,
): Promise<void> {
  await drained;
  let stop: ContainerStop = { signal, graceMs, signalledAtMs: null, killedAtMs: null };
  let firstKillAtMs: number | null = null;
  while (await isRunning(executor, id)) {
    const nowMs = clock.nowMs();
    if (firstKillAtMs !== null && nowMs > firstKillAtMs + KILL_TIMEOUT_MS) return;
    const step = nextStopStep(stop, nowMs);
    // Ignore errors of signals, because the container may have just ended.
    if (step.kind === 'signal') {
      stop = { ...stop, signalledAtMs: nowMs };
      await executor.signal(id, step.signal).catch(() => undefined);
    } else if (step.kind === 'kill') {
      stop = { ...stop, killedAtMs: nowMs };
      firstKillAtMs ??= nowMs;
      await executor.kill(id).catch(() => undefined);
    } else {
      const waitMs = step.untilMs === null ? CHECK_PERIOD_MS : step.untilMs - nowMs;
      await pause(clock, Math.min(CHECK_PERIOD_MS, Math.max(1, waitMs)));
    }
  }
}

/** Stops containers concurrently: each gets its stop signal, its grace period, and then a kill. */
export async function stopAll(
  executor: StoppingExecutor,
  clock: Clock,
  containers: readonly StoppedContainer[],
): Promise<void> {
  await Promise.all(containers.map((container) => stopContainer(executor, clock, container)));
}
