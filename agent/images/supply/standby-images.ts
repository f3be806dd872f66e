import { describeError } from '../../../lib/errors.ts';
import type { Clock, Log } from '../../../lib/seams.ts';
import type { StandbyImage } from '../../../proto/messages.ts';
import type { ImageSupply } from './image-supply.ts';

/** An image that did not come, or that a prune has removed, is fetched again after this time. */
const CHECK_PERIOD_MS = 30_000;

/** Returns a function that fetches the images of tasks that this node may have to take over. Call it regularly. */
export function createStandbyImages(
  supply: ImageSupply,
  { clock, log }: { readonly clock: Clock; readonly log: Log },
) {
  const fetches = new Map<string, { readonly abort: AbortController; dueAtMs: number }>();
  return (images: readonly StandbyImage[]): void => {
    const wanted = new Map(images.map((one) => [one.imageId ?? one.image, one]));
    for (const [key, { abort, dueAtMs }] of fetches) {
      if (wanted.has(key) && clock.nowMs() < dueAtMs) continue;
      abort.abort();
      fetches.delete(key);
    }
    for (const [key, { image: reference, imageId }] of wanted) {
      if (fetches.has(key)) continue;
      const fetch = { abort: new AbortController(), dueAtMs: Number.POSITIVE_INFINITY };
      fetches.set(key, fetch);
      const request = { reference, policy: 'pinned', taskId: '', ...(imageId && { imageId }) } as const;
      void supply
        .obtain(request, { onProgress: () => undefined, signal: fetch.abort.signal })
        .catch((thrown: unknown) =>
          log('debug', 'Cannot fetch an image in advance.', { reference, error: describeError(thrown) }),
        )
        .finally(() => {
          fetch.dueAtMs = clock.nowMs() + CHECK_PERIOD_MS;
        });
    }
  };
}
