import assert from 'node:assert/strict';
import type { Service, StoreObject, Task } from '../../../../lib/domain/objects.ts';
import { isCommandJob } from '../../../../lib/services/deploy-commands.ts';
import { decodeBackup, objectsOfBackup } from '../../../../manager/backup/backup-decoder.ts';
import { type Contents, STATE_FILE } from '../../../../manager/operations/recovery/core/contents.ts';
import { phaseOf } from '../../../../manager/rules/versions/phase.ts';
import type { StoreView } from '../../../../manager/store/store.ts';
import { runFor, start } from '../../cluster/cluster.ts';
import { stopManager } from '../../cluster/manager.ts';
import { ON_STORAGE, SEPARATE, volumesOf } from '../../cluster/mounts.ts';
import { runCommands } from '../../cluster/users.ts';
import { versionOf } from '../../cluster/versions.ts';
import type { Part, SavedRows, World } from '../../cluster/world.ts';
import type { Content } from '../../node/folders.ts';
import { WORLD } from '../../world/schedule.ts';
import { readAll } from '../volumes/orders.ts';
import { contentsOf, createSwarmOracle, findSnapshot } from './backup-oracle.ts';
import type { Counts } from './counts.ts';
import { createCounts } from './counts.ts';
import { awaitGoodBackup, sourceWith } from './swarm.ts';

const MAX_AMBUSH_MS = 3_000;
/** Includes a time of each schedule. */
const REHEARSAL_MS = 61_000;

/** What a backup has. */
export interface Wanted extends Contents {
  readonly id: string;
  readonly services: readonly Service[];
  readonly completedTasks: readonly Task[];
  readonly isEncrypted: boolean;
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
    completedTasks: objects
      .filter((object) => object.kind === 'task')
      .filter(({ status, desiredState }) => status.state === 'COMPLETE' && desiredState !== 'REMOVE'),
    isEncrypted: objects.some((object) => object.kind === 'cluster' && object.spec.encrypt === true),
    services: objects
      .filter((object) => object.kind === 'service')
      .filter((service) => !isCommandJob(service)),
  };
}

/** Returns whether a folder has the data of a volume: that of its node, or of any if each node had its own. */
function hasData(world: World, { volumes }: Wanted, volume: string, content: Content | undefined): boolean {
  const parts = volumes.filter(({ name }) => name === volume);
  const bound = parts.filter(({ isBound }) => isBound);
  const isIn = ({ path, snapshotId }: (typeof parts)[number]): boolean =>
    content !== undefined &&
    [...(findSnapshot(world, path, snapshotId)?.rows ?? [0])].every((row) => content.rows.has(row));
  return parts.length === 0 || (bound.length > 0 ? bound : parts).some(isIn);
}

/** Checks the third rule for the first task of each service, and for the first container on each volume. */
function watchStarts(world: World, wanted: Wanted, counts: Counts): void {
  const { inputs, nodes } = world;
  const fail = (problem: string) => inputs.fail(new Error(`rule 3: ${problem}`));
  const seenServices = new Set<string>();
  const seenVolumes = new Set([SEPARATE]);
  const checkTask = ({ serviceName, spec, slot }: Task): void => {
    const { container } = spec;
    seenServices.add(serviceName);
    for (const volume of volumesOf(spec, slot)) {
      if (!nodes.some(({ volumes }) => hasData(world, wanted, volume, volumes.folders.get(volume)?.data)))
        fail(`${serviceName} has a task before volume ${volume} is there`);
    }
    // Versions come from the registry.
    if (!Number.isNaN(versionOf(spec))) return;
    if (!nodes.some(({ images }) => images.some(({ references }) => references.includes(container.image))))
      fail(`${serviceName} has a task before its image ${container.image} is there`);
  };
  inputs.watchers.push((view) => {
    for (const task of view.tasks.values()) if (!seenServices.has(task.serviceName)) checkTask(task);
  });
  world.containerStarts.add(({ name }, { mounts, task }) => {
    for (const [volume, content] of [...mounts].filter(([one]) => !seenVolumes.has(one))) {
      // A global service gets a new folder on a node that had none in the backup.
      const isGlobal = world.view?.services.get(task.serviceId)?.spec.mode.kind === 'global';
      const parts = wanted.volumes.filter((part) => part.name === volume);
      const holders = nodes.filter(({ volumes }) =>
        hasData(world, wanted, volume, volumes.folders.get(volume)?.data),
      );
      if (isGlobal && content.rows.size === 0 && holders.length >= parts.length) continue;
      seenVolumes.add(volume);
      if (!hasData(world, wanted, volume, content))
        fail(`a container on ${name} lacks the rows of volume ${volume}`);
      if (content.rows.size > 0) counts['starts on restored rows']++;
    }
  });
}

/** Jobs and services that had ended do not run again, except global ones. */
function checkNotRepeated({ services, completedTasks }: Wanted, { serviceId, slot }: Task): void {
  const { spec, specVersion } = services.find(({ id }) => id === serviceId) ?? {};
  if (spec === undefined || spec.schedule !== undefined || slot === 0) return;
  if (spec.mode.kind === 'replicated' && spec.task.restart.condition === 'any') return;
  const hadEnded = completedTasks.some(
    (old) => old.serviceId === serviceId && old.slot === slot && old.specVersion === specVersion,
  );
  assert.ok(!hadEnded, `once: ${spec.name}.${slot} had ended before the backup, and runs again`);
}

/** The volumes of one service may have been on different nodes, between which it waited in the old swarm too. */
function mayWait({ volumes }: Wanted, { spec }: Service): boolean {
  const parts = volumes.filter(({ name }) => name !== SEPARATE && volumesOf(spec.task, 1).includes(name));
  return new Set(parts.map(({ nodeId }) => nodeId)).size > 1;
}

function findUnrestored(view: StoreView, wanted: Wanted): string | undefined {
  const { restore } = view.cluster?.recovery ?? {};
  if (restore?.phase !== 'done') return `rule 1: the restore is ${restore?.phase}: ${restore?.problem}`;
  // A pruned service was about to go.
  for (const old of wanted.services.filter(({ prunedUntilMs }) => prunedUntilMs === undefined)) {
    const service = view.services.get(old.id);
    if (service === undefined) return `rule 1: ${old.spec.name} is missing`;
    // An update that had not ended is taken back, with the replicas that it brought.
    const isTakenBack = phaseOf(old).kind !== 'steady' && service.specVersion !== old.specVersion;
    const { name, mode, autoscale } = (isTakenBack ? old.previousSpec : undefined) ?? old.spec;
    if ((autoscale ?? old.spec.autoscale) === undefined)
      assert.deepEqual(service.spec.mode, mode, `rule 1: ${name} is not restored as ${JSON.stringify(mode)}`);
  }
  return undefined;
}

/** Kills the leader at a random moment after the restore has begun, and when it has stored the settings. */
function ambushLeaders(world: World): void {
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

function storedIds({ repositories }: World): string {
  return JSON.stringify([...repositories].map(([name, snapshots]) => [name, snapshots.map(({ id }) => id)]));
}

interface RestoreOrder {
  readonly key: string;
  /** What the user names; empty = the newest backup. */
  readonly reference: string;
  readonly wanted: Wanted;
}

async function restore({ view, shell }: World, { key, reference, wanted }: RestoreOrder): Promise<void> {
  if ((view?.cluster?.recovery?.restore?.phase ?? 'failed') !== 'failed') return;
  const mounted = wanted.services.flatMap(({ spec }) => volumesOf(spec.task));
  const lacksStorage =
    mounted.includes(ON_STORAGE) && wanted.volumes.every(({ name }) => name !== ON_STORAGE);
  const choices = {
    stack: '',
    nodes: {},
    emptyVolumes: lacksStorage ? [ON_STORAGE] : [],
    keepsVolumes: false,
    allowsUnprotected: wanted.isEncrypted,
    allowsShares: false,
    takesOver: false,
  };
  await shell.onLeader(`swarm restore ${reference}`, ({ volumes, call }) =>
    readAll(volumes.restoreSwarm({ source: sourceWith(key), id: reference, choices, dryRun: false }, call)),
  );
}

/** A swarm with empty nodes restores a backup under faults, rehearses, and takes over. */
export function restorePart(world: World, order: RestoreOrder): Part {
  const { wanted } = order;
  const counts = createCounts();
  const before = storedIds(world);
  let restedAtMs: number | undefined;
  for (const machine of world.nodes) machine.images = [];
  watchStarts(world, wanted, counts);
  ambushLeaders(world);
  // The clock of this swarm starts anew.
  world.inputs.clusterCheck.noteWrongClock(0);
  return {
    users: [{ commands: [[1, () => restore(world, order)]], meanPauseMs: 1_000 }],
    onStart: (_machine, { task }) => checkNotRepeated(wanted, task),
    rest() {
      restedAtMs = world.schedule.nowMs();
    },
    repair: () => restore(world, order),
    unfinished: (view) => (restedAtMs === undefined ? undefined : findUnrestored(view, wanted)),
    excuses: (_view, service) => mayWait(wanted, service),
    async finish() {
      counts['restores of the swarm']++;
      if (world.inputs.consensusCheck.leaderCount() > 1) counts['restores of two leaders']++;
      await runFor(world, (restedAtMs ?? 0) + REHEARSAL_MS - world.schedule.nowMs());
      assert.equal(storedIds(world), before, 'rule 4: the rehearsal changes the storage');
      const oracle = createSwarmOracle(world, counts);
      world.swarmOracle = oracle;
      await runCommands(world, () =>
        world.shell.onLeader('swarm take-over', ({ volumes }) => volumes.takeOver()),
      );
      await awaitGoodBackup(world, oracle);
      counts['backups after a take-over']++;
    },
    counts: () => counts,
  };
}
