import assert from 'node:assert/strict';
import type { Service, StoreObject, Task } from '../../../../lib/domain/objects.ts';
import { decodeBackup, objectsOfBackup } from '../../../../manager/backup/backup-decoder.ts';
import { type Contents, STATE_FILE } from '../../../../manager/operations/recovery/core/contents.ts';
import type { StoreView } from '../../../../manager/store/store.ts';
import { awaitRecovery, start } from '../../cluster/cluster.ts';
import type { Fault, FaultCounts } from '../../cluster/faults.ts';
import { stopManager } from '../../cluster/manager.ts';
import { MOUNTS, ON_STORAGE, SEPARATE } from '../../cluster/mounts.ts';
import { openShell, USER } from '../../cluster/shell.ts';
import type { SavedRows, VolumeWorld } from '../../cluster/world.ts';
import type { Content } from '../../node/folders.ts';
import type { NodeMachine } from '../../node/machine.ts';
import { addMachine } from '../../node/node.ts';
import { faultsOf } from '../../volumes/faults.ts';
import { repairUntil, runFor, startNodeFaults } from '../../volumes/simulate-volumes.ts';
import { createProcess, WORLD } from '../../world/schedule.ts';
import { NODE_COUNT } from '../volumes/node-commands.ts';
import { readAll } from '../volumes/orders.ts';
import { waitsOf } from '../volumes/repair.ts';
import { contentsOf, createSwarmOracle, findSnapshot } from './backup-oracle.ts';
import type { Counts } from './counts.ts';
import type { Remains } from './recovery.ts';
import { backUpWhatIsLeft, formSwarm, sourceWith } from './swarm.ts';

const CALM_MS = 4_000;
const MAX_FAULTS_MS = 30_000;
const MAX_AMBUSH_MS = 3_000;
/** Includes a time of each schedule. */
const REHEARSAL_MS = 61_000;

/** What a backup has. */
export interface Wanted extends Contents {
  readonly id: string;
  readonly services: readonly Service[];
}

/** Reads a backup as a user with restic would. */
export async function readWanted(backup: SavedRows): Promise<Wanted> {
  async function* state(): AsyncGenerator<Uint8Array> {
    yield* backup.files?.get(STATE_FILE) ?? [];
  }
  const objects: readonly StoreObject[] = await objectsOfBackup(await decodeBackup(state()));
  return {
    ...contentsOf(backup),
    id: backup.id,
    services: objects.filter((object) => object.kind === 'service'),
  };
}

/** Returns whether a folder has the data of a volume: that of its node, or of any if each node had its own. */
function hasData(
  world: VolumeWorld,
  { volumes }: Wanted,
  volume: string,
  content: Content | undefined,
): boolean {
  const parts = volumes.filter(({ name }) => name === volume);
  const bound = parts.filter(({ isBound }) => isBound);
  const isIn = ({ path, snapshotId }: (typeof parts)[number]): boolean =>
    content !== undefined &&
    [...(findSnapshot(world, path, snapshotId)?.rows ?? [0])].every((row) => content.rows.has(row));
  return parts.length === 0 || (bound.length > 0 ? bound : parts).some(isIn);
}

/** Checks the third rule for the first task of each service, and for the first container on each volume. */
function watchStarts(world: VolumeWorld, wanted: Wanted, counts: Counts): void {
  const { inputs, nodes } = world;
  const fail = (problem: string) => inputs.fail(new Error(`rule 3: ${problem}`));
  const seenServices = new Set<string>();
  const seenVolumes = new Set([SEPARATE]);
  const checkTask = ({ serviceName, spec: { container } }: Task): void => {
    seenServices.add(serviceName);
    for (const volume of MOUNTS[serviceName] ?? []) {
      if (!nodes.some(({ volumes }) => hasData(world, wanted, volume, volumes.folders.get(volume)?.data)))
        fail(`${serviceName} has a task before volume ${volume} is there`);
    }
    if (!nodes.some(({ images }) => images.some(({ references }) => references.includes(container.image))))
      fail(`${serviceName} has a task before its image ${container.image} is there`);
  };
  inputs.watchers.push((view) => {
    for (const task of view.tasks.values()) if (!seenServices.has(task.serviceName)) checkTask(task);
  });
  world.containerStarts.add(({ name }, { mounts }) => {
    for (const [volume, content] of [...mounts].filter(([one]) => !seenVolumes.has(one))) {
      seenVolumes.add(volume);
      if (!hasData(world, wanted, volume, content))
        fail(`a container on ${name} lacks the rows of volume ${volume}`);
      if (content.rows.size > 0) counts['starts on restored rows']++;
    }
  });
}

/** The volumes of one service may have been on different nodes, between which it waited in the old swarm too. */
function mayWait({ volumes }: Wanted, { spec }: Service): boolean {
  const parts = volumes.filter(({ name }) => name !== SEPARATE && MOUNTS[spec.name]?.includes(name));
  return new Set(parts.map(({ nodeId }) => nodeId)).size > 1;
}

function findUnrestored(world: VolumeWorld, view: StoreView, wanted: Wanted): string | undefined {
  const { restore } = view.cluster?.recovery ?? {};
  if (restore?.phase !== 'done') return `rule 1: the restore is ${restore?.phase}: ${restore?.problem}`;
  for (const old of wanted.services) {
    const service = view.services.get(old.id);
    if (service === undefined) return `rule 1: ${old.spec.name} is missing`;
    assert.deepEqual(service.spec.mode, old.spec.mode);
    const [wait] = mayWait(wanted, old) ? [] : waitsOf(world, view, service);
    if (wait !== undefined) return `rule 1: ${old.spec.name} waits: ${wait}`;
  }
  return undefined;
}

/** The faults of volumes, without those that wait for a move or need a repair. */
function restoreFaults(world: VolumeWorld): readonly Fault<NodeMachine>[] {
  return faultsOf(world).filter(
    ([, name]) => !['lost nodes', 'faults in the middle of a step'].includes(name),
  );
}

/** Kills the leader at a random moment after the restore has begun, and when it has stored the settings. */
function ambushLeaders(world: VolumeWorld): void {
  const { inputs, schedule, machines } = world;
  const { chance } = inputs;
  const delaysMs = new Map([
    ['data', MAX_AMBUSH_MS],
    ['objects', 20],
  ]);
  inputs.watchers.push(({ cluster }) => {
    const phase = cluster?.recovery?.restore?.phase ?? '';
    const maxMs = delaysMs.get(phase);
    if (maxMs === undefined || !delaysMs.delete(phase) || chance.happens(0.4)) return;
    schedule.after(WORLD, chance.fraction() * maxMs, 'fault', () => {
      const machine = machines.find(({ running }) => running?.leading !== undefined);
      if (machine === undefined) return;
      stopManager(machine, chance.happens(0.3), inputs);
      schedule.after(WORLD, chance.below(MAX_AMBUSH_MS), 'fault ends', () => start(world, machine));
    });
  });
}

function storedIds({ repositories }: VolumeWorld): string {
  return JSON.stringify([...repositories].map(([name, snapshots]) => [name, snapshots.map(({ id }) => id)]));
}

/** Restores a backup under faults, rehearses, and takes over. `reference` is what the user names; empty = the newest. */
export async function runNewSwarm(
  world: VolumeWorld,
  counts: Counts,
  { key, wanted, reference }: Pick<Remains, 'key'> & { readonly wanted: Wanted; readonly reference: string },
): Promise<FaultCounts> {
  const { inputs, schedule } = world;
  const { chance, consensusCheck } = inputs;
  const nodeCount = 1 + chance.below(NODE_COUNT + 1);
  for (let count = 1; count <= nodeCount; count++)
    addMachine(world, `${chance.pick(['n', 'x', 'x'])}${count}`).images = [];
  if (nodeCount < NODE_COUNT) counts['restores onto fewer nodes']++;
  const before = storedIds(world);
  const managerFault = await formSwarm(world);
  watchStarts(world, wanted, counts);
  ambushLeaders(world);
  await runFor(world, CALM_MS);

  const process = createProcess(USER);
  const user = { world, process, shell: openShell(world, process), busy: new Set<string>() };
  const mounted = wanted.services.flatMap(({ spec }) => MOUNTS[spec.name] ?? []);
  const lacksStorage =
    mounted.includes(ON_STORAGE) && wanted.volumes.every(({ name }) => name !== ON_STORAGE);
  const choices = {
    ...{ stack: '', nodes: {}, emptyVolumes: lacksStorage ? [ON_STORAGE] : [] },
    ...{ keepsVolumes: false, allowsUnprotected: false, allowsShares: false, takesOver: false },
  };
  const phase = () => world.view?.cluster?.recovery?.restore?.phase;
  const restore = async (): Promise<void> => {
    if (phase() !== undefined && phase() !== 'failed') return;
    await user.shell.onLeader(`swarm restore ${reference}`, ({ volumes, call }) =>
      readAll(volumes.restoreSwarm({ source: sourceWith(key), id: reference, choices, dryRun: false }, call)),
    );
  };
  const faults = startNodeFaults(world, [...restoreFaults(world), managerFault]);
  const leaderCount = consensusCheck.leaderCount();
  const healAtMs = schedule.nowMs() + chance.below(MAX_FAULTS_MS);
  await repairUntil(user, restore, () => (schedule.nowMs() < healAtMs ? 'the faults go on' : undefined));
  faults.heal();
  world.isHealed = true;
  await repairUntil(user, restore, () =>
    phase() === 'done' ? undefined : findUnrestored(world, world.view ?? assert.fail(), wanted),
  );
  counts.restores++;
  if (consensusCheck.leaderCount() > leaderCount) counts['restores of two leaders']++;
  await awaitRecovery(world, () => findUnrestored(world, world.view ?? assert.fail(), wanted));

  await runFor(world, REHEARSAL_MS - Math.min(REHEARSAL_MS, schedule.nowMs() - healAtMs));
  assert.equal(storedIds(world), before, 'rule 4: the rehearsal changes the storage');
  const oracle = createSwarmOracle(world, counts);
  world.swarmOracle = oracle;
  const takeOver = async (): Promise<void> => {
    if (oracle.isRunning() || oracle.good.length > 0) return;
    await user.shell.onLeader('swarm take-over', ({ volumes }) => volumes.takeOver());
    await backUpWhatIsLeft(user);
  };
  await repairUntil(user, takeOver, () =>
    oracle.good.length > 0
      ? undefined
      : `no backup succeeds: ${JSON.stringify(world.view?.cluster?.recovery?.backups[0]?.last)}`,
  );
  counts['backups after a take-over']++;
  return faults.counts();
}
