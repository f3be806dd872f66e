import { isWanted, type Service, type Task, type Volume } from '../../lib/domain/objects.ts';
import { isPerNode } from '../../lib/services/service-mode.ts';
import { copiesInUse, ownVolumeNames } from '../../lib/services/volume-mounts.ts';
import {
  countsAsRemovedAtMs,
  holdersOf,
  isOnStorage,
  newVolume,
  servicesMounting,
  twinNodeOf,
  whyLost,
  withFolder,
} from '../rules/volumes/volume-places.ts';
import { managersHave } from '../store/core/manager-formats.ts';
import type { Decide, Focus, StoreView } from '../store/store.ts';
import { stoppedByManagers } from './leaving.ts';
import { createPass, put, remove, toDecision, wakeAt } from './pass.ts';
import { isPrepared, wasPrepared } from './rollout/succession.ts';

/**
 * Records the node of each volume: the one where the first task has prepared it. If that node is gone, the volume is
 * lost until another node reports the same folder, or a user gives it other data. Also begins to track the volumes of
 * earlier versions, and deletes records that never had data.
 */
export const decideVolumes: Decide = (view, { nowMs }, focus) => {
  const pass = createPass();
  for (const volume of view.volumes.values()) {
    if (volume.spec.scope !== 'one-node' || volume.move !== undefined) continue;
    const untilMs = countsAsRemovedAtMs(view, volume);
    if (untilMs !== undefined) {
      if (nowMs < untilMs) wakeAt(pass, untilMs);
      else remove(pass, volume);
      continue;
    }
    const nodeId = newNodeOf(view, volume);
    if (nodeId !== undefined) put(pass, withFolder(volume, nodeId, volume.identity));
  }
  for (const name of untrackedNames(view, focus)) {
    const volume = trackedVolume(view, name, nowMs);
    if (volume !== undefined) put(pass, volume);
  }
  return toDecision(pass);
};

function newNodeOf(view: StoreView, volume: Volume): string | undefined {
  if (volume.nodeId === '') return firstNodeOf(view, volume);
  return whyLost(view, volume) === undefined ? undefined : twinNodeOf(view, volume)?.id;
}

/** Returns the volumes that services with one task mount, and that have no record. */
function untrackedNames(view: StoreView, focus: Focus | undefined): ReadonlySet<string> {
  const names = new Set<string>();
  for (const id of focus === undefined || focus.isWide ? view.services.keys() : focus.services) {
    const service = view.services.get(id);
    for (const name of service === undefined ? [] : ownVolumeNames(service)) {
      if (!view.volumes.has(name)) names.add(name);
    }
  }
  return names.size > 0 && !managersHave(view, 'volumeIdentities') ? new Set() : names;
}

/** Returns the record for a volume that an earlier version did not track. It has a node if only one can be meant. */
function trackedVolume(view: StoreView, name: string, nowMs: number): Volume | undefined {
  const services = servicesMounting(view, name);
  const isOwn = (service: Service): boolean => ownVolumeNames(service).includes(name);
  if (!services.every(isOwn) || holdersOf(view, name).some((node) => isOnStorage(node, name)))
    return undefined;
  const tasks = services.flatMap(({ id }) => view.tasksOfService(id));
  const { nodeIds, areRunning } = copiesInUse(name, tasks, [...view.nodes.values()]);
  // Tasks on several nodes are left alone. If an update is the cause, one of them soon ends.
  if (areRunning && nodeIds.length > 1) return undefined;
  return newVolume(nowMs, { name, labels: {}, scope: 'one-node' }, nodeIds.length === 1 ? nodeIds[0] : '');
}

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
