import type { Cluster, ManagerStatus, Node } from '../../../lib/domain/objects.ts';
import { SkepError } from '../../../lib/errors.ts';
import type { ObservedMember } from '../../../manager/quorum/core/members.ts';
import type { QuorumControl } from '../../../manager/quorum/quorum-control.ts';
import { clusterObject, nodeObject } from '../dispatcher/cluster-fixture.ts';

export const CLUSTER: Cluster = { ...clusterObject(), lastRaftId: 9 };

/** Returns the node of a manager with this Raft id. */
export function managerNode(id: string, raftId: number, status: Partial<ManagerStatus> = {}): Node {
  return nodeObject(id, {
    spec: { role: 'manager', availability: 'active', labels: {} },
    manager: {
      raftId,
      address: `${id}:2377`,
      raftAddress: `${id}:2378`,
      leader: false,
      reachability: 'reachable',
      ...status,
    },
  });
}

export function demoted(node: Node): Node {
  return { ...node, spec: { ...node.spec, role: 'worker' } };
}

/** Returns a reachable voter. */
export function voter(raftId: number, nodeId: string, changes: Partial<ObservedMember> = {}): ObservedMember {
  return {
    raftId,
    nodeId,
    raftAddress: `${nodeId}:2378`,
    isVoter: true,
    isCaughtUp: true,
    isReachable: true,
    reachability: 'reachable',
    ...changes,
  };
}

interface ModelMember {
  readonly raftId: number;
  readonly nodeId: string;
  raftAddress: string;
  isVoter: boolean;
  isUp: boolean;
}

/**
 * Simulates the members of Raft. `violations` lists errors: a change without a quorum of running voters afterwards, a
 * repeated id, a leader that removes itself, or a transfer of leadership to a member that cannot lead.
 */
export function createModelQuorum(own: { readonly raftId: number; readonly nodeId: string }) {
  const members = new Map<number, ModelMember>();
  const steps: string[] = [];
  const violations: string[] = [];
  const check = (holds: boolean, what: string): void => {
    if (!holds) violations.push(what);
  };
  const usedIds: number[] = [];
  let refusals: SkepError[] = [];
  const put = (raftId: number, nodeId: string, isVoter: boolean): void => {
    check(!usedIds.includes(raftId), `raft id ${raftId} is used once`);
    usedIds.push(raftId);
    members.set(raftId, { raftId, nodeId, raftAddress: `${nodeId}:2378`, isVoter, isUp: true });
  };
  const find = (raftId: number): ModelMember => {
    const member = members.get(raftId);
    if (member === undefined) throw new SkepError('NOT_FOUND', `member ${raftId} does not exist`);
    return member;
  };
  const hasQuorum = (): boolean => {
    const voters = [...members.values()].filter(({ isVoter }) => isVoter);
    return voters.filter(({ isUp }) => isUp).length > voters.length / 2;
  };
  const step = (text: string, change: () => void): void => {
    const refusal = refusals.shift();
    if (refusal !== undefined) throw refusal;
    change();
    steps.push(text);
    check(hasQuorum(), `a quorum remains after: ${steps.join(', ')}`);
  };
  put(own.raftId, own.nodeId, true);
  let leader = own.raftId;
  const control: QuorumControl = {
    get raftId() {
      return leader;
    },
    members: async () =>
      [...members.values()].map(({ isUp, ...member }) => ({
        ...member,
        isReachable: isUp,
        isCaughtUp: isUp,
      })),
    add: async ({ raftId, nodeId, raftAddress }) =>
      step(`add ${raftId}`, () => {
        put(raftId, nodeId, false);
        find(raftId).raftAddress = raftAddress;
      }),
    promote: async (raftId) =>
      step(`promote ${raftId}`, () => {
        find(raftId).isVoter = true;
      }),
    remove: async (raftId) =>
      step(`remove ${raftId}`, () => {
        check(raftId !== leader, 'the leader does not remove itself');
        find(raftId);
        members.delete(raftId);
      }),
    announce: async (raftId, raftAddress) =>
      step(`announce ${raftId} ${raftAddress}`, () => {
        find(raftId).raftAddress = raftAddress;
      }),
    transfer: async (raftId = 0) =>
      step(`transfer ${raftId}`, () => {
        check(find(raftId).isVoter && find(raftId).isUp, 'leadership moves to a running voter');
        leader = raftId;
      }),
  };
  return {
    control,
    members,
    steps,
    violations,
    put,
    hasQuorum,
    lead(raftId: number) {
      leader = raftId;
    },
    /** The next changes fail with these errors. */
    refuse(...errors: readonly SkepError[]) {
      refusals = [...refusals, ...errors];
    },
  };
}

export type ModelQuorum = ReturnType<typeof createModelQuorum>;
