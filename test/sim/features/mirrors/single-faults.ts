// What the manual promises for one fault of a disk, in a swarm without others.

import assert from 'node:assert/strict';
import { pause } from '../../../../platform/system-clock.ts';
import { members, type World } from '../../cluster/world.ts';
import { takeImage } from '../../drbd/kernel.ts';
import type { NodeMachine } from '../../node/machine.ts';
import { killDaemon, startDaemon } from '../../node/node.ts';
import type { Machines } from './machines.ts';

const HANG_LIMIT_MS = 120_000;
const IMAGE_AGE_MS = 5_000;
/** Long enough for a node to count as down, while its kernel still replicates. */
const AWAY_MS = 30_000;

interface Scene {
  readonly world: World;
  readonly machines: Machines;
  lastWriter: string;
}

function machineWith({ world, machines }: Scene, role: string): NodeMachine | undefined {
  return members(world).find((machine) =>
    [...machines.kernelOf(machine).devices.values()].some((device) => device.role === role),
  );
}

/** The disk of the copies need not be that of the data root, so the node reports no fault. */
export async function hangThePrimary(scene: Scene): Promise<void> {
  const { clock } = scene.world.inputs;
  const machine = machineWith(scene, 'primary');
  if (machine === undefined) return;
  const kernel = scene.machines.kernelOf(machine);
  kernel.isDiskHanging = true;
  scene.lastWriter = machine.nodeId;
  for (
    const untilMs = clock.nowMs() + HANG_LIMIT_MS;
    scene.lastWriter === machine.nodeId;
    await pause(clock, 500)
  )
    assert.ok(clock.nowMs() < untilMs, 'mirrors: no other node takes over from a disk that hangs');
  kernel.isDiskHanging = false;
}

/** The image is too young for the count of minutes, and the machine is back before anything fails over. */
export async function returnFromImage(scene: Scene): Promise<void> {
  const { world, machines } = scene;
  const { chance, clock } = world.inputs;
  const machine = machineWith(scene, chance.pick(['primary', 'secondary']));
  if (machine === undefined) return;
  const peer = machineWith(scene, 'secondary');
  const away = peer !== machine && chance.happens(0.5) ? peer : undefined;
  if (away !== undefined) {
    killDaemon(world, away, false);
    await pause(clock, AWAY_MS);
  }
  const putBack = takeImage(machines.kernelOf(machine));
  await pause(clock, IMAGE_AGE_MS);
  killDaemon(world, machine, true);
  putBack();
  startDaemon(world, machine);
  if (away === undefined) return;
  await pause(clock, AWAY_MS);
  startDaemon(world, away);
}
