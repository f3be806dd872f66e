import { SHORT_GAP_MS } from '../checks/gap-check.ts';
import type { NodeMachine } from '../node/machine.ts';
import { runningContainers } from '../node/machine.ts';
import { killDaemon, startDaemon } from '../node/node.ts';
import type { SimProcess } from '../world/schedule.ts';
import { WORLD } from '../world/schedule.ts';
import { leader, presentManagers, start } from './cluster.ts';
import type { ManagerMachine } from './manager.ts';
import { stopManager } from './manager.ts';
import { pickByWeight } from './users.ts';
import type { Fault, Undo, World } from './world.ts';
import { members } from './world.ts';

/** The mean time between two faults. */
const PAUSE_MS = 600;
const MAX_DOWN_MS = 5_000;
export const MAX_CUT_MS = 6_000;
/** Long enough for a node to be down. */
export const LONG_GAP_MS = 22_000;
const MAX_STORM_MS = 4_000;
const MAX_CLOCK_OFFSET_MS = 500;

export interface Faults {
  /** The number of faults of each type. */
  readonly counts: Readonly<Record<string, number>>;
  /** Ends all faults, and starts all machines again. */
  heal(): void;
}

export function liveManager(world: World): ManagerMachine | undefined {
  const live = presentManagers(world).filter(({ running }) => running !== undefined);
  return live.length === 0 ? undefined : world.inputs.chance.pick(live);
}

/** Mostly returns one of the preferred nodes: by default, one that has something to lose. */
export function liveNode(
  world: World,
  isPreferred = ({ volumes, keeper }: NodeMachine) => volumes.folders.size + keeper.containers.size > 0,
): NodeMachine | undefined {
  const { chance } = world.inputs;
  const live = members(world).filter(({ daemon }) => daemon !== undefined);
  const preferred = live.filter(isPreferred);
  const candidates = preferred.length > 0 && chance.happens(0.8) ? preferred : live;
  return candidates.length === 0 ? undefined : chance.pick(candidates);
}

function machineNames(world: World): readonly string[] {
  return [...presentManagers(world), ...world.nodes].map(({ name }) => name);
}

export function crash(
  world: World,
  undo: Undo,
  machine: ManagerMachine | undefined,
  isPowerCut: boolean,
): void {
  if (machine?.running === undefined) return;
  // Most power failures happen during a write.
  if (isPowerCut && world.inputs.chance.happens(0.7)) machine.isDoomed = true;
  else stopManager(machine, isPowerCut, world.inputs);
  undo(MAX_DOWN_MS, () => {
    machine.isDoomed = false;
    machine.isCutDue = false;
    start(world, machine);
  });
}

export function stopForAWhile(world: World, undo: Undo, machine: NodeMachine, isReboot: boolean): void {
  const { chance, scale } = world.inputs;
  killDaemon(world, machine, isReboot);
  undo(chance.pick([1_000, scale.maxAwayMs]), () => startDaemon(world, machine));
}

/** Cuts the links from a group of machines to the others. Returns a function that repairs them. */
function cutLinks(world: World, side: readonly string[], isOneWay: boolean): () => void {
  const { network, log } = world.inputs;
  const others = machineNames(world).filter((name) => !side.includes(name));
  const links = side.flatMap((inner) =>
    others.flatMap((outer) =>
      isOneWay ? [`${inner}>${outer}`] : [`${inner}>${outer}`, `${outer}>${inner}`],
    ),
  );
  log('info', 'Machines are cut off.', { side: side.join(), isOneWay });
  for (const link of links) network.cut.add(link);
  return () => {
    for (const link of links) network.cut.delete(link);
  };
}

export function cut(world: World, undo: Undo, side: readonly string[]): void {
  const { chance, scale } = world.inputs;
  undo(scale.maxAwayMs, cutLinks(world, side, chance.happens(0.35)));
}

/** Cuts off a node, or the leader with its node, for this time, even beyond the end of the other faults. */
export function makeGap(world: World, durationMs: number): void {
  const { chance, schedule, nodeOfManager } = world.inputs;
  const manager = chance.happens(0.3) ? leader(world) : undefined;
  const hasReplicas = ({ keeper }: NodeMachine) =>
    runningContainers(keeper).some(({ task }) => task.slot > 0);
  const side =
    manager === undefined
      ? [liveNode(world, hasReplicas)?.name]
      : [manager.name, nodeOfManager?.(manager.raftId)];
  schedule.after(
    WORLD,
    durationMs,
    'gap ends',
    cutLinks(
      world,
      side.filter((name) => name !== undefined),
      false,
    ),
  );
}

/** Breaks only the link between a node and the leader, for longer than a node may be away. */
export function breakLinkToLeader(world: World): void {
  const { chance, schedule, network, log } = world.inputs;
  const [node, manager] = [liveNode(world)?.name, leader(world)?.name];
  if (node === undefined || manager === undefined) return;
  const [forth, back] = [`${node}>${manager}`, `${manager}>${node}`];
  const links = chance.pick([[forth], [back], [forth, back]]);
  log('info', 'A link breaks.', { links: links.join() });
  for (const link of links) network.cut.add(link);
  schedule.after(WORLD, LONG_GAP_MS, 'link repaired', () => {
    for (const link of links) network.cut.delete(link);
  });
}

function pauseProcess({ schedule, inputs }: World, process: SimProcess | undefined, maxMs: number): void {
  if (process !== undefined) process.pausedUntilMs = schedule.nowMs() + inputs.chance.below(maxMs);
}

function cutAllPower(world: World, undo: Undo): void {
  for (const machine of presentManagers(world)) crash(world, undo, machine, true);
  for (const machine of members(world)) stopForAWhile(world, undo, machine, true);
  world.inputs.clusterCheck.noteAllDown();
}

function partition(world: World, undo: Undo): void {
  const { chance } = world.inputs;
  const side = machineNames(world).filter(() => chance.happens(0.4));
  undo(MAX_CUT_MS, cutLinks(world, side, chance.happens(0.35)));
}

function storm({ inputs: { network, chance } }: World, undo: Undo): void {
  network.faults.lossRate = chance.fraction() * 0.4;
  network.faults.duplicateRate = chance.fraction() * 0.3;
  network.faults.lateRate = chance.fraction() * 0.2;
  undo(MAX_STORM_MS, () => Object.assign(network.faults, { lossRate: 0, duplicateRate: 0, lateRate: 0 }));
}

function jumpClock(world: World): void {
  const process = liveManager(world)?.running?.process;
  if (process === undefined) return;
  process.clockOffsetMs = Math.round((world.inputs.chance.fraction() - 0.5) * 2 * MAX_CLOCK_OFFSET_MS);
}

export function cutOffLeader(world: World, undo: Undo): void {
  const machine = leader(world);
  if (machine !== undefined) cut(world, undo, [machine.name]);
}

/** Returns the faults that hit the leader, or the node that `choose` returns. */
export function faultsOfOneMachine(choose: (world: World) => NodeMachine | undefined): readonly Fault[] {
  const ofNode =
    (happen: (world: World, undo: Undo, machine: NodeMachine) => void): Fault[2] =>
    (world, undo) => {
      const machine = choose(world);
      if (machine !== undefined) happen(world, undo, machine);
    };
  return [
    [5, 'killed daemons', ofNode((world, undo, machine) => stopForAWhile(world, undo, machine, false))],
    [2, 'reboots', ofNode((world, undo, machine) => stopForAWhile(world, undo, machine, true))],
    [3, 'nodes cut off', ofNode((world, undo, { name }) => cut(world, undo, [name]))],
    [2, 'paused daemons', ofNode((world, _undo, { daemon }) => pauseProcess(world, daemon?.process, 8_000))],
    [
      4,
      'killed leaders',
      (world, undo) => crash(world, undo, leader(world), world.inputs.chance.happens(0.3)),
    ],
    [4, 'leaders cut off', cutOffLeader],
  ];
}

/** The faults of every swarm. */
const FAULTS: readonly Fault[] = [
  ...faultsOfOneMachine(liveNode),
  [1, 'power cuts of everything', cutAllPower],
  [3, 'paused managers', (world) => pauseProcess(world, liveManager(world)?.running?.process, 4_000)],
  [5, 'partitions', partition],
  [3, 'storms', storm],
  [4, 'short gaps', (world) => makeGap(world, world.inputs.chance.fraction() * SHORT_GAP_MS)],
  [1, 'long gaps', (world) => makeGap(world, LONG_GAP_MS)],
  [2, 'broken links to the leader', breakLinkToLeader],
  [1, 'clock jumps', jumpClock],
];

/** Starts the faults of every swarm and those of the features, until `heal` is called. */
export function startFaults(world: World): Faults {
  const faults = [...FAULTS, ...world.parts.flatMap((part) => part.faults ?? [])];
  const { schedule, chance, scale, log } = world.inputs;
  const counts: Record<string, number> = Object.fromEntries(faults.map(([, name]) => [name, 0]));
  const lasting = new Set<() => void>();

  const undo: Undo = (maxMs, end) => {
    const endOnce = (): void => {
      if (lasting.delete(endOnce)) end();
    };
    lasting.add(endOnce);
    schedule.after(WORLD, chance.fraction() * maxMs, 'fault ends', endOnce);
  };
  const scheduleNext = (): void => {
    const delayMs = -Math.log(1 - chance.fraction()) * PAUSE_MS * scale.faultPause;
    schedule.after(WORLD, delayMs, 'fault', () => {
      if (world.isHealed) return;
      const [, name, happen] = pickByWeight(chance, faults);
      counts[name] = (counts[name] ?? 0) + 1;
      log('info', `Fault: ${name}.`);
      happen(world, undo);
      scheduleNext();
    });
  };
  world.isHealed = false;
  scheduleNext();
  return {
    counts,
    heal: () => {
      log('info', 'The faults end.');
      world.isHealed = true;
      for (const end of [...lasting]) end();
      for (const machine of [...world.machines, ...world.nodes]) pauseProcess(world, machine.process(), 0);
    },
  };
}
