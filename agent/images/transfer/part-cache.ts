import type { Clock } from '../../../lib/seams.ts';
import { createSlots } from '../../../platform/slots.ts';
import type { ImageExchange, LayerPart, LayerParts, PartLocation } from '../store/image-exchange.ts';

/** The disk space for cached parts. Nodes that fetch an image usually need the same parts at about the same time. */
export const MAX_CACHE_BYTES = 256 * 1024 * 1024;
/** At this size, later parts of a layer go to a new cache file, so that the old file can be removed. */
export const MAX_CACHE_FILE_BYTES = 64 * 1024 * 1024;
/** The limit for cache files that are not in use, because each keeps a skep-unpack process running. */
const MAX_IDLE = 8;
export const CACHE_TTL_MS = 10_000;
const READS_AT_ONCE = 2;

/** A cached part. It stays readable until it is released, which must happen exactly once. */
export interface CachedPart {
  readonly byteLength: number;
  /** Fills the buffer from an offset of the part. */
  read(into: Uint8Array, offset: number): Promise<void>;
  release(): void;
}

export interface PartCache {
  /** Concurrent requests for a part read it once. */
  get(diffId: string, part: LayerPart): Promise<CachedPart>;
  /** Refuses new requests. Parts that are being sent stay readable until they are released. */
  close(): Promise<void>;
}

/** Cached parts of one layer in one file. */
interface CacheFile {
  readonly layer: string;
  readonly opened: Promise<LayerParts>;
  readonly locations: Map<string, Promise<PartLocation>>;
  byteLength: number;
  /** The number of parts that are being created or sent. */
  users: number;
  usedAtMs: number;
  /** True when the file was evicted, so that new requests do not use it. */
  isDropped: boolean;
}

/** Caches parts for a short time in unnamed files of the store. */
export function createPartCache(options: {
  readonly open: ImageExchange['openParts'];
  readonly clock: Clock;
}): PartCache {
  const { open, clock } = options;
  const stop = new AbortController();
  const slots = createSlots(READS_AT_ONCE);
  const closings = new Set<Promise<void>>();
  // The least recently used comes first.
  let cacheFiles: readonly CacheFile[] = [];
  let cancelSweep: (() => void) | undefined;

  function closeUnused(cacheFile: CacheFile): void {
    if (!cacheFile.isDropped || cacheFile.users > 0) return;
    // Ignore errors: if the file failed to open, the callers that waited for a part have already been told.
    const closing = cacheFile.opened
      .then((parts) => parts.close())
      .catch(() => undefined)
      .finally(() => closings.delete(closing));
    closings.add(closing);
  }
  function drop(cacheFile: CacheFile): void {
    if (cacheFile.isDropped) return;
    cacheFile.isDropped = true;
    cacheFiles = cacheFiles.filter((other) => other !== cacheFile);
    closeUnused(cacheFile);
  }
  function sweep(): void {
    cancelSweep?.();
    const nowMs = clock.nowMs();
    let cachedBytes = cacheFiles.reduce((sum, { byteLength }) => sum + byteLength, 0);
    const idle = cacheFiles.filter(({ users }) => users === 0);
    let idleCount = idle.length;
    for (const cacheFile of idle) {
      const isRecent = nowMs - cacheFile.usedAtMs < CACHE_TTL_MS;
      if (isRecent && cachedBytes <= MAX_CACHE_BYTES && idleCount <= MAX_IDLE) continue;
      cachedBytes -= cacheFile.byteLength;
      idleCount--;
      drop(cacheFile);
    }
    cancelSweep = cacheFiles.length > 0 ? clock.schedule(CACHE_TTL_MS, sweep) : undefined;
  }
  function use(cacheFile: CacheFile): void {
    cacheFile.users++;
    cacheFile.usedAtMs = clock.nowMs();
    cacheFiles = [...cacheFiles.filter((other) => other !== cacheFile), cacheFile];
  }
  function release(cacheFile: CacheFile): void {
    cacheFile.users--;
    closeUnused(cacheFile);
  }
  function cacheFileFor(diffId: string, { compression }: LayerPart, range: string): CacheFile {
    const layer = `${diffId} ${compression}`;
    const sameLayer = cacheFiles.filter((cacheFile) => cacheFile.layer === layer);
    const found =
      sameLayer.find(({ locations }) => locations.has(range)) ??
      sameLayer.find(({ byteLength }) => byteLength < MAX_CACHE_FILE_BYTES);
    if (found !== undefined) return found;
    const opened = open(diffId, compression, stop.signal);
    // Callers that wait for a part receive the error.
    opened.catch(() => undefined);
    return { layer, opened, locations: new Map(), byteLength: 0, users: 0, usedAtMs: 0, isDropped: false };
  }
  async function make(cacheFile: CacheFile, { fromByte, toByte }: LayerPart): Promise<PartLocation> {
    try {
      const location = await slots.run(
        async () => (await cacheFile.opened).make(fromByte, toByte),
        stop.signal,
      );
      cacheFile.byteLength += location.byteLength;
      return location;
    } catch (error) {
      drop(cacheFile);
      throw error;
    }
  }

  return {
    async get(diffId, part) {
      stop.signal.throwIfAborted();
      const range = `${part.fromByte} ${part.toByte}`;
      const cacheFile = cacheFileFor(diffId, part, range);
      use(cacheFile);
      try {
        const making = cacheFile.locations.get(range) ?? make(cacheFile, part);
        cacheFile.locations.set(range, making);
        const { position, byteLength } = await making;
        const parts = await cacheFile.opened;
        sweep();
        return {
          byteLength,
          read: (into, offset) => parts.read(into, position + offset),
          release: () => release(cacheFile),
        };
      } catch (error) {
        release(cacheFile);
        throw error;
      }
    },
    async close() {
      stop.abort();
      for (const cacheFile of cacheFiles) drop(cacheFile);
      cancelSweep?.();
      await Promise.all(closings);
    },
  };
}

/** Buffer sizes are rounded up to a multiple of this, so that a buffer fits other parts too. */
const STEP_BYTES = 1024 * 1024;
/** The number of unused buffers that are kept. */
const MAX_FREE = 12;

/**
 * Reuses buffers for parts, because V8 runs a full garbage collection after every few new buffers. Shared memory would
 * avoid this, but V8 copies into it much more slowly.
 */
export interface PartBuffers {
  /** Returns a buffer of exactly this length with undefined content. */
  take(byteLength: number): Buffer;
  /** Takes back a buffer that nobody reads any more. */
  giveBack(bytes: Uint8Array): void;
  forget(): void;
}

export function createPartBuffers(): PartBuffers {
  const free: Buffer[] = [];
  const buffers = new WeakMap<Uint8Array, Buffer>();
  return {
    take: (byteLength) => {
      const index = free.findIndex((buffer) => buffer.length >= byteLength);
      const [found] = index < 0 ? [] : free.splice(index, 1);
      const buffer = found ?? Buffer.allocUnsafeSlow(Math.ceil(byteLength / STEP_BYTES) * STEP_BYTES);
      const bytes = buffer.subarray(0, byteLength);
      buffers.set(bytes, buffer);
      return bytes;
    },
    giveBack: (bytes) => {
      const buffer = buffers.get(bytes);
      buffers.delete(bytes);
      if (buffer !== undefined && buffer.length > 0 && free.length < MAX_FREE) free.push(buffer);
    },
    forget: () => {
      free.length = 0;
      // Without --expose-gc the buffers are freed later.
      globalThis.gc?.();
    },
  };
}
