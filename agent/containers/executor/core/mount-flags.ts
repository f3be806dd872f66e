/** Mount flags of the kernel, and their names in mount(8) and in the mounts of an OCI bundle. */

/** MOUNT_ATTR_… (mount_setattr(2)). */
export const READ_ONLY = 0x1n;
export const NOSUID = 0x2n;
export const NODEV = 0x4n;
export const NOEXEC = 0x8n;
export const SEALED = READ_ONLY | NOSUID | NODEV | NOEXEC;
const NOATIME = 0x10n;
const STRICTATIME = 0x20n;
export const ATIME_MASK = 0x70n;
const NODIRATIME = 0x80n;

export const MS_REC = 1n << 14n;
export const MS_UNBINDABLE = 1n << 17n;
export const MS_PRIVATE = 1n << 18n;
export const MS_SLAVE = 1n << 19n;
export const MS_SHARED = 1n << 20n;

/** The MOUNT_ATTR_ bits that a mount option sets, and the bits that it clears first. */
export type AttributeChange = readonly [sets: bigint, clears: bigint];

/** Mount options that are valid for a tmpfs, each with its opposite. */
export const ATTRIBUTE_OPTIONS: ReadonlyMap<string, AttributeChange> = new Map([
  ['nosuid', [NOSUID, 0n]],
  ['suid', [0n, NOSUID]],
  ['nodev', [NODEV, 0n]],
  ['dev', [0n, NODEV]],
  ['noexec', [NOEXEC, 0n]],
  ['exec', [0n, NOEXEC]],
  ['noatime', [NOATIME, ATIME_MASK]],
  ['atime', [0n, ATIME_MASK]],
  ['relatime', [0n, ATIME_MASK]],
  ['strictatime', [STRICTATIME, ATIME_MASK]],
  ['nodiratime', [NODIRATIME, 0n]],
  ['diratime', [0n, NODIRATIME]],
]);
