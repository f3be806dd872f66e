import {
  weightOfBlockWeight,
  weightOfShares,
  writeLimit,
} from '../../agent/containers/executor/core/cgroup-limits.ts';
import {
  type CgroupLayout,
  cgroupFolders,
  delegateControllers,
  filterDevices,
} from '../../agent/containers/executor/core/cgroup-plan.ts';
import { DEFAULT_DEVICE_RULES } from '../../agent/containers/executor/core/device-plan.ts';
import type { Step } from '../../agent/containers/executor/protocol.ts';
import { invalidArgument } from '../../lib/errors.ts';
import type { BundleResources, DeviceRule, DeviceValue } from './bundle-reader.ts';
import { unsupported } from './json-reader.ts';

/** A write to a control group file. If `optional` is set, a missing file is not an error. */
export interface LimitWrite {
  readonly path: string;
  readonly text: string;
  readonly optional: boolean;
  /** Used when `path` does not exist. */
  readonly otherPath?: string;
}

export interface GroupsPlan {
  /** The container's absolute group folders, one for each hierarchy. */
  readonly folders: readonly string[];
  /** Steps that create the groups and set their limits. */
  readonly keeperSteps: readonly Step[];
  /** The v2 group folder in which the first process is created; null when the process joins by itself. */
  readonly cloneIntoCgroup: string | null;
  /** The files to which a process writes its PID to join the groups. */
  readonly joinPaths: readonly string[];
}

/** The cgroup v1 controllers that a container joins, if they are mounted. */
export const BUNDLE_CONTROLLERS = [
  'cpu',
  'cpuacct',
  'cpuset',
  'memory',
  'pids',
  'devices',
  'freezer',
  'blkio',
  'hugetlb',
  'net_cls',
  'net_prio',
  'perf_event',
];

const VERSION_2_CONTROLLERS: readonly string[] = ['cpu', 'cpuset', 'memory', 'pids', 'io', 'hugetlb'];

const DEFAULT_PERIOD_US = 100_000;

/** Devices that every container may use, as in runc: Docker's defaults without the console. */
const ALWAYS_ALLOWED = DEFAULT_DEVICE_RULES.filter((rule) => rule !== 'c 5:1 rwm');

/**
 * Returns the path of the container's group below the mount point of each hierarchy, such as `/docker/abc`. Without a
 * `cgroupsPath` it is the ID. Throws INVALID_ARGUMENT for a path with `..`.
 */
export function groupsPath(cgroupsPath: string, id: string): string {
  const names = (cgroupsPath === '' ? id : cgroupsPath).split('/').filter((name) => name !== '');
  if (names.length === 0 || names.some((name) => name === '.' || name === '..'))
    throw invalidArgument(`linux.cgroupsPath ${cgroupsPath} has no group name`);
  return `/${names.join('/')}`;
}

function limit(folder: string, file: string, value: number | string | null, optional = false): LimitWrite[] {
  if (value === null || value === '') return [];
  return [{ path: `${folder}/${file}`, text: String(value), optional }];
}

function deviceLimits(folder: string, file: string, values: readonly DeviceValue[]): LimitWrite[] {
  return values.flatMap(({ device, value }) => limit(folder, file, `${device} ${value}`));
}

function ruleText({ type, major, minor, access }: DeviceRule): string {
  return type === 'a' ? 'a' : `${type} ${major ?? '*'}:${minor ?? '*'} ${access}`;
}

/** Returns the writes for block I/O weights. Each has a fallback path, because the BFQ scheduler has its own files. */
function blockWeights(folder: string, blockIo: BundleResources['blockIo']): LimitWrite[] {
  return [
    ...limit(folder, 'blkio.weight', blockIo.weight),
    ...deviceLimits(folder, 'blkio.weight_device', blockIo.weightDevices),
  ].map((write) => ({ ...write, otherPath: write.path.replace('blkio.weight', 'blkio.bfq.weight') }));
}

function limitsOfController(folder: string, controller: string, resources: BundleResources): LimitWrite[] {
  const { memory, cpu, blockIo } = resources;
  switch (controller) {
    case 'memory':
      return [
        ...limit(folder, 'memory.limit_in_bytes', memory.limitBytes),
        // -1 means no limit, so the write is optional: a kernel without swap accounting has no limit anyway.
        ...limit(folder, 'memory.memsw.limit_in_bytes', memory.swapBytes, memory.swapBytes === -1),
        ...limit(folder, 'memory.soft_limit_in_bytes', memory.reservationBytes),
        ...limit(folder, 'memory.swappiness', memory.swappiness),
        ...(memory.disableOomKiller ? limit(folder, 'memory.oom_control', '1') : []),
      ];
    case 'cpu':
      return [
        ...limit(folder, 'cpu.shares', cpu.shares),
        ...limit(folder, 'cpu.cfs_period_us', cpu.periodUs),
        ...limit(folder, 'cpu.cfs_quota_us', cpu.quotaUs),
        ...limit(folder, 'cpu.cfs_burst_us', cpu.burstUs),
        ...limit(folder, 'cpu.rt_period_us', cpu.realtimePeriodUs),
        ...limit(folder, 'cpu.rt_runtime_us', cpu.realtimeRuntimeUs),
      ];
    case 'cpuset':
      return [...limit(folder, 'cpuset.cpus', cpu.cpus), ...limit(folder, 'cpuset.mems', cpu.mems)];
    case 'pids':
      return limit(folder, 'pids.max', resources.pids === -1 ? 'max' : resources.pids);
    case 'blkio':
      return [
        ...blockWeights(folder, blockIo),
        ...deviceLimits(folder, 'blkio.throttle.read_bps_device', blockIo.readBps),
        ...deviceLimits(folder, 'blkio.throttle.write_bps_device', blockIo.writeBps),
        ...deviceLimits(folder, 'blkio.throttle.read_iops_device', blockIo.readIops),
        ...deviceLimits(folder, 'blkio.throttle.write_iops_device', blockIo.writeIops),
      ];
    case 'hugetlb':
      return resources.hugepages.flatMap(({ size, limitBytes }) =>
        limit(folder, `hugetlb.${size}.limit_in_bytes`, limitBytes),
      );
    default:
      return [];
  }
}

/** Returns the swap limit for cgroup v2, which counts swap alone. The bundle's limit is memory plus swap. */
function swapOnly(memory: BundleResources['memory']): string | null {
  if (memory.swapBytes === null) return null;
  if (memory.swapBytes === -1) return 'max';
  if (memory.limitBytes === null || memory.swapBytes < memory.limitBytes)
    throw invalidArgument(
      'linux.resources.memory.swap includes the memory, so memory.limit must be set and must not exceed it',
    );
  return String(memory.swapBytes - memory.limitBytes);
}

function ioMax(folder: string, blockIo: BundleResources['blockIo']): LimitWrite[] {
  const rates: readonly (readonly [string, readonly DeviceValue[]])[] = [
    ['rbps', blockIo.readBps],
    ['wbps', blockIo.writeBps],
    ['riops', blockIo.readIops],
    ['wiops', blockIo.writeIops],
  ];
  return rates.flatMap(([key, values]) =>
    values.flatMap(({ device, value }) => limit(folder, 'io.max', `${device} ${key}=${value}`)),
  );
}

function version2Limits(folder: string, resources: BundleResources): LimitWrite[] {
  const { memory, cpu, blockIo } = resources;
  const unlimited = (value: number | null): number | string | null => (value === -1 ? 'max' : value);
  if (cpu.realtimePeriodUs !== null || cpu.realtimeRuntimeUs !== null)
    throw unsupported('linux.resources.cpu.realtimeRuntime', 'not available in cgroup v2');
  if (memory.swappiness !== null)
    throw unsupported('linux.resources.memory.swappiness', 'not available in cgroup v2');
  if (memory.disableOomKiller)
    throw unsupported('linux.resources.memory.disableOOMKiller', 'not available in cgroup v2');
  const weight = cpu.shares === null || cpu.shares === 0 ? null : weightOfShares(cpu.shares);
  const blockWeight =
    blockIo.weight === null || blockIo.weight === 0 ? null : weightOfBlockWeight(blockIo.weight);
  const quota = cpu.quotaUs !== null && cpu.quotaUs > 0 ? cpu.quotaUs : 'max';
  const cpuMax =
    cpu.quotaUs === null && cpu.periodUs === null ? null : `${quota} ${cpu.periodUs ?? DEFAULT_PERIOD_US}`;
  return [
    ...limit(folder, 'memory.max', unlimited(memory.limitBytes)),
    ...limit(folder, 'memory.swap.max', swapOnly(memory), memory.swapBytes === -1),
    ...limit(folder, 'memory.low', unlimited(memory.reservationBytes)),
    ...limit(folder, 'cpu.weight', weight),
    ...limit(folder, 'cpu.max', cpuMax),
    ...limit(folder, 'cpu.max.burst', cpu.burstUs),
    ...limit(folder, 'cpuset.cpus', cpu.cpus),
    ...limit(folder, 'cpuset.mems', cpu.mems),
    ...limit(folder, 'pids.max', unlimited(resources.pids)),
    ...limit(folder, 'io.weight', blockWeight === null ? null : `default ${blockWeight}`),
    ...deviceLimits(
      folder,
      'io.weight',
      blockIo.weightDevices.map(({ device, value }) => ({ device, value: weightOfBlockWeight(value) })),
    ),
    ...ioMax(folder, blockIo),
    ...resources.hugepages.flatMap(({ size, limitBytes }) =>
      limit(folder, `hugetlb.${size}.max`, limitBytes),
    ),
    ...Object.entries(resources.unified).flatMap(([file, text]) => {
      if (file.includes('/')) throw invalidArgument(`linux.resources.unified: ${file} is not a file name`);
      return limit(folder, file, text);
    }),
  ];
}

/** Returns the limits in the order in which they must be written. Throws UNIMPLEMENTED for an unsupported limit. */
export function planLimits(
  layout: CgroupLayout,
  path: string,
  resources: BundleResources,
): readonly LimitWrite[] {
  if (layout.version === 2) return version2Limits(`${layout.mountPoint}${path}`, resources);
  if (Object.keys(resources.unified).length > 0)
    throw unsupported('linux.resources.unified', 'the node uses cgroup v1');
  const available = layout.hierarchies.flatMap(({ controllers }) => controllers);
  const missing = resources.hugepages.length > 0 && !available.includes('hugetlb');
  if (missing) throw unsupported('linux.resources.hugepageLimits', 'hugetlb is not mounted');
  return layout.hierarchies.flatMap(({ mountPoint, controllers }) =>
    controllers.flatMap((controller) => limitsOfController(`${mountPoint}${path}`, controller, resources)),
  );
}

function asStep({ path, text, optional, otherPath }: LimitWrite): Step {
  const end = path.lastIndexOf('/');
  const step = writeLimit(path.slice(0, end), path.slice(end + 1), text, optional);
  return otherPath === undefined ? step : { ...step, kind: 'limit', other: otherPath, text };
}

function version1Devices(folder: string, rules: readonly DeviceRule[]): Step[] {
  return [
    writeLimit(folder, 'devices.deny', 'a'),
    ...rules.map((rule) => writeLimit(folder, rule.allow ? 'devices.allow' : 'devices.deny', ruleText(rule))),
    ...ALWAYS_ALLOWED.map((rule) => writeLimit(folder, 'devices.allow', rule)),
  ];
}

/** Removes denied access from a rule with the same type and numbers, as cgroup v1 does. */
function withoutAccess(rule: DeviceRule, denied: DeviceRule): DeviceRule {
  if (rule.type !== denied.type || rule.major !== denied.major || rule.minor !== denied.minor) return rule;
  const remaining = [...rule.access].filter((letter) => !denied.access.includes(letter));
  return { ...rule, access: remaining.join('') };
}

/** Returns the allowed devices after all rules, for the eBPF filter, which has no deny rules. Null = all devices. */
function allowedDevices(rules: readonly DeviceRule[]): readonly string[] | null {
  let all = false;
  let allowed: DeviceRule[] = [];
  for (const rule of rules) {
    const text = ruleText(rule);
    if (rule.type === 'a') {
      all = rule.allow;
      allowed = [];
    } else if (rule.allow) {
      if (!all) allowed.push(rule);
    } else {
      if (all)
        throw unsupported('linux.resources.devices', `cgroup v2 cannot allow all devices except ${text}`);
      allowed = allowed.map((known) => withoutAccess(known, rule)).filter(({ access }) => access !== '');
    }
  }
  return all ? null : [...allowed.map(ruleText), ...ALWAYS_ALLOWED];
}

/** Copies processors and memory nodes from the parent, because no process can join an empty cpuset group. */
function copyCpuset(folder: string, { cpus, mems }: CpusetValues): Step[] {
  return [...limit(folder, 'cpuset.cpus', cpus), ...limit(folder, 'cpuset.mems', mems)].map(asStep);
}

export interface CpusetValues {
  readonly cpus: string;
  readonly mems: string;
}

/** `parentCpuset` holds the parent group's CPUs and memory nodes, and is only used with cgroup v1. */
export function planGroups(
  layout: CgroupLayout,
  path: string,
  resources: BundleResources,
  parentCpuset: CpusetValues,
): GroupsPlan {
  const folders = cgroupFolders(layout, path);
  const make = folders.map(
    (folder): Step => ({ kind: 'cgroup', name: `make the control group ${folder}`, path: folder }),
  );
  const limits = planLimits(layout, path, resources).map(asStep);
  if (layout.version === 2) {
    const folder = `${layout.mountPoint}${path}`;
    const parent = path.slice(0, path.lastIndexOf('/'));
    const allowed = allowedDevices(resources.devices);
    const steps = [
      ...delegateControllers(layout.mountPoint, parent, VERSION_2_CONTROLLERS),
      ...make,
      ...(allowed === null ? [] : [filterDevices(folder, allowed)]),
      ...limits,
    ];
    return { folders, keeperSteps: steps, cloneIntoCgroup: folder, joinPaths: [`${folder}/cgroup.procs`] };
  }
  const start = layout.hierarchies.flatMap(({ mountPoint, controllers }) => [
    ...(controllers.includes('cpuset') ? copyCpuset(`${mountPoint}${path}`, parentCpuset) : []),
    ...(controllers.includes('devices') ? version1Devices(`${mountPoint}${path}`, resources.devices) : []),
  ]);
  return {
    folders,
    keeperSteps: [...make, ...start, ...limits],
    cloneIntoCgroup: null,
    joinPaths: folders.map((folder) => `${folder}/tasks`),
  };
}
