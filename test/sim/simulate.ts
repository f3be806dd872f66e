import assert from 'node:assert/strict';
import type { TaskRecord } from '../../agent/swarm/worker/core/task-record.ts';
import { newId } from '../../lib/identifiers.ts';
import { SHORT_GAP_MS } from './checks/gap-check.ts';
import { findUnfinished } from './checks/unfinished.ts';
import {
  type AgentFacts,
  type AgentMachine,
  createAgentMachine,
  startAgent,
  stopAgent,
} from './cluster/agent.ts';
import {
  awaitRecovery,
  bootstrap,
  type Cluster,
  createCluster,
  inVirtualTime,
  LIVENESS_MS,
  type SimulationReport,
  start,
  step,
} from './cluster/cluster.ts';
import { FAULTS, type Faults, LONG_GAP_MS, makeGap, startFaults, type Targets } from './cluster/faults.ts';
import { stopManager } from './cluster/manager.ts';
import { firstObjects } from './cluster/objects.ts';
import { type Clients, startClients } from './features/consensus/clients.ts';
import { type Operator, startOperator } from './features/consensus/operator.ts';
import { startEncryption } from './features/encryption.ts';
import { startUser, type User } from './features/scheduling/scheduling.ts';
import { simulateRecovery } from './recovery/simulate-recovery.ts';
import { simulateReleases } from './releases/simulate-releases.ts';
import { simulateVolumes } from './volumes/simulate-volumes.ts';

/** The size and duration of a simulation. */
export interface SimulationScope {
  /** The number of events while there are faults. */
  readonly steps: number;
  /** Minutes of virtual time with faults, instead of `steps`. Changes and faults are less frequent then. */
  readonly minutes?: number;
  /** The smallest cluster by default. */
  readonly nodes?: number;
  /** Whether this is the scenario with volumes, which has a fixed size. */
  readonly volumes?: boolean;
  /** Whether this is the scenario with releases, which has a fixed size. */
  readonly releases?: boolean;
  /** Whether this is the scenario in which a swarm is backed up, lost and restored. */
  readonly recovery?: boolean;
  /** Whether a user also switches the encryption between nodes on and off. */
  readonly encryption?: boolean;
}

export interface SimulationOptions extends SimulationScope {
  readonly seed: number;
  /** Whether disks confirm a sync without doing it. */
  readonly hasLyingDisks?: boolean;
  /** Gets the log of all processes. */
  readonly trace?: (line: string) => void;
}

/** With this number, a thousand seeds take a few minutes. */
export const DEFAULT_STEPS = 6_000;

const LEAST_NODES = 20;
const SHORT = { userPause: 1, faultPause: 1, beat: 1 } as const;
/** A change every ten seconds and a fault every minute, so that a virtual hour takes minutes. */
const LONG = { userPause: 60, faultPause: 100, beat: 5 } as const;
const CLIENT_COUNT = 5;
/** Time to start the first services. */
const CALM_MS = 700;
/** Time for changes by users after the last fault. */
const BUSY_MS = 4_000;
/** The share of seeds that end with a gap alone, which no other fault makes longer. */
const LAST_GAP_RATE = 0.4;

interface World extends Cluster {
  readonly options: SimulationOptions;
  readonly agents: readonly AgentMachine[];
  readonly agentFacts: AgentFacts;
}

/**
 * Simulates a whole cluster in virtual time: first with faults, while each step is checked, and then without faults,
 * until everything is running. Throws a SimulationFailure if a check fails. Only one simulation can run in a thread.
 */
export function simulate(options: SimulationOptions): Promise<SimulationReport> {
  if (options.volumes === true) return simulateVolumes(options);
  if (options.recovery === true) return simulateRecovery(options);
  if (options.releases === true) return simulateReleases(options);
  const { seed, nodes = LEAST_NODES, minutes } = options;
  const scale = { size: Math.ceil(nodes / LEAST_NODES), ...(minutes === undefined ? SHORT : LONG) };
  const cluster = createCluster({ ...options, scale, managerCounts: [3, 5] });
  const { inputs, machines, managerOf } = cluster;
  for (const { disk } of machines) disk.isLying = options.hasLyingDisks === true;
  inputs.watchers.push(inputs.clusterCheck.noteApplied);
  inputs.nodeOfManager = (raftId) => `n${raftId}`;
  const world: World = Object.assign(cluster, {
    options,
    agents: Array.from({ length: nodes }, (_, place) => createAgentMachine(`n${place + 1}`)),
    agentFacts: { inputs, managerOf, rates: { failureRate: 0.05, rejectionRate: 0.02 } },
  });
  return inVirtualTime(world, seed, () => run(world));
}

async function run(world: World): Promise<SimulationReport> {
  const { inputs, machines, agents, options } = world;
  const names = agents.map(({ name }) => name);
  await bootstrap(world, () =>
    firstObjects(names, { newId: () => newId(inputs.random), beat: inputs.scale.beat }),
  );
  const present = () => machines.filter(({ isRetired }) => !isRetired);
  if (options.encryption === true) world.agentFacts.encryption = startEncryption(inputs, names, present);
  for (const agent of agents) startAgent(agent, world.agentFacts);
  const clients = startClients(CLIENT_COUNT, inputs, present);
  const user = startUser(inputs, names, present);
  const operator = startOperator(inputs, machines, world.initialCount);
  const calmUntilMs = world.schedule.nowMs() + CALM_MS;
  while (world.schedule.nowMs() < calmUntilMs) await step(world);
  const targets: Targets<AgentMachine> = {
    inputs,
    managers: present,
    agents,
    kill: (machine, isPowerCut) => stopManager(machine, isPowerCut, inputs),
    start: (machine) => start(world, machine),
    killAgent: (agent, isReboot) => stopAgent(agent, isReboot, inputs),
    startAgent: (agent) => startAgent(agent, world.agentFacts),
    replayOld: world.threads.replayOld,
  };
  const faults = startFaults(FAULTS, targets);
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
  world.agentFacts.encryption?.rest();
  Object.assign(world.agentFacts.rates, { failureRate: 0, rejectionRate: 0 });
  const recover = () =>
    awaitRecovery(world, () =>
      inputs.network.cut.size > 0
        ? 'a gap lasts'
        : (findUnfinished(machines, agents) ?? world.agentFacts.encryption?.unfinished()),
    );
  await recover();
  if (inputs.chance.happens(LAST_GAP_RATE)) {
    const isShort = inputs.chance.happens(0.6);
    if (isShort) inputs.gapCheck.expectNoLoss();
    makeGap(targets, isShort ? SHORT_GAP_MS : LONG_GAP_MS);
    await recover();
  }
  await endServices(world, user);
  clients.checkHistories();
  return reportOf(world, { clients, user, operator, faults });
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
      ...inputs.gapCheck.counts(),
      ...clients.counts(),
      ...world.agentFacts.encryption?.counts(),
    },
  };
}
