import { readdir, readFile, writeFile } from 'node:fs/promises';
import path from 'node:path';
import type { LogFields } from '../../../lib/seams.ts';
import { type DiskLog, type LogEntry, openDiskLog } from '../../../manager/raft/disk-log.ts';

export const KEY = new Uint8Array(32).fill(7);

export interface OpenedLog {
  readonly diskLog: DiskLog;
  readonly replayed: LogEntry[];
  readonly lines: { readonly message: string; readonly fields: LogFields | undefined }[];
}

/** Opens the log of a folder, and records its replayed entries and messages. */
export async function openLog(
  folder: string,
  options: { readonly afterIndex?: number; readonly segmentBytes?: number; readonly key?: Uint8Array } = {},
): Promise<OpenedLog> {
  const replayed: LogEntry[] = [];
  const lines: OpenedLog['lines'] = [];
  const diskLog = await openDiskLog({
    folder,
    key: options.key ?? KEY,
    log: (_level, message, fields) => lines.push({ message, fields }),
    afterIndex: options.afterIndex ?? 0,
    replay: (entry) => replayed.push(entry),
    ...(options.segmentBytes === undefined ? {} : { segmentBytes: options.segmentBytes }),
  });
  return { diskLog, replayed, lines };
}

/** Returns entries of term 1 with these texts, starting at index `first`. */
export function entriesOf(first: number, texts: readonly string[]): LogEntry[] {
  return texts.map((text, place) => ({ index: first + place, term: 1, payload: Buffer.from(text) }));
}

/** Returns the payloads as text. */
export function textsOf(entries: readonly { readonly payload: Uint8Array }[]): string[] {
  return entries.map(({ payload }) => Buffer.from(payload).toString());
}

/** Returns the sorted paths of files whose names start with the prefix. */
export async function filesOf(folder: string, prefix: string): Promise<string[]> {
  const names = await readdir(folder);
  return names
    .filter((name) => name.startsWith(prefix))
    .sort()
    .map((name) => path.join(folder, name));
}

/** Changes one bit of each byte of a file in turn, and calls `check` with its offset. */
export async function flipEachByte(file: string, check: (offset: number) => Promise<void>): Promise<void> {
  const whole = await readFile(file);
  for (let offset = 0; offset < whole.byteLength; offset++) {
    const flipped = Buffer.from(whole);
    flipped[offset] = (flipped[offset] ?? 0) ^ (1 << (offset % 8));
    await writeFile(file, flipped);
    await check(offset);
  }
}
