import { isWanted, type Service } from '../../../../lib/domain/objects.ts';
import { withWaitingReason } from '../../../../manager/rules/services/dependency-rules.ts';
import type { StoreView } from '../../../../manager/store/store.ts';
import { pause } from '../../../../platform/system-clock.ts';
import { MOUNTS, TRACKED } from '../../cluster/mounts.ts';
import type { VolumeWorld } from '../../cluster/world.ts';
import { type NodeMachine, runningContainers } from '../../node/machine.ts';
import { listBackups, move } from './commands.ts';
import { activateNodes, goneNodeIds, join, members, NODE_COUNT, removeNode } from './node-commands.ts';
import { remove, replace, restore, type User } from './orders.ts';

function unfinishedNodes(world: VolumeWorld, view: StoreView): string | undefined {
  const [gone] = goneNodeIds(world);
  if (gone !== undefined) return `node ${gone} is not removed`;
  if (members(world).length < NODE_COUNT) return 'a node has to join';
  for (const { name, nodeId, keeper } of members(world)) {
    const node = view.nodes.get(nodeId);
    if (node?.status.state !== 'ready') return `${name} is ${node?.status.state ?? 'removed'}`;
    if (node.spec.availability !== 'active') return `${name} is not active`;
    for (const { state } of runningContainers(keeper)) {
      if (state.paused === true) return `${name} has paused task ${state.id}`;
      const task = view.tasks.get(state.id);
      if (task === undefined || !isWanted(task)) return `${name} still runs task ${state.id}`;
    }
  }
  return undefined;
}

/** Returns the reasons of the tasks of a service that have no container, or a text without a reason if one is missing. */
export function waitsOf(world: VolumeWorld, view: StoreView, { id, spec }: Service): readonly string[] {
  const tasks = view.tasksOfService(id).filter(isWanted).map(withWaitingReason(view));
  const replicas = 'replicas' in spec.mode ? spec.mode.replicas : 0;
  const containers = members(world).flatMap(({ keeper }) => runningContainers(keeper));
  const waiting = tasks.filter(
    (task) => task.status.state !== 'RUNNING' || !containers.some(({ state }) => state.id === task.id),
  );
  if (waiting.length === 0 && tasks.length !== replicas) return [`${tasks.length} of ${replicas} tasks`];
  return waiting.map(({ status }) => `${status.state}: ${status.error ?? status.message}`);
}

/** A task may wait for a volume whose data may be gone, or for volumes that are on different nodes. */
function mayWait({ oracle }: VolumeWorld, view: StoreView, { spec }: Service, reason: string): boolean {
  const volumes = MOUNTS[spec.name] ?? [];
  const unsafe = volumes.filter((volume) => !oracle.isSafe(volume, (nodeId) => view.nodes.has(nodeId)));
  const isUndecided = (volume: string): boolean =>
    reason.includes(`skep volume create ${volume} `) || reason.includes(`skep volume reset ${volume} `);
  const places = new Set(volumes.map((volume) => view.volumes.get(volume)?.nodeId));
  return unsafe.some(isUndecided) || (places.size > 1 && /^PENDING: .*volume/.test(reason));
}

/** Describes the first thing that is still to do. With `allowsWaits`, tasks may wait for a valid reason. */
export function findUnfinished(world: VolumeWorld, allowsWaits: boolean): string | undefined {
  const leaders = world.machines.filter(({ running }) => running?.leading !== undefined);
  const view = leaders[0]?.running?.store.view();
  if (view === undefined || leaders.length > 1) return `${leaders.length} managers are leaders`;
  for (const { id, move, hold } of view.volumes.values()) {
    if (move !== undefined) return `volume ${id} is still ${move.phase}`;
    if (hold !== undefined) return hold.reason;
  }
  for (const { spec, run } of view.backups.values())
    if (run !== undefined) return `the backup of ${spec.volume} is running`;
  for (const service of view.services.values()) {
    const wait = waitsOf(world, view, service).find(
      (reason) => !allowsWaits || !mayWait(world, view, service, reason),
    );
    if (wait !== undefined) return `${service.spec.name} waits: ${wait}`;
  }
  return unfinishedNodes(world, view);
}

/** Replaces the nodes that are gone. */
export async function repairNodes(user: User): Promise<void> {
  await join(user);
  for (const nodeId of goneNodeIds(user.world)) await removeNode(user, nodeId, true);
  await activateNodes(user);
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

/** Follows the advice of the tasks that wait, which brings the volumes of each service to one node. */
export async function takeWaysOut(user: User): Promise<void> {
  const { world } = user;
  const { view } = world;
  if (view === undefined || findUnfinished(world, true) !== undefined) return;
  for (const service of [...view.services.values()]) {
    const [reason] = waitsOf(world, view, service);
    const volumes = MOUNTS[service.spec.name] ?? [];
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
