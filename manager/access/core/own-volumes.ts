// What those who are no admins may do with the data of their volumes.

import { denied, type Holder, isLimited, may, SWARM_OPERATOR } from '../../../lib/access/rights.ts';
import { addressBelow } from '../../../lib/backups/destination.ts';
import { splitVolume } from '../../../lib/backups/volume-reference.ts';
import type { BackupSpec } from '../../../lib/domain/objects.ts';
import { SkepError } from '../../../lib/errors.ts';
import { isSameData } from '../../../lib/same-data.ts';
import type { BackUpVolumeRequest, BackupReference } from '../../../proto/backup-messages.ts';
import { findNode } from '../../rules/find.ts';
import { placeOfService } from '../../rules/owners/places.ts';
import {
  isFreeVolumeName,
  ownerOfVolume,
  stackOfVolume,
  volumeExists,
  writesVolume,
} from '../../rules/owners/volume-owners.ts';
import { serviceWayToHost } from '../../rules/services/ordinary-fields.ts';
import { recoveryOf } from '../../rules/swarm/recovery.ts';
import { backupsOf } from '../../rules/volumes/backup-access.ts';
import { requireNodeOfVolume } from '../../rules/volumes/volume-holds.ts';
import { holdersOf, isOnStorage } from '../../rules/volumes/volume-places.ts';
import { createMountLookup } from '../../rules/volumes/volume-users.ts';
import { requireAbility } from '../../store/core/manager-formats.ts';
import type { StoreView } from '../../store/store.ts';

const ADMIN = 'the role admin';

export function ownsVolume(view: StoreView, caller: Holder, reference: string): boolean {
  if (!isLimited(caller)) return true;
  const stack = stackOfVolume(view, reference);
  return stack !== undefined && may(caller, 'deploy', { stack });
}

/** `verb` continues "may not". Like all functions here, it throws PERMISSION_DENIED. */
export function requireOwnVolume(view: StoreView, caller: Holder, reference: string, verb: string): void {
  if (reference === '') throw denied(caller, `${verb} all volumes`, ADMIN, 'name a volume');
  const asked = `${verb} the volume ${reference}`;
  if (!ownsVolume(view, caller, reference))
    throw denied(
      caller,
      asked,
      'the role deployer for the stack that owns it',
      'skep volume ls lists your volumes',
    );
  const { name } = splitVolume(reference);
  if (holdersOf(view, name).some((node) => isOnStorage(node, name)))
    throw denied(caller, `${asked}, which has options of a driver`, ADMIN);
  requireAbility(view, 'owners', 'the snapshots and backups of deployers');
}

/** For whatever stops or pauses the services of a volume, or changes their data. */
export function requireOwnUsers(
  view: StoreView,
  caller: Holder,
  reference: string,
  effect: 'interrupt' | 'change the data of',
): void {
  for (const service of isLimited(caller) ? createMountLookup(view)(splitVolume(reference).name) : []) {
    if (!may(caller, 'deploy', placeOfService(view, service)))
      throw denied(caller, `${effect} a service of others that mounts the volume ${reference}`, ADMIN);
    const special = effect === 'interrupt' ? undefined : serviceWayToHost(view, service);
    if (special !== undefined) throw denied(caller, `${effect} a service with ${special}`, ADMIN);
  }
}

/** An admin's copy to which a service writes is an ordinary volume. */
export function requireReplaceable(view: StoreView, caller: Holder, reference: string): void {
  requireOwnUsers(view, caller, reference, 'change the data of');
  const { name } = splitVolume(reference);
  const { copyOf, maker } = ownerOfVolume(view, name) ?? {};
  if (!isLimited(caller) || copyOf === undefined || maker === 'deployer') return;
  if (createMountLookup(view)(name).some((service) => writesVolume(view, service, name))) return;
  const help = 'restore into a new volume with --to NAME';
  throw denied(caller, `overwrite ${name}, an admin's copy of ${copyOf}`, SWARM_OPERATOR, help);
}

export function requireFreeName(view: StoreView, caller: Holder, reference: string, name: string): void {
  if (!isLimited(caller)) return;
  requireOwnUsers(view, caller, name, 'change the data of');
  if (isFreeVolumeName(view, splitVolume(reference).name, name)) return;
  if (volumeExists(view, name) && ownsVolume(view, caller, name))
    throw new SkepError('ALREADY_EXISTS', `there already is a volume ${name}`, {
      help: 'choose another name',
    });
  const help = `choose a new name that begins with ${stackOfVolume(view, reference)}_`;
  throw denied(caller, `create the volume ${name}`, ADMIN, help);
}

export function requireOwnCopy(view: StoreView, caller: Holder, name: string): void {
  requireOwnVolume(view, caller, name, 'remove');
  const isInUse =
    createMountLookup(view)(name).length > 0 ||
    [...view.backups.values()].some(({ spec }) => splitVolume(spec.volume).name === name);
  if (ownerOfVolume(view, name)?.maker === 'deployer' && !isInUse) return;
  const help = 'a deployer removes only the snapshots and copies of deployers, while nothing uses them';
  throw denied(caller, `remove the volume ${name}`, SWARM_OPERATOR, help);
}

/** The command before a backup may contain a password. */
export function shownSettings(spec: BackupSpec): BackupSpec {
  return { ...spec, secret: '', before: spec.before && '***' };
}

export function requireStoredSettings(view: StoreView, caller: Holder, request: BackUpVolumeRequest): void {
  const { spec, environment, now, isExtra: _, ...consent } = request;
  requireOwnVolume(view, caller, spec?.volume ?? '', 'back up');
  const stored = backupsOf(view, spec.volume, spec.to)[0]?.spec;
  const shown = stored && shownSettings(stored);
  const isSame = isSameData(shown, { ...shown, ...spec }) && Object.keys(environment).length === 0;
  if (stored === undefined || !isSame || !now || Object.values(consent).some(Boolean)) {
    const help = `once an admin has set them up, skep volume backup ${spec.volume} starts one`;
    throw denied(caller, `choose the storage or the settings for the backups of ${spec.volume}`, ADMIN, help);
  }
  if (stored.during !== 'run' || stored.before !== '')
    requireOwnUsers(view, caller, spec.volume, 'interrupt');
}

/** Returns the reference with the node that reads, which has to tell the volume from earlier ones with its name. */
export function ownBackupReference(
  view: StoreView,
  caller: Holder,
  reference: BackupReference,
): BackupReference {
  const { volume, to, access, sharesKey } = reference;
  requireOwnVolume(view, caller, volume, 'read the backups of');
  const record = view.volumes.get(volume);
  const isKnown =
    to === '' ||
    backupsOf(view, volume, to).length > 0 ||
    recoveryOf(view).backups.some(({ spec }) => addressBelow(spec.to, '_swarm/volumes') === to);
  const isOwnNode = !access?.node || findNode(view, access.node).id === record?.nodeId;
  if (
    !isKnown ||
    !isOwnNode ||
    sharesKey ||
    access?.secret ||
    Object.keys(access?.environment ?? {}).length > 0
  )
    throw denied(caller, `choose the storage, credentials or node for the backups of ${volume}`, ADMIN);
  const node = record?.lineage === undefined ? requireNodeOfVolume(view, volume).id : (access?.node ?? '');
  return { volume, to, access: { node, secret: '', environment: {} } };
}
