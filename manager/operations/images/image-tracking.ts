import { commit } from '../../api/control-api.ts';
import { trackImageRule } from '../../api/core/image-pinning.ts';
import { dueLookups, type TagLookup } from '../../images/tracking.ts';
import { type RunnerOptions, startRunner } from '../runner.ts';
import type { ImageResolver } from './registry-answers.ts';

/** How often the leader checks which tags need to be resolved again. */
const CHECK_PERIOD_MS = 15_000;
const MAX_CONCURRENT_LOOKUPS = 4;

export interface TrackingDependencies extends RunnerOptions {
  readonly resolve: ImageResolver;
}

/**
 * Updates services with the image policy `track` when their tag points to a new image. Runs on the leader. Returns a
 * function that stops the tracking.
 */
export function startImageTracking(dependencies: TrackingDependencies): () => void {
  return startRunner(dependencies, {
    failure: 'Cannot store the digest that a registry returned for a tag.',
    kinds: [],
    periodMs: CHECK_PERIOD_MS,
    limit: MAX_CONCURRENT_LOOKUPS,
    retryMs: CHECK_PERIOD_MS,
    pending: (view, nowMs) =>
      dueLookups(view, nowMs).map((lookup) => ({
        id: lookup.key,
        fields: { reference: lookup.reference },
        run: (signal) => lookUp(dependencies, lookup, signal),
      })),
  }).close;
}

async function lookUp(
  { store, resolve, clock, log }: TrackingDependencies,
  { reference, login, serviceIds }: TagLookup,
  signal: AbortSignal,
): Promise<void> {
  const answer = await resolve(reference, login, signal);
  if (signal.aborted) return;
  for (const serviceId of serviceIds) {
    const { isUpdated } = await commit(store, (view) =>
      trackImageRule(view, { nowMs: clock.nowMs() }, serviceId, answer),
    );
    if (isUpdated) log('info', 'A service follows its tag to another image.', { serviceId, reference });
  }
}
