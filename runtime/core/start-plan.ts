import type { CgroupLayout } from '../../agent/containers/executor/core/cgroup-plan.ts';
import { loopbackUp, netlinkStep, planJoin } from '../../agent/containers/executor/core/container-plan.ts';
import { MS_REC, MS_SLAVE } from '../../agent/containers/executor/core/mount-flags.ts';
import { hostFolder } from '../../agent/containers/executor/core/mount-plan.ts';
import { CLONE_FLAGS } from '../../agent/containers/executor/core/namespace-plan.ts';
import {
  planHostname,
  planOomScore,
  planSysctls,
} from '../../agent/containers/executor/core/process-plan.ts';
import { ONLY_NULL_STREAMS, RETURN_TO_MOUNTS } from '../../agent/containers/executor/core/step-flags.ts';
import {
  mapDevices,
  mapEnteringUsers,
  planUserNamespace,
} from '../../agent/containers/executor/core/user-namespace-plan.ts';
import {
  labelMounts,
  planExecLabels,
  type SecurityLabels,
} from '../../agent/containers/executor/label-plan.ts';
import type { Step } from '../../agent/containers/executor/protocol.ts';
import { invalidArgument } from '../../lib/errors.ts';
import { isIpcSysctl, isNetworkSysctl } from '../../lib/validation/process-options.ts';
import type { Bundle, NamespaceKind } from './bundle-reader.ts';
import { numberOption, type ReadOptions, textOption } from './command-line.ts';
import { type CpusetValues, planGroups } from './groups-plan.ts';
import { unsupported } from './json-reader.ts';
import { type BundleMountsPlan, planBundleMounts, planConsole } from './mounts-plan.ts';
import type { BundleProcess } from './process-reader.ts';
import { planBundleProgram, planRlimits } from './program-plan.ts';

export interface BundleHost {
  readonly layout: CgroupLayout;
  readonly cpuset: CpusetValues;
}

export interface BundleStart {
  /** CLONE_NEW… flags. */
  readonly namespaces: number;
  readonly steps: readonly Step[];
  /** The control groups, as in `GroupsPlan`. */
  readonly cloneIntoCgroup: string | null;
  readonly groupFolders: readonly string[];
  readonly joinPaths: readonly string[];
}

/** Omits empty labels, so that the program inherits the caller's. */
function labelsOfProgram({ apparmorProfile, selinuxLabel }: BundleProcess): SecurityLabels {
  return {
    ...(apparmorProfile === '' ? {} : { profile: apparmorProfile }),
    ...(selinuxLabel === '' ? {} : { program: selinuxLabel }),
  };
}

/** Reopens the standard streams that refer to the node's /dev/null. The caller's other streams are left alone. */
const NULL_STREAMS: Step = { kind: 'stdinNull', name: 'open /dev/null', flags: ONLY_NULL_STREAMS };

function isNew(bundle: Bundle, kind: NamespaceKind): boolean {
  return bundle.namespaces.some((namespace) => namespace.kind === kind && namespace.path === '');
}

function newNamespaces(bundle: Bundle): number {
  return bundle.namespaces
    .filter(({ kind, path }) => path === '' && kind !== 'cgroup' && kind !== 'user')
    .reduce((sum, { kind }) => sum + CLONE_FLAGS[kind], 0);
}

function planJoins(bundle: Bundle): Step[] {
  return bundle.namespaces
    .filter(({ kind, path }) => path !== '' && kind !== 'mount')
    .map(
      ({ kind, path }): Step => ({
        kind: 'joinPath',
        name: `join the ${kind} namespace ${path}`,
        path,
        flags: BigInt(CLONE_FLAGS[kind]),
      }),
    );
}

/** The cgroup namespace is created separately, because the process's cgroup at that moment becomes its root. */
function planGroupsNamespace(bundle: Bundle): Step[] {
  if (!isNew(bundle, 'cgroup')) return [];
  return [{ kind: 'unshare', name: 'make a cgroup namespace', flags: BigInt(CLONE_FLAGS.cgroup) }];
}

/**
 * Plans the mount namespace of a container that shares it with other processes. The container leaves this namespace
 * while its root is mounted, so that the others do not see these mounts, and returns to it for its program.
 */
function planSharedMounts(bundle: Bundle): { readonly leave: Step[]; readonly restore: Step[] } {
  if (isNew(bundle, 'mount')) return { leave: [], restore: [] };
  const path = bundle.namespaces.find(({ kind }) => kind === 'mount')?.path;
  const leave = { kind: 'borrowMounts', name: 'leave the shared mount namespace' } as const;
  const name = path === undefined ? 'keep the mount namespace' : `join the mount namespace ${path}`;
  return {
    leave: [path === undefined ? leave : { ...leave, path }],
    restore: [{ kind: 'borrowMounts', name, flags: RETURN_TO_MOUNTS }],
  };
}

/** Mounts propagate from the node to the container, but not from the container to the node. */
const RECEIVE_MOUNTS_ONLY: Step = {
  kind: 'propagation',
  name: 'hide new mounts from the node',
  path: '/',
  flags: MS_SLAVE | MS_REC,
};

export interface BundlePaths {
  readonly bundlePath: string;
  readonly rootFolder: string;
  /** The path of the container's control group below the mount point of each hierarchy. */
  readonly groupsPath: string;
  readonly stateFolder: string;
}

/** Plans the container's namespaces, and its root with all mounts. */
function planRoot(bundle: Bundle, mounts: BundleMountsPlan, paths: BundlePaths): readonly Step[] {
  const joins = planJoins(bundle);
  const groupsNamespace = planGroupsNamespace(bundle);
  const sharedMounts = planSharedMounts(bundle);
  const { idMap } = bundle;
  if (idMap === null) {
    return [
      ...joins,
      ...groupsNamespace,
      ...sharedMounts.leave,
      RECEIVE_MOUNTS_ONLY,
      mounts.bindStep,
      ...mounts.rootSteps,
    ];
  }
  if (!isNew(bundle, 'mount'))
    throw unsupported('linux.namespaces: a user namespace without a new mount namespace');
  const devices = mapDevices([...mounts.openSteps, ...mounts.rootSteps], paths.stateFolder);
  return [
    hostFolder(`${paths.stateFolder}/devices`, 0o700n),
    ...joins,
    planUserNamespace(idMap),
    // Set the limits before entering the user namespace, because only the node's root can raise them.
    ...planRlimits(bundle.program),
    RECEIVE_MOUNTS_ONLY,
    mounts.bindStep,
    ...devices.open,
    { kind: 'enterUsers', name: 'enter the user namespace', flags: BigInt(newNamespaces(bundle)) },
    ...groupsNamespace,
    ...mounts.rootSteps.map((step) => devices.place.get(step) ?? step),
  ];
}

/**
 * Plans the steps that start a container. If `gated`, its program waits for the `start` command. Throws
 * INVALID_ARGUMENT, or UNIMPLEMENTED for an unsupported bundle.
 */
export function planBundle(
  bundle: Bundle,
  paths: BundlePaths,
  host: BundleHost,
  filter: Uint8Array | null,
  gated: boolean,
): BundleStart {
  const groups = planGroups(host.layout, paths.groupsPath, bundle.resources, host.cpuset);
  const hasNamespace = bundle.namespaces.some(({ kind }) => kind === 'cgroup');
  const view = { layout: host.layout, path: paths.groupsPath, hasNamespace };
  const mounts = planBundleMounts(bundle, paths.bundlePath, paths.rootFolder, view);
  const { oomScoreAdj } = bundle.program;
  const program = bundle.idMap === null ? bundle.program : { ...bundle.program, rlimits: [] };
  const steps: Step[] = [
    ...groups.keeperSteps,
    ...(groups.cloneIntoCgroup === null ? planJoin(groups.joinPaths) : []),
    ...(oomScoreAdj === null ? [] : [planOomScore(oomScoreAdj)]),
    ...planExecLabels(labelsOfProgram(bundle.program)),
    ...mounts.openSteps,
    ...planRoot(bundle, mounts, paths),
    ...(bundle.hooks.create.length === 0
      ? []
      : [{ kind: 'awaitStart' as const, name: 'wait for the hooks' }]),
    ...planHostname(bundle.hostname),
    { kind: 'pivot', name: 'pivot into the root' },
    NULL_STREAMS,
    ...mounts.lastSteps,
    ...(isNew(bundle, 'network') ? [netlinkStep('netlink', loopbackUp())] : []),
    ...planNamespacedSysctls(bundle),
    ...planSharedMounts(bundle).restore,
    ...planBundleProgram(program, filter, gated),
  ];
  return {
    namespaces: bundle.idMap === null ? newNamespaces(bundle) : CLONE_FLAGS.mount,
    cloneIntoCgroup: groups.cloneIntoCgroup,
    steps: labelMounts(steps, bundle.mountLabel || undefined),
    groupFolders: groups.folders,
    joinPaths: groups.joinPaths,
  };
}

export function planBundleExec(
  bundle: Bundle,
  program: BundleProcess,
  pid: number,
  joinPaths: readonly string[],
  filter: Uint8Array | null,
): readonly Step[] {
  const join: Step = { kind: 'joinNamespaces', name: 'join the namespaces' };
  const steps: Step[] = [
    ...planJoin(joinPaths),
    ...(program.oomScoreAdj === null ? [] : [planOomScore(program.oomScoreAdj)]),
    ...planExecLabels(labelsOfProgram(program)),
    isNew(bundle, 'mount') ? join : { ...join, path: `/proc/${pid}/root` },
    NULL_STREAMS,
    ...planConsole(program, 0n),
    ...planBundleProgram(program, filter, false),
  ];
  return bundle.idMap === null ? steps : mapEnteringUsers(steps, bundle.idMap);
}

/** Returns the kind of namespace that a sysctl belongs to; null if it belongs to the whole node. */
function namespaceOfSysctl(name: string): NamespaceKind | null {
  const dotted = name.replaceAll('/', '.');
  if (isNetworkSysctl(dotted)) return 'network';
  if (isIpcSysctl(dotted)) return 'ipc';
  return dotted === 'kernel.domainname' ? 'uts' : null;
}

/** Sets sysctls of the container's namespaces. Throws INVALID_ARGUMENT for one that would change the node. */
function planNamespacedSysctls({ sysctls, namespaces }: Bundle): readonly Step[] {
  for (const name of Object.keys(sysctls)) {
    const namespace = namespaceOfSysctl(name);
    const reason =
      namespace === null
        ? 'it does not belong to a namespace'
        : `the container uses the ${namespace} namespace of the host`;
    if (!namespaces.some(({ kind }) => kind === namespace))
      throw invalidArgument(`linux.sysctl: ${name} would change the host: ${reason}`);
  }
  return planSysctls(sysctls);
}

/** Matches `1000` and `1000:100`. */
const USER_PATTERN = /^(\d{1,10})(?::(\d{1,10}))?$/;

function readGroup(text: string): number {
  if (!/^\d{1,10}$/.test(text)) throw invalidArgument(`--additional-gids: ${text} is not a number`);
  return Number(text);
}

/** Returns the process for `exec`: the container's process, changed by the options. Throws INVALID_ARGUMENT. */
export function chooseProcess(
  containerProcess: BundleProcess,
  argv: readonly string[],
  options: ReadOptions,
): BundleProcess {
  if (argv.length === 0) throw invalidArgument('exec needs a command');
  const user = textOption(options, 'user');
  const [, userId, groupId] = USER_PATTERN.exec(user ?? '') ?? [];
  if (user !== undefined && userId === undefined)
    throw invalidArgument(`--user ${user} must have the form UID[:GID]`);
  const added = options.values.get('cap') ?? [];
  const { capabilities } = containerProcess;
  return {
    ...containerProcess,
    argv,
    env: [...containerProcess.env, ...(options.values.get('env') ?? [])],
    workdir: textOption(options, 'cwd') ?? containerProcess.workdir,
    terminal: options.flags.has('tty'),
    noNewPrivileges: containerProcess.noNewPrivileges || options.flags.has('no-new-privs'),
    ...(userId === undefined
      ? {}
      : { userId: Number(userId), groupId: Number(groupId ?? containerProcess.groupId) }),
    groups: [...containerProcess.groups, ...(options.values.get('additional-gids') ?? []).map(readGroup)],
    capabilities: {
      ...capabilities,
      bounding: [...capabilities.bounding, ...added],
      effective: [...capabilities.effective, ...added],
      permitted: [...capabilities.permitted, ...added],
    },
  };
}

/** The numeric options of `update`, with the fields of `linux.resources` that they set. */
const RESOURCE_OPTIONS: readonly (readonly [option: string, group: string, field: string])[] = [
  ['memory', 'memory', 'limit'],
  ['memory-reservation', 'memory', 'reservation'],
  ['memory-swap', 'memory', 'swap'],
  ['cpu-share', 'cpu', 'shares'],
  ['cpu-quota', 'cpu', 'quota'],
  ['cpu-period', 'cpu', 'period'],
  ['pids-limit', 'pids', 'limit'],
  ['blkio-weight', 'blockIO', 'weight'],
];

export const RESOURCE_OPTION_NAMES: readonly string[] = RESOURCE_OPTIONS.map(([option]) => option);

/** Converts the options of `update` to `linux.resources`. Throws INVALID_ARGUMENT. */
export function resourcesOfOptions(options: ReadOptions): object {
  const groups: Record<string, Record<string, number | string>> = {};
  for (const [option, group, field] of RESOURCE_OPTIONS) {
    const value = numberOption(options, option);
    if (value !== undefined) groups[group] = { ...groups[group], [field]: value };
  }
  for (const field of ['cpus', 'mems']) {
    const value = textOption(options, `cpuset-${field}`);
    if (value !== undefined) groups.cpu = { ...groups.cpu, [field]: value };
  }
  return groups;
}
