import { assert } from '../../../lib/errors.ts';
import { acceptAppend, acceptHeartbeat, acceptSnapshot } from './accept.ts';
import { isConfChangeType, restoreConfig } from './confchange.ts';
import { type EntryId, NO_DATA, NO_MEMBER, totalEntryBytes } from './entry.ts';
import {
  applyTo,
  commitTo,
  committedEntryId,
  createRaftLog,
  isUpToDate,
  lastEntryId,
  lastIndex,
  matchesTerm,
  someEntry,
  stableSnapshotTo,
  stableTo,
} from './log/raft-log.ts';
import {
  becomeCandidate,
  becomeFollower,
  becomeLeader,
  becomePreCandidate,
  switchToConfig,
} from './membership.ts';
import {
  CAMPAIGN_TRANSFER,
  isEmptyHardState,
  type Message,
  makeMessage,
  voteResponseType,
} from './message.ts';
import { completeOptions, type RaftOptions } from './options.ts';
import { createReadOnly } from './read-only.ts';
import { broadcastAppend } from './replication.ts';
import { handleProposal, stepLeader } from './role-leader.ts';
import { type RaftState, releaseUncommitted, type StepOutcome, send, trace } from './state.ts';
import { createTracker, recordVote, tallyVotes, votersOf } from './tracker.ts';

/** Creates a follower from its stored state. Throws INVALID_ARGUMENT for invalid options. */
export function createRaft(options: RaftOptions): RaftState {
  const settings = completeOptions(options);
  const { hardState, confState } = options.storage.initialState();
  const log = createRaftLog(options.storage, settings.maxCommittedBytesPerReady);
  const state: RaftState = {
    settings,
    log,
    tracker: createTracker(settings.maxInflightMessages, settings.maxInflightBytes),
    term: 0,
    vote: NO_MEMBER,
    role: 'StateFollower',
    lead: NO_MEMBER,
    isLearner: false,
    isDiskHanging: false,
    leadTransferee: NO_MEMBER,
    pendingConfIndex: 0,
    restoredIndex: 0,
    uncommittedBytes: 0,
    readOnly: createReadOnly(settings.readOnly),
    heldReads: [],
    readStates: [],
    messages: [],
    messagesAfterAppend: [],
    electionElapsed: 0,
    heartbeatElapsed: 0,
    randomizedElectionTicks: 0,
  };
  switchToConfig(state, restoreConfig({ tracker: state.tracker, lastIndex: lastIndex(log) }, confState));
  if (!isEmptyHardState(hardState)) {
    const { commit } = hardState;
    assert(commit <= lastIndex(log), `the stored commit index ${commit} is within the stored log`);
    // A snapshot only contains committed entries, even if the stored commit index is older.
    log.committed = Math.max(log.committed, commit);
    state.term = hardState.term;
    state.vote = hardState.vote;
  }
  if (options.applied !== undefined && options.applied > 0) applyTo(log, options.applied, 0);
  becomeFollower(state, state.term, NO_MEMBER);
  return state;
}

export function tickRaft(state: RaftState): void {
  if (state.role === 'StateLeader') tickLeader(state);
  else tickElection(state);
}

function tickElection(state: RaftState): void {
  state.electionElapsed++;
  if (isPromotable(state) && state.electionElapsed >= state.randomizedElectionTicks) {
    state.electionElapsed = 0;
    stepRaft(state, makeMessage({ type: 'MsgHup', from: state.settings.id }));
  }
}

function tickLeader(state: RaftState): void {
  const { id, electionTicks, heartbeatTicks, checkQuorum } = state.settings;
  state.heartbeatElapsed++;
  state.electionElapsed++;
  if (state.electionElapsed >= electionTicks) {
    state.electionElapsed = 0;
    if (checkQuorum) stepRaft(state, makeMessage({ type: 'MsgCheckQuorum', from: id }));
    // Give up a transfer that has not succeeded by now.
    state.leadTransferee = NO_MEMBER;
  }
  if (state.role === 'StateLeader' && state.heartbeatElapsed >= heartbeatTicks) {
    state.heartbeatElapsed = 0;
    stepRaft(state, makeMessage({ type: 'MsgBeat', from: id }));
  }
}

/** Handles a message from another member or from this one. The effects are in the next Ready. */
export function stepRaft(state: RaftState, message: Message): StepOutcome {
  if (message.term > state.term && !enterTermOf(state, message)) return 'accepted';
  if (message.term !== 0 && message.term < state.term) {
    answerOldTerm(state, message);
    return 'accepted';
  }
  switch (message.type) {
    case 'MsgHup':
      startCampaign(state, state.settings.preVote ? 'pre-election' : 'election');
      return 'accepted';
    case 'MsgStorageAppendResp':
      if (message.index !== 0) stableTo(state.log.unstable, { term: message.logTerm, index: message.index });
      noteSnapshotApplied(state, message);
      return 'accepted';
    case 'MsgStorageApplyResp':
      noteEntriesApplied(state, message);
      return 'accepted';
    case 'MsgVote':
    case 'MsgPreVote':
      answerVote(state, message, message.type);
      return 'accepted';
    default:
      return stepRole(state, message);
  }
}

function stepRole(state: RaftState, message: Message): StepOutcome {
  switch (state.role) {
    case 'StateLeader':
      return stepLeader(state, message);
    case 'StateFollower':
      return stepFollower(state, message);
    case 'StateCandidate':
    case 'StatePreCandidate':
      return stepCandidate(state, message);
  }
}

/** Handles a message of a later term, in most cases by entering that term. Returns false to ignore the message. */
function enterTermOf(state: RaftState, message: Message): boolean {
  const { type, from, term } = message;
  switch (type) {
    case 'MsgVote':
    case 'MsgPreVote':
      // A member that hears its leader grants no vote; otherwise a partitioned member could depose it (thesis, section
      // 4.2.3).
      if (message.context !== CAMPAIGN_TRANSFER && isInLease(state)) {
        trace(state, { kind: 'vote-ignored', from, type });
        return false;
      }
      // Only a real vote increases the term.
      if (type === 'MsgVote') becomeFollower(state, term, NO_MEMBER);
      return true;
    case 'MsgPreVoteResp':
      // A granted pre-vote contains the requested term, and a refusal the term of the voter.
      if (message.reject) becomeFollower(state, term, NO_MEMBER);
      return true;
    case 'MsgApp':
    case 'MsgHeartbeat':
    case 'MsgSnap':
      becomeFollower(state, term, from);
      return true;
    default:
      becomeFollower(state, term, NO_MEMBER);
      return true;
  }
}

function isInLease(state: RaftState): boolean {
  const { checkQuorum, electionTicks } = state.settings;
  return checkQuorum && state.lead !== NO_MEMBER && state.electionElapsed < electionTicks;
}

function answerOldTerm(state: RaftState, message: Message): void {
  const { checkQuorum, preVote } = state.settings;
  switch (message.type) {
    case 'MsgApp':
    case 'MsgHeartbeat':
      // While disconnected, this member may have increased its term. The others ignore its vote requests as long as
      // they hear from the leader. This response tells the leader the later term, so that it steps down and an election
      // follows.
      if (checkQuorum || preVote) send(state, { type: 'MsgAppResp', to: message.from });
      return;
    case 'MsgPreVote':
      // Without a response, a candidate with an old term and one with an old log could wait for each other forever.
      send(state, { type: 'MsgPreVoteResp', to: message.from, term: state.term, reject: true });
      return;
    case 'MsgStorageAppendResp':
      // The written entries may have been replaced in the later term. A snapshot never is, because it is committed.
      noteSnapshotApplied(state, message);
      return;
    default:
      return;
  }
}

function answerVote(state: RaftState, message: Message, type: 'MsgVote' | 'MsgPreVote'): void {
  const { from, term } = message;
  const canVote =
    state.vote === from ||
    (state.vote === NO_MEMBER && state.lead === NO_MEMBER) ||
    (type === 'MsgPreVote' && term > state.term);
  // A learner also votes: it may already be a voter, and not have applied that change yet.
  if (!canVote || !isUpToDate(state.log, { term: message.logTerm, index: message.index })) {
    const voterCommit = committedEntryId(state.log);
    send(state, { type: voteResponseType(type), to: from, term: state.term, reject: true, voterCommit });
    return;
  }
  send(state, { type: voteResponseType(type), to: from, term });
  if (type === 'MsgVote') {
    state.electionElapsed = 0;
    state.vote = from;
  }
}

function noteSnapshotApplied(state: RaftState, message: Message): void {
  if (message.snapshot === undefined) return;
  stableSnapshotTo(state.log.unstable, message.snapshot.index);
  noteApplied(state, message.snapshot.index, 0);
}

function noteEntriesApplied(state: RaftState, message: Message): void {
  const last = message.entries.at(-1);
  if (last === undefined) return;
  noteApplied(state, last.index, totalEntryBytes(message.entries));
  releaseUncommitted(state, message.entries);
}

/** Records that everything up to `index` is applied. A leader then leaves an `autoLeave` configuration. */
function noteApplied(state: RaftState, index: number, bytes: number): void {
  const applied = Math.max(index, state.log.applied);
  applyTo(state.log, applied, bytes);
  const { config } = state.tracker;
  if (!config.autoLeave || applied < state.pendingConfIndex || state.role !== 'StateLeader') return;
  // Refused during a leadership transfer; the next applied entry triggers another attempt.
  handleProposal(state, [{ term: 0, index: 0, type: 'EntryConfChangeV2', data: NO_DATA }]);
}

function stepCandidate(state: RaftState, message: Message): StepOutcome {
  // A candidate may still receive responses to its pre-vote.
  const expectedResponse = state.role === 'StatePreCandidate' ? 'MsgPreVoteResp' : 'MsgVoteResp';
  switch (message.type) {
    case 'MsgProp':
    case 'MsgReadIndex':
    case 'MsgTransferLeader':
      return 'no-leader';
    case 'MsgApp':
      becomeFollower(state, message.term, message.from);
      acceptAppend(state, message);
      return 'accepted';
    case 'MsgHeartbeat':
      becomeFollower(state, message.term, message.from);
      acceptHeartbeat(state, message);
      return 'accepted';
    case 'MsgSnap':
      becomeFollower(state, message.term, message.from);
      acceptSnapshot(state, message);
      return 'accepted';
    case expectedResponse:
      countVote(state, message);
      return 'accepted';
    default:
      return 'accepted';
  }
}

function countVote(state: RaftState, message: Message): void {
  if (message.voterCommit !== undefined && learnCommit(state, message.voterCommit)) {
    // A configuration change turned out to be committed. This campaign used the old configuration, so abandon it.
    becomeFollower(state, state.term, NO_MEMBER);
    return;
  }
  recordVote(state.tracker, message.from, !message.reject);
  const result = tallyVotes(state.tracker);
  if (result === 'VoteLost') {
    becomeFollower(state, state.term, NO_MEMBER);
  } else if (result === 'VoteWon') {
    if (state.role === 'StatePreCandidate') {
      campaign(state, 'election');
    } else if (state.tracker.votes.has(state.settings.id)) {
      // This member's own vote only arrives when the new term is on disk. Without that, the member could become leader
      // of the same term again after a restart, with different entries.
      becomeLeader(state);
      broadcastAppend(state);
    }
  }
}

/** Handles a message of the current term as a follower or learner. */
function stepFollower(state: RaftState, message: Message): StepOutcome {
  switch (message.type) {
    case 'MsgProp':
      if (state.lead === NO_MEMBER) return 'no-leader';
      if (state.settings.disableProposalForwarding) return 'forwarding-disabled';
      return forwardToLeader(state, message);
    case 'MsgApp':
      recordLeaderContact(state, message);
      // Entries and responses would pile up in memory. The leader sends them again.
      if (!state.isDiskHanging) acceptAppend(state, message);
      return 'accepted';
    case 'MsgHeartbeat':
      recordLeaderContact(state, message);
      acceptHeartbeat(state, message);
      return 'accepted';
    case 'MsgSnap':
      recordLeaderContact(state, message);
      acceptSnapshot(state, message);
      return 'accepted';
    case 'MsgTransferLeader':
    case 'MsgReadIndex':
      return state.lead === NO_MEMBER ? 'no-leader' : forwardToLeader(state, message);
    case 'MsgTimeoutNow':
      // The leader asked for the election, so no pre-vote is needed.
      startCampaign(state, 'transfer');
      return 'accepted';
    case 'MsgForgetLeader':
      forgetLeader(state);
      return 'accepted';
    case 'MsgReadIndexResp':
      state.readStates.push({ index: message.index, context: message.context });
      return 'accepted';
    default:
      return 'accepted';
  }
}

function recordLeaderContact(state: RaftState, message: Message): void {
  state.electionElapsed = 0;
  state.lead = message.from;
}

function forwardToLeader(state: RaftState, message: Message): StepOutcome {
  send(state, { ...message, to: state.lead });
  return 'accepted';
}

function forgetLeader(state: RaftState): void {
  if (state.readOnly.option === 'lease-based') {
    // The lease relies on this member not voting for anyone else for a while.
    trace(state, { kind: 'forget-leader-refused' });
    return;
  }
  state.lead = NO_MEMBER;
}

type CampaignKind = 'pre-election' | 'election' | 'transfer';

/** The page size of the scan for configuration changes in the log. */
const SCAN_PAGE_BYTES = 4 * 1024 * 1024;

/** Reports whether this member may become leader: a voter with its complete state, and a disk that works. */
function isPromotable(state: RaftState): boolean {
  if (state.isDiskHanging) return false;
  const selfProgress = state.tracker.progress.get(state.settings.id);
  return selfProgress !== undefined && !selfProgress.isLearner && state.log.unstable.snapshot === undefined;
}

/** Campaigns, unless this member is leader, cannot become one, or has a configuration change to apply first. */
function startCampaign(state: RaftState, kind: CampaignKind): void {
  if (state.role === 'StateLeader') return;
  if (!isPromotable(state)) {
    trace(state, { kind: 'election-refused', term: state.term, reason: 'unpromotable' });
    return;
  }
  if (hasConfChange(state, state.log.applied, state.log.committed)) {
    trace(state, { kind: 'election-refused', term: state.term, reason: 'pending-config-change' });
    return;
  }
  trace(state, { kind: 'election-started', term: state.term, isTransfer: kind === 'transfer' });
  campaign(state, kind);
}

function campaign(state: RaftState, kind: CampaignKind): void {
  const isPreVote = kind === 'pre-election';
  if (isPreVote) becomePreCandidate(state);
  else becomeCandidate(state);
  const type = isPreVote ? 'MsgPreVote' : 'MsgVote';
  // A pre-vote asks about the term of the possible election.
  const term = isPreVote ? state.term + 1 : state.term;
  const last = lastEntryId(state.log);
  const context = kind === 'transfer' ? CAMPAIGN_TRANSFER : '';
  for (const to of votersOf(state.tracker)) {
    if (to === state.settings.id) {
      // This member's own vote also counts only once it is on disk.
      send(state, { type: voteResponseType(type), to, term });
    } else {
      send(state, { type, to, term, index: last.index, logTerm: last.term, context });
    }
  }
}

/**
 * Commits up to the entry that a refusing voter knows to be committed. Without this, a majority of a new configuration
 * could wait forever for the vote of a removed member with a longer log. The information is safe to take from any
 * member. Only commits, and returns true, if the newly committed entries include a configuration change.
 */
function learnCommit(state: RaftState, known: EntryId): boolean {
  const { log } = state;
  if (known.index <= log.committed || !matchesTerm(log, known)) return false;
  if (!hasConfChange(state, log.committed, known.index)) return false;
  commitTo(log, known.index);
  return true;
}

function hasConfChange(state: RaftState, after: number, last: number): boolean {
  return someEntry(state.log, after, last, (entry) => isConfChangeType(entry.type), SCAN_PAGE_BYTES);
}
