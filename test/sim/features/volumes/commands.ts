import { pruneVolumes } from '../../../../agent/volumes/volume-claims.ts';
import type { BackupSpec } from '../../../../lib/domain/objects.ts';
import { newId } from '../../../../lib/identifiers.ts';
import type { StoreView } from '../../../../manager/store/store.ts';
import { pause } from '../../../../platform/system-clock.ts';
import { serviceSpec } from '../../../manager/api/cluster-samples.ts';
import { changeService, drawApplication, scale } from '../../cluster/applications.ts';
import { KEPT_BACKUPS, MEMBERS, MOUNTS, ON_STORAGE, TRACKED } from '../../cluster/mounts.ts';
import { activateNodes, changeNode } from '../../cluster/users.ts';
import { versionOf, withVersion } from '../../cluster/versions.ts';
import { members } from '../../cluster/world.ts';
import { contentAt } from '../../node/folders.ts';
import type { NodeMachine } from '../../node/machine.ts';
import { leave } from '../../node/node.ts';
import { goneNodeIds, join, lacksNodes, loseNode, removeNode } from './node-commands.ts';
import { DESTINATION, readAll, remove, replace, restore, type User } from './orders.ts';

/** The longest pause between two commands that belong together. */
const MAX_WAIT_MS = 6_000;
const PATIENCE_MS = 20_000;
const POLL_MS = 500;

/** The applications that this user creates and removes. The others belong to other features. */
export const OWN_SERVICES = ['db', 'db-renamed', 'members', 'shop', 'archive', 'gallery'];

/** What a command is about. */
export interface Subject {
  readonly service: string;
  readonly volume: string;
  /** Any machine of the cluster. */
  readonly machine: NodeMachine;
  /** A machine of the cluster with a folder of the volume, or else any. */
  readonly holder: NodeMachine;
}

export type VolumeCommand = readonly [
  weight: number,
  run: (user: User, subject: Subject) => Promise<unknown>,
];

/** Creates the volume on other storage, which a service cannot do by its name. */
async function provideStorage({ world, shell }: User, machine: NodeMachine): Promise<boolean> {
  const isListed = [...(world.view?.nodes.values() ?? [])].some(({ description }) =>
    description?.volumes?.includes(ON_STORAGE),
  );
  if (world.nodes.some(({ volumes }) => volumes.folders.has(ON_STORAGE))) return isListed;
  const options = { type: 'none', o: 'bind', device: `/srv/${newId(world.inputs.random)}` };
  return shell.onNode(`volume create ${ON_STORAGE}`, machine, async ({ volumes, session }) => {
    await volumes.create({ name: ON_STORAGE, driver: 'local', labels: {}, options });
    await session.described();
  });
}

export async function createService(user: User, { service, machine }: Subject): Promise<void> {
  if (MOUNTS[service]?.includes(ON_STORAGE) && !(await provideStorage(user, machine))) return;
  const spec = drawApplication(user.world, service);
  await user.shell.onLeader(`service create ${service}`, ({ api }) => api.createService(spec));
}

/** The reader gets no tasks, because all simulated programs write. */
export async function createAfterReader(user: User, subject: Subject): Promise<void> {
  const { task } = drawApplication(user.world, subject.service);
  const mounts = task.container.mounts.map((mount) => ({ ...mount, readOnly: true }));
  const reader = serviceSpec({
    name: 'reader',
    mode: { kind: 'global' },
    task: {
      ...task,
      container: { ...task.container, mounts },
      placement: { ...task.placement, constraints: ['node.labels.reads==yes'] },
    },
  });
  await user.shell.onLeader('service create reader', ({ api }) => api.createService(reader));
  await createService(user, subject);
  await user.shell.onLeader('service rm reader', ({ api }) => api.removeService({ reference: reader.name }));
}

function update({ world }: User, { service }: Subject): Promise<boolean> {
  return changeService(world, `service update ${service}`, service, (spec) => {
    if (!Number.isNaN(versionOf(spec.task))) return withVersion(spec, world.versions.add('none'));
    const { task, update } = drawApplication(world, service);
    return { ...spec, task, update };
  });
}

async function removeService({ shell }: User, { service }: Subject): Promise<boolean> {
  if (!OWN_SERVICES.includes(service)) return false;
  return shell.onLeader(`service rm ${service}`, ({ api }) => api.removeService({ reference: service }));
}

/** Removes a service and creates it again at once, under any of its names. */
async function recreate(user: User, subject: Subject): Promise<void> {
  const names = OWN_SERVICES.filter((name) => MOUNTS[name]?.includes(subject.volume));
  if (!(await removeService(user, subject))) return;
  await createService(user, { ...subject, service: user.world.inputs.chance.pick(names) });
}

export function move(
  { shell }: User,
  { volume, machine }: Pick<Subject, 'volume' | 'machine'>,
): Promise<boolean> {
  const request = { name: volume, fromNode: '', toNode: machine.nodeId };
  return shell.onLeader(`volume move ${volume} --to ${machine.nodeId}`, ({ volumes }) =>
    volumes.moveVolume(request),
  );
}

function backUp({ world, shell }: User, { volume }: Subject): Promise<boolean> {
  const { chance } = world.inputs;
  const spec: BackupSpec = {
    volume,
    to: DESTINATION,
    schedule: chance.pick(['', '* * * * *']),
    timeZone: 'UTC',
    keep: { last: KEPT_BACKUPS, daily: 0, weekly: 0, monthly: 0 },
    before: '',
    during: chance.pick(['run', 'pause', 'stop']),
    secret: '',
  };
  return shell.onLeader(
    `volume backup ${volume} --${spec.during} --schedule '${spec.schedule}'`,
    ({ volumes }) => volumes.backUpVolume({ spec, environment: {}, now: true }),
  );
}

export function listBackups({ world, shell }: User, volume: string): Promise<boolean> {
  return shell.onLeader(`volume backup ls ${volume}`, async ({ volumes, call }) => {
    const lists = await readAll(volumes.listStoredBackups({ volume, to: DESTINATION }, call));
    for (const { id } of lists.flatMap(({ backups }) => backups)) world.backupOracle.noteListed(volume, id);
  });
}

async function prune({ world, shell }: User, machine: NodeMachine): Promise<void> {
  await shell.onNode('volume prune --all', machine, async (parts) => {
    const end = world.oracle.beginPrune(machine);
    const { kept = [] } = await pruneVolumes(parts, { all: true, matches: () => true }).finally(end);
    if (kept.some((name) => TRACKED.includes(name))) world.counts['prunes next to mounted data']++;
  });
}

/** Runs a container without a service, which leaves a folder with the name of the volume behind. */
async function leaveLeftover({ world, shell }: User, { volume, machine }: Subject): Promise<void> {
  if (volume === ON_STORAGE || machine.volumes.folders.has(volume)) return;
  const taskId = newId(world.inputs.random);
  await shell.onNode(`run --rm -v ${volume}:/data`, machine, async ({ volumes }) => {
    const wanted = { name: volume, target: '/data', copiesImage: false, anonymous: false };
    const [folder = ''] = (await volumes.hold({ taskId, name: taskId }, [wanted], [])).values();
    contentAt(machine.volumes, folder).rows.add(++world.lastRow);
    volumes.release(taskId);
  });
}

function removeVolume(user: User, { volume, holder }: Subject): Promise<void> {
  const { chance } = user.world.inputs;
  return remove(
    user,
    volume,
    holder,
    chance.pick(['there', 'with node', 'without node']),
    chance.happens(0.3),
  );
}

async function leaveAndJoin(user: User, { holder }: Subject): Promise<void> {
  if (lacksNodes(user.world) || holder.hasManager) return;
  await user.shell.onNode('swarm leave', holder, (parts) => leave(user.world, holder, parts));
  if (user.world.inputs.chance.happens(0.5)) await join(user);
}

async function removeGoneNode(user: User): Promise<void> {
  const { chance } = user.world.inputs;
  const gone = goneNodeIds(user.world);
  if (gone.length === 0) return;
  const nodeId = chance.pick(gone);
  if (!(await removeNode(user, nodeId, false)) && chance.happens(0.7)) await removeNode(user, nodeId, true);
}

function usualReplicas({ volume }: Subject): number {
  return MEMBERS.includes(volume) ? MEMBERS.length : 1;
}

/** Runs a command while the service has no tasks, and nothing but its specification protects the volume. */
function whileScaledDown(run: VolumeCommand[1]): VolumeCommand[1] {
  return async (user, subject) => {
    const { clock, chance } = user.world.inputs;
    if (!(await scale(user.world, subject.service, 0))) return;
    await pause(clock, chance.below(MAX_WAIT_MS));
    await run(user, subject);
    await scale(user.world, subject.service, usualReplicas(subject));
  };
}

/** The service may come back at any moment of the prune. */
async function pruneWithoutService(user: User, subject: Subject): Promise<void> {
  const { clock, chance } = user.world.inputs;
  if (!(await removeService(user, subject))) return;
  await pause(clock, chance.below(MAX_WAIT_MS));
  const createSoon = pause(clock, chance.below(100)).then(() => createService(user, subject));
  await Promise.all([prune(user, subject.holder), createSoon]);
}

/** Removes a folder that only has the name of the volume, while no task protects the real one. */
async function removeLeftover(user: User, subject: Subject): Promise<void> {
  await leaveLeftover(user, subject);
  await whileScaledDown(() => removeVolume(user, { ...subject, holder: subject.machine }))(user, subject);
}

async function backUpAndRestore(user: User, subject: Subject): Promise<void> {
  const { clock, chance } = user.world.inputs;
  if (!(await backUp(user, subject))) return;
  await pause(clock, chance.below(MAX_WAIT_MS));
  await restore(user, subject.volume, undefined, true);
}

/** Gives up on the node of a volume as soon as it is down, although it may return with its tasks still running. */
async function rescue(user: User, { volume, machine }: Subject): Promise<void> {
  const { view, repositories, inputs } = user.world;
  const nodeId = view?.volumes.get(volume)?.nodeId ?? '';
  if (nodeId === '' || view?.nodes.get(nodeId)?.status.state === 'ready') return;
  if (repositories.has(volume) && inputs.chance.happens(0.7)) return restore(user, volume, machine, false);
  return replace(user, machine.volumes.folders.has(volume) ? 'adopt' : 'reset', volume, machine, false);
}

/** Resolves with false if the user gives up. */
async function waitFor({ world }: User, isReached: (view: StoreView) => boolean): Promise<boolean> {
  for (let waitedMs = 0; waitedMs < PATIENCE_MS; waitedMs += POLL_MS) {
    await pause(world.inputs.clock, POLL_MS);
    if (world.view !== undefined && isReached(world.view)) return true;
  }
  return false;
}

async function backUpAndWait(user: User, subject: Subject): Promise<boolean> {
  const hasEnded = ({ backups }: StoreView) =>
    [...backups.values()].every(({ spec, run }) => spec.volume !== subject.volume || run === undefined);
  return (await backUp(user, subject)) && waitFor(user, hasEnded);
}

/** Backs up a new, empty volume so often that its backups could push out those of the earlier one. */
async function startAnew(user: User, subject: Subject): Promise<void> {
  const { service, volume, holder } = subject;
  const isRunning = ({ tasks }: StoreView) =>
    [...tasks.values()].some(
      ({ serviceName, status }) => serviceName === service && status.state === 'RUNNING',
    );
  if (!(await backUpAndWait(user, subject)) || !(await scale(user.world, service, 0))) return;
  await waitFor(user, (view) => !isRunning(view));
  await remove(user, volume, holder, 'with node', true);
  if (!(await scale(user.world, service, usualReplicas(subject))) || !(await waitFor(user, isRunning)))
    return;
  for (let count = 0; count <= KEPT_BACKUPS; count++) if (!(await backUpAndWait(user, subject))) return;
}

/** Scraps the machine of a volume after a backup, tries to remove its node, and restores the volume elsewhere. */
async function scrapMachine(user: User, subject: Subject): Promise<void> {
  const { world } = user;
  const { volume, holder } = subject;
  if (!(await backUpAndWait(user, subject))) return;
  loseNode(world, holder);
  if (holder.membership !== 'lost') return;
  await waitFor(user, ({ nodes }) => (nodes.get(holder.nodeId)?.status.state ?? 'down') === 'down');
  await removeNode(user, holder.nodeId, false);
  await restore(user, volume, world.inputs.chance.pick(members(world)), false);
}

const often = ({ world }: User): boolean => world.inputs.chance.happens(0.7);

export const SERVICE_COMMANDS: readonly VolumeCommand[] = [
  [4, update],
  [4, recreate],
  [1, removeService],
  [3, (user, { service }) => scale(user.world, service, user.world.inputs.chance.pick([0, 1, 1, 1, 2]))],
  [3, (user, { holder }) => prune(user, holder)],
  [2, whileScaledDown((user, { holder }) => prune(user, holder))],
  [
    2,
    (user, { holder }) =>
      changeNode(user.shell, holder.nodeId, (spec) => ({ ...spec, availability: 'drain' })),
  ],
  [2, pruneWithoutService],
  [4, ({ world }) => activateNodes(world)],
  [1, leaveAndJoin],
  [4, join],
  [5, removeGoneNode],
  [1, (user, { holder }) => removeNode(user, holder.nodeId, often(user))],
];

export const VOLUME_COMMANDS: readonly VolumeCommand[] = [
  [12, move],
  [16, backUp],
  [1, (user, { volume }) => listBackups(user, volume)],
  [2, (user, { volume }) => restore(user, volume, undefined, often(user))],
  [3, (user, { volume, machine }) => restore(user, volume, machine, often(user))],
  [2, (user, { volume, machine }) => replace(user, 'reset', volume, machine, often(user))],
  [2, (user, { volume, holder }) => replace(user, 'adopt', volume, holder, often(user))],
  [3, backUpAndRestore],
  [2, startAnew],
  [3, scrapMachine],
  [6, rescue],
  [2, leaveLeftover],
  [4, removeLeftover],
  [3, removeVolume],
  [2, whileScaledDown(removeVolume)],
];
