import { SkepError } from '../../../../lib/errors.ts';
import type { ContainerBind, ContainerRequest, ContainerTmpfs } from '../executor.ts';
import type { Step } from '../protocol.ts';
import { type FoundDevices, NO_DEVICES, planDeviceNodes } from './device-plan.ts';
import { utf8 } from './field-writer.ts';
import {
  ATTRIBUTE_OPTIONS,
  MS_PRIVATE,
  MS_SHARED,
  MS_SLAVE,
  NODEV,
  NOEXEC,
  NOSUID,
  READ_ONLY,
  SEALED,
} from './mount-flags.ts';
import { planConsole } from './process-plan.ts';
import {
  MOUNT_MAKE_TARGET,
  MOUNT_REFUSE_LINKS,
  TREE_MAPPED,
  TREE_OPEN_ALONE,
  TREE_PROPAGATE_RECURSIVE,
  TREE_READ_ONLY,
  TREE_READ_ONLY_STRICT,
  TREE_READ_ONLY_TOP,
  TREE_REPLACE,
  WRITE_CREATE,
} from './step-flags.ts';

export interface MountPlan {
  readonly fileSteps: readonly Step[];
  /** The container's first process opens the bind sources while it still sees the node's mounts. */
  readonly openSteps: readonly Step[];
  readonly rootSteps: readonly Step[];
}

const CHARACTER_DEVICE = 0o020000n;

/** Maximum number of bind sources of a container; the keeper's limit. */
export const MAX_BINDS = 128;

/** From moby, daemon/pkg/oci/defaults.go. */
const MASKED_PATHS: readonly string[] = [
  '/proc/acpi',
  '/proc/asound',
  '/proc/interrupts',
  '/proc/kcore',
  '/proc/keys',
  '/proc/latency_stats',
  '/proc/sched_debug',
  '/proc/scsi',
  '/proc/timer_list',
  '/proc/timer_stats',
  '/sys/devices/virtual/powercap',
  '/sys/firmware',
];
const READ_ONLY_PATHS: readonly string[] = [
  '/proc/bus',
  '/proc/fs',
  '/proc/irq',
  '/proc/sys',
  '/proc/sysrq-trigger',
];

export function maskSteps(paths: readonly string[]): readonly Step[] {
  return paths.map((path): Step => ({ kind: 'mask', name: `mask ${path}`, path }));
}

export function readOnlySteps(paths: readonly string[]): readonly Step[] {
  return paths.map((path): Step => ({ kind: 'readOnly', name: `make ${path} read-only`, path }));
}

/** Hides paths of the kernel or makes them read-only, unless the request asks for them. */
function protectionSteps(request: ContainerRequest, hiddenPaths: readonly string[]): readonly Step[] {
  if (request.privileged === true) return [];
  const isMasked = request.showsMaskedPaths !== true;
  return [
    ...maskSteps(isMasked ? MASKED_PATHS : []),
    ...readOnlySteps(request.hasWritableProc === true ? [] : READ_ONLY_PATHS),
    ...maskSteps(isMasked ? hiddenPaths : []),
  ];
}

export const DEFAULT_DEVICES: readonly (readonly [path: string, major: number, minor: number])[] = [
  ['/dev/null', 1, 3],
  ['/dev/zero', 1, 5],
  ['/dev/full', 1, 7],
  ['/dev/random', 1, 8],
  ['/dev/urandom', 1, 9],
  ['/dev/tty', 5, 0],
];

export const DEVICE_LINKS: readonly Step[] = [
  ['/dev/fd', '/proc/self/fd'],
  ['/dev/stdin', '/proc/self/fd/0'],
  ['/dev/stdout', '/proc/self/fd/1'],
  ['/dev/stderr', '/proc/self/fd/2'],
  ['/dev/ptmx', 'pts/ptmx'],
].map(([path = '', text = '']) => ({ kind: 'symlink', name: `make ${path}`, path, text }));

export function hostFolder(path: string, mode: bigint): Step {
  return { kind: 'hostFolder', name: `make ${path}`, path, mode };
}

export function mount(type: string, path: string, flags: bigint, options?: string): Step {
  const step: Step = { kind: 'mount', name: `mount ${type} on ${path}`, path, other: type, flags };
  return options === undefined ? step : { ...step, text: options };
}

/** Docker's default. */
const DEFAULT_SHM_BYTES = 64 * 1024 * 1024;

function planDevices(
  { id, idMap }: ContainerRequest,
  found: FoundDevices,
  shmSteps: readonly Step[],
): Step[] {
  const newTarget = MOUNT_MAKE_TARGET | MOUNT_REFUSE_LINKS;
  const nodes = found.nodes.map((node) => ({
    ...node,
    pathInContainer: checkTarget(id, node.pathInContainer),
  }));
  const nodePaths = new Set(nodes.map(({ pathInContainer }) => pathInContainer));
  return [
    mount('tmpfs', '/dev', NOSUID | newTarget, 'mode=755,size=65536k'),
    ...DEFAULT_DEVICES.filter(([path]) => !nodePaths.has(path)).map(
      ([path, major, minor]): Step => ({
        kind: 'device',
        name: `make ${path}`,
        path,
        mode: CHARACTER_DEVICE | 0o666n,
        number: BigInt(major * 256 + minor),
      }),
    ),
    ...DEVICE_LINKS.filter(({ path = '' }) => !nodePaths.has(path)),
    mount('devpts', '/dev/pts', NOSUID | NOEXEC | newTarget, 'newinstance,ptmxmode=0666,mode=0620,gid=5'),
    ...shmSteps,
    mount('mqueue', '/dev/mqueue', NOSUID | NODEV | NOEXEC | newTarget),
    ...planDeviceNodes(nodes, idMap !== undefined),
  ];
}

interface ShmPlan {
  readonly openSteps: readonly Step[];
  readonly rootSteps: readonly Step[];
}

/**
 * Mounts /dev/shm, which is shared whenever the IPC namespace is, because it holds shared memory. `slot` is a free
 * entry in the keeper's table of opened mounts.
 */
function planShm(request: ContainerRequest, slot: number): ShmPlan {
  const path = '/dev/shm';
  const number = BigInt(slot);
  const place: Step = { kind: 'treePlace', name: `share ${path}`, path, number, flags: MS_PRIVATE };
  const kind = request.ipcNamespace?.kind ?? 'own';
  if (kind === 'host') {
    return {
      openSteps: [{ kind: 'treeOpen', name: "open the node's /dev/shm", path, number }],
      rootSteps: [place],
    };
  }
  if (kind === 'container') {
    const name = "open the other container's /dev/shm";
    return { openSteps: [{ kind: 'shmOpen', name, number }], rootSteps: [place] };
  }
  if (request.ipcSharing === 'none') return { openSteps: [], rootSteps: [] };
  const size = request.shmSizeBytes ?? DEFAULT_SHM_BYTES;
  const flags = NOSUID | NODEV | NOEXEC | MOUNT_MAKE_TARGET | MOUNT_REFUSE_LINKS;
  return { openSteps: [], rootSteps: [mount('tmpfs', path, flags, `mode=1777,size=${size}`)] };
}

/** Normalizes `/a//b/` to `/a/b`. Throws INVALID_ARGUMENT for an invalid mount target. */
function checkTarget(id: string, target: string): string {
  const names = target.split('/').filter((name) => name !== '' && name !== '.');
  const refuse = (problem: string): never => {
    throw new SkepError(
      'INVALID_ARGUMENT',
      `container ${id}: mount target ${JSON.stringify(target)} ${problem}`,
    );
  };
  if (!target.startsWith('/')) refuse('is not an absolute path');
  if (names.includes('..')) refuse('contains ..');
  if (names.length === 0) refuse("is the container's root");
  if (names[0] === 'proc') refuse('is in /proc, which cannot be changed');
  return `/${names.join('/')}`;
}

interface UserMount {
  readonly target: string;
  readonly openSteps: readonly Step[];
  readonly rootStep: Step;
}

function propagationFlags(propagation: ContainerBind['propagation']): bigint {
  const recursive = propagation.startsWith('r') ? TREE_PROPAGATE_RECURSIVE : 0n;
  if (propagation.endsWith('shared')) return MS_SHARED | recursive;
  if (propagation.endsWith('slave')) return MS_SLAVE | recursive;
  return MS_PRIVATE | recursive;
}

/** Returns the flags for Docker's bind-recursive modes; by default, nested mounts are read-only if possible. */
function readOnlyFlags(bind: ContainerBind): bigint {
  if (!bind.readOnly) return 0n;
  if (bind.recursive === 'writable') return TREE_READ_ONLY | TREE_READ_ONLY_TOP;
  return bind.recursive === 'readonly' ? TREE_READ_ONLY | TREE_READ_ONLY_STRICT : TREE_READ_ONLY;
}

function treeFlags({ recursive, isManaged }: ContainerBind): Pick<Step, 'flags'> {
  const flags = (recursive === 'disabled' ? TREE_OPEN_ALONE : 0n) | (isManaged === true ? TREE_MAPPED : 0n);
  return flags === 0n ? {} : { flags };
}

function planBind(bind: ContainerBind, target: string, slot: number): UserMount {
  const number = BigInt(slot);
  return {
    target,
    openSteps: [
      {
        ...(bind.below === undefined
          ? { kind: 'treeOpen', name: `open bind source ${bind.source}` }
          : { kind: 'treeOpenBelow', name: `open ${bind.below} in the volume`, other: bind.below }),
        path: bind.source,
        number,
        ...treeFlags(bind),
      },
    ],
    rootStep: {
      kind: 'treePlace',
      name: `bind ${bind.source} on ${target}`,
      path: target,
      number,
      flags: propagationFlags(bind.propagation) | readOnlyFlags(bind),
    },
  };
}

/** Replaces the sources of bind mounts in a running container atomically. */
export function planReplacedBinds(id: string, binds: readonly ContainerBind[], join: Step): readonly Step[] {
  const mounts = binds.map((bind, slot) => planBind(bind, checkTarget(id, bind.target), slot));
  return [
    ...mounts.flatMap(({ openSteps }) => openSteps),
    join,
    ...mounts.map(({ rootStep }) => ({ ...rootStep, flags: (rootStep.flags ?? 0n) | TREE_REPLACE })),
    { kind: 'leave', name: 'leave the container' },
  ];
}

function planTmpfs(tmpfs: ContainerTmpfs, target: string): UserMount {
  const { attributes, text } = tmpfsOptions(tmpfs);
  return { target, openSteps: [], rootStep: mount('tmpfs', target, attributes | MOUNT_MAKE_TARGET, text) };
}

function depthOf(path: string): number {
  return path.split('/').length;
}

/** Plans all mounts of a container except its root. `cgroupSteps` mount the control groups in /sys. */
export function planMounts(
  request: ContainerRequest,
  filesFolder: string,
  cgroupSteps: readonly Step[],
  found: FoundDevices = NO_DEVICES,
  hiddenPaths: readonly string[] = [],
): MountPlan {
  const fileSteps: Step[] = [];
  const fileBinds: ContainerBind[] = request.files.map((file, index) => {
    const source = `${filesFolder}/${index}`;
    fileSteps.push({
      kind: 'hostWrite',
      name: `write ${file.target}`,
      path: source,
      bytes: utf8(file.content),
      flags: WRITE_CREATE,
      mode: 0o644n,
    });
    const readOnly = request.readOnlyRoot;
    return { source, target: file.target, readOnly, propagation: 'rprivate', isManaged: true };
  });
  const binds = [...fileBinds, ...request.binds];
  if (binds.length > MAX_BINDS) {
    throw new SkepError(
      'INVALID_ARGUMENT',
      `container ${request.id}: too many bind mounts: ${binds.length}, the limit is ${MAX_BINDS}`,
    );
  }
  if (fileSteps.length > 0) fileSteps.unshift(hostFolder(filesFolder, 0o711n));
  const privileged = request.privileged === true;
  // A mount would hide earlier ones below its target, so targets near the root come first.
  const mounts = [
    ...binds.map((bind, slot) => planBind(bind, checkTarget(request.id, bind.target), slot)),
    ...request.tmpfs.map((tmpfs) => planTmpfs(tmpfs, checkTarget(request.id, tmpfs.target))),
  ].sort((left, right) => depthOf(left.target) - depthOf(right.target));
  const shm = planShm(request, binds.length);
  return {
    fileSteps,
    openSteps: [...mounts.flatMap((userMount) => userMount.openSteps), ...shm.openSteps],
    rootSteps: [
      mount('proc', '/proc', NOSUID | NODEV | NOEXEC | MOUNT_MAKE_TARGET | MOUNT_REFUSE_LINKS),
      mount(
        'sysfs',
        '/sys',
        (privileged ? SEALED & ~READ_ONLY : SEALED) | MOUNT_MAKE_TARGET | MOUNT_REFUSE_LINKS,
      ),
      ...cgroupSteps,
      ...planDevices(request, found, shm.rootSteps),
      // The terminal must come from the container's own devpts, which the user's mounts may cover.
      ...planConsole(request),
      ...mounts.map((userMount) => userMount.rootStep),
      ...protectionSteps(request, hiddenPaths),
      ...planReadOnlyRoot(request),
    ],
  };
}

function planReadOnlyRoot({ readOnlyRoot, workdir }: ContainerRequest): Step[] {
  if (!readOnlyRoot) return [];
  // This step creates a missing working directory, which is impossible afterwards.
  const creation: Step[] =
    workdir === '' ? [] : [{ kind: 'workdir', name: `change to ${workdir}`, path: workdir }];
  return [...creation, { kind: 'rootReadOnly', name: 'make the root read-only' }];
}

interface OverlayPlan {
  readonly folderSteps: readonly Step[];
  readonly mountStep: Step;
}

/** mount(2) accepts one page of options, including the final NUL. */
export const MAX_OPTION_BYTES = 4095;
/** Separators in the options of overlayfs. */
const FORBIDDEN_IN_LAYERS = /[:,\\]/;

function commonFolder(paths: readonly string[]): string {
  let common = (paths[0] ?? '/').split('/').slice(0, -1);
  for (const path of paths) {
    const names = path.split('/');
    let sharedDepth = 0;
    while (sharedDepth < common.length && common[sharedDepth] === names[sharedDepth]) sharedDepth++;
    common = common.slice(0, sharedDepth);
  }
  const folder = common.join('/');
  return folder === '' ? '/' : folder;
}

/** The folder for a container's changes when they outlive the container. */
interface WritableFolder {
  readonly path: string;
  /** True to skip flushing the changes to disk at the end of each run. */
  readonly isVolatile: boolean;
}

/**
 * Plans the mount of a container's root from its layers, lowest first. Changes are stored in `writable`, by default in
 * `folder`. A `volatile` mount skips the flush to disk at every unmount. Throws FAILED_PRECONDITION without layers, or
 * with more layers than one mount call can name.
 */
export function planOverlay(
  layers: readonly string[],
  folder: string,
  writable: WritableFolder = { path: folder, isVolatile: true },
): OverlayPlan {
  // overlayfs refuses the same folder twice; the topmost one decides what is visible.
  const unique = layers.filter((layer, index) => layers.lastIndexOf(layer) === index);
  if (unique.length === 0) throw new SkepError('FAILED_PRECONDITION', 'the image has no layers');
  const invalidPath = [...unique, folder, writable.path].find(
    (path) => !path.startsWith('/') || FORBIDDEN_IN_LAYERS.test(path),
  );
  if (invalidPath !== undefined) {
    throw new SkepError('FAILED_PRECONDITION', `overlayfs cannot use the folder ${invalidPath}`, {
      help: 'use an absolute path without colon, comma and backslash',
    });
  }
  // Paths relative to a common folder are shorter, so that more layers fit in the options.
  const common = commonFolder(unique);
  const prefixLength = common === '/' ? 1 : common.length + 1;
  const lower = unique.map((layer) => layer.slice(prefixLength)).reverse();
  const folders = `lowerdir=${lower.join(':')},upperdir=${writable.path}/upper,workdir=${writable.path}/work`;
  const options = writable.isVolatile ? `${folders},volatile` : folders;
  const length = utf8(options).length;
  if (length > MAX_OPTION_BYTES) {
    throw new SkepError(
      'FAILED_PRECONDITION',
      `the image has ${unique.length} layers, too many for one overlay mount (${length} of ${MAX_OPTION_BYTES} bytes)`,
      { help: 'build the image with fewer layers, or use a shorter path for the data folder' },
    );
  }
  return {
    folderSteps: [
      hostFolder(folder, 0o711n),
      ...(writable.path === folder ? [] : [hostFolder(writable.path, 0o711n)]),
      hostFolder(`${writable.path}/upper`, 0o755n),
      hostFolder(`${writable.path}/work`, 0o755n),
      hostFolder(`${folder}/root`, 0o755n),
    ],
    mountStep: {
      kind: 'overlay',
      name: 'mount the overlay root',
      path: `${folder}/root`,
      other: common,
      text: options,
    },
  };
}

/** Returns the mount options of a tmpfs: MOUNT_ATTR_ bits, and the options of the file system. */
function tmpfsOptions(tmpfs: ContainerTmpfs): { readonly attributes: bigint; readonly text: string } {
  let attributes = NOSUID | NODEV | NOEXEC | (tmpfs.readOnly ? READ_ONLY : 0n);
  const options = [`mode=${tmpfs.mode.toString(8)}`];
  if (tmpfs.sizeBytes !== null) options.push(`size=${tmpfs.sizeBytes}`);
  for (const option of tmpfs.options?.split(',') ?? []) {
    const change = ATTRIBUTE_OPTIONS.get(option);
    if (change === undefined) {
      options.push(option);
      continue;
    }
    const [sets, clears] = change;
    attributes = (attributes & ~clears) | sets;
  }
  return { attributes, text: options.join(',') };
}
