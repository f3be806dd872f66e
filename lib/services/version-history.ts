import {
  isWanted,
  type KnownVersion,
  type RunResult,
  type Service,
  type ServiceSpec,
  type Task,
  type TaskSpec,
  type VersionHistory,
} from '../domain/objects.ts';
import { ingressOf } from '../ingress/ingress.ts';
import { isRecord } from '../text/json-fields.ts';
import { longHashOf } from '../text/text-hash.ts';
import { isSameTaskSpec } from './file-versions.ts';
import { mayRestart } from './restart-rule.ts';
import { isJob } from './service-mode.ts';
import { mainContainerOf } from './sidecars.ts';

/*
 * A service remembers two things about its versions, for longer than their tasks and revisions exist: how their run
 * ended, and whether the jobs that they await have run for them.
 */

/** More than the deploys that a stack keeps. */
const MAX_VERSIONS = 64;
/** For all runs of a service together that have not completed. The newest keep theirs. */
const MAX_LISTED_SLOTS = 1_000;
const MAX_ERROR_LENGTH = 100;

const NO_HISTORY: VersionHistory = { versions: [] };
const keys = new WeakMap<TaskSpec, string>();

function withSortedFields(_name: string, value: unknown): unknown {
  if (!isRecord(value)) return value;
  return Object.fromEntries(Object.entries(value).sort(([left], [right]) => (left < right ? -1 : 1)));
}

/**
 * Identifies what a version runs. Leaves out what a rollback or a restore may change: the contents of files, networks
 * and placement. Keys are stored, so later releases have to compute the same.
 */
export function versionKey(task: TaskSpec): string {
  const known = keys.get(task);
  if (known !== undefined) return known;
  const { secrets, configs, ...container } = mainContainerOf(task);
  const files = [secrets, configs].map((list) => (list?.items ?? []).map(({ name }) => name));
  const text = JSON.stringify(
    [container, files, task.sidecars, task.restart.condition, task.forceUpdate],
    withSortedFields,
  );
  const key = longHashOf(text);
  keys.set(task, key);
  return key;
}

export function knownVersion({ history }: Service, task: TaskSpec): KnownVersion | undefined {
  return history?.versions.find(({ key }) => key === versionKey(task));
}

/** Adds to what is known about the current version. */
export function withKnown(service: Service, facts: Omit<KnownVersion, 'key'>): Service {
  const { history = NO_HISTORY, spec } = service;
  const current = { ...knownVersion(service, spec.task), ...facts, key: versionKey(spec.task) };
  const others = history.versions.filter(({ key }) => key !== current.key);
  let room = MAX_LISTED_SLOTS;
  const versions = [current, ...others].slice(0, MAX_VERSIONS).map((version) => {
    if (version.result === undefined) return version;
    const endedSlots = version.result.endedSlots.slice(0, room);
    room -= endedSlots.length;
    return { ...version, result: { ...version.result, endedSlots } };
  });
  return { ...service, history: { ...history, versions } };
}

/** Reports whether the program is meant to end. One with ports or domains is a server, whatever its restart policy. */
export function runsOnce(spec: ServiceSpec): boolean {
  if (isJob(spec.mode)) return spec.schedule === undefined;
  if (spec.task.restart.condition === 'any') return false;
  return spec.endpoint.ports.length === 0 && ingressOf(spec) === undefined;
}

/** Returns how far these tasks of one version have got. */
export function resultOf({ mode }: ServiceSpec, tasks: readonly Task[]): RunResult {
  const kept = tasks.filter(({ desiredState }) => desiredState !== 'REMOVE');
  const slots = [...Map.groupBy(kept, ({ slot, nodeId }) => slot || nodeId).values()];
  const hasCompleted = ({ status }: Task) => status.state === 'COMPLETE';
  const lastTasks = slots.flatMap(
    (ofSlot) => (isJob(mode) ? ofSlot.find(hasCompleted) : undefined) ?? ofSlot.slice(-1),
  );
  const ended = lastTasks.filter((task) => !mayRestart(task));
  const wanted =
    'replicas' in mode
      ? mode.replicas
      : lastTasks.filter((task) => isWanted(task) || !mayRestart(task)).length;
  if (ended.filter(hasCompleted).length >= Math.max(1, wanted)) return { isComplete: true, endedSlots: [] };
  const endedSlots = ended.map(({ slot, nodeId, status }) => ({
    slot,
    nodeId: slot > 0 ? '' : nodeId,
    ...(status.state !== 'COMPLETE' && {
      error: (status.error ?? status.message).slice(0, MAX_ERROR_LENGTH),
    }),
  }));
  return { isComplete: false, endedSlots };
}

/** Returns the tasks of the current version. Only a job replaces all its tasks whenever its `specVersion` changes. */
export function tasksOfRun({ spec, specVersion }: Service, tasks: readonly Task[]): readonly Task[] {
  const { placement } = spec.task;
  return tasks.filter(
    (task) =>
      task.specVersion === specVersion ||
      (!isJob(spec.mode) && isSameTaskSpec({ ...task.spec, placement }, spec.task)),
  );
}

/** Reports whether a version no longer awaits jobs, because they have run for it. */
export function isCleared(service: Service, tasks: readonly Task[], version: TaskSpec): boolean {
  return knownVersion(service, version)?.isCleared === true || hasVersionRun(tasks, version);
}

export function hasVersionRun(tasks: readonly Task[], version: TaskSpec): boolean {
  return tasks.some(
    ({ spec, runningSinceMs }) => runningSinceMs !== undefined && versionKey(spec) === versionKey(version),
  );
}

/** Reports whether a rollback has restored the current version, and `decideJobResults` has yet to deal with that. */
export function hasJustReturned({ history, specVersion }: Service): boolean {
  return history?.returned?.specVersion === specVersion;
}

function withResult(service: Service, tasks: readonly Task[]): Service {
  const { spec, unproven } = service;
  if (!runsOnce(spec) || hasJustReturned(service)) return service;
  const result = resultOf(spec, tasksOfRun(service, tasks));
  // A second attempt, as with new content of a config, does not undo the run that completed.
  const keepsEarlier = unproven === 'spec' && knownVersion(service, spec.task)?.result?.isComplete === true;
  return keepsEarlier ? service : withKnown(service, { result });
}

/** Records a run that has just completed, after the service had left its version. Otherwise returns the same object. */
export function withLateResult(service: Service, tasks: readonly Task[]): Service {
  const { history, spec, specVersion } = service;
  if (history === undefined || !runsOnce(spec)) return service;
  const last = tasks.findLast(
    (task) => task.specVersion !== specVersion && isWanted(task) && task.status.state === 'COMPLETE',
  );
  const known = last && knownVersion(service, last.spec);
  if (known?.result?.isComplete !== false) return service;
  const ofRun = tasks.filter((task) => task.specVersion === last?.specVersion);
  const result = resultOf(spec, ofRun);
  if (!result.isComplete) return service;
  const versions = history.versions.map((version) => (version === known ? { ...known, result } : version));
  return { ...service, history: { ...history, versions } };
}

/** Releases up to 0.4.0 stored no results. Takes them from the tasks of earlier runs, before newer ones displace these. */
function withListedResults(service: Service, tasks: readonly Task[]): Service {
  const { history = NO_HISTORY, spec } = service;
  if (!runsOnce(spec)) return service;
  const unknown = tasks.filter((task) => knownVersion(service, task.spec) === undefined);
  const completed = [...Map.groupBy(unknown, (task) => versionKey(task.spec))]
    .map(([key, ofRun]) => ({ key, result: resultOf(spec, ofRun) }))
    .filter(({ result }) => result.isComplete);
  if (completed.length === 0) return service;
  const versions = [...history.versions, ...completed].slice(0, MAX_VERSIONS);
  return { ...service, history: { ...history, versions } };
}

/** Returns the history with what the tasks tell about the versions; undefined if there is nothing to remember. */
export function currentHistory(service: Service, tasks: readonly Task[]): VersionHistory | undefined {
  const { dependsOn, task } = service.spec;
  const hasStarted = dependsOn !== undefined && isCleared(service, tasks, task);
  const cleared = hasStarted ? withKnown(service, { isCleared: true }) : service;
  return withListedResults(withResult(cleared, tasks), tasks).history;
}

/** Adds to a service with a new version what there is to remember about the one `before`, whose tasks these are. */
export function withHistory(service: Service, before: Service, tasks: readonly Task[]): Service {
  const history = service.specVersion === before.specVersion ? undefined : currentHistory(before, tasks);
  if (history === undefined) return service;
  const { versions, withdrawn } = history;
  const key = versionKey(service.spec.task);
  // A rotation repeats the old run, which is not the one that the dependents lack.
  const isOldRun = key === versionKey(before.spec.task) && key !== withdrawn?.key;
  return { ...service, history: { versions, ...(isOldRun && withdrawn && { withdrawn }) } };
}

/** Marks the current version as restored by a rollback from `before`. Without `before`, the service had been removed. */
export function asReturned(service: Service, before?: Service): Service {
  const { history = NO_HISTORY, spec, specVersion } = service;
  if (!runsOnce(spec) || specVersion === before?.specVersion) return service;
  const returned = { specVersion, ...(before && { leftKey: versionKey(before.spec.task) }) };
  const withdrawn = before?.history?.withdrawn;
  return { ...service, history: { ...history, returned, ...(withdrawn && { withdrawn }) } };
}
