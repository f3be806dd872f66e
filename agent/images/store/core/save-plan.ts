import type { Platform } from '../../../../lib/domain/image.ts';
import { formatReference, parseReference } from '../../../../lib/images/image-reference.ts';
import { OCI_CONFIG, OCI_INDEX, OCI_LAYER, OCI_MANIFEST } from '../../../../registry/core/manifest.ts';
import { blobMember } from './oci-layout.ts';

export interface SavedImage extends Platform {
  readonly id: string;
  readonly documentBytes: Uint8Array;
  /** The requested complete names; empty when the image was requested by ID. */
  readonly references: readonly string[];
  readonly layers: readonly { readonly diffId: string; readonly tarBytes: number }[];
}

/** A member of the archive: bytes in memory, or a layer that is read when needed. */
export type SavedMember =
  | { readonly kind: 'bytes'; readonly name: string; readonly bytes: Uint8Array }
  | { readonly kind: 'layer'; readonly name: string; readonly diffId: string; readonly sizeBytes: number }
  | { readonly kind: 'folder'; readonly name: string };

function json(value: unknown): Uint8Array {
  return new TextEncoder().encode(JSON.stringify(value));
}

function manifestOf({ id, documentBytes, layers }: SavedImage): Uint8Array {
  return json({
    schemaVersion: 2,
    mediaType: OCI_MANIFEST,
    config: { mediaType: OCI_CONFIG, digest: id, size: documentBytes.length },
    layers: layers.map(({ diffId, tarBytes }) => ({ mediaType: OCI_LAYER, digest: diffId, size: tarBytes })),
  });
}

/** Returns the annotations that name an image: containerd's has the full reference, the standard one the tag. */
function annotationsOf(reference: string): object {
  const { domain, path, tag } = parseReference(reference);
  return {
    annotations: {
      'io.containerd.image.name': `${domain}/${path}:${tag ?? ''}`,
      'org.opencontainers.image.ref.name': tag ?? '',
    },
  };
}

function indexEntries(image: SavedImage, manifest: Uint8Array, digest: string): readonly object[] {
  const { architecture, os, variant } = image;
  const descriptor = {
    mediaType: OCI_MANIFEST,
    digest,
    size: manifest.length,
    platform: { architecture, os, ...(variant === '' ? {} : { variant }) },
  };
  if (image.references.length === 0) return [descriptor];
  return image.references.map((reference) => ({ ...descriptor, ...annotationsOf(reference) }));
}

function dockerEntry({ id, references, layers }: SavedImage): object {
  return {
    Config: blobMember(id),
    RepoTags:
      references.length === 0 ? null : references.map((name) => formatReference(parseReference(name))),
    Layers: layers.map(({ diffId }) => blobMember(diffId)),
  };
}

/**
 * Plans an archive in the format of Docker since version 25: an OCI layout (image-layout.md) with a docker-archive
 * `manifest.json`. Members are sorted, so that the same images give the same archive.
 */
export function planSave(
  images: readonly SavedImage[],
  digestOf: (bytes: Uint8Array) => string,
): readonly SavedMember[] {
  const blobs = new Map<string, SavedMember>();
  const addDocument = (digest: string, bytes: Uint8Array): void => {
    const name = blobMember(digest);
    blobs.set(name, { kind: 'bytes', name, bytes });
  };
  const entries: object[] = [];
  for (const image of images) {
    const manifest = manifestOf(image);
    const digest = digestOf(manifest);
    entries.push(...indexEntries(image, manifest, digest));
    addDocument(image.id, image.documentBytes);
    addDocument(digest, manifest);
    for (const { diffId, tarBytes: sizeBytes } of image.layers) {
      const name = blobMember(diffId);
      blobs.set(name, { kind: 'layer', name, diffId, sizeBytes });
    }
  }
  const sorted = [...blobs.values()].sort((a, b) => (a.name < b.name ? -1 : 1));
  return [
    { kind: 'folder', name: 'blobs/' },
    { kind: 'folder', name: 'blobs/sha256/' },
    ...sorted,
    {
      kind: 'bytes',
      name: 'index.json',
      bytes: json({ schemaVersion: 2, mediaType: OCI_INDEX, manifests: entries }),
    },
    { kind: 'bytes', name: 'manifest.json', bytes: json(images.map(dockerEntry)) },
    { kind: 'bytes', name: 'oci-layout', bytes: json({ imageLayoutVersion: '1.0.0' }) },
  ];
}
