import { randomBytes } from 'node:crypto';
import { mkdir, readdir, readFile, rename, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { ensureError, SkepError } from '../../../lib/errors.ts';
import { digestOf } from '../../../lib/images/digest.ts';
import type { Log } from '../../../lib/seams.ts';
import { asList, asRecord, asText, countOrZero, parseJson } from '../../../lib/text/json-fields.ts';
import {
  clearWorkFolder,
  ifWritable,
  nullIfMissing,
  pathExists,
  replaceFile,
  syncFolder,
} from '../../../platform/files.ts';
import { type ImageCatalog, neededLayers, neededManifests } from './core/image-catalog.ts';
import { parseReferenceFile, type ReferenceFile } from './core/reference-file.ts';
import { parseImageDocument } from './image-config.ts';
import type { KnownBlob } from './image-exchange.ts';
import type { Image, ImageDocument } from './image-store.ts';
import { type LayerFacts, parseLayerFacts } from './layer-assemble.ts';

export interface StoreState {
  readonly catalog: ImageCatalog;
  /** The properties of every layer on disk. */
  readonly facts: ReadonlyMap<string, StoredFacts>;
}

export function describeImage(
  id: string,
  document: ImageDocument,
  addedAtMs: number,
  factsOf: (diffId: string) => StoredFacts | undefined,
): Image {
  return {
    ...document,
    id,
    references: [],
    createdAtMs: document.createdAtMs ?? addedAtMs,
    sizeBytes: document.layers.reduce((sum, layer) => sum + (factsOf(layer)?.contentBytes ?? 0), 0),
    digests: [],
    localReferences: [],
    localNamedAtMs: [],
    lastUsedAtMs: addedAtMs,
  };
}

async function readFacts(
  disk: StoreFolder,
  suspect: ReadonlySet<string>,
  log: Log,
): Promise<ReadonlyMap<string, StoredFacts>> {
  const facts = new Map<string, StoredFacts>();
  for (const layer of await disk.listLayers()) {
    if (suspect.has(layer)) {
      log('warn', 'Removed an image layer that a crash of the machine may have damaged.', { layer });
      await disk.dropLayer(layer);
      continue;
    }
    try {
      facts.set(layer, parseStoredFacts(await disk.readLayerFacts(layer)));
    } catch (error) {
      log('warn', 'An image layer on disk is damaged and is not used.', {
        layer,
        reason: ensureError(error).message,
      });
    }
  }
  return facts;
}

async function readReferenceFile(disk: StoreFolder): Promise<ReferenceFile> {
  const bytes = await disk.readReferences();
  if (bytes === null) return { records: new Map(), references: new Map() };
  try {
    return parseReferenceFile(bytes);
  } catch (error) {
    throw new SkepError('DATA_LOSS', 'the list of images on disk is damaged', {
      help: 'move the image folder out of the data root and load the images again',
      cause: error,
    });
  }
}

async function readStoredImage(
  disk: StoreFolder,
  id: string,
  addedAtMs: number,
  facts: ReadonlyMap<string, StoredFacts>,
): Promise<Image> {
  const bytes = await disk.readImage(id);
  if (digestOf(bytes) !== id)
    throw new SkepError('DATA_LOSS', 'its configuration document was changed on disk');
  const document = parseImageDocument(bytes);
  const missing = document.layers.find((layer) => !facts.has(layer));
  if (missing !== undefined) throw new SkepError('DATA_LOSS', `its layer ${missing} is missing`);
  return describeImage(id, document, addedAtMs, (layer) => facts.get(layer));
}

/** Reports whether an image has one of the layers; false when its document is unreadable. */
async function hasLayer(disk: StoreFolder, id: string, layers: ReadonlySet<string>): Promise<boolean> {
  if (layers.size === 0) return false;
  try {
    return parseImageDocument(await disk.readImage(id)).layers.some((layer) => layers.has(layer));
  } catch {
    return false;
  }
}

async function removeLeftovers(disk: StoreFolder, catalog: ImageCatalog): Promise<void> {
  const layers = neededLayers(catalog);
  const manifests = neededManifests(catalog);
  for (const layer of await disk.listLayers()) if (!layers.has(layer)) await disk.dropLayer(layer);
  for (const id of await disk.listImages()) if (!catalog.images.has(id)) await disk.dropImage(id);
  for (const digest of await disk.listManifests()) {
    if (!manifests.has(digest)) await disk.dropManifest(digest);
  }
}

/** Reads the store. Removes files that no image needs, and the `suspect` layers, which a crash may have damaged. */
export async function readState(
  disk: StoreFolder,
  suspect: ReadonlySet<string>,
  log: Log,
): Promise<StoreState> {
  const file = await readReferenceFile(disk);
  const facts = await readFacts(disk, suspect, log);
  const images = new Map<string, Image>();
  let isDamaged = false;
  for (const [id, { addedAtMs }] of file.records) {
    try {
      images.set(id, await readStoredImage(disk, id, addedAtMs, facts));
    } catch (error) {
      // `readFacts` removed the suspect layers on purpose, so losing their images does not count as damage.
      if (await hasLayer(disk, id, suspect)) continue;
      isDamaged = true;
      log('error', 'An image on disk is damaged and cannot be used.', {
        id,
        reason: ensureError(error).message,
      });
    }
  }
  const catalog: ImageCatalog = {
    images,
    records: new Map([...file.records].filter(([id]) => images.has(id))),
    references: new Map([...file.references].filter(([, { imageId }]) => images.has(imageId))),
  };
  // Keep everything when the store is damaged, so that a person can inspect it.
  if (isDamaged) return { catalog, facts };
  await ifWritable(removeLeftovers(disk, catalog));
  const needed = neededLayers(catalog);
  return { catalog, facts: new Map([...facts].filter(([layer]) => needed.has(layer))) };
}

/**
 * The files of the image store.
 *
 *     temporary/<random>/            work in progress, emptied at every start
 *     downloads/<hex>.part           an unfinished download
 *     layers/sha256/<hex>/tree/      one unpacked layer
 *     layers/sha256/<hex>/record     its tar without the file content; kept/ has files that the tar overwrote
 *     layers/sha256/<hex>/layer.json its properties
 *     images/sha256/<hex>.json       one configuration document, byte for byte
 *     manifests/sha256/<hex>.json    one manifest or index, byte for byte
 *     references.json                the existing images and their names
 *     unsynced.json                  layers that may not be on disk yet
 */
export type StoreFolder = Awaited<ReturnType<typeof openStoreFolder>>;

/** Images contain devices and set-user-ID programs, so only root may enter. */
const FOLDER_MODE = 0o700;
/** Programs that were just killed may keep writing for a moment. */
const REMOVE_OPTIONS = { recursive: true, force: true, maxRetries: 10, retryDelay: 50 } as const;

function hexOf(digest: string): string {
  return digest.slice('sha256:'.length);
}

function digestOfFile(name: string): string {
  return `sha256:${name.replace(/\.json$/, '')}`;
}

/** Opens or creates the store's folder (absolute) and removes unfinished work of an earlier run. */
export async function openStoreFolder(folder: string) {
  const temporary = join(folder, 'temporary');
  const layers = join(folder, 'layers', 'sha256');
  const images = join(folder, 'images', 'sha256');
  const manifests = join(folder, 'manifests', 'sha256');
  const downloads = join(folder, 'downloads');
  await mkdir(folder, { recursive: true, mode: FOLDER_MODE });
  await clearWorkFolder(temporary);
  for (const path of [layers, images, manifests, downloads]) {
    await mkdir(path, { recursive: true, mode: FOLDER_MODE });
  }

  const temporaryPath = (): string => join(temporary, randomBytes(8).toString('hex'));
  const newTemporary = async (): Promise<string> => {
    const path = temporaryPath();
    await mkdir(path, { mode: FOLDER_MODE });
    return path;
  };
  const replace = (path: string, bytes: Uint8Array): Promise<void> =>
    replaceFile(path, bytes, { temporary: join(temporary, `${randomBytes(8).toString('hex')}.file`) });
  const discard = (path: string): Promise<void> => rm(path, REMOVE_OPTIONS);
  /** Returns the absolute path of the folder that contains the layer's `tree` and `record`. */
  const layerFolder = (digest: string): string => join(layers, hexOf(digest));
  const dropLayer = async (digest: string): Promise<void> => {
    // Move the layer away first, so that a crash cannot leave a partial layer in the store.
    const removed = temporaryPath();
    await rename(layerFolder(digest), removed);
    await syncFolder(layers);
    await discard(removed);
  };
  const imagePath = (id: string): string => join(images, `${hexOf(id)}.json`);
  const manifestPath = (digest: string): string => join(manifests, `${hexOf(digest)}.json`);
  return {
    newTemporary,
    discard,
    downloads,
    layers,
    /** Moves a complete layer folder (with `tree` and `layer.json`) into the store. It is on disk after a sync. */
    adoptLayer: async (path: string, digest: string) => {
      // If the folder already exists, it is damaged or left over from a failed step.
      if (await pathExists(layerFolder(digest))) await dropLayer(digest);
      await rename(path, layerFolder(digest));
    },
    dropLayer,
    listLayers: async () => (await readdir(layers)).map((name) => `sha256:${name}`),
    readLayerFacts: (digest: string) => readFile(join(layerFolder(digest), 'layer.json')),
    replaceLayerFacts: (digest: string, bytes: Uint8Array) =>
      replace(join(layerFolder(digest), 'layer.json'), bytes),
    layerFolder,
    layerTree: (digest: string) => join(layerFolder(digest), 'tree'),
    writeImage: (id: string, document: Uint8Array) => replace(imagePath(id), document),
    dropImage: (id: string) => rm(imagePath(id), { force: true }),
    listImages: async () => (await readdir(images)).map(digestOfFile),
    readImage: (id: string) => readFile(imagePath(id)),
    writeManifest: (digest: string, bytes: Uint8Array) => replace(manifestPath(digest), bytes),
    dropManifest: (digest: string) => rm(manifestPath(digest), { force: true }),
    listManifests: async () => (await readdir(manifests)).map(digestOfFile),
    readManifest: (digest: string) => readFile(manifestPath(digest)),
    writeReferences: (bytes: Uint8Array) => replace(join(folder, 'references.json'), bytes),
    readReferences: () => nullIfMissing(readFile(join(folder, 'references.json'))),
    writeUnsynced: (bytes: Uint8Array) => replace(join(folder, 'unsynced.json'), bytes),
    readUnsynced: () => nullIfMissing(readFile(join(folder, 'unsynced.json'))),
  };
}

/** The content of a layer's `layer.json`. */
export interface StoredFacts extends LayerFacts {
  readonly tarBytes: number;
  readonly blobs: readonly KnownBlob[];
}

/** Maximum number of registry blobs per layer; a new blob replaces the oldest. */
const MAX_BLOBS = 16;

function readBlob(value: unknown): KnownBlob {
  const record = asRecord(value, 'a blob');
  return {
    mediaType: asText(record.mediaType, 'mediaType'),
    digest: asText(record.digest, 'digest'),
    sizeBytes: countOrZero(record.sizeBytes, 'sizeBytes'),
    repository: asText(record.repository, 'repository'),
  };
}

/** Parses `layer.json`. Throws INVALID_ARGUMENT when it is damaged. */
function parseStoredFacts(bytes: Uint8Array): StoredFacts {
  const record = asRecord(parseJson(bytes, 'layer.json'), 'layer.json');
  return {
    ...parseLayerFacts(bytes),
    tarBytes: countOrZero(record.tarBytes, 'tarBytes'),
    blobs: record.blobs === undefined ? [] : asList(record.blobs, 'blobs').map(readBlob),
  };
}

export function encodeStoredFacts(facts: StoredFacts): Uint8Array {
  return new TextEncoder().encode(`${JSON.stringify(facts)}\n`);
}

/** Adds a blob from which the layer can be fetched; returns `facts` itself when the blob is already listed. */
export function withBlob(facts: StoredFacts, blob: KnownBlob): StoredFacts {
  const isSame = (other: KnownBlob): boolean =>
    other.digest === blob.digest && other.repository === blob.repository;
  if (facts.blobs.some((known) => isSame(known) && known.mediaType === blob.mediaType)) return facts;
  const others = facts.blobs.filter((known) => !isSame(known));
  return { ...facts, blobs: [...others, blob].slice(-MAX_BLOBS) };
}
