// Whose the volumes and images of a backup are. Their records are stored before them, so nobody else can have them
// meanwhile, or after a restore that has ended early.

import type { Owner, StoreObject, SwarmRestore } from '../../../../lib/domain/objects.ts';
import {
  firstOwnerOfImage,
  localRepositories,
  ownerOfImage,
  repositoryOfImage,
  runsLocalImage,
} from '../../../rules/owners/image-owners.ts';
import { isSameStack } from '../../../rules/owners/places.ts';
import { EXPECTED_FOR_MS, newOwner, type Ownership, recordedOwner } from '../../../rules/owners/records.ts';
import { firstOwnerOfVolume } from '../../../rules/owners/volume-owners.ts';
import { createMountLookup } from '../../../rules/volumes/volume-users.ts';
import { type ObjectTables, tablesOf } from '../../../store/core/indexes.ts';
import { managersHave } from '../../../store/core/manager-formats.ts';
import { stateFromObjects, viewOfState } from '../../../store/core/memory-state.ts';
import type { StoreView } from '../../../store/store.ts';

interface Swarms {
  readonly view: StoreView;
  readonly saved: ObjectTables;
  readonly restore: SwarmRestore;
}

export function isSameOwner(left: Ownership, right: Ownership): boolean {
  return left.isCommon === right.isCommon && left.stack?.toLowerCase() === right.stack?.toLowerCase();
}

function imageIdsOf({ nodes }: ObjectTables, repository: string): readonly string[] {
  return [...nodes.values()]
    .flatMap(({ description }) => description?.images ?? [])
    .filter(({ localReferences }) => localReferences.some((name) => repositoryOfImage(name) === repository))
    .map(({ imageId }) => imageId);
}

/** Reports whether the backup's owner of a name holds in this swarm, where that may already be another's. */
function prevails({ view, saved, restore }: Swarms, repository: string, restored: Ownership): boolean {
  const own = ownerOfImage(view, repository);
  if (own === undefined) return true;
  if (own.maker === 'deployer') return false;
  if ([...view.services.values()].some((service) => runsLocalImage(service, repository))) return false;
  const ids = imageIdsOf(view, repository);
  // The record is that of a restore that has ended early.
  if (ids.length === 0) return true;
  const savedIds = imageIdsOf(saved, repository);
  if (restore.choices.stack === '' && ids.every((id) => savedIds.includes(id))) return true;
  // These may be other images, so an assumed owner gives way only to one that opens them to nobody.
  if (own.isUnclaimed !== true || own.maker !== undefined || restored.isCommon === true) return false;
  return own.isCommon === true || restored.stack === undefined || isSameStack(restored.stack, own.stack);
}

/** Reports whether a restored image can have a name without becoming another's. */
export function keepsOwner(swarms: Swarms, name: string): boolean {
  const repository = repositoryOfImage(name) ?? '';
  const [restored, own] = [swarms.saved, swarms.view].map((swarm) => ownerOfImage(swarm, repository));
  if (restored === undefined || own === undefined || restored.isCommon === true) return true;
  return isSameOwner(restored, own) || prevails(swarms, repository, restored);
}

function firstOwnersOfVolumes(
  saved: ObjectTables,
  names: readonly string[],
  nowMs: number,
): readonly Owner[] {
  if (names.length === 0) return [];
  const objects = Object.values(tablesOf(saved)).flatMap((table): StoreObject[] => [...table.values()]);
  const view = viewOfState(stateFromObjects(objects.concat(saved.cluster ?? []), 1));
  const servicesOf = createMountLookup(view);
  return names.flatMap((name) => {
    const ownership = firstOwnerOfVolume(view, name, servicesOf);
    return ownership === undefined ? [] : newOwner('volume', name, ownership, nowMs);
  });
}

/** A backup of an earlier release has no records. */
function savedOwners(saved: ObjectTables, volumes: readonly string[], nowMs: number): readonly Owner[] {
  const unrecorded = (of: Owner['of'], names: Iterable<string>) =>
    [...names].filter((name) => recordedOwner(saved, of, name) === undefined);
  return [
    ...saved.owners.values(),
    ...unrecorded('image', localRepositories(saved)).map((name) =>
      newOwner('image', name, firstOwnerOfImage(saved, name), nowMs),
    ),
    ...firstOwnersOfVolumes(saved, unrecorded('volume', volumes), nowMs),
  ];
}

/** Returns the records to store, for the names that the restore brings. Those of anything else end by themselves. */
export function ownersToRestore(
  swarms: Swarms,
  brought: { readonly volumes: readonly string[]; readonly images: readonly string[] },
  nowMs: number,
): readonly Owner[] {
  const { view, saved, restore } = swarms;
  if (!managersHave(view, 'owners')) return [];
  const { stack } = restore.choices;
  const names = { volume: new Set(brought.volumes), image: new Set(brought.images.map(repositoryOfImage)) };
  const isDue = (owner: Owner): boolean => {
    const isBrought = names[owner.of].has(owner.name);
    if (!isBrought && stack !== '' && !isSameStack(owner.stack, stack)) return false;
    if (owner.of === 'image') return prevails(swarms, owner.name, owner);
    return isBrought || recordedOwner(view, 'volume', owner.name) === undefined;
  };
  return savedOwners(saved, [...names.volume], nowMs)
    .filter((owner) => owner.copyOf === undefined && isDue(owner))
    .map((owner) => ({ ...owner, expectedUntilMs: nowMs + EXPECTED_FOR_MS }));
}
