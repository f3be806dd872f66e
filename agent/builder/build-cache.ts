import { createHash, randomBytes } from 'node:crypto';
import { mkdir, readdir, readFile, rm, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { ensureError, hasCode, tryOr } from '../../lib/errors.ts';
import type { Log } from '../../lib/seams.ts';
import { ifWritable, replaceFile } from '../../platform/files.ts';
import type { ImageStore } from '../images/store/image-store.ts';
import {
  CACHE_LIMITS,
  type CacheLimits,
  type CacheRecord,
  parseCacheRecord,
  recordsToDrop,
} from './core/cache-plan.ts';

/** Maximum number of notes: small files with cached facts about a build context or another source of files. */
const MAX_NOTES = 500;
const MAX_NOTE_BYTES = 64 * 2 ** 20;

export interface PrunedCache {
  readonly records: number;
  readonly reclaimedBytes: number;
}

/** Caches the results of build steps. Anything in it may be lost; then the step runs again. */
export interface BuildCache {
  /** Returns the record of a step that builds on `layers`; null if there is none, or its image is no longer stored. */
  find(key: string, layers: readonly string[]): CacheRecord | null;
  add(record: CacheRecord): Promise<void>;
  /** Updates the last-used time of a record, in memory only. */
  use(key: string): void;
  /** Writes the last-used times of the records to disk. */
  flush(): Promise<void>;
  /** Returns the facts that `addNote` stored about a context or a source; null when there are none. */
  note(subject: string): Promise<unknown>;
  addNote(subject: string, value: unknown): Promise<void>;
  records(): readonly CacheRecord[];
  /** Removes step images that have no record, but only while `isIdle`: a running build may yet write the record. */
  sweep(isIdle: () => boolean): Promise<void>;
  /** Removes records over the limits or last used before `untilMs`; every record if `all` and `untilMs` is 0. */
  prune(all: boolean, untilMs: number): Promise<PrunedCache>;
}

export interface BuildCacheOptions {
  readonly folder: string;
  readonly images: Pick<ImageStore, 'inspect' | 'remove' | 'intermediates'>;
  readonly limits?: CacheLimits;
  readonly nowMs: () => number;
  readonly log: Log;
}

function hexOf(key: string): string {
  return key.slice('sha256:'.length);
}

async function readRecords(folder: string): Promise<Map<string, CacheRecord>> {
  const records = new Map<string, CacheRecord>();
  for (const name of await readdir(folder)) {
    const path = join(folder, name);
    const record = parseCacheRecord(await readFile(path, 'utf8'));
    if (record === null || `${hexOf(record.key)}.json` !== name) await ifWritable(rm(path, { force: true }));
    else records.set(record.key, record);
  }
  return records;
}

/** Writes without fsync: a lost or torn file only repeats work. Several builds may write one file at once. */
async function writeText(path: string, text: string): Promise<void> {
  const temporary = `${path}.${randomBytes(4).toString('hex')}.new`;
  await replaceFile(path, text, { temporary, durably: false });
}

async function removeOldNotes(folder: string): Promise<void> {
  const names = await readdir(folder);
  if (names.length <= MAX_NOTES) return;
  const dated = await Promise.all(
    names.map(async (name) => {
      const path = join(folder, name);
      return { path, timeMs: (await stat(path).catch(() => null))?.mtimeMs ?? 0 };
    }),
  );
  dated.sort((left, right) => left.timeMs - right.timeMs);
  for (const { path } of dated.slice(0, names.length - MAX_NOTES)) await rm(path, { force: true });
}

/** Opens the build cache in `folder`, which is created when missing. */
export async function openBuildCache(options: BuildCacheOptions): Promise<BuildCache> {
  const { images, nowMs, log, limits = CACHE_LIMITS } = options;
  const recordFolder = join(options.folder, 'records');
  const noteFolder = join(options.folder, 'notes');
  for (const path of [recordFolder, noteFolder]) await mkdir(path, { recursive: true, mode: 0o700 });
  const records = await readRecords(recordFolder);
  const recentlyUsedKeys = new Set<string>();
  const pathOf = (key: string): string => join(recordFolder, `${hexOf(key)}.json`);
  const notePath = (subject: string): string =>
    join(noteFolder, `${createHash('sha256').update(subject).digest('hex')}.json`);
  const layersOf = (imageId: string): readonly string[] | null =>
    tryOr(() => (imageId === '' ? [] : images.inspect(imageId).layers), null);
  const removeImage = async (imageId: string): Promise<boolean> => {
    try {
      await images.remove(imageId, { force: true, inUse: () => false });
    } catch (thrown) {
      if (hasCode(thrown, 'NOT_FOUND')) return true;
      // A running build uses the image.
      log('info', 'A cached build step is still in use.', {
        imageId,
        error: ensureError(thrown).message,
      });
      return false;
    }
    return true;
  };
  /** Removes records, except those whose image is in use. Several steps can share an image. */
  const dropRecords = async (dropped: readonly CacheRecord[]): Promise<PrunedCache> => {
    const stepImages = new Set(images.intermediates());
    const users = new Map<string, number>();
    for (const { imageId } of records.values()) users.set(imageId, (users.get(imageId) ?? 0) + 1);
    let count = 0;
    let reclaimedBytes = 0;
    for (const { key, imageId, sizeBytes } of dropped) {
      const otherUsers = (users.get(imageId) ?? 1) - 1;
      if (otherUsers === 0 && stepImages.has(imageId) && !(await removeImage(imageId))) continue;
      users.set(imageId, otherUsers);
      records.delete(key);
      await rm(pathOf(key), { force: true });
      count++;
      reclaimedBytes += sizeBytes;
    }
    return { records: count, reclaimedBytes };
  };
  const sweep = async (isIdle: () => boolean): Promise<void> => {
    const referenced = new Set([...records.values()].map(({ imageId }) => imageId));
    for (const imageId of images.intermediates())
      if (!referenced.has(imageId) && isIdle()) await removeImage(imageId);
  };
  await sweep(() => true);
  return {
    find(key, layers) {
      const record = records.get(key);
      if (record === undefined) return null;
      const expected = record.diffId === null ? layers : [...layers, record.diffId];
      const stored = layersOf(record.imageId);
      return stored !== null && stored.join() === expected.join() ? record : null;
    },
    async add(record) {
      records.set(record.key, record);
      await writeText(pathOf(record.key), JSON.stringify(record));
    },
    use(key) {
      const record = records.get(key);
      if (record === undefined) return;
      records.set(key, { ...record, lastUsedAtMs: nowMs() });
      recentlyUsedKeys.add(key);
    },
    async flush() {
      for (const key of [...recentlyUsedKeys]) {
        recentlyUsedKeys.delete(key);
        const record = records.get(key);
        if (record !== undefined) await writeText(pathOf(key), JSON.stringify(record));
      }
    },
    async note(subject) {
      try {
        return JSON.parse(await readFile(notePath(subject), 'utf8'));
      } catch {
        return null;
      }
    },
    async addNote(subject, value) {
      const text = JSON.stringify(value);
      if (text.length > MAX_NOTE_BYTES) return;
      await writeText(notePath(subject), text);
      await removeOldNotes(noteFolder);
    },
    sweep,
    records: () => [...records.values()],
    async prune(all, untilMs) {
      const existing = [...records.values()];
      if (all && untilMs === 0) return dropRecords(existing);
      const overLimit = new Set(recordsToDrop(existing, limits, nowMs()));
      const dropped = existing.filter((record) => overLimit.has(record) || record.lastUsedAtMs < untilMs);
      return dropRecords(dropped);
    },
  };
}
