import type { VolumeDriver } from './generated/objects.ts';

export type {
  ContainerSpec,
  ControlGroupSettings,
  DeviceAccess,
  DeviceMapping,
  DeviceRate,
  DeviceWeights,
  HealthCheck,
  LogDriver,
  SelinuxLabel,
  Ulimit,
  VolumeDriver,
} from './generated/objects.ts';

export type MountPropagation = 'private' | 'rprivate' | 'shared' | 'rshared' | 'slave' | 'rslave';

/**
 * How a bind mount treats mounts below its source. `enabled`: included, and read-only if the kernel supports that.
 * `disabled`: excluded. `writable`: included unchanged. `readonly`: included read-only, or the start fails.
 */
export type BindRecursion = 'enabled' | 'disabled' | 'writable' | 'readonly';

export type Mount =
  | {
      readonly kind: 'bind';
      readonly source: string;
      readonly target: string;
      readonly readOnly: boolean;
      readonly propagation?: MountPropagation;
      /** Absent = `enabled`. */
      readonly recursive?: BindRecursion;
      /** With SELinux, relabels the source for this container only or for all containers. Absent = no relabelling. */
      readonly relabel?: 'private' | 'shared';
      /** Creates a missing source as a directory; only for local containers. Absent = the source must exist. */
      readonly createMountpoint?: boolean;
    }
  | {
      readonly kind: 'tmpfs';
      readonly target: string;
      readonly readOnly: boolean;
      readonly sizeBytes?: number;
      /** Permission bits of the mount's root; absent = 0o1777. */
      readonly mode?: number;
      /** More mount options, which lib/validation/mount.ts defines: `exec,uid=1000`. */
      readonly options?: string;
    }
  | {
      readonly kind: 'volume';
      /** The name of a volume on the node, created on first use; empty = an anonymous volume, removed with the task. */
      readonly source: string;
      readonly target: string;
      readonly readOnly: boolean;
      /** True if the image's files at the target are not copied into an empty volume. */
      readonly noCopy?: boolean;
      /** An existing file or directory in the volume that is mounted instead of its root. */
      readonly subpath?: string;
      /** How the volume is created if it does not exist; absent for a folder of the node. */
      readonly driver?: VolumeDriver;
    };
