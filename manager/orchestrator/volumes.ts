import { isWanted, type Task, type Volume } from '../../lib/domain/objects.ts';
import { isPerNode } from '../../lib/services/service-mode.ts';
import { countsAsRemovedAtMs, servicesMounting } from '../store/core/volume-places.ts';
import type { Decide, StoreView } from '../store/store.ts';
import { stoppedByManagers } from './leaving.ts';
import { createPass, put, remove, toDecision, wakeAt } from './pass.ts';
import { isPrepared, wasPrepared } from './succession.ts';

/**
 * Records the node of each volume: the one where the first task has prepared it. If that node is removed from the
 * cluster, the volume may be created on any node again. Deletes the record of a volume that no longer exists on its
 * node and that no service mounts.
 */
export const decideVolumes: Decide = (view, { nowMs }) => {
  const pass = createPass();
  for (const volume of view.volumes.values()) {
    if (volume.spec.scope !== 'one-node' || volume.move !== undefined) continue;
    const untilMs = countsAsRemovedAtMs(view, volume);
    if (untilMs !== undefined) {
      if (nowMs < untilMs) wakeAt(pass, untilMs);
      else remove(pass, volume);
      continue;
    }
    const isKnown = volume.nodeId !== '' && view.nodes.has(volume.nodeId);
    const nodeId = isKnown ? volume.nodeId : (firstNodeOf(view, volume) ?? '');
    if (nodeId !== volume.nodeId) put(pass, { ...volume, nodeId });
  }
  return toDecision(pass);
};

function firstNodeOf(view: StoreView, { spec, updatedAtMs }: Volume): string | undefined {
  // Ignore ended tasks from before the volume's last change: they may have used it on an earlier node.
  const hasPreparedVolume = (task: Task): boolean =>
    isPrepared(task) || (wasPrepared(task) && task.createdAtMs >= updatedAtMs);
  return servicesMounting(view, spec.name)
    .filter((service) => !isPerNode(service.spec.mode))
    .flatMap(({ id }) => view.tasksOfService(id))
    .find((task) => hasPreparedVolume(task) && view.nodes.has(task.nodeId))?.nodeId;
}

/**
 * Stops the tasks that use a volume that is held for a backup or restore. The other controllers leave their services
 * alone until the hold ends, so that no task starts meanwhile. Jobs are not interrupted.
 */
export const decideHolds: Decide = (view) => {
  const pass = createPass();
  for (const { spec, hold, nodeId } of view.volumes.values()) {
    if (hold === undefined) continue;
    for (const service of servicesMounting(view, spec.name)) {
      const { kind } = service.spec.mode;
      if (kind === 'replicated-job' || kind === 'global-job') continue;
      for (const task of view.tasksOfService(service.id)) {
        const isElsewhere = kind === 'global' && task.nodeId !== nodeId;
        if (isWanted(task) && !isElsewhere) put(pass, stoppedByManagers(task, hold.reason));
      }
    }
  }
  return toDecision(pass);
};
