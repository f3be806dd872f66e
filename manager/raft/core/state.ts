import { assert } from '../../../lib/errors.ts';
import { type Entry, type MemberId, NO_MEMBER, payloadBytes } from './entry.ts';
import type { RaftEvent } from './events.ts';
import { lastIndex, type RaftLog } from './log/raft-log.ts';
import {
  type HardState,
  type Message,
  type MessageFields,
  makeMessage,
  type ReadState,
  type RoleName,
  type SoftState,
} from './message.ts';
import type { RaftSettings } from './options.ts';
import { createReadOnly, type ReadOnly } from './read-only.ts';
import { createProgress, type Progress, type ProgressMap, resetVotes, type Tracker } from './tracker.ts';

/** The complete state of a member. Changed only by the functions of this folder, one call at a time. */
export interface RaftState {
  readonly settings: RaftSettings;
  readonly log: RaftLog;
  readonly tracker: Tracker;
  term: number;
  vote: MemberId;
  role: RoleName;
  lead: MemberId;
  isLearner: boolean;
  /** Such a member starts no election: it would take the votes of the others, and could not use them. */
  isDiskHanging: boolean;
  /** The target of a leadership transfer; proposals are refused in the meantime. */
  leadTransferee: MemberId;
  /** The next configuration change may be proposed once everything up to this index is applied. */
  pendingConfIndex: number;
  /** The index of the last snapshot from a leader: the configuration is at least as new. */
  restoredIndex: number;
  /** Payload of the leader's entries that are not applied yet. */
  uncommittedBytes: number;
  readOnly: ReadOnly;
  /** Read requests that arrived before the leader committed an entry in its term. */
  heldReads: Message[];
  readStates: ReadState[];
  /** Messages that may be sent at once. */
  messages: Message[];
  /** Messages that are sent after everything in the same Ready is on disk, also those of this member to itself. */
  messagesAfterAppend: Message[];
  /** Ticks since the last message from the leader or, on a leader, since the last quorum check. */
  electionElapsed: number;
  heartbeatElapsed: number;
  randomizedElectionTicks: number;
}

/** The result of handling a message. All except `accepted` and `conf-change-ignored` mean that nothing was appended. */
export type StepOutcome =
  | 'accepted'
  /** The entry was appended empty, because the change is invalid for the configuration. */
  | 'conf-change-ignored'
  | 'no-leader'
  | 'not-a-member'
  | 'transferring-leadership'
  | 'too-much-uncommitted'
  | 'forwarding-disabled'
  | 'too-many-reads'
  | 'peer-not-found'
  | 'local-message';

export function trace(state: RaftState, event: RaftEvent): void {
  state.settings.trace(event);
}

export function hardStateOf(state: RaftState): HardState {
  return { term: state.term, vote: state.vote, commit: state.log.committed };
}

export function softStateOf(state: RaftState): SoftState {
  return { lead: state.lead, role: state.role };
}

const VOTE_TYPES: ReadonlySet<string> = new Set(['MsgVote', 'MsgVoteResp', 'MsgPreVote', 'MsgPreVoteResp']);

/** Messages that confirm entries or votes, which must be on disk before the message is sent. */
const CONFIRMATION_TYPES: ReadonlySet<string> = new Set(['MsgAppResp', 'MsgVoteResp', 'MsgPreVoteResp']);

/** Queues a message with the current term. Messages about votes already have a term; proposals and reads have none. */
export function send(state: RaftState, fields: MessageFields & Pick<Message, 'to'>): void {
  const from = fields.from ?? state.settings.id;
  let term = fields.term ?? 0;
  if (VOTE_TYPES.has(fields.type)) {
    assert(term !== 0, 'a vote has a term');
  } else if (fields.type !== 'MsgProp' && fields.type !== 'MsgReadIndex') {
    assert(term === 0 || fields.from !== undefined, 'only forwarded messages already have a term');
    term = state.term;
  }
  const message = makeMessage(fields, from, term);
  if (CONFIRMATION_TYPES.has(fields.type)) {
    state.messagesAfterAppend.push(message);
  } else {
    assert(message.to !== state.settings.id, 'only responses to appends and votes may go to the sender');
    state.messages.push(message);
  }
}

/** Resets the state for a new term: no leader, no votes, unknown progress of the others. */
export function resetForTerm(state: RaftState, term: number): void {
  if (state.term !== term) {
    state.term = term;
    state.vote = NO_MEMBER;
  }
  state.lead = NO_MEMBER;
  state.electionElapsed = 0;
  state.heartbeatElapsed = 0;
  state.randomizedElectionTicks = drawElectionTicks(state.settings);
  state.leadTransferee = NO_MEMBER;
  resetVotes(state.tracker);
  state.tracker.progress = freshProgress(state);
  state.pendingConfIndex = 0;
  state.uncommittedBytes = 0;
  state.readOnly = createReadOnly(state.readOnly.option);
  state.heldReads = [];
}

/** Returns a random election timeout between one and two times `electionTicks` (Raft paper, section 5.2). */
function drawElectionTicks({ electionTicks, random }: RaftSettings): number {
  return electionTicks + Math.floor(random() * electionTicks);
}

function freshProgress(state: RaftState): ProgressMap {
  const { tracker, settings } = state;
  const last = lastIndex(state.log);
  const fresh = new Map<MemberId, Progress>();
  for (const [id, { isLearner }] of tracker.progress) {
    fresh.set(
      id,
      createProgress({
        match: id === settings.id ? last : 0,
        next: last + 1,
        isLearner,
        isRecentlyActive: false,
        maxInflightMessages: tracker.maxInflightMessages,
        maxInflightBytes: tracker.maxInflightBytes,
      }),
    );
  }
  return fresh;
}

/**
 * Adds proposed entries to the count of uncommitted bytes. Returns false if they exceed the limit. If nothing else is
 * uncommitted, or they have no payload, they are always accepted.
 */
export function reserveUncommitted(state: RaftState, entries: readonly Pick<Entry, 'data'>[]): boolean {
  const bytes = payloadBytes(entries);
  const { maxUncommittedBytes } = state.settings;
  if (state.uncommittedBytes > 0 && bytes > 0 && state.uncommittedBytes + bytes > maxUncommittedBytes) {
    return false;
  }
  state.uncommittedBytes += bytes;
  return true;
}

/** Subtracts applied entries from the uncommitted bytes. Stops at 0, as earlier leaders' entries were never added. */
export function releaseUncommitted(state: RaftState, entries: readonly Entry[]): void {
  state.uncommittedBytes = Math.max(0, state.uncommittedBytes - payloadBytes(entries));
}
