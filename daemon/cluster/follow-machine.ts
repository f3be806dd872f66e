// The facts about its machine that a node polls for its description.

import { createListeners } from '../../lib/listeners.ts';
import type { Clock } from '../../lib/seams.ts';
import { runPeriodically } from '../../lib/time/timing.ts';
import { readHostRoutes } from '../../platform/host-facts/host-routes.ts';

/** How often the host's routes are read. Routes change rarely, and no operation waits for a change. */
const ROUTE_CHECK_PERIOD_MS = 60_000;

/** Polls the subnets that this node reaches without Skep. Resolves once they have been read for the first time. */
export async function followHostRoutes(clock: Clock) {
  const listeners = createListeners<[]>();
  let current = await readHostRoutes();
  const stop = runPeriodically(clock, ROUTE_CHECK_PERIOD_MS, async () => {
    const next = await readHostRoutes();
    if (next.join() === current.join()) return;
    current = next;
    listeners.call();
  });
  return { current: (): readonly string[] => current, onChange: listeners.add, close: stop };
}
