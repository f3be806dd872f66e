import { quorumOf } from '../../../lib/cluster/nodes.ts';
import type { Change, ManagerStatus, Node } from '../../../lib/domain/objects.ts';
import { highestRaftId } from '../../../lib/identifiers.ts';
import { pauseAfterMs, type RetryPauses } from '../../../lib/time/timing.ts';
import type { StoreView } from '../../store/store.ts';
import type { QuorumMemberState } from '../quorum-control.ts';

/** After this time without contact, a member counts as unreachable. Raft itself forgets contacts after 1 to 2 s. */
export const UNREACHABLE_AFTER_MS = 3_000;

type Reachability = 'unknown' | 'unreachable' | 'reachable';

interface LastContact {
  /** When the member was last reachable or, if it never was, when it was first observed. */
  readonly atMs: number;
  readonly wasReachable: boolean;
}

/** The last contact with each member, by Raft ID. */
export type LastContacts = ReadonlyMap<number, LastContact>;

/** A member with the reachability that users see, which ignores short interruptions. */
export interface ObservedMember extends QuorumMemberState {
  readonly reachability: Reachability;
}

/** Returns the current members with their status, and the updated contacts for the next call. */
export function observeMembers(
  earlier: LastContacts,
  members: readonly QuorumMemberState[],
  nowMs: number,
): { readonly lastContacts: LastContacts; readonly members: readonly ObservedMember[] } {
  const lastContacts = new Map<number, LastContact>();
  const observed = members.map((member): ObservedMember => {
    const contact = member.isReachable
      ? { atMs: nowMs, wasReachable: true }
      : (earlier.get(member.raftId) ?? { atMs: nowMs, wasReachable: false });
    lastContacts.set(member.raftId, contact);
    const isSilent = nowMs - contact.atMs >= UNREACHABLE_AFTER_MS;
    if (isSilent) return { ...member, reachability: 'unreachable' };
    return { ...member, reachability: contact.wasReachable ? 'reachable' : 'unknown' };
  });
  return { lastContacts, members: observed };
}

/**
 * Reports whether the voters without this member still have a quorum of members for which `isAvailable` returns true.
 * Always true for a learner, and false for the last voter.
 */
export function keepsQuorumWithout(
  members: readonly ObservedMember[],
  raftId: number,
  isAvailable: (member: ObservedMember) => boolean,
): boolean {
  const voters = members.filter(({ isVoter }) => isVoter);
  if (!voters.some((voter) => voter.raftId === raftId)) return true;
  const remaining = voters.filter((voter) => voter.raftId !== raftId);
  return remaining.filter(isAvailable).length >= quorumOf(remaining.length);
}

/** Reports whether the member is reachable at this moment. Unlike `reachability`, false in a short outage. */
export function isReachableNow({ isReachable }: ObservedMember): boolean {
  return isReachable;
}

/** Returns why a member must be removed; undefined if it belongs to the quorum or the store may be outdated. */
function reasonToRemove(view: StoreView, member: ObservedMember): string | undefined {
  // IDs are stored before the member is added. A higher ID than all stored ones means that this view is outdated.
  if (member.raftId > highestRaftId(view)) return undefined;
  const owner = [...view.nodes.values()].find((node) => isMemberOf(member, node));
  if (owner !== undefined) return owner.spec.role === 'manager' ? undefined : 'its node is now a worker';
  return view.nodes.has(member.nodeId)
    ? 'its node returned as another member'
    : 'its node was removed from the cluster';
}

function isMemberOf(member: ObservedMember, node: Node): boolean {
  return member.raftId === node.manager?.raftId;
}

const PAUSES: RetryPauses = { firstMs: 500, longestMs: 5_000 };

interface Attempts {
  readonly count: number;
  readonly nextAtMs: number;
  readonly reason: string;
}

/** Tracks failures, for retries with increasing delays and a single log message. */
export type RetryPlan = ReturnType<typeof createRetryPlan>;

export function createRetryPlan() {
  const attempts = new Map<string, Attempts>();
  return {
    mayTry: (key: string, nowMs: number) => (attempts.get(key)?.nextAtMs ?? 0) <= nowMs,
    /** Returns the number of consecutive failures, and whether the reason differs from the previous one. */
    failed(
      key: string,
      reason: string,
      nowMs: number,
    ): { readonly count: number; readonly isNewReason: boolean } {
      const earlier = attempts.get(key);
      const count = (earlier?.count ?? 0) + 1;
      attempts.set(key, { count, nextAtMs: nowMs + pauseAfterMs(PAUSES, count), reason });
      return { count, isNewReason: earlier?.reason !== reason };
    },
    /** Records a success. The same step is still delayed, so that a step without effect cannot cause a busy loop. */
    succeeded(key: string, nowMs: number) {
      attempts.set(key, { count: 0, nextAtMs: nowMs + PAUSES.firstMs, reason: '' });
    },
    keepOnly(keys: readonly string[]) {
      for (const key of attempts.keys()) if (!keys.includes(key)) attempts.delete(key);
    },
  };
}

/** One step of a membership change. */
export type QuorumAction =
  | { readonly kind: 'announce'; readonly raftId: number; readonly raftAddress: string }
  | { readonly kind: 'promote'; readonly raftId: number; readonly nodeId: string }
  | { readonly kind: 'remove'; readonly raftId: number; readonly nodeId: string; readonly reason: string }
  | { readonly kind: 'transfer'; readonly raftId: number; readonly reason: string };

export interface QuorumDecision {
  /** The new status of managers in the store. */
  readonly changes: readonly Change[];
  /** The next steps, most urgent first. Only run the first one, then decide again. */
  readonly actions: readonly QuorumAction[];
  /** Removals that are not possible yet, each as a sentence for the log. */
  readonly blocked: readonly string[];
}

interface QuorumSelf {
  readonly nodeId: string;
  readonly raftId: number;
}

/** Compares the managers in the store with the members of the quorum. After each step, a quorum is still reachable. */
export function decideQuorum(
  view: StoreView,
  members: readonly ObservedMember[],
  self: QuorumSelf,
): QuorumDecision {
  const changes = [...view.nodes.values()].flatMap((node) =>
    changeStatus(node, nextStatus(node, members, self)),
  );
  return { changes, ...decideActions(view, members, self) };
}

/**
 * Returns the new status of managers when the state is in etcd, so that there are no Raft members. Each node with the
 * role manager is a manager, and counts as reachable while its agent is connected.
 */
export function decideWithoutQuorum(view: StoreView, leaderNodeId: string): readonly Change[] {
  return [...view.nodes.values()].flatMap((node) => {
    if (node.manager === undefined) return [];
    if (node.spec.role !== 'manager') return changeStatus(node, undefined);
    const leader = node.id === leaderNodeId;
    const reachability = leader ? 'reachable' : reachabilityOfSession(node);
    return changeStatus(node, { ...node.manager, leader, reachability });
  });
}

function reachabilityOfSession({ status }: Node): Reachability {
  if (status.state === 'ready') return 'reachable';
  return status.state === 'unknown' ? 'unknown' : 'unreachable';
}

/** Returns the change that gives a node this status as a manager, or none if it has that status. */
function changeStatus(node: Node, manager: ManagerStatus | undefined): readonly Change[] {
  const current = node.manager;
  if (
    current?.leader === manager?.leader &&
    current?.reachability === manager?.reachability &&
    (current === undefined) === (manager === undefined)
  ) {
    return [];
  }
  const { manager: _former, ...worker } = node;
  return [{ kind: 'put', object: manager === undefined ? worker : { ...worker, manager } }];
}

function nextStatus(
  node: Node,
  members: readonly ObservedMember[],
  self: QuorumSelf,
): ManagerStatus | undefined {
  if (node.manager === undefined) return undefined;
  const isWorker = node.spec.role !== 'manager';
  const member = members.find((candidate) => isMemberOf(candidate, node));
  if (isWorker && member === undefined && !members.some(({ nodeId }) => nodeId === node.id)) return undefined;
  // Until a new leader has heard from a member, the status from the previous leader stays.
  const isUnknown = member?.reachability === 'unknown';
  const reachability = isUnknown ? node.manager.reachability : (member?.reachability ?? 'unknown');
  return { ...node.manager, leader: node.id === self.nodeId, reachability };
}

function decideActions(
  view: StoreView,
  members: readonly ObservedMember[],
  self: QuorumSelf,
): Pick<QuorumDecision, 'actions' | 'blocked'> {
  const remaining = members.filter((member) => reasonToRemove(view, member) === undefined);
  const announcements = remaining.flatMap((member) => decideAnnouncement(view, member));
  const promotions = remaining
    .filter((member) => !member.isVoter && member.isCaughtUp && member.isReachable)
    .map(({ raftId, nodeId }): QuorumAction => ({ kind: 'promote', raftId, nodeId }));
  const removals: QuorumAction[] = [];
  const urgentRemovals: QuorumAction[] = [];
  const transfers: QuorumAction[] = [];
  const blocked: string[] = [];
  for (const member of members) {
    const reason = reasonToRemove(view, member);
    if (reason === undefined) continue;
    const { raftId, nodeId } = member;
    if (!keepsQuorumWithout(members, raftId, isReachableNow)) {
      // Some voters may be unreachable only for a moment, so log nothing before the next check.
      if (keepsQuorumWithout(members, raftId, ({ reachability }) => reachability === 'reachable')) continue;
      blocked.push(
        `Member ${raftId} of node ${nodeId} cannot be removed yet, although ${reason}: too few voters would be reachable.`,
      );
    } else if (raftId === self.raftId) {
      transfers.push(...decideTransfer(remaining, reason));
    } else {
      // An unreachable member makes a quorum harder to reach, so remove it before adding another.
      const list = member.reachability === 'reachable' ? removals : urgentRemovals;
      list.push({ kind: 'remove', raftId, nodeId, reason });
    }
  }
  return {
    actions: [...announcements, ...urgentRemovals, ...promotions, ...removals, ...transfers],
    blocked,
  };
}

/** Changes the address of a member to the one in the store, which the manager itself has reported. */
function decideAnnouncement(view: StoreView, member: ObservedMember): readonly QuorumAction[] {
  const owner = [...view.nodes.values()].find((node) => isMemberOf(member, node));
  const { raftId } = member;
  const raftAddress = owner?.manager?.raftAddress ?? '';
  return raftAddress === '' || raftAddress === member.raftAddress
    ? []
    : [{ kind: 'announce', raftId, raftAddress }];
}

/** The leader cannot remove itself from the quorum. It transfers leadership, and the next leader removes it. */
function decideTransfer(remaining: readonly ObservedMember[], reason: string): readonly QuorumAction[] {
  const successors = remaining.filter(({ isVoter, isReachable }) => isVoter && isReachable);
  const successor = successors.find(({ isCaughtUp }) => isCaughtUp) ?? successors[0];
  return successor === undefined ? [] : [{ kind: 'transfer', raftId: successor.raftId, reason }];
}
