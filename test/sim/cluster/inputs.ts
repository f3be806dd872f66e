import type { Clock, Log, Random } from '../../../lib/seams.ts';
import type { ControlApi } from '../../../manager/api/control-api.ts';
import type { LeadingDependencies } from '../../../manager/leading.ts';
import type { Chance } from '../../manager/raft/core/simulation/chance.ts';
import type { ClusterCheck } from '../checks/cluster-check.ts';
import type { ConsensusCheck } from '../checks/consensus-check.ts';
import type { GapCheck } from '../checks/gap-check.ts';
import type { KnownFault } from '../known-faults.ts';
import type { Network } from '../world/network.ts';
import type { Rpc } from '../world/rpc.ts';
import type { Schedule } from '../world/schedule.ts';

/** The speed of the simulation. */
export interface Pace {
  /** Factor for the time between two changes by users. */
  readonly userPause: number;
  /** Factor for the time between two faults, and between two changes of managers. */
  readonly faultPause: number;
  /** Factor for the time between heartbeats of managers. */
  readonly beat: number;
  /** The same for nodes. */
  readonly nodeBeat: number;
  /** The longest time for which a fault takes a node or a leader away. */
  readonly maxAwayMs: number;
}

/** Two faults a second. */
export const BRISK: Pace = { userPause: 1, faultPause: 1, beat: 1, nodeBeat: 1, maxAwayMs: 6_000 };
/** A fault every four seconds. Heartbeats and audits are rare, because they would be most of the work. */
export const STEADY: Pace = { userPause: 10, faultPause: 6, beat: 3, nodeBeat: 2, maxAwayMs: 20_000 };
/** A fault every minute, so that a virtual hour of a large swarm takes minutes. */
export const SLOW: Pace = { userPause: 60, faultPause: 100, beat: 5, nodeBeat: 5, maxAwayMs: 20_000 };

export interface Scale extends Pace {
  /** Factor for the number of replicas, which grows with the nodes. */
  readonly size: number;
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
  /** Returns the node whose agent runs on the machine of a manager, if there is one. */
  nodeOfManager?: (raftId: number) => string | undefined;
  /** Each is called whenever a manager applies an entry. */
  readonly watchers: ClusterCheck['noteApplied'][];
  /** Returns the managers that agents and clients can ask for the leader. */
  readonly managerNames: () => readonly string[];
  /** The registry and the git server that a leader asks; absent = they do not answer. */
  outside?: (api: ControlApi) => Pick<LeadingDependencies, 'resolve' | 'copies'>;
  /** Absent = no address has a provider. */
  runProvider?: LeadingDependencies['runProvider'];
  /** Reports that a rule is broken for a reason in the list of known faults. */
  readonly failKnown: (name: KnownFault, problem: string) => void;
  /** Reports an error, which ends the simulation. */
  readonly fail: (error: Error) => void;
}

/** Runs a rule that throws, from code of the product that must not see the error. */
export function checkRule({ fail }: Pick<Inputs, 'fail'>, rule: () => void): void {
  try {
    rule();
  } catch (thrown) {
    fail(thrown as Error);
  }
}
