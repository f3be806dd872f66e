import type { SkepError } from '../../lib/errors.ts';
import { createListeners } from '../../lib/listeners.ts';
import type { Clock, Log } from '../../lib/seams.ts';
import { createStore } from '../store/memory-store.ts';
import type { Replica, ReplicaLeadership } from '../store/replica.ts';
import type { Store, WriteGuard } from '../store/store.ts';
import type { MemberId } from './core/entry.ts';
import { type Leadership, type Member, type MemberOptions, startMember } from './member/member.ts';
import type { MemberTls } from './member/transport-settings.ts';
import type { MemberAddress } from './snapshot-envelope.ts';

export interface RaftReplicaOptions {
  /** The folder for log and snapshots; created if missing. Only one process may use it. */
  readonly folder: string;
  /** The key or keys that encrypt the files: see MemberOptions. */
  readonly key: MemberOptions['key'];
  readonly raftId: MemberId;
  readonly nodeId: string;
  readonly guard: WriteGuard;
  /** The members known in advance, including this one, by raft id. */
  readonly peers: Readonly<Record<string, MemberAddress>>;
  /** True on the first manager of a new cluster, whose folder is empty. */
  readonly isFirst: boolean;
  /** `host:port` to listen on. */
  readonly listen: string;
  readonly tls: MemberTls;
  /** Called when the member has stopped because its data or disk is damaged. */
  readonly onFailure: (error: SkepError) => void;
  readonly clock: Clock;
  readonly log: Log;
}

/** A store replicated by the managers themselves. */
export interface RaftReplica extends Replica {
  readonly member: Member;
}

/** Starts this manager's Raft member and store. Resolves once the state on disk is restored. */
export async function startRaftReplica(options: RaftReplicaOptions): Promise<RaftReplica> {
  const { folder, key, raftId, peers, isFirst, listen, tls, onFailure, clock, log } = options;
  const store = createStore({ guard: options.guard, nowMs: clock.nowMs, log });
  const listeners = createListeners<[leadership: ReplicaLeadership]>();
  const toReplicaLeadership = (leadership: Leadership): ReplicaLeadership => ({
    isLeader: leadership.isLeader,
    leaderId: leaderIdOf(store, options, leadership),
    term: leadership.term,
  });
  const member = await startMember({
    folder,
    key,
    id: raftId,
    peers,
    ...(isFirst ? { bootstrapVoters: [raftId] } : {}),
    transport: { listen, tls },
    apply: store.apply,
    snapshot: store.snapshot,
    restore: store.restore,
    onLeadership: (leadership) => listeners.call(toReplicaLeadership(leadership)),
    onFailure,
    log,
  });
  store.connect(member);
  return {
    store,
    member,
    leadership: () => toReplicaLeadership(member.leadership()),
    onLeadership: listeners.add,
    readBarrier: async () => {
      await member.readIndex();
    },
    close: async () => {
      await member.close();
      store.close();
    },
  };
}

/** Returns the leader's node id; null when there is no known leader or the store does not contain it yet. */
function leaderIdOf(store: Store, options: RaftReplicaOptions, leadership: Leadership): string | null {
  if (leadership.leader === 0) return null;
  if (leadership.leader === options.raftId) return options.nodeId;
  for (const node of store.view().nodes.values()) {
    if (node.manager?.raftId === leadership.leader) return node.id;
  }
  return null;
}
