import { assert, unreachable } from '../../../lib/errors.ts';
import type { MemberId } from './entry.ts';
import type { ConfState } from './message.ts';
import {
  isJointVoter,
  type JointQuorum,
  jointCommittedIndex,
  jointVoteResult,
  jointVoters,
  sortedIds,
  type VoteResult,
} from './quorum.ts';

/** The unanswered MsgApp messages to a follower, oldest first, in a ring buffer that grows as needed. */
interface Inflights {
  readonly maxMessages: number;
  /** 0 for no limit. The last message may exceed it. */
  readonly maxBytes: number;
  /** Ring buffers of each message's last index and size. */
  indexes: number[];
  sizes: number[];
  start: number;
  count: number;
  bytes: number;
}

const FIRST_CAPACITY = 4;

export function createInflights(maxMessages: number, maxBytes: number): Inflights {
  return { maxMessages, maxBytes, indexes: [], sizes: [], start: 0, count: 0, bytes: 0 };
}

export function isInflightsFull(inflights: Inflights): boolean {
  return (
    inflights.count >= inflights.maxMessages ||
    (inflights.maxBytes !== 0 && inflights.bytes >= inflights.maxBytes)
  );
}

/** Adds a message whose last entry is `index`. The window must not be full, and indexes must not decrease. */
export function addInflight(inflights: Inflights, index: number, bytes: number): void {
  assert(!isInflightsFull(inflights), 'no message is sent while the window is full');
  if (inflights.count === inflights.indexes.length) grow(inflights);
  const position = (inflights.start + inflights.count) % inflights.indexes.length;
  inflights.indexes[position] = index;
  inflights.sizes[position] = bytes;
  inflights.count++;
  inflights.bytes += bytes;
}

/** Removes the messages that a response for `index` covers. */
export function freeInflights(inflights: Inflights, index: number): void {
  while (inflights.count > 0 && (inflights.indexes[inflights.start] ?? 0) <= index) {
    inflights.bytes -= inflights.sizes[inflights.start] ?? 0;
    inflights.start = (inflights.start + 1) % inflights.indexes.length;
    inflights.count--;
  }
}

export function resetInflights(inflights: Inflights): void {
  inflights.start = 0;
  inflights.count = 0;
  inflights.bytes = 0;
}

/** Doubles the ring buffer and moves its contents to the start. */
function grow(inflights: Inflights): void {
  const old = inflights.indexes.length;
  const capacity = Math.min(Math.max(old * 2, FIRST_CAPACITY), inflights.maxMessages);
  const indexes = new Array<number>(capacity).fill(0);
  const sizes = new Array<number>(capacity).fill(0);
  for (let position = 0; position < inflights.count; position++) {
    const oldPosition = (inflights.start + position) % old;
    indexes[position] = inflights.indexes[oldPosition] ?? 0;
    sizes[position] = inflights.sizes[oldPosition] ?? 0;
  }
  inflights.indexes = indexes;
  inflights.sizes = sizes;
  inflights.start = 0;
}

/**
 * `StateProbe`: the matching index is unknown and searched with one message at a time. `StateReplicate`: entries are
 * sent ahead of the responses, within the window. `StateSnapshot`: the follower needs compacted entries, and nothing is
 * sent until it has the snapshot.
 */
export type ProgressState = 'StateProbe' | 'StateReplicate' | 'StateSnapshot';

/** A leader's view of one member, itself included. Always `match < next`. */
export interface Progress {
  /** The highest index that the member is known to hold. */
  match: number;
  /** The next index to send. */
  next: number;
  /** The highest commit index sent to the member. Lowered when the message may not have arrived. */
  sentCommit: number;
  state: ProgressState;
  /** Index of the snapshot being sent; 0 outside of StateSnapshot. */
  pendingSnapshot: number;
  /** True when the member was heard from since the last quorum check. */
  isRecentlyActive: boolean;
  /** True when no MsgApp may be sent until the next response or heartbeat. */
  isAppendPaused: boolean;
  readonly inflights: Inflights;
  readonly isLearner: boolean;
}

interface ProgressStart {
  readonly match: number;
  readonly next: number;
  readonly isLearner: boolean;
  readonly isRecentlyActive: boolean;
  readonly maxInflightMessages: number;
  readonly maxInflightBytes: number;
}

/** Creates the progress of a member in StateProbe, because the state of its log is not known yet. */
export function createProgress(start: ProgressStart): Progress {
  return {
    match: start.match,
    next: start.next,
    sentCommit: 0,
    state: 'StateProbe',
    pendingSnapshot: 0,
    isRecentlyActive: start.isRecentlyActive,
    isAppendPaused: false,
    inflights: createInflights(start.maxInflightMessages, start.maxInflightBytes),
    isLearner: start.isLearner,
  };
}

function enterState(progress: Progress, state: ProgressState): void {
  progress.state = state;
  progress.isAppendPaused = false;
  progress.pendingSnapshot = 0;
  resetInflights(progress.inflights);
}

/** Lowers the sent commit index to below `next`, because later messages may not have arrived. */
function lowerSentCommit(progress: Progress): void {
  progress.sentCommit = Math.min(progress.sentCommit, progress.next - 1);
}

/** Probes from after the highest known match, or from after the pending snapshot. */
export function becomeProbe(progress: Progress): void {
  const afterSnapshot = progress.state === 'StateSnapshot' ? progress.pendingSnapshot + 1 : 0;
  enterState(progress, 'StateProbe');
  progress.next = Math.max(progress.match + 1, afterSnapshot);
  lowerSentCommit(progress);
}

export function becomeReplicate(progress: Progress): void {
  enterState(progress, 'StateReplicate');
  progress.next = progress.match + 1;
}

/** Waits until the member has the snapshot with that index. */
export function becomeSnapshot(progress: Progress, index: number): void {
  enterState(progress, 'StateSnapshot');
  progress.pendingSnapshot = index;
  progress.next = index + 1;
  progress.sentCommit = index;
}

/** Records a MsgApp with `count` entries from `next` on, `bytes` large in total. */
export function noteSentEntries(progress: Progress, count: number, bytes: number): void {
  switch (progress.state) {
    case 'StateReplicate':
      if (count > 0) {
        progress.next += count;
        addInflight(progress.inflights, progress.next - 1, bytes);
      }
      // A message that fills the window, or is sent into a full one, is the last one until a response or heartbeat.
      progress.isAppendPaused = isInflightsFull(progress.inflights);
      return;
    case 'StateProbe':
      if (count > 0) progress.isAppendPaused = true;
      return;
    case 'StateSnapshot':
      assert(false, 'no entries are sent to a member that waits for a snapshot');
      return;
    default:
      unreachable(progress.state);
  }
}

/** Reports whether this commit index is new to the member, and the member was sent entries that it could commit. */
export function canBumpCommit(progress: Progress, commit: number): boolean {
  return commit > progress.sentCommit && progress.sentCommit < progress.next - 1;
}

/** Records that the member has all entries up to `index`. Returns false when that was already known. */
export function maybeUpdate(progress: Progress, index: number): boolean {
  if (index <= progress.match) return false;
  progress.match = index;
  progress.next = Math.max(progress.next, index + 1);
  progress.isAppendPaused = false;
  return true;
}

/**
 * Moves `next` back after a refused MsgApp. `matchHint` is the highest index at which the logs may match. Returns false
 * if the refusal is outdated.
 */
export function maybeDecrease(progress: Progress, rejected: number, matchHint: number): boolean {
  if (progress.state === 'StateReplicate') {
    if (rejected <= progress.match) return false;
    progress.next = progress.match + 1;
    lowerSentCommit(progress);
    return true;
  }
  // Probes are sent one at a time, so only a refusal of the last one is current.
  if (progress.next - 1 !== rejected) return false;
  progress.next = Math.max(Math.min(rejected, matchHint + 1), progress.match + 1);
  lowerSentCommit(progress);
  progress.isAppendPaused = false;
  return true;
}

/** Reports whether no MsgApp may be sent. */
export function isPaused(progress: Progress): boolean {
  return progress.state === 'StateSnapshot' || progress.isAppendPaused;
}

/** The members by role. Never changed in place. */
export interface TrackerConfig {
  readonly voters: JointQuorum;
  readonly learners: ReadonlySet<MemberId>;
  readonly learnersNext: ReadonlySet<MemberId>;
  /** In a joint configuration: the leader leaves it automatically once it is applied. */
  readonly autoLeave: boolean;
}

/** Keys in ascending order. */
export type ProgressMap = ReadonlyMap<MemberId, Progress>;

/** The configuration, each member's progress, and the votes of the current election. */
export interface Tracker {
  config: TrackerConfig;
  progress: ProgressMap;
  readonly votes: Map<MemberId, boolean>;
  readonly maxInflightMessages: number;
  readonly maxInflightBytes: number;
}

const NOBODY: ReadonlySet<MemberId> = new Set();

const EMPTY_CONFIG: TrackerConfig = {
  voters: { incoming: NOBODY, outgoing: NOBODY },
  learners: NOBODY,
  learnersNext: NOBODY,
  autoLeave: false,
};

/** Creates an empty tracker; the limits apply to every member added later. */
export function createTracker(maxInflightMessages: number, maxInflightBytes: number): Tracker {
  return {
    config: EMPTY_CONFIG,
    progress: new Map(),
    votes: new Map(),
    maxInflightMessages,
    maxInflightBytes,
  };
}

export function isJoint(config: TrackerConfig): boolean {
  return config.voters.outgoing.size > 0;
}

export function confStateOf(config: TrackerConfig): ConfState {
  return {
    voters: sortedIds(config.voters.incoming),
    votersOutgoing: sortedIds(config.voters.outgoing),
    learners: sortedIds(config.learners),
    learnersNext: sortedIds(config.learnersNext),
    autoLeave: config.autoLeave,
  };
}

/** Reports whether that member is the only voter and no joint configuration is active. */
export function isSoleVoter(config: TrackerConfig, id: MemberId): boolean {
  const { incoming, outgoing } = config.voters;
  return outgoing.size === 0 && incoming.size === 1 && incoming.has(id);
}

/** Returns the highest index held by a quorum. */
export function trackerCommittedIndex(tracker: Tracker): number {
  return jointCommittedIndex(tracker.config.voters, (id) => tracker.progress.get(id)?.match);
}

/** Reports whether a quorum was heard from since the last check. */
export function isQuorumActive(tracker: Tracker): boolean {
  const votes = new Map<MemberId, boolean>();
  for (const [id, progress] of tracker.progress) {
    if (!progress.isLearner) votes.set(id, progress.isRecentlyActive);
  }
  return jointVoteResult(tracker.config.voters, votes) === 'VoteWon';
}

export function votersOf(tracker: Tracker): readonly MemberId[] {
  return jointVoters(tracker.config.voters);
}

/** Reports whether `id` is a voter, including outgoing voters. */
export function isVoter(tracker: Tracker, id: MemberId): boolean {
  return isJointVoter(tracker.config.voters, id);
}

export function resetVotes(tracker: Tracker): void {
  tracker.votes.clear();
}

/** Records a member's vote; only the first one counts. */
export function recordVote(tracker: Tracker, id: MemberId, isGranted: boolean): void {
  if (!tracker.votes.has(id)) tracker.votes.set(id, isGranted);
}

export function tallyVotes(tracker: Tracker): VoteResult {
  return jointVoteResult(tracker.config.voters, tracker.votes);
}
