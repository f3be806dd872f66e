// A node leaves out a folder of its host in which the storage keeps data in a format of its own. Version 0.4.0 lacked
// all folders of hosts, so the backup is still complete, unless there is a sign of other data in that folder.

import { isWithin } from '../../../../lib/backups/host-paths.ts';
import type { Service } from '../../../../lib/domain/objects.ts';
import { mountsOf } from '../../../../lib/services/sidecars.ts';
import type { ObjectTables } from '../../../store/core/indexes.ts';
import type { Contents, MissingPart } from './contents.ts';
import { mountedVolumes, servicesOfUsers, type VolumePart } from './coverage.ts';

export interface StorageVolume extends VolumePart {
  readonly device: string | undefined;
}

function mountsPathIn({ spec }: Service, folder: string): boolean {
  return mountsOf(spec.task).some((mount) => {
    if (mount.kind === 'bind') return isWithin(mount.source, folder);
    return mount.kind === 'volume' && isWithin(mount.driver?.options.device ?? '', folder);
  });
}

/** Nothing tells which of several services is the storage, and which an application or a mirror. */
export function haveSeveralServices(tables: ObjectTables, parts: readonly StorageVolume[]): boolean {
  const all = servicesOfUsers(tables);
  const users = [
    ...mountedVolumes(tables, all)
      .filter(({ name }) => parts.some((part) => part.name === name))
      .flatMap(({ services }) => services),
    ...all.filter((service) => parts.some(({ device }) => device && mountsPathIn(service, device))),
  ];
  return new Set(users.map(({ id }) => id)).size > 1;
}

/** Reports whether an earlier backup had the folder, or was incomplete without it. After a restore, all nodes are new. */
export function wasNeeded({ volumes, missing }: Contents, part: VolumePart, isRestored: boolean): boolean {
  const isSameFolder = ({ name, nodeId, isBound }: VolumePart) =>
    name === part.name && (isRestored || nodeId === part.nodeId || (isBound && part.isBound));
  return (
    volumes.some(isSameFolder) ||
    missing.some(({ volume, storage }) => volume === part.name && storage?.isNeeded === true)
  );
}

export function omissionOf({ name, nodeId, nodeName, isBound }: VolumePart, isNeeded: boolean): MissingPart {
  const help = `, but it may have other data too; give the storage a folder of its own, or use --exclude ${name}`;
  return {
    volume: name,
    what: `volume ${name} on ${nodeName}`,
    reason: `the backup storage keeps its data in it${isNeeded ? help : ', and would be copied into itself'}`,
    storage: { nodeId, isBound, isNeeded },
  };
}
