import type { ImageProgress, Platform } from '../../../lib/domain/image.ts';
import type { Image } from '../store/image-store.ts';

export interface ImageSource {
  readonly nodeId: string;
  readonly hostname: string;
  /** The `address:port` of its transfer server. */
  readonly address: string;
}

/** What the leader knows about an image. */
export interface LocatedImage {
  readonly sources: readonly ImageSource[];
  /** True if a deployer gave the name, and nobody has called it free. */
  readonly isUnverified?: boolean;
}

export interface FetchRequest extends LocatedImage {
  /** The image ID, or the digest of one of its manifests or indexes. */
  readonly digest: string;
  /** The name for the new image; empty for none. */
  readonly reference: string;
  /** Reports whether an offered image is the one that `digest` stands for. Absent = any that has it. */
  readonly isMeant?: (image: Pick<Image, 'digests' | 'privateRepositories'>) => boolean;
  /** Decides about each offered image before its layers are copied. Absent = any platform. */
  readonly accepts?: (platform: Platform) => boolean;
}

/** Fetches images from other nodes over the cluster's mutual TLS, verified by digest. */
export interface ImageFetcher {
  /** Throws NOT_FOUND when no source has the image any more, and UNAVAILABLE with each reason when none answers. */
  fetch(
    request: FetchRequest,
    options: { readonly onProgress: (progress: ImageProgress) => void; readonly signal: AbortSignal },
  ): Promise<Image>;
}
