export type { RegistryLogin } from './generated/objects.ts';

/** When the image reference of a service is resolved. */
export type ImagePolicy =
  /** Once, when the service is created or updated. */
  | 'pinned'
  /** Regularly by the managers, which roll out a new image. */
  | 'track'
  /** Whenever a task starts. */
  | 'always';

/** The platform of an image, which selects one image from an index (OCI image specification, image-index.md). */
export interface Platform {
  readonly os: string;
  readonly architecture: string;
  /** `v7`; empty = any. */
  readonly variant: string;
}

/** The origin of an image: created, imported or loaded by a user, or pulled from a registry. */
export type ImageOrigin = 'local' | 'registry';

export type LayerPhase =
  'waiting' | 'downloading' | 'checking' | 'unpacking' | 'pushing' | 'done' | 'present';

/** The progress of an image transfer. Each message contains the changes since the last one. */
export interface ImageProgress {
  /** The layer's digest; empty = the whole image. */
  readonly layer: string;
  readonly phase: LayerPhase;
  readonly currentBytes: number;
  /** 0 = unknown. */
  readonly totalBytes: number;
  /** A sentence for the user, such as the reason for a retry; usually empty. */
  readonly message: string;
}

/** Returns a message about the whole image. */
export function imageMessage(message: string): ImageProgress {
  return { layer: '', phase: 'waiting', currentBytes: 0, totalBytes: 0, message };
}
