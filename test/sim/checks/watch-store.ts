import type { Backup, Change, Volume } from '../../../lib/domain/objects.ts';
import { replicasOf } from '../../../lib/services/service-mode.ts';
import type { StoreView } from '../../../manager/store/store.ts';
import { checkRule } from '../cluster/inputs.ts';
import { mountedIn, ON_STORAGE } from '../cluster/mounts.ts';
import { versionOf } from '../cluster/versions.ts';
import type { World } from '../cluster/world.ts';
import { createDeployCheck } from './deploy-check.ts';

/** Returns a function for each applied entry. It tells the oracles what users can list, and counts the results. */
export function watchStore(
  world: World,
): (view: StoreView, changes: readonly Change[], index: number) => void {
  const { counts, oracle, backupOracle, inputs } = world;
  const volumes = new Map<string, Volume>();
  const backups = new Map<string, Backup>();
  const checkDeploys = createDeployCheck(world);
  let lastIndex = 0;

  const noteVolume = (volume: Volume): void => {
    const { id, nodeId, identity, lineage, move, hold, lastMove } = volume;
    const before = volumes.get(id)?.move;
    volumes.set(id, volume);
    world.volumeChanges.call(volume);
    inputs.log('debug', 'A volume is stored.', {
      id,
      nodeId,
      identity,
      lineage,
      move: move?.phase,
      hold: hold?.reason,
    });
    if (before === undefined || move !== undefined) return;
    counts[lastMove?.problem === undefined ? 'moves done' : 'moves failed']++;
    if (lastMove?.problem !== undefined && before.phase === 'switching')
      counts['moves failed at the switch']++;
  };
  const noteBackup = (backup: Backup): void => {
    const { id, spec, run, last, nextAtMs } = backup;
    const before = backups.get(id);
    backups.set(id, backup);
    if (run !== undefined && run.id !== before?.run?.id) backupOracle.noteBegun(spec.volume);
    if (run !== undefined && before?.nextAtMs !== undefined && (nextAtMs ?? 0) > before.nextAtMs)
      counts['scheduled backups']++;
    // A restore of the swarm brings backups that already have a result.
    if (last === undefined || before === undefined || last.endedAtMs === before.last?.endedAtMs) return;
    counts[last.problem === undefined ? 'good backups' : 'failed backups']++;
    if (last.problem !== undefined) return;
    backupOracle.noteGood(spec.volume, last.backupId);
    if (spec.during === 'stop') counts['backups with a stop']++;
    if (spec.volume === ON_STORAGE) counts['backups of other storage']++;
  };
  return (view, changes, index) => {
    if (index <= lastIndex) return;
    lastIndex = index;
    world.view = view;
    oracle.noteMounted(new Set(mountedIn(view)));
    for (const change of changes) {
      if (change.kind !== 'put')
        inputs.log('debug', 'An object is removed.', { kind: change.objectKind, id: change.id });
      else if (change.object.kind === 'volume') noteVolume(change.object);
      else if (change.object.kind === 'backup') noteBackup(change.object);
      else if (change.object.kind === 'service') {
        const { spec, specVersion, unproven, deployment, release, updateStatus } = change.object;
        inputs.log('debug', 'A service is stored.', {
          name: spec.name,
          specVersion,
          version: versionOf(spec.task),
          replicas: replicasOf(spec.mode),
          unproven,
          command: deployment?.phase,
          release: release?.state,
          update: updateStatus?.message,
        });
      } else if (change.object.kind === 'task') {
        const { id, serviceName, slot, specVersion, nodeId, desiredState, status } = change.object;
        inputs.log('debug', 'A task is stored.', {
          id,
          serviceName,
          slot,
          specVersion,
          nodeId,
          desiredState,
          state: status.state,
          error: status.error,
        });
      } else if (change.object.kind === 'node') {
        const { id, status, description } = change.object;
        inputs.log('debug', 'A node is stored.', {
          id,
          state: status.state,
          volumes: description?.volumes?.join(),
        });
      }
    }
    checkRule(inputs, () => checkDeploys(view, changes));
    world.entries.call(view);
    for (const part of world.parts) checkRule(inputs, () => part.onEntry?.(view, changes));
  };
}
