import assert from 'node:assert/strict';
import { newId } from '../../../lib/identifiers.ts';
import { type AgentMachine, createAgentMachine, startAgent, stopAgent } from '../cluster/agent.ts';
import {
  awaitRecovery,
  bootstrap,
  type Cluster,
  type ClusterOptions,
  createCluster,
  inVirtualTime,
  type SimulationReport,
  start,
  step,
} from '../cluster/cluster.ts';
import { FAULTS, type Fault, leader, startFaults } from '../cluster/faults.ts';
import { stopManager } from '../cluster/manager.ts';
import { firstObjects } from '../cluster/objects.ts';
import { drawSpec, FOLLOWED, NAMES, TRACKED, withVersion } from '../cluster/versions.ts';
import { createUser, type Scene } from '../features/releases/commands.ts';
import { createOracle } from '../features/releases/oracle.ts';
import { type Outside, serversOf } from '../features/releases/outside.ts';
import { findUnfinished } from '../features/releases/releases.ts';

/** A fault every six seconds. Audits are rare, because they would be most of the work. */
const SCALE = { size: 1, userPause: 10, faultPause: 10, beat: 3 } as const;
const NODES = ['n1', 'n2', 'n3'];
/** Several times the usual number. */
const MAX_STEPS_PER_MS = 1.5;
const DEFAULT_MINUTES = 1;
const JUMPS_MS = [-3_600_000, -30_000, 30_000, 3_600_000, 80 * 86_400_000];
const MAX_WRONG_CLOCK_MS = 15_000;

const WRONG_CLOCK: Fault<AgentMachine> = [
  12,
  'wrong clocks of the leader',
  (targets, undo) => {
    const process = leader(targets)?.running?.process;
    if (process === undefined) return;
    process.clockOffsetMs = targets.inputs.chance.pick(JUMPS_MS);
    undo(MAX_WRONG_CLOCK_MS, () => {
      process.clockOffsetMs = 0;
    });
  },
];

export interface ReleaseScenario extends Pick<ClusterOptions, 'seed' | 'trace'> {
  /** The virtual time with commands and faults. */
  readonly minutes?: number;
}

/** Simulates a small cluster whose services get good and bad versions. Throws a SimulationFailure if a rule is broken. */
export function simulateReleases(options: ReleaseScenario): Promise<SimulationReport> {
  const world = createCluster({ ...options, scale: SCALE, managerCounts: [1, 1, 3] });
  const { inputs } = world;
  const oracle = createOracle(inputs);
  const outside: Outside = {
    spec: drawSpec(FOLLOWED, inputs.chance),
    commits: [],
    otherChanges: 0,
    tagged: oracle.addVersion('none'),
  };
  inputs.outside = (api) => serversOf(outside, inputs, oracle, api);
  inputs.nodeOfManager = (raftId) => `n${raftId}`;
  inputs.watchers.push(oracle.noteApplied);
  return inVirtualTime(world, options.seed, () => run({ world, oracle, outside }, options));
}

async function runFor(world: Cluster, durationMs: number): Promise<void> {
  const untilMs = world.schedule.nowMs() + durationMs;
  const lastStep = world.steps + MAX_STEPS_PER_MS * durationMs;
  while (world.schedule.nowMs() < untilMs) {
    assert.ok(world.steps < lastStep, 'the managers are in a busy loop');
    await step(world);
  }
}

async function run(
  scene: Scene,
  { seed, minutes = DEFAULT_MINUTES }: ReleaseScenario,
): Promise<SimulationReport> {
  const { world, oracle, outside } = scene;
  const { inputs, machines, schedule, managerOf } = world;
  const agents = NODES.map(createAgentMachine);
  const facts = { inputs, managerOf, rates: { failureRate: 0, rejectionRate: 0, program: oracle.program } };
  await bootstrap(world, () => firstObjects(NODES, { newId: () => newId(inputs.random), beat: 1 }));
  for (const agent of agents) startAgent(agent, facts);
  await runFor(world, 2_000);
  const user = createUser(scene);
  const firstOf = (name: string) => (name === TRACKED ? outside.tagged : oracle.addVersion('none'));
  const names = NAMES.filter((name) => name !== FOLLOWED);
  user.setUp(names.map((name) => withVersion(drawSpec(name, inputs.chance), firstOf(name))));
  await awaitRecovery(world, () => findUnfinished(scene));
  user.start();
  const faults = startFaults([...FAULTS, WRONG_CLOCK], {
    inputs,
    managers: () => machines,
    agents,
    kill: (machine, isPowerCut) => stopManager(machine, isPowerCut, inputs),
    start: (machine) => start(world, machine),
    killAgent: (agent, isReboot) => stopAgent(agent, isReboot, inputs),
    startAgent: (agent) => startAgent(agent, facts),
    replayOld: world.threads.replayOld,
  });
  await runFor(world, minutes * 60_000);
  inputs.log('info', 'The faults end.');
  faults.heal();
  world.isHealed = true;
  user.rest();
  // The leader checks the repository at least once more.
  await runFor(world, 12_000);
  await awaitRecovery(world, () => findUnfinished(scene));
  return {
    seed,
    managers: world.initialCount,
    steps: world.steps,
    virtualMs: Math.round(schedule.nowMs()),
    digest: schedule.digest().toString(16).padStart(8, '0'),
    faults: faults.counts(),
    counts: { leaders: inputs.consensusCheck.leaderCount(), ...oracle.counts, ...inputs.gapCheck.counts() },
  };
}
