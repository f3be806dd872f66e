import { STATE_PATH } from '../../../../lib/backups/snapshots.ts';
import { pause } from '../../../../platform/system-clock.ts';
import type { FaultCounts } from '../../cluster/faults.ts';
import { MOUNTS } from '../../cluster/mounts.ts';
import type { VolumeWorld } from '../../cluster/world.ts';
import { addMachine } from '../../node/node.ts';
import { faultsOf } from '../../volumes/faults.ts';
import { healAndRepair, repairUntil, runFor, startNodeFaults } from '../../volumes/simulate-volumes.ts';
import { NODE_COUNT } from '../volumes/node-commands.ts';
import { readAll, type User } from '../volumes/orders.ts';
import { type RunningUser, startUser } from '../volumes/volumes.ts';
import { createSwarmOracle, type SwarmOracle } from './backup-oracle.ts';
import type { Counts } from './counts.ts';
import { backUpSwarm, backUpWhatIsLeft, formSwarm, sourceWith } from './swarm.ts';

const CALM_MS = 8_000;
const MAX_PAUSE_MS = 6_000;
/** The share of seeds in which the swarm is lost in the middle of its faults, if it has a good backup by then. */
const SUDDEN_LOSS_RATE = 0.5;

/** What outlives a swarm, apart from the storage. */
export interface Remains {
  readonly key: string;
  /** The good backups that the storage still has, oldest first. */
  readonly goodIds: readonly string[];
  readonly faults: FaultCounts;
}

async function runCommand(user: User, oracle: SwarmOracle): Promise<unknown> {
  const { world, shell } = user;
  const { chance } = world.inputs;
  const stored = world.repositories.get(STATE_PATH) ?? [];
  if (chance.happens(0.05))
    return shell.onLeader('swarm backup cancel', ({ volumes }) => volumes.cancelSwarmBackup(sourceWith()));
  if (stored.length > 0 && chance.happens(0.1)) {
    const { id } = chance.pick(stored);
    oracle.noteUnwanted(id);
    return shell.onLeader(`swarm backup rm ${id}`, ({ volumes, call }) =>
      readAll(volumes.removeSwarmBackups({ source: sourceWith(), ids: [id] }, call)),
    );
  }
  const mounted = [...(world.view?.services.values() ?? [])].flatMap(({ spec }) => MOUNTS[spec.name] ?? []);
  const settings = mounted.map((volume) => [volume, chance.pick(['run', 'pause', 'stop'])]);
  return backUpSwarm(user, Object.fromEntries(settings), chance.happens(0.5));
}

/** Lets a second user work on the backups of the swarm. Returns a function that ends this. */
function startBackups(user: RunningUser, oracle: SwarmOracle): () => void {
  const { schedule, inputs } = user.world;
  let isOver = false;
  const repeat = async (): Promise<void> => {
    while (!isOver) {
      await runCommand(user, oracle);
      await pause(inputs.clock, inputs.chance.below(MAX_PAUSE_MS));
    }
  };
  schedule.after(user.process, 0, 'user backs up', () => void repeat().catch(inputs.fail));
  return () => {
    isOver = true;
  };
}

/** Runs the scenario of volumes with backups of the swarm, until the moment at which all its machines are lost. */
export async function runOldSwarm(world: VolumeWorld, counts: Counts, minutes: number): Promise<Remains> {
  const { chance } = world.inputs;
  const oracle = createSwarmOracle(world, counts);
  world.swarmOracle = oracle;
  for (let count = 0; count < NODE_COUNT; count++) addMachine(world);
  const managerFault = await formSwarm(world);
  const user = startUser(world);
  await runFor(world, CALM_MS);
  const endBackups = startBackups(user, oracle);
  const faults = startNodeFaults(world, [...faultsOf(world), managerFault]);
  await runFor(world, minutes * 60_000);
  const goodIds = () =>
    oracle.good.filter((id) => world.repositories.get(STATE_PATH)?.some((one) => one.id === id));
  if (goodIds().length === 0 || !chance.happens(SUDDEN_LOSS_RATE)) {
    endBackups();
    await healAndRepair(user, faults);
    const earlierCount = oracle.good.length;
    await repairUntil(
      user,
      async () =>
        void (oracle.isRunning() || oracle.good.length > earlierCount || (await backUpWhatIsLeft(user))),
      () =>
        oracle.good.length > earlierCount
          ? undefined
          : `no backup succeeds: ${JSON.stringify(world.view?.cluster?.recovery?.backups[0]?.last)}`,
    );
  }
  if (oracle.isRunning()) counts['losses during a backup']++;
  return { key: world.view?.cluster?.backupKey ?? '', goodIds: goodIds(), faults: faults.counts() };
}
