import type { MemberId } from './entry.ts';
import { firstIndex, lastIndex } from './log/raft-log.ts';
import type { ConfState, HardState, SoftState } from './message.ts';
import { hardStateOf, type RaftState, softStateOf } from './state.ts';
import { confStateOf, isInflightsFull, isPaused, type Progress, type ProgressState } from './tracker.ts';

/** A leader's view of one member, for display. */
export interface ProgressStatus {
  readonly match: number;
  readonly next: number;
  readonly state: ProgressState;
  readonly isLearner: boolean;
  readonly isPaused: boolean;
  readonly isRecentlyActive: boolean;
  /** The index of the snapshot being sent; 0 if there is none. */
  readonly pendingSnapshot: number;
  readonly inflightMessages: number;
  readonly isInflightFull: boolean;
}

/** A copy of a member's state, for display and for the surrounding node. */
export interface RaftStatus extends HardState, SoftState {
  readonly id: MemberId;
  readonly confState: ConfState;
  readonly applied: number;
  readonly firstIndex: number;
  readonly lastIndex: number;
  readonly leadTransferee: MemberId;
  readonly electionElapsed: number;
  readonly randomizedElectionTicks: number;
  /** In ascending order of ids; empty unless this member is leader. */
  readonly progress: ReadonlyMap<MemberId, ProgressStatus>;
}

export function progressStatusOf(progress: Progress): ProgressStatus {
  return {
    match: progress.match,
    next: progress.next,
    state: progress.state,
    isLearner: progress.isLearner,
    isPaused: isPaused(progress),
    isRecentlyActive: progress.isRecentlyActive,
    pendingSnapshot: progress.pendingSnapshot,
    inflightMessages: progress.inflights.count,
    isInflightFull: isInflightsFull(progress.inflights),
  };
}

export function statusOf(state: RaftState): RaftStatus {
  const progress = new Map<MemberId, ProgressStatus>();
  if (state.role === 'StateLeader') {
    for (const [id, memberProgress] of state.tracker.progress) {
      progress.set(id, progressStatusOf(memberProgress));
    }
  }
  return {
    id: state.settings.id,
    ...hardStateOf(state),
    ...softStateOf(state),
    confState: confStateOf(state.tracker.config),
    applied: state.log.applied,
    firstIndex: firstIndex(state.log),
    lastIndex: lastIndex(state.log),
    leadTransferee: state.leadTransferee,
    electionElapsed: state.electionElapsed,
    randomizedElectionTicks: state.randomizedElectionTicks,
    progress,
  };
}
