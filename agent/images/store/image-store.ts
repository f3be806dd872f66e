import type { ContainerSpec, HealthCheck } from '../../../lib/domain/container-spec.ts';
import type { Platform } from '../../../lib/domain/image.ts';
import type { Labels } from '../../../lib/domain/objects.ts';
import type { ImageDiskUsage, ImageHistoryEntry, VerifyImagesMessage } from '../../../proto/messages.ts';
import type { CollectionPlan, CollectionPolicy, DiskSpace } from './core/collection-plan.ts';

export interface ImageConfig {
  readonly entrypoint: readonly string[];
  readonly cmd: readonly string[];
  readonly env: readonly string[];
  readonly workingDir: string;
  readonly user: string;
  /** In the form `80/tcp`. */
  readonly exposedPorts: readonly string[];
  readonly labels: Labels;
  /** Absolute paths at which a container gets a new volume, unless something else is mounted there. */
  readonly volumes: readonly string[];
  /** Empty = SIGTERM. */
  readonly stopSignal: string;
  readonly health?: HealthCheck;
  /** The ONBUILD instructions. */
  readonly onBuild?: readonly string[];
  /** The shell for commands in shell form; absent = `/bin/sh -c`. */
  readonly shell?: readonly string[];
}

/** The content of a configuration document (OCI image specification, config.md). */
export interface ImageDocument extends Platform {
  readonly createdAtMs: number | null;
  readonly author: string;
  readonly comment: string;
  readonly config: ImageConfig;
  /** Digests (`sha256:…`) of the uncompressed layers, lowest first. */
  readonly layers: readonly string[];
}

export interface Image extends Omit<ImageDocument, 'createdAtMs'> {
  /** The digest (`sha256:…`) of the configuration document. */
  readonly id: string;
  readonly references: readonly string[];
  readonly createdAtMs: number;
  readonly sizeBytes: number;
  /** The `repository@sha256:…` digests by which the image was pulled or pushed. */
  readonly digests: readonly string[];
  /** The references that a user created, as opposed to those that were pulled from a registry. */
  readonly localReferences: readonly string[];
  /** When each of `localReferences` was created, in the same order; 0 = unknown. */
  readonly localNamedAtMs: readonly number[];
  /** The repositories from which a user or a build could pull it only with a login. */
  readonly privateRepositories?: readonly string[];
  /** The local references that were unverified when they came with a copy from another node; absent = none. */
  readonly unverifiedReferences?: readonly string[];
  /** When a task, a container or a build last used the image, or when it was added. */
  readonly lastUsedAtMs: number;
}

export interface ResolvedImage {
  readonly image: Image;
  /** Absolute paths of the unpacked layers, lowest first, for use as overlay lower directories. */
  readonly layerFolders: readonly string[];
}

export interface ContainerImage extends Pick<ResolvedImage, 'layerFolders'> {
  readonly image: Pick<Image, 'config'>;
}

/** What a container has in place of the settings of its image. */
export type Startup = Partial<Pick<ContainerSpec, 'command' | 'args' | 'env' | 'workdir'>>;

export interface RemovedImage {
  readonly untagged: readonly string[];
  readonly deleted: readonly string[];
}

export interface PruneRequest {
  /** Includes images with a name. */
  readonly all: boolean;
  /** Only images created before this time; 0 = any. */
  readonly untilMs: number;
  /** `key`, `key=value`, or either with `!` in front; all must match. */
  readonly labels: readonly string[];
}

export interface PrunedImages extends RemovedImage {
  /** The size of the files in the removed layers. */
  readonly reclaimedBytes: number;
}

export interface Collection extends CollectionPlan, PrunedImages {}

export interface DeriveRequest {
  readonly baseId: string;
  readonly config: ImageConfig;
  /** Instructions that change `config`: `CMD …`, `ENV …`. */
  readonly changes: readonly string[];
  /** Empty = no name. */
  readonly reference: string;
  readonly createdBy: string;
  readonly author: string;
  readonly message: string;
}

export interface ImageStore {
  /** Creates an image of one layer from a root file system tar (optionally gzip); `reference` may be empty. */
  importRootfs(
    tar: AsyncIterable<Uint8Array>,
    options: { readonly reference: string; readonly changes: readonly string[]; readonly message: string },
  ): Promise<Image>;
  /** Creates an image from a base and a new layer (a plain tar). NOT_FOUND when the base was removed meanwhile. */
  derive(tar: AsyncIterable<Uint8Array>, request: DeriveRequest): Promise<Image>;
  /** Loads a docker-archive or an OCI layout tar (optionally gzip). Each image lists only its names in the archive. */
  load(tar: AsyncIterable<Uint8Array>): Promise<readonly Image[]>;
  list(): readonly Image[];
  /** Returns the IDs of images that are steps of builds, which `list` leaves out. */
  intermediates(): readonly string[];
  /** Finds an image by reference, ID or unique ID prefix. Throws NOT_FOUND. */
  inspect(reference: string): Image;
  /** Throws FAILED_PRECONDITION when the image is `inUse`. */
  remove(
    reference: string,
    options: { readonly force: boolean; readonly inUse: (imageId: string) => boolean },
  ): Promise<RemovedImage>;
  /** Adds a name to the image `source` (reference, digest or ID). */
  tag(source: string, target: string): Promise<Image>;
  /** Removes all matching images that are neither `inUse` nor being transferred. */
  prune(request: PruneRequest, inUse: (imageId: string) => boolean): Promise<PrunedImages>;
  /** Frees disk space, least recently used images first. Skips images that are in use, in transfer or named locally. */
  collect(
    disk: DiskSpace,
    policy: CollectionPolicy,
    inUse: (imageId: string) => boolean,
  ): Promise<Collection>;
  cleanDownloads(): Promise<void>;
  /** Saves a reproducible docker-archive that is also an OCI layout. NOT_FOUND for a missing image. */
  save(references: readonly string[], signal: AbortSignal): AsyncIterable<Uint8Array>;
  history(reference: string): Promise<readonly ImageHistoryEntry[]>;
  /** Checks the images, or all images if the list is empty, against their digests. One check runs at a time. */
  verify(references: readonly string[], signal: AbortSignal): AsyncIterable<VerifyImagesMessage>;
  diskUsage(
    inUse: (imageId: string) => boolean,
  ): Omit<ImageDiskUsage, 'buildCacheBytes' | 'buildCacheEntries'>;
  /** Returns an image with its layer folders, and updates its time of last use. Throws NOT_FOUND. */
  resolve(referenceOrId: string): ResolvedImage;
  /** Returns the platform of the first program of a container, such as `linux/amd64`, if its files show it. */
  programPlatform(image: Image, startup?: Startup): Promise<string | undefined>;
  /** The same for the program that a listed image starts by itself. */
  ownProgramPlatform(imageId: string): string | undefined;
  onChange(listener: () => void): () => void;
}
