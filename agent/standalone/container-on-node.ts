import type { ContainerSpec } from '../../lib/domain/container-spec.ts';
import type { LocalContainerState } from '../../lib/domain/local-container.ts';
import type { ProcessSettings } from '../containers/executor/executor.ts';

/** Describes a standalone or task container of this node, for reading its files and processes. */
export interface ContainerOnNode {
  /** The container's ID in the keeper; for a task's container, the task ID. */
  readonly id: string;
  /** The name of a task's container is that of the task: `web.1.<task id>`. */
  readonly name: string;
  readonly isTask: boolean;
  readonly state: LocalContainerState;
  /** The PID of the main process, as the daemon sees it; 0 unless the container is running. */
  readonly pid: number;
  readonly imageId: string;
  readonly spec: ContainerSpec;
  /** The ports that it declares in addition to those of its image. */
  readonly exposedPorts?: readonly string[];
  /** Unpacked layers, lowest first. */
  readonly layers: readonly string[];
  /** Contains `upper` and `work`, which may be missing before the first start. */
  readonly writableFolder: string;
  /** The keeper's folder for the current run; missing when the container is not running. */
  readonly stateFolder: string;
  /** Its control group below the mount point of each hierarchy: `/skep/<id>`. */
  readonly cgroupPath: string;
  readonly logPath: string;
  readonly processSettings: ProcessSettings;
  readonly volumeFolders: ReadonlyMap<string, string>;
  /** For a stopped container: maps `/etc/hosts` and similar paths to the files on the node to mount there. */
  readonly networkFiles?: ReadonlyMap<string, string>;
}
