import { createHash } from 'node:crypto';
import { createReadStream } from 'node:fs';
import { mkdir, open, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { SkepError } from '../../lib/errors.ts';
import { MAX_CONTEXT_ENTRIES } from '../../lib/images/build-limits.ts';
import { formatMemory } from '../../lib/text/units.ts';
import { decompressed } from '../images/store/decompressed.ts';
import type { FileHelper } from '../standalone/unpack-process.ts';
import type { BuildCache } from './build-cache.ts';
import { encodeNames } from './core/file-name.ts';
import { parseListing, type SourceEntry } from './core/source-tree.ts';

export const MAX_CONTEXT_BYTES = 64 * 2 ** 30;
const HASHES_AT_ONCE = 8;
const READ_BYTES = 1 << 20;
export const EMPTY_TAR = new Uint8Array(1_024);

/** The build context. Its archive is requested from the client and unpacked only when a step needs the files. */
export interface BuildContext {
  entries(): Promise<readonly SourceEntry[]>;
  folder(): Promise<string>;
  /** Returns the SHA-256 of each file's content in hexadecimal, in the order of `files`. */
  digests(files: readonly SourceEntry[]): Promise<readonly string[]>;
  /** Caches the file list and the digests for the next build. */
  remember(): Promise<void>;
}

interface ContextNote {
  readonly entries: readonly SourceEntry[];
  readonly digests: Readonly<Record<string, string>>;
}

export interface ContextTools {
  readonly fileHelper: FileHelper;
  readonly cache: Pick<BuildCache, 'note' | 'addNote'>;
  readonly signal: AbortSignal;
  readonly helperPath: string;
}

/** Decompresses the archive into the file `path` and returns its SHA-256. */
async function spool(source: AsyncIterable<Uint8Array>, path: string, helperPath: string): Promise<string> {
  const file = await open(path, 'wx', 0o600);
  const hash = createHash('sha256');
  let bytes = 0;
  try {
    for await (const piece of decompressed(source, helperPath)) {
      bytes += piece.length;
      if (bytes > MAX_CONTEXT_BYTES) {
        const limit = formatMemory(MAX_CONTEXT_BYTES);
        throw new SkepError('RESOURCE_EXHAUSTED', `the build context is larger than ${limit}`, {
          help: 'exclude files that the build does not need in .dockerignore',
        });
      }
      hash.update(piece);
      await file.writeFile(piece);
    }
    if (bytes === 0) await file.writeFile(EMPTY_TAR);
  } finally {
    await file.close();
  }
  return hash.digest('hex');
}

export async function readAll(pieces: AsyncIterable<Buffer>): Promise<Buffer> {
  const parts: Buffer[] = [];
  for await (const piece of pieces) parts.push(piece);
  return Buffer.concat(parts);
}

async function hashFile(path: Buffer): Promise<string> {
  const hash = createHash('sha256');
  for await (const piece of createReadStream(path, { highWaterMark: READ_BYTES })) hash.update(piece);
  return hash.digest('hex');
}

async function hashAll(folder: string, paths: readonly string[], into: Map<string, string>): Promise<void> {
  let next = 0;
  const work = async (): Promise<void> => {
    for (let path = paths[next++]; path !== undefined; path = paths[next++]) {
      into.set(path, await hashFile(encodeNames(join(folder, path))));
    }
  };
  await Promise.all(Array.from({ length: HASHES_AT_ONCE }, work));
}

function isNote(value: unknown): value is ContextNote {
  return typeof value === 'object' && value !== null && 'entries' in value && 'digests' in value;
}

interface KnownContext {
  readonly hash: string;
  readonly note: ContextNote;
  readonly isSpooled: boolean;
}

const archiveSubject = (hash: string): string => `context ${hash}`;
const keySubject = (key: string): string => `archive of ${key}`;

/** Returns the archive's hash and cached note. Reads the archive only if the cache does not know its `key`. */
async function identify(
  key: string,
  read: () => Promise<string>,
  cache: ContextTools['cache'],
): Promise<KnownContext> {
  const knownHash = key === '' ? null : await cache.note(keySubject(key));
  const cachedNote = typeof knownHash === 'string' ? await cache.note(archiveSubject(knownHash)) : null;
  if (typeof knownHash === 'string' && isNote(cachedNote))
    return { hash: knownHash, note: cachedNote, isSpooled: false };
  const hash = await read();
  if (key !== '') await cache.addNote(keySubject(key), hash);
  const found = await cache.note(archiveSubject(hash));
  return { hash, note: isNote(found) ? found : { entries: [], digests: {} }, isSpooled: true };
}

/**
 * Receives a context: a tar archive, which may be compressed or empty. `work` is an empty folder. The archive is
 * unpacked only when a step needs its files, or a file list or digest that is not cached. `key` is the client's
 * fingerprint of the context; empty = none. If the cache knows the key, even reading the archive is deferred, and
 * throws CONFLICT if the content differs from what was cached.
 */
export async function receiveContext(
  source: AsyncIterable<Uint8Array>,
  key: string,
  work: string,
  { fileHelper, cache, signal, helperPath }: ContextTools,
): Promise<BuildContext> {
  const archive = join(work, 'context.tar');
  const root = join(work, 'context');
  const { hash, note, isSpooled } = await identify(key, () => spool(source, archive, helperPath), cache);
  const digests = new Map(Object.entries(note.digests));
  let unpacking: Promise<string> | null = null;
  let listing: Promise<readonly SourceEntry[]> | null = null;
  let hasNewFacts = false;
  const unpack = async (): Promise<string> => {
    if (!isSpooled && (await spool(source, archive, helperPath)) !== hash) {
      throw new SkepError('CONFLICT', 'files of the context changed during the build', {
        help: 'build again',
      });
    }
    await mkdir(root, { mode: 0o755 });
    // `open-end` accepts an archive without an end marker, which Docker's client sometimes omits.
    const args = ['--folder', root, 'place', '/', 'keep', 'open-end'];
    await fileHelper.write(args, 'unpack the context', createReadStream(archive), signal);
    await rm(archive);
    return root;
  };
  const folder = (): Promise<string> => {
    unpacking ??= unpack();
    return unpacking;
  };
  const list = async (): Promise<readonly SourceEntry[]> => {
    if (note.entries.length > 0) return note.entries;
    const args = ['--folder', await folder(), 'list', '/', 'keep'];
    const entries = parseListing(await readAll(fileHelper.read(args, 'read the context', signal)));
    if (entries.length > MAX_CONTEXT_ENTRIES) {
      throw new SkepError('RESOURCE_EXHAUSTED', `the context has more than ${MAX_CONTEXT_ENTRIES} files`, {
        help: 'exclude files that the build does not need in .dockerignore',
      });
    }
    hasNewFacts = true;
    return entries;
  };
  const entries = (): Promise<readonly SourceEntry[]> => {
    listing ??= list();
    return listing;
  };
  return {
    entries,
    folder,
    async digests(files) {
      const unknown = files.map(({ realPath }) => realPath).filter((path) => !digests.has(path));
      if (unknown.length > 0) {
        await hashAll(await folder(), unknown, digests);
        hasNewFacts = true;
      }
      return files.map(({ realPath }) => digests.get(realPath) ?? '');
    },
    async remember() {
      if (!hasNewFacts) return;
      hasNewFacts = false;
      await cache.addNote(archiveSubject(hash), {
        entries: await entries(),
        digests: Object.fromEntries(digests),
      });
    },
  };
}
