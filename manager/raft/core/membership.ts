import { assert, SkepError } from '../../../lib/errors.ts';
import { applyChange, type ChangedConfig, type ConfChange, confChangeOf } from './confchange.ts';
import { type Entry, type MemberId, NO_DATA, NO_MEMBER } from './entry.ts';
import { lastIndex } from './log/raft-log.ts';
import type { ConfState, Message } from './message.ts';
import { jointVoteResult } from './quorum.ts';
import { acknowledgeRead, addRead, takeReadsThrough } from './read-only.ts';
import {
  appendOwnEntries,
  broadcastAppend,
  broadcastHeartbeat,
  hasCommittedInTerm,
  maybeCommit,
  maybeSendAppend,
} from './replication.ts';
import { type RaftState, resetForTerm, type StepOutcome, send, trace } from './state.ts';
import { becomeReplicate, confStateOf, isSoleVoter, isVoter, resetVotes } from './tracker.ts';

/**
 * Applies a committed change. Returns the configuration to persist, or undefined when a snapshot already brought a
 * later one. Throws FAILED_PRECONDITION for an invalid change, which a validating leader never appends.
 */
export function applyConfChange(state: RaftState, entry: Entry): ConfState | undefined {
  const change = confChangeOf(entry);
  assert(change !== undefined, `entry ${entry.index} is a configuration change`);
  // A snapshot's configuration takes effect at once, while earlier entries may still wait to be applied.
  if (entry.index <= state.restoredIndex) return undefined;
  return switchToConfig(state, changedConfig(state, change));
}

export function fitsConfig(state: RaftState, change: ConfChange): boolean {
  try {
    changedConfig(state, change);
    return true;
  } catch (thrown) {
    if (thrown instanceof SkepError && thrown.code === 'FAILED_PRECONDITION') return false;
    throw thrown;
  }
}

function changedConfig(state: RaftState, change: ConfChange): ChangedConfig {
  return applyChange({ tracker: state.tracker, lastIndex: lastIndex(state.log) }, change);
}

/** Activates a configuration and updates the leader's state accordingly. */
export function switchToConfig(state: RaftState, { config, progress }: ChangedConfig): ConfState {
  const { tracker, settings } = state;
  tracker.config = config;
  tracker.progress = progress;
  const confState = confStateOf(config);
  trace(state, { kind: 'config-changed', confState });
  const selfProgress = progress.get(settings.id);
  state.isLearner = selfProgress?.isLearner === true;
  if (state.role !== 'StateLeader') return confState;
  if (selfProgress === undefined || selfProgress.isLearner) {
    if (settings.stepDownOnRemoval) becomeFollower(state, state.term, NO_MEMBER);
    return confState;
  }
  if (confState.voters.length === 0) return confState;
  if (maybeCommit(state)) {
    // A smaller quorum may commit more.
    releaseHeldReads(state);
    broadcastAppend(state);
  } else {
    // Do not let new members wait for the next proposal or heartbeat.
    for (const id of progress.keys()) {
      if (id !== settings.id) maybeSendAppend(state, id, false);
    }
  }
  if (!isVoter(tracker, state.leadTransferee)) state.leadTransferee = NO_MEMBER;
  return confState;
}

function traceRole(state: RaftState): void {
  trace(state, { kind: 'role-changed', role: state.role, term: state.term, lead: state.lead });
}

/** Follows `lead`, or no known leader, in `term`. */
export function becomeFollower(state: RaftState, term: number, lead: MemberId): void {
  resetForTerm(state, term);
  state.lead = lead;
  state.role = 'StateFollower';
  traceRole(state);
}

export function becomeCandidate(state: RaftState): void {
  assert(state.role !== 'StateLeader', 'a leader does not campaign');
  resetForTerm(state, state.term + 1);
  state.vote = state.settings.id;
  state.role = 'StateCandidate';
  traceRole(state);
}

/** Begins a pre-vote, in which this member asks whether it could win an election; term and vote do not change. */
export function becomePreCandidate(state: RaftState): void {
  assert(state.role !== 'StateLeader', 'a leader does not campaign');
  resetVotes(state.tracker);
  state.lead = NO_MEMBER;
  state.role = 'StatePreCandidate';
  traceRole(state);
}

/** Leads the current term, beginning with an empty entry: earlier entries can only commit along with it. */
export function becomeLeader(state: RaftState): void {
  assert(state.role === 'StateCandidate', 'only a candidate becomes leader');
  const { id } = state.settings;
  resetForTerm(state, state.term);
  state.lead = id;
  state.role = 'StateLeader';
  const selfProgress = state.tracker.progress.get(id);
  assert(selfProgress !== undefined, 'a leader is in its own configuration');
  becomeReplicate(selfProgress);
  selfProgress.isRecentlyActive = true;
  // Any entry in the log may be a configuration change, so wait until all of them are applied.
  state.pendingConfIndex = lastIndex(state.log);
  const isAppended = appendOwnEntries(state, [{ type: 'EntryNormal', data: NO_DATA }]);
  assert(isAppended, 'an empty entry is within every size limit');
  traceRole(state);
}

/** The maximum number of reads that wait for the quorum or the first commit of the term; callers should batch reads. */
const MAX_WAITING_READS = 4_096;

/**
 * Handles a request to read at the current commit index (Raft thesis, section 6.4). A leader that has committed nothing
 * in its term does not know that index yet, even as the only voter, because a crash may have lost the index.
 */
export function handleRead(state: RaftState, request: Message): StepOutcome {
  if (state.heldReads.length + state.readOnly.pending.size >= MAX_WAITING_READS) return 'too-many-reads';
  if (hasCommittedInTerm(state)) confirmRead(state, request);
  else state.heldReads.push(request);
  return 'accepted';
}

/** Continues the reads that waited for the first commit of the term. */
export function releaseHeldReads(state: RaftState): void {
  if (state.heldReads.length === 0 || !hasCommittedInTerm(state)) return;
  const held = state.heldReads;
  state.heldReads = [];
  for (const request of held) confirmRead(state, request);
}

function confirmRead(state: RaftState, request: Message): void {
  const decidesAlone = isSoleVoter(state.tracker.config, state.settings.id);
  if (decidesAlone || state.readOnly.option === 'lease-based') {
    answerRead(state, request, state.log.committed);
    return;
  }
  addRead(state.readOnly, state.log.committed, request);
  acknowledgeRead(state.readOnly, state.settings.id, request.context);
  broadcastHeartbeat(state, request.context);
}

/** Counts a heartbeat response as confirmation of the leader for the read in its context. */
export function countReadConfirmation(state: RaftState, response: Message): void {
  if (state.readOnly.option !== 'safe' || response.context === '') return;
  const acks = acknowledgeRead(state.readOnly, response.from, response.context);
  if (acks === undefined || jointVoteResult(state.tracker.config.voters, acks) !== 'VoteWon') return;
  for (const { request, index } of takeReadsThrough(state.readOnly, response.context)) {
    answerRead(state, request, index);
  }
}

function answerRead(state: RaftState, request: Message, index: number): void {
  const { context, from } = request;
  if (from === NO_MEMBER || from === state.settings.id) state.readStates.push({ index, context });
  else send(state, { type: 'MsgReadIndexResp', to: from, index, context });
}
