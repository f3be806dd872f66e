import type { ImageOrigin } from '../../../lib/domain/image.ts';
import type { Image } from './image-store.ts';

/** The bytes of a layer: a tar, plain or compressed with gzip or zstd, detected by the first bytes. */
export interface LayerBlob {
  /** Digest of the uncompressed tar, which is checked during unpacking. */
  readonly diffId: string;
  /** The blob in a registry, so that a push can find it there; absent for other sources. */
  readonly descriptor?: { readonly mediaType: string; readonly digest: string; readonly sizeBytes: number };
  readonly content:
    | {
        /** A complete file whose digest was checked; the intake removes it. */
        readonly kind: 'file';
        readonly path: string;
      }
    | {
        /** The producer may reuse the buffer of a chunk once the next chunk is requested. */
        readonly kind: 'stream';
        readonly bytes: AsyncIterable<Uint8Array>;
      };
}

/** An image whose layers are all in the store or in the intake. */
export interface ReceivedImage {
  readonly documentBytes: Uint8Array;
  /** New names of the image, in the shortest form with a tag. */
  readonly references: readonly string[];
  /** The `repository@sha256:…` digests by which the image was requested or found. */
  readonly digests: readonly string[];
  /** The manifest, and the index above it if any, byte for byte. */
  readonly manifests: readonly Uint8Array[];
  readonly origin: ImageOrigin;
  /** When a user tagged the image on another node; absent = now. */
  readonly namedAtMs?: number;
  /** True for a copy whose names the leader calls unverified. */
  readonly isUnverified?: boolean | undefined;
  /** Whether the repositories of `digests` need a login; absent = as before. */
  readonly isPrivate?: boolean | undefined;
  /** Those of the original, for a copy from another node. */
  readonly privateRepositories?: readonly string[] | undefined;
  /** True if the image can be fetched again. Its layers are then synced to disk later, and a crash may lose them. */
  readonly canBeFetchedAgain?: boolean;
  /**
   * True for an intermediate image of a build. Such an image can be found by ID, but is not listed, reported to
   * managers, pruned or collected; the build removes it. Adding the same image without this flag makes it a normal
   * image.
   */
  readonly isIntermediate?: boolean;
}

/**
 * Adds an image to the store. Nothing is visible before `finish`. The caller must end with `finish` or `abandon`; until
 * then, added layers cannot be removed. Two intakes that add the same layer unpack it once.
 */
export interface ImageIntake {
  /** Returns the missing layers, in order. The existing layers cannot be removed until the intake ends. */
  missing(diffIds: readonly string[]): readonly string[];
  /** Throws INVALID_ARGUMENT or DATA_LOSS. `onBytes` gets the compressed bytes read so far. */
  add(blob: LayerBlob, onBytes: (bytes: number) => void, signal: AbortSignal): Promise<void>;
  finish(image: ReceivedImage): Promise<Image>;
  abandon(): Promise<void>;
}
