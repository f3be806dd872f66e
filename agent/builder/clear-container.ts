import { SkepError } from '../../lib/errors.ts';
import type { Clock } from '../../lib/seams.ts';
import type { ContainerState, Executor } from '../containers/executor/executor.ts';

/** How long to wait for a killed container to exit; long enough for a machine under load. */
const EXIT_TIMEOUT_MS = 30_000;

/** Kills a container if it is running, and removes it. Throws DEADLINE_EXCEEDED when it does not end. */
export async function clearContainer(executor: Executor, clock: Clock, id: string): Promise<void> {
  let wake: () => void = () => undefined;
  const ended = new Promise<void>((resolve) => {
    wake = resolve;
  });
  const hasEnded = (state: ContainerState): boolean => state.id === id && state.exit !== null;
  const unsubscribe = executor.onExit((state) => {
    if (hasEnded(state)) wake();
  });
  let timedOut = false;
  const cancel = clock.schedule(EXIT_TIMEOUT_MS, () => {
    timedOut = true;
    wake();
  });
  try {
    await executor.kill(id).catch(() => undefined);
    const state = (await executor.list()).find((container) => container.id === id);
    if (state !== undefined && !hasEnded(state)) await ended;
    if (timedOut) {
      throw new SkepError(
        'DEADLINE_EXCEEDED',
        `the build container ${id} was killed, but did not end within ${EXIT_TIMEOUT_MS / 1_000} seconds`,
      );
    }
    await executor.remove(id);
  } finally {
    unsubscribe();
    cancel();
  }
}
