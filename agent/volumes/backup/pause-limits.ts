// Ends pauses that cannot succeed. The storage of a backup may depend on the very containers that it pauses.

import { failedPrecondition, type SkepError } from '../../../lib/errors.ts';
import type { Clock } from '../../../lib/seams.ts';
import { MINUTE_MS } from '../../../lib/text/units.ts';
import type { CopyOrder } from '../../../proto/backup-messages.ts';

/** Most copies are under way by then, and need no second process of restic. */
const PROBE_AFTER_MS = 5_000;
const PROBE_TIMEOUT_MS = 10_000;
const MAX_SECOND_PAUSE_MS = 30 * MINUTE_MS;

type Order = Pick<CopyOrder, 'id' | 'volume'>;

interface PausedCopy {
  readonly order: Order;
  readonly repository: { exists(): Promise<boolean> };
  /** How long the storage took to answer before the pause. */
  readonly answerMs: number;
  readonly cancel: (reason: SkepError) => void;
}

function silentStorageError(volume: string): SkepError {
  return failedPrecondition(
    `the backup storage did not answer while the containers of volume ${volume} were paused; if it depends on them, use --live`,
  );
}

function tooLongError(): SkepError {
  return failedPrecondition(
    `its changes were not copied within a pause of ${MAX_SECOND_PAUSE_MS / MINUTE_MS} minutes`,
    { help: 'use a faster storage, --stop or --live' },
  );
}

export type PauseLimits = ReturnType<typeof createPauseLimits>;

export function createPauseLimits(clock: Clock) {
  /** By volume, until its next pause. */
  const failures = new Map<string, { readonly runId: string; readonly wasSilent: boolean }>();
  const failureOf = ({ id, volume }: Order) => {
    const failure = failures.get(volume);
    return failure?.runId === id ? failure : undefined;
  };
  return {
    /** Reports whether the storage fell silent during an earlier pause of this run. */
    hasSilencedStorage: (order: Order): boolean => failureOf(order)?.wasSilent === true,
    /** `work` runs during a pause, and calls `onAnswer` once it has reached the storage. */
    async watch<Result>(
      { order, repository, answerMs, cancel }: PausedCopy,
      work: (onAnswer: () => void) => Promise<Result>,
    ): Promise<Result> {
      let hasAnswered = false;
      let probe: Promise<void> | undefined;
      const onAnswer = (): void => {
        hasAnswered = true;
      };
      const timers = [
        clock.schedule(PROBE_AFTER_MS, () => {
          if (!hasAnswered) probe = repository.exists().then(onAnswer, () => undefined);
        }),
        clock.schedule(PROBE_AFTER_MS + PROBE_TIMEOUT_MS + 5 * answerMs, () => {
          if (!hasAnswered) cancel(silentStorageError(order.volume));
        }),
      ];
      if (failureOf(order)) timers.push(clock.schedule(MAX_SECOND_PAUSE_MS, () => cancel(tooLongError())));
      failures.delete(order.volume);
      try {
        return await work(onAnswer);
      } catch (thrown) {
        await probe;
        const wasSilent = probe !== undefined && !hasAnswered;
        failures.set(order.volume, { runId: order.id, wasSilent });
        throw wasSilent ? silentStorageError(order.volume) : thrown;
      } finally {
        for (const cancelTimer of timers) cancelTimer();
      }
    },
  };
}
