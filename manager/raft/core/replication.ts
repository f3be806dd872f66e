import { assert } from '../../../lib/errors.ts';
import { type Entry, type EntryType, type MemberId, payloadBytes } from './entry.ts';
import { appendToLog, entriesFrom, lastIndex, logSnapshot, maybeCommitTo, termAt } from './log/raft-log.ts';
import { namesMember } from './message.ts';
import { lastPendingContext } from './read-only.ts';
import { type RaftState, reserveUncommitted, send, trace } from './state.ts';
import {
  becomeSnapshot,
  isInflightsFull,
  isPaused,
  noteSentEntries,
  type Progress,
  trackerCommittedIndex,
} from './tracker.ts';

export interface ProposedEntry {
  readonly type: EntryType;
  readonly data: Uint8Array;
}

/**
 * Appends entries to the leader's log. They count towards the quorum only once they are on disk, which the leader
 * acknowledges to itself as a follower would. Returns false, and appends nothing, when too much is uncommitted.
 */
export function appendOwnEntries(state: RaftState, proposals: readonly ProposedEntry[]): boolean {
  if (!reserveUncommitted(state, proposals)) return false;
  const first = lastIndex(state.log) + 1;
  const entries: Entry[] = [];
  for (const [index, { type, data }] of proposals.entries()) {
    entries.push({ term: state.term, index: first + index, type, data });
  }
  const index = appendToLog(state.log, entries);
  send(state, { type: 'MsgAppResp', to: state.settings.id, index });
  return true;
}

/** Sends the entries that the member lacks, or an empty MsgApp. Does nothing while the member is paused. */
export function sendAppend(state: RaftState, to: MemberId): void {
  maybeSendAppend(state, to, true);
}

/** Sends one MsgApp, or a snapshot when the entries are compacted. Returns false when nothing was sent. */
export function maybeSendAppend(state: RaftState, to: MemberId, sendIfEmpty: boolean): boolean {
  const progress = state.tracker.progress.get(to);
  if (progress === undefined || isPaused(progress)) return false;
  const { log, settings } = state;
  const index = progress.next - 1;
  const logTerm = termAt(log, index);
  if (logTerm === undefined) return sendSnapshot(state, to, progress);
  // With a full window only an empty message is sent; the response, or its absence, shows whether messages were lost.
  const isThrottled = progress.state === 'StateReplicate' && isInflightsFull(progress.inflights);
  const entries = isThrottled ? [] : entriesFrom(log, progress.next, settings.maxMessageBytes);
  if (entries === undefined) return sendSnapshot(state, to, progress);
  if (entries.length === 0 && !sendIfEmpty) return false;
  send(state, { type: 'MsgApp', to, index, logTerm, entries, commit: log.committed });
  noteSentEntries(progress, entries.length, payloadBytes(entries));
  progress.sentCommit = log.committed;
  return true;
}

function sendSnapshot(state: RaftState, to: MemberId, progress: Progress): boolean {
  // Skip an inactive member: it would not receive the snapshot, and a pending snapshot blocks all appends to it.
  if (!progress.isRecentlyActive) return false;
  const snapshot = logSnapshot(state.log);
  if (snapshot === undefined) return false;
  assert(snapshot.index > 0, 'a compacted log has a snapshot');
  if (!namesMember(snapshot.confState, to)) {
    // The snapshot was taken before the member joined, so the member would refuse it.
    trace(state, { kind: 'snapshot-outdated', to, index: snapshot.index });
    return false;
  }
  becomeSnapshot(progress, snapshot.index);
  send(state, { type: 'MsgSnap', to, snapshot });
  trace(state, { kind: 'snapshot-sent', to, index: snapshot.index });
  return true;
}

/** Sends every other member the entries that it lacks. */
export function broadcastAppend(state: RaftState): void {
  for (const id of state.tracker.progress.keys()) {
    if (id !== state.settings.id) sendAppend(state, id);
  }
}

/** Sends a heartbeat to every other member, which also asks to confirm the newest pending read. */
export function broadcastHeartbeat(
  state: RaftState,
  context: string = lastPendingContext(state.readOnly),
): void {
  for (const [to, progress] of state.tracker.progress) {
    if (to === state.settings.id) continue;
    // Beyond its match the member may hold different entries, which it must not commit.
    const commit = Math.min(progress.match, state.log.committed);
    send(state, { type: 'MsgHeartbeat', to, commit, context });
    progress.sentCommit = commit;
  }
}

/** Commits entries of the current term held by a quorum (Raft paper, section 5.4.2). True if any were new. */
export function maybeCommit(state: RaftState): boolean {
  return maybeCommitTo(state.log, { term: state.term, index: trackerCommittedIndex(state.tracker) });
}

/** Asks a member with the complete log to campaign at once (Raft thesis, section 3.10). */
export function sendTimeoutNow(state: RaftState, to: MemberId): void {
  send(state, { type: 'MsgTimeoutNow', to });
}

/** Reports whether the leader has committed an entry in its term; reads need this. */
export function hasCommittedInTerm(state: RaftState): boolean {
  return termAt(state.log, state.log.committed) === state.term;
}
