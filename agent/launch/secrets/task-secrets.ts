import { mkdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import type { FileReference, Task } from '../../../lib/domain/objects.ts';
import { describeError, SkepError } from '../../../lib/errors.ts';
import type { Log } from '../../../lib/seams.ts';
import { filesOfTask, pathInContainer } from '../../../lib/services/file-versions.ts';
import { mainContainerOf } from '../../../lib/services/sidecars.ts';
import { expandTemplate } from '../../../lib/services/task-template.ts';
import { lastName } from '../../../lib/text/normalize-path.ts';
import { writePrivate } from '../../../platform/files.ts';
import { runProgram, runUntilExit } from '../../../platform/run-program.ts';
import type { TaskFileResponse } from '../../../proto/messages.ts';
import type { ContainerBind } from '../../containers/executor/executor.ts';
import type { ImageBrokerLink } from '../../images/transfer/image-broker-link.ts';
import { isMountPoint } from '../../volumes/volume-mount.ts';
import { type WantedFile, wantedFiles } from './wanted-files.ts';

/**
 * Provides secrets and configs to tasks. The files exist in an in-memory folder of the node only while a container
 * starts. After that, only the container's bind mounts keep them alive.
 */
export interface TaskSecrets {
  /**
   * Fetches all files of a task, or only `files`, and calls `use` to mount them. Throws UNAVAILABLE if no manager
   * answers, or the manager's error if it refuses.
   */
  lend<Result>(
    task: Task,
    use: (files: readonly ContainerBind[]) => Promise<Result>,
    files?: readonly WantedFile[],
  ): Promise<Result>;
  /** Returns the content of one of the task's secrets, by the name of the secret or of its file. */
  read(task: Task, name: string): Promise<string>;
  /** Removes the files that a killed daemon left behind. Must be called before any other method. */
  clear(): Promise<void>;
  /** Unmounts the in-memory folder, now or when the last `lend` has ended. */
  close(): Promise<void>;
}

export interface TaskSecretsOptions {
  /** The in-memory folder. It is mounted at first use and stays mounted, because mounting is slow. */
  readonly folder: string;
  readonly hostname: string;
  readonly contentOf: ContentOf;
  readonly log: Log;
}

export function createTaskSecrets({ folder, hostname, contentOf, log }: TaskSecretsOptions): TaskSecrets {
  const files = createSharedFiles(folder, hostname, contentOf);
  let mounted: Promise<void> | null = null;
  let useCount = 0;
  let isClosed = false;

  const mount = (): Promise<void> => {
    mounted ??= mountMemory(folder).catch((thrown: unknown) => {
      mounted = null;
      throw thrown;
    });
    return mounted;
  };

  const createBinds = async (
    task: Task,
    wanted: readonly WantedFile[],
  ): Promise<readonly ContainerBind[]> => {
    const binds: ContainerBind[] = [];
    for (const { kind, reference } of wanted) {
      const source = await files.pathFor(task, reference);
      const target = pathInContainer(kind, reference);
      binds.push({ source, target, readOnly: true, propagation: 'rprivate', isManaged: true });
    }
    return binds;
  };

  /** Removes the files unless a `lend` is in progress. A failure is only logged, so that it fails no container. */
  const removeUnused = async (): Promise<void> => {
    if (useCount > 0) return;
    try {
      await files.removeAll();
      if (isClosed) await unmountMemory(folder);
    } catch (thrown) {
      log(
        'warn',
        'Cannot remove the secrets of tasks from memory; the next start of the daemon removes them.',
        { path: folder, error: describeError(thrown) },
      );
    }
  };

  return {
    async lend(task, use, wanted = wantedFiles(task)) {
      if (wanted.length === 0) return use([]);
      useCount += 1;
      try {
        await mount();
        return await use(await createBinds(task, wanted));
      } finally {
        useCount -= 1;
        await removeUnused();
      }
    },
    async read(task, name) {
      const secrets = filesOfTask(task, 'secret');
      const reference =
        secrets.find(({ target }) => lastName(target) === name) ??
        secrets.find((secret) => secret.name === name);
      if (reference === undefined) {
        throw new SkepError('FAILED_PRECONDITION', `the service does not use a secret "${name}"`, {
          help: `add it with --secret ${name}, or to secrets: of the service in the stack file`,
        });
      }
      const { data, templateDriver } = await contentOf(task.id, reference.id ?? '');
      const text = new TextDecoder().decode(data);
      return templateDriver === undefined ? text : expandTemplate(text, { task, nodeHostname: hostname });
    },
    clear: () => unmountMemory(folder),
    close() {
      isClosed = true;
      return removeUnused();
    },
  };
}

const MOUNT_TIMEOUT_MS = 10_000;
/** As in Docker, a config whose mode allows it can be run. */
const OPTIONS = 'mode=0700,nosuid,nodev';

/**
 * Mounts an in-memory file system that is never swapped to disk, unless `path` is already mounted. Before Linux 6.4,
 * tmpfs has no `noswap` option, so ramfs is used instead.
 */
export async function mountMemory(path: string): Promise<void> {
  await mkdir(path, { recursive: true, mode: 0o700 });
  if (await isMountPoint(path)) return;
  const timeoutMs = MOUNT_TIMEOUT_MS;
  const args = ['-t', 'tmpfs', '-o', `noswap,${OPTIONS}`, 'skep-secrets', path];
  if ((await runUntilExit('mount', args, { timeoutMs })).code === 0) return;
  await runProgram('mount', ['-t', 'ramfs', '-o', OPTIONS, 'skep-secrets', path], { timeoutMs });
}

/** Unmounts and removes the folder. Containers keep the files that they have mounted. */
async function unmountMemory(path: string): Promise<void> {
  if (await isMountPoint(path)) await runProgram('umount', ['-l', path], { timeoutMs: MOUNT_TIMEOUT_MS });
  await rm(path, { recursive: true, force: true });
}

/** The path, or the text of a template that differs between tasks. */
type FetchedFile = { readonly path: string } | { readonly template: string };

/**
 * Shares files between tasks that start at the same time, so that a hundred tasks need only one request to the leader.
 */
function createSharedFiles(folder: string, hostname: string, contentOf: ContentOf) {
  let fetchedFiles = new Map<string, Promise<FetchedFile>>();
  let paths: string[] = [];
  let fileCount = 0;

  const write = async ({ mode, uid, gid }: FileReference, data: string | Uint8Array): Promise<string> => {
    fileCount += 1;
    const path = join(folder, String(fileCount));
    paths.push(path);
    await writePrivate(path, data, { mode, uid: Number(uid), gid: Number(gid) });
    return path;
  };

  const fetchFile = async (task: Task, reference: FileReference): Promise<FetchedFile> => {
    const { data, templateDriver } = await contentOf(task.id, reference.id ?? '');
    if (templateDriver !== undefined) return { template: new TextDecoder().decode(data) };
    return { path: await write(reference, data) };
  };

  const fetchOnce = async (task: Task, reference: FileReference): Promise<FetchedFile> => {
    const { id, uid, gid, mode } = reference;
    // The userns mode is part of the key, because it changes which IDs own the file on the node.
    const key = [id, uid, gid, mode, mainContainerOf(task.spec).usernsMode].join(' ');
    // If the earlier request failed, ask again, because the request may succeed for this task.
    const earlier = fetchedFiles.get(key);
    const shared = earlier && (await earlier.catch(() => undefined));
    if (shared !== undefined) return shared;
    const fetching = fetchFile(task, reference);
    fetchedFiles.set(key, fetching);
    return fetching;
  };

  return {
    async pathFor(task: Task, reference: FileReference): Promise<string> {
      const file = await fetchOnce(task, reference);
      if ('path' in file) return file.path;
      return write(reference, expandTemplate(file.template, { task, nodeHostname: hostname }));
    },
    /** Must be called only when no task needs the files. */
    async removeAll() {
      const old = paths;
      paths = [];
      fetchedFiles = new Map();
      await Promise.all(old.map((path) => rm(path, { force: true })));
    },
  };
}

const CONTENT_TIMEOUT_MS = 10_000;

export type ContentOf = (taskId: string, fileId: string) => Promise<TaskFileResponse>;

/** Errors that another attempt would not change. */
const PERMANENT_ERRORS = ['PERMISSION_DENIED', 'FAILED_PRECONDITION'];

/** Asks the leader. Throws UNAVAILABLE when another attempt may help, for example after a change of leader. */
export function createContentOf(broker: Pick<ImageBrokerLink, 'current'>): ContentOf {
  return async (taskId, fileId) => {
    const session = broker.current();
    if (session === null) {
      throw new SkepError(
        'UNAVAILABLE',
        'this node is not connected to a manager, so it cannot get the secrets and configs of the task',
      );
    }
    const { calls, sessionId } = session;
    try {
      return await calls.taskFile({ sessionId, taskId, fileId }, { timeoutMs: CONTENT_TIMEOUT_MS });
    } catch (cause) {
      if (cause instanceof SkepError && PERMANENT_ERRORS.includes(cause.code)) throw cause;
      const reason = describeError(cause);
      throw new SkepError(
        'UNAVAILABLE',
        `cannot get a secret or config of the task from the managers: ${reason}`,
        { cause },
      );
    }
  };
}
