// Whether a folder has the data of a volume, whose record may be on another disk (docs/decisions/0057-proof-of-data.md).

import { SkepError } from '../../../lib/errors.ts';

/** What a node notes of the folder that has the data. */
export interface SeenFolder {
  /** Without links. */
  readonly path: string;
  /** Where its file system is mounted; absent for a plain folder beside the record. */
  readonly mountPoint?: string;
  /** The type of that file system. */
  readonly fileSystem?: string;
  /** The inode and its time of birth. Unlike the number of the device, they survive a reboot. */
  readonly inode: string;
  /** A few names in it, by which a copy is recognized. */
  readonly entries: readonly string[];
}

export type Sight =
  | {
      readonly kind: 'folder';
      readonly folder: SeenFolder;
      /** A place at or above the folder where fstab has a file system that is not mounted. */
      readonly unmounted: string | undefined;
      /** True if an administrator has mounted it on the folder of Skep. */
      readonly isMountPoint?: boolean;
    }
  | { readonly kind: 'missing'; readonly path: string }
  /** There is nothing to compare: Skep mounts the storage itself, or it does not answer. */
  | { readonly kind: 'unknown' };

export function isSeenFolder(value: unknown): value is SeenFolder {
  const {
    path,
    mountPoint = '',
    inode,
    entries,
  } = (value ?? {}) as Partial<Record<keyof SeenFolder, unknown>>;
  return (
    Array.isArray(entries) && [path, mountPoint, inode, ...entries].every((text) => typeof text === 'string')
  );
}

/** Returns why the data is not there; undefined if it is. Without `needsEntries`, only a missing mount counts. */
export function whyAbsent(
  seen: SeenFolder | undefined,
  sight: Exclude<Sight, { kind: 'unknown' }>,
  { needsEntries }: { readonly needsEntries: boolean },
): string | undefined {
  if (sight.kind === 'missing') return `${sight.path} is missing`;
  const { path, mountPoint = '', inode, entries } = sight.folder;
  const seenMountPoint = seen?.mountPoint ?? '';
  if (seen?.path === path && mountPoint.length < seenMountPoint.length)
    return `nothing is mounted at ${seenMountPoint}`;
  if (seen?.entries.length === 0) return undefined;
  if (entries.length === 0 && sight.unmounted !== undefined)
    return `nothing is mounted at ${sight.unmounted}`;
  if (seen === undefined || seen.inode === inode || !needsEntries) return undefined;
  // Only a person puts other files beside the record.
  const isCopy = entries.some((name) => mountPoint === '' || seen.entries.includes(name));
  return isCopy ? undefined : `${path} is another folder, without the files of the volume`;
}

/** Tasks wait after this error, because the data may still come. */
export class AbsentDataError extends SkepError {
  constructor(name: string, reason: string, otherwise: string) {
    super('FAILED_PRECONDITION', `the data of volume ${name} is not there: ${reason}`, {
      help: `is its disk mounted? If it is gone for good, ${otherwise}`,
    });
  }
}

/** Returns the folder behind a link or a mount point, unless its disk is missing. */
export function folderOnOwnDisk(seen: SeenFolder | undefined, sight: Sight): SeenFolder | undefined {
  if (sight.kind !== 'folder' || sight.folder.mountPoint === undefined) return undefined;
  const hasDisk =
    sight.isMountPoint === true || whyAbsent(seen, sight, { needsEntries: false }) === undefined;
  return hasDisk ? sight.folder : undefined;
}
