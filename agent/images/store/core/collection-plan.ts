export interface CollectionCandidate {
  readonly id: string;
  readonly lastUsedAtMs: number;
  readonly layers: readonly { readonly digest: string; readonly sizeBytes: number }[];
  /** True while a task, a container, a build or a transfer uses the image. */
  readonly isUsed: boolean;
  /** True when the image may be the only copy: it was named on a node instead of pulled, or a build needs it. */
  readonly isProtected: boolean;
}

export interface DiskSpace {
  readonly totalBytes: number;
  readonly freeBytes: number;
}

export interface CollectionPolicy {
  /** Nothing is removed below this disk usage. */
  readonly highPercent: number;
  /** A collection removes images until the disk usage is at this mark. */
  readonly lowPercent: number;
  /** Images that were used more recently are kept. */
  readonly minAgeMs: number;
}

export interface CollectionPlan {
  readonly usedPercent: number;
  /** Bytes to free; 0 = none. */
  readonly wantedBytes: number;
  /** The bytes that `remove` frees; less than `wantedBytes` when too few images can be removed. */
  readonly freedBytes: number;
  readonly remove: readonly string[];
}

/** For each layer digest, the number of images that contain the layer. */
type LayerCounts = Map<string, { count: number; readonly sizeBytes: number }>;

function countsOf(counts: LayerCounts, { layers }: CollectionCandidate) {
  return new Set(layers.flatMap(({ digest }) => counts.get(digest) ?? []));
}

function countLayers(images: readonly CollectionCandidate[]): LayerCounts {
  const counts: LayerCounts = new Map();
  for (const { digest, sizeBytes } of images.flatMap(({ layers }) => layers))
    counts.set(digest, { count: 0, sizeBytes });
  for (const image of images) for (const layer of countsOf(counts, image)) layer.count++;
  return counts;
}

/** Decrements the counts of the image's layers. Returns the size of the layers whose count reaches zero. */
function removeFromCounts(counts: LayerCounts, image: CollectionCandidate): number {
  let freedBytes = 0;
  for (const layer of countsOf(counts, image)) {
    layer.count--;
    if (layer.count === 0) freedBytes += layer.sizeBytes;
  }
  return freedBytes;
}

/** Selects images for removal, least recently used first. Skips images whose removal would free no layer. */
export function planCollection(
  images: readonly CollectionCandidate[],
  { totalBytes, freeBytes }: DiskSpace,
  policy: CollectionPolicy,
  nowMs: number,
): CollectionPlan {
  const usedBytes = totalBytes - freeBytes;
  const usedPercent = totalBytes <= 0 ? 0 : (usedBytes / totalBytes) * 100;
  if (usedPercent < policy.highPercent) return { usedPercent, wantedBytes: 0, freedBytes: 0, remove: [] };
  const wantedBytes = Math.max(0, Math.ceil(usedBytes - (totalBytes * policy.lowPercent) / 100));
  const counts = countLayers(images);
  const candidates = images
    .filter(({ isUsed, isProtected }) => !isUsed && !isProtected)
    .filter(({ lastUsedAtMs }) => lastUsedAtMs <= nowMs - policy.minAgeMs)
    .sort((a, b) => a.lastUsedAtMs - b.lastUsedAtMs || (a.id < b.id ? -1 : 1));
  const chosen: CollectionCandidate[] = [];
  let freedBytes = 0;
  for (const image of candidates) {
    if (freedBytes >= wantedBytes) break;
    freedBytes += removeFromCounts(counts, image);
    chosen.push(image);
  }
  // Keep a chosen image after all if removing it would free no layer. Check the most recently used first.
  const remove: string[] = [];
  for (const image of chosen.reverse()) {
    const layers = [...countsOf(counts, image)];
    if (layers.some(({ count }) => count === 0)) remove.unshift(image.id);
    else for (const layer of layers) layer.count++;
  }
  return { usedPercent, wantedBytes, freedBytes, remove };
}
