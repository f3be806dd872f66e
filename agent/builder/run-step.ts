import { chmod, chown, mkdir, open, rm } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { CommandFailure, SkepError } from '../../lib/errors.ts';
import { blankTaskSpec } from '../../lib/services/blank-service.ts';
import { mainContainerOf } from '../../lib/services/sidecars.ts';
import { hostAddress } from '../../lib/specification/container-fields.ts';
import { ignorePatterns } from '../../lib/text/path-pattern.ts';
import { formatMemory } from '../../lib/text/units.ts';
import { writePrivate } from '../../platform/files.ts';
import { BUILD_ID_BYTES, buildContainerId } from '../containers/core/container-ids.ts';
import type {
  ContainerBind,
  ContainerNetwork,
  ContainerRequest,
  ContainerStream,
  ContainerTmpfs,
} from '../containers/executor/executor.ts';
import type { BuildAction, RunMount, FileSource as SourceName } from '../images/dockerfile/build-plan.ts';
import { DEFAULT_PATH, EMPTY_IMAGE_CONFIG } from '../images/store/image-config.ts';
import { containerRequest, mergeEnv } from '../launch/request/container-request.ts';
import { HIGHEST_SCORE } from '../launch/request/kill-order.ts';
import type { BuildSession } from './build-session.ts';
import { clearContainer } from './clear-container.ts';
import { gatherList, isFolderMatch, planCopy } from './core/copy-plan.ts';
import { type FileSource, readArguments } from './file-source.ts';
import type { StepFolder } from './layer-step.ts';
import type { ReportedStep } from './step-reporter.ts';

const HOSTNAME = 'skep-build';
/** The subfolder of a step that holds the mount points. It becomes the container's lowest layer. */
const MOUNT_POINTS = 'mount-points';
const MOUNTED_FOLDERS: readonly string[] = ['/proc', '/sys', '/dev', '/etc'];
const MOUNTED_FILES: readonly string[] = ['/etc/hosts', '/etc/hostname', '/etc/resolv.conf'];

export interface RunStep {
  readonly session: BuildSession;
  readonly action: RunAction;
  /** The layer folders of the stage so far, lowest first. */
  readonly layers: readonly string[];
  readonly folder: StepFolder;
  readonly sources: Sources;
  readonly step: ReportedStep;
}

function hostLine(text: string): string {
  const split = text.search(/[:=]/);
  if (split < 0) return text;
  return `${hostAddress(text.slice(split + 1).replace(/^\[|\]$/g, ''))} ${text.slice(0, split)}`;
}

function requestFor(
  { session, action, layers, folder }: RunStep,
  id: string,
  parts: { readonly mounts: RunMounts; readonly network: ContainerNetwork; readonly address: string },
): ContainerRequest {
  const { mounts, network, address } = parts;
  const blank = blankTaskSpec('');
  const { reservations } = blank;
  const container = mainContainerOf(blank);
  const memoryBytes = memoryLimitOf(session);
  const { shmSizeBytes, controlGroup, ulimits = [] } = session.header.limits ?? {};
  const spec = {
    ...container,
    command: action.argv,
    workdir: action.workdir === '' ? '/' : action.workdir,
    user: action.user,
    hostname: HOSTNAME,
    hosts: session.header.addHosts.map(hostLine),
    ulimits,
    ...(shmSizeBytes === undefined ? {} : { shmSizeBytes }),
    ...(controlGroup === undefined ? {} : { controlGroup }),
    ...(action.isPrivileged ? { privileged: true } : {}),
    ...(session.bounds === undefined ? {} : { oomScoreAdj: HIGHEST_SCORE }),
  };
  const limits = memoryBytes === undefined ? {} : { memoryBytes };
  const subject = {
    kind: 'local',
    id,
    spec: { container: spec, limits, reservations },
    attachments: address === '' ? [] : [{ address }],
  } as const;
  // The mount points are the lowest layer, so that they add only what the image lacks.
  const layerFolders = [join(folder.path, MOUNT_POINTS), ...layers];
  const image = { layerFolders, image: { config: EMPTY_IMAGE_CONFIG } };
  // The files of an image are stored with unmapped owners, so a step cannot use an ID mapping.
  const { idMap: _, ...defaults } = { noNewPrivileges: false, ...session.facts.defaults };
  const facts = { ...session.facts, defaults, logPath: join(folder.path, 'output.log') };
  return {
    ...containerRequest(subject, image, network, facts),
    env: mergeEnv([DEFAULT_PATH], action.env, mounts.env),
    binds: mounts.binds,
    tmpfs: mounts.tmpfs,
    writableFolder: folder.path,
    writableIsVolatile: true,
    log: { kind: 'none' },
    holdOutput: true,
  };
}

async function withNetwork<Result>(
  { session, action }: RunStep,
  id: string,
  work: (network: ContainerNetwork, address: string) => Promise<Result>,
): Promise<Result> {
  if (action.network !== 'default') return work({ kind: action.network }, '');
  try {
    const { network, address } = await session.network.link(id);
    return await work(network, address);
  } finally {
    session.network.release(id);
  }
}

function memoryLimitOf({ header, bounds }: RunStep['session']): number | undefined {
  const [asked, allowed] = [header.limits?.memoryBytes, bounds?.memoryBytes];
  if (allowed === undefined) return asked;
  return asked !== undefined && asked > 0 ? Math.min(asked, allowed) : allowed;
}

const KILLED_EXIT_CODE = 137;

function describeExit(exitCode: number, { bounds }: RunStep['session']): string {
  if (exitCode !== KILLED_EXIT_CODE || bounds?.memoryBytes === undefined) return `exit code ${exitCode}`;
  return `exit code ${exitCode}; the memory of its stack is limited to ${formatMemory(bounds.memoryBytes)}`;
}

/** Forwards the program's output and returns its exit code. */
async function forwardOutput(
  { step }: RunStep,
  stream: ContainerStream,
  tail: (data: Uint8Array) => void,
): Promise<number | null> {
  for await (const { stream: name, data } of stream.output) {
    tail(data);
    await step.output(name, data);
  }
  return stream.ended;
}

async function runContainer(run: RunStep, request: ContainerRequest): Promise<void> {
  const { session, action } = run;
  const { executor, signal } = session;
  const { id } = request;
  const tail = createOutputTail();
  const stop = () => void executor.kill(id).catch(() => undefined);
  let exitCode: number | null = null;
  try {
    await executor.start(request);
    signal.addEventListener('abort', stop, { once: true });
    signal.throwIfAborted();
    const stream = await executor.attach(id, { stdin: false, output: true });
    exitCode = await forwardOutput(run, stream, tail.add);
    if (exitCode === null) {
      const state = (await executor.list()).find((container) => container.id === id);
      exitCode = state?.exit?.exitCode ?? null;
    }
  } finally {
    signal.removeEventListener('abort', stop);
    await clearContainer(executor, session.clock, id);
  }
  signal.throwIfAborted();
  if (exitCode === 0) return;
  const lines = tail.lines();
  throw new SkepError(
    'FAILED_PRECONDITION',
    exitCode === null ? 'the container of this instruction was lost' : describeExit(exitCode, session),
    {
      help:
        lines.length === 0
          ? `${action.argv.at(0) ?? ''} produced no output`
          : `last lines of its output:\n${lines.join('\n')}`,
      cause: exitCode === null ? undefined : new CommandFailure(action.argv, exitCode),
    },
  );
}

/** Runs a RUN step and returns its mount points, without leading slashes. Throws FAILED_PRECONDITION if it fails. */
export async function runCommand(run: RunStep): Promise<readonly string[]> {
  const { session, folder, sources } = run;
  const id = buildContainerId(session.random.bytes(BUILD_ID_BYTES));
  const mountFolder = join(folder.path, 'mounts');
  await mkdir(mountFolder, { mode: 0o755 });
  const tools = { session, sources, step: run.step, folder: mountFolder, id };
  return withMounts(tools, run.action, async (mounts) => {
    const mountPoints = [
      ...MOUNTED_FOLDERS.map((path) => ({ path, isFolder: true })),
      ...MOUNTED_FILES.map((path) => ({ path, isFolder: false })),
      ...mounts.mountPoints.filter(({ path }) => !path.startsWith('/dev/') && !path.startsWith('/proc/')),
    ];
    await createMountPoints(join(folder.path, MOUNT_POINTS), mountPoints);
    await withNetwork(run, id, (network, address) =>
      runContainer(run, requestFor(run, id, { mounts, network, address })),
    );
    return [...new Set(mountPoints.map(({ path }) => path.replace(/^\/+|\/+$/g, '')))];
  });
}

/** The number of output lines that the error of a failed step shows. */
const MAX_LINES = 10;
const MAX_BYTES = 4_096;

export function createOutputTail() {
  let tail: Buffer = Buffer.alloc(0);
  return {
    add(data: Uint8Array) {
      tail = Buffer.concat([tail, data.subarray(Math.max(0, data.length - MAX_BYTES))]);
      if (tail.length > MAX_BYTES) tail = Buffer.from(tail.subarray(tail.length - MAX_BYTES));
    },
    /** Returns the last lines; the last one may be incomplete. */
    lines: (): readonly string[] =>
      tail
        .toString()
        .split(/\r?\n/)
        .filter((line) => line !== '')
        .slice(-MAX_LINES),
  };
}

const TMPFS_MODE = 0o1777;
const SCRIPT_MODE = 0o755;

type RunAction = Extract<BuildAction, { kind: 'run' }>;

type Sources = (name: SourceName) => Promise<FileSource>;

interface RunMounts {
  readonly binds: readonly ContainerBind[];
  readonly tmpfs: readonly ContainerTmpfs[];
  readonly env: readonly string[];
  readonly mountPoints: readonly { readonly path: string; readonly isFolder: boolean }[];
}

const NO_MOUNTS: RunMounts = { binds: [], tmpfs: [], env: [], mountPoints: [] };

interface MountTools {
  readonly session: BuildSession;
  readonly sources: Sources;
  readonly step: ReportedStep;
  readonly folder: string;
  readonly id: string;
}

function bindTo(source: string, target: string, readOnly: boolean, isFolder: boolean): RunMounts {
  const bind: ContainerBind = { source, target, readOnly, propagation: 'rprivate', isManaged: true };
  return { ...NO_MOUNTS, binds: [bind], mountPoints: [{ path: target, isFolder }] };
}

function joinMounts(all: readonly RunMounts[]): RunMounts {
  return {
    binds: all.flatMap(({ binds }) => binds),
    tmpfs: all.flatMap(({ tmpfs }) => tmpfs),
    env: all.flatMap(({ env }) => env),
    mountPoints: all.flatMap(({ mountPoints }) => mountPoints),
  };
}

function sourceNotFound(path: string): SkepError {
  return new SkepError('NOT_FOUND', `the source ${JSON.stringify(path)} of a mount does not exist`);
}

/** Copies a folder's content to `into`, or a single file to `<into>/file`. Returns true if `path` is a folder. */
async function copySource(
  { session }: MountTools,
  source: FileSource,
  path: string,
  into: string,
): Promise<boolean> {
  const [match] = await source.matches([path], 'literal');
  if (match === undefined) throw sourceNotFound(path);
  const isFolder = isFolderMatch(match);
  const settings = { keepsParents: false, isFolder: false, exclude: ignorePatterns([]) };
  const batches = planCopy([match], { ...settings, destination: isFolder ? '/' : '/file' });
  const args = readArguments(await source.view(), session);
  for (const { entries } of batches) {
    const { fileHelper, signal } = session;
    const tar = fileHelper.read([...args, 'gather', 'times'], `mount ${path}`, signal, gatherList(entries));
    await fileHelper.write(['--folder', into, 'place', '/', 'keep'], `mount ${path}`, tar, signal);
  }
  return isFolder;
}

async function bindMount(
  tools: MountTools,
  mount: Extract<RunMount, { kind: 'bind' }>,
  index: number,
): Promise<RunMounts> {
  const source = await tools.sources(mount.from);
  const view = await source.view();
  if (view.kind === 'folder' && mount.readOnly) {
    const [match] = await source.matches([mount.source], 'literal');
    const [entry] = match?.entries ?? [];
    if (match === undefined || entry === undefined) throw sourceNotFound(mount.source);
    return bindTo(join(view.path, entry.realPath), mount.target, true, isFolderMatch(match));
  }
  // The step gets a copy, because its changes are discarded.
  const folder = join(tools.folder, `bind-${index}`);
  await mkdir(folder, { mode: 0o755 });
  const isFolder = await copySource(tools, source, mount.source, folder);
  return bindTo(isFolder ? folder : join(folder, 'file'), mount.target, mount.readOnly, isFolder);
}

async function secretMount(
  { session, id }: MountTools,
  mount: Extract<RunMount, { kind: 'secret' }>,
  index: number,
): Promise<RunMounts> {
  const secret = await session.inputs.secret(mount.id);
  if (secret === undefined) {
    if (!mount.required) return NO_MOUNTS;
    throw new SkepError('INVALID_ARGUMENT', `the required secret ${mount.id} is missing`, {
      help: `add it with --secret id=${mount.id},src=FILE`,
    });
  }
  const env = mount.environment === '' ? [] : [`${mount.environment}=${Buffer.from(secret).toString()}`];
  if (mount.target === '') return { ...NO_MOUNTS, env };
  const path = join(session.secretFolder, `${id}-${index}`);
  await writePrivate(path, secret, mount);
  return { ...bindTo(path, mount.target, true, false), env };
}

async function fillCache(
  tools: MountTools,
  { from, source, mode, uid, gid }: Extract<RunMount, { kind: 'cache' }>,
  folder: string,
): Promise<void> {
  if (from !== null && !(await copySource(tools, await tools.sources(from), source, folder))) {
    throw new SkepError(
      'FAILED_PRECONDITION',
      `cannot fill the cache from ${JSON.stringify(source)}: it is not a folder`,
    );
  }
  await chown(folder, uid, gid);
  await chmod(folder, mode);
}

async function prepareMount(tools: MountTools, mount: RunMount, index: number): Promise<RunMounts> {
  if (mount.kind === 'bind') return bindMount(tools, mount, index);
  if (mount.kind === 'secret') return secretMount(tools, mount, index);
  if (mount.kind === 'cache') return NO_MOUNTS;
  const { target, sizeBytes } = mount;
  const tmpfs = [{ target, sizeBytes, readOnly: false, mode: TMPFS_MODE }];
  return { ...NO_MOUNTS, tmpfs, mountPoints: [{ path: target, isFolder: true }] };
}

async function scriptMount({ folder }: MountTools, { script, argv }: RunAction): Promise<RunMounts> {
  const [target] = argv;
  if (script === null || target === undefined) return NO_MOUNTS;
  const path = join(folder, 'script');
  await writePrivate(path, script.content, { mode: SCRIPT_MODE, uid: 0, gid: 0 });
  return bindTo(path, target, true, false);
}

/** Acquires the caches one by one, each ID once, and holds them until `work` has finished. */
function withCaches<Result>(
  tools: MountTools,
  caches: readonly Extract<RunMount, { kind: 'cache' }>[],
  ready: readonly RunMounts[],
  work: (mounts: RunMounts) => Promise<Result>,
): Promise<Result> {
  const [mount] = caches;
  if (mount === undefined) return work(joinMounts(ready));
  const sameCache = caches.filter(({ id }) => id === mount.id);
  const otherCaches = caches.filter(({ id }) => id !== mount.id);
  const { cacheMounts, signal } = tools.session;
  const fill = (folder: string) => fillCache(tools, mount, folder);
  const endWait = mount.sharing === 'locked' ? tools.step.waits(`the locked cache ${mount.id}`) : undefined;
  return cacheMounts.use(mount.id, mount.sharing, { fill, signal }, (folder) => {
    endWait?.();
    const binds = sameCache.map(({ target, readOnly }) => bindTo(folder, target, readOnly, true));
    return withCaches(tools, otherCaches, [...ready, ...binds], work);
  });
}

async function withMounts<Result>(
  tools: MountTools,
  action: RunAction,
  work: (mounts: RunMounts) => Promise<Result>,
): Promise<Result> {
  const { session, id } = tools;
  try {
    const ready: RunMounts[] = [await scriptMount(tools, action)];
    for (const [index, mount] of action.mounts.entries()) ready.push(await prepareMount(tools, mount, index));
    const caches = action.mounts.flatMap((mount) => (mount.kind === 'cache' ? [mount] : []));
    // Acquire caches in a fixed order, to prevent a deadlock between two steps.
    caches.sort((left, right) => (left.id < right.id ? -1 : 1));
    return await withCaches(tools, caches, ready, work);
  } finally {
    for (const index of action.mounts.keys())
      await rm(join(session.secretFolder, `${id}-${index}`), { force: true });
  }
}

/** Creates the mount points in an empty folder. As the lowest layer, the folder adds those that the image lacks. */
async function createMountPoints(folder: string, mountPoints: RunMounts['mountPoints']): Promise<void> {
  for (const { path, isFolder } of mountPoints) {
    const mountPoint = join(folder, path);
    await mkdir(isFolder ? mountPoint : dirname(mountPoint), { recursive: true, mode: 0o755 });
    if (!isFolder) await (await open(mountPoint, 'a', 0o644)).close();
  }
}
