import type { MemberId } from './entry.ts';
import type { Message } from './message.ts';

/**
 * `safe`: a read is answered after a quorum has confirmed the leader. `lease-based`: at once, which relies on bounded
 * clock drift and needs check-quorum (Raft thesis, section 6.4).
 */
export type ReadOnlyOption = 'safe' | 'lease-based';

interface PendingRead {
  readonly request: Message;
  /** The commit index when the read arrived. */
  readonly index: number;
  readonly acks: Map<MemberId, boolean>;
}

/** The pending reads, in order of arrival. */
export interface ReadOnly {
  readonly option: ReadOnlyOption;
  readonly pending: Map<string, PendingRead>;
}

export function createReadOnly(option: ReadOnlyOption): ReadOnly {
  return { option, pending: new Map() };
}

/** Adds a read at the commit index; a pending read with the same context is the same read. */
export function addRead(readOnly: ReadOnly, index: number, request: Message): void {
  if (readOnly.pending.has(request.context)) return;
  readOnly.pending.set(request.context, { request, index, acks: new Map() });
}

/** Returns all confirmations for this context including this one; undefined without such a read. */
export function acknowledgeRead(
  readOnly: ReadOnly,
  from: MemberId,
  context: string,
): ReadonlyMap<MemberId, boolean> | undefined {
  const read = readOnly.pending.get(context);
  read?.acks.set(from, true);
  return read?.acks;
}

/** Removes and returns the read with this context and all earlier ones, which are confirmed too. */
export function takeReadsThrough(
  readOnly: ReadOnly,
  context: string,
): readonly { readonly request: Message; readonly index: number }[] {
  if (!readOnly.pending.has(context)) return [];
  const taken: { request: Message; index: number }[] = [];
  for (const [key, { request, index }] of readOnly.pending) {
    readOnly.pending.delete(key);
    taken.push({ request, index });
    if (key === context) break;
  }
  return taken;
}

/** Returns the context of the newest pending read, which every heartbeat repeats; '' if there is none. */
export function lastPendingContext(readOnly: ReadOnly): string {
  let last = '';
  for (const key of readOnly.pending.keys()) last = key;
  return last;
}
