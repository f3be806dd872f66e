// Whose the volumes and images of a backup are. Their records are stored before them, so nobody else can have them
// meanwhile, or after a restore that has ended early.

import { accessOf } from '../../../../lib/access/accounts.ts';
import { isLimitedRepository } from '../../../../lib/access/repositories.ts';
import { isOfDeployer } from '../../../../lib/access/rights.ts';
import { splitVolume } from '../../../../lib/backups/volume-reference.ts';
import type { Owner, StoreObject } from '../../../../lib/domain/objects.ts';
import { failedPrecondition } from '../../../../lib/errors.ts';
import {
  firstOwnerOfImage,
  localRepositories,
  ownerOfImage,
  repositoryOfImage,
  runsLocalImage,
} from '../../../rules/owners/image-owners.ts';
import { isSameStack, isShared } from '../../../rules/owners/places.ts';
import { EXPECTED_FOR_MS, newOwner, type Ownership, recordedOwner } from '../../../rules/owners/records.ts';
import {
  firstOwnerOfVolume,
  ownerOfVolume,
  recordsNamed,
  volumeExists,
} from '../../../rules/owners/volume-owners.ts';
import { holdersOf, identityOn } from '../../../rules/volumes/volume-places.ts';
import { createMountLookup } from '../../../rules/volumes/volume-users.ts';
import { type ObjectTables, tablesOf } from '../../../store/core/indexes.ts';
import { managersHave } from '../../../store/core/manager-formats.ts';
import { stateFromObjects, viewOfState } from '../../../store/core/memory-state.ts';
import { keepsOwnEntries } from './later-restores.ts';
import type { RestoredData, Restoring } from './restored-data.ts';

export function isSameOwner(left: Ownership, right: Ownership): boolean {
  return left.isCommon === right.isCommon && left.stack?.toLowerCase() === right.stack?.toLowerCase();
}

/** Reports whether two records give the same rights. */
export function isSameRecord(left: Ownership, right: Ownership): boolean {
  const marks = ['maker', 'isUnclaimed', 'isUnverified'] as const;
  return isSameOwner(left, right) && marks.every((mark) => left[mark] === right[mark]);
}

/** A name that has an owner in the backup. */
interface SavedName {
  readonly restored: Owner;
  /** A restored service uses it. */
  readonly isNeeded: boolean;
  /** This swarm has some of what the old one had under the name. */
  readonly hasSaved: boolean;
  /** This swarm has something else under the name. */
  readonly hasOthers: boolean;
  /** This swarm has made the backup and has had the name ever since, so another owner was given on purpose. */
  readonly isKept: boolean;
}

function backupsOf({ backups }: ObjectTables, { of, name }: Owner): readonly string[] {
  if (of !== 'volume') return [];
  return [...backups.values()]
    .filter(({ spec }) => splitVolume(spec.volume).name === name)
    .map(({ id }) => id);
}

/** Identifies the images or folders with the name, also lost ones. A folder has no identity before its first task. */
function contentsOf(swarm: ObjectTables, { of, name }: Owner): readonly string[] {
  if (of === 'volume') {
    return [
      ...holdersOf(swarm, name).map((node) => identityOn(node, name) ?? node.id),
      ...recordsNamed(swarm, name).flatMap(({ identity }) => identity ?? []),
    ];
  }
  return [...swarm.nodes.values()]
    .flatMap(({ description }) => description?.images ?? [])
    .filter(({ localReferences }) =>
      localReferences.some((one) => one.includes(name) && repositoryOfImage(one) === name),
    )
    .map(({ imageId }) => imageId);
}

function compareContents({ view, saved }: Restoring, restored: Owner) {
  const present = contentsOf(view, restored);
  const old = present.length === 0 ? [] : contentsOf(saved, restored);
  const hasSaved = present.some((id) => old.includes(id));
  return {
    hasSaved,
    isKept: hasSaved && view.cluster?.id === saved.cluster?.id,
    hasOthers:
      present.some((id) => !old.includes(id)) ||
      backupsOf(view, restored).some((id) => !saved.backups.has(id)),
  };
}

function mayTakeImage({ view, restore }: Restoring, name: SavedName, own: Ownership): boolean {
  const { restored, hasSaved, hasOthers } = name;
  const { stack } = restore.choices;
  if ([...view.services.values()].some((service) => runsLocalImage(service, restored.name))) return false;
  if (stack === '' && !hasOthers) return true;
  if (own.maker === 'deployer') return false;
  if (!hasOthers) return own.isUnclaimed === true || !hasSaved;
  // An assumed owner of other images gives way only to one that opens them to nobody.
  if (own.isUnclaimed !== true || own.maker !== undefined || restored.isCommon) return false;
  if (stack !== '' && !isSameStack(restored.stack, stack)) return false;
  return own.isCommon === true || restored.stack === undefined || isSameStack(restored.stack, own.stack);
}

function mayTakeVolume({ view, restore }: Restoring, { restored, hasOthers }: SavedName): boolean {
  const { name } = restored;
  if (hasOthers) return false;
  if (restore.choices.stack === '') return true;
  return (
    backupsOf(view, restored).length + createMountLookup(view)(name).length === 0 && !volumeExists(view, name)
  );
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

export function describeConflict(what: string, restored: Ownership, own: Ownership): string {
  return `the ${what} belongs to ${holderOf(restored)} in the backup, but to ${holderOf(own)} in this swarm`;
}

function flagOf({ stack, isCommon }: Ownership): string {
  return isCommon ? '--everyone' : stack === undefined ? '--operators' : `--stack ${stack}`;
}

/** Reports whether the swarm has deployers, or gets some with the restore. `ofStack` asks only for that stack's. */
export function meetsDeployers({ view, saved, restore }: Restoring, ofStack?: string): boolean {
  const { stack } = restore.choices;
  const counts = (name: string | undefined) =>
    ofStack === undefined || name === undefined || isSameStack(name, ofStack);
  const hasGrant = ({ cluster }: ObjectTables) =>
    accessOf(cluster).grants.some(({ right }) => isOfDeployer(right) && counts(right.stack));
  const brought = [...saved.repositories.values()].filter(({ spec }) => stack === '' || spec.name === stack);
  return (
    hasGrant(view) ||
    (stack === '' && !keepsOwnEntries(view.cluster, saved.cluster) && hasGrant(saved)) ||
    [...view.repositories.values(), ...brought].some(
      ({ spec }) => isLimitedRepository(spec) && counts(spec.name),
    )
  );
}

/** Returns the marks that keep the images of deployers from others, if either record has them. */
function marksOf(left: Ownership, right: Ownership): Ownership {
  const maker = left.maker === 'deployer' ? left.maker : (right.maker ?? left.maker);
  return {
    ...(maker && { maker }),
    ...((left.isUnverified || right.isUnverified) && { isUnverified: true }),
  };
}

interface Settlement {
  /** Absent if the swarm keeps what it has. */
  readonly ownership?: Ownership;
  readonly warning?: string;
}

/** Throws if a deployer would get the data of another owner: it may use all that has a name which its services use. */
function settleConflict(restoring: Restoring, name: SavedName, known: Ownership | undefined): Settlement {
  const { view, restore } = restoring;
  const { restored, isNeeded } = name;
  const own = known ?? {};
  const isKept = name.isKept && known !== undefined;
  const text = describeConflict(`${restored.of} ${restored.name}`, restored, own);
  const handOver = `hand over all that has this name: skep owner set ${restored.of} ${restored.name} ${flagOf(restored)}`;
  const refusal = failedPrecondition(text, { help: `remove it here, or ${handOver}` });
  const isAllowed = own.isCommon || isShared(view, restore.choices.stack, restored.of, restored.name);
  if (isNeeded && !(isKept && isAllowed) && meetsDeployers(restoring)) throw refusal;
  if (isKept || restored.isCommon) return isNeeded ? { warning: `${text}, which stays so` } : {};
  const ownership = marksOf(own, restored);
  // Only the record of a stack can limit a name to that stack.
  if (ownership.isUnverified) throw refusal;
  const result = isSameOwner(own, ownership) ? 'stays with' : 'goes to';
  return { ownership, warning: `${text}; it ${result} the operators, who can ${handOver}` };
}

function settle(restoring: Restoring, name: SavedName): Settlement {
  const { view, saved, restore } = restoring;
  const { restored, isNeeded, hasSaved, hasOthers, isKept } = name;
  const { stack } = restore.choices;
  const isImage = restored.of === 'image';
  const isChosen =
    isNeeded || (restored.copyOf === undefined && (stack === '' || isSameStack(restored.stack, stack)));
  if (!isChosen && !hasSaved) return {};
  // A volume has no owner before a service has had it.
  const own = isImage ? ownerOfImage(view, restored.name) : ownerOfVolume(view, restored.name);
  if (own === undefined && (isNeeded || !hasOthers)) return { ownership: restored };
  const mayYield = own !== undefined && (own.isUnclaimed === true || (isChosen && !isKept));
  if (mayYield && (isImage ? mayTakeImage(restoring, name, own) : mayTakeVolume(restoring, name)))
    return { ownership: restored };
  const getsBackups = stack === '' && backupsOf(saved, restored).length > 0;
  if (!isChosen || !(isNeeded || hasSaved || getsBackups)) return {};
  if (!isSameOwner(restored, own ?? {})) return settleConflict(restoring, name, own);
  const ownership = { ...own, ...marksOf(own ?? {}, restored) };
  return own === undefined || (isImage && !isKept && !isSameRecord(ownership, own)) ? { ownership } : {};
}

/** Returns the records to store. Those of what is not restored end by themselves. */
export function planOwners(restoring: Restoring, data: RestoredData, nowMs: number) {
  const { view, saved } = restoring;
  const plan = { owners: [] as Owner[], warnings: [] as string[] };
  if (!managersHave(view, 'owners')) return plan;
  const needed = {
    volume: new Set([...data.mounted, ...data.volumes.map(({ part }) => part)].map(({ name }) => name)),
    image: new Set(data.images.flatMap(({ part }) => part.names.map(repositoryOfImage))),
  };
  for (const restored of savedOwners(saved, [...needed.volume], nowMs)) {
    const { of, name } = restored;
    const facts = { restored, isNeeded: needed[of].has(name), ...compareContents(restoring, restored) };
    const { ownership, warning } = settle(restoring, facts);
    if (ownership !== undefined)
      plan.owners.push({ ...newOwner(of, name, ownership, nowMs), expectedUntilMs: nowMs + EXPECTED_FOR_MS });
    if (warning !== undefined) plan.warnings.push(warning);
  }
  return plan;
}
