import assert from 'node:assert/strict';
import type { TaskRecord } from '../../agent/worker/core/task-record.ts';
import { newId } from '../../lib/identifiers.ts';
import type { Clock } from '../../lib/seams.ts';
import { createChance } from '../manager/raft/core/simulation/chance.ts';
import { createClusterCheck } from './checks/cluster-check.ts';
import { createConsensusCheck } from './checks/consensus-check.ts';
import { findUnfinished } from './checks/recovery.ts';
import {
  type AgentFacts,
  type AgentMachine,
  createAgentMachine,
  startAgent,
  stopAgent,
} from './cluster/agent.ts';
import { type Clients, startClients } from './cluster/clients.ts';
import type { Inputs } from './cluster/inputs.ts';
import { createManagerMachine, type ManagerMachine, startManager, stopManager } from './cluster/manager.ts';
import { firstObjects } from './cluster/objects.ts';
import { addressesOf, type Operator, startOperator } from './cluster/operator.ts';
import { createRaftThreads, type RaftThreads } from './cluster/raft-thread.ts';
import { startUser, type User } from './cluster/user.ts';
import { type FaultCounts, type Faults, startFaults } from './faults.ts';
import type { Machine } from './world/file-calls.ts';
import { createNetwork } from './world/network.ts';
import { createRpc } from './world/rpc.ts';
import { EPOCH_MS, installRuntime } from './world/runtime.ts';
import { createSchedule, hostOf, type Schedule, WORLD } from './world/schedule.ts';

/** The size and duration of a simulation. */
export interface SimulationScope {
  /** The number of events while there are faults. */
  readonly steps: number;
  /** Minutes of virtual time with faults, instead of `steps`. Changes and faults are less frequent then. */
  readonly minutes?: number;
  /** The smallest cluster by default. */
  readonly nodes?: number;
}

export interface SimulationOptions extends SimulationScope {
  readonly seed: number;
  /** Whether disks confirm a sync without doing it. */
  readonly hasLyingDisks?: boolean;
}

/** The result of a simulation. */
export interface SimulationReport {
  readonly seed: number;
  readonly managers: number;
  readonly steps: number;
  readonly virtualMs: number;
  /** A checksum of all events in order, which is equal for the same seed, steps and code. */
  readonly digest: string;
  readonly faults: FaultCounts;
  readonly counts: Readonly<Record<string, number>>;
}

/** Its message has the seed, so that the simulation can be repeated. */
export class SimulationFailure extends Error {}

/** With this number, a thousand seeds take a few minutes. */
export const DEFAULT_STEPS = 6_000;

const LEAST_NODES = 20;
const SHORT = { userPause: 1, faultPause: 1, beat: 1 } as const;
/** A change every ten seconds and a fault every minute, so that a virtual hour takes minutes. */
const LONG = { userPause: 60, faultPause: 100, beat: 5 } as const;
const CLIENT_COUNT = 5;
/** Enough time to elect a leader, connect all agents, and start every service after the faults. */
const LIVENESS_MS = 120_000;
const LIVENESS_CHECK_MS = 500;
/** Time to start the first services. */
const CALM_MS = 700;
/** Time for changes by users after the last fault. */
const BUSY_MS = 4_000;
const START_LIMIT_MS = 60_000;
/** The usual duration of a sync. A few take much longer. */
const SYNC_MS = 2;
const STALL_RATE = 0.005;
const STALL_MS = 400;

interface World {
  readonly options: SimulationOptions;
  readonly inputs: Inputs;
  readonly schedule: Schedule;
  readonly threads: RaftThreads;
  readonly machines: ManagerMachine[];
  readonly agents: readonly AgentMachine[];
  readonly agentFacts: AgentFacts;
  readonly initialCount: number;
  failure: Error | undefined;
  isHealed: boolean;
  steps: number;
}

/**
 * Simulates a whole cluster in virtual time: first with faults, while each step is checked, and then without faults,
 * until everything is running. Throws a SimulationFailure if a check fails. Only one simulation can run in a thread.
 */
export async function simulate(options: SimulationOptions): Promise<SimulationReport> {
  const world = createWorld(options);
  const { schedule, inputs, threads } = world;
  const uninstall = installRuntime({
    schedule,
    fraction: inputs.chance.fraction,
    machine: () => machineOf(world),
    Worker: threads.Worker,
  });
  try {
    return await run(world);
  } catch (cause) {
    const { seed } = options;
    const place = `after ${world.steps} steps, ${Math.round(schedule.nowMs())} ms`;
    throw new SimulationFailure(`seed ${seed} fails ${place}`, { cause });
  } finally {
    uninstall();
  }
}

function createWorld(options: SimulationOptions): World {
  const chance = createChance(options.seed);
  const schedule = createSchedule();
  const network = createNetwork(schedule, chance);
  const check = createConsensusCheck();
  const initialCount = chance.pick([3, 5]);
  const machines = Array.from({ length: initialCount }, (_, place) => createManagerMachine(place + 1));
  for (const { disk } of machines) disk.isLying = options.hasLyingDisks === true;
  const { nodes = LEAST_NODES, minutes } = options;
  const scale = { size: Math.ceil(nodes / LEAST_NODES), ...(minutes === undefined ? SHORT : LONG) };
  const agents = Array.from({ length: nodes }, (_, place) => createAgentMachine(`n${place + 1}`));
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
  const inputs: Inputs = {
    scale,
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
    clusterCheck: createClusterCheck(fail),
    managerNames: () => machines.filter(({ isRetired }) => !isRetired).map(({ name }) => name),
    fail,
  };
  const world: World = {
    options,
    inputs,
    schedule,
    threads: createRaftThreads({ schedule, network, chance, check, electionRandom }),
    machines,
    agents,
    agentFacts: {
      inputs,
      rates: { failureRate: 0.05, rejectionRate: 0.02 },
      managerOf: (name) => machines.find((machine) => machine.name === name),
    },
    initialCount,
    failure: undefined,
    isHealed: false,
    steps: 0,
  };
  return world;
}

/** Returns the machine of the current process, for its file operations. */
function machineOf({ schedule, machines, inputs }: World): Machine {
  const { chance } = inputs;
  const process = schedule.current();
  const { name } = hostOf(process);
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
      return new Promise((resolve) => schedule.after(process, delayMs, 'sync', resolve));
    },
  };
}

async function run(world: World): Promise<SimulationReport> {
  const { inputs, machines, agents, options } = world;
  for (const machine of machines) start(world, machine);
  await bootstrap(world);
  for (const agent of agents) startAgent(agent, world.agentFacts);
  const present = () => machines.filter(({ isRetired }) => !isRetired);
  const clients = startClients(CLIENT_COUNT, inputs, present);
  const names = agents.map(({ name }) => name);
  const user = startUser(inputs, names, present);
  const operator = startOperator(inputs, machines, world.initialCount);
  const calmUntilMs = world.schedule.nowMs() + CALM_MS;
  while (world.schedule.nowMs() < calmUntilMs) await step(world);
  const faults = startFaults({
    inputs,
    managers: present,
    agents,
    kill: (machine, isPowerCut) => stopManager(machine, isPowerCut, inputs),
    start: (machine) => start(world, machine),
    killAgent: (agent, isReboot) => stopAgent(agent, isReboot, inputs),
    startAgent: (agent) => startAgent(agent, world.agentFacts),
    replayOld: world.threads.replayOld,
  });
  const lastStep = world.steps + options.steps;
  const untilMs = world.schedule.nowMs() + (options.minutes ?? 0) * 60_000;
  const isOver = (): boolean =>
    options.minutes === undefined ? world.steps >= lastStep : world.schedule.nowMs() >= untilMs;
  while (!isOver()) await step(world);
  faults.heal();
  world.isHealed = true;
  // Without faults, most changes by users complete, and affect each other.
  const busyUntilMs = world.schedule.nowMs() + BUSY_MS;
  while (world.schedule.nowMs() < busyUntilMs) await step(world);
  user.rest();
  operator.rest();
  clients.rest();
  Object.assign(world.agentFacts.rates, { failureRate: 0, rejectionRate: 0 });
  await awaitRecovery(world);
  await endServices(world, user);
  clients.checkHistories();
  return reportOf(world, { clients, user, operator, faults });
}

/** Starts a manager, unless it is running or was removed from the cluster. */
function start(world: World, machine: ManagerMachine): void {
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

async function step(world: World): Promise<void> {
  const label = await world.schedule.next();
  assert.ok(label !== undefined, 'there is always a next event');
  world.steps++;
  if (world.failure !== undefined) throw world.failure;
}

/** Stores the initial objects through the first leader, before any fault. */
async function bootstrap(world: World): Promise<void> {
  const { machines, inputs, agents } = world;
  let isDone = false;
  let isAsked = false;
  while (!isDone) {
    assert.ok(world.schedule.nowMs() < START_LIMIT_MS, 'a new cluster stores its initial objects');
    await step(world);
    const running = machines.find((machine) => machine.running?.leading !== undefined)?.running;
    if (running === undefined || isAsked) continue;
    isAsked = true;
    inputs.schedule.after(running.process, 0, 'bootstrap', () => {
      const objects = firstObjects(
        agents.map(({ name }) => name),
        { newId: () => newId(inputs.random), beat: inputs.scale.beat },
      );
      running.store
        .update(() => objects.map((object) => ({ kind: 'put', object })))
        .then(() => {
          isDone = true;
        }, inputs.fail);
    });
  }
}

/** Waits until no work is left. Throws with the remaining work after a time limit. */
async function awaitRecovery(world: World): Promise<void> {
  const untilMs = world.schedule.nowMs() + LIVENESS_MS;
  let isDue = true;
  const scheduleNext = (): void => {
    isDue = true;
    world.schedule.after(WORLD, LIVENESS_CHECK_MS, 'look', scheduleNext);
  };
  scheduleNext();
  let unfinished: string | undefined = 'nothing was checked yet';
  while (unfinished !== undefined) {
    assert.ok(world.schedule.nowMs() < untilMs, `the cluster does not recover: ${unfinished}`);
    await step(world);
    if (!isDue) continue;
    isDue = false;
    unfinished = findUnfinished(world.machines, world.agents);
  }
}

/** Removes all services, and waits until their tasks have ended in the correct order. */
async function endServices(world: World, user: User): Promise<void> {
  world.inputs.clusterCheck.expectCalm();
  user.removeServices();
  const untilMs = world.schedule.nowMs() + LIVENESS_MS;
  const isRunning = ({ container }: TaskRecord): boolean =>
    container !== undefined && container.exit === null;
  while (world.agents.some(({ records }) => [...records.values()].some(isRunning))) {
    assert.ok(world.schedule.nowMs() < untilMs, 'the tasks of removed services end');
    await step(world);
  }
}

interface Participants {
  readonly clients: Clients;
  readonly user: User;
  readonly operator: Operator;
  readonly faults: Faults;
}

function reportOf(world: World, { clients, user, operator, faults }: Participants): SimulationReport {
  const { schedule, inputs, machines, threads } = world;
  const { network, consensusCheck, clusterCheck } = inputs;
  const digest = schedule.digest().toString(16).padStart(8, '0');
  return {
    seed: world.options.seed,
    managers: world.initialCount,
    steps: world.steps,
    virtualMs: Math.round(schedule.nowMs()),
    digest,
    faults: faults.counts(),
    counts: {
      leaders: consensusCheck.leaderCount(),
      committed: consensusCheck.highestCommit(),
      ...network.counts,
      'torn writes': machines.reduce((sum, { disk }) => sum + disk.tornWrites(), 0),
      snapshots: threads.snapshotsDelivered(),
      'membership changes': operator.changes(),
      transfers: operator.transfers(),
      requests: user.requests(),
      ...clusterCheck.counts(),
      ...clients.counts(),
    },
  };
}
