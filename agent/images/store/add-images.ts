import { failedPrecondition, invalidArgument } from '../../../lib/errors.ts';
import { digestOf } from '../../../lib/images/digest.ts';
import { formatReference, parseReference } from '../../../lib/images/image-reference.ts';
import { asList, asRecord, parseJson } from '../../../lib/text/json-fields.ts';
import { type AddedImage, addImage, MAX_MANIFESTS, neededManifests } from './core/image-catalog.ts';
import { MAX_DOCUMENT_BYTES, parseImageDocument } from './image-config.ts';
import type { ReceivedImage } from './image-intake.ts';
import type { Image } from './image-store.ts';
import type { StoreCore } from './store-core.ts';
import { describeImage } from './store-state.ts';

interface PreparedImage extends AddedImage {
  readonly documentBytes: Uint8Array;
  readonly manifestFiles: readonly DigestedManifest[];
}

/** Throws INVALID_ARGUMENT for a name with a digest. */
export function completeName(text: string): string {
  const parsed = parseReference(text);
  if (parsed.digest === null) return formatReference(parsed);
  throw invalidArgument(`cannot name an image ${text}: a name cannot have a digest`, {
    help: 'use a name of the form NAME[:TAG]',
  });
}

function completeDigest(text: string): string {
  const parsed = parseReference(text);
  if (parsed.digest === null) throw invalidArgument(`${text} has no digest: expected NAME@sha256:…`);
  return formatReference({ ...parsed, tag: null });
}

function prepareImage(core: StoreCore, received: ReceivedImage, nowMs: number): PreparedImage {
  const { documentBytes } = received;
  const id = digestOf(documentBytes);
  const document = parseImageDocument(documentBytes);
  const missing = document.layers.find((layer) => core.layerStore.facts(layer) === undefined);
  if (missing !== undefined) {
    throw failedPrecondition(`cannot add image ${id}: layer ${missing} is missing`);
  }
  const manifestFiles = received.manifests.map((bytes) => ({ digest: digestOf(bytes), bytes }));
  checkManifests(id, manifestFiles);
  return {
    image: describeImage(id, document, nowMs, core.layerStore.facts),
    references: received.references.map(completeName),
    origin: received.origin,
    namedAtMs: received.namedAtMs,
    isUnverified: received.isUnverified,
    isPrivate: received.isPrivate,
    privateRepositories: received.privateRepositories,
    digests: received.digests.map(completeDigest),
    manifests: manifestFiles.map(({ digest }) => digest),
    isIntermediate: received.isIntermediate === true,
    documentBytes,
    manifestFiles,
  };
}

/** Writes the documents that are not in the store yet. Adds a step to `undo` for each, which removes it again. */
async function writeDocuments(
  core: StoreCore,
  prepared: readonly PreparedImage[],
  undo: (() => Promise<void>)[],
): Promise<void> {
  const { disk } = core;
  const before = core.catalog();
  const storedManifests = neededManifests(before);
  for (const { image, documentBytes, manifestFiles } of prepared) {
    for (const { digest, bytes } of manifestFiles) {
      if (storedManifests.has(digest)) continue;
      undo.push(() => disk.dropManifest(digest));
      await disk.writeManifest(digest, bytes);
    }
    if (before.images.has(image.id)) continue;
    undo.push(() => disk.dropImage(image.id));
    await disk.writeImage(image.id, documentBytes);
  }
}

/**
 * Adds all of the images, or none. Call only inside `runSerially`, with their layers claimed and on disk. The images exist
 * once `references.json` is replaced; a failure before that undoes every step.
 */
export async function addImages(
  core: StoreCore,
  received: readonly ReceivedImage[],
): Promise<readonly Image[]> {
  const nowMs = core.nowMs();
  const prepared = received.map((image) => prepareImage(core, image, nowMs));
  const before = core.catalog();
  const undo: (() => Promise<void>)[] = [];
  try {
    await writeDocuments(core, prepared, undo);
    await core.commit(prepared.reduce((catalog, added) => addImage(catalog, added, nowMs), before));
  } catch (error) {
    for (const step of undo.reverse()) await step();
    throw error;
  }
  // Remove manifests of earlier pulls that the new manifests have replaced.
  await core.sweep(before);
  const addedImages = prepared.map(({ image }) => core.show(image.id));
  for (const { id, references } of addedImages) {
    core.log('info', 'Added an image.', { id, references: references.join(' ') });
  }
  return addedImages;
}

interface DigestedManifest {
  readonly digest: string;
  readonly bytes: Uint8Array;
}

function referredDigests({ digest, bytes }: DigestedManifest): readonly unknown[] {
  const record = asRecord(parseJson(bytes, `manifest ${digest}`), `manifest ${digest}`);
  if (record.manifests !== undefined) {
    return asList(record.manifests, 'manifests').map(
      (item) => asRecord(item, 'a manifest of an index').digest,
    );
  }
  return [asRecord(record.config, `config of manifest ${digest}`).digest];
}

/** Throws INVALID_ARGUMENT unless every manifest leads to the image, directly or through an index. */
function checkManifests(imageId: string, manifests: readonly DigestedManifest[]): void {
  if (manifests.length > MAX_MANIFESTS) {
    throw invalidArgument(
      `image ${imageId} has ${manifests.length} manifests, more than the ${MAX_MANIFESTS} allowed`,
    );
  }
  const oversized = manifests.find(({ bytes }) => bytes.length > MAX_DOCUMENT_BYTES);
  if (oversized !== undefined) {
    throw invalidArgument(`manifest ${oversized.digest} is larger than ${MAX_DOCUMENT_BYTES} bytes`);
  }
  const reached = new Set<unknown>([imageId]);
  let remaining = manifests.map((manifest) => ({ manifest, targets: referredDigests(manifest) }));
  let previousCount: number;
  do {
    previousCount = remaining.length;
    for (const { manifest, targets } of remaining) {
      if (targets.some((target) => reached.has(target))) reached.add(manifest.digest);
    }
    remaining = remaining.filter(({ manifest }) => !reached.has(manifest.digest));
  } while (remaining.length < previousCount);
  const [unrelated] = remaining;
  if (unrelated === undefined) return;
  throw invalidArgument(`manifest ${unrelated.manifest.digest} does not belong to image ${imageId}`);
}
