import type { ContainerSpec } from '../../../lib/domain/container-spec.ts';
import {
  type Config,
  type FileReference,
  isTerminal,
  type Revision,
  type Secret,
  type Service,
  type ServiceSpec,
  type Task,
} from '../../../lib/domain/objects.ts';
import { fileIdOf, filesOfSpec, filesOfTask, versionOf } from '../../../lib/services/file-versions.ts';
import { mainContainerOf } from '../../../lib/services/sidecars.ts';
import { unpackSpec } from '../../../proto/packed-spec.ts';
import type { StoreView } from '../../store/store.ts';
import { allServiceIds } from '../../store/store.ts';

/*
 * Which services use which secrets and configs, here called files. A file can have several versions, which are separate
 * objects: `fileIdOf` returns the ID that they have in common.
 */

/** Reports whether a container uses any version of the file. */
export function isNamedBy(container: ContainerSpec, { kind, id }: Secret | Config): boolean {
  const fileId = fileIdOf(id);
  return filesOfSpec(container, kind).some((reference) => fileIdOf(reference.id ?? '') === fileId);
}

/** Reports whether the service uses any version of the file, or would after a rollback at any time. */
export function mayNeedFile({ spec, previousSpec }: Service, file: Secret | Config): boolean {
  return (
    isNamedBy(mainContainerOf(spec.task), file) ||
    (previousSpec !== undefined && isNamedBy(mainContainerOf(previousSpec.task), file))
  );
}

/** How a service uses one version of a secret or config. */
export interface VersionUse {
  /** True when its current specification uses it. */
  readonly isCurrent: boolean;
  readonly tasks: number;
  readonly revisions: readonly number[];
}

/**
 * The IDs of the versions that each revision uses. They are cached, because decoding is slow and revisions never
 * change.
 */
const idsOfRevisions = new WeakMap<Revision, ReadonlySet<string>>();

function versionIdsOf(revision: Revision): ReadonlySet<string> {
  const cached = idsOfRevisions.get(revision);
  if (cached !== undefined) return cached;
  const container = mainContainerOf(unpackSpec(revision.packedSpec).task);
  const files = [...filesOfSpec(container, 'secret'), ...filesOfSpec(container, 'config')];
  const ids = new Set(files.flatMap(({ id }) => id ?? []));
  idsOfRevisions.set(revision, ids);
  return ids;
}

function hasReference(files: readonly FileReference[], { id }: Secret | Config): boolean {
  return files.some((reference) => reference.id === id);
}

function specUses(spec: ServiceSpec | undefined, file: Secret | Config): boolean {
  return spec !== undefined && hasReference(filesOfSpec(mainContainerOf(spec.task), file.kind), file);
}

function taskUses(task: Task, file: Secret | Config): boolean {
  return !isTerminal(task.status.state) && hasReference(filesOfTask(task, file.kind), file);
}

/** Returns how a service, which may have been removed, uses a version. */
export function useOfVersion(view: StoreView, serviceId: string, file: Secret | Config): VersionUse {
  return {
    isCurrent: specUses(view.services.get(serviceId)?.spec, file),
    tasks: view.tasksOfService(serviceId).filter((task) => taskUses(task, file)).length,
    revisions: view
      .revisionsOfService(serviceId)
      .filter((revision) => versionIdsOf(revision).has(file.id))
      .map(({ number }) => number),
  };
}

/** For each version, the service that used it at the last check. It probably still does, so it is checked first. */
const lastUsers = new WeakMap<Secret | Config, string>();

/** `userId` is that of a service or a deploy. */
function isUsedBy(view: StoreView, userId: string, file: Secret | Config): boolean {
  const { spec, previousSpec } = view.services.get(userId) ?? {};
  return (
    view.deploys.get(userId)?.heldFileIds.includes(file.id) === true ||
    specUses(spec, file) ||
    specUses(previousSpec, file) ||
    view.revisionsOfService(userId).some((revision) => versionIdsOf(revision).has(file.id)) ||
    view.tasksOfService(userId).some((task) => taskUses(task, file))
  );
}

/** Reports whether a service, an active task, a stored revision or a deploy uses exactly this version. */
export function isVersionNeeded(view: StoreView, file: Secret | Config): boolean {
  const lastUser = lastUsers.get(file);
  if (lastUser !== undefined && isUsedBy(view, lastUser, file)) return true;
  for (const userId of [...allServiceIds(view), ...view.deploys.keys()]) {
    if (!isUsedBy(view, userId, file)) continue;
    lastUsers.set(file, userId);
    return true;
  }
  return false;
}

type Files = ReadonlyMap<string, Secret | Config>;

/** Returns the newest version of each secret or config, by the ID that its versions share. */
export function newestFiles(files: Files): Files {
  const newest = new Map<string, Secret | Config>();
  for (const file of files.values()) {
    const fileId = fileIdOf(file.id);
    const newestSoFar = newest.get(fileId);
    if (newestSoFar === undefined || versionOf(newestSoFar) < versionOf(file)) newest.set(fileId, file);
  }
  return newest;
}

export function newestNamed(files: Files, name: string): Secret | Config | undefined {
  let newest: Secret | Config | undefined;
  for (const file of files.values()) {
    if (file.spec.name !== name) continue;
    if (newest === undefined || versionOf(newest) < versionOf(file)) newest = file;
  }
  return newest;
}

/** Reports whether any of the secrets or configs has more than its first version. */
export function hasVersions(files: Files): boolean {
  for (const { number } of files.values()) if (number !== undefined) return true;
  return false;
}

/** Returns the stored versions of the same secret or config as `id`, oldest first. */
export function versionsOf(files: Files, id: string): readonly (Secret | Config)[] {
  const fileId = fileIdOf(id);
  return [...files.values()]
    .filter((file) => fileIdOf(file.id) === fileId)
    .sort((left, right) => versionOf(left) - versionOf(right));
}
