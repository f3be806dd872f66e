import type { Node } from '../../../../lib/domain/objects.ts';
import { describeError } from '../../../../lib/errors.ts';
import { liveNode } from '../../cluster/faults.ts';
import { SEPARATE } from '../../cluster/mounts.ts';
import { nodeOf } from '../../cluster/objects.ts';
import type { World } from '../../cluster/world.ts';
import { members } from '../../cluster/world.ts';
import type { NodeMachine } from '../../node/machine.ts';
import { addMachine, killDaemon, startDaemon } from '../../node/node.ts';
import { createDisk } from '../../world/disk.ts';
import type { User } from './orders.ts';

export function lacksNodes(world: World): boolean {
  return members(world).length < world.plan.nodeNames.length;
}

export function loseNode(world: World, machine: NodeMachine | undefined): void {
  if (machine === undefined || machine.hasManager || lacksNodes(world)) return;
  machine.membership = 'lost';
  killDaemon(world, machine, true);
}

/** Reboots a machine without the folder that it has for itself, as with a disk that is not mounted. */
export function loseOwnFolder(world: World): void {
  const machine = liveNode(world, ({ volumes }) => volumes.folders.has(SEPARATE));
  if (machine === undefined) return;
  killDaemon(world, machine, true);
  machine.volumes.folders.delete(SEPARATE);
  startDaemon(world, machine);
}

/** Checks that the removal of a node with the only copy of a volume needs force, and names the volume. */
export async function removeNode(
  { world, shell }: User,
  reference: string,
  force: boolean,
): Promise<boolean> {
  const { oracle, counts, inputs } = world;
  const machine = world.nodes.find(({ nodeId }) => nodeId === reference);
  if (machine?.hasManager === true) return false;
  const onlyCopies = (): readonly string[] =>
    machine?.nodeId === reference ? oracle.onlyCopiesOn(machine) : [];
  return shell.onLeader(`node rm ${reference} --force=${force}`, async ({ api }) => {
    const before = onlyCopies();
    const { lostVolumes = [] } = await api.removeNode({ reference, force }).catch((thrown: unknown) => {
      if (before.some((volume) => describeError(thrown).includes(volume)))
        counts['refused removals of nodes']++;
      throw thrown;
    });
    counts['volumes lost'] += lostVolumes.length;
    for (const volume of onlyCopies().filter((name) => before.includes(name))) {
      if (force && lostVolumes.includes(volume)) continue;
      inputs.fail(
        new Error(`rule 3: node ${reference} is removed with the only copy of ${volume}, without a word`),
      );
    }
  });
}

/** Lets a machine join under a new ID: one that has left or was removed, with its disk, or else a new one. */
export async function join({ world, shell }: User): Promise<void> {
  const { inputs, counts, nodeDisks } = world;
  for (const machine of members(world)) {
    if (world.view?.nodes.has(machine.nodeId) !== false) continue;
    // Its user finds that it was removed, and lets it leave by force.
    machine.membership = 'left';
    killDaemon(world, machine, true);
  }
  const left = world.nodes.find(({ membership }) => membership === 'left');
  if (left === undefined && !lacksNodes(world)) return;
  const nodeId = `id${inputs.chance.below(2 ** 24)}`;
  const object = nodeOf(nodeId, 1);
  if (
    !(await shell.onLeader(`swarm join as ${nodeId}`, ({ store }) =>
      store.update(() => [{ kind: 'put', object }]),
    ))
  )
    return;
  const machine = left?.membership === 'left' ? left : addMachine(world);
  if (machine === left) counts['nodes joined again']++;
  inputs.log('info', 'A machine joins.', { machine: machine.name, nodeId });
  nodeDisks.set(machine.name, createDisk());
  machine.nodeId = nodeId;
  machine.membership = 'member';
  startDaemon(world, machine);
}

function storedWorkers({ view }: World): readonly Node[] {
  return [...(view?.nodes.values() ?? [])].filter(({ spec }) => spec.role === 'worker');
}

/** Returns the nodes of the store whose machines will not return under that ID. */
export function goneNodeIds(world: World): readonly string[] {
  return storedWorkers(world).flatMap(({ id }) =>
    members(world).some(({ nodeId }) => nodeId === id) ? [] : [id],
  );
}
