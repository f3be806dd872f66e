import { createHash } from 'node:crypto';
import { join } from 'node:path';
import { failedPrecondition, invalidArgument, SkepError } from '../../../lib/errors.ts';
import { digestOf } from '../../../lib/images/digest.ts';
import { formatReference, parseReference } from '../../../lib/images/image-reference.ts';
import { normalArchitecture } from '../../../lib/images/platform.ts';
import {
  asRecord,
  type JsonRecord,
  parseJson,
  recordOrEmpty,
  textsOrEmpty,
} from '../../../lib/text/json-fields.ts';
import { applyChanges } from '../dockerfile/config-change.ts';
import { completeName } from './add-images.ts';
import {
  blobMember,
  digestOfMemberName,
  documentOfLayers,
  type FolderLayer,
  isOciIndex,
  type OciDescriptor,
  parseDockerManifest,
  parseLayerDocument,
  parseOciIndex,
  parseOciManifest,
  parseRepositories,
  referenceOfDescriptor,
  runnableImages,
} from './core/oci-layout.ts';
import {
  configRecord,
  EMPTY_IMAGE_CONFIG,
  encodeImageDocument,
  encodeWithinLimit,
  MAX_DOCUMENT_BYTES,
  MAX_LAYERS,
  parseImageDocument,
} from './image-config.ts';
import type { ReceivedImage } from './image-intake.ts';
import type { DeriveRequest, Image, ImageConfig, ImageDocument, ImageStore } from './image-store.ts';
import type { OpenIntake } from './open-intake.ts';
import { type SpooledArchive, spoolArchive } from './spooled-archive.ts';
import type { StoreCore } from './store-core.ts';

type IntakeOpener = () => OpenIntake;

/** An upload has no signal: when the sender stops, its stream fails. */
const NEVER_ABORTED = new AbortController().signal;

/** Returns this machine's architecture as image documents name it (Go's GOARCH). */
function hostArchitecture(): string {
  return normalArchitecture(process.arch);
}

function localImage(documentBytes: Uint8Array, references: readonly string[]): ReceivedImage {
  return { documentBytes, references, digests: [], manifests: [], origin: 'local' };
}

function firstImage(images: readonly Image[]): Image {
  const [image] = images;
  if (image === undefined) throw new SkepError('INTERNAL', 'a new image is missing from the store');
  return image;
}

async function withIntake<Result>(
  open: IntakeOpener,
  work: (intake: OpenIntake) => Promise<Result>,
): Promise<Result> {
  const intake = open();
  try {
    return await work(intake);
  } finally {
    await intake.abandon();
  }
}

function requestedNames({ reference }: { readonly reference: string }): readonly string[] {
  return reference === '' ? [] : [completeName(reference)];
}

/** Creates an image with one layer from a root file system. Checks everything else before reading the tar. */
export function importRootfs(
  core: StoreCore,
  open: IntakeOpener,
  tar: AsyncIterable<Uint8Array>,
  request: Parameters<ImageStore['importRootfs']>[1],
): Promise<Image> {
  const references = requestedNames(request);
  const config = applyChanges(EMPTY_IMAGE_CONFIG, request.changes);
  return withIntake(open, async (intake) => {
    const layer = await intake.addUnknown(tar, NEVER_ABORTED);
    if (core.layerStore.facts(layer)?.entries === 0) {
      throw invalidArgument('the archive contains no files: expected a root file system');
    }
    const document = { architecture: hostArchitecture(), os: 'linux', config, layers: [layer] };
    const bytes = encodeImageDocument(document, request.message);
    return firstImage(await intake.finishAll(async () => [localImage(bytes, references)]));
  });
}

/** Creates an image from a base image and one new layer. Throws NOT_FOUND if the base was removed meanwhile. */
export function deriveImage(
  core: StoreCore,
  open: IntakeOpener,
  tar: AsyncIterable<Uint8Array>,
  request: DeriveRequest,
): Promise<Image> {
  const references = requestedNames(request);
  const config = applyChanges(request.config, request.changes);
  return withIntake(open, async (intake) => {
    const layer = await intake.addUnknown(tar, NEVER_ABORTED);
    return firstImage(
      await intake.finishAll(async () => {
        const base = await core.disk.readImage(core.show(request.baseId).id);
        const derivation = { ...request, config, layer, createdAtMs: core.nowMs() };
        return [localImage(deriveDocument(base, derivation), references)];
      }),
    );
  });
}

function missingMembers(
  intake: OpenIntake,
  planned: readonly PlannedImage[],
): ReadonlyMap<string, LayerMember> {
  const members = new Map<string, LayerMember>();
  for (const { document, layerMembers } of planned) {
    for (const diffId of intake.missing(document.layers)) {
      const member = layerMembers[document.layers.indexOf(diffId)];
      if (member !== undefined) members.set(diffId, member);
    }
  }
  return members;
}

/** Unpacks the missing layers, several at once; the first failure stops the others. */
async function addLayers(
  intake: OpenIntake,
  archive: SpooledArchive,
  planned: readonly PlannedImage[],
): Promise<void> {
  const stop = new AbortController();
  const adding = [...missingMembers(intake, planned)].map(async ([diffId, { name, digest }]) => {
    const bytes = archive.stream(name, digest);
    try {
      await intake.add({ diffId, content: { kind: 'stream', bytes } }, () => undefined, stop.signal);
    } catch (error) {
      stop.abort();
      if (!(error instanceof SkepError) || error.message.startsWith(name)) throw error;
      throw new SkepError(error.code, `${name}: ${error.message}`, { help: error.help, cause: error });
    }
  });
  // Wait for all before closing the archive, and report the first failure.
  await Promise.all(adding).finally(() => Promise.allSettled(adding));
}

/** Loads all images of an archive, or none. Each returned image lists only the names that the archive gave it. */
export async function loadArchive(
  core: StoreCore,
  open: IntakeOpener,
  tar: AsyncIterable<Uint8Array>,
): Promise<readonly Image[]> {
  const temporary = await core.disk.newTemporary();
  try {
    const archive = await spoolArchive(tar, join(temporary, 'archive.tar'), core.unpackBinaryPath);
    try {
      const planned = await planLoad(archive, hostArchitecture());
      return await withIntake(open, async (intake) => {
        await addLayers(intake, archive, planned);
        const added = await intake.finishAll(async () =>
          planned.map(({ documentBytes, references, manifests }) => ({
            ...localImage(documentBytes, references),
            manifests,
          })),
        );
        const plannedNames = new Set(planned.flatMap(({ references }) => references.map(completeName)));
        return added.map((image) => ({
          ...image,
          references: image.references.filter((name) => plannedNames.has(name)),
        }));
      });
    } finally {
      await archive.close();
    }
  } finally {
    await core.disk.discard(temporary);
  }
}

/** The differences between a new image and its base. */
interface Derivation extends Pick<DeriveRequest, 'config' | 'createdBy' | 'author' | 'message'> {
  /** `sha256:…` of the new uncompressed layer. */
  readonly layer: string;
  readonly createdAtMs: number;
}

/** The keys that `configRecord` writes; all others are copied from the base. */
const WRITTEN_KEYS: readonly string[] = [
  'User',
  'ExposedPorts',
  'Env',
  'Entrypoint',
  'Cmd',
  'WorkingDir',
  'Labels',
  'Volumes',
  'StopSignal',
  'Healthcheck',
  'OnBuild',
  'Shell',
];

function withConfig(before: JsonRecord, config: ImageConfig): JsonRecord {
  const otherFields = Object.entries(before).filter(([key]) => !WRITTEN_KEYS.includes(key));
  return { ...Object.fromEntries(otherFields), ...configRecord(config) };
}

/**
 * Returns the configuration document of an image with one more layer (OCI image specification, config.md): that of the
 * base with a new configuration and one more line of history. Throws FAILED_PRECONDITION when the base has the maximum
 * number of layers.
 */
export function deriveDocument(base: Uint8Array, derivation: Derivation): Uint8Array {
  const document = asRecord(parseJson(base, 'the image configuration'), 'the image configuration');
  const rootfs = asRecord(document.rootfs, 'rootfs of the image configuration');
  const layers = textsOrEmpty(rootfs.diff_ids, 'rootfs.diff_ids');
  if (layers.length >= MAX_LAYERS) {
    throw failedPrecondition(`the image has ${layers.length} layers, the maximum`, {
      help: 'export the container and import it as one layer',
    });
  }
  const { config, layer, createdAtMs, createdBy, author, message } = derivation;
  const created = new Date(createdAtMs).toISOString();
  const line = {
    created,
    ...(createdBy === '' ? {} : { created_by: createdBy }),
    ...(author === '' ? {} : { author }),
    ...(message === '' ? {} : { comment: message }),
  };
  const history = Array.isArray(document.history) ? document.history : [];
  const { author: _, ...rest } = document;
  return encodeWithinLimit({
    ...rest,
    created,
    ...(author === '' ? {} : { author }),
    config: withConfig(recordOrEmpty(document.config, 'config'), config),
    rootfs: { ...rootfs, diff_ids: [...layers, layer] },
    history: [...history, line],
  });
}

interface LayerMember {
  readonly name: string;
  /** The digest of the member's bytes, if known. */
  readonly digest: string | null;
}

/** An image of an archive with verified documents, before its layers are unpacked. */
interface PlannedImage {
  readonly id: string;
  readonly documentBytes: Uint8Array;
  readonly document: ImageDocument;
  readonly references: readonly string[];
  /** The archive member for each of `document.layers`. */
  readonly layerMembers: readonly LayerMember[];
  /** From an OCI layout: the manifest and the indexes above it, except `index.json`. */
  readonly manifests: readonly Uint8Array[];
}

interface FoundManifest {
  readonly descriptor: OciDescriptor;
  readonly indexes: readonly Uint8Array[];
}

const MAX_IMAGES = 1_000;
const MAX_INDEX_DEPTH = 3;

function checkedImage(
  documentBytes: Uint8Array,
  layerMembers: readonly LayerMember[],
  references: readonly string[],
): PlannedImage {
  const document = parseImageDocument(documentBytes);
  const id = digestOf(documentBytes);
  if (document.layers.length !== layerMembers.length) {
    throw invalidArgument(
      `image ${id} lists ${document.layers.length} layers, but the archive has ${layerMembers.length}`,
    );
  }
  return {
    id,
    documentBytes,
    document,
    layerMembers,
    references: references.map((text) => formatReference({ ...parseReference(text), digest: null })),
    manifests: [],
  };
}

async function planDockerArchive(archive: SpooledArchive): Promise<readonly PlannedImage[]> {
  const planned: PlannedImage[] = [];
  const manifest = parseDockerManifest(await archive.read('manifest.json', MAX_DOCUMENT_BYTES, null));
  if (manifest.length > MAX_IMAGES) throw tooMany();
  for (const image of manifest) {
    const digest = digestOfMemberName(image.configMember);
    const documentBytes = await archive.read(image.configMember, MAX_DOCUMENT_BYTES, digest);
    const layerMembers = image.layerMembers.map((name) => ({ name, digest: digestOfMemberName(name) }));
    planned.push(checkedImage(documentBytes, layerMembers, image.references));
  }
  return planned;
}

async function digestOfMember(archive: SpooledArchive, name: string): Promise<string> {
  const hash = createHash('sha256');
  for await (const chunk of archive.stream(name, null)) hash.update(chunk);
  return `sha256:${hash.digest('hex')}`;
}

const layerMember = (folder: string) => `${folder}/layer.tar`;

/** Reads an archive from before Docker 1.10, whose images are computed from the documents of their layers. */
async function planLayerFolders(archive: SpooledArchive): Promise<readonly PlannedImage[]> {
  const images = parseRepositories(await archive.read('repositories', MAX_DOCUMENT_BYTES, null));
  if (images.size > MAX_IMAGES) throw tooMany();
  const known = new Map<string, FolderLayer & { readonly parent: string | null }>();
  const layerIn = async (folder: string) => {
    const member = `${folder}/json`;
    const layer = known.get(folder) ?? {
      ...parseLayerDocument(await archive.read(member, MAX_DOCUMENT_BYTES, null), member),
      diffId: await digestOfMember(archive, layerMember(folder)),
    };
    known.set(folder, layer);
    return layer;
  };
  const planned: PlannedImage[] = [];
  for (const [top, references] of images) {
    const layers: (FolderLayer & { readonly name: string })[] = [];
    for (let folder: string | null = top; folder !== null;) {
      // The limit also ends a cycle of parent references.
      if (layers.length === MAX_LAYERS)
        throw invalidArgument(`image ${top} has more than ${MAX_LAYERS} layers`);
      const { parent, ...layer }: Awaited<ReturnType<typeof layerIn>> = await layerIn(folder);
      layers.unshift({ ...layer, name: layerMember(folder) });
      folder = parent;
    }
    const members = layers.map(({ name, diffId }) => ({ name, digest: diffId }));
    planned.push(checkedImage(documentOfLayers(layers), members, references));
  }
  return planned;
}

function tooMany(): SkepError {
  return invalidArgument(`the archive has more than ${MAX_IMAGES} images`);
}

async function findManifest(
  archive: SpooledArchive,
  descriptor: OciDescriptor,
  architecture: string,
  depth: number,
): Promise<FoundManifest | null> {
  if (!isOciIndex(descriptor)) return { descriptor, indexes: [] };
  if (depth >= MAX_INDEX_DEPTH)
    throw invalidArgument(`image indexes are nested more than ${MAX_INDEX_DEPTH} deep`);
  const member = blobMember(descriptor.digest);
  const bytes = await archive.read(member, MAX_DOCUMENT_BYTES, descriptor.digest);
  const nested = parseOciIndex(bytes, member);
  for (const candidate of runnableImages(nested, architecture)) {
    // An index may list platforms whose blobs are not in the archive.
    if (!archive.has(blobMember(candidate.digest))) continue;
    const found = await findManifest(archive, candidate, architecture, depth + 1);
    return found === null ? null : { ...found, indexes: [...found.indexes, bytes] };
  }
  return null;
}

async function planOciLayout(
  archive: SpooledArchive,
  architecture: string,
): Promise<readonly PlannedImage[]> {
  const planned = new Map<string, PlannedImage>();
  const index = parseOciIndex(await archive.read('index.json', MAX_DOCUMENT_BYTES, null), 'index.json');
  if (index.length > MAX_IMAGES) throw tooMany();
  for (const top of runnableImages(index, architecture)) {
    const found = await findManifest(archive, top, architecture, 0);
    if (found === null) continue;
    const member = blobMember(found.descriptor.digest);
    const manifestBytes = await archive.read(member, MAX_DOCUMENT_BYTES, found.descriptor.digest);
    const manifest = parseOciManifest(manifestBytes, member);
    const documentBytes = await archive.read(
      blobMember(manifest.config.digest),
      MAX_DOCUMENT_BYTES,
      manifest.config.digest,
    );
    const layers = manifest.layers.map(({ digest }) => ({ name: blobMember(digest), digest }));
    const reference = referenceOfDescriptor(top);
    const image = checkedImage(documentBytes, layers, reference === null ? [] : [reference]);
    const earlier = planned.get(image.id);
    planned.set(image.id, {
      ...image,
      references: [...new Set([...(earlier?.references ?? []), ...image.references])],
      manifests: earlier?.manifests ?? [manifestBytes, ...found.indexes],
    });
  }
  if (planned.size === 0) {
    throw invalidArgument(`the archive has no image for linux/${architecture}`);
  }
  return [...planned.values()];
}

/** Finds the images of a docker-archive (`manifest.json` or old `repositories`) or OCI layout (`index.json`). */
async function planLoad(archive: SpooledArchive, architecture: string): Promise<readonly PlannedImage[]> {
  if (archive.has('manifest.json')) {
    const planned = await planDockerArchive(archive);
    if (planned.length === 0) throw invalidArgument('manifest.json of the archive lists no image');
    return planned;
  }
  if (archive.has('index.json')) return planOciLayout(archive, architecture);
  if (archive.has('repositories')) return planLayerFolders(archive);
  throw invalidArgument('the archive is neither a docker-archive nor an OCI layout', {
    help: 'use skep image import for a root file system',
  });
}
