// Whose the volumes and images of a backup are. Their records are stored before them, so nobody else can have them
// meanwhile, or after a restore that has ended early.

import { splitVolume } from '../../../../lib/backups/volume-reference.ts';
import type { Owner, StoreObject } from '../../../../lib/domain/objects.ts';
import { failedPrecondition } from '../../../../lib/errors.ts';
import {
  firstOwnerOfImage,
  hasDeployers,
  localRepositories,
  ownerOfImage,
  repositoryOfImage,
  runsLocalImage,
} from '../../../rules/owners/image-owners.ts';
import { isSameStack } from '../../../rules/owners/places.ts';
import { EXPECTED_FOR_MS, newOwner, type Ownership, recordedOwner } from '../../../rules/owners/records.ts';
import { firstOwnerOfVolume, ownerOfVolume, volumeExists } from '../../../rules/owners/volume-owners.ts';
import { createMountLookup } from '../../../rules/volumes/volume-users.ts';
import { type ObjectTables, tablesOf } from '../../../store/core/indexes.ts';
import { managersHave } from '../../../store/core/manager-formats.ts';
import { stateFromObjects, viewOfState } from '../../../store/core/memory-state.ts';
import type { RestoredData, Restoring } from './restored-data.ts';

export function isSameOwner(left: Ownership, right: Ownership): boolean {
  return left.isCommon === right.isCommon && left.stack?.toLowerCase() === right.stack?.toLowerCase();
}

function imageIdsOf({ nodes }: ObjectTables, repository: string): readonly string[] {
  return [...nodes.values()]
    .flatMap(({ description }) => description?.images ?? [])
    .filter(({ localReferences }) => localReferences.some((name) => repositoryOfImage(name) === repository))
    .map(({ imageId }) => imageId);
}

function mayTakeImage({ view, saved, restore }: Restoring, restored: Owner, own: Ownership): boolean {
  const { stack } = restore.choices;
  if ([...view.services.values()].some((service) => runsLocalImage(service, restored.name))) return false;
  const [ids = [], savedIds = []] = [view, saved].map((swarm) => imageIdsOf(swarm, restored.name));
  const hasOthers = ids.some((id) => !savedIds.includes(id));
  if (stack === '' && !hasOthers) return true;
  if (own.maker === 'deployer') return false;
  // The record is that of a restore that has ended early.
  if (ids.length === 0) return true;
  if (own.isUnclaimed !== true) return false;
  if (!hasOthers) return true;
  // An assumed owner of other images gives way only to one that opens them to nobody.
  if (own.maker !== undefined || restored.isCommon || (stack !== '' && !isSameStack(restored.stack, stack)))
    return false;
  return own.isCommon === true || restored.stack === undefined || isSameStack(restored.stack, own.stack);
}

/** A whole backup only goes into a swarm without services. */
function mayTakeVolume({ view, restore }: Restoring, name: string): boolean {
  if (restore.choices.stack === '') return true;
  const hasBackups = [...view.backups.values()].some(({ spec }) => splitVolume(spec.volume).name === name);
  return !hasBackups && !volumeExists(view, name) && createMountLookup(view)(name).length === 0;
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

function holderOf({ stack, isCommon }: Ownership): string {
  return isCommon ? 'everyone' : stack === undefined ? 'the operators' : `stack ${stack}`;
}

function flagOf({ stack, isCommon }: Ownership): string {
  return isCommon ? '--everyone' : stack === undefined ? '--operators' : `--stack ${stack}`;
}

/** Returns a warning that the data goes to another owner. Throws if a deployer could profit from that. */
function warnOfOtherOwner({ view, saved, restore }: Restoring, restored: Owner, own: Ownership): string {
  const { of, name } = restored;
  const text = `the ${of} ${name} belongs to ${holderOf(restored)} in the backup, but to ${holderOf(own)} in this swarm`;
  if (!hasDeployers(view) && !(restore.choices.stack === '' && hasDeployers(saved)))
    return `${text}, which stays so`;
  throw failedPrecondition(text, {
    help: `remove it here, or hand over all that has this name: skep owner set ${of} ${name} ${flagOf(restored)}`,
  });
}

/** Returns the records to store. Those of what is not restored end by themselves. */
export function planOwners(restoring: Restoring, data: RestoredData, nowMs: number) {
  const { view, saved, restore } = restoring;
  const { stack } = restore.choices;
  const plan = { owners: [] as Owner[], warnings: [] as string[] };
  if (!managersHave(view, 'owners')) return plan;
  const needed = {
    volume: new Set([...data.mounted, ...data.volumes.map(({ part }) => part)].map(({ name }) => name)),
    image: new Set(data.images.flatMap(({ part }) => part.names.map(repositoryOfImage))),
  };
  for (const owner of savedOwners(saved, [...needed.volume], nowMs)) {
    const { of, name } = owner;
    const isNeeded = needed[of].has(name);
    const isChosen = owner.copyOf === undefined && (stack === '' || isSameStack(owner.stack, stack));
    if (!isNeeded && !isChosen) continue;
    const own = of === 'image' ? ownerOfImage(view, name) : ownerOfVolume(view, name);
    const mayTake =
      own === undefined ||
      (of === 'image' ? mayTakeImage(restoring, owner, own) : mayTakeVolume(restoring, name));
    if (mayTake) plan.owners.push({ ...owner, expectedUntilMs: nowMs + EXPECTED_FOR_MS });
    else if (isNeeded && !isSameOwner(owner, own))
      plan.warnings.push(warnOfOtherOwner(restoring, owner, own));
  }
  return plan;
}
