import { constants } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { folderBytes } from '../../agent/handlers/holdings-handlers.ts';
import { diskSpaceOf } from '../../agent/images/store/upkeep.ts';
import type { VolumeStore } from '../../agent/volumes/volume-store.ts';
import { DISK_FAULT_TEXTS, fullDiskAfter } from '../../lib/cluster/nodes.ts';
import type { DiskFault, FullDisk, LargestVolume } from '../../lib/domain/objects.ts';
import { systemCodeOf } from '../../lib/errors.ts';
import { createListeners } from '../../lib/listeners.ts';
import type { Clock, Log } from '../../lib/seams.ts';
import { runPeriodically } from '../../lib/time/timing.ts';
import { LOCAL_DRIVER } from '../../lib/validation/volume-driver.ts';
import { isDiskFull, isOutOfSpace } from '../../platform/disk-reserve.ts';

const USE_PERIOD_MS = 10_000;
const MEASURE_TIMEOUT_MS = 60_000;
const PROBE_PERIOD_MS = 3_000;
/** The wait for a probe is counted in steps, so the time of a paused process does not count. */
const STEP_MS = 1_000;
const HANGING_STEPS = 20;
/** Overwriting a block needs no free space. */
const OVERWRITE = constants.O_WRONLY | constants.O_CREAT | constants.O_DSYNC;

/** Volumes with a driver or a device lie on other disks. */
async function findLargest(volumes: VolumeStore, clock: Clock): Promise<LargestVolume | undefined> {
  const deadlineMs = clock.nowMs() + MEASURE_TIMEOUT_MS;
  let largest: LargestVolume | undefined;
  for (const { name, driver = LOCAL_DRIVER, options, mountpoint } of volumes.list()) {
    if (driver !== LOCAL_DRIVER || options?.device !== undefined) continue;
    const usedBytes = await folderBytes([mountpoint], Math.max(1, deadlineMs - clock.nowMs()));
    if (usedBytes === undefined) return undefined;
    if (usedBytes > (largest?.usedBytes ?? 0)) largest = { name, usedBytes };
  }
  return largest;
}

/** Follows how full the file system of a folder is. If it cannot be read, the last result stays. */
async function followFullDisk(folder: string, volumes: VolumeStore, clock: Clock) {
  const listeners = createListeners<[]>();
  let current: FullDisk | undefined;
  async function addLargest(level: FullDisk): Promise<void> {
    const largestVolume = await findLargest(volumes, clock).catch(() => undefined);
    if (largestVolume === undefined || current !== level) return;
    current = { ...level, largestVolume };
    listeners.call();
  }
  async function check(): Promise<void> {
    const space = await diskSpaceOf(folder).catch(() => undefined);
    if (space === undefined || space.totalBytes === 0) return;
    const next = fullDiskAfter(current, 100 * (1 - space.freeBytes / space.totalBytes), clock.nowMs());
    if (next === current) return;
    current = next;
    listeners.call();
    if (next !== undefined) void addLargest(next);
  }
  await check();
  const close = runPeriodically(clock, USE_PERIOD_MS, check);
  return { current: () => current, check, onChange: listeners.add, close };
}

export async function probeDisk(dataRoot: string): Promise<DiskFault['kind'] | undefined> {
  try {
    await writeFile(join(dataRoot, 'probe'), '\n', { flag: OVERWRITE, mode: 0o600 });
    return (await isDiskFull(dataRoot)) ? 'full' : undefined;
  } catch (thrown) {
    if (isOutOfSpace(thrown)) return 'full';
    return systemCodeOf(thrown) === 'EROFS' ? 'read-only' : 'failing';
  }
}

interface ProbeOptions {
  readonly onSlowDisk: () => void;
  readonly clock: Clock;
  readonly log: Log;
}

/** Follows whether the data root can be written. One probe runs at a time, so a disk that hangs keeps one thread. */
function followDiskFault(dataRoot: string, { onSlowDisk, clock, log }: ProbeOptions) {
  const listeners = createListeners<[]>();
  let current: DiskFault | undefined;
  let stopCounting = (): void => undefined;
  function note(kind: DiskFault['kind'] | undefined): void {
    if (kind === current?.kind) return;
    current = kind && { kind, sinceMs: clock.nowMs() };
    if (kind === undefined) log('info', 'The disk of the data root works again.');
    else log('error', `The disk of the data root ${DISK_FAULT_TEXTS[kind]}.`, { dataRoot });
    listeners.call();
  }
  const stopProbing = runPeriodically(clock, PROBE_PERIOD_MS, async () => {
    let steps = 0;
    stopCounting = runPeriodically(clock, STEP_MS, async () => {
      if (++steps === 1) onSlowDisk();
      if (steps === HANGING_STEPS) note('hanging');
    });
    note(await probeDisk(dataRoot));
    stopCounting();
  });
  return {
    current: () => current,
    onChange: listeners.add,
    close(): void {
      stopProbing();
      stopCounting();
    },
  };
}

export async function followDisk(dataRoot: string, volumes: VolumeStore, options: ProbeOptions) {
  const listeners = createListeners<[]>();
  const use = await followFullDisk(dataRoot, volumes, options.clock);
  const fault = followDiskFault(dataRoot, options);
  for (const { onChange } of [use, fault]) onChange(listeners.call);
  // The message about a full disk should already name the largest volume.
  fault.onChange(() => void use.check());
  return {
    current: () => ({ fullDisk: use.current(), diskFault: fault.current() }),
    onChange: listeners.add,
    close(): void {
      use.close();
      fault.close();
    },
  };
}
