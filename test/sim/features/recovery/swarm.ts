import assert from 'node:assert/strict';
import type { SwarmBackupSpec } from '../../../../lib/domain/objects.ts';
import { whyLost } from '../../../../manager/rules/volumes/volume-places.ts';
import { KEPT_BACKUPS, mountedIn } from '../../cluster/mounts.ts';
import { repairUntil } from '../../cluster/users.ts';
import type { World } from '../../cluster/world.ts';
import type { SwarmOracle } from './backup-oracle.ts';

/* What the old and the new swarm have in common. */

export const STORAGE = 's3:https://backups.example/swarm';

export function backUpSwarm(
  { shell }: World,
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
function backUpWhatIsLeft(world: World): Promise<boolean> {
  const view = world.view ?? assert.fail();
  const lost = mountedIn(view).filter((name) =>
    [...view.volumes.values()].some(
      (volume) => volume.spec.name === name && whyLost(view, volume) !== undefined,
    ),
  );
  return backUpSwarm(world, Object.fromEntries(lost.map((name) => [name, 'exclude'])), true);
}

export function awaitGoodBackup(world: World, oracle: SwarmOracle): Promise<void> {
  const earlierCount = oracle.good.length;
  const isDone = () => oracle.good.length > earlierCount;
  return repairUntil(
    world,
    async () => oracle.isRunning() || isDone() || backUpWhatIsLeft(world),
    () =>
      isDone()
        ? undefined
        : `no backup succeeds: ${JSON.stringify(world.view?.cluster?.recovery?.backups[0]?.last)}`,
  );
}

export function sourceWith(key = '') {
  return { from: STORAGE, key, environment: {}, secret: '' };
}
