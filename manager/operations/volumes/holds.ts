import { SkepError, toCancellation } from '../../../lib/errors.ts';
import { until } from '../../../platform/until.ts';
import { commit } from '../../api/control-api.ts';
import {
  beginHold,
  endHolds,
  jobUsingVolume,
  requireRestartable,
  serviceUsingVolume,
} from '../../rules/volumes/volume-holds.ts';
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
  /** The node where the tasks start afterwards; absent = that of the volume. */
  readonly nodeId?: string;
  /** Called if the services keep running until this job has ended. */
  readonly onJob?: (name: string) => void;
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

/** Holds the volume once no job runs on it. The services continue until then, because a job may take long. */
async function takeHold({ store, clock }: RunnerOptions, stopping: Stopping): Promise<void> {
  const { volume, id, reason, signal } = stopping;
  const deadlineMs = clock.nowMs() + MAX_STOP_MS;
  for (;;) {
    const job = await commit(store, (view) => {
      const changes = beginHold(view, volume, id, reason, clock.nowMs());
      if (changes.length === 0) return { changes, result: undefined };
      requireRestartable(view, volume, stopping.nodeId ?? view.volumes.get(volume)?.nodeId ?? '');
      const running = jobUsingVolume(view, volume);
      return { changes: running === undefined ? changes : [], result: running };
    });
    if (job === undefined) return;
    stopping.onJob?.(job);
    const timeoutMs = Math.max(0, deadlineMs - clock.nowMs());
    const hasEnded = () => jobUsingVolume(store.view(), volume) === undefined;
    if (timeoutMs > 0 && (await until(clock, hasEnded, { watch: store.watch, timeoutMs, signal }))) continue;
    if (signal.aborted) throw toCancellation(signal);
    throw new SkepError(
      'DEADLINE_EXCEEDED',
      `job ${job} still uses volume ${volume} after ${MAX_STOP_MS / 60_000} minutes; no service was stopped`,
      { help: 'try again when the job has ended' },
    );
  }
}

/** Keeps services stopped during backups and restores, and ends the holds that nothing needs any more. */
export function startHolds(options: RunnerOptions): Holds {
  const { store, clock } = options;
  const needed = new Set<string>();
  const term = new AbortController();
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
    const limits = { timeoutMs: MAX_STOP_MS, signal: AbortSignal.any([signal, term.signal]) };
    await until(clock, () => user() === undefined, { watch: store.watch, ...limits });
    if (signal.aborted) {
      throw new SkepError('CANCELLED', `cancelled while the services of volume ${volume} were stopping`);
    }
    if (term.signal.aborted) {
      const problem = `the leader changed while the services of volume ${volume} were stopping`;
      throw new SkepError('UNAVAILABLE', problem, { help: 'the volume is unchanged; try again' });
    }
    if (user() === undefined) return;
    const problem = `service ${user()} did not stop within ${MAX_STOP_MS / 60_000} minutes`;
    throw new SkepError('DEADLINE_EXCEEDED', problem, { help: 'stop the service, then try again' });
  }

  return {
    async stopServices(stopping) {
      const { id } = stopping;
      needed.add(id);
      const release = async (): Promise<void> => {
        needed.delete(id);
        await store.update((view) => endHolds(view, (holdId) => holdId === id)).catch(runner.wake);
      };
      try {
        await takeHold(options, { ...stopping, signal: AbortSignal.any([stopping.signal, term.signal]) });
        await untilStopped(stopping);
        return release;
      } catch (thrown) {
        await release();
        throw thrown;
      }
    },
    close() {
      term.abort(new SkepError('UNAVAILABLE', 'the leader changed', { help: 'try again' }));
      runner.close();
    },
  };
}
