// Whose the volumes and images of a backup are. Their records are stored before them, so nobody else can have them
// meanwhile, or after a restore that has ended early.

import type { Owner } from '../../../../lib/domain/objects.ts';
import { firstOwnerOfImage, localRepositories } from '../../../rules/owners/image-owners.ts';
import { isSameStack } from '../../../rules/owners/places.ts';
import { EXPECTED_FOR_MS, newOwner, recordedOwner } from '../../../rules/owners/records.ts';
import { managersHave } from '../../../store/core/manager-formats.ts';
import type { Restoring } from './restored-data.ts';

/** The owners of what is not restored end by themselves. */
export function ownersToRestore({ view, saved, restore }: Restoring, nowMs: number): readonly Owner[] {
  if (!managersHave(view, 'owners')) return [];
  const { stack } = restore.choices;
  const unrecorded = [...localRepositories(saved)]
    .filter((name) => recordedOwner(saved, 'image', name) === undefined)
    .map((name) => newOwner('image', name, firstOwnerOfImage(saved, name), nowMs));
  return [...saved.owners.values(), ...unrecorded]
    .filter((owner) => owner.copyOf === undefined && (stack === '' || isSameStack(owner.stack, stack)))
    .map((owner) => ({ ...owner, expectedUntilMs: nowMs + EXPECTED_FOR_MS }));
}

/** Reports whether the swarm has only assumed an image's owner, and that of the backup lets nobody else have it. */
export function replacesAssumption(restored: Owner, stored: Owner): boolean {
  if (stored.of !== 'image' || stored.isUnclaimed !== true || stored.maker !== undefined) return false;
  if (restored.isCommon === true) return false;
  return (
    stored.isCommon === true || restored.stack === undefined || isSameStack(restored.stack, stored.stack)
  );
}
