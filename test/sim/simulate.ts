import type { StoreObject, Volume } from '../../lib/domain/objects.ts';
import { newId } from '../../lib/identifiers.ts';
import { createListeners } from '../../lib/listeners.ts';
import type { StoreView } from '../../manager/store/store.ts';
import { createBackupOracle } from './checks/backup-oracle.ts';
import { SHORT_GAP_MS } from './checks/gap-check.ts';
import { findUnfinished } from './checks/unfinished.ts';
import { createCounts } from './checks/volume-cases.ts';
import { createOracle } from './checks/volume-oracle.ts';
import { watchStore } from './checks/watch-store.ts';
import {
  awaitRecovery,
  bootstrap,
  createCluster,
  inVirtualTime,
  presentManagers,
  runFor,
  step,
} from './cluster/cluster.ts';
import { breakLinkToLeader, LONG_GAP_MS, makeGap, startFaults } from './cluster/faults.ts';
import { checkRule } from './cluster/inputs.ts';
import { firstObjects } from './cluster/objects.ts';
import { overloadManagers } from './cluster/overload.ts';
import { openShell } from './cluster/shell.ts';
import { activateNodes, repairUntil, runCommands, startUsers } from './cluster/users.ts';
import { createVersions } from './cluster/versions.ts';
import type { Part, SwarmPlan, World } from './cluster/world.ts';
import { members, servicesOf } from './cluster/world.ts';
import type { SimulationScope } from './features/features.ts';
import { planSwarm, watchPairs } from './features/features.ts';
import type { Container, NodeMachine } from './node/machine.ts';
import { runningContainers } from './node/machine.ts';
import { addMachine, startDaemon } from './node/node.ts';

export interface SimulationOptions extends SimulationScope {
  readonly seed: number;
  /** Whether disks confirm a sync without doing it. */
  readonly hasLyingDisks?: boolean;
  /** Gets the log of all processes. */
  readonly trace?: (line: string) => void;
}

type Tally = Readonly<Record<string, number>>;

/** What has happened in one or many swarms. */
export interface Totals {
  readonly steps: number;
  readonly virtualMs: number;
  readonly faults: Tally;
  readonly counts: Tally;
  /** The number of swarms in which two features have met. */
  readonly pairs: Tally;
  /** The number of violations by known fault. */
  readonly violations: Tally;
}

export interface SimulationReport extends Totals {
  readonly seed: number;
  readonly features: readonly string[];
  /** A checksum of all events in order, which is equal for the same seed, options and code. */
  readonly digest: string;
}

/** Time for commands before the first fault. */
const CALM_MS = 1_000;
/** Time for commands after the last fault, when most of them complete and affect each other. */
const BUSY_MS = 2_000;
/** The share of seeds that end with a gap alone, which no other fault makes longer. */
const LAST_GAP_RATE = 0.2;
const OVERLOAD_RATE = 0.1;
/** The share of seeds that end with the removal of all services. */
const REMOVAL_RATE = 0.3;
/** A heartbeat that a fault has lost can disconnect its node this much later. */
const AFTERMATH_MS = 8_000;
/** So many nodes have no manager, if the swarm is large enough. */
const PLAIN_WORKERS = 3;

export function sumUp(all: readonly Totals[]): Totals {
  const sumOf = (kind: 'faults' | 'counts' | 'pairs' | 'violations'): Tally => {
    const sums: Record<string, number> = {};
    for (const [name, count] of all.flatMap((one) => Object.entries(one[kind])))
      sums[name] = (sums[name] ?? 0) + count;
    return sums;
  };
  return {
    steps: all.reduce((sum, { steps }) => sum + steps, 0),
    virtualMs: all.reduce((sum, { virtualMs }) => sum + virtualMs, 0),
    faults: sumOf('faults'),
    counts: sumOf('counts'),
    pairs: sumOf('pairs'),
    violations: sumOf('violations'),
  };
}

/**
 * Simulates a swarm in virtual time: first with faults, while each step is checked, and then without faults, until
 * everything is running. Throws a SimulationFailure if a rule is broken. Only one simulation can run in a thread.
 */
export async function simulate(options: SimulationOptions): Promise<SimulationReport> {
  const { seed } = options;
  let plan: SwarmPlan | undefined = planSwarm(seed, options);
  const features = plan.features.map(({ name }) => name);
  const swarms: Totals[] = [];
  let digest = '';
  while (plan !== undefined) {
    const world = createWorld(plan, options);
    const pairs = watchPairs(world);
    const faults = await inVirtualTime(world, `seed ${seed} (${features.join(', ')})`, () => run(world));
    plan = await lossOf(world)?.nextSwarm();
    swarms.push(totalsOf(world, faults, pairs()));
    digest += world.schedule.digest().toString(16).padStart(8, '0');
  }
  return { seed, features, digest, ...sumUp(swarms) };
}

function lossOf({ parts }: World): Part['loss'] {
  return parts.find(({ loss }) => loss !== undefined)?.loss;
}

function createWorld(plan: SwarmPlan, options: SimulationOptions): World {
  const cluster = createCluster({ ...options, ...plan });
  const { inputs } = cluster;
  const nodes: NodeMachine[] = [];
  const counts = createCounts();
  const oracle = createOracle({ inputs, nodes, counts });
  const world: World = Object.assign(cluster, {
    plan,
    parts: [],
    shell: openShell(cluster),
    nodes,
    counts,
    oracle,
    backupOracle: createBackupOracle(inputs, oracle, counts),
    devices: new Map(),
    view: undefined,
    entries: createListeners<[StoreView]>(),
    isCalm: false,
    volumeChanges: createListeners<[Volume]>(),
    containerStarts: createListeners<[NodeMachine, Container]>(),
    ...(plan.inherited ?? { repositories: new Map(), versions: createVersions(), lastRow: 0 }),
  });
  for (const { disk } of world.machines) disk.isLying = options.hasLyingDisks === true;
  const managerCount = Math.max(1, Math.min(world.initialCount, plan.nodeNames.length - PLAIN_WORKERS));
  for (const [place, name] of plan.nodeNames.entries())
    addMachine(world, name).hasManager = place < managerCount;
  inputs.nodeOfManager = (raftId) => (raftId <= managerCount ? plan.nodeNames[raftId - 1] : undefined);
  inputs.watchers.push(watchStore(world), inputs.clusterCheck.noteApplied);
  world.containerStarts.add((machine, container) => {
    inputs.clusterCheck.noteStarted(container.task.id, machine.nodeId);
    oracle.noteStart(machine, container);
    for (const part of world.parts) checkRule(inputs, () => part.onStart?.(machine, container));
  });
  world.parts.push(...plan.features.map((feature) => feature.join(world)));
  return world;
}

function firstObjectsOf({ inputs, plan, parts }: World): readonly StoreObject[] {
  const manager = {
    raftId: 1,
    address: '',
    raftAddress: '',
    leader: true,
    reachability: 'reachable',
  } as const;
  const objects = firstObjects(plan.nodeNames, {
    newId: () => newId(inputs.random),
    beat: plan.scale.nodeBeat,
  });
  return objects.map((object) => {
    if (object.kind === 'node' && object.spec.role === 'manager') return { ...object, manager };
    if (object.kind !== 'cluster') return object;
    const spec = Object.assign({}, object.spec, ...parts.map(({ settings }) => settings));
    return { ...object, id: newId(inputs.random), spec };
  });
}

async function setUp(world: World): Promise<void> {
  await bootstrap(world, () => firstObjectsOf(world));
  for (const machine of world.nodes) startDaemon(world, machine);
  const isReady = ({ nodeId }: NodeMachine) => world.view?.nodes.get(nodeId)?.status.state === 'ready';
  await awaitRecovery(world, () => (world.nodes.every(isReady) ? undefined : 'the nodes do not connect'));
  await runCommands(world, async () => {
    for (const part of world.parts) await part.setUp?.();
  });
  await awaitRecovery(world, () => findUnfinished(world));
}

/** Returns the number of faults of each type. */
async function run(world: World): Promise<Tally> {
  const { plan, parts, inputs } = world;
  await setUp(world);
  const users = startUsers(world);
  await runFor(world, CALM_MS);
  const faults = startFaults(world);
  if ('durationMs' in plan.length) await runFor(world, plan.length.durationMs);
  else for (let count = 0; count < plan.length.steps; count++) await step(world);
  if (lossOf(world)?.isSudden() === true) return faults.counts;

  faults.heal();
  await runFor(world, BUSY_MS);
  users.rest();
  for (const part of parts) part.rest?.();
  await awaitRecovery(world, () => (users.isWaiting() ? 'a command does not end' : undefined));
  await repair(world);
  if (inputs.chance.happens(LAST_GAP_RATE)) {
    const isShort = inputs.chance.happens(0.6);
    if (isShort && world.view?.cluster?.spec.replaceAfterMs === undefined) inputs.gapCheck.expectNoLoss();
    if (isShort && presentManagers(world).length > 1 && inputs.chance.happens(0.4)) {
      breakLinkToLeader(world);
      await runFor(world, LONG_GAP_MS);
    } else makeGap(world, isShort ? SHORT_GAP_MS : LONG_GAP_MS);
    await repair(world);
  }
  if (inputs.chance.happens(OVERLOAD_RATE)) {
    await overloadManagers(world);
    await repair(world);
  }
  if (parts.some(({ calmCommands }) => calmCommands !== undefined)) {
    await runFor(world, AFTERMATH_MS);
    await repair(world);
    inputs.gapCheck.allowLosses();
  }
  world.isCalm = true;
  for (const command of parts.flatMap(({ calmCommands = [] }) => calmCommands)) {
    await runCommands(world, command);
    await repair(world);
  }
  for (const part of parts) await part.finish?.();
  if (lossOf(world) === undefined && inputs.chance.happens(REMOVAL_RATE)) await endServices(world);
  return faults.counts;
}

function repair(world: World): Promise<void> {
  const repairAll = async (): Promise<void> => {
    await activateNodes(world);
    for (const part of world.parts) await part.repair?.();
  };
  return repairUntil(world, repairAll, () => findUnfinished(world));
}

/** Removes all services, and waits until their tasks have ended in the correct order. */
function endServices(world: World): Promise<void> {
  world.inputs.clusterCheck.expectCalm();
  const removeAll = async (): Promise<void> => {
    for (const { id, spec } of servicesOf(world))
      await world.shell.onLeader(`service rm ${spec.name}`, ({ api }) =>
        api.removeService({ reference: id }),
      );
  };
  const isBusy = ({ keeper }: NodeMachine) => runningContainers(keeper).length > 0;
  return repairUntil(world, removeAll, () =>
    members(world).some(isBusy) ? 'the tasks of removed services do not end' : undefined,
  );
}

function totalsOf(
  { inputs, parts, steps, schedule, violations }: World,
  faults: Tally,
  pairs: readonly string[],
): Totals {
  const { network, consensusCheck, clusterCheck, gapCheck } = inputs;
  return {
    steps,
    virtualMs: Math.round(schedule.nowMs()),
    faults,
    violations,
    pairs: Object.fromEntries(pairs.map((name) => [name, 1])),
    counts: Object.assign(
      { leaders: consensusCheck.leaderCount(), committed: consensusCheck.highestCommit() },
      network.counts,
      clusterCheck.counts(),
      gapCheck.counts(),
      ...parts.map((part) => part.counts?.()),
    ),
  };
}
