import type { RegistryLogin } from '../lib/domain/image.ts';
import type { ImageReference } from '../lib/images/image-reference.ts';

/** A descriptor of the OCI image specification. */
export interface BlobDescriptor {
  readonly mediaType: string;
  /** The digest of the stored bytes, `sha256:…`. */
  readonly digest: string;
  readonly sizeBytes: number;
  /** Other URLs for the same bytes, from the author of the image; absent if there are none. */
  readonly urls?: readonly string[];
}

/** The unchanged bytes of a manifest or index, with their verified digest. */
export interface FetchedManifest extends Pick<BlobDescriptor, 'mediaType' | 'digest'> {
  readonly bytes: Uint8Array;
}

export interface RegistrySettings {
  /** Hosts (`host`, `host:port`) and networks (`10.0.0.0/8`) that need no verified TLS. */
  readonly insecure: readonly string[];
  /** Base URLs of mirrors of docker.io, in order of preference. */
  readonly mirrors: readonly string[];
  /** Folders with `<host>/ca.crt`, `client.cert`, `client.key`. */
  readonly certificateFolders: readonly string[];
}

export interface RegistryCall {
  readonly login: RegistryLogin | null;
  readonly signal: AbortSignal;
  /** Called before a retry, with a message for the user. */
  readonly onRetry?: (sentence: string) => void;
}

export interface BlobRequest extends RegistryCall {
  /** The first byte to read. The registry may ignore it; see `firstByte` of the result. */
  readonly fromByte: number;
  /** Skips the mirrors. Set after a mirror has sent wrong data. */
  readonly withoutMirrors?: boolean;
}

export interface BlobDownload {
  /** 0 or the requested `fromByte`. */
  readonly firstByte: number;
  /** Ends with UNAVAILABLE when the connection is lost. */
  readonly content: AsyncIterable<Uint8Array>;
}

export interface FoundRepository {
  /** The name to pull. */
  readonly name: string;
  readonly description: string;
  readonly stars: number;
  readonly isOfficial: boolean;
}

/**
 * A client for registries (OCI distribution specification 1.1). It requests tokens, follows redirects without sending
 * credentials to other hosts, and honours Retry-After, all within limits. Errors: UNAUTHENTICATED, PERMISSION_DENIED,
 * NOT_FOUND, UNAVAILABLE, RESOURCE_EXHAUSTED, DATA_LOSS (wrong digest).
 */
export interface RegistryClient {
  /** Fetches a manifest by digest if the reference has one, otherwise by tag. */
  manifest(reference: ImageReference, request: RegistryCall): Promise<FetchedManifest>;
  /** Returns the current digest of a tag, or confirms a digest, if possible without downloading the manifest. */
  resolve(reference: ImageReference, request: RegistryCall): Promise<string>;
  tags(reference: ImageReference, request: RegistryCall): Promise<readonly string[]>;
  blob(reference: ImageReference, blob: BlobDescriptor, request: BlobRequest): Promise<BlobDownload>;
  hasBlob(reference: ImageReference, digest: string, request: RegistryCall): Promise<boolean>;
  /** Mounts a blob from another repository of the same registry. Returns false when the registry refuses. */
  mountBlob(
    reference: ImageReference,
    digest: string,
    request: RegistryCall & { readonly from: string },
  ): Promise<boolean>;
  /** Uploads a blob. Each attempt calls `open` to read the content from the given offset. */
  uploadBlob(
    reference: ImageReference,
    blob: BlobDescriptor,
    request: RegistryCall & { readonly open: (fromByte: number) => AsyncIterable<Uint8Array> },
  ): Promise<void>;
  putManifest(
    reference: ImageReference,
    manifest: Omit<FetchedManifest, 'digest'>,
    request: RegistryCall,
  ): Promise<string>;
  /** Finds repositories by name, at docker.io also by description. */
  search(
    search: { readonly domain: string; readonly term: string; readonly limit: number },
    request: RegistryCall,
  ): Promise<readonly FoundRepository[]>;
  /** Throws UNAUTHENTICATED with the registry's message when it rejects the login. */
  checkLogin(login: RegistryLogin, signal: AbortSignal): Promise<void>;
  close(): Promise<void>;
}
