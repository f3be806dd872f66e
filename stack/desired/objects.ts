import type {
  BackupSpec,
  Labels,
  NetworkSpec,
  Service,
  ServiceSpec,
  VolumeReplicas,
} from '../../lib/domain/objects.ts';
import type { Position } from '../text/position.ts';

export interface FileReference {
  /** The name of the secret or config in the cluster. */
  readonly name: string;
  /** A file name in the default directory, or an absolute path in the container. */
  readonly target: string;
  readonly uid: string;
  readonly gid: string;
  readonly mode: number;
  readonly onChange?: 'restart' | 'signal' | 'none';
  readonly signal?: string;
  readonly place: Position;
}

export interface Dependency {
  /** The name of the other service in the cluster. */
  readonly service: string;
  readonly condition: 'service_started' | 'service_healthy' | 'service_completed_successfully';
  /** True to restart this service when the dependency restarts. */
  readonly restart: boolean;
  readonly place: Position;
}

export interface DesiredService {
  readonly spec: ServiceSpec;
  readonly secrets: readonly FileReference[];
  readonly configs: readonly FileReference[];
  readonly dependsOn: readonly Dependency[];
  /** Absent if the service mounts no volume of the stack. */
  readonly volumeLabels?: NonNullable<Service['volumeLabels']>;
  readonly place: Position;
}

export interface DesiredNetwork {
  readonly spec: NetworkSpec;
  readonly place: Position;
}

/** A secret or config. Without `content` it is external, and must already exist. */
export interface DesiredFile {
  readonly name: string;
  readonly labels: Labels;
  readonly content: Uint8Array | undefined;
  /** `golang` for templates. */
  readonly templateDriver?: string;
  readonly place: Position;
}

/** The source of a named build context. */
export type NamedContext =
  | { readonly kind: 'folder' | 'image'; readonly name: string; readonly value: string }
  /** The image built for another service. */
  | { readonly kind: 'service'; readonly name: string; readonly value: string };

export interface DesiredBuild {
  /** The name of the service in the stack file. */
  readonly service: string;
  /** The names of the image; the service uses the first one. */
  readonly references: readonly string[];
  /** True when the service has an `image` key, so that the image may also exist in a registry. */
  readonly isNamed: boolean;
  /** An absolute directory. */
  readonly context: string;
  /** An absolute path; absent = the Dockerfile in the context. */
  readonly dockerfile?: string;
  /** An inline Dockerfile. */
  readonly dockerfileText?: string;
  readonly args: readonly string[];
  readonly labels: readonly string[];
  readonly addHosts: readonly string[];
  readonly entitlements: readonly string[];
  readonly target: string;
  readonly network: string;
  readonly platform: string;
  readonly isUncached: boolean;
  readonly pulls: boolean;
  readonly secrets: readonly { readonly id: string; readonly value: Uint8Array }[];
  readonly contexts: readonly NamedContext[];
  /** The paths of all files that the stack was read from, with its variables, secrets and configs. */
  readonly stackFiles?: readonly string[];
  /** Those of them that `--env-file` names. */
  readonly environmentFiles?: readonly string[];
  readonly place: Position;
}

/** The objects of a stack in a cluster. */
export interface DesiredStack {
  readonly name: string;
  readonly services: readonly DesiredService[];
  /** Images to build first, in this order. */
  readonly builds: readonly DesiredBuild[];
  readonly networks: readonly DesiredNetwork[];
  /** Networks that must exist. */
  readonly externalNetworks: readonly { readonly name: string; readonly place: Position }[];
  readonly secrets: readonly DesiredFile[];
  readonly configs: readonly DesiredFile[];
  readonly backups: readonly BackupSpec[];
  readonly replicas: readonly (VolumeReplicas & { readonly name: string })[];
  /** Set if a deploy that fails or takes too long is to be taken back. */
  readonly rollbackOnFailure?: { readonly timeoutMs?: number };
}
