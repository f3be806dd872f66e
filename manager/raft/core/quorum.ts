import { quorumOf } from '../../../lib/cluster/nodes.ts';
import type { MemberId } from './entry.ts';

/** Voters of which a majority decides. The empty set (the unused half of a joint quorum) agrees to everything. */
type MajorityQuorum = ReadonlySet<MemberId>;

export type VoteResult = 'VotePending' | 'VoteLost' | 'VoteWon';

/** Returns the index up to which a member is known to hold the log; undefined when unknown. */
export type AckedIndex = (id: MemberId) => number | undefined;

/** Returns the highest index held by a majority; Infinity for an empty quorum. */
export function majorityCommittedIndex(voters: MajorityQuorum, acked: AckedIndex): number {
  if (voters.size === 0) return Number.POSITIVE_INFINITY;
  const indexes: number[] = [];
  for (const id of voters) indexes.push(acked(id) ?? 0);
  indexes.sort((left, right) => right - left);
  return indexes[quorumOf(voters.size) - 1] ?? 0;
}

/** Returns VoteWon once a majority said yes, VoteLost once that is impossible. `votes` has the answers so far. */
export function majorityVoteResult(
  voters: MajorityQuorum,
  votes: ReadonlyMap<MemberId, boolean>,
): VoteResult {
  if (voters.size === 0) return 'VoteWon';
  let granted = 0;
  let missing = 0;
  for (const id of voters) {
    const vote = votes.get(id);
    if (vote === undefined) missing++;
    else if (vote) granted++;
  }
  const needed = quorumOf(voters.size);
  if (granted >= needed) return 'VoteWon';
  return granted + missing >= needed ? 'VotePending' : 'VoteLost';
}

/** Two quorums that must both agree (Raft thesis, section 4.3); `outgoing` is empty outside of a change. */
export interface JointQuorum {
  readonly incoming: MajorityQuorum;
  readonly outgoing: MajorityQuorum;
}

export function jointCommittedIndex(quorum: JointQuorum, acked: AckedIndex): number {
  return Math.min(
    majorityCommittedIndex(quorum.incoming, acked),
    majorityCommittedIndex(quorum.outgoing, acked),
  );
}

/** Returns VoteWon when the vote is won in both quorums, VoteLost when it is lost in either. */
export function jointVoteResult(quorum: JointQuorum, votes: ReadonlyMap<MemberId, boolean>): VoteResult {
  const incoming = majorityVoteResult(quorum.incoming, votes);
  const outgoing = majorityVoteResult(quorum.outgoing, votes);
  if (incoming === outgoing) return incoming;
  return incoming === 'VoteLost' || outgoing === 'VoteLost' ? 'VoteLost' : 'VotePending';
}

/** Returns the voters of both quorums, sorted. */
export function jointVoters(quorum: JointQuorum): readonly MemberId[] {
  return sortedIds(new Set([...quorum.incoming, ...quorum.outgoing]));
}

export function isJointVoter(quorum: JointQuorum, id: MemberId): boolean {
  return quorum.incoming.has(id) || quorum.outgoing.has(id);
}

export function sortedIds(ids: Iterable<MemberId>): readonly MemberId[] {
  return [...ids].sort((left, right) => left - right);
}
