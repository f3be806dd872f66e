import { leader, presentManagers } from '../../cluster/cluster.ts';
import { crash, cut, cutOffLeader, liveManager, MAX_CUT_MS } from '../../cluster/faults.ts';
import type { ManagerMachine } from '../../cluster/manager.ts';
import type { Fault, Feature, Undo, World } from '../../cluster/world.ts';
import { createClients } from './clients.ts';
import { checkHandOver, hangDisk } from './hanging-disks.ts';
import { checkNewVoter } from './new-voters.ts';
import { createOperator } from './operator.ts';

const CLIENT_COUNT = 5;

function slowDown({ inputs }: World, undo: Undo, machine: ManagerMachine | undefined): void {
  const process = machine?.running?.process;
  if (process === undefined) return;
  process.slowness = 2 + inputs.chance.below(8);
  undo(MAX_CUT_MS, () => {
    process.slowness = 1;
  });
}

/** A slow leader notices late that the others have elected another one. */
function cutOffSlowLeader(world: World, undo: Undo): void {
  slowDown(world, undo, leader(world));
  cutOffLeader(world, undo);
}

/** When it wakes up, the requests of clients are waiting, and it still takes itself for the leader. */
function freezeLeader(world: World, undo: Undo): void {
  const { schedule, chance, scale } = world.inputs;
  const process = leader(world)?.process();
  if (process === undefined) return;
  process.pausedUntilMs = schedule.nowMs() + (1_000 + chance.below(3_000)) * scale.beat;
  if (chance.happens(0.5)) cutOffLeader(world, undo);
}

/** The managers that have joined begin as learners, who must not elect the voter. */
function cutOffWithLearners(world: World, undo: Undo): void {
  const names = world.machines.map(({ name }) => name);
  cut(world, undo, [
    world.inputs.chance.pick(names.slice(0, world.initialCount)),
    ...names.slice(world.initialCount),
  ]);
}

function cutPowerOfManagers(world: World, undo: Undo): void {
  for (const machine of presentManagers(world)) crash(world, undo, machine, true);
}

const FAULTS: readonly Fault[] = [
  [3, 'crashes', (world, undo) => crash(world, undo, liveManager(world), false)],
  [6, 'power cuts', (world, undo) => crash(world, undo, liveManager(world), true)],
  [3, 'power cuts of the leader', (world, undo) => crash(world, undo, leader(world), true)],
  [1, 'power cuts of all managers', cutPowerOfManagers],
  [3, 'slow spells', (world, undo) => slowDown(world, undo, liveManager(world))],
  [8, 'slow leaders cut off', cutOffSlowLeader],
  [10, 'frozen leaders', freezeLeader],
  [8, 'voters cut off with learners', cutOffWithLearners],
  [4, 'hanging disks', hangDisk],
  [5, 'old messages again', ({ threads }) => threads.replayOld()],
];

/** Clients read and write registers, and an operator changes the managers. */
export const CONSENSUS: Feature = {
  name: 'consensus',
  isBrisk: true,
  managerCounts: [3, 3, 5],
  join(world) {
    const { inputs, machines, threads } = world;
    const clients = createClients(CLIENT_COUNT, inputs, () => presentManagers(world));
    const operator = createOperator(inputs, machines, world.initialCount);
    let hasTriedNewVoter = false;
    return {
      users: [...clients.users, operator.user],
      faults: FAULTS,
      // A manager that began with a snapshot only has the index of the others after the next entry.
      repair: () => operator.settle().then(clients.runOne),
      finish: async () => {
        clients.checkHistories();
        await checkHandOver(world);
        hasTriedNewVoter = await checkNewVoter(world);
      },
      counts: () => ({
        ...clients.counts(),
        ...operator.counts(),
        'leaders lost after a promotion': Number(hasTriedNewVoter),
        'torn writes': machines.reduce((sum, { disk }) => sum + disk.tornWrites(), 0),
        snapshots: threads.snapshotsDelivered(),
      }),
    };
  },
};
