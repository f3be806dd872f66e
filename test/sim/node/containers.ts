import type {
  ContainerRequest,
  ContainerState,
  Executor,
} from '../../../agent/containers/executor/executor.ts';
import { notFound, SkepError } from '../../../lib/errors.ts';
import { createListeners } from '../../../lib/listeners.ts';
import { pause } from '../../../platform/system-clock.ts';
import { GRACE_MS } from '../cluster/mounts.ts';
import type { VolumeWorld } from '../cluster/world.ts';
import { type SimProcess, WORLD } from '../world/schedule.ts';
import { contentAt, volumeOfPath } from './folders.ts';
import type { Container, Keeper, NodeMachine } from './machine.ts';

const MAX_ROW_PAUSE_MS = 4_000;
const MAX_START_MS = 100;
/** The chance that a program fails instead of writing a row, while there are faults. */
const FAILURE_RATE = 0.005;

function write(world: VolumeWorld, { mounts, state }: Container): void {
  if (state.paused === true) return;
  for (const content of mounts.values()) {
    const row = ++world.lastRow;
    content.rows.add(row);
    content.synced?.add(row);
    world.oracle.noteRow(content, row);
  }
}

function end(
  { inputs, schedule }: VolumeWorld,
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

/** Models the executor for the daemon with this process. */
export function connectToKeeper(world: VolumeWorld, machine: NodeMachine, process: SimProcess): Executor {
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
      if (!world.isHealed && chance.happens(FAILURE_RATE)) return end(world, keeper, container, 1);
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
    const mounts = new Map(
      binds.map(({ source }) => [volumeOfPath(source), contentAt(machine.volumes, source)]),
    );
    const state = { id, pid: 1, startedAtMs: clock.nowMs(), exit: null };
    const container: Container = { state, mounts, isToldToStop: false };
    world.inputs.log('info', 'A container starts.', { id, volumes: [...mounts.keys()].join() });
    world.oracle.noteStart(machine, container);
    world.containerStarts.call(machine, container);
    keeper.containers.set(id, container);
    keepWriting(container, MAX_START_MS + 1);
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
      whileRunning(container, chance.fraction() ** 2 * 1.2 * GRACE_MS, () => {
        write(world, container);
        if (container.state.paused !== true) end(world, keeper, container, 0);
      });
    },
    kill: async (id) => {
      const container = find(id);
      container.isToldToStop = true;
      whileRunning(container, 5, () => end(world, keeper, container, 137));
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
    replaceFiles: unused,
    netlink: unused,
  };
}
