import { access, type FileHandle, mkdir, open, readdir, readFile, rename, rm } from 'node:fs/promises';
import path, { join } from 'node:path';
import { systemCodeOf } from '../lib/errors.ts';

/** New files are private by default, because most contain secrets or user data. */
const FILE_MODE = 0o600;

/** Text is written as UTF-8, lists as concatenated parts. */
export type FileContent = string | Uint8Array | readonly Uint8Array[];

export interface NewFileOptions {
  /** Set to false to skip the sync; a power failure may then lose the file. */
  readonly durably?: boolean;
  readonly mode?: number;
}

export interface ReplaceOptions extends NewFileOptions {
  /** The temporary file, on the same file system; default `FILE.new`. Two writers must not use it at once. */
  readonly temporary?: string;
}

/** Syncs a folder, so that new, renamed and removed files in it survive a power failure. */
export async function syncFolder(folder: string): Promise<void> {
  const handle = await open(folder, 'r');
  try {
    await handle.sync();
  } finally {
    await handle.close();
  }
}

export async function writeFully(handle: FileHandle, bytes: Uint8Array, position: number): Promise<void> {
  let written = 0;
  while (written < bytes.byteLength) {
    const left = bytes.byteLength - written;
    written += (await handle.write(bytes, written, left, position + written)).bytesWritten;
  }
}

function partsOf(content: FileContent): readonly Uint8Array[] {
  if (typeof content === 'string') return [Buffer.from(content)];
  return content instanceof Uint8Array ? [content] : content;
}

/** Creates a file and syncs its content. The directory entry is only durable after `syncFolder`. */
export async function writeNewFile(
  file: string,
  content: FileContent,
  { durably = true, mode = FILE_MODE }: NewFileOptions = {},
): Promise<void> {
  const handle = await open(file, 'wx', mode);
  try {
    let position = 0;
    for (const part of partsOf(content)) {
      await writeFully(handle, part, position);
      position += part.byteLength;
    }
    if (durably) await handle.sync();
  } finally {
    await handle.close();
  }
}

/**
 * Replaces a file atomically. A crash leaves the new file or the old one, but never a part. When this resolves, the new
 * file is on the disk. After an error, the old one stays.
 */
export async function replaceFile(
  file: string,
  content: FileContent,
  { temporary = `${file}.new`, ...options }: ReplaceOptions = {},
): Promise<void> {
  try {
    await writeNewFile(temporary, content, options).catch(async (error: NodeJS.ErrnoException) => {
      if (error.code !== 'EEXIST') throw error;
      // A crash left the temporary file behind. Recreate it, because it may have other permissions.
      await rm(temporary);
      await writeNewFile(temporary, content, options);
    });
    await rename(temporary, file);
  } catch (thrown) {
    await rm(temporary, { force: true }).catch(() => undefined);
    throw thrown;
  }
  if (options.durably !== false) await syncFolder(path.dirname(file));
}

/** Creates a file that other users cannot read until it has its owner and mode. The file must not exist. */
export async function writePrivate(
  path: string,
  content: string | Uint8Array,
  { mode, uid, gid }: { readonly mode: number; readonly uid: number; readonly gid: number },
): Promise<void> {
  const file = await open(path, 'wx', 0o600);
  try {
    await file.writeFile(content);
    await file.chown(uid, gid);
    await file.chmod(mode);
  } finally {
    await file.close();
  }
}

export function pathExists(path: string): Promise<boolean> {
  return access(path).then(
    () => true,
    () => false,
  );
}

/** Returns the result of a call on a file or folder; null when that does not exist. */
export async function nullIfMissing<Result>(call: Promise<Result>): Promise<Result | null> {
  try {
    return await call;
  } catch (thrown) {
    if (systemCodeOf(thrown) === 'ENOENT') return null;
    throw thrown;
  }
}

/** For work that can wait for a later start: a full or read-only disk must not keep the daemon from starting. */
export async function ifWritable(work: Promise<unknown>): Promise<void> {
  try {
    await work;
  } catch (thrown) {
    if (!['ENOSPC', 'EDQUOT', 'EROFS'].includes(systemCodeOf(thrown))) throw thrown;
  }
}

/** Creates a private folder, or removes its content. The folder stays, because a full disk has no room for a new one. */
export async function clearWorkFolder(folder: string): Promise<void> {
  await mkdir(folder, { recursive: true, mode: 0o700 });
  // A process of a killed daemon may still write there for a moment.
  const options = { recursive: true, force: true, maxRetries: 10, retryDelay: 50 };
  for (const name of await readdir(folder)) await ifWritable(rm(join(folder, name), options));
}

const READ_AT_ONCE = 64;

export function recordPath(folder: string, id: string): string {
  return join(folder, `${id}.json`);
}

/** Reads a record; calls `onUnreadable` and returns null when that fails. */
export async function readRecord<Stored>(
  path: string,
  onUnreadable: (path: string, thrown: unknown) => unknown,
): Promise<Stored | null> {
  try {
    return JSON.parse(await readFile(path, 'utf8')) as Stored;
  } catch (thrown) {
    await onUnreadable(path, thrown);
    return null;
  }
}

/** Reads records, several at a time; omits those for which `readOne` returns nothing. */
export async function readRecords<Stored>(
  names: readonly string[],
  readOne: (name: string) => Promise<Stored | null>,
): Promise<readonly Stored[]> {
  const found: Stored[] = [];
  for (let start = 0; start < names.length; start += READ_AT_ONCE) {
    const batch = await Promise.all(names.slice(start, start + READ_AT_ONCE).map(readOne));
    for (const stored of batch) if (stored !== null) found.push(stored);
  }
  return found;
}

/** Reads the JSON records in a folder, which is created if necessary. Removes temporary files left by a crash. */
export async function readRecordFolder<Stored>(
  folder: string,
  onUnreadable: (path: string, thrown: unknown) => unknown,
): Promise<readonly Stored[]> {
  await mkdir(folder, { recursive: true, mode: 0o700 });
  const names = await readdir(folder);
  for (const name of names) if (name.endsWith('.new')) await ifWritable(rm(join(folder, name)));
  const records = names.filter((name) => name.endsWith('.json'));
  return readRecords(records, (name) => readRecord<Stored>(join(folder, name), onUnreadable));
}
