import type { ContainerSpec } from '../../lib/domain/container-spec.ts';
import type { LocalContainerState } from '../../lib/domain/local-container.ts';
import type { ProgramSetting } from '../executor/executor.ts';

/** A container of this node, also of a task, for reading its files and processes. */
export interface ContainerOnNode {
  /** The keeper's ID; for a task's container the task ID. */
  readonly id: string;
  /** The name of a task's container is that of the task: `web.1.<task id>`. */
  readonly name: string;
  readonly isTask: boolean;
  readonly state: LocalContainerState;
  /** The first process in this process's PID namespace; 0 unless it is running. */
  readonly pid: number;
  readonly imageId: string;
  readonly spec: ContainerSpec;
  /** Unpacked layers, lowest first. */
  readonly layers: readonly string[];
  /** Contains `upper` and `work`, which may be missing before the first start. */
  readonly writableFolder: string;
  /** The keeper's folder for the current run; missing when the container is not running. */
  readonly stateFolder: string;
  /** Its control group below the mount point of each hierarchy: `/skep/<id>`. */
  readonly cgroupPath: string;
  readonly logPath: string;
  readonly setting: ProgramSetting;
  readonly volumeFolders: ReadonlyMap<string, string>;
  /** The node's files for `/etc/hosts` etc. of a stopped container, by target; absent = none. */
  readonly networkFiles?: ReadonlyMap<string, string>;
}
