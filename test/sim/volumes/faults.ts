import { crash, cut, type Fault, leader, type Targets, type Undo } from '../cluster/faults.ts';
import type { VolumeWorld } from '../cluster/world.ts';
import { members, NODE_COUNT } from '../features/volumes/node-commands.ts';
import type { NodeMachine } from '../node/machine.ts';
import { killDaemon } from '../node/node.ts';
import { WORLD } from '../world/schedule.ts';

/** Long enough for the managers to mark a node as down. */
const MAX_AWAY_MS = 20_000;
const MAX_STEP_MS = 5_000;
const MAX_PAUSE_MS = 8_000;

type NodeTargets = Targets<NodeMachine>;

/** Returns the faults of the scenario. Most of those of nodes hit one that has something to lose. */
export function faultsOf(world: VolumeWorld): readonly Fault<NodeMachine>[] {
  const { chance, schedule } = world.inputs;
  /** The nodes that a fault in the middle of a step chooses from. */
  let involved: readonly string[] = [];
  const victim = (): NodeMachine | undefined => {
    const live = members(world).filter(({ daemon }) => daemon !== undefined);
    const laden = live.filter(({ nodeId, volumes }) =>
      involved.length > 0 ? involved.includes(nodeId) : volumes.folders.size > 0,
    );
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
  const faults: readonly Fault<NodeMachine>[] = [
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
  const ambush = (targets: NodeTargets, undo: Undo): void =>
    whenVolumeIsBusy(world, (nodeIds) => {
      const [, , happen] = chance.pick(faults);
      involved = nodeIds;
      happen(targets, undo);
      involved = [];
    });
  return [...faults, [10, 'faults in the middle of a step', ambush]];
}

/** Calls `act` soon after the next step of a move or a hold, with the nodes that take part in it. */
function whenVolumeIsBusy(world: VolumeWorld, act: (nodeIds: readonly string[]) => void): void {
  const { chance, schedule } = world.inputs;
  const unwatch = world.volumeChanges.add(({ nodeId, move, hold }) => {
    if ((move === undefined && hold === undefined) || (move?.phase === 'copying' && chance.happens(0.7)))
      return;
    unwatch();
    schedule.after(WORLD, chance.fraction() ** 2 * MAX_STEP_MS, 'fault', () => {
      if (!world.isHealed) act([nodeId, move?.toNodeId ?? nodeId]);
    });
  });
}
