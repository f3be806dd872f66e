import { assert } from '../../../lib/errors.ts';
import { confChangeOf, isLeaveJoint } from './confchange.ts';
import { type Entry, NO_DATA, NO_MEMBER } from './entry.ts';
import type { ConfChangeRefusal } from './events.ts';
import { findConflictByTerm, firstIndex, lastIndex } from './log/raft-log.ts';
import {
  becomeFollower,
  countReadConfirmation,
  fitsConfig,
  handleRead,
  releaseHeldReads,
} from './membership.ts';
import type { Message } from './message.ts';
import {
  appendOwnEntries,
  broadcastAppend,
  broadcastHeartbeat,
  maybeCommit,
  maybeSendAppend,
  type ProposedEntry,
  sendAppend,
  sendTimeoutNow,
} from './replication.ts';
import { type RaftState, type StepOutcome, trace } from './state.ts';
import {
  becomeProbe,
  becomeReplicate,
  canBumpCommit,
  freeInflights,
  isJoint,
  isQuorumActive,
  maybeDecrease,
  maybeUpdate,
  type Progress,
} from './tracker.ts';

/** Handles a message of the current term as leader. */
export function stepLeader(state: RaftState, message: Message): StepOutcome {
  switch (message.type) {
    case 'MsgBeat':
      broadcastHeartbeat(state);
      return 'accepted';
    case 'MsgCheckQuorum':
      checkQuorum(state);
      return 'accepted';
    case 'MsgProp':
      return handleProposal(state, message.entries);
    case 'MsgReadIndex':
      return handleRead(state, message);
    default:
      break;
  }
  const progress = state.tracker.progress.get(message.from);
  if (progress !== undefined) stepPeer(state, progress, message);
  return 'accepted';
}

function stepPeer(state: RaftState, progress: Progress, message: Message): void {
  switch (message.type) {
    case 'MsgAppResp':
      progress.isRecentlyActive = true;
      if (message.reject) handleRejectedAppend(state, progress, message);
      else handleAcceptedAppend(state, progress, message);
      return;
    case 'MsgHeartbeatResp':
      handleHeartbeatResponse(state, progress, message);
      return;
    case 'MsgSnapStatus':
      if (progress.state !== 'StateSnapshot') return;
      // If the transfer failed, the member does not have the entries of the snapshot.
      if (message.reject) progress.pendingSnapshot = 0;
      becomeProbe(progress);
      // Send nothing before the next message from the member: its response to the snapshot, or to a heartbeat.
      progress.isAppendPaused = true;
      return;
    case 'MsgUnreachable':
      // The messages sent ahead are probably lost.
      if (progress.state === 'StateReplicate') becomeProbe(progress);
      return;
    case 'MsgTransferLeader':
      startTransfer(state, progress, message.from);
      return;
    default:
      return;
  }
}

/** Steps down when no quorum was active since the last check. */
function checkQuorum(state: RaftState): void {
  if (!isQuorumActive(state.tracker)) {
    trace(state, { kind: 'quorum-lost', term: state.term });
    becomeFollower(state, state.term, NO_MEMBER);
  }
  for (const [id, progress] of state.tracker.progress) {
    if (id !== state.settings.id) progress.isRecentlyActive = false;
  }
}

/** Appends and sends proposals; an invalid configuration change becomes an empty entry. */
export function handleProposal(state: RaftState, proposals: readonly Entry[]): StepOutcome {
  assert(proposals.length > 0, 'a proposal has entries');
  if (!state.tracker.progress.has(state.settings.id)) return 'not-a-member';
  if (state.leadTransferee !== NO_MEMBER) return 'transferring-leadership';
  const pendingBefore = state.pendingConfIndex;
  const entries: ProposedEntry[] = [];
  let outcome: StepOutcome = 'accepted';
  for (const proposal of proposals) {
    const refusal = confChangeRefusal(state, proposal);
    if (refusal !== undefined) {
      trace(state, { kind: 'config-change-ignored', reason: refusal });
      outcome = 'conf-change-ignored';
      entries.push({ type: 'EntryNormal', data: NO_DATA });
      continue;
    }
    entries.push({ type: proposal.type, data: proposal.data });
    if (proposal.type !== 'EntryNormal') state.pendingConfIndex = lastIndex(state.log) + entries.length;
  }
  if (!appendOwnEntries(state, entries)) {
    state.pendingConfIndex = pendingBefore;
    return 'too-much-uncommitted';
  }
  broadcastAppend(state);
  return outcome;
}

/**
 * Returns why a configuration change is refused; undefined when it is allowed. Only one change may be in progress,
 * until the leader has applied it, and a joint configuration must be left before the next change.
 */
function confChangeRefusal(state: RaftState, proposal: Entry): ConfChangeRefusal | undefined {
  const change = confChangeOf(proposal);
  if (change === undefined || state.settings.disableConfChangeValidation) return undefined;
  if (state.pendingConfIndex > state.log.applied) return 'earlier-change-unapplied';
  const wantsLeave = isLeaveJoint(change);
  if (isJoint(state.tracker.config)) return wantsLeave ? undefined : 'still-joint';
  if (wantsLeave) return 'not-joint';
  // Nothing changes the configuration before this change is applied, so a valid change stays valid.
  return fitsConfig(state, change) ? undefined : 'does-not-fit';
}

/** Handles a refused MsgApp: continues from where the logs may match. */
function handleRejectedAppend(state: RaftState, progress: Progress, message: Message): void {
  // Entries with a higher term than the follower's entry at `rejectHint` cannot match, so skip them too.
  const matchHint =
    message.logTerm > 0
      ? findConflictByTerm(state.log, message.rejectHint, message.logTerm).index
      : message.rejectHint;
  if (!maybeDecrease(progress, message.index, matchHint)) return;
  if (progress.state === 'StateReplicate') becomeProbe(progress);
  sendAppend(state, message.from);
}

/** Handles an accepted MsgApp: the follower, or the leader's own disk, holds everything up to its index. */
function handleAcceptedAppend(state: RaftState, progress: Progress, message: Message): void {
  const { id } = state.settings;
  const isNewMatch = maybeUpdate(progress, message.index);
  // A response to a probe shows that the follower is back, even if it confirms nothing new.
  const isRecovered = progress.match === message.index && progress.state === 'StateProbe';
  if (!isNewMatch && !isRecovered) return;
  updateProgressState(state, progress, message.index);
  if (maybeCommit(state)) {
    releaseHeldReads(state);
    broadcastAppend(state);
  } else if (message.from !== id && canBumpCommit(progress, state.log.committed)) {
    sendAppend(state, message.from);
  }
  if (message.from === id) return;
  // The window of in-flight messages may now allow several more.
  while (maybeSendAppend(state, message.from, false));
  if (message.from === state.leadTransferee && progress.match === lastIndex(state.log)) {
    sendTimeoutNow(state, message.from);
  }
}

/** Starts replicating to a follower that was probed or got a snapshot. Otherwise, frees the acknowledged messages. */
function updateProgressState(state: RaftState, progress: Progress, index: number): void {
  switch (progress.state) {
    case 'StateProbe':
      becomeReplicate(progress);
      return;
    case 'StateSnapshot':
      // The follower may have an older snapshot than the one sent. That is enough if the log continues after it.
      if (progress.match + 1 < firstIndex(state.log)) return;
      becomeProbe(progress);
      becomeReplicate(progress);
      return;
    case 'StateReplicate':
      freeInflights(progress.inflights, index);
      return;
  }
}

/** Handles a heartbeat response: sends the entries that the follower may have missed and confirms reads. */
function handleHeartbeatResponse(state: RaftState, progress: Progress, message: Message): void {
  progress.isRecentlyActive = true;
  progress.isAppendPaused = false;
  if (progress.match < lastIndex(state.log) || progress.state === 'StateProbe') {
    sendAppend(state, message.from);
  }
  countReadConfirmation(state, message);
}

/** Transfers leadership to a voter: brings its log up to date, then tells it to campaign. */
function startTransfer(state: RaftState, progress: Progress, transferee: number): void {
  if (progress.isLearner || state.leadTransferee === transferee) return;
  // A new request replaces the old one; the leader's own id cancels it.
  state.leadTransferee = NO_MEMBER;
  if (transferee === state.settings.id) return;
  // The transfer is abandoned after an election timeout from now.
  state.electionElapsed = 0;
  state.leadTransferee = transferee;
  if (progress.match === lastIndex(state.log)) sendTimeoutNow(state, transferee);
  else sendAppend(state, transferee);
}
