import type { ImageOrigin, ImagePolicy, ImageProgress } from '../../lib/domain/image.ts';
import type { Image } from '../image/image-store.ts';

/** The image for a task or container. */
export interface SupplyRequest {
  /** The reference in the specification: `web:1`, `nginx:1.25@sha256:…`. */
  readonly reference: string;
  /** The pinned image ID; absent when the reference must be resolved. */
  readonly imageId?: string;
  readonly policy: ImagePolicy;
  /** The task whose service has the login; empty for none. */
  readonly taskId: string;
}

/** Provides images from this node, other nodes, or registries. */
export interface ImageSupply {
  /** Gets the image onto this node. On failure, the error lists each attempt and why it failed. */
  obtain(
    request: SupplyRequest,
    options: { readonly onProgress: (progress: ImageProgress) => void; readonly signal: AbortSignal },
  ): Promise<{ readonly image: Image; readonly origin: ImageOrigin }>;
}
