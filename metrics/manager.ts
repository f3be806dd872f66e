import type { Distribution } from '../lib/time/histogram.ts';
import { type Family, type FamilyDefinition, single } from './family.ts';

export interface ManagerFacts {
  readonly isLeader: boolean;
  /** True when this manager knows a leader. */
  readonly hasLeader: boolean;
  readonly term: number;
  readonly leaderChanges: number;
  /** The last log entry in this manager's copy of the state. */
  readonly storeIndex: number;
  /** Absent when etcd stores the state. */
  readonly consensus?: {
    readonly committedIndex: number;
    readonly diskWriteSeconds: Distribution;
  };
}

const OF_MANAGER = { labels: [], reportedBy: 'manager' } as const;

const IS_LEADER: FamilyDefinition = {
  ...OF_MANAGER,
  name: 'skep_manager_is_leader',
  type: 'gauge',
  help: '1 on the leader, 0 on other managers.',
};
const HAS_LEADER: FamilyDefinition = {
  ...OF_MANAGER,
  name: 'skep_manager_has_leader',
  type: 'gauge',
  help: '1 while this manager knows the leader. Without a leader, nothing can be changed.',
};
const LEADER_CHANGES: FamilyDefinition = {
  ...OF_MANAGER,
  name: 'skep_manager_leader_changes',
  type: 'counter',
  help: 'Number of elected leaders since this manager started.',
};
const TERM: FamilyDefinition = {
  ...OF_MANAGER,
  name: 'skep_consensus_term',
  type: 'gauge',
  help: 'Raft term, which grows with every election. With an external store, a revision of etcd.',
};
const COMMITTED: FamilyDefinition = {
  ...OF_MANAGER,
  name: 'skep_consensus_committed_entries',
  type: 'counter',
  help: 'Log entries that a majority of managers has stored, as far as this manager knows.',
};
const DISK: FamilyDefinition = {
  ...OF_MANAGER,
  name: 'skep_consensus_disk_write_seconds',
  type: 'histogram',
  help: 'Duration of writes to the raft log on disk. Every change waits for such a write.',
};
const STORE_INDEX: FamilyDefinition = {
  ...OF_MANAGER,
  name: 'skep_store_index',
  type: 'gauge',
  help: "The last log entry in this manager's copy of the state.",
};

export const MANAGER_DEFINITIONS = [
  IS_LEADER,
  HAS_LEADER,
  LEADER_CHANGES,
  TERM,
  COMMITTED,
  DISK,
  STORE_INDEX,
];

export function managerFamilies(facts: ManagerFacts): readonly Family[] {
  const { consensus } = facts;
  return [
    single(IS_LEADER, Number(facts.isLeader)),
    single(HAS_LEADER, Number(facts.hasLeader)),
    single(LEADER_CHANGES, facts.leaderChanges),
    single(TERM, facts.term),
    single(COMMITTED, consensus?.committedIndex),
    single(DISK, consensus?.diskWriteSeconds),
    single(STORE_INDEX, facts.storeIndex),
  ];
}
