import type { StoreObject, Volume } from '../../../lib/domain/objects.ts';
import { newId } from '../../../lib/identifiers.ts';
import { createListeners } from '../../../lib/listeners.ts';
import { pause } from '../../../platform/system-clock.ts';
import { createBackupOracle } from '../checks/backup-oracle.ts';
import { createCounts } from '../checks/volume-cases.ts';
import { createOracle } from '../checks/volume-oracle.ts';
import { watchStore } from '../checks/watch-store.ts';
import {
  awaitRecovery,
  bootstrap,
  type ClusterOptions,
  createCluster,
  inVirtualTime,
  type SimulationReport,
  start,
  step,
} from '../cluster/cluster.ts';
import { type Fault, type Faults, startFaults } from '../cluster/faults.ts';
import { stopManager } from '../cluster/manager.ts';
import { describeNode, firstObjects } from '../cluster/objects.ts';
import type { SavedRows, VolumeWorld } from '../cluster/world.ts';
import { NODE_COUNT } from '../features/volumes/node-commands.ts';
import { findUnfinished, listAllBackups, repairNodes, takeWaysOut } from '../features/volumes/repair.ts';
import { type RunningUser, startUser } from '../features/volumes/volumes.ts';
import type { Container, NodeMachine } from '../node/machine.ts';
import { addMachine, killDaemon, startDaemon } from '../node/node.ts';
import { faultsOf } from './faults.ts';

/** A fault every six seconds. Heartbeats and audits are rare, because they would be most of the work. */
const SCALE = { size: 1, userPause: 10, faultPause: 10, beat: 3 } as const;
/** The node that stands for the managers. */
export const MANAGERS = 'managers';
const NODE_BEAT = 2;
/** Short enough for many faults to end with a node that is down. */
const REPLACE_AFTER_MS = 7_000;
/** Time to start the first services. */
const CALM_MS = 5_000;
const DEFAULT_MINUTES = 1;
const REPAIR_PAUSE_MS = 1_000;

export interface VolumeScenario extends Pick<ClusterOptions, 'seed' | 'trace'> {
  /** The virtual time with commands and faults. */
  readonly minutes?: number;
}

/** Simulates a small cluster whose volumes have content. Throws a SimulationFailure if one of their rules is broken. */
export function simulateVolumes(options: VolumeScenario): Promise<SimulationReport> {
  const world = createVolumeWorld(options);
  return inVirtualTime(world, options.seed, () => run(world, options));
}

export function createVolumeWorld(
  options: VolumeScenario,
  repositories = new Map<string, SavedRows[]>(),
): VolumeWorld {
  const cluster = createCluster({ ...options, scale: SCALE, managerCounts: [1, 3] });
  const { inputs } = cluster;
  const nodes: NodeMachine[] = [];
  const counts = createCounts();
  const oracle = createOracle({ inputs, nodes, counts });
  const world: VolumeWorld = Object.assign(cluster, {
    nodes,
    counts,
    oracle,
    backupOracle: createBackupOracle(inputs, oracle, counts),
    devices: new Map(),
    repositories,
    view: undefined,
    volumeChanges: createListeners<[Volume]>(),
    containerStarts: createListeners<[NodeMachine, Container]>(),
    lastRow: 0,
  });
  inputs.watchers.push(watchStore(world));
  return world;
}

/** One node without an agent stands for the managers, which tells the format of the log. */
export function firstObjectsOf({ inputs }: VolumeWorld, names: readonly string[]): readonly StoreObject[] {
  const objects = firstObjects([MANAGERS, ...names], { newId: () => newId(inputs.random), beat: NODE_BEAT });
  return objects.map((object) => {
    if (object.kind === 'cluster')
      return { ...object, spec: { ...object.spec, replaceAfterMs: REPLACE_AFTER_MS } };
    return object.kind === 'node' && object.id === MANAGERS
      ? { ...object, spec: { ...object.spec, availability: 'drain' }, description: describeNode(MANAGERS) }
      : object;
  });
}

export async function runFor(world: VolumeWorld, durationMs: number): Promise<void> {
  const untilMs = world.schedule.nowMs() + durationMs;
  while (world.schedule.nowMs() < untilMs) await step(world);
}

/** Lets the user repeat a repair until nothing is left to do. */
export async function repairUntil(
  user: Pick<RunningUser, 'world' | 'process'>,
  repair: () => Promise<void>,
  findLeft: () => string | undefined,
): Promise<void> {
  const { world } = user;
  let isRepairing = true;
  let isOver = false;
  const repeat = async (): Promise<void> => {
    while (!isOver) {
      isRepairing = true;
      await repair();
      isRepairing = false;
      await pause(world.inputs.clock, REPAIR_PAUSE_MS);
    }
  };
  world.schedule.after(user.process, 0, 'user repairs', () => void repeat().catch(world.inputs.fail));
  await awaitRecovery(world, () => findLeft() ?? (isRepairing ? 'a command is running' : undefined));
  isOver = true;
}

export function startNodeFaults(world: VolumeWorld, faults: readonly Fault<NodeMachine>[]): Faults {
  const { inputs, machines, nodes } = world;
  return startFaults(faults, {
    inputs,
    managers: () => machines,
    agents: nodes,
    kill: (machine, isPowerCut) => stopManager(machine, isPowerCut, inputs),
    start: (machine) => start(world, machine),
    killAgent: (machine, isReboot) => killDaemon(world, machine, isReboot),
    startAgent: (machine) => startDaemon(world, machine),
    replayOld: world.threads.replayOld,
  });
}

/** Ends the faults and the commands, and lets the user repair the cluster until all tasks run. */
export async function healAndRepair(user: RunningUser, faults: Faults): Promise<void> {
  const { world } = user;
  world.inputs.log('info', 'The faults end.');
  faults.heal();
  world.isHealed = true;
  user.rest();
  await awaitRecovery(world, () => (user.isIdle() ? undefined : 'a command does not end'));
  await repairUntil(
    user,
    () => repairNodes(user),
    () => findUnfinished(world, true),
  );
  await repairUntil(
    user,
    () => takeWaysOut(user),
    () => findUnfinished(world, false),
  );
}

async function run(
  world: VolumeWorld,
  { seed, minutes = DEFAULT_MINUTES }: VolumeScenario,
): Promise<SimulationReport> {
  const { inputs, nodes, schedule } = world;
  const names = Array.from({ length: NODE_COUNT }, () => addMachine(world).name);
  await bootstrap(world, () => firstObjectsOf(world, names));
  for (const machine of nodes) startDaemon(world, machine);
  const user = startUser(world);
  await runFor(world, CALM_MS);
  const faults = startNodeFaults(world, faultsOf(world));
  await runFor(world, minutes * 60_000);
  await healAndRepair(user, faults);
  await repairUntil(
    user,
    () => listAllBackups(user),
    () => undefined,
  );
  return {
    seed,
    managers: world.initialCount,
    steps: world.steps,
    virtualMs: Math.round(schedule.nowMs()),
    digest: schedule.digest().toString(16).padStart(8, '0'),
    faults: faults.counts(),
    counts: { leaders: inputs.consensusCheck.leaderCount(), ...world.counts },
  };
}
