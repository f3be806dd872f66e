import type { Mount } from '../../../../lib/domain/container-spec.ts';
import type { ServiceSpec } from '../../../../lib/domain/objects.ts';
import { faultsOfOneMachine, liveNode } from '../../cluster/faults.ts';
import { MEMBERS, MOUNTS, OF_SLOT, SEPARATE, volumesOf } from '../../cluster/mounts.ts';
import { runCommands } from '../../cluster/users.ts';
import type { Command, Feature, Undo, World } from '../../cluster/world.ts';
import { members, serviceNamed, servicesOf } from '../../cluster/world.ts';
import { WORLD } from '../../world/schedule.ts';
import type { Subject, VolumeCommand } from './commands.ts';
import { createAfterReader, createService, SERVICE_COMMANDS, VOLUME_COMMANDS } from './commands.ts';
import { loseNode, loseOwnFolder } from './node-commands.ts';
import type { User } from './orders.ts';
import { listAllBackups, repairNodes, takeWaysOut, unfinishedWork } from './repair.ts';

const MEAN_PAUSE_MS = 1_000;
const GRACE_MS = 4_000;
const MAX_STEP_MS = 5_000;
/** Short enough for many faults to end with a node that is down. */
const REPLACE_AFTER_MS = 7_000;

function withMounts(spec: ServiceSpec): ServiceSpec {
  const volumes = MOUNTS[spec.name];
  if (volumes === undefined) return spec;
  const mounts = (volumes === MEMBERS ? [OF_SLOT] : volumes).map(
    (source): Mount => ({
      kind: 'volume',
      source,
      target: source === OF_SLOT ? '/member' : `/${source}`,
      readOnly: false,
    }),
  );
  const task = { ...spec.task, container: { ...spec.task.container, stopGracePeriodMs: GRACE_MS, mounts } };
  if (volumes.includes(SEPARATE)) return { ...spec, task, mode: { kind: 'replicated', replicas: 2 } };
  // Only one task may use the volume.
  const { release: _release, autoscale, ...rest } = spec;
  const replicas = volumes === MEMBERS ? MEMBERS.length : 1;
  return {
    ...rest,
    task,
    mode: { kind: 'replicated', replicas },
    ...(autoscale && { autoscale: { ...autoscale, maxReplicas: replicas } }),
  };
}

/** Returns one of the volumes of an application, with the name under which it runs now. */
function subjectOf(world: World, name: string): Subject {
  const { chance } = world.inputs;
  const volume = chance.pick(MOUNTS[name] ?? []);
  const renamed = servicesOf(world).find(({ spec }) => MOUNTS[spec.name]?.includes(volume));
  const machines = members(world);
  const holders = machines.filter(({ volumes }) => volumes.folders.has(volume));
  return {
    service: (serviceNamed(world, name) ?? renamed)?.spec.name ?? name,
    volume,
    machine: chance.pick(machines),
    holder: chance.pick(holders.length > 0 ? holders : machines),
  };
}

function commandsOf(user: User, ownNames: readonly string[]): readonly Command[] {
  const { world } = user;
  const { chance } = world.inputs;
  const give = async (run: VolumeCommand[1], needsTracked: boolean): Promise<unknown> => {
    const others = servicesOf(world).flatMap(({ spec }) => (spec.name in MOUNTS ? spec.name : []));
    const names = [...ownNames, ...others].filter(
      (name) => !needsTracked || !MOUNTS[name]?.includes(SEPARATE),
    );
    const subject = subjectOf(world, chance.pick(names));
    const isMissing = serviceNamed(world, subject.service) === undefined;
    const isNew = !subject.holder.volumes.folders.has(subject.volume);
    return isMissing && (isNew || chance.happens(0.4)) ? createService(user, subject) : run(user, subject);
  };
  return [
    ...SERVICE_COMMANDS.map(([weight, run]): Command => [weight, () => give(run, false)]),
    ...VOLUME_COMMANDS.map(([weight, run]): Command => [weight, () => give(run, true)]),
  ];
}

/** Hits the leader or a node that takes part, soon after the next step of a move or a hold. */
function ambush(world: World, undo: Undo): void {
  const { chance, schedule } = world.inputs;
  const unwatch = world.volumeChanges.add(({ nodeId, move, hold }) => {
    if ((move === undefined && hold === undefined) || (move?.phase === 'copying' && chance.happens(0.7)))
      return;
    unwatch();
    const victim = () => liveNode(world, (machine) => [nodeId, move?.toNodeId].includes(machine.nodeId));
    const faults = [
      ...faultsOfOneMachine(victim).map(([, , happen]) => happen),
      () => loseNode(world, victim()),
    ];
    schedule.after(WORLD, chance.fraction() ** 2 * MAX_STEP_MS, 'fault', () => {
      if (!world.isHealed) chance.pick(faults)(world, undo);
    });
  });
}

/** Applications write rows into volumes, which a user moves, backs up, restores and removes while nodes come and go. */
export const VOLUMES: Feature = {
  name: 'volumes',
  join(world) {
    const user: User = { world, shell: world.shell, busy: new Set() };
    const { chance } = world.inputs;
    const ownNames = [chance.pick(['db', 'members']), chance.pick(['shop', 'archive', 'gallery'])];
    return {
      settings: { replaceAfterMs: REPLACE_AFTER_MS },
      shape: withMounts,
      concerns: ({ task }) => volumesOf(task).length > 0,
      async setUp() {
        for (const name of ownNames)
          await (name === 'shop' ? createAfterReader : createService)(user, subjectOf(world, name));
      },
      users: [{ commands: commandsOf(user, ownNames), meanPauseMs: MEAN_PAUSE_MS, isImpatient: true }],
      faults: [
        [5, 'lost nodes', () => loseNode(world, liveNode(world))],
        [8, 'lost folders of nodes', loseOwnFolder],
        [20, 'faults in the middle of a step', ambush],
      ],
      repair: () => repairNodes(user).then(() => takeWaysOut(user)),
      unfinished: (view) => unfinishedWork(world, view),
      finish: () => runCommands(world, () => listAllBackups(user)),
      counts: () => world.counts,
    };
  },
};
