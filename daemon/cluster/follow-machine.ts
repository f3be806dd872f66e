// The facts about its machine that a node polls for its description.

import { diskSpaceOf } from '../../agent/images/store/upkeep.ts';
import { fullDiskAfter } from '../../lib/cluster/nodes.ts';
import type { FullDisk } from '../../lib/domain/objects.ts';
import { createListeners } from '../../lib/listeners.ts';
import type { Clock } from '../../lib/seams.ts';
import { runPeriodically } from '../../lib/time/timing.ts';
import { readHostRoutes } from '../../platform/host-facts/host-routes.ts';

const DISK_CHECK_PERIOD_MS = 10_000;

/** Follows how full the file system of a folder is. If it cannot be read, the last result stays. */
export async function followFullDisk(folder: string, clock: Clock) {
  const listeners = createListeners<[]>();
  let current: FullDisk | undefined;
  async function check(): Promise<void> {
    const space = await diskSpaceOf(folder).catch(() => undefined);
    if (space === undefined || space.totalBytes === 0) return;
    const next = fullDiskAfter(current, 100 * (1 - space.freeBytes / space.totalBytes), clock.nowMs());
    if (next === current) return;
    current = next;
    listeners.call();
  }
  await check();
  return {
    current: () => current,
    onChange: listeners.add,
    close: runPeriodically(clock, DISK_CHECK_PERIOD_MS, check),
  };
}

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
