// The log of the daemon. A copy of its end is in the run root, which is in memory, so that it outlasts a crash of the
// daemon, and can be read while the disk is full or hangs.

import { appendFileSync, readFileSync, renameSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { tryOr } from '../../lib/errors.ts';
import type { Log, LogLevel } from '../../lib/seams.ts';
import type { DaemonLog, NodeLogRequest } from '../../proto/messages.ts';

const LEVEL_ORDER: Readonly<Record<LogLevel, number>> = { debug: 0, info: 1, warn: 2, error: 3 };
const MAX_FILE_BYTES = 256 * 1024;
const MAX_LINE_LENGTH = 4_000;

function filesIn(runRoot: string): readonly [older: string, current: string] {
  return [join(runRoot, 'skepd.log.1'), join(runRoot, 'skepd.log')];
}

export function keepLine(runRoot: string, line: string): void {
  const [older, current] = filesIn(runRoot);
  appendFileSync(current, `${line.slice(0, MAX_LINE_LENGTH)}\n`, { mode: 0o600 });
  if (statSync(current).size > MAX_FILE_BYTES) renameSync(current, older);
}

/** Writes each message as a line to standard error: time, level, sentence, then `key=value` fields. */
export function createDaemonLog(minimum: LogLevel, runRoot: string): Log {
  return (level, message, fields = {}) => {
    if (LEVEL_ORDER[level] < LEVEL_ORDER[minimum]) return;
    const rest = Object.entries(fields)
      .filter(([, value]) => value !== undefined)
      .map(([key, value]) => ` ${key}=${typeof value === 'string' ? JSON.stringify(value) : value}`);
    const line = `${new Date().toISOString()} ${level.padEnd(5)} ${message}${rest.join('')}`;
    process.stderr.write(`${line}\n`);
    // The run root may be full, or not exist yet.
    tryOr(() => keepLine(runRoot, line), undefined);
  };
}

export function readDaemonLog(
  runRoot: string,
  request: Omit<NodeLogRequest, 'reference'>,
  nowMs: number,
): DaemonLog {
  const { tail, sinceMs = 0 } = request;
  const untilMs = Math.min(nowMs, request.untilMs ?? nowMs);
  const lines = filesIn(runRoot)
    .flatMap((path) => tryOr(() => readFileSync(path, 'utf8'), '').split('\n'))
    .filter((line) => {
      const atMs = Date.parse(line.slice(0, line.indexOf(' ')));
      return atMs >= sinceMs && atMs < untilMs;
    });
  return { lines: tail < 0 ? lines : lines.slice(Math.max(0, lines.length - tail)), untilMs };
}
