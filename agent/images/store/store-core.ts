import { createListeners } from '../../../lib/listeners.ts';
import type { Log } from '../../../lib/seams.ts';
import { createHolds } from '../../../platform/slots.ts';
import {
  findImage,
  type ImageCatalog,
  neededLayers,
  neededManifests,
  noSuchImage,
  showImage,
} from './core/image-catalog.ts';
import { encodeReferenceFile } from './core/reference-file.ts';
import type { Image } from './image-store.ts';
import type { LayerStore } from './layer-store.ts';
import type { StoreFolder } from './store-state.ts';

/** The shared state of the image store, and the only way to change it. */
export interface StoreCore {
  readonly disk: StoreFolder;
  readonly layerStore: LayerStore;
  readonly unpackBinaryPath: string;
  readonly nowMs: () => number;
  readonly log: Log;
  /** Returns the current catalog, including times of use. */
  catalog(): ImageCatalog;
  /** Reports whether an image needs the layer; images that are being added do not count. */
  isNeeded(diffId: string): boolean;
  show(id: string): Image;
  /** Finds an image by reference, ID or unique ID prefix. Throws NOT_FOUND. */
  find(reference: string): Image;
  /** Runs one change of the store at a time, in order of arrival. */
  runSerially<Result>(work: () => Promise<Result>): Promise<Result>;
  /** Writes a catalog to disk, makes it current, and notifies the listeners. Call only inside `runSerially`. */
  commit(after: ImageCatalog): Promise<void>;
  /** Removes files that images of `before` needed and no image needs now. Call only inside `runSerially`. */
  sweep(before: ImageCatalog): Promise<void>;
  /** Removes each of the layers that no image needs and nobody has claimed. */
  dropUnneeded(diffIds: readonly string[]): Promise<void>;
  /** Records a use of an image in memory. Uses are written with the next change, or at most once a minute. */
  use(imageId: string): void;
  flushUses(): Promise<void>;
  hold(imageId: string): () => void;
  isHeld(imageId: string): boolean;
  onChange(listener: () => void): () => void;
}

const USE_WRITE_INTERVAL_MS = 60_000;

function withUses(catalog: ImageCatalog, usedAtMs: ReadonlyMap<string, number>): ImageCatalog {
  if (usedAtMs.size === 0) return catalog;
  const records = new Map(catalog.records);
  for (const [id, atMs] of usedAtMs) {
    const record = records.get(id);
    if (record !== undefined && record.lastUsedAtMs < atMs)
      records.set(id, { ...record, lastUsedAtMs: atMs });
  }
  return { ...catalog, records };
}

interface Options
  extends Pick<StoreCore, 'disk' | 'layerStore' | 'unpackBinaryPath' | 'nowMs' | 'log' | 'runSerially'> {
  readonly catalog: ImageCatalog;
}

export function createStoreCore(options: Options): StoreCore {
  const { disk, layerStore, nowMs, log, runSerially } = options;
  let catalog = options.catalog;
  let needed = neededLayers(catalog);
  const usedAtMs = new Map<string, number>();
  let usesWrittenAtMs = nowMs();
  const holds = createHolds();
  const listeners = createListeners<[]>();
  const current = (): ImageCatalog => withUses(catalog, usedAtMs);

  const write = async (after: ImageCatalog): Promise<void> => {
    const merged = withUses(after, usedAtMs);
    await disk.writeReferences(encodeReferenceFile(merged));
    catalog = merged;
    needed = neededLayers(merged);
    usesWrittenAtMs = nowMs();
    for (const id of usedAtMs.keys()) {
      const record = merged.records.get(id);
      if (record === undefined || record.lastUsedAtMs >= (usedAtMs.get(id) ?? 0)) usedAtMs.delete(id);
    }
  };
  const flushUses = (): Promise<void> =>
    runSerially(async () => {
      if (usedAtMs.size > 0) await write(catalog);
    });
  return {
    ...options,
    catalog: current,
    isNeeded: (diffId) => needed.has(diffId),
    show: (id) => showImage(current(), id),
    find: (reference) => showImage(current(), findImage(catalog, reference)),
    commit: async (after) => {
      await write(after);
      listeners.call();
    },
    sweep: async (before) => {
      for (const id of before.images.keys()) if (!catalog.images.has(id)) await disk.dropImage(id);
      const manifests = neededManifests(catalog);
      for (const digest of neededManifests(before)) {
        if (!manifests.has(digest)) await disk.dropManifest(digest);
      }
      for (const layer of neededLayers(before)) {
        if (!needed.has(layer)) await layerStore.drop(layer);
      }
    },
    dropUnneeded: (diffIds) =>
      runSerially(async () => {
        for (const diffId of diffIds) if (!needed.has(diffId)) await layerStore.drop(diffId);
      }),
    use: (imageId) => {
      if (!catalog.images.has(imageId)) return;
      usedAtMs.set(imageId, nowMs());
      if (nowMs() - usesWrittenAtMs < USE_WRITE_INTERVAL_MS) return;
      usesWrittenAtMs = nowMs();
      flushUses().catch((error: unknown) => {
        log('warn', "Cannot write the time of an image's last use.", { error: String(error) });
      });
    },
    flushUses,
    hold: (imageId) => {
      if (!catalog.images.has(imageId)) noSuchImage(imageId);
      return holds.take(imageId);
    },
    isHeld: holds.has,
    onChange: listeners.add,
  };
}
