import type { ImageProgress, Platform, RegistryLogin } from '../../../lib/domain/image.ts';
import type { Image } from '../store/image-store.ts';

export interface PullRequest {
  /** A reference with a tag, or with the digest of a manifest or index. */
  readonly reference: string;
  readonly login: RegistryLogin | null;
  /** Null means this machine's platform. */
  readonly platform: Platform | null;
  /** For a task: all platforms that the node runs, best first. */
  readonly runnable?: readonly string[];
}

export interface TransferOptions {
  /** Called often; must return quickly. */
  readonly onProgress: (progress: ImageProgress) => void;
  readonly signal: AbortSignal;
}

export interface ImagePuller {
  /** Pulls of the same image share their downloads. */
  pull(request: PullRequest, options: TransferOptions): Promise<PulledImage>;
  /** Pulls all tags of a repository. */
  pullAll(request: PullRequest, options: TransferOptions): Promise<readonly PulledImage[]>;
  push(request: PushRequest, options: TransferOptions): Promise<PushedImage>;
}

export interface PulledImage {
  readonly image: Image;
  /** The digest of the index or manifest that the reference resolved to. */
  readonly digest: string;
  /** False when the node already had the whole image. */
  readonly isNew: boolean;
}

export interface PushRequest {
  /** A reference to an image on this node, including the registry. */
  readonly reference: string;
  readonly login: RegistryLogin | null;
}

export interface PushedImage {
  readonly digest: string;
  readonly sizeBytes: number;
}
