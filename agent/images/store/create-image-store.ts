import { readdir, readFile, rm, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { describeError, invalidArgument, SkepError } from '../../../lib/errors.ts';
import { digestOf } from '../../../lib/images/digest.ts';
import { formatReference, parseReferenceOrNull } from '../../../lib/images/image-reference.ts';
import type { Log } from '../../../lib/seams.ts';
import { asList, asRecord, parseJson, textOrEmpty } from '../../../lib/text/json-fields.ts';
import { paddingFor, TAR_END } from '../../../platform/archive/core/tar-codec.ts';
import { ifWritable } from '../../../platform/files.ts';
import { createSerialQueue, createSlots } from '../../../platform/slots.ts';
import type { ImageHistoryEntry, VerifyImagesMessage } from '../../../proto/messages.ts';
import { findImage, intermediateIds, listImages } from './core/image-catalog.ts';
import { archiveHeader } from './core/oci-layout.ts';
import { planSave, type SavedImage, type SavedMember } from './core/save-plan.ts';
import { createExchange } from './exchange.ts';
import type { ImageExchange } from './image-exchange.ts';
import type { Image, ImageStore, ResolvedImage } from './image-store.ts';
import { findUnsynced, LATE_SYNC_MS } from './late-sync.ts';
import { assembleLayer, verifyLayer } from './layer-assemble.ts';
import { createLayerStore } from './layer-store.ts';
import { openIntake } from './open-intake.ts';
import { programPlatform } from './program-platform.ts';
import { deriveImage, importRootfs, loadArchive } from './receive-images.ts';
import { createStoreCore, type StoreCore } from './store-core.ts';
import { openStoreFolder, readState } from './store-state.ts';
import { collectImages, imageDiskUsage, pruneImages, removeImage, tagImage } from './upkeep.ts';

export interface ImageStoreOptions {
  /** Absolute; created when missing. Only one store may use a folder at a time. */
  readonly folder: string;
  readonly unpackBinaryPath: string;
  readonly nowMs: () => number;
  /** The delay before layers that can be fetched again are synced to disk; absent = a few seconds. */
  readonly lateSyncMs?: number;
  readonly log: Log;
}

const MAX_RECEIVING = 8;
/** The limit for images that uploads, pulls, transfers and builds add at the same time. */
const MAX_INTAKES = 256;

function tooMany(message: string): SkepError {
  return new SkepError('RESOURCE_EXHAUSTED', message, { help: 'try again when one of them is finished' });
}

function resolveImage(core: StoreCore, reference: string): ResolvedImage {
  const image = core.find(reference);
  core.use(image.id);
  return withLayerFolders(core, image);
}

function withLayerFolders(core: StoreCore, image: Image): ResolvedImage {
  // overlayfs ignores an opaque mark on the root of a layer, so the layers below it are left out here.
  const lowest = image.layers.findLastIndex((layer) => core.layerStore.facts(layer)?.opaqueRoot === true);
  const visible = image.layers.slice(Math.max(0, lowest));
  return { image, layerFolders: visible.map((layer) => core.disk.layerTree(layer)) };
}

/** Reads the program of each image before the image is listed, so that the first report of the node has its platform. */
async function withProgramPlatforms(core: StoreCore) {
  const known = new Map<string, string | undefined>();
  const learn: StoreCore['commit'] = async (catalog) => {
    for (const id of known.keys()) if (!catalog.images.has(id)) known.delete(id);
    for (const image of listImages(catalog))
      if (!known.has(image.id)) known.set(image.id, await programPlatform(withLayerFolders(core, image)));
  };
  const commit: StoreCore['commit'] = (after) => learn(after).then(() => core.commit(after));
  await learn(core.catalog());
  return { ...core, commit, ownProgramPlatform: (id: string) => known.get(id) };
}

async function readBootId(): Promise<string> {
  return (await readFile('/proc/sys/kernel/random/boot_id', 'utf8')).trim();
}

async function openCore(options: ImageStoreOptions): Promise<StoreCore> {
  const { folder, unpackBinaryPath, nowMs, lateSyncMs = LATE_SYNC_MS, log } = options;
  const disk = await openStoreFolder(folder);
  const boot = await readBootId();
  const { suspect, pending } = await findUnsynced(disk, boot);
  const { catalog, facts } = await readState(disk, suspect, log);
  await ifWritable(cleanDownloads(disk.downloads, nowMs()));
  const runSerially = createSerialQueue();
  const layerStore = createLayerStore({
    disk,
    unpackBinaryPath,
    facts,
    runSerially,
    boot,
    pending,
    lateSyncMs,
    log,
  });
  return createStoreCore({ disk, layerStore, unpackBinaryPath, nowMs, log, runSerially, catalog });
}

/** Rejects with DATA_LOSS when the list of images on disk is damaged. */
export async function createImageStore(options: ImageStoreOptions): Promise<ImageStore & ImageExchange> {
  const core = await withProgramPlatforms(await openCore(options));
  let uploadCount = 0;
  let intakeCount = 0;
  const whileReceiving = async <Result>(work: () => Promise<Result>): Promise<Result> => {
    if (uploadCount >= MAX_RECEIVING)
      throw tooMany(`too many uploads: ${MAX_RECEIVING} images are being received already`);
    uploadCount++;
    try {
      return await work();
    } finally {
      uploadCount--;
    }
  };
  const open = () => {
    if (intakeCount >= MAX_INTAKES)
      throw tooMany(`too many transfers: ${MAX_INTAKES} images are being added to this node already`);
    intakeCount++;
    return openIntake(core, () => intakeCount--);
  };
  return {
    ...createExchange(core, open),
    importRootfs: (tar, request) => whileReceiving(() => importRootfs(core, open, tar, request)),
    derive: (tar, request) => whileReceiving(() => deriveImage(core, open, tar, request)),
    load: (tar) => whileReceiving(() => loadArchive(core, open, tar)),
    list: () => listImages(core.catalog()),
    intermediates: () => intermediateIds(core.catalog()),
    inspect: core.find,
    remove: (reference, request) => removeImage(core, reference, request),
    tag: (source, target) => tagImage(core, source, target),
    prune: (request, inUse) => pruneImages(core, request, inUse),
    collect: async (disk, policy, inUse) => {
      await core.flushUses();
      return collectImages(core, disk, policy, inUse);
    },
    cleanDownloads: () => cleanDownloads(core.disk.downloads, options.nowMs()),
    save: (references, signal) => saveImages(core, references, signal),
    history: async (reference) => {
      const image = core.find(reference);
      const bytes = await core.disk.readImage(image.id);
      return readHistory(image, bytes, (diffId) => core.layerStore.facts(diffId)?.contentBytes ?? 0);
    },
    verify: createVerifier(core),
    diskUsage: (inUse) => imageDiskUsage(core, inUse),
    resolve: (reference) => resolveImage(core, reference),
    programPlatform: (image, startup) => programPlatform(withLayerFolders(core, image), startup),
    ownProgramPlatform: core.ownProgramPlatform,
    onChange: core.onChange,
  };
}

/** Returns the history, newest first (OCI config.md). A layer that the history omits gets an entry with only a size. */
function readHistory(
  image: Pick<Image, 'id' | 'layers'>,
  documentBytes: Uint8Array,
  layerBytes: (diffId: string) => number,
): readonly ImageHistoryEntry[] {
  const document = asRecord(parseJson(documentBytes, 'the image configuration'), 'the image configuration');
  const lines =
    document.history === undefined || document.history === null ? [] : asList(document.history, 'history');
  let nextLayer = 0;
  const takeLayer = (): number => {
    const diffId = image.layers[nextLayer++];
    return diffId === undefined ? 0 : layerBytes(diffId);
  };
  const entries = lines.map((value): ImageHistoryEntry => {
    const line = asRecord(value, 'a line of history');
    const createdAtMs = Date.parse(textOrEmpty(line.created, 'created'));
    const isEmpty = line.empty_layer === true;
    return {
      imageId: '',
      createdAtMs: Number.isNaN(createdAtMs) ? 0 : createdAtMs,
      createdBy: textOrEmpty(line.created_by, 'created_by'),
      comment: textOrEmpty(line.comment, 'comment'),
      isEmpty,
      sizeBytes: isEmpty ? 0 : takeLayer(),
    };
  });
  while (nextLayer < image.layers.length) {
    const unknown = { imageId: '', createdAtMs: 0, createdBy: '', comment: '', isEmpty: false };
    entries.push({ ...unknown, sizeBytes: takeLayer() });
  }
  return entries.reverse().map((entry, index) => (index === 0 ? { ...entry, imageId: image.id } : entry));
}

/** An unfinished download is removed when nothing was written to it for this long. */
const MAX_IDLE_MS = 24 * 60 * 60_000;
/** The limit for all downloads together. Above it, the least recently written downloads are removed. */
const MAX_DOWNLOADS_BYTES = 32 * 2 ** 30;
/** A download this recent may still be in progress. */
const RECENT_MS = 10 * 60_000;

interface Download {
  readonly name: string;
  readonly sizeBytes: number;
  readonly touchedAtMs: number;
}

function downloadsToRemove(downloads: readonly Download[], nowMs: number): readonly string[] {
  const stale = downloads.filter(({ touchedAtMs }) => touchedAtMs < nowMs - MAX_IDLE_MS);
  const rest = downloads
    .filter((download) => !stale.includes(download))
    .sort((a, b) => a.touchedAtMs - b.touchedAtMs);
  let bytes = rest.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0);
  const removed = [...stale];
  for (const download of rest) {
    if (bytes <= MAX_DOWNLOADS_BYTES || download.touchedAtMs > nowMs - RECENT_MS) break;
    bytes -= download.sizeBytes;
    removed.push(download);
  }
  return removed.map(({ name }) => name);
}

async function cleanDownloads(folder: string, nowMs: number): Promise<void> {
  const downloads: Download[] = [];
  for (const name of await readdir(folder)) {
    // A download that has finished in the meantime no longer exists.
    const facts = await stat(join(folder, name)).catch(() => null);
    if (facts !== null) downloads.push({ name, sizeBytes: facts.size, touchedAtMs: facts.mtimeMs });
  }
  for (const name of downloadsToRemove(downloads, nowMs)) {
    await rm(join(folder, name), { recursive: true, force: true });
  }
}

/** The check of a document or layer against its digest. `check` returns the problem; empty = none. */
interface StoredCheck {
  readonly digest: string;
  /** The names of the images that contain the document or layer. */
  readonly names: Set<string>;
  readonly check: (signal: AbortSignal) => Promise<string>;
}

const MAX_SHOWN_DIFFERENCES = 3;

async function checkFile(digest: string, what: string, read: () => Promise<Uint8Array>): Promise<string> {
  try {
    const actual = digestOf(await read());
    return actual === digest ? '' : `${what} was changed on disk: its digest is ${actual}`;
  } catch (error) {
    return `${what} cannot be read: ${describeError(error)}`;
  }
}

async function checkLayer(core: StoreCore, diffId: string, signal: AbortSignal): Promise<string> {
  try {
    const layer = core.layerStore.recorded(diffId);
    const { diffId: actual, differenceCount, differences } = await verifyLayer(layer, signal);
    if (actual === diffId && differenceCount === 0) return '';
    const shown = differences.slice(0, MAX_SHOWN_DIFFERENCES);
    const more = differenceCount > shown.length ? `, and ${differenceCount - shown.length} more` : '';
    const reason = shown.length > 0 ? `${shown.join('; ')}${more}` : 'the content of a file was changed';
    return `${layer.treeFolder} is damaged: ${reason}`;
  } catch (error) {
    if (signal.aborted) throw error;
    return describeError(error);
  }
}

/** Returns the names of an image for messages: its references, or else its digests or ID. */
function displayNames({ id, references, digests }: Image): readonly string[] {
  if (references.length > 0) return references;
  return digests.length > 0 ? digests : [id];
}

function listChecks(core: StoreCore, images: readonly Image[]): readonly StoredCheck[] {
  const checks = new Map<string, StoredCheck>();
  const add = (digest: string, image: Image, check: StoredCheck['check']): void => {
    const names = checks.get(digest)?.names ?? new Set();
    for (const name of displayNames(image)) names.add(name);
    checks.set(digest, { digest, names, check });
  };
  const { records } = core.catalog();
  for (const image of images) {
    const { id } = image;
    add(id, image, () => checkFile(id, 'the configuration document', () => core.disk.readImage(id)));
    for (const digest of records.get(id)?.manifests ?? []) {
      add(digest, image, () => checkFile(digest, 'the manifest', () => core.disk.readManifest(digest)));
    }
  }
  for (const image of images) {
    for (const diffId of image.layers) add(diffId, image, (signal) => checkLayer(core, diffId, signal));
  }
  return [...checks.values()];
}

/** Returns a function that checks stored images against their digests, one document or layer at a time. */
function createVerifier(
  core: StoreCore,
): (references: readonly string[], signal: AbortSignal) => AsyncGenerator<VerifyImagesMessage> {
  const slots = createSlots(1);
  return async function* verify(references, signal) {
    const { images } = core.catalog();
    const ids =
      references.length === 0 ? images.keys() : references.map((text) => findImage(core.catalog(), text));
    const selected = [...new Set(ids)].map((id) => core.show(id));
    const releases = selected.map(({ id }) => core.hold(id));
    try {
      const checks = listChecks(core, selected);
      let done = 0;
      for (const { digest, names, check } of checks) {
        const problem = await slots.run(() => check(signal), signal);
        done++;
        yield {
          layer: { digest, ok: problem === '', problem, references: [...names].sort() },
          done,
          total: checks.length,
        };
      }
    } finally {
      for (const release of releases) release();
    }
  };
}

const MAX_SAVED = 1_000;

/** Returns the name by which an image was requested; null for an ID or a digest, which archives do not keep. */
function savedName({ references }: Image, text: string): string | null {
  const reference = parseReferenceOrNull(text);
  if (reference === null) return null;
  const name = formatReference({ ...reference, digest: null });
  return references.includes(name) ? name : null;
}

function chooseImages(core: StoreCore, texts: readonly string[]): ReadonlyMap<string, readonly string[]> {
  if (texts.length === 0 || texts.length > MAX_SAVED) {
    throw invalidArgument(`an archive can have 1 to ${MAX_SAVED} images, not ${texts.length}`);
  }
  const selected = new Map<string, readonly string[]>();
  for (const text of texts) {
    const image = core.find(text);
    const name = savedName(image, text);
    const before = selected.get(image.id) ?? [];
    selected.set(image.id, name === null || before.includes(name) ? before : [...before, name]);
  }
  return selected;
}

async function readSavedImage(
  core: StoreCore,
  id: string,
  references: readonly string[],
): Promise<SavedImage> {
  const { layers, architecture, os, variant } = core.show(id);
  return {
    id,
    documentBytes: await core.disk.readImage(id),
    references: [...references].sort(),
    layers: layers.map((diffId) => ({ diffId, tarBytes: core.layerStore.facts(diffId)?.tarBytes ?? 0 })),
    architecture,
    os,
    variant,
  };
}

async function* layerBytes(
  core: StoreCore,
  { diffId, sizeBytes }: Extract<SavedMember, { kind: 'layer' }>,
  signal: AbortSignal,
): AsyncGenerator<Uint8Array> {
  let done = 0;
  for await (const chunk of assembleLayer(core.layerStore.recorded(diffId), signal)) {
    done += chunk.length;
    yield chunk;
  }
  if (done === sizeBytes) return;
  throw new SkepError('DATA_LOSS', `layer ${diffId} has ${done} bytes instead of ${sizeBytes}`, {
    help: 'find the affected images with skep image verify, then remove and pull them again',
  });
}

async function* memberBytes(
  core: StoreCore,
  member: SavedMember,
  signal: AbortSignal,
): AsyncGenerator<Uint8Array> {
  switch (member.kind) {
    case 'folder':
      yield archiveHeader(member.name, 0);
      return;
    case 'bytes':
      yield archiveHeader(member.name, member.bytes.length);
      yield member.bytes;
      yield paddingFor(member.bytes.length);
      return;
    case 'layer':
      yield archiveHeader(member.name, member.sizeBytes);
      yield* layerBytes(core, member, signal);
      yield paddingFor(member.sizeBytes);
  }
}

/** Writes images as one archive, reading one layer after the other. The images cannot be removed meanwhile. */
async function* saveImages(
  core: StoreCore,
  references: readonly string[],
  signal: AbortSignal,
): AsyncGenerator<Uint8Array> {
  const selected = chooseImages(core, references);
  const releases = [...selected.keys()].map((id) => core.hold(id));
  try {
    const images: SavedImage[] = [];
    for (const [id, names] of [...selected].sort(([a], [b]) => (a < b ? -1 : 1))) {
      images.push(await readSavedImage(core, id, names));
    }
    for (const member of planSave(images, digestOf)) {
      for await (const chunk of memberBytes(core, member, signal)) if (chunk.length > 0) yield chunk;
    }
    yield TAR_END;
  } finally {
    for (const release of releases) release();
  }
}
