import { crash, cut, type Fault, leader, type Targets, type Undo } from '../faults.ts';
import type { NodeMachine } from './machine.ts';
import { killDaemon } from './node.ts';
import { members, NODE_COUNT } from './node-commands.ts';
import type { VolumeWorld } from './world.ts';

/** Long enough for the managers to mark a node as down. */
const MAX_AWAY_MS = 20_000;
const MAX_PAUSE_MS = 8_000;

type NodeTargets = Targets<NodeMachine>;

/** Returns the faults of the scenario. Most of those of nodes hit one that has something to lose. */
export function faultsOf(world: VolumeWorld): readonly Fault<NodeMachine>[] {
  const { chance, schedule } = world.inputs;
  const victim = (): NodeMachine | undefined => {
    const live = members(world).filter(({ daemon }) => daemon !== undefined);
    const laden = live.filter(({ volumes }) => volumes.folders.size > 0);
    const candidates = laden.length > 0 && chance.happens(0.8) ? laden : live;
    return candidates.length === 0 ? undefined : chance.pick(candidates);
  };
  const ofNode =
    (happen: (machine: NodeMachine, targets: NodeTargets, undo: Undo) => void) =>
    (targets: NodeTargets, undo: Undo) => {
      const machine = victim();
      if (machine !== undefined) happen(machine, targets, undo);
    };
  const kill = (isReboot: boolean) =>
    ofNode((machine, targets, undo) => {
      targets.killAgent(machine, isReboot);
      undo(chance.pick([1_000, MAX_AWAY_MS]), () => targets.startAgent(machine));
    });
  const longer =
    (undo: Undo): Undo =>
    (_maxMs, end) =>
      undo(MAX_AWAY_MS, end);
  return [
    [5, 'killed daemons', kill(false)],
    [2, 'reboots', kill(true)],
    [4, 'nodes cut off', ofNode(({ name }, targets, undo) => cut(targets, longer(undo), new Set([name])))],
    [
      2,
      'paused daemons',
      ofNode(({ daemon }) => {
        if (daemon !== undefined)
          daemon.process.pausedUntilMs = schedule.nowMs() + chance.below(MAX_PAUSE_MS);
      }),
    ],
    [
      2,
      'lost nodes',
      ofNode((machine) => {
        if (members(world).length < NODE_COUNT) return;
        machine.membership = 'lost';
        killDaemon(world, machine, true);
      }),
    ],
    [4, 'killed leaders', (targets, undo) => crash(targets, undo, leader(targets), chance.happens(0.3))],
    [
      2,
      'leaders cut off',
      (targets, undo) => {
        const machine = leader(targets);
        if (machine !== undefined) cut(targets, longer(undo), new Set([machine.name]));
      },
    ],
  ];
}
