import assert from 'node:assert/strict';
import { STATE_PATH } from '../../../lib/backups/snapshots.ts';
import { inVirtualTime, type SimulationReport } from '../cluster/cluster.ts';
import type { SavedRows, VolumeWorld } from '../cluster/world.ts';
import { contentsOf, findSnapshot } from '../features/recovery/backup-oracle.ts';
import { createCounts } from '../features/recovery/counts.ts';
import { readWanted, runNewSwarm } from '../features/recovery/new-swarm.ts';
import { runOldSwarm } from '../features/recovery/recovery.ts';
import { createVolumeWorld, type VolumeScenario } from '../volumes/simulate-volumes.ts';

const DEFAULT_MINUTES = 1;
/** Gives the new swarm other random numbers than any old one. */
const NEW_SEED_OFFSET = 2 ** 30;
const OLDER_BACKUP_RATE = 0.5;

/** The clock of each swarm starts at the same time, so the snapshots of the old one move into the past. */
function storageLeftBy({ repositories, schedule }: VolumeWorld): Map<string, SavedRows[]> {
  const moved = (one: SavedRows) => ({ ...one, createdAtMs: one.createdAtMs - Math.ceil(schedule.nowMs()) });
  return new Map([...repositories].map(([name, snapshots]) => [name, snapshots.map(moved)]));
}

/** Simulates a swarm that is backed up and lost, and a second one that restores it. Throws a SimulationFailure. */
export async function simulateRecovery(options: VolumeScenario): Promise<SimulationReport> {
  const { seed, minutes = DEFAULT_MINUTES } = options;
  const counts = createCounts();
  const old = createVolumeWorld(options);
  const remains = await inVirtualTime(old, seed, () => runOldSwarm(old, counts, minutes));

  const next = createVolumeWorld({ ...options, seed: seed + NEW_SEED_OFFSET }, storageLeftBy(old));
  next.lastRow = old.lastRow;
  const { chance } = next.inputs;
  const complete = (next.repositories.get(STATE_PATH) ?? []).filter(
    (one) => contentsOf(one).missing.length === 0,
  );
  const [newest] = complete.sort((left, right) => right.createdAtMs - left.createdAtMs);
  const reference = chance.happens(OLDER_BACKUP_RATE) ? chance.pick(remains.goodIds) : '';
  const backup = (reference === '' ? newest : findSnapshot(next, STATE_PATH, reference)) ?? assert.fail();
  if (backup !== newest) counts['restores of an older backup']++;
  const wanted = await readWanted(backup);
  const faults = await inVirtualTime(next, seed, () =>
    runNewSwarm(next, counts, { ...remains, wanted, reference }),
  );
  return {
    seed,
    managers: old.initialCount,
    steps: old.steps + next.steps,
    virtualMs: Math.round(old.schedule.nowMs() + next.schedule.nowMs()),
    digest: [old, next].map(({ schedule }) => schedule.digest().toString(16).padStart(8, '0')).join(''),
    faults: Object.fromEntries(
      Object.entries(remains.faults).map(([name, count]) => [name, count + (faults[name] ?? 0)]),
    ),
    counts,
  };
}
