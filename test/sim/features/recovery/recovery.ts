import assert from 'node:assert/strict';
import { STATE_PATH } from '../../../../lib/backups/snapshots.ts';
import { STEADY } from '../../cluster/inputs.ts';
import { mountedIn } from '../../cluster/mounts.ts';
import type { Command, Feature, SavedRows, SwarmPlan, World } from '../../cluster/world.ts';
import { readAll } from '../volumes/orders.ts';
import { VOLUMES } from '../volumes/volumes.ts';
import type { SwarmOracle } from './backup-oracle.ts';
import { contentsOf, createSwarmOracle, findSnapshot } from './backup-oracle.ts';
import type { Counts } from './counts.ts';
import { createCounts } from './counts.ts';
import { readWanted, restorePart } from './new-swarm.ts';
import { awaitGoodBackup, backUpSwarm, sourceWith } from './swarm.ts';

const MEAN_PAUSE_MS = 3_000;
/** The share of seeds in which the swarm is lost in the middle of its faults, if it has a good backup by then. */
const SUDDEN_LOSS_RATE = 0.5;
const OLDER_BACKUP_RATE = 0.5;
/** Gives the new swarm other random numbers than any old one. */
const NEW_SEED_OFFSET = 2 ** 30;
const MAX_NEW_NODES = 4;
const MAX_FAULTS_MS = 30_000;

function backUp(world: World): Promise<boolean> {
  const { chance } = world.inputs;
  const settings = mountedIn(world.view ?? assert.fail()).map((volume) => [
    volume,
    chance.pick(['run', 'pause', 'stop']),
  ]);
  return backUpSwarm(world, Object.fromEntries(settings), chance.happens(0.5));
}

async function removeBackup({ repositories, inputs, shell }: World, oracle: SwarmOracle): Promise<void> {
  const stored = repositories.get(STATE_PATH) ?? [];
  if (stored.length === 0) return;
  const { id } = inputs.chance.pick(stored);
  oracle.noteUnwanted(id);
  await shell.onLeader(`swarm backup rm ${id}`, ({ volumes, call }) =>
    readAll(volumes.removeSwarmBackups({ source: sourceWith(), ids: [id] }, call)),
  );
}

/** The clock of each swarm starts at the same time, so the snapshots of the old one move into the past. */
function storageLeftBy({ repositories, schedule }: World): Map<string, SavedRows[]> {
  const moved = (one: SavedRows) => ({ ...one, createdAtMs: one.createdAtMs - Math.ceil(schedule.nowMs()) });
  return new Map([...repositories].map(([name, snapshots]) => [name, snapshots.map(moved)]));
}

async function planNewSwarm(old: World, goodIds: readonly string[], counts: Counts): Promise<SwarmPlan> {
  const { chance, scale } = old.inputs;
  const complete = (old.repositories.get(STATE_PATH) ?? []).filter(
    (one) => contentsOf(one).missing.length === 0,
  );
  const [newest] = complete.sort((left, right) => right.createdAtMs - left.createdAtMs);
  const reference = chance.happens(OLDER_BACKUP_RATE) ? chance.pick(goodIds) : '';
  const backup = (reference === '' ? newest : findSnapshot(old, STATE_PATH, reference)) ?? assert.fail();
  if (backup !== newest) counts['restores of an older backup']++;
  const nodeNames = Array.from(
    { length: 1 + chance.below(MAX_NEW_NODES) },
    (_, place) => `${chance.pick(['n', 'x', 'x'])}${place + 1}`,
  );
  if (nodeNames.length < old.plan.nodeNames.length) counts['restores onto fewer nodes']++;
  const order = { key: old.view?.cluster?.backupKey ?? '', reference, wanted: await readWanted(backup) };
  return {
    seed: old.plan.seed + NEW_SEED_OFFSET,
    scale: { ...STEADY, size: scale.size },
    managerCounts: [1, 1, 1, 3],
    nodeNames,
    features: [{ name: 'restore', join: (world) => restorePart(world, order) }],
    length: { durationMs: chance.below(MAX_FAULTS_MS) },
    inherited: { repositories: storageLeftBy(old), versions: old.versions, lastRow: old.lastRow },
  };
}

/** A user backs up the swarm, all its machines are lost, and a new swarm restores it. */
export const RECOVERY: Feature = {
  name: 'recovery',
  needs: [VOLUMES],
  join(world) {
    const counts = createCounts();
    const oracle = createSwarmOracle(world, counts);
    world.swarmOracle = oracle;
    const goodIds = () => oracle.good.filter((id) => findSnapshot(world, STATE_PATH, id) !== undefined);
    const commands: readonly Command[] = [
      [17, () => backUp(world)],
      [2, () => removeBackup(world, oracle)],
      [
        1,
        () =>
          world.shell.onLeader('swarm backup cancel', ({ volumes }) =>
            volumes.cancelSwarmBackup(sourceWith()),
          ),
      ],
    ];
    return {
      users: [{ commands, meanPauseMs: MEAN_PAUSE_MS }],
      finish: () => awaitGoodBackup(world, oracle),
      loss: {
        isSudden: () => goodIds().length > 0 && world.inputs.chance.happens(SUDDEN_LOSS_RATE),
        nextSwarm() {
          if (oracle.isRunning()) counts['losses during a backup']++;
          return planNewSwarm(world, goodIds(), counts);
        },
      },
      counts: () => counts,
    };
  },
};
