import { splitVolume } from '../../../lib/backups/volume-reference.ts';
import type { Change, Service, Volume } from '../../../lib/domain/objects.ts';
import { maxReplicasOf } from '../../../lib/services/autoscale.ts';
import { slotsMounting, slotsOf, taskVolumesAt } from '../../../lib/services/task-volumes.ts';
import { mayWrite } from '../../../lib/services/volume-mounts.ts';
import { stackOf } from '../../../lib/text/labels.ts';
import { managersHave } from '../../store/core/manager-formats.ts';
import type { StoreView } from '../../store/store.ts';
import { nodeVolumesNamed } from '../volumes/node-volumes.ts';
import { holdersOf } from '../volumes/volume-places.ts';
import { createMountLookup, volumesOfTask } from '../volumes/volume-users.ts';
import { isSameStack, isShared, knownStacks, placeOfService, stackOfName } from './places.ts';
import { expectedOwner, newOwner, type Ownership, recordedOwner } from './records.ts';

export function recordsNamed(view: Pick<StoreView, 'volumes' | 'nodes'>, name: string): readonly Volume[] {
  return [view.volumes.get(name) ?? [], nodeVolumesNamed(view, name)].flat();
}

export function volumeExists(view: StoreView, name: string): boolean {
  return recordsNamed(view, name).length + holdersOf(view, name).length > 0;
}

/** It is not enough that the name fits a template of the service. */
export function hasVolume(view: StoreView, service: Service, name: string): boolean {
  return (
    slotsMounting(service, name).length > 0 ||
    view.tasksOfService(service.id).some((task) => volumesOfTask(view, task).some((one) => one.name === name))
  );
}

/** Reports whether one of the service's replicas would write to the volume, on any node. */
export function writesVolume({ nodes }: StoreView, service: Service, name: string): boolean {
  if (!mayWrite(service.spec, name)) return false;
  const named = slotsMounting(service, name).filter(({ slot }) => slot <= maxReplicasOf(service.spec));
  const slots = [...named, ...slotsOf(service)];
  return [...nodes.values()].some(({ id: nodeId, description }) =>
    slots
      .flatMap((slot) => taskVolumesAt(slot, { nodeId, hostname: description?.hostname ?? '' }))
      .some((volume) => volume.name === name && !volume.mount.readOnly),
  );
}

export function isAdminsCopy({ copyOf, maker }: Ownership): boolean {
  return copyOf !== undefined && maker !== 'deployer';
}

/** A node names the folder that a move or a replacement leaves, possibly long after the request. */
function ownerOfLeftCopy(view: StoreView, name: string): Ownership | undefined {
  const copyOf = /^(.+)_(?:moved|former)_\d{8}-\d{6}$/.exec(name)?.[1];
  if (copyOf === undefined || !volumeExists(view, name)) return undefined;
  const stack = stackOfVolume(view, copyOf);
  return stack === undefined ? undefined : { stack, copyOf };
}

/**
 * Returns the owner that a volume gets when it is new, or from an earlier release: the stack whose service has created
 * it under a name of its own, or else the operators. Undefined while no service has had it, and while only
 * services outside of stacks fill one that is named for a stack.
 */
export function firstOwnerOfVolume(
  view: StoreView,
  name: string,
  servicesOf = createMountLookup(view),
): Ownership | undefined {
  const labelled = recordsNamed(view, name).flatMap((record) => stackOf(record) ?? []);
  const users = servicesOf(name)
    .filter((service) => hasVolume(view, service, name))
    .map((service) => placeOfService(view, service).stack);
  if (labelled.length + users.length === 0) return ownerOfLeftCopy(view, name);
  const reserved = stackOfName(knownStacks(view), name);
  if (reserved !== undefined && [...labelled, ...users].every((one) => one === undefined)) return undefined;
  const isOnlyUser = users.every((one) => isSameStack(one, reserved));
  const [stack] = [...labelled, ...users]
    .flatMap((one) => (one !== undefined && name.startsWith(`${one}_`) ? one : []))
    .filter((one) => labelled.includes(one) || isOnlyUser || !isShared(view, one, 'volume', name))
    .sort((left, right) => right.length - left.length);
  return stack === undefined ? {} : { stack };
}

/** Also answers before the leader has stored the owner, as while a manager has an earlier release. */
export function ownerOfVolume(view: StoreView, reference: string): Ownership | undefined {
  const { name } = splitVolume(reference);
  return recordedOwner(view, 'volume', name) ?? firstOwnerOfVolume(view, name);
}

export function stackOfVolume(view: StoreView, reference: string): string | undefined {
  return ownerOfVolume(view, reference)?.stack;
}

/** Reports whether the owner of the volume `copyOf` may take the name for a copy. */
export function isFreeVolumeName(view: StoreView, copyOf: string, name: string): boolean {
  const stack = stackOfVolume(view, copyOf);
  if (stack === undefined || volumeExists(view, name)) return false;
  const owner = ownerOfVolume(view, name);
  if (owner !== undefined) return isSameStack(owner.stack, stack);
  const stacks = new Set([...knownStacks(view), stack.toLowerCase()]);
  const reserved = stackOfName(stacks, name);
  // A later stack may have reserved the name of the volume itself.
  return (
    isSameStack(reserved, stack) ||
    (name.startsWith(`${copyOf}_`) && reserved === stackOfName(stacks, copyOf))
  );
}

export interface VolumeCopy {
  readonly copyOf: string;
  readonly name: string;
  readonly isOfDeployer: boolean;
  /** True if a node has chosen the name, and made the copy. */
  readonly isMade?: boolean;
}

/** Gives a copy the owner of its volume. One that an admin names for another stack goes to that with its service. */
export function copyOwnerRule(view: StoreView, nowMs: number, copy: VolumeCopy): readonly Change[] {
  const { copyOf, name, isOfDeployer, isMade = false } = copy;
  const source = ownerOfVolume(view, copyOf);
  if (source === undefined || !managersHave(view, 'owners')) return [];
  const { stack } = source;
  const recorded = recordedOwner(view, 'volume', name);
  const isFree = isMade
    ? recorded === undefined || recorded.copyOf === copyOf
    : isFreeVolumeName(view, copyOf, name);
  if (!isFree && (isOfDeployer || volumeExists(view, name) || ownerOfVolume(view, name))) return [];
  const ownership: Ownership = {
    copyOf,
    ...(stack !== undefined && { stack }),
    ...(!isFree && { isUnclaimed: true }),
    ...(isOfDeployer && { maker: 'deployer' }),
  };
  return [expectedOwner(view, newOwner('volume', name, ownership, nowMs))];
}
