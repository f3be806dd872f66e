import type { Platform } from '../../../../lib/domain/image.ts';
import { invalidArgument } from '../../../../lib/errors.ts';
import { isDigest, parseReferenceOrNull } from '../../../../lib/images/image-reference.ts';
import { platformRank } from '../../../../lib/images/platform.ts';
import {
  asList,
  asRecord,
  asText,
  type JsonRecord,
  parseJson,
  recordOrEmpty,
  textOrEmpty,
  textsOrEmpty,
} from '../../../../lib/text/json-fields.ts';
import { TAR_BLOCK_BYTES } from './tar-header.ts';

/** See descriptor.md of the OCI image specification. */
export interface OciDescriptor {
  readonly mediaType: string;
  readonly digest: string;
  readonly platform: Platform | null;
  readonly annotations: JsonRecord;
}

function readDescriptor(value: unknown, what: string): OciDescriptor {
  const record = asRecord(value, what);
  const digest = asText(record.digest, `digest of ${what}`);
  if (!isDigest(digest)) {
    throw invalidArgument(
      `invalid digest ${JSON.stringify(digest.slice(0, 80))} of ${what}: expected sha256: and 64 digits`,
    );
  }
  const platform = record.platform === undefined ? null : asRecord(record.platform, `platform of ${what}`);
  return {
    mediaType: textOrEmpty(record.mediaType, `mediaType of ${what}`),
    digest,
    platform:
      platform === null
        ? null
        : {
            os: textOrEmpty(platform.os, 'os'),
            architecture: textOrEmpty(platform.architecture, 'architecture'),
            variant: textOrEmpty(platform.variant, 'variant'),
          },
    annotations: recordOrEmpty(record.annotations, `annotations of ${what}`),
  };
}

/** Parses `index.json` or a nested index (image-index.md). */
export function parseOciIndex(bytes: Uint8Array, what: string): readonly OciDescriptor[] {
  const record = asRecord(parseJson(bytes, what), what);
  return asList(record.manifests, `manifests of ${what}`).map((item) =>
    readDescriptor(item, `a manifest in ${what}`),
  );
}

/** Parses an image manifest (manifest.md). */
export function parseOciManifest(bytes: Uint8Array, what: string) {
  const record = asRecord(parseJson(bytes, what), what);
  return {
    config: readDescriptor(record.config, `config of ${what}`),
    layers: asList(record.layers, `layers of ${what}`).map((item) =>
      readDescriptor(item, `a layer of ${what}`),
    ),
  };
}

/** Reports whether a descriptor points at an index (OCI or Docker media type) rather than at a manifest. */
export function isOciIndex(descriptor: OciDescriptor): boolean {
  return /image\.index|manifest\.list/.test(descriptor.mediaType);
}

/** Returns the name of a blob in the layout (image-layout.md). */
export function blobMember(digest: string): string {
  return `blobs/sha256/${digest.slice('sha256:'.length)}`;
}

/** Ranks an image for this node, 0 being best; undefined when it cannot run. An image without a platform can run. */
function rankForNode({ platform }: OciDescriptor, architecture: string): number | undefined {
  if (platform === null || (platform.os === '' && platform.architecture === '')) return 0;
  return platformRank({ os: 'linux', architecture, variant: '' }, platform);
}

/** For each name, returns the image that suits this node best. Skips attestations (platform `unknown`). */
export function runnableImages(
  descriptors: readonly OciDescriptor[],
  architecture: string,
): readonly OciDescriptor[] {
  const ranked = descriptors.flatMap((descriptor) => {
    const rank = rankForNode(descriptor, architecture);
    return rank === undefined ? [] : [{ descriptor, rank, name: referenceOfDescriptor(descriptor) }];
  });
  const best = new Map<string | null, number>();
  for (const { name, rank } of ranked) best.set(name, Math.min(rank, best.get(name) ?? rank));
  return ranked.filter(({ name, rank }) => rank === best.get(name)).map(({ descriptor }) => descriptor);
}

/**
 * Returns the reference of an image in an index, from containerd's annotation or else from the standard `ref.name`.
 * Returns null if `ref.name` is not a full reference: some tools write only a tag, a path or a branch there.
 */
export function referenceOfDescriptor(descriptor: OciDescriptor): string | null {
  const fullName = textOrEmpty(descriptor.annotations['io.containerd.image.name'], 'an image name');
  if (fullName !== '') return fullName;
  const name = textOrEmpty(descriptor.annotations['org.opencontainers.image.ref.name'], 'an image name');
  return /[:/]/.test(name) && parseReferenceOrNull(name) !== null ? name : null;
}

interface DockerArchiveImage {
  readonly configMember: string;
  readonly layerMembers: readonly string[];
  readonly references: readonly string[];
}

/** Parses `manifest.json` of a docker-archive (Docker image specification 1.2, combined image and layer tar). */
export function parseDockerManifest(bytes: Uint8Array): readonly DockerArchiveImage[] {
  return asList(parseJson(bytes, 'manifest.json'), 'manifest.json').map((value) => {
    const record = asRecord(value, 'an image of manifest.json');
    return {
      configMember: asText(record.Config, 'Config in manifest.json'),
      layerMembers: textsOrEmpty(record.Layers, 'Layers in manifest.json'),
      references: textsOrEmpty(record.RepoTags, 'RepoTags in manifest.json'),
    };
  });
}

/** Returns the digest in a member's name: `blobs/sha256/<hex>` or the older `<hex>.json`. */
export function digestOfMemberName(name: string): string | null {
  const hex = /^blobs\/sha256\/([0-9a-f]{64})$|^([0-9a-f]{64})\.json$/.exec(name);
  return hex === null ? null : `sha256:${hex[1] ?? hex[2] ?? ''}`;
}

/**
 * Returns the references of each image in `repositories`, by the folder of its last layer. Archives from before Docker
 * 1.10 have a folder for each layer and no `manifest.json` (Docker image specification 1.0, combined image JSON and
 * filesystem).
 */
export function parseRepositories(bytes: Uint8Array): ReadonlyMap<string, readonly string[]> {
  const images = new Map<string, readonly string[]>();
  const repositories = asRecord(parseJson(bytes, 'repositories'), 'repositories');
  for (const [name, tags] of Object.entries(repositories)) {
    for (const [tag, value] of Object.entries(asRecord(tags, `${name} in repositories`))) {
      const folder = layerFolder(asText(value, `${name}:${tag} in repositories`));
      images.set(folder, [...(images.get(folder) ?? []), `${name}:${tag}`]);
    }
  }
  return images;
}

function layerFolder(text: string): string {
  if (/^[0-9a-f]{64}$/.test(text)) return text;
  throw invalidArgument(`${JSON.stringify(text.slice(0, 80))} is not the id of a layer`);
}

/** A layer of an archive from before Docker 1.10: its document, and the digest of its tar. */
export interface FolderLayer {
  readonly document: JsonRecord;
  readonly diffId: string;
}

/** Parses the `json` of a layer's folder. `parent` is the folder of the layer below; null for the lowest layer. */
export function parseLayerDocument(
  bytes: Uint8Array,
  member: string,
): Pick<FolderLayer, 'document'> & { readonly parent: string | null } {
  const document = asRecord(parseJson(bytes, member), member);
  const parent = textOrEmpty(document.parent, `parent in ${member}`);
  return { document, parent: parent === '' ? null : layerFolder(parent) };
}

/** Fields of a layer's document that do not apply to the image. */
const LAYER_FIELDS: ReadonlySet<string> = new Set([
  'id',
  'parent',
  'Size',
  'parent_id',
  'layer_id',
  'throwaway',
]);

/** Builds the configuration document of an image from its layers, the lowest first. */
export function documentOfLayers(layers: readonly FolderLayer[]): Uint8Array {
  const imageFields = Object.entries(layers.at(-1)?.document ?? {}).filter(
    ([name]) => !LAYER_FIELDS.has(name),
  );
  const history = layers.map(({ document }) => ({
    created: document.created,
    author: document.author,
    created_by: textsOrEmpty(
      recordOrEmpty(document.container_config, 'container_config').Cmd,
      'container_config.Cmd',
    ).join(' '),
    comment: document.comment,
  }));
  const rootfs = { type: 'layers', diff_ids: layers.map(({ diffId }) => diffId) };
  return Buffer.from(JSON.stringify({ ...Object.fromEntries(imageFields), rootfs, history }));
}

/** Field positions and widths of a tar header (POSIX.1-2017, pax, ustar interchange format). */
const MODE = 100;
const OWNER = 108;
const GROUP = 116;
const SIZE = 124;
const SIZE_DIGITS = 11;
const TIME = 136;
const CHECKSUM = 148;
const TYPE = 156;
const MAGIC = 257;
const LARGEST_OCTAL = 8 ** SIZE_DIGITS - 1;

function writeText(header: Uint8Array, text: string, at: number): void {
  header.set(new TextEncoder().encode(text), at);
}

function writeOctal(header: Uint8Array, value: number, at: number, digits: number): void {
  writeText(header, value.toString(8).padStart(digits, '0'), at);
}

/** Writes a size too large for octal digits in GNU's form: the highest bit, then the big-endian number. */
function writeSize(header: Uint8Array, sizeBytes: number): void {
  if (sizeBytes <= LARGEST_OCTAL) {
    writeOctal(header, sizeBytes, SIZE, SIZE_DIGITS);
    return;
  }
  header[SIZE] = 0x80;
  new DataView(header.buffer).setBigUint64(SIZE + 4, BigInt(sizeBytes));
}

/** Returns a header with owner root and time 0. `name` has up to 100 ASCII bytes; a final slash means a folder. */
export function archiveHeader(name: string, sizeBytes: number): Uint8Array {
  const header = new Uint8Array(TAR_BLOCK_BYTES);
  const isFolder = name.endsWith('/');
  writeText(header, name, 0);
  writeOctal(header, isFolder ? 0o755 : 0o644, MODE, 7);
  writeOctal(header, 0, OWNER, 7);
  writeOctal(header, 0, GROUP, 7);
  writeSize(header, sizeBytes);
  writeOctal(header, 0, TIME, 11);
  writeText(header, '        ', CHECKSUM);
  writeText(header, isFolder ? '5' : '0', TYPE);
  writeText(header, 'ustar\x0000', MAGIC);
  const sum = header.reduce((total, byte) => total + byte, 0);
  writeText(header, `${sum.toString(8).padStart(6, '0')}\0 `, CHECKSUM);
  return header;
}
