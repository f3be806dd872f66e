import { splitVolume } from '../../lib/backups/volume-reference.ts';
import type { Owner, Service } from '../../lib/domain/objects.ts';
import { specsInUse } from '../../lib/services/references.ts';
import { namedMounts } from '../../lib/services/volume-mounts.ts';
import { stackOf } from '../../lib/text/labels.ts';
import { deployedImages, firstOwnerOfImage, localRepositories } from '../rules/owners/image-owners.ts';
import { withNewProofs } from '../rules/owners/image-proofs.ts';
import { isSameStack } from '../rules/owners/places.ts';
import { newOwner, recordedOwner } from '../rules/owners/records.ts';
import { firstOwnerOfVolume, isAdminsCopy, writesVolume } from '../rules/owners/volume-owners.ts';
import { isRestoring } from '../rules/swarm/recovery.ts';
import { createMountLookup } from '../rules/volumes/volume-users.ts';
import { managersHave } from '../store/core/manager-formats.ts';
import type { Decide, StoreView } from '../store/store.ts';
import { createPass, isFull, type Pass, put, remove, toDecision, wakeAt } from './pass.ts';

type Names = Readonly<Record<Owner['of'], ReadonlySet<string>>>;

/** The name of a volume also stays taken while it has backups. */
function volumeNames({ nodes, volumes, backups }: StoreView): ReadonlySet<string> {
  const names = new Set<string>();
  for (const { description } of nodes.values())
    for (const name of description?.volumes ?? []) names.add(name);
  for (const { spec } of volumes.values()) names.add(spec.name);
  for (const { spec } of backups.values()) names.add(splitVolume(spec.volume).name);
  return names;
}

function followExistence(pass: Pass, view: StoreView, names: Names, nowMs: number): void {
  for (const { expectedUntilMs, ...owner } of view.owners.values()) {
    if (isFull(pass)) return;
    if (names[owner.of].has(owner.name)) {
      if (expectedUntilMs !== undefined) put(pass, owner);
    } else if (expectedUntilMs !== undefined && nowMs < expectedUntilMs) wakeAt(pass, expectedUntilMs);
    else remove(pass, owner);
  }
}

function recordNew(pass: Pass, view: StoreView, names: Names, nowMs: number): void {
  const servicesOf = createMountLookup(view);
  for (const kind of ['volume', 'image'] as const) {
    for (const name of names[kind]) {
      if (isFull(pass) || recordedOwner(view, kind, name) !== undefined) continue;
      const first =
        kind === 'volume' ? firstOwnerOfVolume(view, name, servicesOf) : firstOwnerOfImage(view, name);
      if (first !== undefined) put(pass, newOwner(kind, name, first, nowMs));
    }
  }
}

/** An admin's copy goes to the stack that mounts it under a name of its own, which no deployer can bring about. */
function claimCopies(pass: Pass, view: StoreView): void {
  const servicesOf = createMountLookup(view);
  for (const { isUnclaimed, ...owner } of view.owners.values()) {
    if (owner.of !== 'volume' || isUnclaimed !== true || isFull(pass)) continue;
    const stack = firstOwnerOfVolume(view, owner.name, servicesOf)?.stack;
    if (stack !== undefined) put(pass, { ...owner, stack });
  }
}

/** A copy that an admin has let its stack write to is an ordinary volume, also after that service is removed. */
function releaseCopies(pass: Pass, view: StoreView): void {
  const servicesOf = createMountLookup(view);
  for (const owner of view.owners.values()) {
    if (!isAdminsCopy(owner) || isFull(pass)) continue;
    const { copyOf: _copyOf, ...ordinary } = owner;
    const own = servicesOf(owner.name).filter((service) => isSameStack(owner.stack, stackOf(service)));
    if (own.some((service) => writesVolume(view, service, owner.name))) put(pass, ordinary);
  }
}

function claimedImages(view: StoreView, services: readonly Service[]): Iterable<Owner> {
  const claimed = new Map<string, Owner>();
  for (const service of services) {
    for (const owner of deployedImages(view, service)) {
      const { isUnclaimed: _unclaimed, isCommon: _common, ...kept } = owner;
      const stack = stackOf(service);
      claimed.set(owner.name, { ...kept, ...(stack !== undefined && { stack }) });
    }
  }
  return claimed.values();
}

function recordProofs(pass: Pass, view: StoreView, services: readonly Service[]): void {
  for (const service of services) {
    const proven = withNewProofs(view, service);
    if (proven !== service && !isFull(pass)) put(pass, proven);
  }
}

/** Stores the owners of new volumes and images, and of those of earlier releases. Removes them with their objects. */
export const decideOwners: Decide = (view, { nowMs }, focus) => {
  const pass = createPass();
  // A restore brings its own records.
  if (!managersHave(view, 'owners') || isRestoring(view)) return toDecision(pass);
  const isWide = focus === undefined || focus.isWide;
  const services = [...(isWide ? view.services.keys() : focus.services)].flatMap(
    (id) => view.services.get(id) ?? [],
  );
  if (isWide || services.flatMap(specsInUse).some(({ task }) => namedMounts(task).length > 0)) {
    const names = { volume: volumeNames(view), image: localRepositories(view) };
    followExistence(pass, view, names, nowMs);
    recordNew(pass, view, names, nowMs);
    if (pass.budget.changes.length === 0) claimCopies(pass, view);
    if (pass.budget.changes.length === 0) releaseCopies(pass, view);
  }
  // Each change of an owner leads to another pass over all services.
  if (pass.budget.changes.length > 0) return toDecision(pass);
  for (const owner of claimedImages(view, services)) if (!isFull(pass)) put(pass, owner);
  if (pass.budget.changes.length === 0) recordProofs(pass, view, services);
  return toDecision(pass);
};
