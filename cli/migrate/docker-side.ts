// Stops the services of a group in Docker, and starts them there again.

import { failedPrecondition, hasCode, ignoreNotFound, type SkepError } from '../../lib/errors.ts';
import { isSameData } from '../../lib/same-data.ts';
import { MIGRATION_LABEL } from '../../lib/text/labels.ts';
import { MINUTE_MS } from '../../lib/text/units.ts';
import {
  isDockerJob,
  isMarked,
  isScheduled,
  longestStopMs,
  onlyOn,
  returnedSpec,
  stoppedSpec,
  withMark,
  withReplicas,
} from './core/docker-changes.ts';
import type {
  DockerContainer,
  DockerNode,
  DockerService,
  DockerSpec,
  DockerTask,
  DockerVolume,
} from './core/docker-objects.ts';
import {
  dockerMounts,
  hostnameOf,
  isAlive,
  type RunningTask,
  runningTasks,
  SERVICE_ID_LABEL,
} from './core/facts.ts';
import { containerName, dataUsedBy, isVolume } from './core/plan.ts';
import type { Migration, Move, MovingService } from './core/record.ts';
import { DOCKER } from './engine.ts';
import { dockerMachine, type Session } from './session.ts';
import { FLOCK, run, SYNC, sh } from './shell.ts';
import { forEach, persistently, until, withProgress } from './waiting.ts';

const PLACEMENT_TIMEOUT_MS = 15_000;

const holderOf = ({ id }: Migration) => `skep-migration-${id}`;

function currentOf({ manager }: Session, { docker }: MovingService): Promise<DockerService> {
  return manager.engine.get(`/services/${docker.ID}`);
}

function tasksOf({ manager }: Session, { docker }: MovingService): Promise<readonly DockerTask[]> {
  return manager.engine.get('/tasks', { service: [docker.ID] });
}

/** Replaces parts of the specification, unless the user has removed the service. */
function update(session: Session, service: MovingService, parts: Partial<DockerSpec>): Promise<void> {
  return persistently(async () => {
    const current = await currentOf(session, service).catch(ignoreNotFound);
    if (current === undefined) return;
    const { ID, Version, Spec } = current;
    const next = { ...Spec, ...parts };
    if (!isSameData(Spec, next))
      await session.manager.engine.post(`/services/${ID}/update?version=${Version.Index}`, next);
  });
}

/** Reports whether a service has either the tasks of the plan, whose data is copied, or none. */
async function isAsPlanned(
  session: Session,
  service: MovingService,
  { ID, Spec }: DockerService,
): Promise<boolean> {
  if (ID !== service.docker.ID) return false;
  // swarm-cronjob updates a service for each run.
  if (service.isFinished && isScheduled(service.docker.Spec)) return true;
  const areKnown = (await tasksOf(session, service))
    .filter(isAlive)
    .every(({ Status }) =>
      service.tasks.some(({ containerId }) => containerId === Status.ContainerStatus?.ContainerID),
    );
  return isMarked(Spec)
    ? areKnown
    : isSameData(Spec, service.docker.Spec) && (areKnown || !service.keepsNodes);
}

export function requireUnchanged(session: Session, { services }: Move): Promise<void> {
  return persistently(async () => {
    const all = await session.manager.engine.get<DockerService[]>('/services');
    for (const service of services) {
      const current = all.find(({ Spec }) => Spec.Name === service.name);
      if (current !== undefined && !(await isAsPlanned(session, service, current)))
        throw failedPrecondition(`service ${service.name} was changed or restarted in Docker meanwhile`);
    }
  });
}

/** Docker deletes an anonymous volume with its task, unless another container has it. This one never starts. */
async function holdVolumes(session: Session, migration: Migration): Promise<void> {
  const name = holderOf(migration);
  const volumes = migration.data.filter(isVolume);
  await forEach(new Set(volumes.map(({ nodeId }) => nodeId)), async (id) => {
    const { server, engine } = dockerMachine(session, id);
    if (await engine.get(`/containers/${name}/json`).catch(ignoreNotFound)) return;
    const sources = volumes.flatMap(({ nodeId, source }) => (nodeId === id ? source : []));
    // Docker would create a volume that is gone anew, and empty.
    for (const source of sources) await engine.get(`/volumes/${source}`);
    if (!(await engine.get(`/images/${name}/json`).catch(ignoreNotFound)))
      await run(server, 'create an empty image', sh`head -c 1024 /dev/zero | ${DOCKER} import - ${name}`);
    const Mounts = sources.map((Source) => ({
      Type: 'volume',
      Source,
      Target: `/${Source}`,
      ReadOnly: true,
      VolumeOptions: { NoCopy: true },
    }));
    await engine.post(`/containers/create?name=${name}`, {
      Image: name,
      Cmd: ['none'],
      Labels: { [MIGRATION_LABEL]: 'holder' },
      HostConfig: { Mounts, NetworkMode: 'none' },
    });
  });
}

/** Asks the engines, because the managers forget a task that was scaled away. */
function awaitContainersGone(
  session: Session,
  services: readonly MovingService[],
  data: Move['data'],
): Promise<void> {
  const ids = new Set(services.map(({ docker }) => docker.ID));
  const nodeIds = new Set([...services.flatMap(({ tasks }) => tasks), ...data].map(({ nodeId }) => nodeId));
  const timeoutMs = longestStopMs(services) + MINUTE_MS;
  return forEach(nodeIds, (nodeId) =>
    until(async () => {
      const containers = await dockerMachine(session, nodeId).engine.get<DockerContainer[]>(
        '/containers/json',
      );
      return containers
        .filter((one) => ids.has(one.Labels?.[SERVICE_ID_LABEL] ?? '') || dataUsedBy(one, nodeId, data))
        .map((one) => `${containerName(one)} still runs on ${hostnameOf(session, nodeId)}`);
    }, timeoutMs),
  );
}

export async function stopInDocker(session: Session, migration: Migration): Promise<void> {
  const { services, data } = migration;
  await holdVolumes(session, migration);
  // What has finished would run again after a change of its tasks, and a job after any update.
  const scheduled = services.filter(
    ({ isFinished, docker: { Spec } }) => isFinished && isScheduled(Spec) && !isDockerJob(Spec),
  );
  await forEach(scheduled, async (service) => {
    await update(session, service, { Labels: { ...withMark(service.docker.Spec).Labels } });
    await until(async () =>
      (await tasksOf(session, service)).some(isAlive) ? [`a run of ${service.name} has not ended`] : [],
    );
  });
  await requireUnchanged(session, migration);
  await forEach(
    services.filter(({ isFinished }) => !isFinished),
    (service) => update(session, service, stoppedSpec(service.docker.Spec)),
  );
  await awaitContainersGone(session, services, data);
}

function gone(what: string): SkepError {
  return failedPrecondition(`there is no way back, because Docker no longer has ${what}`, {
    help: 'undo with --force brings back the rest',
  });
}

export function requireServices(session: Session, { services }: Move): Promise<void> {
  return persistently(async () => {
    for (const service of services)
      if (!service.isFinished && !(await currentOf(session, service).catch(ignoreNotFound)))
        throw gone(`service ${service.name}`);
  });
}

/** Throws unless Docker still has the services with their images and data, on nodes that take tasks. */
export async function requireWayBack(session: Session, move: Move): Promise<void> {
  const { services, data } = move;
  await requireServices(session, move);
  const nodes = await session.manager.engine.get<DockerNode[]>('/nodes');
  const open = nodes.filter(({ Spec, Status }) => Spec.Availability === 'active' && Status.State === 'ready');
  for (const service of services) {
    const { localName, nodeIds = [] } = service.image ?? {};
    for (const [nodeId, { engine }] of localName === undefined ? [] : session.dockerMachines) {
      if (nodeIds.includes(nodeId) && !(await engine.get(`/images/${localName}/json`).catch(ignoreNotFound)))
        throw gone(
          `the image ${localName} on ${hostnameOf(session, nodeId)}; skep save and docker load bring it back`,
        );
    }
    const closed = service.tasks.filter(({ nodeId }) => !open.some(({ ID }) => ID === nodeId));
    const mayGoAnywhere = open.length > 0 && !service.docker.Spec.TaskTemplate.Placement?.Constraints?.length;
    const [first] = closed;
    if (
      first !== undefined &&
      (service.keepsNodes || (closed.length === service.tasks.length && !mayGoAnywhere))
    )
      throw failedPrecondition(
        `service ${service.name} could not return, because Docker's node ${hostnameOf(session, first.nodeId)} takes no tasks`,
        { help: 'start that node, and make it active' },
      );
  }
  await forEach(data, async ({ nodeId, path, source }) => {
    const found = await run(
      dockerMachine(session, nodeId).server,
      `examine ${path}`,
      sh`ls -d ${path} || true`,
    );
    if (found === '') throw gone(`${source} on ${hostnameOf(session, nodeId)}`);
  });
}

/** Pauses all active nodes but one, or resumes them. Their label lets a later command resume them. */
export function pauseAllBut({ manager: { engine } }: Session, nodeId: string | undefined): Promise<void> {
  return persistently(async () => {
    for (const { ID, Version, Spec } of await engine.get<DockerNode[]>('/nodes')) {
      const { [MIGRATION_LABEL]: mark, ...Labels } = Spec.Labels ?? {};
      const set = (changes: object) =>
        engine.post(`/nodes/${ID}/update?version=${Version.Index}`, { ...Spec, ...changes });
      if (nodeId !== undefined && ID !== nodeId) {
        if (Spec.Availability === 'active')
          await set({ Availability: 'pause', Labels: { ...Labels, [MIGRATION_LABEL]: 'paused' } });
      } else if (mark !== undefined)
        await set({ Labels, ...(Spec.Availability === 'pause' && { Availability: 'active' }) });
    }
  });
}

/** Docker has no way to place one slot, other than leaving it only one node. */
async function placeSlots(session: Session, service: MovingService, spec: DockerSpec): Promise<void> {
  const placed = (await currentOf(session, service)).Spec.Mode.Replicated?.Replicas ?? 0;
  try {
    for (const [index, { nodeId }] of [...service.tasks.entries()].slice(placed)) {
      await pauseAllBut(session, nodeId);
      await update(session, service, withReplicas(spec, index + 1));
      await until(async () => {
        const task = (await tasksOf(session, service)).find((one) => isAlive(one) && one.Slot === index + 1);
        return task?.NodeID
          ? []
          : [
              `${service.name}.${index + 1} gets no place on ${hostnameOf(session, nodeId)}: ${task?.Status.Err ?? 'it waits'}`,
            ];
      }, PLACEMENT_TIMEOUT_MS);
    }
  } catch (thrown) {
    // A task that still waits would take any node that is resumed.
    const assigned = (await tasksOf(session, service)).filter((task) => isAlive(task) && task.NodeID);
    await update(session, service, withReplicas(spec, assigned.length));
    throw thrown;
  } finally {
    await pauseAllBut(session, undefined);
  }
}

/** Gives the files of anonymous volumes a second name, in a volume that a new task can mount. */
function nameAnonymousVolumes(session: Session, { anonymous }: MovingService): Promise<void> {
  return forEach(anonymous, async ({ nodeId, name, path }) => {
    const { server, engine } = dockerMachine(session, nodeId);
    const { Mountpoint } = await engine.post<DockerVolume>('/volumes/create', { Name: name });
    const part = `${Mountpoint}.part`;
    await run(
      server,
      `fill volume ${name}`,
      sh`[ -d ${path} ] || exit 0; exec 9<${path}; ${FLOCK} 9; [ -z "$(ls -A ${Mountpoint})" ] || exit 0
rm -rf ${part}; cp --archive --link ${path} ${part}; mv -T ${part} ${Mountpoint}; ${SYNC} --file-system ${Mountpoint}`,
    );
  });
}

/** Returns the nodes to which the replicas of a service have to return. */
function homesOf({ docker, tasks, keepsNodes }: MovingService): readonly string[] {
  return keepsNodes && docker.Spec.Mode.Replicated ? [...new Set(tasks.map(({ nodeId }) => nodeId))] : [];
}

/** Docker would start a task on any node, with the empty or stale volume that it finds there. */
async function restart(session: Session, service: MovingService): Promise<void> {
  const spec = withMark(returnedSpec(service.docker, service.addedMounts));
  const [home, other] = homesOf(service);
  for (const { nodeId, containerId } of service.keepsNodes ? service.tasks : []) {
    await until(
      async () => {
        // A node that is lost gets its task when it returns.
        const engine = session.dockerMachines.get(nodeId)?.engine;
        const found = await engine
          ?.get<DockerContainer[]>('/containers/json', { id: [containerId] })
          .catch((thrown) => {
            if (!hasCode(thrown, 'UNAVAILABLE')) throw thrown;
          });
        return found?.length ? [`the old task of ${service.name} has not stopped`] : [];
      },
      longestStopMs([service]) + MINUTE_MS,
    );
  }
  await nameAnonymousVolumes(session, service);
  if (other !== undefined) await placeSlots(session, service, spec);
  else await update(session, service, home === undefined ? spec : onlyOn(spec, home));
}

/** Reports whether tasks of a service have other data than before the switch, or may get that. */
async function isAstray(session: Session, service: MovingService): Promise<boolean> {
  const spec = (await currentOf(session, service).catch(ignoreNotFound))?.Spec;
  if (spec === undefined || !service.keepsNodes || service.tasks.length === 0) return false;
  const alive = (await tasksOf(session, service)).filter(isAlive);
  if (isMarked(spec) && alive.length === 0) return false;
  const tasks = runningTasks(alive);
  if (isSameData(tasks, service.tasks)) return false;
  const hasMounts = service.addedMounts.every(({ source }) =>
    dockerMounts(spec).some(({ Source }) => Source === source),
  );
  return !hasMounts || !isAtHome(service, tasks);
}

function isAtHome(service: MovingService, tasks: readonly RunningTask[]): boolean {
  return (
    tasks.length === service.tasks.length &&
    tasks.every(({ nodeId }, index) => nodeId === service.tasks[index]?.nodeId)
  );
}

async function stopAgain(session: Session, service: MovingService): Promise<void> {
  const tasks = runningTasks(await tasksOf(session, service));
  await update(session, service, stoppedSpec(service.docker.Spec));
  await awaitContainersGone(session, [{ ...service, tasks }], []);
}

/** Someone may have started services in Docker since their stop, on any nodes. */
export function stopStrays(session: Session, { services }: Move): Promise<void> {
  return forEach(
    services,
    async (service) => (await isAstray(session, service)) && stopAgain(session, service),
  );
}

export function requireNoStrays(session: Session, { services }: Move): Promise<void> {
  return forEach(services, async (service) => {
    if (!(await isAstray(session, service))) return;
    throw failedPrecondition(`${service.name} was started in Docker without its earlier data`, {
      help: 'undo with --force starts it as it was before the switch',
    });
  });
}

async function whatIsMissing(session: Session, service: MovingService): Promise<readonly string[]> {
  const all = await tasksOf(session, service);
  const running = runningTasks(all);
  const isGlobal = service.docker.Spec.Mode.Global !== undefined;
  const wanted = isGlobal
    ? Math.max(all.filter(isAlive).length, Math.min(service.tasks.length, 1))
    : service.tasks.length;
  const error = all.find((task) => task.Status.Err && task.DesiredState !== 'remove')?.Status.Err;
  if (running.length < wanted)
    return [
      `${service.name} has ${running.length} of ${wanted} tasks in Docker${error ? ` (${error})` : ''}`,
    ];
  if (homesOf(service).length < 2 || isAtHome(service, running)) return [];
  await stopAgain(session, service);
  throw failedPrecondition(
    `Docker has moved a task of ${service.name} away from its data, so the service was stopped again`,
  );
}

/** Brings back as many services as it can, and then throws if one is missing. */
export async function returnToDocker(
  session: Session,
  migration: Migration,
  timeoutMs: number,
): Promise<void> {
  let stopped: readonly MovingService[] = [];
  await persistently(async () => {
    const current = await session.manager.engine.get<DockerService[]>('/services');
    stopped = migration.services.filter(({ docker }) =>
      current.some(({ ID, Spec }) => ID === docker.ID && isMarked(Spec)),
    );
  });
  const failures = new Map<MovingService, unknown>();
  // The others come later, because they would all go to the node that is not paused.
  for (const service of stopped.toSorted((left, right) => homesOf(right).length - homesOf(left).length))
    if (!service.isFinished) await restart(session, service).catch((thrown) => failures.set(service, thrown));
  await forEach(stopped, async (service) => {
    if (service.isFinished) return update(session, service, { Labels: { ...service.docker.Spec.Labels } });
    if (failures.has(service)) throw failures.get(service);
    await until(
      withProgress(session.say, () => whatIsMissing(session, service)),
      timeoutMs,
    );
    // Docker replaces no task for a constraint that is removed.
    await update(session, service, returnedSpec(service.docker, service.addedMounts));
    for (const { source, target } of service.addedMounts)
      session.warn(
        `${service.name} now has the volume ${source} at ${target}; add that to its stack file, or the next docker stack deploy starts it without these files`,
      );
  });
  await forEach(new Set(migration.data.filter(isVolume).map(({ nodeId }) => nodeId)), async (nodeId) => {
    for (const kind of ['containers', 'images'])
      await dockerMachine(session, nodeId)
        .engine.remove(`/${kind}/${holderOf(migration)}`)
        .catch(ignoreNotFound);
  });
}
