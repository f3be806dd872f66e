import { SkepError } from '../../../lib/errors.ts';
import { restoreConfig } from './confchange.ts';
import { NO_MEMBER } from './entry.ts';
import {
  commitTo,
  findConflictByTerm,
  lastIndex,
  matchesTerm,
  maybeAppend,
  restoreLog,
} from './log/raft-log.ts';
import { becomeFollower, switchToConfig } from './membership.ts';
import { type Message, namesMember, type Snapshot } from './message.ts';
import { type RaftState, send, trace } from './state.ts';
import { createTracker } from './tracker.ts';

/** Handles a leader's MsgApp: appends the entries and answers with the last index held or a conflict hint. */
export function acceptAppend(state: RaftState, message: Message): void {
  const { log } = state;
  const to = message.from;
  if (message.index < log.committed) {
    send(state, { type: 'MsgAppResp', to, index: log.committed });
    return;
  }
  const slice = { previous: { term: message.logTerm, index: message.index }, entries: message.entries };
  const index = maybeAppend(log, slice, message.commit);
  if (index !== undefined) {
    send(state, { type: 'MsgAppResp', to, index });
    return;
  }
  // Entries here with a later term than the leader's entry cannot match. Skip all of them at once.
  const hint = findConflictByTerm(log, Math.min(message.index, lastIndex(log)), message.logTerm);
  send(state, {
    type: 'MsgAppResp',
    to,
    index: message.index,
    reject: true,
    rejectHint: hint.index,
    logTerm: hint.term,
  });
}

/** The subject of the error of a member that lacks entries which it has confirmed. */
export const FORGOTTEN_ENTRIES = 'forgotten entries';

/** Commits up to the leader's commit index, which is never above what this member has confirmed, and answers. */
export function acceptHeartbeat(state: RaftState, message: Message): void {
  if (message.commit > lastIndex(state.log)) {
    throw new SkepError(
      'DATA_LOSS',
      `the log ends at entry ${lastIndex(state.log)}, but this manager had stored ${message.commit}: its disk has gone back in time`,
      { subject: FORGOTTEN_ENTRIES },
    );
  }
  commitTo(state.log, message.commit);
  send(state, { type: 'MsgHeartbeatResp', to: message.from, context: message.context });
}

/** Installs a leader's snapshot unless it is outdated, and answers with the last index held. */
export function acceptSnapshot(state: RaftState, message: Message): void {
  const { snapshot } = message;
  const isRestored = snapshot !== undefined && restoreSnapshot(state, snapshot);
  const index = isRestored ? lastIndex(state.log) : state.log.committed;
  send(state, { type: 'MsgAppResp', to: message.from, index });
}

/** Returns false when the snapshot is outdated or this member is not in its configuration. */
function restoreSnapshot(state: RaftState, snapshot: Snapshot): boolean {
  const { index, term, confState } = snapshot;
  const { log, settings, tracker } = state;
  if (index <= log.committed) return false;
  if (state.role !== 'StateFollower') {
    // Should never happen, because a leader's message makes this member a follower; a new term is the safe way out.
    trace(state, { kind: 'snapshot-refused', index, reason: 'not-follower' });
    becomeFollower(state, state.term + 1, NO_MEMBER);
    return false;
  }
  if (!namesMember(confState, settings.id)) {
    trace(state, { kind: 'snapshot-refused', index, reason: 'not-in-config' });
    return false;
  }
  if (matchesTerm(log, { term, index })) {
    // The log already contains the snapshot's last entry: only the commit index is new.
    commitTo(log, index);
    return false;
  }
  restoreLog(log, snapshot);
  state.restoredIndex = index;
  const empty = createTracker(tracker.maxInflightMessages, tracker.maxInflightBytes);
  switchToConfig(state, restoreConfig({ tracker: empty, lastIndex: lastIndex(log) }, confState));
  trace(state, { kind: 'snapshot-restored', index });
  return true;
}
