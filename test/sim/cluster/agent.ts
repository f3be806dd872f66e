import { versionsWanted } from '../../../agent/launch/secrets/wanted-files.ts';
import { type AssignedTasks, openSession, type Session } from '../../../agent/swarm/session/session.ts';
import { createStatusReporter, type StatusReporter } from '../../../agent/swarm/session/status-reporter.ts';
import { beginStop } from '../../../agent/swarm/worker/core/drain-step.ts';
import { newRecord, observe, type TaskRecord } from '../../../agent/swarm/worker/core/task-record.ts';
import { nextStep, type TaskStep } from '../../../agent/swarm/worker/core/task-step.ts';
import type { Task, TaskState, TaskStatus } from '../../../lib/domain/objects.ts';
import type { ServiceLoad } from '../../../proto/messages.ts';
import type { SimulatedEncryption } from '../features/encryption.ts';
import { workMs } from '../features/scheduling/services.ts';
import { createProcess, isAlive, type SimProcess, WORLD } from '../world/schedule.ts';
import { connectionTo, type ManagerFacts, NO_INGRESS, NO_KERNEL } from './connection.ts';
import type { Inputs } from './inputs.ts';
import { describeNode, MEMORY_BYTES } from './objects.ts';

const STOP_SIGNAL = 15;
/** More consecutive steps for one task mean that it is in an endless loop. */
const MAX_STEPS = 50;

/** How often containers and images fail at the moment. */
export interface FailureRates {
  /** Share of containers that fail soon after the start. */
  failureRate: number;
  /** Share of tasks whose image is missing. */
  rejectionRate: number;
  /** Is told when a container starts. Returns how it ends; undefined if it runs until it is stopped. */
  program?: (task: Task) => { readonly afterMs: number; readonly exitCode: number } | undefined;
}

/** A machine with an agent. Its containers continue when the process of the agent ends. */
export interface AgentMachine {
  readonly name: string;
  /** The memory that the agent finds when it starts. */
  memoryBytes: number;
  /** The records on the disk of the agent, and the actual containers. */
  readonly records: Map<string, TaskRecord>;
  running: RunningAgent | undefined;
}

interface RunningAgent {
  readonly agent: Agent;
  readonly session: Session;
}

interface Agent {
  readonly machine: AgentMachine;
  readonly process: SimProcess;
  readonly reporter: StatusReporter;
  readonly rates: FailureRates;
  readonly inputs: Inputs;
}

export interface AgentFacts extends ManagerFacts {
  readonly rates: FailureRates;
  /** Absent = the kernels have no WireGuard. */
  encryption?: SimulatedEncryption;
}

export function createAgentMachine(name: string): AgentMachine {
  return { name, memoryBytes: MEMORY_BYTES, records: new Map(), running: undefined };
}

/** Starts the process of the agent. Its session with the managers is real, but its containers are simulated. */
export function startAgent(machine: AgentMachine, facts: AgentFacts): void {
  const { inputs, rates, encryption } = facts;
  const process = createProcess(machine.name);
  const reporter = createStatusReporter();
  const description = { ...describeNode(machine.name), memoryBytes: machine.memoryBytes };
  const agent: Agent = { machine, process, reporter, rates, inputs };
  inputs.schedule.after(process, 1, 'agent starts', () => {
    for (const record of machine.records.values()) {
      record.busy = false;
      record.stop = null;
      reporter.add(record.task.id, record.status);
      advance(agent, record);
    }
    const describe = () =>
      inputs.schedule.after(process, 0, 'agent describes its node', () => session.describe());
    const session: Session = openSession({
      managers: () => inputs.managerNames().map((name) => ({ nodeId: name, address: name })),
      connectTo: (address) =>
        connectionTo({ name: machine.name, nodeId: machine.name, process }, address, facts),
      describeNode: () => ({ ...description, ...encryption?.describe(machine.name) }),
      reporter,
      clock: inputs.clock,
      log: () => undefined,
      worker: { assign: (assigned) => takeTasks(agent, assigned) },
      network: { ...NO_KERNEL, apply: (state) => encryption?.apply(machine.name, state, describe) },
      ingress: NO_INGRESS,
      readLoad: async (serviceIds) => serviceIds.map((serviceId) => loadOf(agent, serviceId)),
      onSession: () => undefined,
      onRejected: () => undefined,
      whileOpen: () => new Promise(() => undefined),
    });
    machine.running = { agent, session };
  });
}

/** Kills the process of the agent. A reboot also ends the containers. */
export function stopAgent(machine: AgentMachine, isReboot: boolean, inputs: Inputs): void {
  if (isReboot) for (const record of machine.records.values()) record.container = undefined;
  const { running } = machine;
  if (running === undefined) return;
  const { process } = running.agent;
  process.isAlive = false;
  machine.running = undefined;
  inputs.rpc.noteDeath(process, machine.name);
}

/** The period of the simulated load. */
const WAVE_MS = 20_000;

/** Returns the total processor time of a program whose usage oscillates between 0 and one processor. */
function cpuTimeMs(startedAtMs: number, nowMs: number): number {
  const integral = (atMs: number) =>
    atMs / 2 - (WAVE_MS / (4 * Math.PI)) * Math.cos((2 * Math.PI * atMs) / WAVE_MS);
  return integral(nowMs) - integral(startedAtMs);
}

/** Returns the load of a service on the machine. Its tasks are busy at the same times. */
function loadOf({ machine, inputs }: Agent, serviceId: string): ServiceLoad {
  const nowMs = inputs.clock.nowMs();
  const running = [...machine.records.values()].filter(
    ({ task, container }) => task.serviceId === serviceId && container?.exit === null,
  );
  return {
    serviceId,
    tasks: running.map(({ task, container }) => ({
      taskId: task.id,
      usage: { cpuTimeMs: cpuTimeMs(container?.startedAtMs ?? nowMs, nowMs), memoryBytes: 0 },
    })),
  };
}

function takeTasks(agent: Agent, { tasks, withdrawn, webPorts }: AssignedTasks): void {
  const { records } = agent.machine;
  for (const task of tasks.values()) {
    const known = records.get(task.id);
    const record = known ?? newRecord(task, task.status, false, STOP_SIGNAL);
    record.task = task;
    record.withdrawn = withdrawn.has(task.id);
    record.webPorts = webPorts.get(task.id) ?? [];
    records.set(task.id, record);
  }
  for (const record of records.values()) {
    record.removed = !tasks.has(record.task.id);
    advance(agent, record);
  }
}

/** Executes the next steps of a task until it has to wait. */
function advance(agent: Agent, record: TaskRecord): void {
  if (record.busy || !isAlive(agent.process)) return;
  record.cancelTimer();
  record.cancelTimer = () => undefined;
  for (let count = 0; count < MAX_STEPS; count++) {
    const step = nextStep(observe(record, agent.inputs.clock.nowMs()));
    if (!carryOut(agent, record, step)) return;
  }
  agent.inputs.fail(new Error(`the agent of ${agent.machine.name} repeats the steps of a task endlessly`));
}

/** Returns false if the task has to wait. */
function carryOut(agent: Agent, record: TaskRecord, step: TaskStep): boolean {
  const { chance, clock } = agent.inputs;
  const nowMs = clock.nowMs();
  switch (step.kind) {
    case 'report':
      setStatus(agent, record, step.status);
      return true;
    case 'prepare': {
      const isRejected = chance.happens(agent.rates.rejectionRate);
      later(agent, record, 5 + chance.below(200), () =>
        setStatus(agent, record, newStatus(isRejected ? 'REJECTED' : 'READY', clock.nowMs())),
      );
      return false;
    }
    case 'checkVolumes':
      record.volumeWait = null;
      return true;
    case 'start':
      record.startTried = true;
      record.fileVersions = versionsWanted(record.task);
      agent.inputs.clusterCheck.noteStarted(record.task.id, agent.machine.name);
      later(agent, record, 5 + chance.below(100), () => startContainer(agent, record));
      return false;
    case 'checkPorts':
      record.portsCheck = { atMs: nowMs, closedPorts: chance.happens(0.8) ? record.webPorts : [] };
      return true;
    case 'replaceFiles':
      record.fileVersions = versionsWanted(record.task);
      return true;
    case 'beginStop':
      record.stop = beginStop(step.isReachable, nowMs);
      return true;
    case 'recordWithdrawal':
      if (record.stop !== null) record.stop = { ...record.stop, withdrawnAtMs: nowMs };
      agent.inputs.clusterCheck.noteDeparture(step.isConfirmed);
      return true;
    case 'checkConnections':
      if (record.stop !== null) {
        record.stop = {
          ...record.stop,
          lastCheck: { atMs: nowMs, isConnected: chance.happens(0.5), isWaiting: chance.happens(0.2) },
        };
      }
      return true;
    case 'signal':
      if (record.stop !== null) record.stop = { ...record.stop, signalledAtMs: nowMs };
      if (chance.happens(0.8)) endLater(agent, record, 10 + chance.below(400), 0);
      return true;
    case 'kill':
      if (record.stop !== null) record.stop = { ...record.stop, killedAtMs: nowMs };
      endLater(agent, record, 5, 137);
      return false;
    case 'removeContainer':
      record.container = undefined;
      return true;
    case 'forget':
      agent.machine.records.delete(record.task.id);
      return false;
    case 'wait':
      if (step.untilMs === null) return false;
      record.cancelTimer = clock.schedule(step.untilMs - nowMs, () => advance(agent, record));
      return false;
  }
}

function newStatus(state: TaskState, timestampMs: number): TaskStatus {
  return { state, timestampMs, message: state.toLowerCase() };
}

function setStatus(agent: Agent, record: TaskRecord, status: TaskStatus): void {
  record.status = status;
  agent.reporter.add(record.task.id, status);
}

/** Finishes an action after a delay, unless the agent ends before. */
function later(agent: Agent, record: TaskRecord, delayMs: number, finish: () => void): void {
  record.busy = true;
  agent.inputs.schedule.after(agent.process, delayMs, 'agent works', () => {
    record.busy = false;
    finish();
    advance(agent, record);
  });
}

function startContainer(agent: Agent, record: TaskRecord): void {
  const { chance } = agent.inputs;
  const startedAtMs = agent.inputs.clock.nowMs();
  record.container = { id: record.task.id, pid: 1, startedAtMs, exit: null };
  const endsAfterMs = workMs(record.task.spec);
  const end = agent.rates.program?.(record.task);
  if (end !== undefined) endLater(agent, record, end.afterMs, end.exitCode);
  else if (chance.happens(agent.rates.failureRate)) endLater(agent, record, chance.below(3_000), 1);
  else if (endsAfterMs !== undefined) endLater(agent, record, endsAfterMs, 0);
}

/** Ends the container after a delay, even if no agent is running. */
function endLater(agent: Agent, record: TaskRecord, delayMs: number, exitCode: number): void {
  const { machine, inputs } = agent;
  const { container } = record;
  if (container === undefined) return;
  const end = (): void => {
    if (record.container !== container || container.exit !== null) return;
    const finishedAtMs = inputs.clock.nowMs();
    record.container = { ...container, exit: { exitCode, signal: null, oomKilled: false, finishedAtMs } };
    if (machine.running !== undefined) advance(machine.running.agent, record);
  };
  inputs.schedule.after(WORLD, delayMs, 'container ends', end);
}
