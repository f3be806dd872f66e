// The services of a backup as the new swarm gets them.

import type { ContainerSpec } from '../../../../lib/domain/container-spec.ts';
import {
  type FileKind,
  isTerminal,
  isWanted,
  type Service,
  type ServiceSpec,
  type StoreObject,
  type SwarmRestore,
  type Task,
} from '../../../../lib/domain/objects.ts';
import { nodeMatches, parseConstraints } from '../../../../lib/placement/placement.ts';
import { openRuns, withChangedRuns, withSuspension } from '../../../../lib/schedules/runs.ts';
import { jobOf, scheduleOf } from '../../../../lib/schedules/schedule.ts';
import { isHeldBack } from '../../../../lib/services/deploy-commands.ts';
import {
  fileIdOf,
  filesOfSpec,
  isSameTaskButForContents,
  versionOf,
} from '../../../../lib/services/file-versions.ts';
import { canFallBack } from '../../../../lib/services/previous-version.ts';
import { hasAllTraffic, isReleasing } from '../../../../lib/services/release.ts';
import { mayRestart } from '../../../../lib/services/restart-rule.ts';
import { isPerNode } from '../../../../lib/services/service-mode.ts';
import { mapContainers } from '../../../../lib/services/sidecars.ts';
import { slotMounts } from '../../../../lib/services/task-volumes.ts';
import { hasJustReturned, knownVersion } from '../../../../lib/services/version-history.ts';
import { mayMount } from '../../../../lib/services/volume-mounts.ts';
import { stackOf } from '../../../../lib/text/labels.ts';
import { packSpec, unpackSpec } from '../../../../proto/packed-spec.ts';
import { versionToStart } from '../../../orchestrator/rollout/version-to-start.ts';
import { createTask } from '../../../orchestrator/slots.ts';
import { serviceStatus } from '../../../rules/services/service-status.ts';
import { isSuspended } from '../../../rules/swarm/recovery.ts';
import { sourcesOfOnlyWriter } from '../../../rules/versions/only-writer.ts';
import { differsBeyondConstraints } from '../../../rules/versions/outdated.ts';
import { phaseOf } from '../../../rules/versions/phase.ts';
import { takeBackSaved } from '../../../rules/web/rollback-access.ts';
import { managersHave } from '../../../store/core/manager-formats.ts';
import type { DecisionContext, StoreView } from '../../../store/store.ts';
import { servicesOfUsers } from './coverage.ts';
import { withGlobalResult } from './global-results.ts';
import { type NodeMap, renamedConstraint } from './node-map.ts';
import { newNodeOf, type RestoredData, type Restoring } from './restored-data.ts';
import { planFiles, planNetworks, type StoredFile } from './restored-references.ts';

/** A job keeps its ended tasks, so that it does not run again. With more, they would not fit in one transaction. */
const MAX_JOB_TASKS = 200;

/** The objects of the swarm that stand for those of the backup, because they have the same names. */
interface Replacements {
  readonly networks: ReadonlyMap<string, string>;
  /** By the ID that the versions share. */
  readonly files: ReadonlyMap<string, StoredFile>;
  readonly nodes: NodeMap;
}

export interface RestoredServices {
  /** Networks, secrets and configs. */
  readonly needed: readonly StoreObject[];
  /** Each service with the tasks that have to be stored with it. */
  readonly services: readonly { readonly service: Service; readonly tasks: readonly Task[] }[];
  readonly revisions: readonly StoreObject[];
  /** The services whose schedules the restore has suspended. */
  readonly suspendedIds: readonly string[];
  readonly warnings: readonly string[];
}

function withFiles(container: ContainerSpec, files: Replacements['files']): ContainerSpec {
  const itemsOf = (kind: FileKind) =>
    filesOfSpec(container, kind).map((reference) => {
      const file = files.get(fileIdOf(reference.id ?? ''));
      if (file === undefined) return reference;
      const { version: _, ...others } = reference;
      return { ...others, id: file.id, ...(versionOf(file) > 1 && { version: versionOf(file) }) };
    });
  return {
    ...container,
    ...(container.secrets && { secrets: { items: itemsOf('secret') } }),
    ...(container.configs && { configs: { items: itemsOf('config') } }),
  };
}

function replacedIn(spec: ServiceSpec, { networks, files, nodes }: Replacements): ServiceSpec {
  const task = mapContainers(spec.task, (container) => withFiles(container, files));
  const constraints = task.placement.constraints.map((text) => renamedConstraint(text, nodes));
  return {
    ...spec,
    task: {
      ...task,
      networks: task.networks.map((one) => ({ ...one, target: networks.get(one.target) ?? one.target })),
      placement: { ...task.placement, constraints },
    },
  };
}

/** Reports whether the service needs tasks of its previous version, or their measurements, to go on with its update. */
function isUndecided(service: Service): boolean {
  const { kind } = phaseOf(service);
  if (kind === 'releasing') return !hasAllTraffic(service);
  return (
    (kind === 'ending-release' || kind === 'preparing' || kind === 'command-failed') && canFallBack(service)
  );
}

const UNDECIDED = 'its update had not ended when the backup was made';

/** The tasks of a paused update get the previous version, behind the guards of both. */
function withPausedUpdate(service: Service, nowMs: number): Service {
  if (isHeldBack(service)) return service;
  const reason = `update paused: ${UNDECIDED}`;
  return { ...service, updateStatus: { state: 'paused', startedAtMs: nowMs, message: reason, reason } };
}

/** Returns the service without what belongs to the tasks, the nodes and the addresses of the old swarm. */
function withoutOldTasks({ view, saved: tables }: Restoring, saved: Service, nowMs: number): Service {
  const settled = isUndecided(saved)
    ? (takeBackSaved(tables, saved, UNDECIDED, nowMs) ?? withPausedUpdate(saved, nowMs))
    : saved;
  const { endpoint, release, unmeasured: _unmeasured, rebalancing: _rebalancing, ...service } = settled;
  // The ports that the old swarm chose stay if they are free.
  const isFree = endpoint?.ports.every((port) => view.servicesBy.onPort(port).length === 0) === true;
  const stopped = openRuns(service).map((run) => ({ ...run, state: 'stopped' as const, endedAtMs: nowMs }));
  return {
    ...withChangedRuns(service, stopped, scheduleOf(service.spec)?.history ?? 0),
    ...(endpoint && isFree && { endpoint: { ...endpoint, vips: [] } }),
    ...(release && !isReleasing(settled) && { release }),
  };
}

/** Returns a task for each slot of a service whose program runs only once, and has done so. */
function finishedTasks(service: Service, tasks: readonly Task[]): readonly Task[] {
  if (jobOf(service.spec) !== undefined) return [];
  const isFinished = (task: Task) =>
    !differsBeyondConstraints(service, task) &&
    !mayRestart(task) &&
    (task.status.state === 'COMPLETE' || task.spec.restart.condition === 'none');
  const kept = tasks.filter(({ desiredState }) => desiredState !== 'REMOVE');
  return [...Map.groupBy(kept, ({ slot, nodeId }) => slot || nodeId).values()].flatMap((ofSlot) =>
    ofSlot.some((task) => isWanted(task) && mayRestart(task)) ? [] : (ofSlot.findLast(isFinished) ?? []),
  );
}

/** Returns the restored services that lack tasks. A task that has failed since the restore does not count as ended. */
export function servicesWithoutTasks(
  view: StoreView,
  { choices: { stack }, startedAtMs }: Pick<SwarmRestore, 'choices' | 'startedAtMs'>,
): readonly Service[] {
  const isInOrder = ({ status, createdAtMs }: Task) =>
    status.state === 'COMPLETE' || createdAtMs < startedAtMs;
  return servicesOfUsers(view)
    .filter((service) => (stack === '' || stackOf(service) === stack) && jobOf(service.spec) === undefined)
    .filter((service) => {
      const { running, desired } = serviceStatus(view, service);
      return (
        running + finishedTasks(service, view.tasksOfService(service.id)).filter(isInOrder).length < desired
      );
    });
}

/** Returns the tasks that keep a service from running again. */
function endedTasks(old: Service, service: Service, tasks: readonly Task[]): readonly Task[] {
  const { spec, specVersion } = service;
  if (isPerNode(spec.mode) || scheduleOf(spec) !== undefined) return [];
  const finished = isUndecided(old) ? [] : finishedTasks(old, tasks);
  const isEnded = (task: Task) =>
    task.specVersion === specVersion && isTerminal(task.status.state) && task.desiredState !== 'REMOVE';
  return (spec.mode.kind === 'replicated' ? finished : tasks.filter(isEnded)).map((task) => ({
    ...task,
    spec: spec.task,
    specVersion,
    attachments: [],
    ports: [],
  }));
}

function hasCompleteResult(service: Service): boolean {
  return hasJustReturned(service) && knownVersion(service, service.spec.task)?.result?.isComplete === true;
}

const EMPTY_SWARM = { servicesBy: { named: () => [] }, nodes: new Map(), tasksOfService: () => [] };

/** Returns the tasks whose slots are restored: only one if they would all get a version that writes alone. */
function withOneWriter({ saved }: Restoring, old: Service, tasks: readonly Task[]): readonly Task[] {
  const revisionsOfService = (id: string) =>
    [...saved.revisions.values()]
      .filter(({ serviceId }) => serviceId === id)
      .sort((left, right) => left.number - right.number);
  const earlier = isUndecided(old) ? old.previousSpec?.task : versionToStart(EMPTY_SWARM, old)?.spec;
  const view = { volumes: saved.volumes, revisionsOfService };
  if (earlier === undefined || sourcesOfOnlyWriter(view, old, earlier).length === 0) return tasks;
  const wanted = tasks.filter(isWanted);
  const writers = wanted.filter(({ spec }) => isSameTaskButForContents(spec, earlier));
  return [...writers, ...wanted].slice(0, 1);
}

/** Returns first tasks in the slots that have data. Those that use their node's own folder go where it is restored. */
function tasksAtTheirData(
  data: RestoredData,
  service: Service,
  old: readonly Task[],
  context: DecisionContext,
): readonly Task[] {
  const { mode, task } = service.spec;
  if (mode.kind !== 'replicated' || jobOf(service.spec) !== undefined) return [];
  const parts = (data.volumesOf.get(service.id) ?? []).map(({ part }) => part);
  const isBound = parts.some(
    (part) =>
      part.isBound || data.records.some(({ id, spec }) => id === part.name && spec.scope === 'one-node'),
  );
  if (parts.length === 0 || (isBound && slotMounts(task).length === 0)) return [];
  const constraints = parseConstraints(task.placement.constraints);
  const slots = Map.groupBy(
    old.filter((one) => isWanted(one) && (isBound || parts.some(({ nodeId }) => nodeId === one.nodeId))),
    ({ slot }) => slot,
  );
  return [...slots].slice(0, Math.min(mode.replicas, MAX_JOB_TASKS)).flatMap(([slot, [first]]) => {
    const node = newNodeOf(data.nodes, first?.nodeId ?? '');
    const nodeId =
      !isBound && node?.spec.availability === 'active' && nodeMatches(constraints, node) ? node.id : '';
    if (!isBound && nodeId === '') return [];
    const taskVersion = versionToStart(EMPTY_SWARM, service);
    const request = { service, slot, nodeId, desiredState: 'RUNNING', message: 'restored' } as const;
    return taskVersion === undefined ? [] : createTask({ ...request, taskVersion }, context);
  });
}

function changeWarnings(saved: Service, service: Service, ended: readonly Task[]): readonly string[] {
  const { name, mode, task } = service.spec;
  const before = saved.spec.task.placement.constraints;
  const renamed = isUndecided(saved)
    ? []
    : task.placement.constraints.filter((text) => !before.includes(text));
  const isOneTime = jobOf(service.spec) !== undefined && scheduleOf(service.spec) === undefined;
  const isDone = hasJustReturned(service)
    ? hasCompleteResult(service)
    : mode.kind === 'replicated-job' && new Set(ended.map(({ slot }) => slot)).size >= mode.replicas;
  const version =
    service.specVersion === saved.specVersion
      ? 'keeps its unfinished update, because its previous version lets more clients in'
      : 'gets its previous version, because its update had not ended';
  return [
    ...(isUndecided(saved) ? [`service ${name} ${version}`] : []),
    ...(isHeldBack(service) &&
    (service.deployment?.phase === 'failed' || service.deployment?.jobVersion !== undefined)
      ? [
          `service ${name} does not start, because its command before the deploy had not succeeded; deploy it again`,
        ]
      : []),
    ...renamed.map(
      (text) =>
        `service ${name} gets the constraint ${text}; change its stack file too, or the next deploy undoes this`,
    ),
    ...(ended.length > MAX_JOB_TASKS ? [`job ${name} gets 0 replicas, so that it does not run again`] : []),
    ...(isOneTime && !isDone && ended.length <= MAX_JOB_TASKS ? [`job ${name} runs again`] : []),
  ];
}

function endedWarnings(
  { restore }: Restoring,
  old: Service,
  service: Service,
  tasks: readonly Task[],
  kept: readonly Task[],
): readonly string[] {
  const { name, mode } = old.spec;
  if (isPerNode(mode) && hasCompleteResult(service))
    return [
      `service ${name} had completed, and does not run on the new nodes; to run it: skep service update --force ${name}`,
    ];
  if (isPerNode(mode) && hasJustReturned(service))
    return [
      `service ${name} does not run again on the nodes that replace those where it had ended; to run it: skep service update --force ${name}`,
    ];
  if (kept.length === 0)
    return finishedTasks(old, tasks).length === 0 ? [] : [`service ${name} had ended, and runs again`];
  return restore.choices.emptyVolumes
    .filter((volume) => mayMount(old.spec, volume))
    .map(
      (volume) =>
        `service ${name} had ended, and does not fill volume ${volume} again; to run it: skep service update --force ${name}`,
    );
}

/** Throws if the swarm has a network, a secret or a config that cannot stand for the one of the backup. */
export function planServices(
  restoring: Restoring,
  data: RestoredData,
  secretNames: readonly string[],
  context: DecisionContext,
): RestoredServices {
  const { saved } = restoring;
  const networks = planNetworks(restoring, data.services, context);
  const files = [
    planFiles(restoring, data.services, 'secret', secretNames),
    planFiles(restoring, data.services, 'config', []),
  ];
  const replacements = {
    networks: networks.replaced,
    files: new Map(files.flatMap(({ replaced }) => [...replaced])),
    nodes: data.nodes,
  };
  const oldTasks = Map.groupBy(saved.tasks.values(), ({ serviceId }) => serviceId);
  const keepsResults = managersHave(restoring.view, 'deploys');
  const suspendedIds: string[] = [];
  const warnings = [networks, ...files].flatMap((plan) => plan.warnings);
  const services = data.services.map((old) => {
    const { spec, previousSpec, ...others } = withoutOldTasks(restoring, old, context.nowMs);
    const replaced: Service = {
      ...others,
      spec: replacedIn(spec, replacements),
      ...(previousSpec && { previousSpec: replacedIn(previousSpec, replacements) }),
    };
    const suspended = withSuspension(replaced, true, context.nowMs);
    if (suspended !== replaced && (old.runs?.suspended !== true || isSuspended(saved, old.id)))
      suspendedIds.push(old.id);
    const tasks = oldTasks.get(old.id) ?? [];
    const hasOneRun = isPerNode(spec.mode) && !isUndecided(old) && scheduleOf(spec) === undefined;
    const service = keepsResults && hasOneRun ? withGlobalResult(data, old, suspended, tasks) : suspended;
    const ended = endedTasks(old, service, tasks);
    warnings.push(
      ...changeWarnings(old, service, ended),
      ...endedWarnings(restoring, old, service, tasks, ended),
    );
    const unfinished = withOneWriter(restoring, old, tasks).filter(({ slot }) =>
      ended.every((task) => task.slot !== slot),
    );
    if (ended.length <= MAX_JOB_TASKS)
      return { service, tasks: [...ended, ...tasksAtTheirData(data, service, unfinished, context)] };
    const kind = spec.mode.kind === 'replicated' ? 'replicated' : 'replicated-job';
    return {
      service: {
        ...service,
        spec: { ...service.spec, mode: { kind, replicas: 0 } as const },
      },
      tasks: [],
    };
  });
  const ids = new Set(data.services.map(({ id }) => id));
  const revisions = [...saved.revisions.values()]
    .filter(({ serviceId }) => ids.has(serviceId))
    .map((revision) => ({
      ...revision,
      packedSpec: packSpec(replacedIn(unpackSpec(revision.packedSpec), replacements)),
    }));
  return {
    needed: [...networks.added, ...files.flatMap(({ added }) => added)],
    services,
    revisions,
    suspendedIds,
    warnings,
  };
}
