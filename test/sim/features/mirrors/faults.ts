import { presentManagers } from '../../cluster/cluster.ts';
import { crash, faultsOfOneMachine, liveNode } from '../../cluster/faults.ts';
import { type Fault, members, type Undo, type World } from '../../cluster/world.ts';
import type { NodeMachine } from '../../node/machine.ts';
import { killDaemon, startDaemon } from '../../node/node.ts';
import { WORLD } from '../../world/schedule.ts';
import type { Machines } from './machines.ts';

/** Long enough for a failover. */
const MAX_AWAY_MS = 50_000;
const MAX_STEP_MS = 2_000;

export function cutBetween(
  { inputs: { network } }: World,
  one: string,
  others: readonly string[],
): () => void {
  const links = others.flatMap((other) => [`${one}>${other}`, `${other}>${one}`]);
  for (const link of links) network.cut.add(link);
  return () => {
    for (const link of links) network.cut.delete(link);
  };
}

function faultsOfCopies(world: World, { kernelOf }: Machines): readonly Fault[] {
  const { chance, schedule } = world.inputs;
  const hasRole = (role: string) => (machine: NodeMachine) =>
    [...kernelOf(machine).devices.values()].some((device) => device.role === role);
  const victim = () => liveNode(world, hasRole(chance.pick(['primary', 'primary', 'secondary'])));
  const lasting =
    (begin: (machine: NodeMachine) => () => void, maxMs = MAX_AWAY_MS): Fault[2] =>
    (_world, undo) => {
      const machine = victim();
      if (machine !== undefined) undo(maxMs, begin(machine));
    };
  const cutFrom = (others: () => readonly { readonly name: string }[]) =>
    lasting(({ name }) =>
      cutBetween(
        world,
        name,
        others().map((other) => other.name),
      ),
    );
  const stop = (isReboot: boolean) =>
    lasting((machine) => {
      killDaemon(world, machine, isReboot);
      return () => startDaemon(world, machine);
    });
  const freeze = lasting((machine) => {
    const untilMs = schedule.nowMs() + chance.below(MAX_AWAY_MS / 2);
    Object.assign(machine.daemon?.process ?? {}, { pausedUntilMs: untilMs });
    kernelOf(machine).isPaused = true;
    schedule.after(WORLD, untilMs - schedule.nowMs(), 'machine wakes', () => {
      kernelOf(machine).isPaused = false;
    });
    return () => undefined;
  });
  const failDisk = lasting((machine) => {
    const backings = [...kernelOf(machine).backings.values()].filter(() => chance.happens(0.8));
    for (const backing of backings) backing.hasFailed = true;
    return () => {
      for (const backing of backings) backing.hasFailed = false;
    };
  }, MAX_AWAY_MS / 4);
  // The primary writes on without asking, and its daemon cannot tell the managers.
  const loseUnseen: Fault[2] = (_world, undo) => {
    const [primary, secondary] = ['primary', 'secondary'].map((role) => members(world).find(hasRole(role)));
    if (primary === undefined || secondary === undefined) return;
    const backings = [...kernelOf(secondary).backings.values()];
    for (const machine of [primary, secondary]) killDaemon(world, machine, false);
    for (const backing of backings) backing.hasFailed = true;
    undo(MAX_AWAY_MS / 5, () => {
      for (const backing of backings) backing.hasFailed = false;
      for (const machine of [primary, secondary]) killDaemon(world, machine, true);
      startDaemon(world, secondary);
      schedule.after(WORLD, chance.below(MAX_AWAY_MS), 'power returns', () => startDaemon(world, primary));
    });
  };
  return [
    [4, 'lost primaries after an unseen failure of a disk', loseUnseen],
    [8, 'copies without power', stop(true)],
    [3, 'copies without a daemon', stop(false)],
    [5, 'frozen machines', freeze],
    [10, 'failed disks of copies', failDisk],
    [6, 'cuts between copies', cutFrom(() => members(world))],
    [4, 'copies cut from the managers', cutFrom(() => world.machines)],
    [8, 'copies cut from all', cutFrom(() => [...members(world), ...world.machines])],
    ...faultsOfOneMachine(victim),
  ];
}

function loseQuorum(world: World, undo: Undo): void {
  for (const manager of presentManagers(world).slice(0, 2)) crash(world, undo, manager, false);
}

export function mirrorFaults(world: World, machines: Machines): readonly Fault[] {
  const { chance, schedule } = world.inputs;
  const faults = faultsOfCopies(world, machines);
  const ambush: Fault[2] = (_world, undo) => {
    const unwatch = world.volumeChanges.add(({ mirror }) => {
      if (mirror === undefined || chance.happens(0.7)) return;
      unwatch();
      schedule.after(WORLD, chance.fraction() ** 2 * MAX_STEP_MS, 'fault', () => {
        if (!world.isHealed) chance.pick(faults)[2](world, undo);
      });
    });
  };
  return [...faults, [3, 'lost quorums', loseQuorum], [20, 'faults after a step of a mirror', ambush]];
}
