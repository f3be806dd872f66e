import { describeError } from '../../../lib/errors.ts';
import type { Clock, Log } from '../../../lib/seams.ts';
import { runPeriodically } from '../../../lib/time/timing.ts';
import type { StandbyImage } from '../../../proto/messages.ts';
import type { BrokerSession } from '../transfer/image-broker-link.ts';
import type { ImageSupply } from './image-supply.ts';

const ASK_PERIOD_MS = 10_000;
/** An image that did not come, or that a user has removed, is fetched again after this time. */
const CHECK_PERIOD_MS = 30_000;

/** The images that this node keeps for the loss of another one. Without a leader, its last answer holds. */
export interface StandbyImages {
  /** Follows the leader of a session, until the returned function is called. */
  open(session: BrokerSession): () => void;
  has(imageId: string): boolean;
  /** Reports whether a service runs an image that a user has given this name. True until a leader has answered. */
  mayBeDeployed(name: string): boolean;
  close(): void;
}

interface Fetch {
  readonly abort: AbortController;
  dueAtMs: number;
  /** Undefined until an image from a registry has arrived. */
  imageId: string | undefined;
}

export function createStandbyImages(
  supply: Pick<ImageSupply, 'obtain'>,
  { clock, log }: { readonly clock: Clock; readonly log: Log },
): StandbyImages {
  const fetches = new Map<string, Fetch>();
  let names: readonly string[] | undefined;

  async function obtain({ image: reference, imageId }: StandbyImage, fetch: Fetch): Promise<void> {
    fetch.dueAtMs = Number.POSITIVE_INFINITY;
    const request = { reference, policy: 'pinned', taskId: '', ...(imageId && { imageId }) } as const;
    try {
      const { image } = await supply.obtain(request, {
        onProgress: () => undefined,
        signal: fetch.abort.signal,
      });
      fetch.imageId = image.id;
    } catch (thrown) {
      log('debug', 'Cannot fetch an image in advance.', { reference, error: describeError(thrown) });
    }
    fetch.dueAtMs = clock.nowMs() + CHECK_PERIOD_MS;
  }

  function keep(images: readonly StandbyImage[]): void {
    const wanted = new Map(images.map((one) => [one.imageId ?? one.image, one]));
    for (const [key, { abort }] of fetches) {
      if (wanted.has(key)) continue;
      abort.abort();
      fetches.delete(key);
    }
    for (const [key, image] of wanted) {
      const fetch = fetches.get(key) ?? { abort: new AbortController(), dueAtMs: 0, imageId: image.imageId };
      fetches.set(key, fetch);
      if (clock.nowMs() >= fetch.dueAtMs) void obtain(image, fetch);
    }
  }

  return {
    open({ calls, sessionId }) {
      let isOpen = true;
      const ask = async (): Promise<void> => {
        try {
          const { images, deployedNames = [] } = await calls.listStandbyImages({ sessionId });
          if (!isOpen) return;
          names = deployedNames;
          keep(images);
        } catch (thrown) {
          log('debug', 'Cannot ask which images to keep.', { error: describeError(thrown) });
        }
      };
      void ask();
      const stop = runPeriodically(clock, ASK_PERIOD_MS, ask);
      return () => {
        isOpen = false;
        stop();
      };
    },
    has: (id) => [...fetches.values()].some(({ imageId }) => imageId === id),
    mayBeDeployed: (name) => names?.includes(name) ?? true,
    close: () => keep([]),
  };
}
