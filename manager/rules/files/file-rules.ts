import type { ContainerSpec } from '../../../lib/domain/container-spec.ts';
import { newObject } from '../../../lib/domain/new-object.ts';
import type {
  Change,
  Config,
  FileKind,
  FileReference,
  FileReferences,
  FileSpec,
  Secret,
  Service,
} from '../../../lib/domain/objects.ts';
import { notFound, SkepError } from '../../../lib/errors.ts';
import { isSameData } from '../../../lib/same-data.ts';
import { isCommandJob } from '../../../lib/services/deploy-commands.ts';
import { fileIdOf, filesOfSpec, versionId, versionOf } from '../../../lib/services/file-versions.ts';
import { staysPausedForContents } from '../../../lib/services/previous-version.ts';
import { isJob } from '../../../lib/services/service-mode.ts';
import { mainContainerOf } from '../../../lib/services/sidecars.ts';
import type {
  CreateFileRequest,
  FileFollower,
  FileRequest,
  FileVersion,
  StoredFile,
  UpdateFileRequest,
  UpdateFileResponse,
} from '../../../proto/messages.ts';
import type { StoreView } from '../../store/store.ts';
import { allServiceIds } from '../../store/store.ts';
import { checkedChanges } from '../check/check-write.ts';
import { findFile, requireVersion } from '../find.ts';
import type { Outcome, RuleContext } from '../rule.ts';
import { keepsUnjudged } from '../versions/release-checks.ts';
import { newestFiles, newestNamed, useOfVersion, versionsOf } from './file-users.ts';

type Files = ReadonlyMap<string, Secret | Config>;

export function filesOf(view: StoreView, kind: FileKind): Files {
  return kind === 'secret' ? view.secrets : view.configs;
}

/** Returns a secret or config as users see it, without its content. */
export function showFile(file: Secret | Config): StoredFile {
  const { id, version, createdAtMs, updatedAtMs, spec, number, firstCreatedAtMs = createdAtMs } = file;
  const shown = { id: fileIdOf(id), version, createdAtMs: firstCreatedAtMs, updatedAtMs, spec };
  return number === undefined ? shown : { ...shown, number };
}

/** Returns the secrets or configs sorted by name, without their content. */
export function listFiles(view: StoreView, kind: FileKind): readonly StoredFile[] {
  return [...newestFiles(filesOf(view, kind)).values()]
    .sort((left, right) => (left.spec.name < right.spec.name ? -1 : 1))
    .map(showFile);
}

function showVersion(view: StoreView, file: Secret | Config): FileVersion {
  const users = [...allServiceIds(view)].flatMap((serviceId) => {
    const { isCurrent, tasks, revisions } = useOfVersion(view, serviceId, file);
    const serviceName = view.services.get(serviceId)?.spec.name ?? '';
    return isCurrent || tasks + revisions.length > 0
      ? [{ serviceId, serviceName, current: isCurrent, tasks, revisions }]
      : [];
  });
  return { number: versionOf(file), createdAtMs: file.createdAtMs, users };
}

/** Returns a secret or config with its versions and their users. Only configs include content. Throws NOT_FOUND. */
export function getFile(view: StoreView, { kind, reference }: FileRequest): StoredFile {
  const files = filesOf(view, kind);
  const file = findFile(files, kind, reference);
  const versions = versionsOf(files, file.id).map((version) => showVersion(view, version));
  const shown = { ...showFile(file), versions };
  return file.kind === 'config' ? { ...shown, data: file.data } : shown;
}

/** Stores a new secret or config. Throws when it is invalid or its name exists. */
export function createFileRule(
  view: StoreView,
  context: RuleContext,
  { kind, spec, data }: CreateFileRequest,
): Outcome<StoredFile> {
  const object: Secret | Config = { kind, ...newObject(context), spec, data };
  return { changes: checkedChanges(view, [{ kind: 'put', object }]), result: showFile(object) };
}

export function removalOf(view: StoreView, { kind, id }: Secret | Config): readonly Change[] {
  return versionsOf(filesOf(view, kind), id).map((file) => ({
    kind: 'remove',
    objectKind: kind,
    id: file.id,
  }));
}

/** Removes an unused secret or config. Throws FAILED_PRECONDITION with the services that use it. */
export function removeFileRule(view: StoreView, { kind, reference }: FileRequest): Outcome<StoredFile> {
  const file = findFile(filesOf(view, kind), kind, reference);
  return { changes: checkedChanges(view, removalOf(view, file)), result: showFile(file) };
}

/** Finds a version by its number. Throws NOT_FOUND with a list of the available versions. */
function findVersion(files: Files, kind: FileKind, name: string, version: number): Secret | Config {
  const newest = findFile(files, kind, name);
  const found = files.get(versionId(fileIdOf(newest.id), version));
  if (found !== undefined) return found;
  const available = versionsOf(files, newest.id).map(versionOf);
  throw notFound(`${kind} "${newest.spec.name}" has no version ${version}`, {
    help: `existing versions: ${available.join(', ')}`,
  });
}

/** Adds the ID and version of the file to a reference. A reference that already has an ID keeps its version. */
function resolveReference(
  view: StoreView,
  subject: string,
  kind: FileKind,
  { id, version, fixed, ...reference }: FileReference,
): FileReference {
  const files = filesOf(view, kind);
  try {
    const isFixed = fixed === true;
    let found = files.get(id ?? '');
    if (isFixed) found ??= findVersion(files, kind, reference.name, version ?? 1);
    else found ??= newestNamed(files, reference.name) ?? findFile(files, kind, reference.name);
    const number = versionOf(found);
    return {
      ...reference,
      id: found.id,
      name: found.spec.name,
      ...(isFixed || number > 1 ? { version: number } : {}),
      ...(isFixed ? { fixed } : {}),
    };
  } catch (thrown) {
    if (!(thrown instanceof SkepError)) throw thrown;
    const { code, message, help, subject: missing } = thrown;
    throw new SkepError(code, `${subject}: ${message}`, { help, subject: missing });
  }
}

/** Returns the container's specification with the IDs of its secrets and configs. Throws NOT_FOUND. */
export function resolveFiles(view: StoreView, subject: string, container: ContainerSpec): ContainerSpec {
  const resolve = (kind: FileKind, references: FileReferences) => ({
    items: references.items.map((reference) => resolveReference(view, subject, kind, reference)),
  });
  const { secrets, configs } = container;
  return {
    ...container,
    ...(secrets === undefined ? {} : { secrets: resolve('secret', secrets) }),
    ...(configs === undefined ? {} : { configs: resolve('config', configs) }),
  };
}

function hasContent({ data }: Secret | Config, other: Uint8Array): boolean {
  return data.length === other.length && data.every((byte, index) => byte === other[index]);
}

/** Returns the changes for new labels and content; different content creates a new version. */
function changeFile(
  view: StoreView,
  { nowMs }: RuleContext,
  current: Secret | Config,
  { spec, data }: { readonly spec: FileSpec; readonly data: Uint8Array },
): Outcome<Secret | Config> {
  const { kind } = current;
  const isLike = (file: Secret | Config) =>
    hasContent(file, data) && file.spec.templateDriver === spec.templateDriver;
  const isSameContent = isLike(current);
  if (isSameContent && isSameData(current.spec, spec)) return { changes: [], result: current };
  if (isSameContent) {
    const object = { ...current, spec };
    return { changes: checkedChanges(view, [{ kind: 'put', object }]), result: object };
  }
  const number = versionOf(current) + 1;
  // Services that never got the held content need no restart to return from it.
  const restored =
    current.isHeld === true ? versionsOf(filesOf(view, kind), current.id).findLast(isLike) : undefined;
  const object: Secret | Config = {
    kind,
    id: versionId(fileIdOf(current.id), number),
    version: 0,
    createdAtMs: nowMs,
    updatedAtMs: nowMs,
    spec,
    data,
    number,
    firstCreatedAtMs: current.firstCreatedAtMs ?? current.createdAtMs,
    spreading: true,
    ...(restored && { restoredId: restored.id }),
  };
  return { changes: checkedChanges(view, [{ kind: 'put', object }]), result: object };
}

function followerOf(service: Service, { fixed, onChange = 'restart', signal }: FileReference): FileFollower {
  const serviceName = service.spec.name;
  if (fixed === true) return { serviceName, action: 'fixed' };
  if (isJob(service.spec.mode)) return { serviceName, action: 'none' };
  if (signal !== undefined) return { serviceName, action: onChange, signal };
  if (onChange !== 'restart') return { serviceName, action: onChange };
  const delay = delayOf(service);
  return {
    serviceName,
    action: onChange,
    ...(delay === undefined ? {} : { delay }),
    ...(keepsUnjudged(service) ? { endsKeepTime: true } : {}),
  };
}

function delayOf(service: Service): FileFollower['delay'] {
  if (staysPausedForContents(service)) return 'paused';
  return service.spec.release === undefined ? undefined : 'release';
}

/** Returns how each service with an older version of the file reacts to this one, sorted by service name. */
function followersOf(view: StoreView, { kind, id }: Secret | Config): readonly FileFollower[] {
  const fileId = fileIdOf(id);
  return [...view.services.values()]
    .filter((service) => !isCommandJob(service))
    .flatMap((service) => {
      const actions = filesOfSpec(mainContainerOf(service.spec.task), kind)
        .filter((reference) => reference.id !== id && fileIdOf(reference.id ?? '') === fileId)
        .map((reference) => followerOf(service, reference));
      // If the service mounts the file several times, a restart takes precedence, because it updates all mounts.
      return actions.find(({ action }) => action === 'restart') ?? actions[0] ?? [];
    })
    .sort((left, right) => (left.serviceName < right.serviceName ? -1 : 1));
}

/** Changes content or labels. orchestrator/rollout/file-versions.ts then updates the services that use the newest version. */
export function updateFileRule(
  view: StoreView,
  context: RuleContext,
  { kind, reference, version, data, addLabels, removeLabels, isHeld }: UpdateFileRequest,
): Outcome<UpdateFileResponse> {
  const current = findFile(filesOf(view, kind), kind, reference);
  if (version !== undefined) requireVersion(`${kind} "${current.spec.name}"`, version, current.version);
  const keptLabels = Object.entries(current.spec.labels).filter(([key]) => !removeLabels.includes(key));
  const spec = { ...current.spec, labels: { ...Object.fromEntries(keptLabels), ...addLabels } };
  const { changes, result } = changeFile(view, context, current, { spec, data: data ?? current.data });
  const isNewContent = result.id !== current.id;
  const file = showFile(result);
  // The same content again reaches the services that were rolled back from it.
  const followers = (data === undefined ? [] : followersOf(view, result)).filter(
    ({ action }) => isNewContent || action !== 'fixed',
  );
  const response = { file, isNewContent, followers };
  if (followers.length === 0) return { changes, result: response };
  const { isHeld: _earlier, ...stored } = result;
  const object = { ...stored, spreading: true, ...(isHeld === true && { isHeld }) };
  return { changes: [{ kind: 'put', object }], result: response };
}

/** Creates or updates a secret or config of a stack. */
export function deployFileRule(
  view: StoreView,
  context: RuleContext,
  request: CreateFileRequest,
): Outcome<StoredFile> {
  const { kind, spec } = request;
  const current = newestNamed(filesOf(view, kind), spec.name);
  if (current === undefined) return createFileRule(view, context, request);
  const { changes, result } = changeFile(view, context, current, request);
  return { changes, result: showFile(result) };
}
