/** A member of the quorum, as the leader sees it. */
export interface QuorumMemberState {
  readonly raftId: number;
  /** host:port for replication. */
  readonly raftAddress: string;
  readonly nodeId: string;
  readonly isVoter: boolean;
  /** True after contact within an election timeout, and always for the leader itself. */
  readonly isReachable: boolean;
  /** True when it has nearly all committed entries and can become a voter. */
  readonly isCaughtUp: boolean;
}

/** The leader's access to the quorum. Absent with etcd. */
export interface QuorumControl {
  readonly raftId: number;
  members(): Promise<readonly QuorumMemberState[]>;
  /**
   * Adds a learner. All membership changes resolve once they are applied. If they reject with UNAVAILABLE, the caller
   * should try again.
   */
  add(member: {
    readonly raftId: number;
    readonly raftAddress: string;
    readonly nodeId: string;
  }): Promise<void>;
  promote(raftId: number): Promise<void>;
  remove(raftId: number): Promise<void>;
  /** Changes the address at which the other members reach a member. */
  announce(raftId: number, raftAddress: string): Promise<void>;
  /** Transfers leadership to that member, or to the one with the most entries. */
  transfer(raftId?: number): Promise<void>;
}
