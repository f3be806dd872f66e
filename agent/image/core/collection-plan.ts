export interface CollectionCandidate {
  readonly id: string;
  readonly lastUsedAtMs: number;
  readonly layers: readonly { readonly digest: string; readonly sizeBytes: number }[];
  /** True while a task, a container, a build or a transfer uses it. */
  readonly isUsed: boolean;
  /** True when it may be the only copy: it has a name that no registry gave, or a build needs it. */
  readonly isKept: boolean;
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
  /** Bytes that `remove` frees; less than wanted when too few images may be removed. */
  readonly freedBytes: number;
  readonly remove: readonly string[];
}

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

/** Returns the size of the layers that no other image has. */
function removeFromCounts(counts: LayerCounts, image: CollectionCandidate): number {
  let freedBytes = 0;
  for (const layer of countsOf(counts, image)) {
    layer.count--;
    if (layer.count === 0) freedBytes += layer.sizeBytes;
  }
  return freedBytes;
}

/** Selects images for removal, the longest unused first. Skips those whose layers are all shared with others. */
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
    .filter(({ isUsed, isKept }) => !isUsed && !isKept)
    .filter(({ lastUsedAtMs }) => lastUsedAtMs <= nowMs - policy.minAgeMs)
    .sort((a, b) => a.lastUsedAtMs - b.lastUsedAtMs || (a.id < b.id ? -1 : 1));
  const chosen: CollectionCandidate[] = [];
  let freedBytes = 0;
  for (const image of candidates) {
    if (freedBytes >= wantedBytes) break;
    freedBytes += removeFromCounts(counts, image);
    chosen.push(image);
  }
  // From the newest on, keep images that free nothing because others share all of their layers.
  const remove: string[] = [];
  for (const image of chosen.reverse()) {
    const layers = [...countsOf(counts, image)];
    if (layers.some(({ count }) => count === 0)) remove.unshift(image.id);
    else for (const layer of layers) layer.count++;
  }
  return { usedPercent, wantedBytes, freedBytes, remove };
}
