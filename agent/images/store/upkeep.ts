import { statfs } from 'node:fs/promises';
import { describeError } from '../../../lib/errors.ts';
import type { Clock, Log } from '../../../lib/seams.ts';
import { runPeriodically } from '../../../lib/time/timing.ts';
import { completeName } from './add-images.ts';
import {
  type CollectionCandidate,
  type CollectionPolicy,
  type DiskSpace,
  planCollection,
} from './core/collection-plan.ts';
import { addImage, type ImageCatalog, neededLayers } from './core/image-catalog.ts';
import { planPrune, planRemoval, type Removal, removeImages, unusedLayers } from './core/removal-plan.ts';
import type {
  Collection,
  Image,
  ImageStore,
  PrunedImages,
  PruneRequest,
  RemovedImage,
} from './image-store.ts';
import type { StoreCore } from './store-core.ts';

type InUse = (imageId: string) => boolean;

function contentBytes(core: StoreCore, diffIds: Iterable<string>): number {
  let bytes = 0;
  for (const diffId of diffIds) bytes += core.layerStore.facts(diffId)?.contentBytes ?? 0;
  return bytes;
}

/** Removes the planned images. Returns the size of the removed layers. */
async function applyRemoval(core: StoreCore, before: ImageCatalog, { catalog }: Removal): Promise<number> {
  const bytes = contentBytes(core, unusedLayers(before, catalog));
  await core.commit(catalog);
  await core.sweep(before);
  return bytes;
}

export function removeImage(
  core: StoreCore,
  reference: string,
  { force, inUse }: Parameters<ImageStore['remove']>[1],
): Promise<RemovedImage> {
  return core.runSerially(async () => {
    const before = core.catalog();
    const removal = planRemoval(before, reference, { force, inUse, isHeld: core.isHeld });
    await applyRemoval(core, before, removal);
    const { removed } = removal;
    core.log('info', 'Removed an image or one of its names.', {
      reference,
      deleted: removed.deleted.join(' '),
    });
    return removed;
  });
}

async function removeMany(core: StoreCore, ids: readonly string[]): Promise<PrunedImages> {
  if (ids.length === 0) return { untagged: [], deleted: [], reclaimedBytes: 0 };
  const before = core.catalog();
  const removal = removeImages(before, ids);
  const reclaimedBytes = await applyRemoval(core, before, removal);
  return { ...removal.removed, reclaimedBytes };
}

export function pruneImages(core: StoreCore, request: PruneRequest, inUse: InUse): Promise<PrunedImages> {
  return core.runSerially(async () => {
    const ids = planPrune(core.catalog(), request, { inUse, isHeld: core.isHeld });
    const pruned = await removeMany(core, ids);
    core.log('info', 'Pruned unused images.', {
      images: ids.length,
      reclaimedBytes: pruned.reclaimedBytes,
    });
    return pruned;
  });
}

function candidateOf(
  core: StoreCore,
  image: Image,
  isIntermediate: boolean,
  inUse: InUse,
): CollectionCandidate {
  const { id, lastUsedAtMs, layers, localReferences } = image;
  return {
    id,
    lastUsedAtMs,
    layers: layers.map((digest) => ({ digest, sizeBytes: contentBytes(core, [digest]) })),
    isUsed: inUse(id) || core.isHeld(id),
    isProtected: isIntermediate || localReferences.length > 0,
  };
}

export function collectImages(
  core: StoreCore,
  disk: DiskSpace,
  policy: CollectionPolicy,
  inUse: InUse,
): Promise<Collection> {
  return core.runSerially(async () => {
    const { images, records } = core.catalog();
    const candidates = [...images.keys()].map((id) =>
      candidateOf(core, core.show(id), records.get(id)?.isIntermediate === true, inUse),
    );
    const plan = planCollection(candidates, disk, policy, core.nowMs());
    return { ...plan, ...(await removeMany(core, plan.remove)) };
  });
}

export function tagImage(core: StoreCore, source: string, target: string): Promise<Image> {
  const name = completeName(target);
  return core.runSerially(async () => {
    const before = core.catalog();
    const image = core.find(source);
    const added = { image, references: [name], digests: [], manifests: [], isIntermediate: false };
    await core.commit(addImage(before, { ...added, origin: 'local' }, core.nowMs()));
    core.log('info', 'Added a name to an image.', { id: image.id, reference: name });
    return core.show(image.id);
  });
}

export function imageDiskUsage(core: StoreCore, inUse: InUse): ReturnType<ImageStore['diskUsage']> {
  const catalog = core.catalog();
  const ids = [...catalog.images.keys()].filter((id) => catalog.records.get(id)?.isIntermediate !== true);
  const unused = ids.filter((id) => !inUse(id));
  const removal = removeImages(catalog, unused);
  return {
    images: ids.length,
    imagesInUse: ids.length - unused.length,
    layersBytes: contentBytes(core, neededLayers(catalog)),
    reclaimableBytes: contentBytes(core, unusedLayers(catalog, removal.catalog)),
  };
}

const COLLECTION_INTERVAL_MS = 5 * 60_000;

interface CollectorOptions {
  readonly images: Pick<ImageStore, 'collect' | 'cleanDownloads'>;
  /** A folder on the file system to watch. */
  readonly folder: string;
  readonly policy: CollectionPolicy;
  /** Called once per check. Returns a function that reports whether an image is in use. */
  readonly inUse: () => (imageId: string) => boolean;
  readonly clock: Clock;
  readonly log: Log;
}

export async function diskSpaceOf(folder: string): Promise<DiskSpace> {
  const { bsize, blocks, bfree, bavail } = await statfs(folder);
  // The blocks reserved for root are not available for images, and not part of the total.
  return { totalBytes: (blocks - bfree + bavail) * bsize, freeBytes: bavail * bsize };
}

function logCollection(
  log: Log,
  { deleted, remove, reclaimedBytes, wantedBytes, usedPercent }: Collection,
): void {
  if (wantedBytes === 0) return;
  const level = reclaimedBytes < wantedBytes ? 'warn' : 'info';
  const message =
    level === 'warn'
      ? 'The disk is too full, but not enough unused images can be removed.'
      : 'Removed unused images because the disk was too full.';
  log(level, message, {
    images: remove.length,
    removed: deleted.filter((id) => remove.includes(id)).join(' '),
    reclaimedBytes,
    wantedBytes,
    usedPercent: Math.round(usedPercent),
  });
}

export type Collector = ReturnType<typeof startCollector>;

/** Checks every five minutes whether images fill the node's disk. */
export function startCollector(options: CollectorOptions) {
  const { images, folder, policy, clock, log } = options;
  const collect = async (): Promise<Collection> => {
    const collection = await images.collect(await diskSpaceOf(folder), policy, options.inUse());
    logCollection(log, collection);
    return collection;
  };
  const check = async (): Promise<void> => {
    try {
      await collect();
      await images.cleanDownloads();
    } catch (error) {
      log('warn', 'Cannot remove unused images.', { error: describeError(error) });
    }
  };
  return { collect, close: runPeriodically(clock, COLLECTION_INTERVAL_MS, check) };
}
