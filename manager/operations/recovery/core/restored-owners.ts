// Whose the volumes and images of a backup are. Their records are stored before them, so nobody else can have them
// meanwhile, or after a restore that has ended early.

import { isLimitedRepository } from '../../../../lib/access/repositories.ts';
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
import { identityOn } from '../../../rules/volumes/volume-places.ts';
import { createMountLookup } from '../../../rules/volumes/volume-users.ts';
import { type ObjectTables, tablesOf } from '../../../store/core/indexes.ts';
import { managersHave } from '../../../store/core/manager-formats.ts';
import { stateFromObjects, viewOfState } from '../../../store/core/memory-state.ts';
import type { RestoredData, Restoring } from './restored-data.ts';

export function isSameOwner(left: Ownership, right: Ownership): boolean {
  return left.isCommon === right.isCommon && left.stack?.toLowerCase() === right.stack?.toLowerCase();
}

/** Returns the IDs of the images, or the identities of the folders, that the nodes have under the name. */
function contentsOf({ nodes }: ObjectTables, { of, name }: Owner): readonly string[] {
  if (of === 'volume') return [...nodes.values()].flatMap((node) => identityOn(node, name) ?? []);
  return [...nodes.values()]
    .flatMap(({ description }) => description?.images ?? [])
    .filter(({ localReferences }) => localReferences.some((one) => repositoryOfImage(one) === name))
    .map(({ imageId }) => imageId);
}

function hasBackups({ backups }: ObjectTables, volume: string): boolean {
  return [...backups.values()].some(({ spec }) => splitVolume(spec.volume).name === volume);
}

function mayTakeImage({ view, saved, restore }: Restoring, restored: Owner, own: Ownership): boolean {
  const { stack } = restore.choices;
  if ([...view.services.values()].some((service) => runsLocalImage(service, restored.name))) return false;
  const [ids = [], savedIds = []] = [view, saved].map((swarm) => contentsOf(swarm, restored));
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

/** A whole backup only goes into a swarm without services, and its own get a present folder only by `--keep-volumes`. */
function mayTakeVolume({ view, restore }: Restoring, name: string, isNeeded: boolean): boolean {
  if (restore.choices.stack === '' && isNeeded) return true;
  return !hasBackups(view, name) && !volumeExists(view, name) && createMountLookup(view)(name).length === 0;
}

/** Reports whether this swarm has given away, or would give away, data of the old one that no restored service uses. */
function exposesUnusedData({ view, saved, restore }: Restoring, restored: Owner): boolean {
  // The swarm that made the backup has changed the owner on purpose.
  if (restored.isCommon || view.cluster?.id === saved.cluster?.id) return false;
  if (restored.of === 'volume' && restore.choices.stack === '' && hasBackups(saved, restored.name))
    return true;
  const present = contentsOf(view, restored);
  return present.length > 0 && contentsOf(saved, restored).some((id) => present.includes(id));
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

/** Returns false once the restore stores objects, because those may be its own repositories. */
function meetsDeployers({ view, saved, restore }: Restoring): boolean {
  const { stack } = restore.choices;
  if (restore.hasSettings) return false;
  if (hasDeployers(view)) return true;
  if (stack === '') return hasDeployers(saved);
  return [...saved.repositories.values()].some(
    ({ spec }) => spec.name === stack && isLimitedRepository(spec),
  );
}

/**
 * Returns the record for a name with the data of two owners, if it needs a new one, and a warning. Throws if the
 * operators cannot protect both: a deployer may use all that has the name of something that its services use.
 */
function settleConflict(restoring: Restoring, restored: Owner, own: Ownership, isNeeded: boolean) {
  const { of, name } = restored;
  const text = `the ${of} ${name} belongs to ${holderOf(restored)} in the backup, but to ${holderOf(own)} in this swarm`;
  const command = `skep owner set ${of} ${name} ${flagOf(restored)}`;
  if ((isNeeded && meetsDeployers(restoring)) || restored.isUnverified || own.isUnverified)
    throw failedPrecondition(text, {
      help: `remove it here, or hand over all that has this name: ${command}`,
    });
  const maker = own.maker === 'deployer' ? own.maker : (restored.maker ?? own.maker);
  if (restored.isCommon || (isSameOwner(own, {}) && maker === own.maker))
    return { records: [], warning: `${text}, which stays so` };
  return {
    records: [newOwner(of, name, maker === undefined ? {} : { maker }, restored.createdAtMs)],
    warning: `${text}; it goes to the operators, who can hand over all that has this name: ${command}`,
  };
}

/** Returns the records to store. Those of what is not restored end by themselves. */
export function planOwners(restoring: Restoring, data: RestoredData, nowMs: number) {
  const { view, saved, restore } = restoring;
  const { stack } = restore.choices;
  const owners: Owner[] = [];
  const warnings: string[] = [];
  if (!managersHave(view, 'owners')) return { owners, warnings };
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
      (of === 'image' ? mayTakeImage(restoring, owner, own) : mayTakeVolume(restoring, name, isNeeded));
    if (mayTake) owners.push(owner);
    else if (!isSameOwner(owner, own) && (isNeeded || exposesUnusedData(restoring, owner))) {
      const { records, warning } = settleConflict(restoring, owner, own, isNeeded);
      owners.push(...records);
      warnings.push(warning);
    }
  }
  return {
    owners: owners.map((owner) => ({ ...owner, expectedUntilMs: nowMs + EXPECTED_FOR_MS })),
    warnings,
  };
}
