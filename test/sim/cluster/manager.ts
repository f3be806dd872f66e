import { SkepError } from '../../../lib/errors.ts';
import { newId } from '../../../lib/identifiers.ts';
import { type ControlApi, createControlApi } from '../../../manager/api/control-api.ts';
import {
  CONTROLLERS,
  type ControlLoop,
  type Controller,
  MISSED_DECISION_MESSAGE,
  startControlLoop,
} from '../../../manager/control-loop.ts';
import { createDispatcher, type Dispatcher } from '../../../manager/dispatcher/dispatcher.ts';
import { type Leadership, type Member, startMember } from '../../../manager/raft/member/member.ts';
import type { MemberAddress } from '../../../manager/raft/snapshot-envelope.ts';
import { createStore, type ReplicatedStore } from '../../../manager/store/memory-store.ts';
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
  leading: Leading | undefined;
}

/** The parts that only a leader runs. */
interface Leading {
  readonly dispatcher: Dispatcher;
  readonly loop: ControlLoop;
  readonly api: ControlApi;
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
  const store = createStore({ nowMs: inputs.clock.nowMs, log: () => undefined });
  const running: RunningManager = { process, store, member: undefined, leading: undefined };
  machine.running = running;
  machine.isStarting = false;
  store.watch((changes, index) => inputs.clusterCheck.noteApplied(store.view(), changes, index));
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
    onLeadership: (leadership) => followLeadership(running, leadership, inputs),
    onFailure: (error) => inputs.fail(new Error(`manager ${machine.name} stopped`, { cause: error })),
    log: () => undefined,
    tickMs: TICK_MS * beat,
    snapshotEveryEntries: SNAPSHOT_EVERY_ENTRIES * size,
    retainEntries: RETAIN_ENTRIES * size,
    segmentBytes: SEGMENT_BYTES * size,
  });
  running.member = member;
  store.connect(member);
  // The manager may have become the leader before the store was connected.
  followLeadership(running, member.leadership(), inputs);
}

function followLeadership(running: RunningManager, { isLeader }: Leadership, inputs: Inputs): void {
  if (isLeader && running.leading === undefined && running.member !== undefined) lead(running, inputs);
  if (isLeader || running.leading === undefined) return;
  running.leading.loop.close();
  running.leading.dispatcher.stop();
  running.leading = undefined;
}

const ANSWER_MS = 400;
const ANSWER_RATE = 0.5;

function lead(running: RunningManager, inputs: Inputs): void {
  const { store } = running;
  const { clock, random } = inputs;
  const nextId = (): string => newId(random);
  const log = (): void => undefined;
  const managers = (): readonly { nodeId: string; address: string }[] =>
    inputs.managerNames().map((name) => ({ nodeId: name, address: name }));
  // A machine may not respond although its programs are running, and vice versa.
  const isMachineAnswering = (): Promise<boolean> =>
    new Promise((resolve) => void clock.schedule(ANSWER_MS, () => resolve(random.fraction() < ANSWER_RATE)));
  const dispatcher = createDispatcher({ store, clock, random, log, managers, isMachineAnswering });
  const newJoinToken = (): string => 'SWMTKN-1-simulated';
  const newUnlockKey = (): string => 'SWMKEY-1-simulated';
  running.leading = {
    dispatcher,
    loop: startControlLoop({
      store,
      controllers: CONTROLLERS.map((controller) =>
        controller.name === 'update' ? observed(inputs.clusterCheck.noteUpdates, controller) : controller,
      ),
      clock,
      newId: nextId,
      loads: dispatcher.loads,
      auditPeriodMs: AUDIT_PERIOD_MS * inputs.scale.userPause,
      log: (_level, message, fields) => {
        if (message === MISSED_DECISION_MESSAGE)
          inputs.fail(new Error(`${message} ${JSON.stringify(fields)}`));
      },
    }),
    api: createControlApi({ store, nowMs: clock.nowMs, newId: nextId, newJoinToken, newUnlockKey, log }),
  };
  // If the leadership is lost meanwhile, the next leader does this.
  dispatcher.start().catch(() => undefined);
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

/** Returns the parts of the leader, or throws NOT_LEADER. */
export function requireLeading(machine: ManagerMachine): Leading {
  const leading = machine.running?.leading;
  if (leading === undefined) throw new SkepError('NOT_LEADER', `${machine.name} does not lead`);
  return leading;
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
