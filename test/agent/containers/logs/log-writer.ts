import { appendFileSync, existsSync, renameSync, statSync, writeFileSync } from 'node:fs';
import type { LogOptions } from '../../../../proto/messages.ts';

export const START_MS = Date.UTC(2026, 0, 1);
/** Options for the whole log. */
export const ALL: LogOptions = { follow: false, tail: -1 };
/** A clock that does not wait. */
export const clock = {
  nowMs: () => START_MS,
  schedule: (_delayMs: number, callback: () => void) => {
    const soon = setImmediate(callback);
    return () => clearImmediate(soon);
  },
};

/** Writes log files like the keeper: complete records, and rotation at the maximum size. */
export interface LogWriter {
  /** Writes the line `text` with a time in milliseconds since the epoch. */
  write(text: string, timestampMs: number, stream?: string): void;
  rotate(): void;
}

/** Returns a record of the log file, with its line feed. */
export function recordLine(text: string, timestampMs: number, stream = 'stdout'): string {
  const time = new Date(timestampMs).toISOString().replace('Z', '000000Z');
  return `${JSON.stringify({ log: text, stream, time })}\n`;
}

/** Returns the parts of a long line as the keeper writes them: up to 16 KiB, without splitting characters. */
export function partsOf(line: string): readonly string[] {
  const pieces: string[] = [];
  let bytes = Buffer.from(line);
  while (bytes.length > 16_384 || (bytes.length === 16_384 && !line.endsWith('\n'))) {
    let end = 16_384;
    while (((bytes[end] ?? 0) & 0xc0) === 0x80) end--;
    pieces.push(bytes.toString('utf8', 0, end));
    bytes = bytes.subarray(end);
  }
  return bytes.length === 0 ? pieces : [...pieces, bytes.toString('utf8')];
}

/** Creates a writer for up to `maxFiles` log files of `maxBytes`. */
export function createLogWriter(path: string, maxBytes: number, maxFiles: number): LogWriter {
  const nameOf = (index: number) => (index === 0 ? path : `${path}.${index}`);
  function rotate(): void {
    writeFileSync(`${path}.next`, '');
    for (let index = maxFiles - 1; index > 0; index--)
      if (existsSync(nameOf(index - 1))) renameSync(nameOf(index - 1), nameOf(index));
    renameSync(`${path}.next`, path);
  }
  return {
    rotate,
    write(text, timestampMs, stream) {
      const record = recordLine(text, timestampMs, stream);
      const size = existsSync(path) ? statSync(path).size : 0;
      if (size > 0 && size + Buffer.byteLength(record) > maxBytes) rotate();
      appendFileSync(path, record);
    },
  };
}
