import { constants } from 'node:fs';
import { type FileHandle, open, readdir, stat } from 'node:fs/promises';
import { basename, dirname } from 'node:path';
import { parseRecord } from '../../../lib/text/json-fields.ts';
import { nullIfMissing } from '../../../platform/files.ts';

/** One file of a log. Rotation renames it, so it is identified by `key`. */
export interface LogFile {
  readonly handle: FileHandle;
  /** Device, inode and creation time. */
  readonly key: string;
}

/** The number of attempts to open the files during a rotation. A rotation takes only microseconds. */
const MAX_ATTEMPTS = 20;

interface FileIdentity {
  readonly dev: bigint;
  readonly ino: bigint;
  readonly birthtimeNs: bigint;
}

/** File systems reuse inodes immediately. The creation time tells such files apart where it is recorded. */
function keyOf({ dev, ino, birthtimeNs }: FileIdentity): string {
  return `${dev}:${ino}:${birthtimeNs}`;
}

/** Returns the existing files of a log, newest first. */
export async function pathsOf(path: string): Promise<readonly string[]> {
  const names = (await nullIfMissing(readdir(dirname(path)))) ?? [];
  const logName = basename(path);
  const numbers = names
    .filter((name) => name.startsWith(`${logName}.`) && /^[1-9]\d{0,3}$/.test(name.slice(logName.length + 1)))
    .map((name) => Number(name.slice(logName.length + 1)))
    .sort((left, right) => left - right);
  return [...(names.includes(logName) ? [path] : []), ...numbers.map((number) => `${path}.${number}`)];
}

/** Returns the identity of the newest file; null when it does not exist at the moment. */
export async function newestKey(path: string): Promise<string | null> {
  const status = await nullIfMissing(stat(path, { bigint: true }));
  return status === null ? null : keyOf(status);
}

export async function closeFiles(files: readonly LogFile[]): Promise<void> {
  await Promise.all(files.map(({ handle }) => handle.close()));
}

/** Opens the paths and appends them to `files`. Returns false if one was renamed in the meantime. */
async function openAll(paths: readonly string[], files: LogFile[]): Promise<boolean> {
  for (const path of paths) {
    const handle = await nullIfMissing(open(path, constants.O_RDONLY | constants.O_NOFOLLOW));
    if (handle === null) return false;
    try {
      files.push({ handle, key: keyOf(await handle.stat({ bigint: true })) });
    } catch (thrown) {
      await handle.close();
      throw thrown;
    }
  }
  return true;
}

/** Reports whether the paths still lead to these files. The files are open, so no new file can have the same inode. */
async function areUnchanged(
  path: string,
  paths: readonly string[],
  files: readonly LogFile[],
): Promise<boolean> {
  const current = await pathsOf(path);
  if (current.length !== paths.length || current.some((name, index) => name !== paths[index])) return false;
  const keys = await Promise.all(current.map(newestKey));
  return keys.every((key, index) => key === files[index]?.key);
}

/** Returns the files oldest first, as a consistent set even during rotation. */
export async function openLogFiles(path: string): Promise<readonly LogFile[]> {
  for (let attempt = 1; ; attempt++) {
    const files: LogFile[] = [];
    try {
      const paths = await pathsOf(path);
      const isComplete = (await openAll(paths, files)) && (await areUnchanged(path, paths, files));
      if (isComplete || attempt >= MAX_ATTEMPTS) return files.reverse();
    } catch (thrown) {
      await closeFiles(files);
      throw thrown;
    }
    await closeFiles(files);
  }
}

export interface LogRecord {
  readonly stream: 'stdout' | 'stderr';
  readonly timestampMs: number;
  /** The RFC 3339 time in the file, in nanoseconds. */
  readonly time: string;
  /** Includes the line feed, unless the line was split or is unfinished. */
  readonly text: string;
}

/** Parses a line of the file; null when it is invalid, as after a crash. */
export function parseLogRecord(line: string): LogRecord | null {
  const record = parseRecord(line);
  if (record === null) return null;
  const { log, stream, time } = record;
  if (typeof log !== 'string' || typeof time !== 'string') return null;
  const timestampMs = Date.parse(time);
  if (Number.isNaN(timestampMs)) return null;
  return { stream: stream === 'stderr' ? 'stderr' : 'stdout', timestampMs, time, text: log };
}

/** Parses whole lines with their line feeds. Invalid ones are skipped. */
export function parseLines(lines: Uint8Array): readonly LogRecord[] {
  const text = new TextDecoder().decode(lines);
  return text.split('\n').flatMap((line) => {
    const record = line === '' ? null : parseLogRecord(line);
    return record === null ? [] : [record];
  });
}
