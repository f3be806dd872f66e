import type { BlobDescriptor } from '../../../registry/registry-client.ts';
import type { ImageIntake } from './image-intake.ts';

/** The part of the image store that transfers use. */
export interface ImageExchange {
  openIntake(): ImageIntake;
  /** Absolute folder of unfinished downloads, `<sha256 hex>.part`, kept for a day after the last write. */
  readonly downloadFolder: string;
  /** Returns an image's configuration and manifests, byte for byte, by reference, digest or ID. Throws NOT_FOUND. */
  documents(reference: string): Promise<ImageDocuments>;
  layer(diffId: string): StoredLayer | null;
  /**
   * Opens a layer to read parts of its original tar, byte for byte. The layer cannot be removed until `close`. Reading
   * fails with DATA_LOSS when a file of the layer was changed on disk.
   */
  openParts(diffId: string, compression: PartCompression, signal: AbortSignal): Promise<LayerParts>;
  /** Writes the layer's tar to a file with gzip. The same layer always gives the same bytes. */
  writeLayer(
    diffId: string,
    path: string,
    signal: AbortSignal,
  ): Promise<{ readonly digest: string; readonly sizeBytes: number }>;
  /** Records that a registry has the layer as this blob. */
  rememberBlob(diffId: string, blob: KnownBlob): Promise<void>;
  /** Protects the image from removal until the returned function is called. */
  hold(imageId: string): () => void;
}

export interface ImageDocuments {
  readonly id: string;
  readonly documentBytes: Uint8Array;
  /** Digests of the layers' tars, lowest first. */
  readonly diffIds: readonly string[];
  readonly manifests: readonly Uint8Array[];
  readonly digests: readonly string[];
}

export interface KnownBlob extends Omit<BlobDescriptor, 'urls'> {
  /** The repository with the blob: `docker.io/library/nginx`. */
  readonly repository: string;
}

export interface StoredLayer {
  readonly diffId: string;
  readonly tarBytes: number;
  readonly blobs: readonly KnownBlob[];
}

/** Each part is compressed separately. */
export type PartCompression = 'none' | 'zstd';

/** A layer that is open for reading. Each part is a range of the layer's tar, and is appended to one file. */
export interface LayerParts {
  /** Appends a part to the file. Calls run in order; after a failure, all further calls fail. */
  make(fromByte: number, toByte: number): Promise<PartLocation>;
  /** Fills the buffer from the file of parts, starting at `position`. */
  read(into: Uint8Array, position: number): Promise<void>;
  /** Cancels the current part and frees the space. */
  close(): Promise<void>;
}

export interface PartLocation {
  readonly position: number;
  readonly byteLength: number;
}

export interface LayerPart {
  readonly fromByte: number;
  readonly toByte: number;
  readonly compression: PartCompression;
}
