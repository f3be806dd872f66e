// The lines of the files. They have the form of a container's log, so that the same code forwards both.

import { parseRecord } from '../../../lib/text/json-fields.ts';
import type { AuditEntry } from '../../../proto/messages.ts';

const LINE_START = '{"log":"{\\"timeMs\\":';
const TEXTS = 'id node user callerKind proof address way verb object stack service outcome'.split(' ');

export function lineOf({ timeMs, ...rest }: AuditEntry): string {
  const log = `${JSON.stringify({ timeMs, ...rest })}\n`;
  return `${JSON.stringify({ log, time: new Date(timeMs).toISOString() })}\n`;
}

/** Returns the time without parsing the line; NaN if it is damaged. */
export function timeOfLine(line: string): number {
  if (!line.startsWith(LINE_START)) return Number.NaN;
  return Number.parseFloat(line.slice(LINE_START.length, LINE_START.length + 20));
}

const isChange = (change: Partial<AuditEntry> | null) =>
  typeof change?.object === 'string' && typeof change.stack === 'string';

/** Returns undefined for a damaged line. */
export function parseLine(line: string): AuditEntry | undefined {
  const log = parseRecord(line)?.log;
  const entry = typeof log === 'string' ? parseRecord(log) : null;
  if (entry === null || TEXTS.some((name) => typeof entry[name] !== 'string')) return undefined;
  return Array.isArray(entry.changes) && entry.changes.every(isChange)
    ? (entry as unknown as AuditEntry)
    : undefined;
}
