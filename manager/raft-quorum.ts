import type { QuorumMember } from '../proto/messages.ts';
import type { QuorumControl, QuorumMemberState } from './quorum/quorum-control.ts';
import type { Member } from './raft/member/member.ts';
import type { MemberStatus } from './raft/member/thread-messages.ts';
import type { StoreView } from './store/store.ts';

/** A learner with at most this many missing entries can become a voter. */
const CAUGHT_UP_ENTRIES = 256;

/** Returns the Raft members. Only the leader tracks progress; on a follower, others appear unreachable and behind. */
export function membersOf(status: MemberStatus): readonly QuorumMemberState[] {
  const { voters, votersOutgoing, learners, learnersNext } = status.confState;
  const ids = new Set([...voters, ...votersOutgoing, ...learners, ...learnersNext]);
  return [...ids]
    .sort((left, right) => left - right)
    .map((raftId) => {
      const progress = status.progress.get(raftId);
      const isSelf = raftId === status.id;
      return {
        raftId,
        raftAddress: status.addresses[raftId]?.address ?? '',
        nodeId: status.addresses[raftId]?.commonName ?? '',
        isVoter: voters.includes(raftId) || votersOutgoing.includes(raftId),
        isReachable: isSelf || progress?.isRecentlyActive === true,
        isCaughtUp:
          isSelf ||
          (progress?.state === 'StateReplicate' && progress.match >= status.commit - CAUGHT_UP_ENTRIES),
      };
    });
}

/** Returns the managers in the store as voters. Used when etcd stores the state, so that there is no Raft status. */
export function membersInStore({ nodes }: StoreView): readonly QuorumMember[] {
  return [...nodes.values()].flatMap(({ id, manager }) => {
    if (manager === undefined) return [];
    const { raftId, raftAddress, reachability } = manager;
    return [{ raftId, nodeId: id, raftAddress, voter: true, reachable: reachability === 'reachable' }];
  });
}

export function quorumControlOf(member: Member, raftId: number): QuorumControl {
  return {
    raftId,
    members: async () => membersOf(await member.status()),
    add: ({ raftId: added, raftAddress, nodeId }) =>
      member.addMember(added, { address: raftAddress, commonName: nodeId }),
    promote: (promoted) => member.promote(promoted),
    remove: (removed) => member.removeMember(removed),
    announce: async (moved, raftAddress) => {
      const commonName = (await member.status()).addresses[moved]?.commonName;
      await member.announceAddress(moved, {
        address: raftAddress,
        ...(commonName === undefined ? {} : { commonName }),
      });
    },
    transfer: async (to) => {
      await member.transferLeadership(to ?? (await mostUpToDateVoter(member)));
    },
  };
}

/** Returns the Raft ID of the recently active voter with the longest log, other than this member; 0 if none. */
async function mostUpToDateVoter(member: Member): Promise<number> {
  const { id, confState, progress } = await member.status();
  let best = { id: 0, match: -1 };
  for (const [voterId, { match, isRecentlyActive }] of progress) {
    if (voterId === id || !confState.voters.includes(voterId) || !isRecentlyActive) continue;
    if (match > best.match) best = { id: voterId, match };
  }
  return best.id;
}
