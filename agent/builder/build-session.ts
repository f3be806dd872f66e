import type { ImageProgress } from '../../lib/domain/image.ts';
import type { SkepError } from '../../lib/errors.ts';
import type { Seams } from '../../lib/seams.ts';
import type { KeyLocks, Slots } from '../../platform/slots.ts';
import type { BuildHeader } from '../../proto/messages.ts';
import type { RegistrySettings } from '../../registry/registry-client.ts';
import type { Executor } from '../containers/executor/executor.ts';
import type { ImageExchange } from '../images/store/image-exchange.ts';
import type { Image, ImageStore } from '../images/store/image-store.ts';
import type { NodeFacts } from '../launch/request/container-request.ts';
import type { LocalNetwork } from '../network/node-network.ts';
import type { FileHelper } from '../standalone/unpack-process.ts';
import type { BuildCache } from './build-cache.ts';
import type { BuildInputs } from './build-inputs.ts';
import type { CacheMounts } from './cache-mounts.ts';
import type { RemoteFiles } from './remote-files.ts';
import type { StepReporter } from './step-reporter.ts';

export type BuildImages = Pick<ImageStore, 'inspect' | 'resolve' | 'remove' | 'intermediates'> &
  Pick<ImageExchange, 'openIntake' | 'documents' | 'hold'>;

export interface SupplyOptions {
  /** `linux/amd64`, optionally followed by a slash and the variant. */
  readonly platform: string;
  /** Ask the registry even when the image is on this node. */
  readonly pull: boolean;
  readonly login: BuildInputs['login'];
  readonly onProgress: (progress: ImageProgress) => void;
  readonly signal: AbortSignal;
}

export interface BuildDependencies extends Seams {
  readonly images: BuildImages;
  readonly executor: Executor;
  readonly network: Pick<LocalNetwork, 'link' | 'release'>;
  readonly facts: Omit<NodeFacts, 'logPath' | 'volumeFolders'>;
  /** Fetches an image for FROM, COPY or a mount. Throws NOT_FOUND. */
  readonly supplyImage: (reference: string, options: SupplyOptions) => Promise<Image>;
  readonly registrySettings: RegistrySettings;
  readonly unpackBinaryPath: string;
  /** Absolute path of the folder for temporary files, the step cache and cache mounts. */
  readonly folder: string;
  /** Absolute path of an in-memory folder for the secrets of a running step. */
  readonly secretFolder: string;
}

export interface BuilderTools {
  readonly fileHelper: FileHelper;
  readonly cache: BuildCache;
  readonly cacheMounts: CacheMounts;
  readonly runSlots: Slots;
  /** Builds that have the same step at the same time run it once, and so get the same layer. */
  readonly stepLocks: KeyLocks;
  readonly emptyFolder: string;
}

/** The limits of a caller who is not root on the nodes. */
export interface BuildBounds {
  /** Only builds with the same scope share cached steps, cache mounts, and what is known about contexts. */
  readonly scope: string;
  isFor(stack: string): boolean;
  /** For all RUN steps of the scope together; undefined = no limit. */
  readonly memoryBytes: number | undefined;
  /** Returns the error for something that leads to root. `asked` continues "may not". */
  refusal(asked: string, help?: string): SkepError;
  /** Throws PERMISSION_DENIED unless the build may read the image. Without `image`, this node does not have it. */
  requireImage(reference: string, image?: Image): void;
  /** Reports whether the image is private, and the build may only read it if the registry accepts its login. */
  needsOwnPull(reference: string, image?: Image): boolean;
  /** Records that the registry has given a private image to this build. */
  allowPulled(imageId: string): void;
}

export interface BuildSession extends BuildDependencies, BuilderTools {
  readonly header: BuildHeader;
  /** Undefined = the build may do everything. */
  readonly bounds?: BuildBounds | undefined;
  readonly dockerfileName: string;
  readonly inputs: BuildInputs;
  readonly remotes: RemoteFiles;
  readonly reporter: StepReporter;
  /** The build's temporary folder, which is removed at the end. */
  readonly work: string;
  /** SOURCE_DATE_EPOCH, in seconds since 1970; null = not set. */
  readonly epoch: number | null;
  readonly platform: string;
  readonly signal: AbortSignal;
  /** Returns an image that a step refers to, and protects it from removal until the build ends. */
  image(reference: string, platform: string, onProgress: (progress: ImageProgress) => void): Promise<Image>;
  /** Protects an image from removal until the build ends. */
  hold(imageId: string): void;
}

export interface StageFiles {
  /** Digests of the uncompressed layers, lowest first. */
  readonly layers: readonly string[];
  /** ID of an image in the store with exactly these layers; empty without layers. */
  readonly image: string;
  /** The cache key of the steps that produced these files. */
  readonly key: string;
}

export function layerFolders(
  { images }: Pick<BuildDependencies, 'images'>,
  files: StageFiles,
): readonly string[] {
  return files.image === '' ? [] : images.resolve(files.image).layerFolders;
}
