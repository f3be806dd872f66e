import type { SkepError } from '../../lib/errors.ts';
import type { Clock } from '../../lib/seams.ts';

/** Resolves as soon as `condition` is true; `watch` triggers each new check. Rejects with `error` on timeout. */
export function until(
  clock: Clock,
  timeoutMs: number,
  wait: {
    readonly condition: () => boolean;
    readonly watch: (check: () => void) => () => void;
    readonly error: () => SkepError;
  },
): Promise<void> {
  return new Promise((resolve, reject) => {
    if (wait.condition()) return resolve();
    const end = (): void => {
      cancel();
      unwatch();
    };
    const cancel = clock.schedule(timeoutMs, () => {
      end();
      reject(wait.error());
    });
    const unwatch = wait.watch(() => {
      if (!wait.condition()) return;
      end();
      resolve();
    });
  });
}
