import type { Backup, BackupResult, Change } from '../../lib/domain/objects.ts';
import { nextTimeMs, scheduleOfBackup } from '../../lib/schedules/cron.ts';
import { MINUTE_MS } from '../../lib/text/units.ts';
import { whyLost } from '../store/core/volume-places.ts';
import type { Decide, StoreView } from '../store/store.ts';
import { createPass, put, toDecision, wakeAt } from './pass.ts';

/**
 * Begins the backups that are due. A run is stored before it starts, together with the next time, so that a new leader
 * continues it and never repeats or forgets one. If several runs became due while there was no leader, only one is
 * started.
 */
export const decideBackups: Decide = (view, { nowMs, newId }) => {
  const pass = createPass();
  for (const backup of view.backups.values()) {
    const { nextAtMs, run, spec } = backup;
    if (nextAtMs === undefined || run !== undefined) continue;
    if (nowMs < nextAtMs) {
      const planned = withCorrectedTime(backup, nextAtMs, nowMs);
      if (planned !== backup) put(pass, planned);
      wakeAt(pass, planned.nextAtMs ?? nextAtMs);
    } else if (!isResting(view, spec.volume)) {
      put(pass, { ...withNextTime(backup, nowMs), run: { id: newId(), startedAtMs: nowMs } });
    }
  }
  return toDecision(pass);
};

/** Backups and their clean-up wait while a volume is lost, moves to another node, or is held for another copy. */
function isResting(view: StoreView, name: string): boolean {
  const volume = view.volumes.get(name);
  if (volume === undefined) return false;
  return volume.move !== undefined || volume.hold !== undefined || whyLost(view, volume) !== undefined;
}

function withNextTime({ nextAtMs: _, ...backup }: Backup, nowMs: number): Backup {
  const schedule = scheduleOfBackup(backup.spec);
  const nextAtMs = schedule === undefined ? undefined : nextTimeMs(schedule, nowMs);
  return nextAtMs === undefined ? backup : { ...backup, nextAtMs };
}

/** Plans again if the clock was set back. The margin keeps a new leader whose clock is behind from repeating a run. */
function withCorrectedTime(backup: Backup, storedMs: number, nowMs: number): Backup {
  const { nextAtMs = storedMs } = withNextTime(backup, nowMs + MINUTE_MS);
  return nextAtMs < storedMs ? withNextTime(backup, nowMs) : backup;
}

export function endBackupRun(
  { backups }: Pick<StoreView, 'backups'>,
  runId: string,
  result: BackupResult,
): readonly Change[] {
  return [...backups.values()]
    .filter(({ run }) => run?.id === runId)
    .map(({ run: _, lastGood: before, last, ...backup }) => {
      const good = last !== undefined && last.problem === undefined ? last : before;
      // If this run failed, keep the last successful result as `lastGood`.
      const lastGood = result.problem === undefined || good === undefined ? {} : { lastGood: good };
      const failsAgain = result.problem !== undefined && last?.problem !== undefined;
      const since = failsAgain ? { failingSinceMs: last.failingSinceMs ?? last.endedAtMs } : {};
      return { kind: 'put', object: { ...backup, last: { ...result, ...since }, ...lastGood } };
    });
}
