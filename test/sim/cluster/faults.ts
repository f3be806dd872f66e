import { SHORT_GAP_MS } from '../checks/gap-check.ts';
import { WORLD } from '../world/schedule.ts';
import type { AgentMachine } from './agent.ts';
import type { Inputs } from './inputs.ts';
import type { ManagerMachine } from './manager.ts';

/** The mean time between two faults. */
const PAUSE_MS = 600;
const MAX_DOWN_MS = 5_000;
const MAX_PAUSE_MS = 4_000;
const MAX_CUT_MS = 6_000;
/** Long enough for a node to be down. */
export const LONG_GAP_MS = 22_000;
const MAX_STORM_MS = 4_000;
const MAX_CLOCK_OFFSET_MS = 500;

interface NamedAgent {
  readonly name: string;
}

/** The machines, and what can be done to them. */
export interface Targets<Agent extends NamedAgent = NamedAgent> {
  readonly inputs: Inputs;
  readonly managers: () => readonly ManagerMachine[];
  readonly agents: readonly Agent[];
  readonly kill: (machine: ManagerMachine, isPowerCut: boolean) => void;
  readonly start: (machine: ManagerMachine) => void;
  killAgent(machine: Agent, isReboot: boolean): void;
  startAgent(machine: Agent): void;
  readonly replayOld: () => void;
}

/** The number of faults of each type. */
export type FaultCounts = Readonly<Record<string, number>>;

export interface Faults {
  counts(): FaultCounts;
  /** Ends all faults, and starts all machines again. */
  heal(): void;
}

export type Fault<Agent extends NamedAgent> = readonly [
  weight: number,
  name: string,
  happen: (targets: Targets<Agent>, undo: Undo) => void,
];
/** Ends a fault after a random time, or when all faults end. */
export type Undo = (maxMs: number, end: () => void) => void;

function liveManager({ inputs, managers }: Targets): ManagerMachine | undefined {
  const live = managers().filter(({ running, isRetired }) => running !== undefined && !isRetired);
  return live.length === 0 ? undefined : inputs.chance.pick(live);
}

export function leader({ managers }: Targets): ManagerMachine | undefined {
  return managers().find(({ running }) => running?.leading !== undefined);
}

export function crash(
  targets: Targets,
  undo: Undo,
  machine: ManagerMachine | undefined,
  isPowerCut: boolean,
): void {
  if (machine === undefined) return;
  // Most power failures happen during a write.
  if (isPowerCut && targets.inputs.chance.happens(0.7)) machine.isDoomed = true;
  else targets.kill(machine, isPowerCut);
  undo(MAX_DOWN_MS, () => {
    machine.isDoomed = false;
    machine.isCutDue = false;
    targets.start(machine);
  });
}

function stopForAWhile(
  targets: Targets<AgentMachine>,
  undo: Undo,
  machine: AgentMachine,
  isReboot: boolean,
): void {
  const isRunning = machine.running !== undefined;
  targets.killAgent(machine, isReboot);
  if (!isRunning) return;
  undo(MAX_DOWN_MS, () => targets.startAgent(machine));
}

/** Cuts all links between one group of machines and the others, in one or both directions. */
export function cut(targets: Targets, undo: Undo, side: ReadonlySet<string>): void {
  const { network, chance } = targets.inputs;
  const names = [...targets.managers(), ...targets.agents].map(({ name }) => name);
  const isOneWay = chance.happens(0.35);
  const links: string[] = [];
  for (const from of names) {
    for (const to of names) {
      if (side.has(from) && !side.has(to)) {
        links.push(`${from}>${to}`);
        if (!isOneWay) links.push(`${to}>${from}`);
      }
    }
  }
  for (const link of links) network.cut.add(link);
  undo(MAX_CUT_MS, () => {
    for (const link of links) network.cut.delete(link);
  });
}

/**
 * Cuts off a machine completely for this time, even beyond the end of the other faults: the leader's with its node, or
 * that of a node with running replicas.
 */
export function makeGap(targets: Targets<AgentMachine>, durationMs: number): void {
  const { network, chance, schedule, nodeOfManager } = targets.inputs;
  const laden = targets.agents.flatMap((agent) =>
    [...agent.records.values()].flatMap(({ task, container }) =>
      container?.exit === null && task.slot > 0 ? agent : [],
    ),
  );
  const manager = chance.happens(0.3) ? leader(targets) : undefined;
  const side =
    manager === undefined
      ? [chance.pick(laden.length > 0 ? laden : targets.agents).name]
      : [manager.name, nodeOfManager?.(manager.raftId) ?? ''];
  const others = [...targets.managers(), ...targets.agents]
    .map(({ name }) => name)
    .filter((name) => !side.includes(name));
  const links = side.flatMap((inner) =>
    others.flatMap((outer) => [`${inner}>${outer}`, `${outer}>${inner}`]),
  );
  for (const link of links) network.cut.add(link);
  schedule.after(WORLD, durationMs, 'gap ends', () => {
    for (const link of links) network.cut.delete(link);
  });
}

function slowDown({ inputs }: Targets, undo: Undo, machine: ManagerMachine | undefined): void {
  const process = machine?.running?.process;
  if (process === undefined) return;
  process.slowness = 2 + inputs.chance.below(8);
  undo(MAX_CUT_MS, () => {
    process.slowness = 1;
  });
}

export const FAULTS: readonly Fault<AgentMachine>[] = [
  [3, 'crashes', (targets, undo) => crash(targets, undo, liveManager(targets), false)],
  [6, 'power cuts', (targets, undo) => crash(targets, undo, liveManager(targets), true)],
  [4, 'power cuts of the leader', (targets, undo) => crash(targets, undo, leader(targets), true)],
  [
    1,
    'power cuts of all',
    (targets, undo) => {
      for (const machine of targets.managers()) {
        if (machine.running !== undefined && !machine.isRetired) crash(targets, undo, machine, true);
      }
    },
  ],
  [
    1,
    'power cuts of everything',
    (targets, undo) => {
      for (const machine of targets.managers()) {
        if (machine.running !== undefined && !machine.isRetired) crash(targets, undo, machine, true);
      }
      for (const machine of targets.agents) stopForAWhile(targets, undo, machine, true);
      targets.inputs.clusterCheck.noteAllDown();
    },
  ],
  [
    4,
    'pauses',
    (targets) => {
      const process = liveManager(targets)?.running?.process;
      const { schedule, chance } = targets.inputs;
      if (process !== undefined) process.pausedUntilMs = schedule.nowMs() + chance.fraction() * MAX_PAUSE_MS;
    },
  ],
  [3, 'slow spells', (targets, undo) => slowDown(targets, undo, liveManager(targets))],
  [
    5,
    'slow leaders cut off',
    (targets, undo) => {
      // A slow leader notices late that the others have elected another one.
      const machine = leader(targets);
      if (machine === undefined) return;
      slowDown(targets, undo, machine);
      cut(targets, undo, new Set([machine.name]));
    },
  ],
  [
    7,
    'partitions',
    (targets, undo) => {
      const { chance } = targets.inputs;
      const names = [...targets.managers(), ...targets.agents].map(({ name }) => name);
      cut(targets, undo, new Set(names.filter(() => chance.happens(0.4))));
    },
  ],
  [
    5,
    'leaders cut off',
    (targets, undo) => {
      const machine = leader(targets);
      if (machine !== undefined) cut(targets, undo, new Set([machine.name]));
    },
  ],
  [
    4,
    'storms',
    ({ inputs: { network, chance } }, undo) => {
      network.faults.lossRate = chance.fraction() * 0.4;
      network.faults.duplicateRate = chance.fraction() * 0.3;
      network.faults.lateRate = chance.fraction() * 0.2;
      undo(MAX_STORM_MS, () => {
        network.faults.lossRate = 0;
        network.faults.duplicateRate = 0;
        network.faults.lateRate = 0;
      });
    },
  ],
  [6, 'short gaps', (targets) => makeGap(targets, targets.inputs.chance.fraction() * SHORT_GAP_MS)],
  [1, 'long gaps', (targets) => makeGap(targets, LONG_GAP_MS)],
  [2, 'old messages again', ({ replayOld }) => replayOld()],
  [
    2,
    'clock jumps',
    (targets) => {
      const process = liveManager(targets)?.running?.process;
      if (process !== undefined) {
        process.clockOffsetMs = Math.round(
          (targets.inputs.chance.fraction() - 0.5) * 2 * MAX_CLOCK_OFFSET_MS,
        );
      }
    },
  ],
  [
    4,
    'agent crashes',
    (targets, undo) => {
      const live = targets.agents.filter(({ running }) => running !== undefined);
      if (live.length === 0) return;
      const machine = targets.inputs.chance.pick(live);
      stopForAWhile(targets, undo, machine, targets.inputs.chance.happens(0.4));
    },
  ],
  [
    2,
    'nodes with less memory',
    (targets, undo) => {
      const laden = targets.agents.filter(
        ({ running, records }) => running !== undefined && records.size > 1,
      );
      if (laden.length === 0) return;
      const machine = targets.inputs.chance.pick(laden);
      machine.memoryBytes = (1 + targets.inputs.chance.below(6)) * 2 ** 30;
      stopForAWhile(targets, undo, machine, false);
    },
  ],
];

/** Starts random faults until `heal` is called. */
export function startFaults<Agent extends NamedAgent>(
  faults: readonly Fault<Agent>[],
  targets: Targets<Agent>,
): Faults {
  const totalWeight = faults.reduce((sum, [weight]) => sum + weight, 0);
  const { schedule, chance } = targets.inputs;
  const counts: Record<string, number> = Object.fromEntries(faults.map(([, name]) => [name, 0]));
  const lasting = new Set<() => void>();
  let isHealed = false;

  const undo: Undo = (maxMs, end) => {
    const endOnce = (): void => {
      if (lasting.delete(endOnce)) end();
    };
    lasting.add(endOnce);
    schedule.after(WORLD, chance.fraction() * maxMs, 'fault ends', endOnce);
  };
  const scheduleNext = (): void => {
    const delayMs = -Math.log(1 - chance.fraction()) * PAUSE_MS * targets.inputs.scale.faultPause;
    schedule.after(WORLD, delayMs, 'fault', () => {
      if (isHealed) return;
      let draw = chance.below(totalWeight);
      const fault = faults.find(([weight]) => {
        draw -= weight;
        return draw < 0;
      });
      if (fault !== undefined) {
        const [, name, happen] = fault;
        counts[name] = (counts[name] ?? 0) + 1;
        targets.inputs.log('info', `Fault: ${name}.`);
        happen(targets, undo);
      }
      scheduleNext();
    });
  };
  scheduleNext();
  return {
    counts: () => counts,
    heal: () => {
      isHealed = true;
      for (const end of [...lasting]) end();
      for (const { running } of targets.managers()) {
        if (running !== undefined) running.process.pausedUntilMs = 0;
      }
    },
  };
}
