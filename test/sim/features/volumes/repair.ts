import { isWanted, type Service } from '../../../../lib/domain/objects.ts';
import { withWaitingReason } from '../../../../manager/rules/services/dependency-rules.ts';
import { listClusterVolumes } from '../../../../manager/rules/volumes/volume-rules.ts';
import type { StoreView } from '../../../../manager/store/store.ts';
import { pause } from '../../../../platform/system-clock.ts';
import { SEPARATE, TRACKED, volumesOf } from '../../cluster/mounts.ts';
import type { World } from '../../cluster/world.ts';
import { members } from '../../cluster/world.ts';
import type { NodeMachine } from '../../node/machine.ts';
import { listBackups, move } from './commands.ts';
import { goneNodeIds, join, lacksNodes, removeNode } from './node-commands.ts';
import { readAll, remove, replace, restore, type User } from './orders.ts';

interface Wait {
  readonly volumes: readonly string[];
  readonly reason: string;
}

/** Returns why the tasks of a service do not run. */
function waitsOf(view: StoreView, { id, spec }: Service): readonly Wait[] {
  const tasks = view.tasksOfService(id).filter(isWanted).map(withWaitingReason(view));
  return tasks.flatMap(({ status, slot }) =>
    status.state === 'RUNNING'
      ? []
      : { volumes: volumesOf(spec.task, slot), reason: `${status.state}: ${status.error ?? status.message}` },
  );
}

/** A task may wait for a volume whose data may be gone, or for volumes that are on different nodes. */
function mayWait({ oracle }: World, view: StoreView, { volumes, reason }: Wait): boolean {
  if (volumes.includes(SEPARATE)) return false;
  const unsafe = volumes.filter((volume) => !oracle.isSafe(volume, (nodeId) => view.nodes.has(nodeId)));
  const isUndecided = (volume: string): boolean =>
    reason.includes(`skep volume create ${volume} `) || reason.includes(`skep volume reset ${volume} `);
  const places = new Set(volumes.map((volume) => view.volumes.get(volume)?.nodeId));
  return unsafe.some(isUndecided) || (places.size > 1 && /^PENDING: .*volume/.test(reason));
}

/** Describes the first node that has to be replaced, or the first work on a volume that has not ended. */
export function unfinishedWork(world: World, view: StoreView): string | undefined {
  const [gone] = goneNodeIds(world);
  if (gone !== undefined) return `node ${gone} is not removed`;
  if (lacksNodes(world)) return 'a node has to join';
  const absent = members(world).find(({ nodeId }) => view.nodes.get(nodeId)?.status.state !== 'ready');
  if (absent !== undefined) return `${absent.name} is not ready`;
  for (const { id, move, hold } of view.volumes.values()) {
    if (move !== undefined) return `volume ${id} is still ${move.phase}`;
    if (hold !== undefined) return hold.reason;
  }
  for (const { spec, run } of view.backups.values())
    if (run !== undefined) return `the backup of ${spec.volume} is running`;
  return undefined;
}

/** Replaces the nodes that are gone. */
export async function repairNodes(user: User): Promise<void> {
  await join(user);
  for (const nodeId of goneNodeIds(user.world)) await removeNode(user, nodeId, true);
}

async function takeWayOut(user: User, volume: string, reason: string, machine: NodeMachine): Promise<void> {
  const { world, shell } = user;
  const { chance } = world.inputs;
  if (reason.includes(`skep volume create ${volume} `)) {
    const spec = { name: volume, labels: {}, scope: 'one-node' } as const;
    const { nodeId: node } =
      world.oracle.holdersOf(volume).find(({ membership }) => membership === 'member') ?? machine;
    await shell.onLeader(`volume create ${volume} --node ${node}`, ({ volumes, call }) =>
      volumes.createClusterVolume({ spec, node }, call),
    );
  } else if (reason.includes(`volume ${volume} is lost`)) {
    world.counts['waits for a lost volume']++;
    const ways = [
      () => replace(user, 'reset', volume, machine, false),
      ...(machine.volumes.folders.has(volume) ? [() => replace(user, 'adopt', volume, machine, false)] : []),
      ...(world.repositories.has(volume) ? [() => restore(user, volume, machine, false)] : []),
    ];
    await chance.pick(ways)();
  } else if (
    !/ is lost|several nodes/.test(reason) &&
    world.view?.volumes.get(volume)?.nodeId !== machine.nodeId
  ) {
    if (machine.volumes.folders.has(volume)) await remove(user, volume, machine, 'with node', false);
    await move(user, { volume, machine });
    await pause(world.inputs.clock, 5_000);
  }
}

/** Accepts an empty folder on each node whose own volume is listed as lost, and is really gone. */
async function resetOwnVolumes({ world, shell }: User, view: StoreView): Promise<void> {
  for (const { name, nodeId, lostBecause } of listClusterVolumes(view)) {
    const machine = members(world).find((one) => one.nodeId === nodeId);
    if (
      name !== SEPARATE ||
      lostBecause === undefined ||
      machine === undefined ||
      world.oracle.hasOwnData(machine)
    )
      continue;
    world.oracle.giveUpOwn(machine);
    const request = { name, node: nodeId, content: 'empty', stop: false } as const;
    const isDone = await shell.onLeader(`volume reset ${name} --node ${nodeId}`, ({ volumes, call }) =>
      readAll(volumes.replaceVolume(request, call)),
    );
    if (isDone) world.counts['resets of the volume of a node']++;
  }
}

/** Follows the advice of the tasks that may wait, which brings the volumes of each service to one node. */
export async function takeWaysOut(user: User): Promise<void> {
  const { world } = user;
  const { view } = world;
  if (view === undefined || unfinishedWork(world, view) !== undefined) return;
  await resetOwnVolumes(user, view);
  for (const service of [...view.services.values()]) {
    const { reason, volumes = [] } = waitsOf(view, service).find((wait) => mayWait(world, view, wait)) ?? {};
    const nodeIds = volumes.map((volume) => view.volumes.get(volume)?.nodeId);
    const machine =
      members(world).find(({ nodeId }) => nodeIds.includes(nodeId)) ??
      world.inputs.chance.pick(members(world));
    if (reason === undefined) continue;
    for (const volume of volumes) await takeWayOut(user, volume, reason, machine);
    return;
  }
}

export async function listAllBackups(user: User): Promise<void> {
  for (const volume of user.world.repositories.keys())
    if (TRACKED.includes(volume)) await listBackups(user, volume);
}
