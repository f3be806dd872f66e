// Selects the newest entries that match a query, on one node and across nodes.

import { invalidArgument } from '../../../lib/errors.ts';
import { ALL_STACKS } from '../../../manager/access/core/built-images.ts';
import type { AuditEntry, AuditPage, AuditQuery } from '../../../proto/messages.ts';

const DEFAULT_LIMIT = 100;
const MAX_LIMIT = 1_000;
const MAX_FILTER_LENGTH = 1_000;
/** Keeps a page well below the largest message. */
const MAX_PAGE_LENGTH = 2_000_000;

type Position = Pick<AuditEntry, 'timeMs' | 'id'>;

function newestFirst(left: Position, right: Position): number {
  return right.timeMs - left.timeMs || (left.id === right.id ? 0 : left.id < right.id ? 1 : -1);
}

export function positionText({ timeMs, id }: Position): string {
  return `${timeMs}-${id}`;
}

export function parsePosition(text: string): Position | undefined {
  const [, time, id] = /^(\d{1,15})-(\w{1,64})$/.exec(text) ?? [];
  return id === undefined ? undefined : { timeMs: Number(time), id };
}

/** Throws INVALID_ARGUMENT. */
export function checkQuery({ limit, before, sinceMs, untilMs, user, object, stack }: AuditQuery): void {
  if (limit !== undefined && (limit < 1 || limit > MAX_LIMIT))
    throw invalidArgument(`a page of the audit log has 1 to ${MAX_LIMIT} entries, not ${limit}`);
  if (before && parsePosition(before) === undefined)
    throw invalidArgument('invalid position in the audit log', {
      help: 'use the position that came with the newer entries',
    });
  if (Number.isNaN(sinceMs) || Number.isNaN(untilMs))
    throw invalidArgument('a time of the query is not a number');
  if ([user, object, stack].some((text = '') => text.length > MAX_FILTER_LENGTH))
    throw invalidArgument(`a filter of the audit log has at most ${MAX_FILTER_LENGTH} characters`);
}

/** Like names elsewhere in Skep, filters ignore the case of letters. */
function createFilter(query: AuditQuery): (entry: AuditEntry) => boolean {
  const [user, object, stack] = [query.user, query.object, query.stack].map((text = '') =>
    text.toLowerCase(),
  );
  const isObject = (text: string): boolean => {
    const whole = text.toLowerCase();
    const untagged = whole.startsWith('image/') ? whole.replace(/:[^/]*$/, '') : whole;
    return [whole, untagged].some(
      (name) =>
        name === object || name.split('/', 1)[0] === object || name.slice(name.indexOf('/') + 1) === object,
    );
  };
  return (entry) =>
    (!query.refused || entry.outcome === 'refused') &&
    (!user ||
      ['', `${entry.callerKind}:`, `${entry.callerKind} `].some(
        (kind) => `${kind}${entry.user}`.toLowerCase() === user,
      )) &&
    (!stack || [entry, ...entry.changes].some((one) => one.stack.toLowerCase() === stack)) &&
    (!object ||
      [entry, ...entry.changes].some((one) => isObject(one.object)) ||
      (entry.service !== '' && isObject(`service/${entry.service}`)));
}

/** Returns what the readers of some stacks may see of an entry; undefined if nothing. */
function readablePart(entry: AuditEntry, { readableStacks = [] }: AuditQuery): AuditEntry | undefined {
  if (readableStacks.length === 0) return entry;
  const isReadable = ({ stack }: Pick<AuditEntry, 'stack'>) =>
    stack !== '' && [ALL_STACKS, stack.toLowerCase()].some((one) => readableStacks.includes(one));
  return isReadable(entry) ? { ...entry, address: '', changes: entry.changes.filter(isReadable) } : undefined;
}

/** The leader's entry of a forwarded call has the changes, and knows the outcome even if its answer was lost. */
function isFuller(entry: AuditEntry, other: AuditEntry): boolean {
  return entry.changes.length > other.changes.length;
}

export type PageBuilder = ReturnType<typeof createPageBuilder>;

/** Takes entries in any order, and holds at most twice as many as the page has. */
export function createPageBuilder(query: AuditQuery) {
  const { limit = DEFAULT_LIMIT, sinceMs = 0, untilMs = Number.POSITIVE_INFINITY } = query;
  const before = parsePosition(query.before ?? '');
  const matches = createFilter(query);
  const kept = new Map<string, AuditEntry>();
  /** The oldest position that the page may have, once older entries are known to match. */
  let floor: Position | undefined;
  const raiseFloor = (position: Position): void => {
    if (floor === undefined || newestFirst(position, floor) < 0) floor = position;
  };
  const isAboveFloor = (entry: Position) => floor === undefined || newestFirst(entry, floor) <= 0;

  function trim(): readonly AuditEntry[] {
    const sorted = [...kept.values()].filter(isAboveFloor).sort(newestFirst);
    let room = MAX_PAGE_LENGTH;
    const entries = sorted.slice(0, limit).filter((entry, index) => {
      // Only changes make an entry large.
      room -= entry.changes.length === 0 ? 0 : JSON.stringify(entry.changes).length;
      return index === 0 || room >= 0;
    });
    const last = entries.at(-1);
    if (last !== undefined && entries.length < sorted.length) raiseFloor(last);
    kept.clear();
    for (const entry of entries) kept.set(positionText(entry), entry);
    return entries;
  }
  /** Reports whether an entry of this time can be on the page, so that the others need not be parsed. */
  const wants = (timeMs: number): boolean =>
    timeMs >= Math.max(sinceMs, floor?.timeMs ?? 0) && timeMs <= Math.min(untilMs, before?.timeMs ?? untilMs);
  return {
    wants,
    add(whole: AuditEntry): void {
      const entry = readablePart(whole, query);
      if (
        entry === undefined ||
        !wants(entry.timeMs) ||
        (before !== undefined && newestFirst(entry, before) <= 0) ||
        !matches(entry)
      )
        return;
      const other = kept.get(positionText(entry));
      if (other === undefined || isFuller(entry, other)) kept.set(positionText(entry), entry);
      if (kept.size > 2 * limit) trim();
    },
    /** Ends the page where that of a node ends, because the node has older entries that it did not send. */
    endAt(next: string | undefined): void {
      const position = parsePosition(next ?? '');
      if (position !== undefined) raiseFloor(position);
    },
    page(): Omit<AuditPage, 'gaps'> {
      const entries = trim();
      return floor === undefined ? { entries } : { entries, next: positionText(floor) };
    },
  };
}
