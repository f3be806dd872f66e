// A node's part in copies that show one moment. It never relies on the leader to end a pause.

import { type MomentStep, STEP_TIMEOUTS_MS } from '../../../lib/backups/moment-limits.ts';
import { SkepError, toCancellation } from '../../../lib/errors.ts';
import type { Clock } from '../../../lib/seams.ts';
import { MINUTE_MS } from '../../../lib/text/units.ts';
import { createSlots } from '../../../platform/slots.ts';
import { pause } from '../../../platform/system-clock.ts';
import type { CopyStep, NodeProgress } from '../../../proto/backup-messages.ts';
import type { VolumeUsers } from './volume-users.ts';

/** Each one is a process of restic. */
const MAX_COPIES_AT_ONCE = 3;
const MAX_PAUSE_MS = 5 * MINUTE_MS;
const SHORT_PASS_MS = MINUTE_MS;
const MAX_LIVE_PASSES = 5;

/** Each pass copies what has changed during the one before, so that less is left for the pause. */
export async function repeatWhileShrinking(clock: Clock, pass: () => Promise<unknown>): Promise<void> {
  let previousMs = Number.POSITIVE_INFINITY;
  for (let count = 0; count < MAX_LIVE_PASSES; count++) {
    const startMs = clock.nowMs();
    await pass();
    const tookMs = clock.nowMs() - startMs;
    if (tookMs < SHORT_PASS_MS || tookMs > 0.75 * previousMs) return;
    previousMs = tookMs;
  }
}

function tooLongError(): SkepError {
  return new SkepError(
    'FAILED_PRECONDITION',
    `its changes were not copied within a pause of ${MAX_PAUSE_MS / MINUTE_MS} minutes`,
    {
      help: 'use a faster storage, or --stop, which takes one replica at a time',
    },
  );
}

interface MomentCopy extends Omit<CopyStep, 'step'> {
  readonly signal: AbortSignal;
  readonly cancel: (reason: SkepError) => void;
  readonly reportProgress: (progress: Pick<NodeProgress, 'awaitedStep'>) => void;
}

export type Moments = ReturnType<typeof createMoments>;

export function createMoments(users: Pick<VolumeUsers, 'whilePaused'>, clock: Clock) {
  const waiting = new Map<string, AbortController>();
  const slots = createSlots(MAX_COPIES_AT_ONCE);
  const keyOf = ({ momentId, volume, step }: CopyStep) => `${momentId} ${volume} ${step}`;

  async function untilAllowed(copy: MomentCopy, step: MomentStep): Promise<void> {
    const key = keyOf({ ...copy, step });
    const allowed = new AbortController();
    waiting.set(key, allowed);
    copy.reportProgress({ awaitedStep: step });
    await pause(clock, 2 * STEP_TIMEOUTS_MS[step], AbortSignal.any([copy.signal, allowed.signal]));
    waiting.delete(key);
    if (copy.signal.aborted) throw toCancellation(copy.signal);
    if (!allowed.signal.aborted)
      throw new SkepError('UNAVAILABLE', `the leader did not say in time when to ${step} the containers`);
  }

  return {
    allow: (step: CopyStep): void => waiting.get(keyOf(step))?.abort(),
    /** Only succeeds if the containers were still paused when the leader knew that all others are. */
    async whilePaused<Result>(copy: MomentCopy, work: () => Promise<Result>): Promise<Result> {
      await untilAllowed(copy, 'pause');
      return users.whilePaused(copy.volume, async () => {
        // The copy has to end before the containers resume, or it could store files that they are changing.
        const cancelLimit = clock.schedule(MAX_PAUSE_MS, () => copy.cancel(tooLongError()));
        const allowed = untilAllowed(copy, 'resume');
        const working = slots.run(work);
        await Promise.allSettled([allowed, working]);
        cancelLimit();
        if (copy.signal.aborted) throw toCancellation(copy.signal);
        await allowed;
        return working;
      });
    },
  };
}
