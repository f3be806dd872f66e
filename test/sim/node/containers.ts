import assert from 'node:assert/strict';
import type {
  ContainerRequest,
  ContainerState,
  Executor,
} from '../../../agent/containers/executor/executor.ts';
import type { Task } from '../../../lib/domain/objects.ts';
import { notFound, SkepError } from '../../../lib/errors.ts';
import { createListeners } from '../../../lib/listeners.ts';
import { pause } from '../../../platform/system-clock.ts';
import type { ServiceLoad, TaskRequests } from '../../../proto/messages.ts';
import { checkRule } from '../cluster/inputs.ts';
import type { World } from '../cluster/world.ts';
import { writeRow } from '../drbd/kernel.ts';
import { createFile } from '../world/disk.ts';
import { type SimProcess, WORLD } from '../world/schedule.ts';
import { contentAt, volumeOfPath } from './folders.ts';
import type { Container, Keeper, NodeMachine } from './machine.ts';
import { runningContainers } from './machine.ts';

const MAX_ROW_PAUSE_MS = 4_000;
const MAX_START_MS = 100;
const MAX_LISTEN_MS = 300;
/** The share of programs that fail soon after their start, while there are faults. */
const FAILURE_RATE = 0.04;
const MAX_FAILURE_MS = 3_000;
/** The period of the load. */
const WAVE_MS = 20_000;
/** Rows of /proc/net/tcp for port 80. */
const LISTENING = '0: 00000000:0050 00000000:0000 0A 0:0';
const CONNECTED = '1: 0200000A:0050 0300000A:9000 01 0:0';

/** Returns the total processor time of a program whose usage oscillates between 0 and one processor. */
function cpuTimeMs(startedAtMs: number, nowMs: number): number {
  const integral = (atMs: number) =>
    atMs / 2 - (WAVE_MS / (4 * Math.PI)) * Math.cos((2 * Math.PI * atMs) / WAVE_MS);
  return integral(nowMs) - integral(startedAtMs);
}

/** Returns the requests of a task that has answered one in every 10 ms. */
function requestsOf(runningMs: number): TaskRequests {
  const requests = Math.max(0, Math.floor(runningMs / 10));
  return { requests, errors: 0, open: 0, responseTimes: [requests] };
}

/** Returns the load of a service on the machine. Its tasks are busy at the same times, and have visitors in a release. */
export function loadOf(
  { view }: World,
  { keeper }: NodeMachine,
  serviceId: string,
  nowMs: number,
): ServiceLoad {
  const hasVisitors = view?.services.get(serviceId)?.release !== undefined;
  const tasks = runningContainers(keeper)
    .filter(({ task }) => task.serviceId === serviceId)
    .map(({ state }) => ({
      taskId: state.id,
      usage: { cpuTimeMs: cpuTimeMs(state.startedAtMs, nowMs), memoryBytes: 0 },
      ...(hasVisitors && { requests: requestsOf(nowMs - state.startedAtMs) }),
    }));
  const items = [...keeper.answers.values()].filter((one) => one.serviceId === serviceId);
  return { serviceId, tasks, ...(items.length > 0 && { lastAnswers: { items } }) };
}

/** Writes the files in which the worker finds the sockets of a program. Half of the programs have a client. */
function listen({ nodeDisks, inputs }: World, { name }: NodeMachine, pid: number): void {
  const disk = nodeDisks.get(name);
  const sockets = inputs.chance.pick([[LISTENING], [LISTENING, CONNECTED]]);
  const texts = {
    sockstat: 'TCP: inuse 1\n',
    sockstat6: 'TCP6: inuse 0\n',
    tcp: ['sl', ...sockets].join('\n'),
  };
  for (const [table, text] of Object.entries(texts)) {
    const file = createFile();
    disk?.setName(`/proc/${pid}/net/${table}`, file);
    disk?.write(file, 0, Buffer.from(text));
  }
}

function write(world: World, container: Container): void {
  if (container.state.paused === true) return;
  for (const [volume, content] of container.mounts) {
    const row = ++world.lastRow;
    const acknowledge = (): void => {
      if (container.state.exit !== null) return;
      world.oracle.noteRow(content, row);
      for (const part of world.parts) checkRule(world.inputs, () => part.onRow?.(container, volume, row));
    };
    const device = content.mounted?.();
    if (device !== undefined) writeRow(device, row, acknowledge);
    if (content.mounted !== undefined) continue;
    content.rows.add(row);
    content.synced?.add(row);
    acknowledge();
  }
}

export function endContainer(
  { inputs, schedule }: World,
  keeper: Keeper,
  container: Container,
  exitCode: number,
): void {
  const exit = { exitCode, signal: null, oomKilled: false, finishedAtMs: inputs.clock.nowMs() };
  container.state = { ...container.state, exit };
  inputs.log('info', 'A container ends.', { id: container.state.id, exitCode });
  const { link } = keeper;
  if (link !== undefined) schedule.after(link.process, 1, 'exit', () => link.exits.call(container.state));
}

/** Models the executor for the daemon with this process. `starting` has the tasks that the worker is about to start. */
export function connectToKeeper(
  world: World,
  machine: NodeMachine,
  process: SimProcess,
  starting: Map<string, Task>,
): Executor {
  const { chance, clock } = world.inputs;
  const { keeper } = machine;
  const exits = createListeners<[ContainerState]>();
  keeper.link = { process, exits };
  const whileRunning = (container: Container, delayMs: number, act: () => void): void =>
    void world.schedule.after(WORLD, delayMs, 'container works', () => {
      if (machine.keeper === keeper && container.state.exit === null) act();
    });
  const keepWriting = (container: Container, delayMs: number): void =>
    whileRunning(container, delayMs, () => {
      write(world, container);
      keepWriting(container, chance.below(MAX_ROW_PAUSE_MS));
    });
  const find = (id: string): Container => {
    const container = keeper.containers.get(id);
    if (container?.state.exit !== null) throw notFound(`container ${id} is not running`);
    return container;
  };
  const start = async ({ id, binds }: ContainerRequest): Promise<ContainerState> => {
    if (keeper.containers.has(id)) throw new SkepError('ALREADY_EXISTS', `container ${id} exists`);
    const folders = binds.filter(({ isManaged }) => isManaged);
    const mounts = new Map(
      folders.map(({ source }) => [volumeOfPath(source), contentAt(machine.volumes, source)]),
    );
    const task = starting.get(id) ?? assert.fail(`container ${id} has no task`);
    starting.delete(id);
    const state = { id, pid: 2 + chance.below(2 ** 22), startedAtMs: clock.nowMs(), exit: null };
    const container: Container = { task, state, mounts, isToldToStop: false };
    world.inputs.log('info', 'A container starts.', {
      id,
      service: task.serviceName,
      volumes: [...mounts.keys()].join(),
    });
    world.containerStarts.call(machine, container);
    keeper.containers.set(id, container);
    if (mounts.size > 0) keepWriting(container, MAX_START_MS + 1);
    whileRunning(container, chance.below(MAX_LISTEN_MS), () => listen(world, machine, state.pid));
    const ending = world.versions.endOf(task.spec);
    if (ending !== undefined)
      whileRunning(container, ending.afterMs, () => endContainer(world, keeper, container, ending.exitCode));
    if (!world.isHealed && chance.happens(FAILURE_RATE))
      whileRunning(container, chance.below(MAX_FAILURE_MS), () => {
        if (!world.isCalm) endContainer(world, keeper, container, 1);
      });
    await pause(clock, chance.below(MAX_START_MS));
    return container.state;
  };
  const setPaused = (paused: boolean) => async (id: string) => {
    const container = find(id);
    container.state = { ...container.state, paused };
  };
  const unused = (): Promise<never> => Promise.reject(new SkepError('UNIMPLEMENTED', 'not simulated'));
  return {
    start,
    signal: async (id) => {
      const container = find(id);
      container.isToldToStop = true;
      // Some programs take longer than they may.
      whileRunning(
        container,
        chance.fraction() ** 2 * 1.2 * container.task.spec.container.stopGracePeriodMs,
        () => {
          write(world, container);
          if (container.state.paused !== true) endContainer(world, keeper, container, 0);
        },
      );
    },
    kill: async (id) => {
      const container = find(id);
      container.isToldToStop = true;
      whileRunning(container, 5, () => endContainer(world, keeper, container, 137));
    },
    list: async () => [...keeper.containers.values()].map(({ state }) => state),
    remove: async (id) => void keeper.containers.delete(id),
    pause: setPaused(true),
    unpause: setPaused(false),
    onExit: exits.add,
    exec: unused,
    attach: unused,
    execStream: unused,
    limit: unused,
    replaceFiles: async () => undefined,
    netlink: unused,
  };
}
