// The kernels and folders of the machines, on which the real code keeps its copies.

import assert from 'node:assert/strict';
import type { CopyFolders } from '../../../../agent/volumes/mirrors/copy-folders.ts';
import { startMirrors } from '../../../../agent/volumes/mirrors/mirrors.ts';
import type { VolumeStore } from '../../../../agent/volumes/volume-store.ts';
import { pause } from '../../../../platform/system-clock.ts';
import type { World } from '../../cluster/world.ts';
import { modelDrbd } from '../../drbd/commands.ts';
import { createKernel, type Kernel, rowsOn, tick, writeRow } from '../../drbd/kernel.ts';
import { endContainer } from '../../node/containers.ts';
import { type Content, contentAt, createContent } from '../../node/folders.ts';
import type { NodeMachine } from '../../node/machine.ts';
import { WORLD } from '../../world/schedule.ts';

const TICK_MS = 400;
/** A kernel notices a dead peer, connects or catches up within about two seconds. */
const TICK_RATE = 0.2;
const MAX_COMMAND_MS = 200;
const MAX_COPY_MS = 1_500;

interface Host {
  readonly kernel: Kernel;
  /** The texts of copy.json. */
  readonly records: Map<string, string>;
}

function foldersOf(
  { inputs: { clock, chance } }: World,
  { volumes }: NodeMachine,
  { kernel, records }: Host,
  beforeDeletion: (id: string) => void,
): CopyFolders {
  const copied = new Map<string, Content>();
  const work = (maxMs: number) => pause(clock, chance.below(maxMs));
  const contentOf = (id: string) => (kernel.backings.get(id)?.content ?? assert.fail('no files')) as Content;
  const deviceOf = (id: string) => contentOf(id).mounted?.() ?? assert.fail('it is not mounted');
  const make = async (temporary: string, content: Content) =>
    void volumes.temporaries.set(temporary, content);
  return {
    ids: async () => [...records.keys()],
    read: async (id) => JSON.parse(records.get(id) ?? ''),
    async save(record) {
      await work(10);
      while (kernel.isDiskHanging === true) await pause(clock, TICK_MS);
      records.set(record.id, JSON.stringify(record));
    },
    async remove(id) {
      beforeDeletion(id);
      kernel.backings.delete(id);
      await work(10);
      records.delete(id);
    },
    async copyIn(id, from) {
      const left = new Set(contentAt(volumes, from).rows);
      await work(MAX_COPY_MS);
      for (const row of left) writeRow(deviceOf(id), row, () => left.delete(row));
      while (deviceOf(id).waiting.length > 0) await work(MAX_COPY_MS);
      assert.equal(left.size, 0, 'a write has failed');
    },
    async copyOut(id) {
      copied.set(id, createContent(rowsOn(deviceOf(id)) ?? assert.fail('a read has failed')));
      await work(MAX_COPY_MS);
    },
    makeLink: (id, temporary) => make(temporary, contentOf(id)),
    makeFromCopied: (id, temporary) => make(temporary, copied.get(id) ?? assert.fail('nothing was copied')),
    makeFromFile: (id, temporary) => make(temporary, createContent(contentOf(id).rows)),
  };
}

export type Machines = ReturnType<typeof createMachines>;

export function createMachines(world: World, beforeDeletion: (machine: NodeMachine, id: string) => void) {
  const { network, chance, clock, log } = world.inputs;
  const hosts = new Map<string, Host>();
  const hostOf = ({ name }: NodeMachine): Host => {
    const isCutFrom = (other: Kernel) => network.isCut({ from: name, to: other.name });
    const host = hosts.get(name) ?? { kernel: createKernel(name, isCutFrom), records: new Map() };
    hosts.set(name, host);
    return host;
  };
  const passTime = (): void => {
    tick(
      [...hosts.values()].map(({ kernel }) => kernel),
      () => chance.happens(TICK_RATE),
    );
    world.schedule.after(WORLD, TICK_MS, 'kernels', passTime);
  };
  passTime();
  return {
    kernelOf: (machine: NodeMachine) => hostOf(machine).kernel,
    start(machine: NodeMachine, volumes: VolumeStore) {
      const { kernel } = hostOf(machine);
      const drbd = modelDrbd({
        kernel,
        newContent: (id): Content => ({
          ...createContent(),
          mounted: () => [kernel.devices.get(id)].find((device) => device?.isMounted),
        }),
        kill(id) {
          const container = machine.keeper.containers.get(id);
          if (container?.state.exit === null) endContainer(world, machine.keeper, container, 137);
        },
        work: () => pause(clock, chance.fraction() ** 3 * MAX_COMMAND_MS),
      });
      const folders = foldersOf(world, machine, hostOf(machine), (id) => beforeDeletion(machine, id));
      return startMirrors({ drbd, folders, volumes, clock, log });
    },
  };
}
