import type { ContainerSpec } from '../domain/container-spec.ts';
import type {
  Config,
  FileKind,
  FileReference,
  Secret,
  ServiceSpec,
  Task,
  TaskSpec,
} from '../domain/objects.ts';
import { isSameData } from '../same-data.ts';
import { normalizePath } from '../text/normalize-path.ts';
import { containerNamed, mainContainerOf } from './sidecars.ts';

/** Separates the ID of a file from its version number. Generated IDs never contain this character. */
const DELIMITER = '.';

/** Returns the ID of a version of a secret or config; users see only the ID of the first version. */
export function versionId(fileId: string, number: number): string {
  return number === 1 ? fileId : `${fileId}${DELIMITER}${number}`;
}

/** Returns the ID of the secret or config from the ID of any version. */
export function fileIdOf(id: string): string {
  const end = id.indexOf(DELIMITER);
  return end === -1 ? id : id.slice(0, end);
}

export function versionOf({ number = 1 }: Pick<Secret | Config, 'number'>): number {
  return number;
}

const NONE: readonly never[] = [];

export function filesOfSpec({ secrets, configs }: ContainerSpec, kind: FileKind): readonly FileReference[] {
  return (kind === 'secret' ? secrets : configs)?.items ?? NONE;
}

/** Returns the secrets or configs that a task should have now. */
export function filesOfTask(
  { spec, files }: Pick<Task, 'spec' | 'files'>,
  kind: FileKind,
): readonly FileReference[] {
  if (files === undefined) return filesOfSpec(mainContainerOf(spec), kind);
  return kind === 'secret' ? files.secrets : files.configs;
}

/**
 * Reports whether a container that mounts the file `current` can keep running if its service now specifies `wanted`.
 * The two references may differ only in the version of the file, and only if new content needs no restart.
 */
function canStay(current: FileReference, wanted: FileReference | undefined, isJob: boolean): boolean {
  if (wanted === undefined) return false;
  const { id = '', version: _, fixed: _fixed, onChange: _word, signal: _signal, ...file } = current;
  const {
    id: wantedId = '',
    version: _v,
    fixed: _f,
    onChange = 'restart',
    signal: _s,
    ...wantedFile
  } = wanted;
  if (!isSameData(file, wantedFile)) return false;
  return id === wantedId || ((isJob || onChange !== 'restart') && fileIdOf(id) === fileIdOf(wantedId));
}

/**
 * Reports whether a task with the spec `current` can keep running for `wanted`. The specs may differ only in the
 * content of secrets and configs that need no restart. A job never runs again for new content.
 */
export function isSameTaskSpec(current: TaskSpec, wanted: TaskSpec, isJob = false): boolean {
  const { secrets, configs, ...container } = mainContainerOf(current);
  const { secrets: wantedSecrets, configs: wantedConfigs, ...wantedContainer } = mainContainerOf(wanted);
  if ((secrets ?? configs ?? wantedSecrets ?? wantedConfigs) === undefined)
    return isSameData(current, wanted);
  const kinds = ['secret', 'config'] as const;
  return (
    kinds.every((kind) => {
      const [files, wantedFiles] = [
        filesOfSpec(mainContainerOf(current), kind),
        filesOfSpec(mainContainerOf(wanted), kind),
      ];
      return (
        files.length === wantedFiles.length &&
        files.every((file, index) => canStay(file, wantedFiles[index], isJob))
      );
    }) && isSameData({ ...current, container }, { ...wanted, container: wantedContainer })
  );
}

type ChangeReferences = (references: readonly FileReference[], kind: FileKind) => readonly FileReference[];

function withTaskReferences(task: TaskSpec, change: ChangeReferences): TaskSpec {
  const { secrets, configs } = mainContainerOf(task);
  const container = {
    ...mainContainerOf(task),
    ...(secrets === undefined ? {} : { secrets: { items: change(secrets.items, 'secret') } }),
    ...(configs === undefined ? {} : { configs: { items: change(configs.items, 'config') } }),
  };
  return { ...task, container };
}

function withReferences(spec: ServiceSpec, change: ChangeReferences): ServiceSpec {
  return { ...spec, task: withTaskReferences(spec.task, change) };
}

const ofAnyContent: ChangeReferences = (references) =>
  references.map((reference) => {
    const { version: _followed, ...rest } = reference;
    return reference.fixed === true ? reference : { ...rest, id: fileIdOf(reference.id ?? '') };
  });

/** Reports whether two specifications differ at most in the contents of secrets and configs that are not pinned. */
export function isSameButForContents(left: ServiceSpec, right: ServiceSpec): boolean {
  if (left === right) return true;
  return isSameData(withReferences(left, ofAnyContent), withReferences(right, ofAnyContent));
}

/** Returns the task without the versions of the secrets and configs that it follows, for comparisons. */
export function withAnyContents(task: TaskSpec): TaskSpec {
  return withTaskReferences(task, ofAnyContent);
}

/** Like {@link isSameButForContents}, for the specifications of tasks. */
export function isSameTaskButForContents(left: TaskSpec, right: TaskSpec): boolean {
  if (left === right) return true;
  return isSameData(withAnyContents(left), withAnyContents(right));
}

type Content = Pick<FileReference, 'id' | 'version'>;

/** Returns the task with newer contents of the files that it follows. `contentOf` gets the ID of a secret or config. */
function withNewerContents(
  earlier: TaskSpec,
  contentOf: (fileId: string, kind: FileKind) => Content | undefined,
): TaskSpec {
  const task = withTaskReferences(earlier, (references, kind) =>
    references.map((reference) => {
      const { id = '', version = 1 } = contentOf(fileIdOf(reference.id ?? ''), kind) ?? {};
      const isNewer = reference.fixed !== true && version > (reference.version ?? 1);
      return isNewer ? { ...reference, id, version } : reference;
    }),
  );
  return isSameData(task, earlier) ? earlier : task;
}

function followedFile(spec: TaskSpec, fileId: string, kind: FileKind): FileReference | undefined {
  const container = mainContainerOf(spec);
  return filesOfSpec(container, kind).find(({ id = '', fixed }) => fixed !== true && fileIdOf(id) === fileId);
}

/**
 * Returns `earlier` with the versions of secrets that `current` has, because their old content may have been revoked.
 * `newestOf` returns the newest version of a secret that `current` does not use.
 */
export function withSecretsOf(
  current: TaskSpec,
  earlier: TaskSpec,
  newestOf?: (fileId: string) => Content | undefined,
): TaskSpec {
  if (mainContainerOf(earlier).secrets === undefined) return earlier;
  return withNewerContents(earlier, (fileId, kind) =>
    kind === 'secret' ? (followedFile(current, fileId, kind) ?? newestOf?.(fileId)) : undefined,
  );
}

/** Returns `earlier` with the contents that `current` has, except those of the secrets and configs with these IDs. */
export function withContentsExcept(
  current: TaskSpec,
  earlier: TaskSpec,
  fileIds: readonly string[],
): TaskSpec {
  return withNewerContents(earlier, (fileId, kind) =>
    fileIds.includes(fileId) ? undefined : followedFile(current, fileId, kind),
  );
}

/** Returns `other` with the contents that have changed from `before` to `after`. */
export function withChangedContents(other: TaskSpec, before: TaskSpec, after: TaskSpec): TaskSpec {
  return withNewerContents(other, (fileId, kind) => {
    const file = followedFile(after, fileId, kind);
    return file?.id === followedFile(before, fileId, kind)?.id ? undefined : file;
  });
}

/** Returns the IDs of the secrets and configs that both tasks follow, with different contents. */
export function changedContents(before: TaskSpec, after: TaskSpec): readonly string[] {
  return (['secret', 'config'] as const).flatMap((kind) =>
    filesOfSpec(mainContainerOf(after), kind).flatMap(({ id = '', fixed }) => {
      const earlier = fixed === true ? undefined : followedFile(before, fileIdOf(id), kind);
      return earlier === undefined || earlier.id === id ? [] : fileIdOf(id);
    }),
  );
}

/** Describes each secret that has older content in `restored`: `version 1 of the secret pw`. */
export function olderSecrets(current: TaskSpec, restored: TaskSpec): readonly string[] {
  return filesOfSpec(mainContainerOf(restored), 'secret').flatMap(({ id = '', name, version = 1, fixed }) => {
    const isOlder = fixed !== true && (followedFile(current, fileIdOf(id), 'secret')?.version ?? 1) > version;
    return isOlder ? `version ${version} of the secret ${name}` : [];
  });
}

/**
 * Merges concurrent content updates into a user's change. The user read `read` and submitted `wanted`. Each secret and
 * config that the user left unchanged gets its content from `current`, which differs from `read` only in content.
 */
export function withCurrentContents(
  wanted: ServiceSpec,
  read: ServiceSpec,
  current: ServiceSpec,
): ServiceSpec {
  if (read === current || containerNamed(wanted?.task) === undefined) return wanted;
  return withReferences(wanted, (references, kind) => {
    const before = filesOfSpec(mainContainerOf(read.task), kind);
    const now = filesOfSpec(mainContainerOf(current.task), kind);
    return references.map(
      (reference) => now[before.findIndex((candidate) => isSameData(candidate, reference))] ?? reference,
    );
  });
}

/** Docker's limit. */
export const MAX_SECRET_BYTES = 500 * 1024;
/** With its name and labels, a config must fit in one log entry (manager/store/core/pending-entry.ts). */
export const MAX_CONFIG_BYTES = 1_000 * 1024;

/** The directories against which relative target paths are resolved. */
const FOLDERS: Readonly<Record<FileKind, string>> = { secret: '/run/secrets', config: '/' };

export function pathInContainer(kind: FileKind, { target }: Pick<FileReference, 'target'>): string {
  return normalizePath(target.startsWith('/') ? target : `${FOLDERS[kind]}/${target}`);
}

/** Points the container's references at this version of the file, except references that are fixed to a version. */
function withNewest(container: ContainerSpec, file: Secret | Config): ContainerSpec {
  const fileId = fileIdOf(file.id);
  const follow = (reference: FileReference): FileReference =>
    reference.fixed !== true && reference.id !== file.restoredId && fileIdOf(reference.id ?? '') === fileId
      ? { ...reference, id: file.id, version: versionOf(file) }
      : reference;
  const references = filesOfSpec(container, file.kind);
  const items = references.map(follow);
  if (items.every((reference, index) => reference.id === references[index]?.id)) return container;
  return file.kind === 'secret' ? { ...container, secrets: { items } } : { ...container, configs: { items } };
}

export function withFile(spec: ServiceSpec, file: Secret | Config): ServiceSpec {
  const container = withNewest(mainContainerOf(spec.task), file);
  return container === mainContainerOf(spec.task) ? spec : { ...spec, task: { ...spec.task, container } };
}
