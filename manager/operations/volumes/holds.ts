import { SkepError } from '../../../lib/errors.ts';
import { until } from '../../../platform/until.ts';
import { beginHold, endHolds, serviceUsingVolume } from '../../store/core/volume-holds.ts';
import type { StoreView } from '../../store/store.ts';
import { type RunnerOptions, startRunner } from '../runner.ts';

/** How long to wait for the services of a volume to stop before giving up. */
const MAX_STOP_MS = 10 * 60_000;
const RETRY_MS = 1_000;

/** A request to stop the services that use a volume temporarily. */
export interface Stopping {
  readonly volume: string;
  /** Identifies the hold. A backup uses the ID of its run, so that the hold outlasts a change of the leader. */
  readonly id: string;
  /** Why the tasks stop: `volume data is being restored`. */
  readonly reason: string;
  readonly signal: AbortSignal;
}

export interface Holds {
  /**
   * Resolves when the services of a volume have no tasks. They start again when the returned function is called, or
   * when this manager no longer leads.
   */
  stopServices(stopping: Stopping): Promise<() => Promise<void>>;
  close(): void;
}

/** Keeps services stopped during backups and restores, and ends the holds that nothing needs any more. */
export function startHolds(options: RunnerOptions): Holds {
  const { store, clock } = options;
  const needed = new Set<string>();
  const endStale = (view: StoreView) =>
    endHolds(view, (id) => !needed.has(id) && ![...view.backups.values()].some(({ run }) => run?.id === id));
  const runner = startRunner(options, {
    failure: 'Cannot restart the services of a volume; retrying.',
    kinds: ['volume', 'backup'],
    retryMs: RETRY_MS,
    pending: (view) =>
      endStale(view).length === 0
        ? []
        : [{ id: 'stale', fields: {}, run: async () => void (await store.update(endStale)) }],
  });

  async function untilStopped({ volume, signal }: Stopping): Promise<void> {
    const user = () => serviceUsingVolume(store.view(), volume);
    await until(clock, () => user() === undefined, { watch: store.watch, timeoutMs: MAX_STOP_MS, signal });
    if (signal.aborted) {
      throw new SkepError('CANCELLED', `cancelled while the services of volume ${volume} were stopping`);
    }
    if (user() === undefined) return;
    const problem = `service ${user()} did not stop within ${MAX_STOP_MS / 60_000} minutes`;
    throw new SkepError('DEADLINE_EXCEEDED', problem, { help: 'stop the service, then try again' });
  }

  return {
    async stopServices(stopping) {
      const { volume, id, reason } = stopping;
      needed.add(id);
      const release = async (): Promise<void> => {
        needed.delete(id);
        await store.update((view) => endHolds(view, (holdId) => holdId === id)).catch(runner.wake);
      };
      try {
        await store.update((view) => beginHold(view, volume, id, reason, clock.nowMs()));
        await untilStopped(stopping);
        return release;
      } catch (thrown) {
        await release();
        throw thrown;
      }
    },
    close: runner.close,
  };
}
