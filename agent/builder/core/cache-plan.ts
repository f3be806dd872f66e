import { parseRecord } from '../../../lib/text/json-fields.ts';

export interface CacheRecord {
  /** Digest of everything that the step depends on. */
  readonly key: string;
  /** The layer of the step; null = no changes. */
  readonly diffId: string | null;
  /** The image in the store with all layers so far; empty without layers. */
  readonly imageId: string;
  readonly createdAtMs: number;
  readonly lastUsedAtMs: number;
  readonly sizeBytes: number;
}

export interface CacheLimits {
  /** The limit for the layers of all builds together. */
  readonly maxBytes: number;
  readonly maxAgeMs: number;
  readonly maxRecords: number;
}

export const CACHE_LIMITS: CacheLimits = {
  maxBytes: 10 * 2 ** 30,
  maxAgeMs: 14 * 24 * 3_600_000,
  maxRecords: 20_000,
};

/** Returns the records to remove: all expired records, then the least recently used until the limits are met. */
export function recordsToDrop(
  records: readonly CacheRecord[],
  limits: CacheLimits,
  nowMs: number,
): readonly CacheRecord[] {
  const newestFirst = [...records].sort(
    (left, right) => right.lastUsedAtMs - left.lastUsedAtMs || (left.key < right.key ? -1 : 1),
  );
  let bytes = 0;
  let isFull = false;
  return newestFirst.filter((record, index) => {
    bytes += record.sizeBytes;
    isFull ||= bytes > limits.maxBytes || index >= limits.maxRecords;
    return isFull || nowMs - record.lastUsedAtMs > limits.maxAgeMs;
  });
}

function isCount(value: unknown): value is number {
  return typeof value === 'number' && Number.isFinite(value) && value >= 0;
}

export function parseCacheRecord(text: string): CacheRecord | null {
  const record = parseRecord(text);
  if (record === null) return null;
  const { key, diffId, imageId, createdAtMs, lastUsedAtMs, sizeBytes } = record;
  if (typeof key !== 'string' || !/^sha256:[0-9a-f]{64}$/.test(key)) return null;
  if (diffId !== null && typeof diffId !== 'string') return null;
  if (typeof imageId !== 'string') return null;
  if (!isCount(createdAtMs) || !isCount(lastUsedAtMs) || !isCount(sizeBytes)) return null;
  return { key, diffId, imageId, createdAtMs, lastUsedAtMs, sizeBytes };
}
