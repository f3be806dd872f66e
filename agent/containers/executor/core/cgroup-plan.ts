import { SkepError } from '../../../../lib/errors.ts';
import type { CgroupLimits } from '../executor.ts';
import type { Step } from '../protocol.ts';
import {
  additionalControllers,
  type BlockNumbers,
  requireControllers,
  version1Limits,
  version2Limits,
  writeLimit,
} from './cgroup-limits.ts';
import { DEFAULT_DEVICE_RULES } from './device-plan.ts';
import { READ_ONLY, SEALED } from './mount-flags.ts';
import { MOUNT_MAKE_TARGET, MOUNT_OPTIONAL } from './step-flags.ts';

export type CgroupLayout =
  | {
      readonly version: 1;
      readonly hierarchies: readonly CgroupHierarchy[];
      /** Hierarchies that a container joins only if it needs their controllers; absent = none. */
      readonly additional?: readonly CgroupHierarchy[];
    }
  | { readonly version: 2; readonly mountPoint: string };

export interface CgroupHierarchy {
  readonly mountPoint: string;
  /** Usually one controller; several if they are mounted together, such as `cpu` and `cpuacct`. */
  readonly controllers: readonly string[];
}

export interface GroupDevices {
  /** In the syntax of version 1's devices.allow; null = every device is allowed. */
  readonly rules: readonly string[] | null;
  readonly blockNumbers: BlockNumbers;
  /** True when the container may change its own groups. */
  readonly writableGroups: boolean;
  /** True when the container may run systemd, which needs a group in the hierarchy of systemd. Absent = false. */
  readonly mayRunSystemd?: boolean;
}

export interface CgroupPlan {
  /** Steps that the keeper runs before clone(2), to create the groups and set their limits. */
  readonly keeperSteps: readonly Step[];
  /** The v2 group folder in which the first process is created; null when the process joins by itself. */
  readonly cloneIntoCgroup: string | null;
  /** Files to which a process writes `0` to join the container's groups. */
  readonly joinPaths: readonly string[];
  /** Mounts the container's view at /sys/fs/cgroup, which is read-only unless `writableGroups` is set. */
  readonly mountSteps: readonly Step[];
  /** The file with the `oom_kill` counter. */
  readonly oomPath: string | null;
}

/** A file in a container's state folder that holds its parent group, if that differs from the executor's default. */
export const CGROUP_PARENT_FILE = 'cgroup-parent';

/** The controllers that every node must have. The other default controllers are used where they exist. */
const REQUIRED_CONTROLLERS = ['cpu', 'memory', 'pids'] as const;
const DEFAULT_CONTROLLERS: readonly string[] = ['cpu', 'cpuacct', 'memory', 'pids', 'devices', 'freezer'];
/** Controllers with separate hierarchies that few containers need. Each additional group slows down every start. */
const ADDITIONAL_CONTROLLERS: readonly string[] = ['cpuset', 'blkio'];
/** Skep's name for the version 2 hierarchy of a hybrid host, which has no controllers. */
const UNIFIED = 'unified';
/** The hierarchies in which systemd groups its units. They limit nothing. */
const UNIT_CONTROLLERS: readonly string[] = ['name=systemd', UNIFIED];
/** Also without limits, `io` counts the disk traffic, and containers may hand it and `cpuset` on to their own groups. */
const VERSION_2_CONTROLLERS: readonly string[] = [...REQUIRED_CONTROLLERS, 'cpuset', 'io'];

const DEFAULT_DEVICES: GroupDevices = {
  rules: DEFAULT_DEVICE_RULES,
  blockNumbers: new Map(),
  writableGroups: false,
};

/** BPF_DEVCG_DEV_* and BPF_DEVCG_ACC_* of linux/bpf.h. */
const DEVICE_TYPES: Readonly<Record<string, number>> = { b: 1, c: 2 };
const DEVICE_ACCESS: Readonly<Record<string, number>> = { m: 1, r: 2, w: 4 };
const ANY_DEVICE_NUMBER = 0xffff_ffff;

const WRITABLE = SEALED & ~READ_ONLY;

/** Decodes the octal escapes of a path in /proc/self/mountinfo. */
export function unescapeMountPath(path: string): string {
  return path.replace(/\\([0-7]{3})/g, (_, octal: string) => String.fromCharCode(Number.parseInt(octal, 8)));
}

/**
 * Finds the control group hierarchies in /proc/self/mountinfo (proc_pid_mountinfo(5)). Uses version 1 when cpu, memory
 * and pids are mounted as version 1, also on hybrid hosts, and version 2 otherwise. Throws FAILED_PRECONDITION when
 * neither is mounted. `used` names the version 1 controllers that every container enters. Without it, these are Skep's
 * defaults, and the hierarchies of other controllers are in `additional`.
 */
export function readCgroupLayout(mountinfo: string, used?: readonly string[]): CgroupLayout {
  const wanted = used ?? [...DEFAULT_CONTROLLERS, ...ADDITIONAL_CONTROLLERS, ...UNIT_CONTROLLERS];
  const byMountPoint = new Map<string, CgroupHierarchy>();
  let unified: string | null = null;
  for (const line of mountinfo.split('\n')) {
    const [before, after] = line.split(' - ');
    const mountPoint = unescapeMountPath(before?.split(' ')[4] ?? '');
    const [type, , options] = after?.split(' ') ?? [];
    if (type === 'cgroup2') unified ??= mountPoint;
    if (type !== 'cgroup') continue;
    const controllers = (options ?? '').split(',').filter((option) => wanted.includes(option));
    const seen = [...byMountPoint.values()].some((known) => known.controllers[0] === controllers[0]);
    if (controllers.length > 0 && !seen) byMountPoint.set(mountPoint, { mountPoint, controllers });
  }
  const all = [...byMountPoint.values()];
  const isAdditional = ({ controllers }: CgroupHierarchy): boolean =>
    used === undefined && !controllers.some((controller) => DEFAULT_CONTROLLERS.includes(controller));
  const hierarchies = all.filter((hierarchy) => !isAdditional(hierarchy));
  const available = hierarchies.flatMap((hierarchy) => hierarchy.controllers);
  const missing = REQUIRED_CONTROLLERS.filter((controller) => !available.includes(controller));
  if (missing.length === 0) {
    const hybrid =
      unified === null || used !== undefined ? [] : [{ mountPoint: unified, controllers: [UNIFIED] }];
    return { version: 1, hierarchies, additional: [...all.filter(isAdditional), ...hybrid] };
  }
  if (unified !== null && hierarchies.length === 0) return { version: 2, mountPoint: unified };
  throw new SkepError('FAILED_PRECONDITION', `control groups are not mounted: ${missing.join(', ')}`, {
    help: 'mount cgroup2 on /sys/fs/cgroup, or every cgroup v1 controller below it',
  });
}

/** Normalizes `skep/a` and `/skep/a/` to `/skep/a`. Throws INVALID_ARGUMENT for a path with `..` or without a name. */
export function normalizeCgroupParent(parent: string): string {
  const names = parent.split('/').filter((name) => name !== '');
  if (names.length === 0 || names.some((name) => name === '.' || name === '..')) {
    throw new SkepError('INVALID_ARGUMENT', `invalid cgroup parent "${parent}"`, {
      help: 'use a path below the root without "." and "..", for example /skep',
    });
  }
  return `/${names.join('/')}`;
}

export function cgroupFolders(layout: CgroupLayout, path: string): string[] {
  const normalPath = normalizeCgroupParent(path);
  if (layout.version === 2) return [`${layout.mountPoint}${normalPath}`];
  return layout.hierarchies.map(({ mountPoint }) => `${mountPoint}${normalPath}`);
}

/** Returns the folders that may contain additional groups; they exist once a container needed their limits. */
export function additionalCgroupFolders(layout: CgroupLayout, parent: string): string[] {
  if (layout.version === 2) return [];
  const path = normalizeCgroupParent(parent);
  return (layout.additional ?? []).map((hierarchy) => `${hierarchy.mountPoint}${path}`);
}

function limitsOfController(
  controller: string,
  { mountPoint }: CgroupHierarchy,
  folder: string,
  limits: CgroupLimits,
  devices: GroupDevices,
): Step[] {
  if (controller !== 'devices')
    return version1Limits(controller, mountPoint, folder, limits, devices.blockNumbers);
  if (devices.rules === null) return [writeLimit(folder, 'devices.allow', 'a')];
  return [
    writeLimit(folder, 'devices.deny', 'a'),
    ...devices.rules.map((rule) => writeLimit(folder, 'devices.allow', rule)),
  ];
}

/** Returns the hierarchies that a container enters. Throws FAILED_PRECONDITION when a required one is not mounted. */
export function hierarchiesFor(
  layout: Extract<CgroupLayout, { version: 1 }>,
  limits: CgroupLimits,
  mayRunSystemd = false,
): readonly CgroupHierarchy[] {
  const additional = layout.additional ?? [];
  const available = [...layout.hierarchies, ...additional].flatMap(({ controllers }) => controllers);
  requireControllers(available, limits.controlGroup);
  const needed: string[] = [...additionalControllers(limits.controlGroup).keys()];
  if (mayRunSystemd) needed.push(...UNIT_CONTROLLERS);
  const isNeeded = ({ controllers }: CgroupHierarchy): boolean =>
    needed.some((controller) => controllers.includes(controller));
  return [...layout.hierarchies, ...additional.filter(isNeeded)];
}

/** Returns the file for joining a group in a version 1 hierarchy, or in the version 2 hierarchy of a hybrid host. */
export function joinFile({ controllers }: CgroupHierarchy, folder: string): string {
  // With `tasks` a process moves only itself, so the kernel does not have to lock all processes.
  return `${folder}/${controllers.includes(UNIFIED) ? 'cgroup.procs' : 'tasks'}`;
}

function planVersion1(
  hierarchies: readonly CgroupHierarchy[],
  path: string,
  limits: CgroupLimits,
  devices: GroupDevices,
): CgroupPlan {
  const keeperSteps: Step[] = [];
  const joinPaths: string[] = [];
  const mountSteps: Step[] = [
    {
      kind: 'mount',
      name: 'mount tmpfs on /sys/fs/cgroup',
      path: '/sys/fs/cgroup',
      other: 'tmpfs',
      text: 'mode=755',
      flags: WRITABLE,
    },
  ];
  for (const hierarchy of hierarchies) {
    const { mountPoint, controllers } = hierarchy;
    const folder = `${mountPoint}${path}`;
    keeperSteps.push({ kind: 'cgroup', name: `make the control group ${folder}`, path: folder });
    for (const controller of controllers) {
      keeperSteps.push(...limitsOfController(controller, hierarchy, folder, limits, devices));
    }
    joinPaths.push(joinFile(hierarchy, folder));
    const target = `/sys/fs/cgroup/${controllers.join(',').replace('name=', '')}`;
    mountSteps.push({
      kind: 'mount',
      name: `mount cgroup on ${target}`,
      path: target,
      ...(controllers.includes(UNIFIED)
        ? { other: 'cgroup2' }
        : { other: 'cgroup', text: controllers.join(',') }),
      flags: (devices.writableGroups ? WRITABLE : SEALED) | MOUNT_MAKE_TARGET | MOUNT_OPTIONAL,
    });
  }
  if (!devices.writableGroups) {
    mountSteps.push({ kind: 'rootReadOnly', name: 'make /sys/fs/cgroup read-only', path: '/sys/fs/cgroup' });
  }
  const memory = hierarchies.find((hierarchy) => hierarchy.controllers.includes('memory'));
  const oomPath = memory === undefined ? null : `${memory.mountPoint}${path}/memory.oom_control`;
  return { keeperSteps, cloneIntoCgroup: null, joinPaths, mountSteps, oomPath };
}

/** Delegates controllers one level at a time (Documentation/admin-guide/cgroup-v2, top-down constraint). */
export function delegateControllers(
  mountPoint: string,
  parent: string,
  controllers: readonly string[],
): Step[] {
  const path = `${mountPoint}${parent}`;
  const steps: Step[] =
    parent === '' ? [] : [{ kind: 'hostFolder', name: `make ${parent}`, path, mode: 0o755n }];
  const names = parent.split('/').slice(1);
  for (let depth = 0; depth <= names.length; depth++) {
    const folder = [mountPoint, ...names.slice(0, depth)].join('/');
    for (const controller of controllers) {
      steps.push(writeLimit(folder, 'cgroup.subtree_control', `+${controller}`, true));
    }
  }
  return steps;
}

/** Encodes a rule of cgroup v1's devices.allow (`c 136:* rwm`) for the keeper: type, access, major, minor. */
function encodeDeviceRule(rule: string): readonly number[] {
  const [type = '', numbers = '', access = ''] = rule.split(' ');
  const bits = [...access].reduce((sum, letter) => sum | (DEVICE_ACCESS[letter] ?? 0), 0);
  const ids = numbers.split(':').map((id) => (id === '*' ? ANY_DEVICE_NUMBER : Number(id)));
  return [DEVICE_TYPES[type] ?? 0, bits, ...ids];
}

/** Filters devices with a BPF program, because version 2 has no devices controller (cgroup-v2, device controller). */
export function filterDevices(folder: string, rules: readonly string[]): Step {
  const numbers = rules.flatMap(encodeDeviceRule);
  const bytes = new DataView(new ArrayBuffer(numbers.length * 4));
  numbers.forEach((number, index) => {
    bytes.setUint32(index * 4, number, true);
  });
  return {
    kind: 'filterDevices',
    name: `limit the devices of ${folder}`,
    path: folder,
    bytes: new Uint8Array(bytes.buffer),
  };
}

function planVersion2(
  mountPoint: string,
  parent: string,
  id: string,
  limits: CgroupLimits,
  devices: GroupDevices,
): CgroupPlan {
  const folder = `${mountPoint}${parent}/${id}`;
  const keeperSteps: Step[] = [
    ...delegateControllers(mountPoint, parent, VERSION_2_CONTROLLERS),
    { kind: 'cgroup', name: `make the control group ${folder}`, path: folder },
    ...(devices.rules === null ? [] : [filterDevices(folder, devices.rules)]),
    ...version2Limits(folder, limits, devices.blockNumbers),
  ];
  return {
    keeperSteps,
    cloneIntoCgroup: folder,
    joinPaths: [`${folder}/cgroup.procs`],
    mountSteps: [
      {
        kind: 'mount',
        name: 'mount cgroup2 on /sys/fs/cgroup',
        path: '/sys/fs/cgroup',
        other: 'cgroup2',
        flags: (devices.writableGroups ? WRITABLE : SEALED) | MOUNT_OPTIONAL,
      },
    ],
    oomPath: `${folder}/memory.events`,
  };
}

/** Plans the groups of a container: `<parent>/<id>` in each hierarchy, with limits and device rules. */
export function planCgroups(
  layout: CgroupLayout,
  parent: string,
  id: string,
  limits: CgroupLimits,
  devices: GroupDevices = DEFAULT_DEVICES,
): CgroupPlan {
  const path = normalizeCgroupParent(parent);
  if (layout.version === 2) return planVersion2(layout.mountPoint, path, id, limits, devices);
  const hierarchies = hierarchiesFor(layout, limits, devices.mayRunSystemd);
  return planVersion1(hierarchies, `${path}/${id}`, limits, devices);
}
