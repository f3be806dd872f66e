import assert from 'node:assert/strict';
import type { StoreObject } from '../../../lib/domain/objects.ts';
import type { Clock, Log } from '../../../lib/seams.ts';
import { createChance } from '../../manager/raft/core/simulation/chance.ts';
import { createClusterCheck } from '../checks/cluster-check.ts';
import { createConsensusCheck } from '../checks/consensus-check.ts';
import { createGapCheck } from '../checks/gap-check.ts';
import type { SimDisk } from '../world/disk.ts';
import type { Machine } from '../world/file-calls.ts';
import { createNetwork } from '../world/network.ts';
import { createRpc } from '../world/rpc.ts';
import { EPOCH_MS, installRuntime } from '../world/runtime.ts';
import { createSchedule, hostOf, type Schedule, WORLD } from '../world/schedule.ts';
import type { ManagerFacts } from './connection.ts';
import type { Inputs, Scale } from './inputs.ts';
import {
  addressesOf,
  createManagerMachine,
  type ManagerMachine,
  startManager,
  stopManager,
} from './manager.ts';
import { createRaftThreads, type RaftThreads } from './raft-thread.ts';

/** Its message has the seed, so that the simulation can be repeated. */
export class SimulationFailure extends Error {}

/** Enough time to elect a leader, connect all agents, and start every service after the faults. */
export const LIVENESS_MS = 180_000;
const LIVENESS_CHECK_MS = 500;
/** Ten nodes with several updates and jobs at a time need up to 9. */
const MAX_STEPS_PER_MS = 10;
const START_LIMIT_MS = 60_000;
/** The usual duration of a sync. A few take much longer. */
const SYNC_MS = 2;
const STALL_RATE = 0.005;
const STALL_MS = 400;

export interface ClusterOptions {
  readonly seed: number;
  readonly scale: Scale;
  /** The seed chooses one of these numbers. */
  readonly managerCounts: readonly number[];
  /** Whether known faults fail the seed too. */
  readonly isStrict?: boolean;
  readonly trace?: (line: string) => void;
}

/** Virtual time, a network and managers. */
export interface Cluster extends ManagerFacts {
  readonly schedule: Schedule;
  readonly threads: RaftThreads;
  readonly machines: ManagerMachine[];
  /** The disks of the agents that use files, by the name of their machine. */
  readonly nodeDisks: Map<string, SimDisk>;
  readonly initialCount: number;
  /** The number of violations by known fault. */
  readonly violations: Record<string, number>;
  failure: Error | undefined;
  /** False while there are faults. */
  isHealed: boolean;
  steps: number;
}

/** Calls `run` while the timers and files of Node.js are simulated. Turns its error into a SimulationFailure. */
export async function inVirtualTime<Result>(
  world: Cluster,
  subject: string,
  run: () => Promise<Result>,
): Promise<Result> {
  const { schedule, inputs, threads } = world;
  const uninstall = installRuntime({
    schedule,
    fraction: inputs.chance.fraction,
    machine: () => machineOf(world),
    Worker: threads.Worker,
  });
  try {
    return await run();
  } catch (cause) {
    const place = `after ${world.steps} steps, ${Math.round(schedule.nowMs())} ms`;
    throw new SimulationFailure(`${subject} fails ${place}`, { cause });
  } finally {
    uninstall();
  }
}

export function createCluster(options: ClusterOptions): Cluster {
  const chance = createChance(options.seed);
  const schedule = createSchedule();
  const network = createNetwork(schedule, chance);
  const check = createConsensusCheck();
  const initialCount = chance.pick(options.managerCounts);
  const machines = Array.from({ length: initialCount }, (_, place) => createManagerMachine(place + 1));
  // With few different timeouts, several members start an election at the same time.
  const timeouts = chance.pick([1, 2, 4, Number.POSITIVE_INFINITY]);
  const electionRandom = (): number => {
    const fraction = chance.fraction();
    const isFair = world.isHealed || timeouts === Number.POSITIVE_INFINITY;
    return isFair ? fraction : Math.floor(fraction * timeouts) / timeouts;
  };
  const fail = (error: Error): void => {
    world.failure ??= error;
  };
  const clock: Clock = {
    nowMs: () => Math.floor(EPOCH_MS + schedule.nowMs() + hostOf(schedule.current()).clockOffsetMs),
    schedule: (delayMs, callback) => schedule.after(schedule.current(), delayMs, 'clock', callback),
  };
  const log: Log = (_level, message, fields) =>
    options.trace?.(
      `${Math.round(schedule.nowMs())} ${schedule.current().name}: ${message} ${JSON.stringify(fields) ?? ''}`,
    );
  const inputs: Inputs = {
    scale: options.scale,
    log,
    schedule,
    chance,
    network,
    rpc: createRpc(schedule, network),
    clock,
    random: {
      fraction: chance.fraction,
      bytes: (length) => Uint8Array.from({ length }, () => chance.below(256)),
    },
    consensusCheck: check,
    clusterCheck: createClusterCheck(schedule.nowMs, fail),
    gapCheck: createGapCheck(schedule.nowMs, fail),
    watchers: [],
    managerNames: () => machines.filter(({ isRetired }) => !isRetired).map(({ name }) => name),
    fail,
    failKnown: (name, problem) => {
      world.violations[name] = (world.violations[name] ?? 0) + 1;
      log('warn', `Known fault: ${name}: ${problem}`);
      if (options.isStrict === true) fail(new Error(`${name}: ${problem}`));
    },
  };
  const world: Cluster = {
    inputs,
    schedule,
    threads: createRaftThreads({ schedule, network, chance, check, electionRandom }),
    machines,
    managerOf: (name) => machines.find((machine) => machine.name === name),
    nodeDisks: new Map(),
    initialCount,
    violations: {},
    failure: undefined,
    isHealed: true,
    steps: 0,
  };
  return world;
}

/** Returns the machine of the current process, for its file operations. */
function machineOf({ schedule, machines, inputs, nodeDisks }: Cluster): Machine {
  const { chance } = inputs;
  const process = schedule.current();
  const { name } = hostOf(process);
  const disk = nodeDisks.get(name);
  if (disk !== undefined) return { disk, wait: async () => undefined };
  const found = machines.find((machine) => machine.name === name);
  assert.ok(found !== undefined, `${name} has a disk`);
  return {
    disk: found.disk,
    wait: () => {
      if (found.isDoomed) {
        found.isDoomed = false;
        found.isCutDue = true;
        schedule.after(WORLD, SYNC_MS * chance.fraction() * 0.5, 'power cut', () => {
          // If the fault has already ended, nothing would start the machine again.
          if (!found.isCutDue) return;
          found.isCutDue = false;
          stopManager(found, true, inputs);
        });
      }
      const delayMs = chance.happens(STALL_RATE) ? STALL_MS * chance.fraction() : SYNC_MS * chance.fraction();
      return new Promise((resolve) => {
        const sync = () => schedule.after(process, delayMs, 'sync', resolve);
        if (found.hangingSyncs === undefined) sync();
        else found.hangingSyncs.push(sync);
      });
    },
  };
}

/** Starts a manager, unless it is running or was removed from the cluster. */
export function start(world: Cluster, machine: ManagerMachine): void {
  if (machine.running !== undefined || machine.isRetired) return;
  const { machines, initialCount } = world;
  const isFirst = machine.raftId <= initialCount;
  const bootstrapVoters = Array.from({ length: initialCount }, (_, place) => place + 1);
  startManager(
    machine,
    { peers: addressesOf(machines), ...(isFirst ? { bootstrapVoters } : {}) },
    world.inputs,
  );
}

/** Runs the next event. Throws if a check has failed. */
export async function step(world: Cluster): Promise<void> {
  const label = await world.schedule.next();
  assert.ok(label !== undefined, 'there is always a next event');
  world.steps++;
  if (world.failure !== undefined) throw world.failure;
}

export async function runFor(world: Cluster, durationMs: number): Promise<void> {
  const untilMs = world.schedule.nowMs() + durationMs;
  const lastStep = world.steps + MAX_STEPS_PER_MS * world.inputs.scale.size * (durationMs + 1_000);
  while (world.schedule.nowMs() < untilMs) {
    assert.ok(world.steps < lastStep, 'the managers are in a busy loop');
    await step(world);
  }
}

export function presentManagers({ machines }: Cluster): readonly ManagerMachine[] {
  return machines.filter(({ isRetired }) => !isRetired);
}

export function leader(world: Cluster): ManagerMachine | undefined {
  return presentManagers(world).find(({ running }) => running?.leading !== undefined);
}

/** Starts the managers, and stores the initial objects through the first leader, before any fault. */
export async function bootstrap(world: Cluster, firstObjects: () => readonly StoreObject[]): Promise<void> {
  const { machines, inputs } = world;
  for (const machine of machines) start(world, machine);
  let isDone = false;
  let isAsked = false;
  while (!isDone) {
    assert.ok(world.schedule.nowMs() < START_LIMIT_MS, 'a new cluster stores its initial objects');
    await step(world);
    const running = machines.find((machine) => machine.running?.leading !== undefined)?.running;
    if (running === undefined || isAsked) continue;
    isAsked = true;
    inputs.schedule.after(running.process, 0, 'bootstrap', () => {
      const objects = firstObjects();
      running.store
        .update(() => objects.map((object) => ({ kind: 'put', object })))
        .then(() => {
          isDone = true;
        }, inputs.fail);
    });
  }
}

/** Waits until no work is left. Throws with the remaining work after a time limit. */
export async function awaitRecovery(world: Cluster, findUnfinished: () => string | undefined): Promise<void> {
  const untilMs = world.schedule.nowMs() + LIVENESS_MS;
  let isDue = true;
  let cancel = (): void => undefined;
  const scheduleNext = (): void => {
    isDue = true;
    cancel = world.schedule.after(WORLD, LIVENESS_CHECK_MS, 'look', scheduleNext);
  };
  scheduleNext();
  let unfinished: string | undefined = 'nothing was checked yet';
  while (unfinished !== undefined) {
    assert.ok(world.schedule.nowMs() < untilMs, `the cluster does not recover: ${unfinished}`);
    await step(world);
    if (!isDue) continue;
    isDue = false;
    unfinished = findUnfinished();
  }
  cancel();
}
