// Managers and nodes are separate machines in the simulation. A server is a node together with its manager.

import assert from 'node:assert/strict';
import type { Node } from '../../../../lib/domain/objects.ts';
import { newId } from '../../../../lib/identifiers.ts';
import { CONTROLLERS } from '../../../../manager/control-loop.ts';
import { checkSwarm } from '../../../../manager/plan/swarm-check.ts';
import { objectsOf } from '../../../../manager/store/core/indexes.ts';
import { stateFromObjects, viewOfState } from '../../../../manager/store/core/memory-state.ts';
import type { NodeVerdict } from '../../../../proto/messages.ts';
import { leader, presentManagers, start } from '../../cluster/cluster.ts';
import { type ManagerMachine, stopManager } from '../../cluster/manager.ts';
import { describeNode, nodeOf } from '../../cluster/objects.ts';
import { members, type World } from '../../cluster/world.ts';
import type { NodeMachine } from '../../node/machine.ts';
import { killDaemon, startDaemon } from '../../node/node.ts';

/** A manager for which no node is left has its own name as the key. */
function managersByNode(world: World): ReadonlyMap<string, ManagerMachine> {
  const managers = presentManagers(world);
  const given = managers.map(({ raftId }) => world.inputs.nodeOfManager?.(raftId));
  const free = members(world).filter(({ nodeId }) => !given.includes(nodeId));
  return new Map(managers.map((one, place) => [given[place] ?? free.shift()?.nodeId ?? one.name, one]));
}

/** The simulated operator leaves learners behind, which a real leader would promote. */
async function votersOf(world: World): Promise<readonly number[]> {
  let voters: readonly number[] = [];
  await world.shell.onLeader('node ls', async () => {
    voters = (await leader(world)?.running?.member?.status())?.confState.voters ?? [];
  });
  return voters;
}

/** Runs the check on the stored state, with the status of managers that the loop of a real quorum would store. */
export async function verdictsOf(world: World): Promise<readonly NodeVerdict[]> {
  const voters = await votersOf(world);
  const { view = assert.fail('there is no state'), inputs } = world;
  const nodes = new Map<string, Node>();
  for (const { manager: _, ...node } of view.nodes.values()) nodes.set(node.id, node);
  for (const [id, { raftId, name, running }] of managersByNode(world)) {
    if (!voters.includes(raftId)) continue;
    const reachability = running === undefined ? 'unreachable' : 'reachable';
    const leads = running?.leading !== undefined;
    const node = nodes.get(id) ?? { ...nodeOf(id, 0), description: describeNode(id) };
    nodes.set(id, {
      ...node,
      manager: { raftId, address: name, raftAddress: name, leader: leads, reachability },
    });
  }
  const state = stateFromObjects([...objectsOf(view), ...nodes.values()], view.index);
  const context = { nowMs: inputs.clock.nowMs(), newId: () => newId(inputs.random) };
  return [...checkSwarm(viewOfState(state), CONTROLLERS, context)].flatMap(
    (message) => message?.verdict ?? [],
  );
}

/** Returns a function that starts the server again. */
export function cutPowerOf(world: World, machine: NodeMachine): () => void {
  const manager = managersByNode(world).get(machine.nodeId);
  killDaemon(world, machine, true);
  if (manager !== undefined) stopManager(manager, true, world.inputs);
  return () => {
    if (manager !== undefined) start(world, manager);
    startDaemon(world, machine);
  };
}
