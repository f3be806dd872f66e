import { describeError } from '../../../lib/errors.ts';
import type { Clock, Log } from '../../../lib/seams.ts';
import { createDelayedRun } from '../../../lib/time/timing.ts';
import { commit } from '../../api/control-api.ts';
import { decideRotation } from '../../ca/core/root-rotation.ts';
import type { Store } from '../../store/store.ts';

/** During a root rotation, store changes within this time trigger a single check. */
const COALESCE_MS = 100;
/** How often a rotation is checked without a store change: to retry errors, and to notice expired node certificates. */
const CHECK_EVERY_MS = 30_000;

interface RotationLoopDependencies {
  readonly store: Store;
  readonly newJoinToken: (rootCertificatePem: string) => string;
  readonly clock: Clock;
  readonly log: Log;
}

/** Runs the steps of a root certificate rotation on the leader. Does nothing while no rotation is in progress. */
export function startRotationLoop({ store, newJoinToken, clock, log }: RotationLoopDependencies): () => void {
  const isRotating = () => store.view().cluster?.rootRotation !== undefined;
  let isDue = false;
  const next = createDelayedRun(clock, check);

  async function check(): Promise<void> {
    isDue = false;
    if (!isRotating()) return;
    try {
      const hasChanged = await commit(store, (view) => {
        const changes = decideRotation(view, clock.nowMs(), newJoinToken);
        return { changes, result: changes.length > 0 };
      });
      if (hasChanged && isRotating()) log('info', 'The new root now signs certificates.');
      else if (hasChanged) log('info', 'Completed the rotation of the cluster root.');
    } catch (thrown) {
      log('warn', 'A step of the root rotation failed; retrying.', {
        error: describeError(thrown),
      });
    }
    if (!isDue) next.in(CHECK_EVERY_MS);
  }

  const unwatch = store.watch(() => {
    if (isDue || !isRotating()) return;
    isDue = true;
    next.in(COALESCE_MS);
  });
  next.in(0);
  return () => {
    unwatch();
    next.close();
  };
}
