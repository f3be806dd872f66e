import { outsideId } from '../../agent/containers/executor/core/user-namespace-plan.ts';
import type { IdMap, IdRange } from '../../agent/containers/executor/executor.ts';
import { invalidArgument, SkepError } from '../../lib/errors.ts';
import {
  entryOf,
  isBlank,
  listOf,
  numberOr,
  type Read,
  readFlag,
  readNumber,
  readText,
  readTextMap,
  readTexts,
  unsupported,
} from './json-reader.ts';
import { readProcess } from './process-reader.ts';

/** Parses and validates the config.json of a bundle (OCI runtime-spec 1.0 and 1.1, Linux). */

const DEVICE_RULE_TYPES = ['a', 'b', 'c'];

/** Parses a number. Returns null also for zero, which means "not set" in most of these fields, as in runc. */
function readAmount(where: string, value: unknown): number | null {
  const amount = readNumber(where, value);
  return amount === 0 ? null : amount;
}

/** Parses a major or minor number; null = any. */
function readDeviceNumber(where: string, value: unknown): number | null {
  const number = readNumber(where, value);
  return number === null || number < 0 ? null : number;
}

function textOr(defaultText: string): Read<string> {
  return (where, value) => readText(where, value) || defaultText;
}

const readRuleEntry = entryOf({
  allow: readFlag,
  /** `a`, `b` or `c`. */
  type: textOr('a'),
  major: readDeviceNumber,
  minor: readDeviceNumber,
  access: textOr('rwm'),
});

export type DeviceRule = ReturnType<typeof readRuleEntry>;

function readDeviceRule(where: string, value: unknown): DeviceRule {
  const rule = readRuleEntry(where, value);
  const { type, access } = rule;
  if (!DEVICE_RULE_TYPES.includes(type) || !/^[rwm]{1,3}$/.test(access))
    throw new SkepError('INVALID_ARGUMENT', `${where} is not a valid device rule: ${type} ${access}`);
  return rule;
}

/** Like runc, ignores `kernel` and `kernelTCP`, which current kernels do not support. */
const readMemory = entryOf({
  limitBytes: ['limit', readAmount],
  reservationBytes: ['reservation', readAmount],
  /** Memory and swap together; -1 = no limit. */
  swapBytes: ['swap', readAmount],
  swappiness: readNumber,
  disableOomKiller: ['disableOOMKiller', readFlag],
});

const readCpu = entryOf(
  {
    shares: readAmount,
    quotaUs: ['quota', readAmount],
    periodUs: ['period', readAmount],
    burstUs: ['burst', readAmount],
    realtimeRuntimeUs: ['realtimeRuntime', readAmount],
    realtimePeriodUs: ['realtimePeriod', readAmount],
    cpus: readText,
    mems: readText,
  },
  ['idle'],
);

/** A value for a device such as `8:0`. */
export interface DeviceValue {
  readonly device: string;
  readonly value: number;
}

function deviceValues(field: 'rate' | 'weight'): Read<readonly DeviceValue[]> {
  const numbers = { major: numberOr(0), minor: numberOr(0), value: [field, numberOr(0)] } as const;
  const read = entryOf(numbers, ['leafWeight']);
  return listOf((where, entry) => {
    const { major, minor, value } = read(where, entry);
    return { device: `${major}:${minor}`, value };
  });
}

const readRates = deviceValues('rate');

const readBlockIo = entryOf(
  {
    weight: readAmount,
    weightDevices: ['weightDevice', deviceValues('weight')],
    readBps: ['throttleReadBpsDevice', readRates],
    writeBps: ['throttleWriteBpsDevice', readRates],
    readIops: ['throttleReadIOPSDevice', readRates],
    writeIops: ['throttleWriteIOPSDevice', readRates],
  },
  ['leafWeight'],
);

const readPids = entryOf({ limit: readAmount });

/** Parses `linux.resources`. Null and empty text mean "not set". */
export const readResources = entryOf(
  {
    devices: listOf(readDeviceRule),
    memory: readMemory,
    cpu: readCpu,
    pids: (where, value) => readPids(where, value).limit,
    blockIo: ['blockIO', readBlockIo],
    hugepages: [
      'hugepageLimits',
      listOf(entryOf({ size: ['pageSize', readText], limitBytes: ['limit', numberOr(0)] })),
    ],
    /** Raw values for cgroup v2 files, by file name. */
    unified: readTextMap,
  },
  ['network', 'rdma'],
);

export type BundleResources = ReturnType<typeof readResources>;

const readHookEntry = entryOf({
  path: readText,
  args: readTexts,
  env: readTexts,
  /** In seconds; null = no limit. */
  timeout: readNumber,
});

export type BundleHook = ReturnType<typeof readHookEntry>;

/** Parses the hooks of one kind, in order. Throws INVALID_ARGUMENT. */
export const readHookList = listOf((where, value): BundleHook => {
  const hook = readHookEntry(where, value);
  if (!hook.path.startsWith('/')) throw new SkepError('INVALID_ARGUMENT', `${where}.path must be absolute`);
  return hook;
});

export const NAMESPACE_KINDS = ['pid', 'network', 'ipc', 'uts', 'mount', 'cgroup', 'user'] as const;
export type NamespaceKind = (typeof NAMESPACE_KINDS)[number];

/** Fields of `linux` that are refused when they are set. */
const UNSUPPORTED = ['intelRdt', 'personality', 'timeOffsets', 'netDevices', 'memoryPolicy'];
const DEVICE_TYPES = ['c', 'u', 'b', 'p'];
const DEFAULT_DEVICE_MODE = 0o666;
/** This flag applies a seccomp filter to all threads. It is ignored, because the process has only one thread. */
const IGNORED_FILTER_FLAG = 'SECCOMP_FILTER_FLAG_TSYNC';

const readMountEntry = entryOf(
  { target: ['destination', readText], type: readText, source: readText, options: readTexts },
  ['uidMappings', 'gidMappings'],
);

export type BundleMount = ReturnType<typeof readMountEntry>;

function readMount(where: string, value: unknown): BundleMount {
  const mount = readMountEntry(where, value);
  const { target, options } = mount;
  if (target === '') throw invalidArgument(`${where}.destination is missing`);
  const isBind = options.includes('bind') || options.includes('rbind');
  return {
    ...mount,
    // runtime-spec: a relative path starts at the root.
    target: target.startsWith('/') ? target : `/${target}`,
    type: isBind ? 'bind' : mount.type,
  };
}

function readKind(where: string, value: unknown): NamespaceKind {
  const type = readText(where, value);
  const kind = NAMESPACE_KINDS.find((known) => known === type);
  if (kind === undefined) throw unsupported(`${where}: namespace type ${JSON.stringify(type)}`);
  return kind;
}

/** An empty `path` means a new namespace. */
const readNamespaceList = listOf(entryOf({ kind: ['type', readKind], path: readText }));

type BundleNamespaces = ReturnType<typeof readNamespaceList>;

function readNamespaces(where: string, value: unknown): BundleNamespaces {
  const namespaces = readNamespaceList(where, value);
  const kinds = namespaces.map(({ kind }) => kind);
  if (new Set(kinds).size !== kinds.length) throw invalidArgument(`${where} has a duplicate type`);
  if (namespaces.some(({ kind, path }) => kind === 'user' && path !== ''))
    throw unsupported(`${where}: a user namespace by path`);
  return namespaces;
}

const readRanges: Read<readonly IdRange[]> = listOf(
  entryOf({
    inside: ['containerID', numberOr(0)],
    outside: ['hostID', numberOr(0)],
    count: ['size', numberOr(0)],
  }),
);

/** Validates the ID mappings. Returns null if there is no user namespace, in which case runc also ignores them. */
function idMapOf(
  users: readonly IdRange[],
  groups: readonly IdRange[],
  namespaces: BundleNamespaces,
): IdMap | null {
  if (!namespaces.some(({ kind }) => kind === 'user')) return null;
  if (users.length === 0 || groups.length === 0)
    throw invalidArgument('linux.namespaces: a user namespace needs linux.uidMappings and linux.gidMappings');
  if (outsideId(users, 0) === undefined || outsideId(groups, 0) === undefined)
    throw invalidArgument('linux.uidMappings and linux.gidMappings must map the root of the container');
  return { users, groups };
}

const readDeviceEntry = entryOf({
  path: readText,
  /** `c`, `u`, `b` or `p`. */
  type: readText,
  major: numberOr(0),
  minor: numberOr(0),
  mode: ['fileMode', numberOr(DEFAULT_DEVICE_MODE)],
  userId: ['uid', numberOr(0)],
  groupId: ['gid', numberOr(0)],
});

export type BundleDevice = ReturnType<typeof readDeviceEntry>;

function readDevice(where: string, value: unknown): BundleDevice {
  const device = readDeviceEntry(where, value);
  if (!DEVICE_TYPES.includes(device.type) || !device.path.startsWith('/'))
    throw invalidArgument(`${where} is not a device: ${device.type} ${device.path}`);
  return device;
}

const readHooks = entryOf(
  {
    prestart: readHookList,
    createRuntime: readHookList,
    poststart: readHookList,
    poststop: readHookList,
  },
  // Unsupported, because they run inside the container's namespaces.
  ['createContainer', 'startContainer'],
);

const readFilter = entryOf({ flags: readTexts, architectures: readTexts }, [
  'listenerPath',
  'listenerMetadata',
]);

/** Returns the seccomp profile as JSON; null = no filter. */
function readSeccomp(where: string, value: unknown): string | null {
  if (isBlank(value)) return null;
  const { flags, architectures } = readFilter(where, value);
  const flag = flags.find((name) => name !== IGNORED_FILTER_FLAG);
  if (flag !== undefined) throw unsupported(`${where}.flags: ${flag}`);
  if (architectures.length > 0 && !architectures.includes('SCMP_ARCH_X86_64'))
    throw unsupported(`${where}.architectures without SCMP_ARCH_X86_64`);
  return JSON.stringify(value);
}

function readVersion(where: string, value: unknown): string {
  const version = readText(where, value);
  if (!version.startsWith('1.')) throw unsupported(`${where} ${JSON.stringify(version)}`);
  return version;
}

function readRootPath(where: string, value: unknown): string {
  const path = readText(where, value);
  if (path === '') throw invalidArgument(`${where} is missing`);
  return path;
}

const readRoot = entryOf({
  /** The container's root folder: absolute, or relative to the bundle. */
  rootPath: ['path', readRootPath],
  rootReadOnly: ['readonly', readFlag],
});

const readLinux = entryOf(
  {
    /** Mount propagation of the root, for example `rslave`; empty = not set. */
    rootPropagation: ['rootfsPropagation', readText],
    namespaces: readNamespaces,
    users: ['uidMappings', readRanges],
    groups: ['gidMappings', readRanges],
    resources: readResources,
    /** If empty, the container's ID is used. */
    cgroupsPath: readText,
    /** SELinux label of mounted files; empty = not set. */
    mountLabel: readText,
    maskedPaths: readTexts,
    readOnlyPaths: ['readonlyPaths', readTexts],
    sysctls: ['sysctl', readTextMap],
    seccompText: ['seccomp', readSeccomp],
    devices: listOf(readDevice),
  },
  UNSUPPORTED,
);

const readConfig = entryOf({
  ociVersion: readVersion,
  root: readRoot,
  linux: readLinux,
  hostname: readText,
  domain: ['domainname', readText],
  program: ['process', readProcess],
  mounts: listOf(readMount),
  hooks: readHooks,
  annotations: readTextMap,
});

/** Parses a config.json. Unknown fields are ignored; errors name the invalid or unsupported field. */
export function readBundle(text: string) {
  let value: unknown;
  try {
    value = JSON.parse(text);
  } catch (cause) {
    throw new SkepError('INVALID_ARGUMENT', 'config.json is not JSON', { cause });
  }
  const { root, linux, domain, hooks, ...rest } = readConfig('', value);
  const { users, groups, ...linuxRest } = linux;
  const { prestart, createRuntime, poststart, poststop } = hooks;
  if (rest.hostname !== '' && !linux.namespaces.some(({ kind }) => kind === 'uts'))
    throw invalidArgument('hostname needs a new uts namespace');
  return {
    ...rest,
    ...root,
    ...linuxRest,
    /** The ID mappings of the container's user namespace; null if it has no user namespace of its own. */
    idMap: idMapOf(users, groups, linux.namespaces),
    sysctls: { ...linux.sysctls, ...(domain === '' ? {} : { 'kernel.domainname': domain }) },
    hooks: { create: [...prestart, ...createRuntime], poststart, poststop },
  };
}

export type Bundle = ReturnType<typeof readBundle>;
