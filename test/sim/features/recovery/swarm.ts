import assert from 'node:assert/strict';
import type { StoreObject, SwarmBackupSpec } from '../../../../lib/domain/objects.ts';
import { newId } from '../../../../lib/identifiers.ts';
import { whyLost } from '../../../../manager/rules/volumes/volume-places.ts';
import { bootstrap } from '../../cluster/cluster.ts';
import type { Fault } from '../../cluster/faults.ts';
import { KEPT_BACKUPS } from '../../cluster/mounts.ts';
import type { VolumeWorld } from '../../cluster/world.ts';
import type { NodeMachine } from '../../node/machine.ts';
import { createMachine, killDaemon, startDaemon } from '../../node/node.ts';
import { firstObjectsOf, MANAGERS } from '../../volumes/simulate-volumes.ts';
import type { User } from '../volumes/orders.ts';
import { mountedIn } from './backup-oracle.ts';

/* What the old and the new swarm have in common. */

export const STORAGE = 's3:https://backups.example/swarm';
const MAX_AWAY_MS = 10_000;

/**
 * Starts a swarm on the nodes of the world. The node of the managers gets an agent too, because it runs restic for the
 * leader. Returns the fault that kills this agent.
 */
export async function formSwarm(world: VolumeWorld): Promise<Fault<NodeMachine>> {
  const { inputs, nodes } = world;
  const machine = createMachine(world, MANAGERS);
  machine.images = [];
  const manager = {
    raftId: 1,
    address: '',
    raftAddress: '',
    leader: true,
    reachability: 'reachable',
  } as const;
  const names = nodes.map(({ name }) => name);
  await bootstrap(world, () =>
    firstObjectsOf(world, names).map((object): StoreObject => {
      if (object.kind === 'cluster') return { ...object, id: newId(inputs.random) };
      return object.kind === 'node' && object.id === MANAGERS ? { ...object, manager } : object;
    }),
  );
  for (const one of [machine, ...nodes]) startDaemon(world, one);
  return [
    3,
    'killed agents of managers',
    (_targets, undo) => {
      killDaemon(world, machine, false);
      undo(MAX_AWAY_MS, () => startDaemon(world, machine));
    },
  ];
}

export function backUpSwarm(
  { shell }: User,
  volumes: SwarmBackupSpec['volumes'],
  allowsEmpty: boolean,
): Promise<boolean> {
  const keep = { last: KEPT_BACKUPS, daily: 0, weekly: 0, monthly: 0 };
  const spec = { to: STORAGE, schedule: '* * * * *', timeZone: 'UTC', keep, secret: '', volumes };
  return shell.onLeader(`swarm backup ${JSON.stringify(volumes)} --allow-empty=${allowsEmpty}`, (control) =>
    control.volumes.backUpSwarm({ spec, environment: {}, allowsEmpty, allowsNewStorage: false }),
  );
}

/** Makes a backup that has to succeed. A volume stays lost if its service has no replicas that would wait for it. */
export function backUpWhatIsLeft(user: User): Promise<boolean> {
  const view = user.world.view ?? assert.fail();
  const lost = mountedIn(view).filter((name) => {
    const volume = view.volumes.get(name);
    return volume !== undefined && whyLost(view, volume) !== undefined;
  });
  return backUpSwarm(user, Object.fromEntries(lost.map((name) => [name, 'exclude'])), true);
}

export function sourceWith(key = '') {
  return { from: STORAGE, key, environment: {}, secret: '' };
}
