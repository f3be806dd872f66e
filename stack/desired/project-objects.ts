import type { LocalContainerSpec } from '../../lib/domain/local-container.ts';
import type { NetworkSpec } from '../../lib/domain/objects.ts';
import type { Position } from '../text/position.ts';
import type { Dependency, DesiredStack } from './objects.ts';

/** A file that is copied to a container before it starts. */
export interface PlacedFile {
  readonly path: string;
  readonly content: Uint8Array;
  readonly uid: number;
  readonly gid: number;
  readonly mode: number;
}

export interface ProjectService {
  /** The name in the file. */
  readonly name: string;
  /** The specification of its containers, without their names. */
  readonly spec: LocalContainerSpec;
  readonly containerNames: readonly string[];
  readonly files: readonly PlacedFile[];
  /** The dependencies, with service names as written in the Compose file. */
  readonly dependsOn: readonly Dependency[];
  /** Services whose namespaces or volumes this service shares. Its containers are recreated when theirs are. */
  readonly joins: readonly string[];
  /** `missing`, `always`, `never` or `build`. */
  readonly pullPolicy: string;
  readonly platform: string;
  readonly place: Position;
}

export interface ProjectVolume {
  readonly name: string;
  readonly labels: Readonly<Record<string, string>>;
  readonly driver: string;
  readonly options: Readonly<Record<string, string>>;
  /** True for a volume that must already exist, and that Compose never removes. */
  readonly isExternal: boolean;
  readonly place: Position;
}

/** The objects of a project on its node. */
export interface DesiredProject extends Pick<DesiredStack, 'name' | 'builds' | 'externalNetworks'> {
  readonly services: readonly ProjectService[];
  /** The names of the services whose profiles are not active. */
  readonly inactiveServices: readonly string[];
  readonly networks: readonly NetworkSpec[];
  readonly volumes: readonly ProjectVolume[];
}
