// What the manual promises for one fault, in a swarm without others.

import assert from 'node:assert/strict';
import type { StoreView } from '../../../../manager/store/store.ts';
import { pause } from '../../../../platform/system-clock.ts';
import { leader, start } from '../../cluster/cluster.ts';
import { stopManager } from '../../cluster/manager.ts';
import { changeNode } from '../../cluster/users.ts';
import { members, type World } from '../../cluster/world.ts';
import { takeImage } from '../../drbd/kernel.ts';
import type { NodeMachine } from '../../node/machine.ts';
import { killDaemon, startDaemon } from '../../node/node.ts';
import { cutBetween } from './faults.ts';
import type { Machines } from './machines.ts';

const HANG_LIMIT_MS = 120_000;
const IMAGE_AGE_MS = 5_000;
/** Long enough for a node to count as down, while its kernel still replicates. */
const AWAY_MS = 30_000;
const DRAIN_LIMIT_MS = 120_000;
const MAX_DISTURBANCE_MS = 12_000;
const POLL_MS = 100;

interface Scene {
  readonly world: World;
  readonly machines: Machines;
  readonly ledgers: ReadonlyMap<string, unknown>;
  readonly counts: Record<'switches that wait for a node' | 'drains after a failed switch', number>;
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

/** Starts a fault of the managers, of the way to them, or between the copies. Returns what ends it. */
function disturb(world: World, machine: NodeMachine, peer: NodeMachine): () => void {
  const managers = world.machines.map(({ name }) => name);
  const loseLeader = () => {
    const lost = leader(world);
    if (lost !== undefined) stopManager(lost, false, world.inputs);
    return () => lost && start(world, lost);
  };
  const missHeartbeats = () => {
    const heals = [machine, peer].map(({ name }) => cutBetween(world, name, managers));
    return () => {
      for (const heal of heals) heal();
    };
  };
  const partCopies = () => cutBetween(world, machine.name, [peer.name]);
  return world.inputs.chance.pick([loseLeader, missHeartbeats, partCopies])();
}

/** Records how the switches of the volumes go, until `stop` is called. */
function watchSwitches({ world, ledgers }: Scene, machine: NodeMachine, peer: NodeMachine) {
  const seen = { hasBegun: false, hasWaited: false, hasFailed: false, hasCause: false };
  const note = ({ nodes, volumes }: StoreView): void => {
    const states = [machine, peer].map(({ nodeId }) => nodes.get(nodeId)?.status.state);
    seen.hasCause ||= states.includes('down');
    for (const { mirror, move, nodeId } of [...ledgers.keys()].flatMap((name) => volumes.get(name) ?? [])) {
      const isSwitching = mirror?.plan.stage === 'switching';
      seen.hasBegun ||= isSwitching;
      seen.hasWaited ||= isSwitching && states[1] !== 'ready';
      seen.hasFailed ||= seen.hasBegun && move === undefined && nodeId === machine.nodeId;
      // Copies that meet again after a short cut stay in sync, but a frozen primary cannot be demoted.
      seen.hasCause ||=
        mirror?.plan.phase !== 'in-sync' || mirror.reports.some(({ device }) => device?.isFrozen);
    }
  };
  return { seen, stop: world.entries.add(note) };
}

/** The drained node starts no task, so they stay stopped until a switch succeeds. */
export async function disturbADrain(scene: Scene): Promise<void> {
  const { world, ledgers, counts } = scene;
  const { chance, clock } = world.inputs;
  const [machine, peer] = ['primary', 'secondary'].map((role) => machineWith(scene, role));
  // After a failed move, running tasks are left alone for longer than this waits.
  const isResting = [...ledgers.keys()].some((name) => world.view?.volumes.get(name)?.lastMove?.problem);
  if (machine === undefined || peer === undefined || isResting) return;
  const { seen, stop } = watchSwitches(scene, machine, peer);
  const untilMs = clock.nowMs() + DRAIN_LIMIT_MS;
  const waitFor = async (isDone: () => boolean): Promise<void> => {
    for (; !isDone(); await pause(clock, POLL_MS))
      assert.ok(clock.nowMs() < untilMs, 'mirrors: no other node writes after a drain');
  };
  scene.lastWriter = machine.nodeId;
  const hasMoved = () => scene.lastWriter !== machine.nodeId;
  if (!(await changeNode(world.shell, machine.nodeId, (spec) => ({ ...spec, availability: 'drain' }))))
    return stop();
  await waitFor(() => seen.hasBegun || hasMoved());
  const heal = disturb(world, machine, peer);
  await pause(clock, chance.below(MAX_DISTURBANCE_MS));
  heal();
  await waitFor(hasMoved);
  stop();
  assert.ok(!seen.hasFailed || seen.hasCause, 'mirrors: a switch fails although both copies are current');
  counts['switches that wait for a node'] += Number(seen.hasWaited && !seen.hasFailed);
  counts['drains after a failed switch'] += Number(seen.hasFailed);
}
