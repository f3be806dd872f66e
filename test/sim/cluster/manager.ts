import { SkepError } from '../../../lib/errors.ts';
import { newId } from '../../../lib/identifiers.ts';
import { createListeners } from '../../../lib/listeners.ts';
import type { Log } from '../../../lib/seams.ts';
import { type ControlApi, createControlApi } from '../../../manager/api/control-api.ts';
import { CONTROLLERS, type Controller, MISSED_DECISION_MESSAGE } from '../../../manager/control-loop.ts';
import { followLeadership, type LeadershipWatcher, type Leading } from '../../../manager/leading.ts';
import { type Leadership, type Member, startMember } from '../../../manager/raft/member/member.ts';
import type { MemberAddress } from '../../../manager/raft/snapshot-envelope.ts';
import { guardWrite } from '../../../manager/rules/check/check-write.ts';
import { createStore, type ReplicatedStore } from '../../../manager/store/memory-store.ts';
import type { Replica, ReplicaLeadership } from '../../../manager/store/replica.ts';
import type { Decision } from '../../../manager/store/store.ts';
import { createDisk, type SimDisk } from '../world/disk.ts';
import type { Endpoint } from '../world/rpc.ts';
import { createProcess, type SimProcess } from '../world/schedule.ts';
import type { Inputs } from './inputs.ts';

/** Small values, so that a short simulation includes snapshots, new segments and members that are far behind. */
const SNAPSHOT_EVERY_ENTRIES = 40;
const RETAIN_ENTRIES = 15;
const TICK_MS = 100;
const SEGMENT_BYTES = 24 * 1024;
const KEY = new Uint8Array(32).fill(7);
/** The period in which controllers look for work that they missed, which is an error. Shorter than usual. */
const AUDIT_PERIOD_MS = 500;

/** A manager while its process is running. */
export interface RunningManager {
  readonly process: SimProcess;
  readonly store: ReplicatedStore;
  /** Undefined during the start. */
  member: Member | undefined;
  readonly api: ControlApi;
  /** Aborted when the leader changes. */
  term: AbortController;
  /** The parts that only a leader runs. */
  readonly leading: Leading | undefined;
}

/** A machine for a manager, which may be stopped. */
export interface ManagerMachine extends Endpoint {
  readonly raftId: number;
  readonly disk: SimDisk;
  running: RunningManager | undefined;
  /** Whether it was removed from the cluster, and does not return. */
  isRetired: boolean;
  /** Whether it loses power during its next sync. */
  isDoomed: boolean;
  /** Whether this power failure is scheduled. */
  isCutDue: boolean;
  /** The syncs that wait while its disk hangs. */
  hangingSyncs: (() => void)[] | undefined;
  /** Whether its process is about to start. */
  isStarting: boolean;
}

/** Creates a machine with an empty disk. */
export function createManagerMachine(raftId: number): ManagerMachine {
  const machine: ManagerMachine = {
    name: `m${raftId}`,
    raftId,
    disk: createDisk(),
    running: undefined,
    isRetired: false,
    isDoomed: false,
    isCutDue: false,
    hangingSyncs: undefined,
    isStarting: false,
    process: () => machine.running?.process,
  };
  return machine;
}

/** What a manager knows about the others when it starts. */
export interface StartFacts {
  readonly peers: Readonly<Record<string, MemberAddress>>;
  /** Undefined for a manager that joins later. */
  readonly bootstrapVoters?: readonly number[];
}

/** Starts the process of the manager with the data on its disk. An error ends the simulation. */
export function startManager(machine: ManagerMachine, facts: StartFacts, inputs: Inputs): void {
  if (machine.isStarting) return;
  machine.isStarting = true;
  const process = createProcess(machine.name);
  inputs.schedule.after(process, 1, 'manager starts', () => {
    boot(machine, process, facts, inputs).catch((cause: unknown) =>
      inputs.fail(new Error(`manager ${machine.name} could not start`, { cause })),
    );
  });
}

async function boot(
  machine: ManagerMachine,
  process: SimProcess,
  facts: StartFacts,
  inputs: Inputs,
): Promise<void> {
  const store = createStore({ guard: guardWrite, nowMs: inputs.clock.nowMs, log: () => undefined });
  const listeners = createListeners<[ReplicaLeadership]>();
  let watcher: LeadershipWatcher | undefined;
  const running: RunningManager = {
    process,
    store,
    member: undefined,
    term: new AbortController(),
    api: createControlApi({
      store,
      nowMs: inputs.clock.nowMs,
      newId: () => newId(inputs.random),
      newJoinToken: () => 'SWMTKN-1-simulated',
      newUnlockKey: () => 'SWMKEY-1-simulated',
      lateNodes: async () => watcher?.current()?.dispatcher.lateNodes() ?? [...store.view().nodes.values()],
      log: inputs.log,
    }),
    get leading() {
      return watcher?.current() ?? undefined;
    },
  };
  machine.running = running;
  machine.isStarting = false;
  store.watch((changes, index) => {
    for (const watch of inputs.watchers) watch(store.view(), changes, index);
  });
  const { peers, bootstrapVoters } = facts;
  const { size, beat } = inputs.scale;
  const member = await startMember({
    folder: `/${machine.name}/raft`,
    key: KEY,
    id: machine.raftId,
    peers,
    ...(bootstrapVoters === undefined ? {} : { bootstrapVoters }),
    transport: { listen: machine.name },
    apply: store.apply,
    snapshot: store.snapshot,
    restore: store.restore,
    onLeadership: (leadership) => {
      if (leadership.isLeader) inputs.consensusCheck.noteElected();
      running.term.abort();
      running.term = new AbortController();
      listeners.call(ofReplica(leadership));
    },
    onFailure: (error) => inputs.fail(new Error(`manager ${machine.name} stopped`, { cause: error })),
    log: () => undefined,
    tickMs: TICK_MS * beat,
    snapshotEveryEntries: SNAPSHOT_EVERY_ENTRIES * size,
    retainEntries: RETAIN_ENTRIES * size,
    segmentBytes: SEGMENT_BYTES * size,
  });
  running.member = member;
  store.connect(member);
  const nodeId = inputs.nodeOfManager?.(machine.raftId) ?? machine.name;
  const replica: Replica = {
    store: inputs.gapCheck.observed(store, nodeId),
    leadership: () => ofReplica(member.leadership()),
    onLeadership: listeners.add,
    readBarrier: async () => void (await member.readIndex()),
    close: member.close,
  };
  watcher = leadWhenElected(nodeId, replica, running.api, inputs);
}

function ofReplica({ isLeader, leader, term }: Leadership): ReplicaLeadership {
  return { isLeader, leaderId: leader === 0 ? null : `m${leader}`, term };
}

const ANSWER_MS = 400;
const ANSWER_RATE = 0.5;

function leadWhenElected(
  nodeId: string,
  replica: Replica,
  api: ControlApi,
  inputs: Inputs,
): LeadershipWatcher {
  const { clock, random } = inputs;
  const log: Log = (level, message, fields) => {
    if (message === MISSED_DECISION_MESSAGE) inputs.fail(new Error(`${message} ${JSON.stringify(fields)}`));
    inputs.log(level, message, fields);
  };
  const unused = (): Promise<never> =>
    Promise.reject(new SkepError('UNAVAILABLE', 'the simulation has no servers outside the cluster'));
  return followLeadership({
    replica,
    nodeId,
    // The simulated operator changes the members.
    quorum: null,
    resolve: unused,
    askAuthority: unused,
    runProvider: inputs.runProvider ?? unused,
    send: unused,
    copies: { read: unused, deploy: unused, remove: unused, clear: async () => undefined },
    ...inputs.outside?.(api),
    // A machine may not respond although its programs are running, and vice versa.
    isMachineAnswering: () =>
      new Promise(
        (resolve) => void clock.schedule(ANSWER_MS, () => resolve(random.fraction() < ANSWER_RATE)),
      ),
    controlLoop: {
      controllers: CONTROLLERS.map((controller) =>
        controller.name === 'update' ? observed(inputs.clusterCheck.noteUpdates, controller) : controller,
      ),
      auditPeriodMs: AUDIT_PERIOD_MS * inputs.scale.userPause,
    },
    clock,
    random,
    log,
  });
}

/** Kills the process of the manager. A power failure also discards data that its disk had not synced. */
export function stopManager(machine: ManagerMachine, isPowerCut: boolean, inputs: Inputs): void {
  const { running } = machine;
  if (running === undefined) return;
  running.process.isAlive = false;
  machine.running = undefined;
  if (isPowerCut) machine.disk.powerCut(inputs.chance);
  inputs.rpc.noteDeath(running.process, machine.name);
}

/** A running manager with the parts of the leader. */
export type Leader = Leading & Pick<RunningManager, 'store' | 'api'>;

/** Throws NOT_LEADER unless the manager leads. */
export function requireLeading({ name, running }: ManagerMachine): Leader {
  const leading = running?.leading;
  if (running === undefined || leading === undefined)
    throw new SkepError('NOT_LEADER', `${name} does not lead`);
  return { ...leading, store: running.store, api: running.api };
}

/** Returns a controller that also reports its decisions, because the log may not contain the first state of a task. */
function observed(report: (changes: Decision['changes']) => void, { name, decide }: Controller): Controller {
  return {
    name,
    decide: (...input) => {
      const decision = decide(...input);
      report(decision.changes);
      return decision;
    },
  };
}

/** Returns the addresses of members by ID. */
export function addressesOf(machines: readonly ManagerMachine[]): Record<string, MemberAddress> {
  return Object.fromEntries(machines.map(({ raftId, name }) => [String(raftId), { address: name }]));
}
