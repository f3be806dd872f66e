// Which records the folders of a task need. Those with plain names get theirs with the service, in mount-rules.ts.

import { isWanted, type Service, type Task, type Volume } from '../../../lib/domain/objects.ts';
import { failedPrecondition } from '../../../lib/errors.ts';
import { maxReplicasOf } from '../../../lib/services/autoscale.ts';
import { isCommandJob } from '../../../lib/services/deploy-commands.ts';
import { isPerNode } from '../../../lib/services/service-mode.ts';
import {
  copiesInUse,
  isFolder,
  type Mounter,
  ownVolumes,
  slotMounts,
  slotsOf,
  type TaskVolume,
  taskVolumes,
} from '../../../lib/services/task-volumes.ts';
import { managersHave } from '../../store/core/manager-formats.ts';
import type { StoreView } from '../../store/store.ts';
import { newNodeVolume, nodeVolumesNamed, specOfVolume, volumeOn } from './node-volumes.ts';
import {
  holdersOf,
  identityOn,
  isOnStorage,
  mayBeShared,
  newVolume,
  oneNodeVolumes,
} from './volume-places.ts';
import { rivalsOf, servicesMounting, volumesOfTask } from './volume-users.ts';

type Tables = Pick<StoreView, 'services' | 'nodes' | 'volumes'>;

/** The backups of a folder without a record have its identity as their lineage, which its record continues. */
function withItsBackups({ nodes }: Tables, volume: Volume): Volume {
  const node = nodes.get(volume.nodeId);
  const lineage = node && identityOn(node, volume.spec.name);
  return lineage === undefined ? volume : { ...volume, lineage };
}

/** Reports whether the managers know what a name from a template means: one folder, one for each node, or a share. */
function isDecided(view: Tables, { name, naming }: TaskVolume): boolean {
  const volume = view.volumes.get(name);
  if (volume?.bindsSlots === true || volume?.spec.scope === 'each-node') return true;
  const holders = holdersOf(view, name);
  if (holders.length > 1 && holders.every((node) => mayBeShared(node, name))) return true;
  return nodeVolumesNamed(view, name).length > 0 && (naming !== 'slot' || followersOf(view, name).length > 1);
}

/** Returns the services whose tasks a record of the volume would keep on one node. */
function followersOf(view: Tables, name: string): readonly Service[] {
  return servicesMounting(view, name).filter((user) => !isCommandJob(user) && !isPerNode(user.spec.mode));
}

/** Throws if a slot would have to write to the folder of another service's slot. */
export function requireOwnSlotVolumes(view: StoreView, service: Service): void {
  const { name: serviceName, task } = service.spec;
  if (
    slotMounts(task).length === 0 ||
    maxReplicasOf(service.spec) === 0 ||
    !managersHave(view, 'volumesOfSlots')
  )
    return;
  const volumes = slotsOf(service).flatMap((mounter) =>
    taskVolumes(mounter).map((volume) => ({ volume, slot: mounter.slot })),
  );
  for (const { volume, slot } of volumes) {
    const { name } = volume;
    const rival = rivalsOf(view, service, name).find(({ spec }) => maxReplicasOf(spec) >= slot);
    if (rival === undefined) continue;
    if (view.volumes.get(name)?.spec.scope !== 'one-node' && isDecided(view, volume)) continue;
    throw failedPrecondition(
      `service "${serviceName}": service "${rival.spec.name}" writes to volume ${name} too, and both would use one folder`,
      {
        help: 'name the volume {{.Service.Name}}-{{.Task.Slot}}, mount it read-only, or put both services into one stack',
      },
    );
  }
}

/** Returns the volumes of a task's slot that still need a record. The task gets no node before they have one. */
export function undecidedNames(view: Tables, task: Mounter): readonly string[] {
  const service = view.services.get(task.serviceId);
  if (service === undefined) return [];
  return ownVolumes(service, task).flatMap((volume) =>
    volume.naming === 'plain' || isDecided(view, volume) ? [] : volume.name,
  );
}

/**
 * Returns the records for a name that `tasks` get from a template; none while it is too early to tell. Earlier releases
 * may have left several folders. The one in use is the data; if none is, the user chooses.
 */
export function slotRecords(
  view: Tables,
  { name, service }: { readonly name: string; readonly service: Service },
  tasks: readonly Task[],
  nowMs: number,
): readonly Volume[] {
  const stored = view.volumes.get(name);
  if (stored?.move !== undefined || stored?.hold !== undefined) return [];
  const spec = stored?.spec ?? specOfVolume(name, service);
  const nodes = [...view.nodes.values()];
  const users = new Set([service, ...followersOf(view, name)]);
  const rivals = rivalsOf(view, service, name);
  const copies = [...users].map(({ id }) => {
    const own = tasks.filter(({ serviceId }) => serviceId === id);
    return {
      ...copiesInUse(name, own, nodes),
      isActive: own.some(isWanted) || rivals.some((rival) => rival.id === id),
    };
  });
  const running = copies.filter(({ areRunning }) => areRunning);
  const holders = new Set(holdersOf(view, name).map(({ id }) => id));
  const counted = running.length === 0 ? copies : copies.filter(({ isActive }) => isActive);
  const nodeIds = new Set(
    counted.flatMap((copy) => copy.nodeIds.filter((id) => copy.areRunning || holders.has(id))),
  );
  if (running.length > 0 && nodeIds.size > 1) {
    // Of two tasks in one slot, one soon ends. Two services have had separate data under one name, and keep it.
    if (users.size === 1) return [];
    return [...nodeIds]
      .filter((id) => id !== stored?.nodeId)
      .map((id) => withItsBackups(view, newNodeVolume(nowMs, spec, id)));
  }
  if (running.length === 0 && stored !== undefined && stored.nodeId !== '') nodeIds.add(stored.nodeId);
  const [nodeId = ''] = nodeIds.size === 1 ? nodeIds : [];
  if (stored?.nodeId === nodeId) return [{ ...stored, bindsSlots: true }];
  return [withItsBackups(view, newVolume(nowMs, spec, nodeId))];
}

/** Returns records for the folders that a task has on its node, that are that node's own, and that have none yet. */
export function missingNodeVolumes(view: StoreView, task: Task, nowMs: number): readonly Volume[] {
  const [service, node] = [view.services.get(task.serviceId), view.nodes.get(task.nodeId)];
  if (service === undefined || node?.description?.volumeDetails === undefined) return [];
  const names = volumesOfTask(view, task)
    .filter((volume) => isFolder(volume) && volumeOn(view, volume.name, node.id) === undefined)
    .map(({ name }) => name)
    .filter((name) => view.volumes.get(name)?.spec.scope !== 'each-node' && !isOnStorage(node, name));
  if (names.length === 0 || !managersHave(view, 'volumesOfSlots')) return [];
  const bound = task.slot === 0 ? [] : oneNodeVolumes(view, task).map(({ id }) => id);
  const others = new Set([...bound, ...undecidedNames(view, task)]);
  return [...new Set(names)]
    .filter((name) => !others.has(name))
    .map((name) => withItsBackups(view, newNodeVolume(nowMs, specOfVolume(name, service), node.id)));
}

/** Returns the volumes whose `keptFor` no longer says which slots the service has. Without replicas, it stays. */
export function changedKeptSlots(view: StoreView, { id, spec }: Service): readonly Volume[] {
  const { name, mode, task } = spec;
  if (mode.kind !== 'replicated' || mode.replicas === 0 || slotMounts(task).length === 0) return [];
  const tasks = view.tasksOfService(id).filter(isWanted);
  if (new Set(tasks.map(({ slot }) => slot)).size !== mode.replicas) return [];
  const used = tasks.some(({ slot }) => slot > mode.replicas) ? tasks.flatMap(taskVolumes) : [];
  const kept = new Set(used.flatMap((volume) => (volume.naming === 'slot' ? volume.name : [])));
  return [...view.volumes.values()].flatMap((volume) => {
    if (kept.has(volume.id)) return volume.keptFor === undefined ? { ...volume, keptFor: name } : [];
    if (volume.keptFor !== name) return [];
    const { keptFor: _, ...released } = volume;
    return released;
  });
}
