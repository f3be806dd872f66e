import type { Clock, Log, Random } from '../../../lib/seams.ts';
import type { ControlApi } from '../../../manager/api/control-api.ts';
import type { LeadingDependencies } from '../../../manager/leading.ts';
import type { Chance } from '../../manager/raft/core/simulation/chance.ts';
import type { ClusterCheck } from '../checks/cluster-check.ts';
import type { ConsensusCheck } from '../checks/consensus-check.ts';
import type { GapCheck } from '../checks/gap-check.ts';
import type { Network } from '../world/network.ts';
import type { Rpc } from '../world/rpc.ts';
import type { Schedule } from '../world/schedule.ts';

/** The size and speed of the simulation, as factors of the smallest cluster. */
export interface Scale {
  /** Factor for the number of nodes and replicas. */
  readonly size: number;
  /** Factor for the time between two changes by users. */
  readonly userPause: number;
  /** Factor for the time between two faults, and between two changes of managers. */
  readonly faultPause: number;
  /** Factor for the time between heartbeats of managers and nodes. */
  readonly beat: number;
}

/** What all parts of the simulation share. */
export interface Inputs {
  readonly scale: Scale;
  readonly schedule: Schedule;
  readonly chance: Chance;
  readonly network: Network;
  readonly rpc: Rpc;
  readonly clock: Clock;
  readonly random: Random;
  /** The log of all processes. */
  readonly log: Log;
  readonly consensusCheck: ConsensusCheck;
  readonly clusterCheck: ClusterCheck;
  readonly gapCheck: GapCheck;
  /** Returns the node whose agent runs on the machine of a manager; absent = managers have no agents. */
  nodeOfManager?: (raftId: number) => string;
  /** Each is called whenever a manager applies an entry. */
  readonly watchers: ClusterCheck['noteApplied'][];
  /** Returns the managers that agents and clients can ask for the leader. */
  readonly managerNames: () => readonly string[];
  /** The registry and the git server that a leader asks; absent = they do not answer. */
  outside?: (api: ControlApi) => Pick<LeadingDependencies, 'resolve' | 'copies'>;
  /** Reports an error, which ends the simulation. */
  readonly fail: (error: Error) => void;
}
