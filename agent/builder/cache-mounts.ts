import { createHash } from 'node:crypto';
import { mkdir, readdir, rename, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { ifWritable } from '../../platform/files.ts';
import { createHolds, createSerialQueue, createSlots, type Slots } from '../../platform/slots.ts';

type Sharing = 'shared' | 'private' | 'locked';

/** Fills a new cache mount. If the build is killed meanwhile, the partly filled folder is discarded. */
export type FillCache = (folder: string) => Promise<void>;

/** The folders of RUN --mount=type=cache, which are kept between builds. */
export interface CacheMounts {
  /** Runs `work` with a cache. While the cache is in use, `locked` waits, and `private` gets another cache. */
  use<Result>(
    id: string,
    sharing: Sharing,
    options: { readonly fill: FillCache; readonly signal: AbortSignal },
    work: (folder: string) => Promise<Result>,
  ): Promise<Result>;
  /** Removes the caches that are not in use and returns their number. */
  clear(): Promise<number>;
}

const isTemporary = (name: string): boolean => name.endsWith('.new') || name.endsWith('.gone');

/** Opens `folder`, which is created when missing; the names in it are hashes of cache IDs. */
export async function openCacheMounts(folder: string): Promise<CacheMounts> {
  await mkdir(folder, { recursive: true, mode: 0o700 });
  // A killed daemon may have left folders that are partly filled or removed.
  for (const name of await readdir(folder)) {
    if (isTemporary(name)) await ifWritable(rm(join(folder, name), { recursive: true, force: true }));
  }
  const users = createHolds();
  // A build must not find a cache that `clear` is about to rename.
  const runSerially = createSerialQueue();
  const locks = new Map<string, Slots>();
  const creations = new Map<string, Promise<void>>();

  const create = async (name: string, fill: FillCache): Promise<void> => {
    if ((await runSerially(() => readdir(folder))).includes(name)) return;
    const temporary = join(folder, `${name}.new`);
    await rm(temporary, { recursive: true, force: true });
    await mkdir(temporary, { mode: 0o755 });
    await fill(temporary);
    await rename(temporary, join(folder, name));
  };
  const prepare = async (name: string, fill: FillCache): Promise<string> => {
    const creation = creations.get(name) ?? create(name, fill).finally(() => creations.delete(name));
    creations.set(name, creation);
    await creation;
    return join(folder, name);
  };
  const freeName = (base: string): string => {
    for (let number = 0; ; number++) {
      const name = number === 0 ? base : `${base}-${number}`;
      if (!users.has(name)) return name;
    }
  };
  return {
    async use(id, sharing, { fill, signal }, work) {
      const base = createHash('sha256').update(id).digest('hex');
      const name = sharing === 'private' ? freeName(base) : base;
      const start = () => {
        const release = users.take(name);
        return prepare(name, fill).then(work).finally(release);
      };
      if (sharing !== 'locked') return start();
      const lock = locks.get(base) ?? createSlots(1);
      locks.set(base, lock);
      return lock.run(start, signal);
    },
    async clear() {
      const idle = await runSerially(async () => {
        const names = (await readdir(folder)).filter((name) => !isTemporary(name) && !users.has(name));
        for (const name of names) await rename(join(folder, name), join(folder, `${name}.gone`));
        return names;
      });
      for (const name of idle) await rm(join(folder, `${name}.gone`), { recursive: true, force: true });
      return idle.length;
    },
  };
}
