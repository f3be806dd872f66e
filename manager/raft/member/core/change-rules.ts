import { SkepError } from '../../../../lib/errors.ts';
import type { MemberChange } from '../../core/confchange.ts';
import type { MemberId } from '../../core/entry.ts';
import type { RaftStatus } from '../../core/status.ts';
import type { MembershipRequest } from '../thread-messages.ts';

/** How many entries a learner may lack when it becomes a voter. A voter further behind could delay commits. */
const MAX_PROMOTION_LAG = 256;

/**
 * Validates a membership request against the leader's `status`, and returns the change to propose. Throws
 * FAILED_PRECONDITION when the remaining active voters would be no quorum or a learner is too far behind, NOT_FOUND for
 * an unknown member, and ALREADY_EXISTS when the member to add exists.
 */
export function planChange(status: RaftStatus, request: MembershipRequest): MemberChange {
  const { memberId, kind } = request;
  const { voters, learners } = status.confState;
  const isMember = voters.includes(memberId) || learners.includes(memberId);
  if (kind === 'add') {
    if (isMember) throw new SkepError('ALREADY_EXISTS', `member ${memberId} already exists`);
    return { kind: 'add-learner', memberId };
  }
  if (!isMember) throw new SkepError('NOT_FOUND', `this cluster has no member ${memberId}`);
  if (kind === 'announce') return { kind: 'update', memberId };
  if (kind === 'promote') {
    checkCaughtUp(status, memberId);
    return { kind: 'add-voter', memberId };
  }
  if (voters.includes(memberId)) checkQuorumWithout(status, memberId);
  return { kind: kind === 'remove' ? 'remove' : 'add-learner', memberId };
}

function checkCaughtUp(status: RaftStatus, memberId: MemberId): void {
  const progress = status.progress.get(memberId);
  const lag = status.lastIndex - (progress?.match ?? 0);
  const isReplicating = progress?.state === 'StateReplicate' && progress.isRecentlyActive;
  if (isReplicating && lag <= MAX_PROMOTION_LAG) return;
  throw new SkepError('FAILED_PRECONDITION', `member ${memberId} is still ${lag} log entries behind`, {
    help: 'promote it once it has caught up',
  });
}

/** Throws unless a quorum of the remaining voters is active. The leader always is. */
function checkQuorumWithout(status: RaftStatus, memberId: MemberId): void {
  const remaining = status.confState.voters.filter((voter) => voter !== memberId);
  if (remaining.length === 0) {
    throw new SkepError('FAILED_PRECONDITION', `member ${memberId} is the last voter`, {
      help: 'promote another member first',
    });
  }
  const active = remaining.filter(
    (voter) => voter === status.id || status.progress.get(voter)?.isRecentlyActive === true,
  );
  if (active.length > remaining.length / 2) return;
  throw new SkepError(
    'FAILED_PRECONDITION',
    `without member ${memberId}, only ${active.length} of ${remaining.length} voters are reachable, which is not a quorum`,
    { help: 'restart or replace the unreachable members first' },
  );
}

/** Returns the best new leader: the other active voter with the most entries. Undefined if there is none. */
export function bestTransferee(status: RaftStatus): MemberId | undefined {
  let best: MemberId | undefined;
  let bestMatch = -1;
  for (const voter of status.confState.voters) {
    const progress = status.progress.get(voter);
    if (voter === status.id || progress?.isRecentlyActive !== true || progress.match <= bestMatch) continue;
    best = voter;
    bestMatch = progress.match;
  }
  return best;
}
