// `shop_eu_data` is a name of both `shop` and `shop_eu`. Neither gets the other's volume by that accident.

import { hasReached, type Node, type Service, type Task } from '../../../lib/domain/objects.ts';
import { failedPrecondition } from '../../../lib/errors.ts';
import { namingOf, slotsOf, type TaskVolume, taskVolumes } from '../../../lib/services/task-volumes.ts';
import { namedMounts } from '../../../lib/services/volume-mounts.ts';
import { stackOf } from '../../../lib/text/labels.ts';
import type { StoreView } from '../../store/store.ts';
import { volumesOfTask } from '../volumes/volume-users.ts';
import { isNamedAfter, isSameStack, isShared } from './places.ts';
import { recordedOwner } from './records.ts';

function isMistaken(view: StoreView, service: Service, { name, mount }: TaskVolume): boolean {
  const stack = stackOf(service);
  const { stack: owner, isUnclaimed } = recordedOwner(view, 'volume', name) ?? {};
  if (stack === undefined || owner === undefined || isUnclaimed || isSameStack(stack, owner)) return false;
  if (!isNamedAfter(stack, name) || !isNamedAfter(owner, name)) return false;
  if ([name, mount.source].some((one) => isShared(view, stack, 'volume', one))) return false;
  const isDeclared = service.volumeLabels?.items.some(({ volume }) => volume === mount.source) === true;
  const namesOwner = owner.length > stack.length && isNamedAfter(owner, mount.source);
  return isDeclared || !namesOwner;
}

function adviceFor(service: Service, name: string): string {
  return `give the volume another name; to use its data, an admin runs skep share add volume ${name} --stack ${stackOf(service)}`;
}

/** A service keeps the volumes that it has. */
export function requireNoForeignVolume(view: StoreView, service: Service, before: Service | undefined): void {
  const had = new Set((before ? slotsOf(before) : []).flatMap(taskVolumes).map(({ name }) => name));
  for (const volume of slotsOf(service).flatMap(taskVolumes)) {
    if (had.has(volume.name) || !isMistaken(view, service, volume)) continue;
    throw failedPrecondition(`volume ${volume.name} belongs to another stack`, {
      help: adviceFor(service, volume.name),
    });
  }
}

/** Returns why a task must not start. Automatic scaling and new nodes give a template names that no request has had. */
export function foreignVolumeDelay(view: StoreView, task: Task): string | undefined {
  const service = view.services.get(task.serviceId);
  if (service === undefined) return undefined;
  const hasHad = (name: string) =>
    view
      .tasksOfService(service.id)
      .filter(({ nodeId, status }) => nodeId !== '' && hasReached(status.state, 'ASSIGNED'))
      .some((other) => volumesOfTask(view, other).some((one) => one.name === name));
  const found = volumesOfTask(view, task).find(
    (one) => ['slot', 'node'].includes(one.naming) && isMistaken(view, service, one) && !hasHad(one.name),
  );
  return found && `volume ${found.name} belongs to another stack: ${adviceFor(service, found.name)}`;
}

/** Reports whether the names of a replica's volumes depend on the node that it will get. */
function hasNodeNames({ slot, spec }: Task): boolean {
  return slot > 0 && namedMounts(spec).some(({ source }) => namingOf(source) === 'node');
}

/** Returns {@link foreignVolumeDelay} for each node that a replica could get; undefined if the node does not matter. */
export function foreignVolumeCheck(view: StoreView, task: Task) {
  if (!hasNodeNames(task)) return undefined;
  return (node: Node) => foreignVolumeDelay(view, { ...task, nodeId: node.id });
}
