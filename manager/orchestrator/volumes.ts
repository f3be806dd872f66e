import {
  hasReached,
  isTerminal,
  isWanted,
  type Service,
  type Task,
  type Volume,
} from '../../lib/domain/objects.ts';
import { specsInUse } from '../../lib/services/references.ts';
import { isJob } from '../../lib/services/service-mode.ts';
import { copiesInUse, isUsingVolumes } from '../../lib/services/task-volumes.ts';
import { isFolderMount, namedMounts, ownVolumeNames } from '../../lib/services/volume-mounts.ts';
import { DAY_MS } from '../../lib/text/units.ts';
import { handedOver, nodeVolumeOf } from '../rules/volumes/node-volumes.ts';
import { stopReasonOf } from '../rules/volumes/volume-holds.ts';
import {
  absenceOn,
  countsAsRemovedAtMs,
  hasNewerFolder,
  holdersOf,
  isInDoubt,
  isOnOwnDisk,
  isOnStorage,
  newVolume,
  nodeWithNewerFolder,
  oneNodeVolumes,
  twinNodeOf,
  whyLost,
  withFolder,
  withoutDoubt,
} from '../rules/volumes/volume-places.ts';
import { withDataOf } from '../rules/volumes/volume-rules.ts';
import {
  changedKeptSlots,
  missingNodeVolumes,
  slotRecords,
  undecidedNames,
} from '../rules/volumes/volume-tracking.ts';
import {
  createMountLookup,
  createTaskLookup,
  servicesMounting,
  type TaskLookup,
  yieldsToWriter,
} from '../rules/volumes/volume-users.ts';
import { managersHave } from '../store/core/manager-formats.ts';
import type { Decide, Focus, StoreView } from '../store/store.ts';
import { stoppedByManagers } from './leaving.ts';
import { addChanges, createPass, isFull, put, remove, toDecision, wakeAt } from './pass.ts';
import { isPrepared, wasPrepared } from './rollout/succession.ts';

/**
 * Records the node of each volume: the one where the first task has prepared it. If that node is gone, the volume is
 * lost until another node reports the same folder, or a user gives it other data. Also begins to track the volumes of
 * earlier versions, and deletes records that never had data.
 */
export const decideVolumes: Decide = (view, { nowMs }, focus) => {
  const pass = createPass();
  const [servicesOf, tasksOf] = [createMountLookup(view), createTaskLookup(view)];
  for (const volume of view.volumes.values()) {
    if (isFull(pass)) break;
    if (volume.spec.scope !== 'one-node' || volume.move !== undefined || volume.mirror !== undefined)
      continue;
    const twin =
      volume.isOfNode === true && !view.nodes.has(volume.nodeId) ? twinNodeOf(view, volume) : undefined;
    if (twin !== undefined) {
      addChanges(pass, handedOver(view, withFolder(volume, twin.id, volume.identity)));
      // The next pass sees the new record, which another one may also lead to.
      return toDecision(pass);
    }
    const untilMs = isObsolete(view, volume) ? nowMs : countsAsRemovedAtMs(view, volume, servicesOf);
    if (untilMs !== undefined) {
      if (nowMs < untilMs) wakeAt(pass, untilMs);
      else remove(pass, volume);
      continue;
    }
    if (volume.isOfNode === true) continue;
    const nodeId = newNodeOf(view, volume, tasksOf);
    if (nodeId !== undefined) put(pass, withFolder(volume, nodeId, volume.identity));
  }
  for (const name of untrackedNames(view, focus)) {
    const volume = trackedVolume(view, name, nowMs);
    if (volume !== undefined) put(pass, volume);
  }
  return toDecision(pass);
};

/** The machines that an old state does not know have to join again, and may bring newer folders too. */
const REJOIN_MS = 7 * DAY_MS;

/** After a rescue, compares the folders of each node once, whenever it connects. It gets later ones from this swarm. */
export const decideDoubts: Decide = (view, { nowMs }) => {
  const pass = createPass();
  const doubted = [...view.volumes.values()].filter(isInDoubt);
  if (doubted.length === 0 || !managersHave(view, 'comparedFolders')) return toDecision(pass);
  const open = [...view.nodes.values()].filter((node) => node.areFoldersCompared !== true);
  for (const node of open) {
    const mayBeNewer = (volume: Volume) =>
      hasNewerFolder(node, volume) ||
      (node.id !== volume.nodeId && !volume.mirror && absenceOn(node, volume.id) !== undefined);
    if (!isFull(pass) && node.status.state === 'ready' && !doubted.some(mayBeNewer))
      put(pass, { ...node, areFoldersCompared: true });
  }
  if (open.some((node) => node.areFoldersCompared === false)) return toDecision(pass);
  for (const volume of doubted) {
    if (isFull(pass)) break;
    const { doubtUntilMs } = volume;
    if (doubtUntilMs === undefined) put(pass, { ...volume, doubtUntilMs: nowMs + REJOIN_MS });
    else if (nowMs < doubtUntilMs) wakeAt(pass, doubtUntilMs);
    else if (nodeWithNewerFolder(view, volume) === undefined) put(pass, withoutDoubt(volume));
  }
  return toDecision(pass);
};

/** A node's own volume ends with the node, and when a user declares it a cache, or the only data with its name. */
function isObsolete({ nodes, volumes }: StoreView, { isOfNode, spec, nodeId }: Volume): boolean {
  if (isOfNode !== true) return false;
  const declared = volumes.get(spec.name);
  const isTakenOver = declared?.nodeId === nodeId && declared.identity !== undefined;
  return !nodes.has(nodeId) || declared?.spec.scope === 'each-node' || isTakenOver;
}

/**
 * Gives the volumes of slots their records before their first tasks are placed, and also the folders that tasks of
 * earlier releases use.
 */
export const decideTaskVolumes: Decide = (view, { nowMs }, focus) => {
  const pass = createPass();
  const tasksOf = createTaskLookup(view);
  const ids = focus === undefined || focus.isWide ? view.services.keys() : focus.services;
  const services = [...ids]
    .flatMap((id) => view.services.get(id) ?? [])
    .filter((service) => specsInUse(service).some(({ task }) => namedMounts(task).length > 0));
  if (services.length === 0 || !managersHave(view, 'volumesOfSlots')) return toDecision(pass);
  const decided = new Set<string>();
  const putOnce = (record: Volume): void => {
    if (!decided.has(record.id)) put(pass, record);
    decided.add(record.id);
  };
  for (const service of services) {
    for (const task of view.tasksOfService(service.id).filter(isWanted)) {
      if (isFull(pass)) return toDecision(pass);
      const records = [
        ...undecidedNames(view, task).flatMap((name) =>
          slotRecords(view, { name, service }, tasksOf(name), nowMs),
        ),
        ...(isUsingVolumes(task) ? missingNodeVolumes(view, task, nowMs) : []),
      ];
      for (const record of records) putOnce(record);
    }
    for (const record of changedKeptSlots(view, service)) putOnce(record);
  }
  return toDecision(pass);
};

function newNodeOf(view: StoreView, volume: Volume, tasksOf: TaskLookup): string | undefined {
  if (volume.nodeId === '') return firstNodeOf(view, volume, tasksOf(volume.id));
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

/**
 * Returns the record for a volume that an earlier version did not track, or that had readers before its writer. It has
 * a node if only one can be meant.
 */
function trackedVolume(view: StoreView, name: string, nowMs: number): Volume | undefined {
  const users = servicesMounting(view, name);
  const services = users.filter((user) => !users.some(({ spec }) => yieldsToWriter(view, user, spec, name)));
  const isOwn = (service: Service): boolean => ownVolumeNames(service).includes(name);
  if (!services.every(isOwn)) return undefined;
  const tasks = services.flatMap(({ id }) => view.tasksOfService(id));
  const { nodeIds, areRunning } = copiesInUse(name, tasks, [...view.nodes.values()]);
  // The folders of readers are no choice to wait for: the data is where the writer starts.
  if (!areRunning && services.length < users.length) return undefined;
  // Tasks on several nodes are left alone. If an update is the cause, one of them soon ends.
  if (areRunning && nodeIds.length > 1) return undefined;
  const mounts = services
    .flatMap(({ spec }) => namedMounts(spec.task))
    .filter(({ source }) => source === name);
  const holders = holdersOf(view, name);
  if (!mounts.every(isFolderMount) || holders.some((node) => isOnStorage(node, name))) {
    // Only its node can tell a folder of its own from a share that all nodes have mounted.
    const isLocal = holders.some((node) => nodeIds.includes(node.id) && isOnOwnDisk(node, name));
    if (!isLocal || mounts.every(({ readOnly }) => readOnly)) return undefined;
  }
  const [nodeId = ''] = nodeIds.length === 1 ? nodeIds : [];
  const folder = nodeVolumeOf(view, name, nodeId);
  return withDataOf(
    newVolume(nowMs, folder?.spec ?? { name, labels: {}, scope: 'one-node' }, nodeId),
    folder,
  );
}

function firstNodeOf(
  view: StoreView,
  { id, updatedAtMs }: Volume,
  tasks: readonly Task[],
): string | undefined {
  // Ignore ended tasks from before the volume's last change: they may have used it on an earlier node.
  const hasPreparedVolume = (task: Task): boolean =>
    isPrepared(task) || (wasPrepared(task) && task.createdAtMs >= updatedAtMs);
  return tasks
    .filter((task) => task.slot > 0 && oneNodeVolumes(view, task).some((volume) => volume.id === id))
    .find((task) => hasPreparedVolume(task) && view.nodes.has(task.nodeId))?.nodeId;
}

function leftBehind(view: StoreView, { id, nodeId, mirror }: Volume, tasksOf: TaskLookup): readonly Task[] {
  if (mirror === undefined || nodeId === '') return [];
  const isElsewhere = (task: Task) => task.slot > 0 && task.nodeId !== '' && task.nodeId !== nodeId;
  return tasksOf(id).filter(
    (task) =>
      isElsewhere(task) &&
      isWanted(task) &&
      !isTerminal(task.status.state) &&
      oneNodeVolumes(view, task).some((one) => one.id === id),
  );
}

/**
 * Stops the tasks that use a volume that is held for a backup or restore. No task gets the volume until the
 * hold ends. Jobs are not interrupted, unless their copy of a replicated volume has lost its place.
 */
export const decideHolds: Decide = (view) => {
  const pass = createPass();
  const tasksOf = createTaskLookup(view);
  const stopped = new Set<string>();
  for (const volume of view.volumes.values()) {
    for (const task of leftBehind(view, volume, tasksOf).filter(({ id }) => !stopped.has(id))) {
      stopped.add(task.id);
      put(pass, stoppedByManagers(task, `volume ${volume.id} has failed over to another node`));
    }
    const reason = stopReasonOf(volume);
    if (reason === undefined) continue;
    for (const task of tasksOf(volume.spec.name)) {
      const service = view.services.get(task.serviceId);
      if (service === undefined || isJob(service.spec.mode) || !isWanted(task) || stopped.has(task.id))
        continue;
      const isBound = task.slot > 0 && oneNodeVolumes(view, task).some(({ id }) => id === volume.id);
      // The scheduler keeps a task waiting that has no node yet.
      if ((!isBound && task.nodeId !== volume.nodeId) || !hasReached(task.status.state, 'ASSIGNED')) continue;
      stopped.add(task.id);
      put(pass, stoppedByManagers(task, reason));
    }
  }
  return toDecision(pass);
};
