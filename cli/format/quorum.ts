import { quorumOf } from '../../lib/cluster/nodes.ts';
import { counted } from '../../lib/text/units.ts';
import type { NodeInfo, QuorumInfo, QuorumMember } from '../../proto/messages.ts';

/**
 * Returns the problem and its remedy when this manager sees no quorum; otherwise undefined. Only a leader knows which
 * managers are reachable, so without a leader the message only states how many are required.
 */
export function quorumProblem(quorum: QuorumInfo): string | undefined {
  if (quorum.storeAddress !== '') {
    if (quorum.leaderId !== '') return undefined;
    return `no manager is the leader; check whether the store is available: ${quorum.storeAddress}`;
  }
  const voters = quorum.members.filter(({ voter }) => voter);
  const needed = quorumOf(voters.length);
  const lost = voters.filter((member) => member.reachable === false).length;
  if (quorum.leaderId !== '' && voters.length - lost >= needed) return undefined;
  const counts =
    quorum.leaderId === ''
      ? `no manager is the leader: ${needed} of ${counted(voters.length, 'voting manager')} must reach each other`
      : `only ${voters.length - lost} of ${counted(voters.length, 'voting manager')} can be reached, and the quorum needs ${needed}`;
  return (
    `${counts}. Start the missing managers; if they are permanently lost, ` +
    "run 'skep swarm init --force-new-cluster' on this node"
  );
}

function reachabilityOf(member: QuorumMember, info: NodeInfo): string {
  if (member.nodeId === info.nodeId) return 'this node';
  if (member.reachable === undefined) return '';
  return member.reachable ? 'reachable' : 'unreachable';
}

function memberLine(member: QuorumMember, info: NodeInfo, quorum: QuorumInfo): string {
  const vote = member.voter ? 'voter' : 'learner';
  const leads = member.nodeId !== '' && member.nodeId === quorum.leaderId;
  const details = [
    // With an external store, managers do not vote.
    quorum.storeAddress === '' ? vote : '',
    leads ? 'leader' : '',
    reachabilityOf(member, info),
  ].filter((word) => word !== '');
  const name = member.nodeId || `raft id ${member.raftId}`;
  return `    ${[name, member.raftAddress].filter((part) => part !== '').join(' ')} (${details.join(', ')})`;
}

function roleOf(info: NodeInfo, quorum: QuorumInfo): string {
  if (quorum.leaderId !== '' && quorum.leaderId === info.nodeId) return 'leader';
  const self = quorum.members.find(({ raftId }) => raftId === quorum.raftId);
  return self?.voter === false ? 'learner' : 'follower';
}

/** Returns the raft lines of `skep info` for a manager; none for a worker. */
export function quorumLines(info: NodeInfo): readonly string[] {
  const { quorum } = info;
  if (quorum === undefined) return [];
  const problem = quorumProblem(quorum);
  return [
    '  Quorum:',
    ...(quorum.storeAddress === '' ? [] : [`   Store: ${quorum.storeAddress}`]),
    `   Role: ${roleOf(info, quorum)}`,
    `   Leader: ${quorum.leaderId || 'none'}`,
    `   Term: ${quorum.term}`,
    `   Applied Index: ${quorum.appliedIndex}`,
    ...(quorum.members.length === 0
      ? []
      : ['   Members:', ...quorum.members.map((member) => memberLine(member, info, quorum))]),
    ...(problem === undefined ? [] : [`   Error: ${problem}`]),
  ];
}
