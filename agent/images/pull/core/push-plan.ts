import { SkepError } from '../../../../lib/errors.ts';
import type { ImageReference } from '../../../../lib/images/image-reference.ts';
import {
  DOCKER_CONFIG,
  DOCKER_LAYER,
  DOCKER_MANIFEST,
  layerKind,
  type Manifest,
  OCI_CONFIG,
  OCI_MANIFEST,
  ociLayerType,
  parseManifest,
} from '../../../../registry/core/manifest.ts';
import type { BlobDescriptor } from '../../../../registry/registry-client.ts';
import type { ImageDocuments, StoredLayer } from '../../store/image-exchange.ts';

/** The maximum number of blobs to look for in the registry before a layer is compressed again. */
const MAX_CANDIDATES = 5;

/** A blob that the registry may already have. */
export interface Candidate {
  readonly blob: BlobDescriptor;
  /** A repository of the same registry that had the blob; empty when unknown. */
  readonly mountFrom: string;
}

export interface OriginalManifest {
  readonly bytes: Uint8Array;
  readonly mediaType: string;
  readonly layers: readonly BlobDescriptor[];
  readonly config: BlobDescriptor;
}

function readManifest(bytes: Uint8Array): { readonly manifest: Manifest; readonly mediaType: string } | null {
  try {
    const { mediaType } = JSON.parse(new TextDecoder().decode(bytes)) as { mediaType?: unknown };
    const type = typeof mediaType === 'string' ? mediaType : OCI_MANIFEST;
    return { manifest: parseManifest(bytes, type, 'a stored manifest'), mediaType: type };
  } catch (error) {
    if (error instanceof SkepError || error instanceof SyntaxError) return null;
    throw error;
  }
}

/** Returns the manifest that the image arrived with; null if it was built here, or loaded without a manifest. */
export function originalManifest({ id, diffIds, manifests }: ImageDocuments): OriginalManifest | null {
  for (const bytes of manifests) {
    const read = readManifest(bytes);
    if (read?.manifest.kind !== 'image') continue;
    const { config, layers } = read.manifest;
    if (config.digest === id && layers.length === diffIds.length) {
      return { bytes, mediaType: read.mediaType, layers, config };
    }
  }
  return null;
}

/** Returns the known blobs of a layer, best first: from the image's manifest, from this repository, then the rest. */
export function candidatesOf(
  layer: StoredLayer,
  original: BlobDescriptor | undefined,
  reference: ImageReference,
): readonly Candidate[] {
  const registry = `${reference.domain}/`;
  const repository = `${registry}${reference.path}`;
  const candidates = new Map<string, Candidate>();
  // This registry may have the blob even if the image came from another one.
  if (original !== undefined) candidates.set(original.digest, { blob: original, mountFrom: '' });
  const ownRepositoryFirst = layer.blobs.toSorted(
    (left, right) => Number(right.repository === repository) - Number(left.repository === repository),
  );
  for (const { repository: source, ...blob } of ownRepositoryFirst) {
    if (!source.startsWith(registry)) continue;
    const known = candidates.get(blob.digest);
    const mountFrom = source === repository ? '' : source.slice(registry.length);
    candidates.set(blob.digest, { blob: known?.blob ?? blob, mountFrom: known?.mountFrom || mountFrom });
  }
  return [...candidates.values()].slice(0, MAX_CANDIDATES);
}

/** Reports whether a layer is foreign: the manifest gives URLs for it, so it is not pushed. */
export function isForeignLayer({ mediaType, urls }: BlobDescriptor): boolean {
  return layerKind(mediaType) === 'foreign' && urls !== undefined;
}

/**
 * Returns the manifest to push. If the registry has exactly the original blobs, this is the original manifest, so that
 * the digest stays the same. Otherwise it is a Docker schema 2 manifest, which all registries and engines support, or
 * an OCI manifest if there are zstd or uncompressed layers.
 */
export function planManifest(
  config: BlobDescriptor,
  layers: readonly BlobDescriptor[],
  original: OriginalManifest | null,
): { readonly mediaType: string; readonly bytes: Uint8Array } {
  if (original !== null && layers.every(({ digest }, index) => digest === original.layers[index]?.digest))
    return original;
  const isDocker = layers.every(
    (layer) =>
      layerKind(layer.mediaType) === 'gzip' ||
      (isForeignLayer(layer) && layer.mediaType.startsWith('application/vnd.docker.')),
  );
  const describe = ({ digest, sizeBytes, urls }: BlobDescriptor, mediaType: string) => ({
    mediaType,
    size: sizeBytes,
    digest,
    ...(urls === undefined ? {} : { urls }),
  });
  const dockerType = (layer: BlobDescriptor) => (isForeignLayer(layer) ? layer.mediaType : DOCKER_LAYER);
  const mediaType = isDocker ? DOCKER_MANIFEST : OCI_MANIFEST;
  const document = {
    schemaVersion: 2,
    mediaType,
    config: describe(config, isDocker ? DOCKER_CONFIG : OCI_CONFIG),
    layers: layers.map((layer) =>
      describe(layer, isDocker ? dockerType(layer) : ociLayerType(layer.mediaType)),
    ),
  };
  return { mediaType, bytes: new TextEncoder().encode(JSON.stringify(document)) };
}
