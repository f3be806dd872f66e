import assert from 'node:assert/strict';
import { notFound } from '../../../../lib/errors.ts';
import { MANY_NODES, MAX_AFTERMATH_MS } from '../../../../manager/dispatcher/core/liveness.ts';
import { standbyImages } from '../../../../manager/images/standby-images.ts';
import { pause } from '../../../../platform/system-clock.ts';
import { leader } from '../../cluster/cluster.ts';
import { type Feature, members, servicesOf, type World } from '../../cluster/world.ts';
import { type NodeMachine, runningContainers } from '../../node/machine.ts';
import { ADDRESSES } from '../addresses.ts';
import { MIRRORS } from '../mirrors/mirrors.ts';
import { checkVerdict, findWorking } from './oracle.ts';
import { cutPowerOf, verdictsOf } from './servers.ts';
import { BUILT_IMAGE, drawServices, PREFIX } from './services.ts';

const AWAY_MS = 50_000;
const LOOK_MS = 500;
const REPORT_MS = 3_000;

const CASES = [
  'lost nodes that may fail',
  'foreseen: quorum down',
  'foreseen: address down',
  'foreseen: address interrupted',
  'foreseen: image down',
  'foreseen: volume down',
  'foreseen: volume interrupted',
  'foreseen: service down',
  'foreseen: service reduced',
  'foreseen: service interrupted',
];

function running(world: World): readonly NodeMachine[] {
  return members(world).filter(({ daemon }) => daemon !== undefined);
}

function hasImage({ images }: NodeMachine): boolean {
  return images.includes(BUILT_IMAGE);
}

function addImage({ schedule }: World, machine: NodeMachine): void {
  const { daemon } = machine;
  if (hasImage(machine) || daemon === undefined) return;
  machine.images = [...machine.images, BUILT_IMAGE];
  schedule.after(daemon.process, 0, 'image arrives', () => daemon.parts?.session.describe());
}

async function deploy(world: World): Promise<void> {
  const { chance, clock } = world.inputs;
  for (const spec of drawServices(world)) {
    if (BUILT_IMAGE.references.includes(spec.task.container.image)) {
      await pause(clock, REPORT_MS);
      // The task goes to the emptiest node, which then has the only copy.
      const loadOf = ({ keeper }: NodeMachine) => runningContainers(keeper).length;
      const least = Math.min(...running(world).map(loadOf));
      addImage(world, chance.pick(running(world).filter((machine) => loadOf(machine) === least)));
      await pause(clock, REPORT_MS);
    }
    await world.shell.onLeader(`service create ${spec.name}`, ({ api }) => api.createService(spec));
  }
}

/** Does what the nodes do when they have asked the leader for their standby images. */
function copyImage(world: World): void {
  const machines = running(world);
  if (world.view === undefined || !machines.some(hasImage)) return;
  const wanted = standbyImages(world.view);
  for (const machine of machines)
    if (wanted.get(machine.nodeId)?.some(({ imageId }) => imageId === BUILT_IMAGE.imageId))
      addImage(world, machine);
  assert.ok(
    machines.filter(hasImage).length >= Math.min(2, machines.length),
    'losses: one node has the image',
  );
}

/** Returns a function that brings the server back. */
async function loseServer(world: World, counts: Record<string, number>): Promise<() => void> {
  const { chance, clock, log } = world.inputs;
  if (chance.happens(0.3)) copyImage(world);
  await pause(clock, REPORT_MS);
  const holders = running(world).filter(hasImage);
  const machine = chance.pick(holders.length === 1 && chance.happens(0.7) ? holders : running(world));
  const verdict = (await verdictsOf(world)).find(({ nodeId }) => nodeId === machine.nodeId);
  assert.ok(verdict !== undefined, `losses: the check leaves out ${machine.name}`);
  log('info', 'The swarm is checked.', { verdict: JSON.stringify(verdict) });
  const before = findWorking(world);
  const bringBack = cutPowerOf(world, machine);
  const gapsMs = new Map<string, number>();
  let wasHeld = false;
  for (let awayMs = 0; awayMs < AWAY_MS; awayMs += LOOK_MS) {
    wasHeld ||= [...(world.view?.volumes.values() ?? [])].some(({ hold }) => hold !== undefined);
    const working = findWorking(world);
    for (const key of before.keys()) if (!working.has(key)) gapsMs.set(key, (gapsMs.get(key) ?? 0) + LOOK_MS);
    await pause(clock, LOOK_MS);
  }
  checkVerdict(verdict, { before, after: findWorking(world), gapsMs, wasHeld });
  const cases = verdict.outages.map(({ kind, effect }) => `foreseen: ${kind} ${effect}`);
  if (verdict.mayFail) cases.push('lost nodes that may fail');
  for (const name of cases) counts[name] = (counts[name] ?? 0) + 1;
  return bringBack;
}

/** A second loss meets a swarm with less room, fewer managers and unprotected volumes. */
async function loseServers(world: World, counts: Record<string, number>): Promise<void> {
  // An earlier command may have cut off the leader, which then is slow to give up a node.
  if (running(world).length > MANY_NODES) await pause(world.inputs.clock, MAX_AFTERMATH_MS);
  const ends = [await loseServer(world, counts)];
  if (leader(world) !== undefined && world.inputs.chance.happens(0.5))
    ends.push(await loseServer(world, counts));
  for (const end of ends) end();
}

async function removeServices(world: World): Promise<void> {
  for (const { id, spec } of servicesOf(world).filter(({ spec }) => spec.name.startsWith(PREFIX)))
    await world.shell.onLeader(`service rm ${spec.name}`, ({ api }) => api.removeService({ reference: id }));
}

/** A user runs `swarm check` in the calm swarm, and then a server loses power. */
export const LOSSES: Feature = {
  name: 'losses',
  needs: [MIRRORS, ADDRESSES],
  managerCounts: [1, 2, 3, 3, 3],
  join(world) {
    const counts = Object.fromEntries(CASES.map((name) => [name, 0]));
    return {
      obtainImage(machine, imageId) {
        if (imageId !== BUILT_IMAGE.imageId) return;
        if (!running(world).some(hasImage)) throw notFound('no node has the image');
        addImage(world, machine);
      },
      calmCommands: [() => deploy(world), () => loseServers(world, counts), () => removeServices(world)],
      counts: () => counts,
    };
  },
};
