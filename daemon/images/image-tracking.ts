import { describeError } from '../../lib/errors.ts';
import type { Clock, Log } from '../../lib/seams.ts';
import { commit } from '../../manager/api/control-api.ts';
import { trackImageRule } from '../../manager/api/core/image-pinning.ts';
import { dueLookups, type TagLookup } from '../../manager/images/tracking.ts';
import type { Store } from '../../manager/store/store.ts';
import type { ImageResolver } from './registry-answers.ts';

/** How often the leader checks which tags need to be resolved again. */
const CHECK_PERIOD_MS = 15_000;
const MAX_CONCURRENT_LOOKUPS = 4;

export interface TrackingDependencies {
  readonly store: Store;
  readonly resolve: ImageResolver;
  readonly clock: Clock;
  readonly log: Log;
}

/**
 * Updates services with the image policy `track` when their tag points to a new image. Runs on the leader. Returns a
 * function that stops the tracking.
 */
export function startImageTracking(dependencies: TrackingDependencies): () => void {
  const { store, resolve, clock, log } = dependencies;
  const pending = new Set<string>();
  const stop = new AbortController();
  let cancel: () => void = () => undefined;

  async function lookUp({ reference, login, serviceIds }: TagLookup): Promise<void> {
    const answer = await resolve(reference, login, stop.signal);
    if (stop.signal.aborted) return;
    for (const serviceId of serviceIds) {
      const { isUpdated } = await commit(store, (view) =>
        trackImageRule(view, { nowMs: clock.nowMs() }, serviceId, answer),
      );
      if (isUpdated) log('info', 'A service follows its tag to another image.', { serviceId, reference });
    }
  }
  function check(): void {
    cancel = clock.schedule(CHECK_PERIOD_MS, check);
    for (const lookup of dueLookups(store.view(), clock.nowMs(), pending)) {
      if (pending.size >= MAX_CONCURRENT_LOOKUPS) return;
      pending.add(lookup.key);
      lookUp(lookup)
        .catch((thrown: unknown) => {
          const error = describeError(thrown);
          log('warn', 'Cannot store the digest that a registry returned for a tag.', { error });
        })
        .finally(() => pending.delete(lookup.key));
    }
  }
  cancel = clock.schedule(CHECK_PERIOD_MS, check);
  return () => {
    stop.abort();
    cancel();
  };
}
