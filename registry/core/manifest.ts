import type { Platform } from '../../lib/domain/image.ts';
import { SkepError } from '../../lib/errors.ts';
import { isDigest } from '../../lib/images/image-reference.ts';
import { formatPlatform, platformRank } from '../../lib/images/platform.ts';
import {
  asList,
  asRecord,
  asText,
  countOrZero,
  type JsonRecord,
  parseJson,
  textOrEmpty,
  textsOrEmpty,
} from '../../lib/text/json-fields.ts';
import type { BlobDescriptor } from '../registry-client.ts';

/** The OCI distribution specification recommends this limit for registries. */
export const MAX_MANIFEST_BYTES = 4 << 20;
/** An index may refer to another index. */
export const MAX_INDEX_DEPTH = 2;
const MAX_INDEX_ENTRIES = 1000;
/** More layers than overlayfs supports. The image store enforces its own limit. */
const MAX_MANIFEST_LAYERS = 1000;
const MAX_LISTED_PLATFORMS = 20;

export interface IndexEntry {
  readonly descriptor: BlobDescriptor;
  /** Null when the index does not specify it. */
  readonly platform: Platform | null;
}

export type Manifest =
  | { readonly kind: 'index'; readonly entries: readonly IndexEntry[] }
  | { readonly kind: 'image'; readonly config: BlobDescriptor; readonly layers: readonly BlobDescriptor[] };

function refuse(message: string, help = ''): never {
  throw new SkepError('INVALID_ARGUMENT', message, { help });
}

function readDescriptor(value: unknown, what: string): BlobDescriptor {
  const record = asRecord(value, what);
  const digest = asText(record.digest, `digest of ${what}`);
  if (!isDigest(digest)) {
    refuse(
      `the digest of ${what} is ${JSON.stringify(digest.slice(0, 80))}: expected sha256: and 64 hexadecimal digits`,
    );
  }
  const sizeBytes = countOrZero(record.size, `size of ${what}`);
  if (!Number.isSafeInteger(sizeBytes)) refuse(`the size of ${what} is not a whole number`);
  const urls = textsOrEmpty(record.urls, `urls of ${what}`);
  return {
    mediaType: bareMediaType(textOrEmpty(record.mediaType, `mediaType of ${what}`)),
    digest,
    sizeBytes,
    ...(urls.length === 0 ? {} : { urls }),
  };
}

function readPlatform(value: unknown, what: string): Platform | null {
  if (value === undefined || value === null) return null;
  const record = asRecord(value, what);
  return {
    os: textOrEmpty(record.os, `os of ${what}`),
    architecture: textOrEmpty(record.architecture, `architecture of ${what}`),
    variant: textOrEmpty(record.variant, `variant of ${what}`),
  };
}

function boundedList(value: unknown, what: string, limit: number): readonly unknown[] {
  const list = asList(value, what);
  if (list.length > limit) refuse(`cannot read ${what}: there are ${list.length}, the limit is ${limit}`);
  return list;
}

function readImage(record: JsonRecord, what: string): Manifest {
  const layers = boundedList(record.layers, `the layers of ${what}`, MAX_MANIFEST_LAYERS).map(
    (layer, index) => readDescriptor(layer, `layer ${index + 1} of ${what}`),
  );
  return { kind: 'image', config: readDescriptor(record.config, `the configuration of ${what}`), layers };
}

function readIndex(record: JsonRecord, what: string): Manifest {
  const entries = boundedList(record.manifests, `the manifests of ${what}`, MAX_INDEX_ENTRIES).map(
    (entry) => ({
      descriptor: readDescriptor(entry, `a manifest of ${what}`),
      platform: readPlatform(asRecord(entry, what).platform, `a platform of ${what}`),
    }),
  );
  return { kind: 'index', entries };
}

/**
 * Returns the kind of a manifest. Refuses a document that is ambiguous or contradicts the registry's media type,
 * because two readers could see different images under one digest (CVE-2021-41190).
 */
function kindOf(record: JsonRecord, mediaType: string, what: string): ManifestKind {
  const documentType = bareMediaType(textOrEmpty(record.mediaType, `mediaType of ${what}`));
  const sentType = bareMediaType(mediaType);
  const declared = manifestKind(sentType);
  if (declared === 'schema1' || record.schemaVersion === 1) return 'schema1';
  if (documentType !== '' && declared !== 'unknown' && documentType !== sentType) {
    refuse(`${what} has the media type ${documentType}, but the registry sent it as ${sentType}`);
  }
  if (record.manifests !== undefined && (record.layers !== undefined || record.config !== undefined)) {
    refuse(`${what} has the fields of both an image and an index`);
  }
  if (declared !== 'unknown') return declared;
  if (documentType !== '') return manifestKind(documentType);
  // A document in an OCI layout without a mediaType.
  return record.manifests === undefined ? 'image' : 'index';
}

/**
 * Parses a manifest or an index; `what` names it in errors. Throws INVALID_ARGUMENT if it is invalid or uses schema 1,
 * which has no digests of layer contents.
 */
export function parseManifest(bytes: Uint8Array, mediaType: string, what: string): Manifest {
  if (bytes.length > MAX_MANIFEST_BYTES) {
    refuse(`${what} has ${bytes.length} bytes, the limit is ${MAX_MANIFEST_BYTES}`);
  }
  const record = asRecord(parseJson(bytes, what), what);
  switch (kindOf(record, mediaType, what)) {
    case 'index':
      return readIndex(record, what);
    case 'image':
      return readImage(record, what);
    case 'schema1':
      return refuse(
        `${what} uses the obsolete image format "schema 1", which is not supported`,
        'push the image again with a current version of Docker',
      );
    case 'unknown':
      return refuse(
        `${what} is not an image: its media type is ${JSON.stringify((mediaType || 'unknown').slice(0, 80))}`,
      );
  }
}

/** Attestations have the platform `unknown`. An entry without a platform can be an image for any platform. */
function kindOfEntry({ platform }: IndexEntry): 'image' | 'without platform' | 'attestation' {
  if (platform === null || (platform.os === '' && platform.architecture === '')) return 'without platform';
  return platform.os === 'unknown' || platform.architecture === 'unknown' ? 'attestation' : 'image';
}

/**
 * Returns the entry that best matches the platform, or else the only entry without a platform. Throws NOT_FOUND with
 * the available platforms.
 */
export function choosePlatform(
  entries: readonly IndexEntry[],
  wanted: Platform,
  what: string,
): BlobDescriptor {
  const images = entries.filter((entry) => kindOfEntry(entry) === 'image');
  const ranked = images.flatMap(({ descriptor, platform }) => {
    const rank = platform === null ? undefined : platformRank(wanted, platform);
    return rank === undefined ? [] : [{ descriptor, rank }];
  });
  const [best] = ranked.sort((left, right) => left.rank - right.rank);
  if (best !== undefined) return best.descriptor;
  const unspecified = entries.filter((entry) => kindOfEntry(entry) === 'without platform');
  if (unspecified.length === 1 && unspecified[0] !== undefined) return unspecified[0].descriptor;
  const platforms = images.flatMap(({ platform }) => (platform === null ? [] : [formatPlatform(platform)]));
  const listed = [...new Set(platforms)].slice(0, MAX_LISTED_PLATFORMS).join(', ');
  const available = [listed];
  if (unspecified[0] !== undefined) {
    available.push(
      `${unspecified.length} images without a platform, which can only be selected by digest, such as ${unspecified[0].descriptor.digest}`,
    );
  }
  const choices = available.filter((text) => text !== '').join(', and ');
  throw new SkepError('NOT_FOUND', `${what} has no image for ${formatPlatform(wanted)}`, {
    help: choices === '' ? 'its index lists no platforms' : `available: ${choices}`,
  });
}

export function requireUsableLayers(layers: readonly BlobDescriptor[], what: string): void {
  for (const [index, { mediaType }] of layers.entries()) {
    if (layerKind(mediaType) === 'unknown') {
      refuse(
        `layer ${index + 1} of ${what} has the unsupported media type ${JSON.stringify(mediaType.slice(0, 80))}`,
      );
    }
  }
}

/** Types of the OCI image specification, and of Docker's manifest version 2, schema 2. */
export const DOCKER_MANIFEST = 'application/vnd.docker.distribution.manifest.v2+json';
export const DOCKER_INDEX = 'application/vnd.docker.distribution.manifest.list.v2+json';
export const DOCKER_CONFIG = 'application/vnd.docker.container.image.v1+json';
export const DOCKER_LAYER = 'application/vnd.docker.image.rootfs.diff.tar.gzip';
export const OCI_MANIFEST = 'application/vnd.oci.image.manifest.v1+json';
export const OCI_INDEX = 'application/vnd.oci.image.index.v1+json';
export const OCI_CONFIG = 'application/vnd.oci.image.config.v1+json';
export const OCI_LAYER_GZIP = 'application/vnd.oci.image.layer.v1.tar+gzip';
export const OCI_LAYER_ZSTD = 'application/vnd.oci.image.layer.v1.tar+zstd';
export const OCI_LAYER = 'application/vnd.oci.image.layer.v1.tar';
const DOCKER_LAYER_PLAIN = 'application/vnd.docker.image.rootfs.diff.tar';
const DOCKER_LAYER_ZSTD = 'application/vnd.docker.image.rootfs.diff.tar.zstd';
/** Types of layers that are distributed outside registries, with their OCI names. */
const FOREIGN_LAYERS: Readonly<Record<string, string>> = {
  'application/vnd.docker.image.rootfs.foreign.diff.tar':
    'application/vnd.oci.image.layer.nondistributable.v1.tar',
  'application/vnd.docker.image.rootfs.foreign.diff.tar.gzip':
    'application/vnd.oci.image.layer.nondistributable.v1.tar+gzip',
};
const OCI_FOREIGN_LAYER = /^application\/vnd\.oci\.image\.layer\.nondistributable\.v1\.tar(\+gzip|\+zstd)?$/;

/** The Accept header, best first. It must list the index types, or registries send one image with another digest. */
export const ACCEPTED_MANIFESTS: readonly string[] = [OCI_INDEX, DOCKER_INDEX, OCI_MANIFEST, DOCKER_MANIFEST];

/** Returns the type in lower case without parameters: `text/html` for `text/html; charset=utf-8`. */
export function bareMediaType(text: string): string {
  return (text.split(';')[0] ?? '').trim().toLowerCase();
}

type ManifestKind = 'index' | 'image' | 'schema1' | 'unknown';

export function manifestKind(mediaType: string): ManifestKind {
  if (mediaType === OCI_INDEX || mediaType === DOCKER_INDEX) return 'index';
  if (mediaType === OCI_MANIFEST || mediaType === DOCKER_MANIFEST) return 'image';
  return mediaType.startsWith('application/vnd.docker.distribution.manifest.v1') ? 'schema1' : 'unknown';
}

type LayerKind = 'none' | 'gzip' | 'zstd' | 'foreign' | 'unknown';

/** Returns the compression of a layer type; `foreign` layers are distributed elsewhere. */
export function layerKind(mediaType: string): LayerKind {
  if (Object.hasOwn(FOREIGN_LAYERS, mediaType) || OCI_FOREIGN_LAYER.test(mediaType)) return 'foreign';
  if (mediaType === OCI_LAYER || mediaType === DOCKER_LAYER_PLAIN) return 'none';
  if (mediaType === OCI_LAYER_GZIP || mediaType === DOCKER_LAYER) return 'gzip';
  return mediaType === OCI_LAYER_ZSTD || mediaType === DOCKER_LAYER_ZSTD ? 'zstd' : 'unknown';
}

/** Returns the OCI type that is equivalent to a Docker type. */
export function ociLayerType(mediaType: string): string {
  const kind = layerKind(mediaType);
  if (kind === 'foreign') return FOREIGN_LAYERS[mediaType] ?? mediaType;
  if (kind === 'zstd') return OCI_LAYER_ZSTD;
  return kind === 'none' ? OCI_LAYER : OCI_LAYER_GZIP;
}
