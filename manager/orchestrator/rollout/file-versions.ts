import {
  type Config,
  type FileKind,
  type FileReference,
  hasReached,
  isTerminal,
  type Secret,
  type Service,
  type ServiceSpec,
  type Task,
  type TaskSpec,
} from '../../../lib/domain/objects.ts';
import { isSameData } from '../../../lib/same-data.ts';
import {
  fileIdOf,
  filesOfSpec,
  filesOfTask,
  isSameTaskSpec,
  versionOf,
  withFile,
} from '../../../lib/services/file-versions.ts';
import {
  previousAfterChange,
  specBefore,
  staysPausedForContents,
} from '../../../lib/services/previous-version.ts';
import { mainContainerOf } from '../../../lib/services/sidecars.ts';
import { withHistory } from '../../../lib/services/version-history.ts';
import { hasVersions, isNamedBy, isVersionNeeded, newestFiles } from '../../rules/files/file-users.ts';
import { awaitsOwnUpdate, holdOf } from '../../rules/files/held-files.ts';
import { areObjectsArriving } from '../../rules/swarm/recovery.ts';
import { differsBeyondConstraints } from '../../rules/versions/outdated.ts';
import { phaseOf } from '../../rules/versions/phase.ts';
import { replaceSpec, revisionChanges } from '../../rules/versions/service-revisions.ts';
import type { Decide, StoreView } from '../../store/store.ts';
import {
  addChanges,
  createPass,
  existingServices,
  isFull,
  type Pass,
  put,
  remove,
  toDecision,
} from '../pass.ts';

type Files = ReadonlyMap<string, Secret | Config>;

/** Updates services to the new versions of their secrets and configs, and removes unused versions. */
export const decideFiles: Decide = (view, { nowMs }, focus) => {
  const pass = createPass();
  for (const files of [view.secrets, view.configs] as readonly Files[]) {
    if (!hasVersions(files) || areObjectsArriving(view)) continue;
    const newest = newestFiles(files);
    for (const file of newest.values()) {
      const hold = holdOf(view, file);
      if (isFull(pass) || hold === 'untaken') continue;
      if (file.spreading === true) applyVersion(pass, view, nowMs, file);
      else if (hold === 'taken') clearFlag(pass, file, 'isHeld');
    }
    if (newest.size < files.size) removeOldVersions(pass, view, files, newest);
  }
  for (const service of existingServices(pass, view, focus)) {
    if (hasSignalledFiles(service)) updateTaskFiles(pass, view, service);
  }
  return toDecision(pass);
};

/** Returns the service with the version of the file; the same object if it has it. */
function withVersion(view: StoreView, service: Service, file: Secret | Config): Service {
  const spec = withFile(service.spec, file);
  if (spec !== service.spec) return withContents(view, service, spec);
  // A rollback must not restore the old content of a secret that only the previous version uses.
  const { previousSpec } = service;
  if (previousSpec === undefined || file.kind !== 'secret' || isNamedBy(mainContainerOf(spec.task), file))
    return service;
  const followed = withFile(previousSpec, file);
  return followed === previousSpec ? service : { ...service, previousSpec: followed };
}

/** Returns the service with new contents. If no task must be replaced, the status of the last update is kept. */
function withContents(view: StoreView, service: Service, spec: ServiceSpec): Service {
  const { updateStatus, unproven } = service;
  const next = withHistory(replaceSpec(service, spec), service, view.tasksOfService(service.id));
  // A command that is running is not started again.
  const isPreparing = phaseOf(service).kind === 'preparing';
  if (isPreparing || staysPausedForContents(service)) {
    const previous = service.previousSpec && { previousSpec: previousAfterChange(service, spec) };
    return { ...service, ...previous, spec, specVersion: next.specVersion };
  }
  if (next.specVersion !== service.specVersion) return next;
  const { unproven: _now, ...rest } = next;
  return {
    ...rest,
    ...(updateStatus === undefined ? {} : { updateStatus }),
    ...(unproven === undefined ? {} : { unproven }),
  };
}

/** Updates all services that follow the file. This happens once per version, so that a later rollback stays in effect. */
function applyVersion(pass: Pass, view: StoreView, nowMs: number, file: Secret | Config): void {
  const { kind, spec } = file;
  const author = `${kind} ${spec.name}, version ${versionOf(file)}`;
  let isDone = true;
  for (const service of view.services.values()) {
    const next = withVersion(view, service, file);
    if (next === service || awaitsOwnUpdate(service, file)) continue;
    isDone = false;
    if (isFull(pass)) break;
    put(pass, next);
    addChanges(pass, revisionChanges(view, service, next, { nowMs, author }));
  }
  if (isDone) clearFlag(pass, file, 'spreading');
}

/** This needs a pass without other changes, because a large file fills a whole log entry. */
function clearFlag(pass: Pass, file: Secret | Config, flag: 'spreading' | 'isHeld'): void {
  const { [flag]: _cleared, ...rest } = file;
  if (pass.budget.changes.length === 0) put(pass, rest);
}

function removeOldVersions(pass: Pass, view: StoreView, files: Files, newest: Files): void {
  for (const file of files.values()) {
    if (newest.get(fileIdOf(file.id)) === file || isVersionNeeded(view, file)) continue;
    remove(pass, file);
  }
}

function hasSignalledFiles({ spec }: Service): boolean {
  const container = mainContainerOf(spec.task);
  const files = [...filesOfSpec(container, 'secret'), ...filesOfSpec(container, 'config')];
  return files.some(({ onChange }) => onChange === 'signal');
}

/** Returns the files that a running task should have. Only files that are reloaded by a signal can change. */
function filesFor(task: Task, spec: TaskSpec, kind: FileKind): readonly FileReference[] {
  const wanted = filesOfSpec(mainContainerOf(spec), kind);
  return filesOfTask(task, kind).map((current, index) => {
    const next = wanted[index];
    return next?.onChange === 'signal' ? next : current;
  });
}

/** Returns the previous version if the task has it. Such a task may serve for long, during a canary or paused update. */
function previousSpecOf(service: Service, task: Task): TaskSpec | undefined {
  const previous = specBefore(service).task;
  return isSameTaskSpec(task.spec, previous) ? previous : undefined;
}

/** Gives the tasks of a service the new versions of the files that they reload on a signal. */
function updateTaskFiles(pass: Pass, view: StoreView, service: Service): void {
  for (const task of view.tasksOfService(service.id)) {
    if (isFull(pass)) return;
    if (isTerminal(task.status.state) || hasReached(task.desiredState, 'SHUTDOWN')) continue;
    const isOld = service.turn !== undefined || differsBeyondConstraints(service, task);
    const spec = isOld ? previousSpecOf(service, task) : service.spec.task;
    if (spec === undefined) continue;
    const secrets = filesFor(task, spec, 'secret');
    const configs = filesFor(task, spec, 'config');
    const isUpToDate =
      isSameData(secrets, filesOfTask(task, 'secret')) && isSameData(configs, filesOfTask(task, 'config'));
    if (!isUpToDate) put(pass, { ...task, files: { secrets, configs } });
  }
}
