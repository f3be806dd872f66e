import type { CgroupLayout } from '../../agent/containers/executor/core/cgroup-plan.ts';
import {
  ATIME_MASK,
  MS_PRIVATE,
  MS_REC,
  MS_SLAVE,
  READ_ONLY,
  SEALED,
} from '../../agent/containers/executor/core/mount-flags.ts';
import {
  DEFAULT_DEVICES,
  DEVICE_LINKS,
  MAX_BINDS,
  maskSteps,
  mount,
  readOnlySteps,
} from '../../agent/containers/executor/core/mount-plan.ts';
import {
  ATTRIBUTES_PROPAGATION,
  CONSOLE_PLACE,
  MOUNT_KEEP_MODE,
  MOUNT_MAKE_TARGET,
  MOUNT_REFUSE_LINKS,
  TREE_OPEN_ALONE,
  TREE_PROPAGATE_RECURSIVE,
} from '../../agent/containers/executor/core/step-flags.ts';
import type { Step } from '../../agent/containers/executor/protocol.ts';
import { EEXIST } from '../../lib/errno.ts';
import { invalidArgument } from '../../lib/errors.ts';
import { lastName, normalizePath } from '../../lib/text/normalize-path.ts';
import type { Bundle, BundleDevice, BundleMount } from './bundle-reader.ts';
import { unsupported } from './json-reader.ts';
import { type MountOptions, propagationBits, readMountOptions } from './mount-options.ts';
import type { BundleProcess } from './process-reader.ts';

export interface BundleMountsPlan {
  /** Steps that open the sources of bind mounts, while the node's mounts are still visible. */
  readonly openSteps: readonly Step[];
  /** The step that makes the root folder a mount point. */
  readonly bindStep: Step;
  /** Steps that mount everything below the root folder. */
  readonly rootSteps: readonly Step[];
  /** Steps that set the propagation of the root, after pivot_root. */
  readonly lastSteps: readonly Step[];
}

/** The control groups that are visible in a container. */
export interface GroupsView {
  readonly layout: CgroupLayout;
  /** The path of the container's group below the mount point of each hierarchy. */
  readonly path: string;
  readonly hasNamespace: boolean;
}

/** Mounts below these folders do not follow symbolic links of the image. */
const SYSTEM_FOLDERS: readonly string[] = ['proc', 'sys', 'dev'];

const DEFAULT_BUNDLE_DEVICES = DEFAULT_DEVICES.map(
  ([path, major, minor]): BundleDevice => ({
    path,
    type: 'c',
    major,
    minor,
    mode: 0o666,
    userId: 0,
    groupId: 0,
  }),
);
const FILE_TYPES: Readonly<Record<string, number>> = { c: 0o020000, u: 0o020000, b: 0o060000, p: 0o010000 };

/** Normalizes `/a//b/../c/` to `/a/c`. Throws INVALID_ARGUMENT for the root. */
function normalizeTarget(where: string, target: string): string {
  const path = normalizePath(target);
  if (path === '/') throw invalidArgument(`${where}: cannot mount on ${JSON.stringify(target)}`);
  return path;
}

/** Encodes like new_encode_dev in linux/kdev_t.h. */
function deviceNumber(major: number, minor: number): bigint {
  return BigInt((minor & 0xff) | (major << 8)) | (BigInt(minor & ~0xff) << 12n);
}

function planDevice(device: BundleDevice): Step {
  return {
    kind: 'device',
    name: `make ${device.path}`,
    path: normalizeTarget('linux.devices', device.path),
    mode: BigInt((FILE_TYPES[device.type] ?? 0) | (device.mode & 0o7777)),
    number: deviceNumber(device.major, device.minor),
    flags: BigInt(device.userId) | (BigInt(device.groupId) << 32n),
    tolerated: [EEXIST],
  };
}

/** Plans the device files, unless the container uses the node's /dev. */
function planDevices(bundle: Bundle): Step[] {
  if (bundle.mounts.some(({ type, target }) => type === 'bind' && /^\/dev\/*$/.test(target))) return [];
  const named = new Set(bundle.devices.map(({ path }) => path));
  return [
    ...bundle.devices.map(planDevice),
    ...DEFAULT_BUNDLE_DEVICES.filter(({ path }) => !named.has(path)).map(planDevice),
    ...DEVICE_LINKS.map((link): Step => ({ ...link, tolerated: [EEXIST] })),
  ];
}

/** The steps of one mount, as in `BundleMountsPlan`. */
interface MountSteps {
  readonly openSteps: readonly Step[];
  readonly rootSteps: readonly Step[];
}

function attributeSteps(target: string, options: MountOptions): Step[] {
  const step = { kind: 'attributes', name: `set the options of ${target}`, path: target } as const;
  const steps: Step[] = [];
  // Like runc, apply the options that clear flags only if another option sets a flag.
  if (options.set !== 0n) steps.push({ ...step, flags: options.set, mode: options.clear & ATIME_MASK });
  if (options.setAll !== 0n || options.clearAll !== 0n) {
    // `number: 1` makes the step recursive.
    steps.push({ ...step, flags: options.setAll, mode: options.clearAll, number: 1n });
  }
  return steps;
}

/** Plans a bind mount. The keeper (Skep's native helper) holds the opened source at index `slot` until it mounts it. */
function planBind(
  source: string,
  target: string,
  slot: number,
  recursive: boolean,
  propagation: bigint,
): MountSteps {
  if (slot >= MAX_BINDS) throw invalidArgument(`mounts: too many binds, the limit is ${MAX_BINDS}`);
  const number = BigInt(slot);
  const tree = (propagation & MS_REC) === 0n ? 0n : TREE_PROPAGATE_RECURSIVE;
  return {
    openSteps: [
      {
        kind: 'treeOpen',
        name: `open bind source ${source}`,
        path: source,
        number,
        flags: recursive ? 0n : TREE_OPEN_ALONE,
      },
    ],
    rootSteps: [
      {
        kind: 'treePlace',
        name: `bind ${source} on ${target}`,
        path: target,
        number,
        flags: (propagation & ~MS_REC) | tree,
      },
    ],
  };
}

function planFileSystem(
  where: string,
  { type, source }: BundleMount,
  target: string,
  options: MountOptions,
): MountSteps {
  if (type === '') throw invalidArgument(`${where}.type is missing`);
  // Like runc, keep the mode of the covered folder unless a mode is set.
  const keepsMode = type === 'tmpfs' && !/(?:^|,)mode=/.test(options.data);
  const isSystem = SYSTEM_FOLDERS.includes(target.split('/')[1] ?? '');
  const linkFlags = isSystem ? MOUNT_REFUSE_LINKS : 0n;
  const modeFlags = keepsMode ? MOUNT_KEEP_MODE : 0n;
  const mountFlags = options.set | options.setAll | MOUNT_MAKE_TARGET | linkFlags | modeFlags;
  const step: Step = {
    ...mount(type, target, mountFlags, options.data || undefined),
    ...(source === '' ? {} : { argv: [source] }),
  };
  if (options.propagation === null) return { openSteps: [], rootSteps: [step] };
  const name = `set the propagation of ${target}`;
  const flags = (options.propagation & ~MS_REC) << ATTRIBUTES_PROPAGATION;
  return { openSteps: [], rootSteps: [step, { kind: 'attributes', name, path: target, flags }] };
}

function cgroupMount(type: string, target: string, attributes: bigint, text?: string): Step {
  return mount(type, target, attributes | MOUNT_MAKE_TARGET | MOUNT_REFUSE_LINKS, text);
}

/** In a cgroup namespace, a new mount shows only the container's groups. Otherwise the groups are bind-mounted. */
function planCgroupMount(target: string, options: MountOptions, view: GroupsView, slot: number): MountSteps {
  // Always nosuid, nodev and noexec; read-only only if the options ask for it.
  const flags = SEALED & (options.set | ~READ_ONLY);
  const seal = (path: string): Step => ({ kind: 'attributes', name: `seal ${path}`, path, flags });
  if (view.layout.version === 2) {
    const folder = `${view.layout.mountPoint}${view.path}`;
    if (view.hasNamespace)
      return {
        openSteps: [],
        rootSteps: [cgroupMount('cgroup2', target, flags)],
      };
    const bind = planBind(folder, target, slot, false, MS_PRIVATE);
    return { ...bind, rootSteps: [...bind.rootSteps, seal(target)] };
  }
  const parts = view.layout.hierarchies.map(({ mountPoint, controllers }, index): MountSteps => {
    const name = lastName(mountPoint);
    const mountPath = `${target}/${name}`;
    const links = controllers
      .filter((controller) => controller !== name && name.includes(','))
      .map(
        (controller): Step => ({
          kind: 'symlink',
          name: `make ${controller}`,
          path: `${target}/${controller}`,
          text: name,
        }),
      );
    if (view.hasNamespace)
      return {
        openSteps: [],
        rootSteps: [cgroupMount('cgroup', mountPath, flags, controllers.join(',')), ...links],
      };
    const bind = planBind(`${mountPoint}${view.path}`, mountPath, slot + index, false, MS_PRIVATE);
    return { ...bind, rootSteps: [...bind.rootSteps, seal(mountPath), ...links] };
  });
  const base = cgroupMount('tmpfs', target, SEALED & ~READ_ONLY, 'mode=755');
  const last: Step[] =
    (options.set & READ_ONLY) === 0n
      ? []
      : [{ kind: 'rootReadOnly', name: `make ${target} read-only`, path: target }];
  return {
    openSteps: parts.flatMap(({ openSteps }) => openSteps),
    rootSteps: [base, ...parts.flatMap(({ rootSteps }) => rootSteps), ...last],
  };
}

function planMount(
  mount: BundleMount,
  index: number,
  slot: number,
  bundlePath: string,
  inherited: bigint,
  view: GroupsView,
): MountSteps {
  const where = `mounts[${index}]`;
  const target = normalizeTarget(where, mount.target);
  const options = readMountOptions(where, mount.options);
  if (mount.type === 'cgroup' || mount.type === 'cgroup2')
    return planCgroupMount(target, options, view, slot);
  if (mount.type !== 'bind') return planFileSystem(where, mount, target, options);
  if (options.data !== '') throw unsupported(`${where}: option ${options.data} of a bind`);
  const source = mount.source.startsWith('/') ? mount.source : `${bundlePath}/${mount.source}`;
  const bind = planBind(source, target, slot, options.recursive, options.propagation ?? inherited);
  return { ...bind, rootSteps: [...bind.rootSteps, ...attributeSteps(target, options)] };
}

/** Plans the program's terminal, if it has one. With CONSOLE_PLACE in `flags`, it is also bound to /dev/console. */
export function planConsole({ terminal, consoleSize }: BundleProcess, flags: bigint): Step[] {
  if (!terminal) return [];
  const step: Step = { kind: 'console', name: 'open the terminal', flags };
  if (consoleSize === null) return [step];
  return [{ ...step, number: BigInt(consoleSize.columns), mode: BigInt(consoleSize.rows) }];
}

/** Plans all mounts of a container. `bundlePath` and `rootFolder` must be absolute. */
export function planBundleMounts(
  bundle: Bundle,
  bundlePath: string,
  rootFolder: string,
  view: GroupsView,
): BundleMountsPlan {
  const propagation =
    bundle.rootPropagation === '' ? MS_SLAVE | MS_REC : propagationBits(bundle.rootPropagation);
  if (propagation === null)
    throw invalidArgument(`unknown linux.rootfsPropagation ${bundle.rootPropagation}`);
  const inherited = (propagation & MS_PRIVATE) !== 0n ? propagation : MS_SLAVE | MS_REC;
  const mounts: MountSteps[] = [];
  for (const [index, mount] of bundle.mounts.entries()) {
    const slot = mounts.reduce((sum, { openSteps }) => sum + openSteps.length, 0);
    mounts.push(planMount(mount, index, slot, bundlePath, inherited, view));
  }
  const name = `make the root ${bundle.rootPropagation}`;
  return {
    openSteps: mounts.flatMap(({ openSteps }) => openSteps),
    bindStep: { kind: 'bindRoot', name: 'bind the root folder', path: rootFolder },
    rootSteps: [
      ...mounts.flatMap(({ rootSteps }) => rootSteps),
      ...planDevices(bundle),
      ...planConsole(bundle.program, CONSOLE_PLACE),
      ...maskSteps(bundle.maskedPaths),
      ...readOnlySteps(bundle.readOnlyPaths),
      ...(bundle.rootReadOnly ? [{ kind: 'rootReadOnly' as const, name: 'make the root read-only' }] : []),
    ],
    // Last, because a pivot into a shared mount and a bind of an unbindable one would fail.
    lastSteps:
      bundle.rootPropagation === '' ? [] : [{ kind: 'propagation', name, path: '/', flags: propagation }],
  };
}
