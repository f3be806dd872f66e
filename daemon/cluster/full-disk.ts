import { diskSpaceOf } from '../../agent/images/store/upkeep.ts';
import { fullDiskAfter } from '../../lib/cluster/nodes.ts';
import type { FullDisk } from '../../lib/domain/objects.ts';
import { createListeners } from '../../lib/listeners.ts';
import type { Clock } from '../../lib/seams.ts';
import { runPeriodically } from '../../lib/time/timing.ts';

const CHECK_PERIOD_MS = 10_000;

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
    close: runPeriodically(clock, CHECK_PERIOD_MS, check),
  };
}
