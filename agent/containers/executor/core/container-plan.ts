import { SkepError, tryOr } from '../../../../lib/errors.ts';
import type { NetlinkMessage } from '../../../../lib/network/netlink-message.ts';
import type { ContainerBind, ContainerRequest, ProcessSettings, StreamedExec } from '../executor.ts';
import {
  labelMounts,
  NO_LABELS,
  planBindLabels,
  planExecLabels,
  planLabels,
  type SecurityLabels,
} from '../label-plan.ts';
import type { Step } from '../protocol.ts';
import { CAPABILITY_NAMES, capabilityMask } from './capabilities.ts';
import { CGROUP_PARENT_FILE, type CgroupLayout, planCgroups } from './cgroup-plan.ts';
import { deviceRules, type FoundDevices, NO_DEVICES } from './device-plan.ts';
import { utf8 } from './field-writer.ts';
import { MS_PRIVATE, MS_REC } from './mount-flags.ts';
import { planMounts, planOverlay, planReplacedBinds } from './mount-plan.ts';
import {
  CLONE_FLAGS,
  checkNamespaces,
  hostnameToSet,
  type Joins,
  joinsOf,
  type NamespaceNote,
  namespaceNote,
  namespacesOf,
} from './namespace-plan.ts';
import {
  DEFAULT_UMASK,
  type ProcessOptions,
  planHostname,
  planOomScore,
  planStandardInput,
  planSysctls,
  planTerminal,
  planUlimits,
} from './process-plan.ts';
import {
  EXEC_INIT,
  FILTER_WITH_KEPT_RIGHTS,
  WORKDIR_MUST_EXIST,
  WRITE_CREATE,
  WRITE_OPTIONAL,
} from './step-flags.ts';
import { mapEnteringUsers, mapUsers } from './user-namespace-plan.ts';

export interface HostFacts {
  readonly cgroups: CgroupLayout;
  readonly cgroupParent: string;
  /** Absolute; each container has the folder `<state folder>/<id>`. */
  readonly stateFolder: string;
  /** Paths hidden on this machine in addition to the usual ones; absent = none. */
  readonly hiddenPaths?: readonly string[];
}

/** A container's note: settings that the keeper stores, so that an exec can use them even after the agent restarts. */
export interface ContainerMetadata extends ProcessOptions, NamespaceNote, SecurityLabels {
  readonly capabilities: readonly string[];
  /** Files to which a process writes `0` to join the container's control groups. */
  readonly joinPaths: readonly string[];
  /** `profile` = the profile of the request, whose filter is at {@link filterPath}. */
  readonly syscallFilter: 'none' | 'default' | 'profile';
  readonly noNewPrivileges: boolean;
}

export interface StartPlan {
  readonly namespaces: number;
  readonly joins: Joins;
  readonly steps: readonly Step[];
  readonly note: ContainerMetadata;
  readonly oomPath: string | null;
  /** The v2 control group in which the process is created. */
  readonly cloneIntoCgroup: string | null;
}

const OWNER_ONLY = 0o600n;
const NO_NAMESPACE = 0xffff_ffff_ffff_ffffn;
const MAX_HOSTNAME_BYTES = 64;
const GROUPS_FOLDER = '/sys/fs/cgroup';

const ID_PATTERN = /^[A-Za-z0-9_-][A-Za-z0-9_.-]{0,127}$/;

function invalid(id: string, problem: string): SkepError {
  return new SkepError('INVALID_ARGUMENT', `container ${id}: ${problem}`);
}

/** Throws INVALID_ARGUMENT unless the ID has 1 to 128 letters, digits, `-`, `_`, `.`, and no dot in front. */
export function checkContainerId(id: string): void {
  if (!ID_PATTERN.test(id))
    throw new SkepError('INVALID_ARGUMENT', `invalid container id: ${JSON.stringify(id)}`);
}

function checkRequest(request: ContainerRequest): void {
  checkContainerId(request.id);
  if (request.argv.length === 0 || request.argv[0] === '') throw invalid(request.id, 'no command specified');
  if (!request.logPath.startsWith('/'))
    throw invalid(request.id, `log path ${request.logPath} is not absolute`);
  if (!request.workdir.startsWith('/') && request.workdir !== '') {
    throw invalid(request.id, `the working directory ${request.workdir} must be an absolute path`);
  }
  if (utf8(request.hostname).length > MAX_HOSTNAME_BYTES) {
    throw invalid(request.id, `hostname is longer than ${MAX_HOSTNAME_BYTES} bytes`);
  }
  checkNamespaces(request);
}

/** Returns an RTM_NEWLINK message that sets IFF_UP on link 1, which is `lo` in every new namespace (rtnetlink(7)). */
export function loopbackUp(): NetlinkMessage {
  const bytes = new Uint8Array(32);
  const view = new DataView(bytes.buffer);
  view.setUint32(0, bytes.length, true);
  view.setUint16(4, 16, true); // RTM_NEWLINK
  view.setUint16(6, 0x5, true); // NLM_F_REQUEST | NLM_F_ACK
  view.setInt32(20, 1, true); // ifi_index
  view.setUint32(24, 1, true); // ifi_flags
  view.setUint32(28, 1, true); // ifi_change
  return { protocol: 0, bytes, namespaceOffset: null, tolerated: [], description: 'bring lo up' };
}

/** Returns a step that sends a netlink message, from the keeper or inside the container. */
export function netlinkStep(kind: 'netlinkHost' | 'netlink', message: NetlinkMessage): Step {
  return {
    kind,
    name: message.description,
    bytes: message.bytes,
    number: BigInt(message.protocol),
    mode: message.namespaceOffset === null ? NO_NAMESPACE : BigInt(message.namespaceOffset),
    tolerated: message.tolerated,
  };
}

function planNetwork(request: ContainerRequest): { readonly before: Step[]; readonly after: Step[] } {
  const network = request.network;
  if (network.kind === 'host' || network.kind === 'container') return { before: [], after: [] };
  // Any user of the container may open low ports and send pings, as in Docker: both settings belong to the namespace.
  const sysctls: readonly (readonly [string, string])[] = [
    ['ip_unprivileged_port_start', '0'],
    ['ping_group_range', '0 2147483647'],
  ];
  const before = sysctls.map(
    ([name, value]): Step => ({
      kind: 'write',
      name: `set net.ipv4.${name}`,
      path: `/proc/sys/net/ipv4/${name}`,
      bytes: utf8(value),
      flags: WRITE_OPTIONAL,
    }),
  );
  if (network.kind === 'none') return { before, after: [netlinkStep('netlink', loopbackUp())] };
  return {
    before: [...before, ...network.hostMessages.map((message) => netlinkStep('netlinkHost', message))],
    after: [
      { kind: 'awaitKeeper', name: 'wait for the network link' },
      netlinkStep('netlink', loopbackUp()),
      ...network.containerMessages.map((message) => netlinkStep('netlink', message)),
    ],
  };
}

interface Program
  extends Pick<ContainerRequest, 'argv' | 'env' | 'workdir' | 'user' | 'capabilities' | 'init'>,
    Pick<ProcessOptions, 'groups' | 'ulimits' | 'umask'> {
  /** True for an exec in a running container, whose working directory must already exist. */
  readonly enters: boolean;
  readonly noNewPrivileges: boolean;
  /** A seccomp filter; null = none. */
  readonly filter: Uint8Array | null;
}

export interface Confinement {
  readonly beforeUser: readonly Step[];
  readonly afterUser: readonly Step[];
  /** Steps right before the exec. */
  readonly last: readonly Step[];
}

/**
 * Plans the seccomp filter, which the keeper loads right before the exec. Without no_new_privs, loading a filter needs
 * CAP_SYS_ADMIN (seccomp(2)), so that capability is kept across the change of user.
 */
export function planConfinement(filter: Uint8Array | null, noNewPrivileges: boolean): Confinement {
  const name = 'load the system call filter';
  const none: Confinement = { beforeUser: [], afterUser: [], last: [] };
  if (noNewPrivileges) {
    const last: Step[] = [{ kind: 'noNewPrivileges', name: 'refuse new privileges' }];
    return {
      ...none,
      last: filter === null ? last : [...last, { kind: 'filterSyscalls', name, bytes: filter }],
    };
  }
  if (filter === null) return none;
  return {
    ...none,
    beforeUser: [{ kind: 'keepRights', name: 'keep rights for the system call filter' }],
    afterUser: [{ kind: 'filterSyscalls', name, bytes: filter, flags: FILTER_WITH_KEPT_RIGHTS }],
  };
}

/** Plans the steps that drop privileges and exec the program. Each step needs privileges that a later one drops. */
function planProgram(program: Program): Step[] {
  const mask = capabilityMask(program.capabilities);
  const workdir = program.workdir === '' ? '/' : program.workdir;
  const confinement = planConfinement(program.filter, program.noNewPrivileges);
  return [
    {
      kind: 'workdir',
      name: `change to ${workdir}`,
      path: workdir,
      ...(program.enters ? { flags: WORKDIR_MUST_EXIST } : {}),
    },
    ...planUlimits(program.ulimits),
    { kind: 'bounding', name: 'drop bounding capabilities', flags: mask },
    ...confinement.beforeUser,
    {
      kind: 'user',
      name: `become user ${program.user === '' ? 'root' : program.user}`,
      text: program.user,
      ...(program.groups.length === 0 ? {} : { argv: program.groups }),
    },
    { kind: 'umask', name: 'set umask', mode: BigInt(program.umask) },
    ...confinement.afterUser,
    { kind: 'capabilities', name: 'set capabilities', flags: mask },
    ...confinement.last,
    {
      kind: 'exec',
      name: `exec ${program.argv[0] ?? ''}`,
      argv: program.argv,
      env: program.env,
      flags: program.init ? EXEC_INIT : 0n,
    },
  ];
}

/** Plans how a process joins the container's control groups, before anything else. */
export function planJoin(paths: readonly string[]): Step[] {
  return paths.map((path) => ({ kind: 'write', name: `join ${path}`, path, bytes: utf8('0') }));
}

/** Returns the capabilities; a privileged container always has all of them (Docker, caps.TweakCapabilities). */
export function capabilitiesOf(request: ContainerRequest): readonly string[] {
  return request.privileged === true ? CAPABILITY_NAMES : request.capabilities;
}

/** Returns where the filter of a custom seccomp profile is saved, so that an exec can load it too. */
export function filterPath(stateFolder: string, id: string): string {
  return `${stateFolder}/${id}/syscall-filter`;
}

/** Plans saving a custom seccomp filter for execs, and a custom parent group for cleanup if the keeper is lost. */
function planSavedFiles(request: ContainerRequest, host: HostFacts, filter: Uint8Array | null): Step[] {
  const { id, seccompProfile, cgroupParent } = request;
  const save = (name: string, path: string, bytes: Uint8Array): Step => {
    return { kind: 'hostWrite', name, path, bytes, flags: WRITE_CREATE, mode: OWNER_ONLY };
  };
  const steps: Step[] = [];
  if (seccompProfile !== undefined && filter !== null)
    steps.push(save('save the system call filter', filterPath(host.stateFolder, id), filter));
  if (cgroupParent !== undefined) {
    const path = `${host.stateFolder}/${id}/${CGROUP_PARENT_FILE}`;
    steps.push(save('save the parent control group', path, utf8(cgroupParent)));
  }
  return steps;
}

function sysctlsOf({ sysctls = {}, domainname }: ContainerRequest): Readonly<Record<string, string>> {
  return domainname === undefined ? sysctls : { ...sysctls, 'kernel.domainname': domainname };
}

function planGroupView({ seesAllGroups }: ContainerRequest): Step[] {
  if (seesAllGroups === true) return [];
  return [{ kind: 'unshare', name: 'make a cgroup namespace', flags: BigInt(CLONE_FLAGS.cgroup) }];
}

function noteOf(
  request: ContainerRequest,
  joinPaths: readonly string[],
  filter: Uint8Array | null,
): Omit<ContainerMetadata, keyof ProcessOptions | keyof NamespaceNote | keyof SecurityLabels> {
  const filterKind = request.seccompProfile === undefined ? 'default' : 'profile';
  return {
    capabilities: capabilitiesOf(request),
    joinPaths,
    syscallFilter: filter === null ? 'none' : filterKind,
    noNewPrivileges: request.noNewPrivileges ?? false,
  };
}

/**
 * Plans the whole start of a container as steps for the keeper. `filter` is the seccomp filter or null, `found` the
 * node's devices for the request, `labels` the labels from the security modules. Throws INVALID_ARGUMENT for an invalid
 * request.
 */
export function planContainer(
  request: ContainerRequest,
  host: HostFacts,
  filter: Uint8Array | null = null,
  found: FoundDevices = NO_DEVICES,
  labels: SecurityLabels = NO_LABELS,
): StartPlan {
  checkRequest(request);
  const folder = `${host.stateFolder}/${request.id}`;
  const cgroups = planCgroups(host.cgroups, request.cgroupParent ?? host.cgroupParent, request.id, request, {
    rules: deviceRules(request, found),
    blockNumbers: found.blockNumbers,
    writableGroups: request.privileged === true,
    // Containers with systemd are privileged, or have a bind mount of the control groups.
    mayRunSystemd:
      request.privileged === true || request.binds.some(({ target }) => target.startsWith(GROUPS_FOLDER)),
  });
  const overlay = planOverlay(
    request.layers,
    folder,
    request.writableFolder === undefined
      ? undefined
      : { path: request.writableFolder, isVolatile: request.writableIsVolatile ?? false },
  );
  const network = planNetwork(request);
  const options: ProcessOptions = {
    groups: request.groups ?? [],
    ulimits: request.ulimits ?? [],
    oomScoreAdj: request.oomScoreAdj ?? 0,
    umask: request.umask ?? DEFAULT_UMASK,
  };
  const mounts = planMounts(request, `${folder}/files`, cgroups.mountSteps, found, host.hiddenPaths);
  const entrySteps: Step[] = [
    ...overlay.folderSteps,
    ...planSavedFiles(request, host, filter),
    ...mounts.fileSteps,
    ...cgroups.keeperSteps,
    ...(cgroups.cloneIntoCgroup === null ? planJoin(cgroups.joinPaths) : []),
    // A node that is a container itself may not allow any score below its own.
    planOomScore(options.oomScoreAdj, options.oomScoreAdj >= 0),
    ...planExecLabels(labels),
    ...planLabels(request, `${folder}/files`, labels),
  ];
  const laterSteps: Step[] = [
    ...planGroupView(request),
    ...network.before,
    ...mounts.openSteps,
    { kind: 'propagation', name: 'make all mounts private', path: '/', flags: MS_REC | MS_PRIVATE },
    overlay.mountStep,
    ...mounts.rootSteps,
    ...planHostname(hostnameToSet(request)),
    { kind: 'pivot', name: 'pivot into the root' },
    ...planStandardInput(request.tty === true || request.openStdin === true),
    ...network.after,
    ...planSysctls(sysctlsOf(request)),
    ...planProgram({
      ...request,
      ...options,
      capabilities: capabilitiesOf(request),
      enters: false,
      filter,
      noNewPrivileges: request.noNewPrivileges ?? false,
    }),
  ];
  const steps =
    request.idMap === undefined
      ? [...entrySteps, ...laterSteps]
      : mapUsers(entrySteps, laterSteps, request.idMap, namespacesOf(request), folder);
  return {
    namespaces: request.idMap === undefined ? namespacesOf(request) : CLONE_FLAGS.mount,
    joins: joinsOf(request),
    steps: labelMounts(steps, labels.file),
    note: {
      ...noteOf(request, cgroups.joinPaths, filter),
      ...labels,
      ...options,
      ...namespaceNote(request, `${folder}/files`),
    },
    oomPath: cgroups.oomPath,
    cloneIntoCgroup: cgroups.cloneIntoCgroup,
  };
}

/** Plans the replacement of bind mounts in a running container. */
export function planReplacement(
  note: ContainerMetadata,
  id: string,
  binds: readonly ContainerBind[],
): readonly Step[] {
  const join: Step = { kind: 'joinNamespaces', name: 'join the namespaces' };
  const steps = [...planBindLabels(binds, note.file), ...planReplacedBinds(id, binds, join)];
  return note.idMap === undefined ? steps : mapEnteringUsers(steps, note.idMap);
}

/** Plans an exec in a running container. Without streams, the program's standard input is the null device. */
export function planExec(
  note: ContainerMetadata,
  argv: readonly string[],
  options: ProcessSettings & Partial<StreamedExec>,
  filter: Uint8Array | null,
): readonly Step[] {
  if (argv.length === 0) throw new SkepError('INVALID_ARGUMENT', 'exec needs a command');
  const rights = options.privileged === true ? { capabilities: CAPABILITY_NAMES, filter: null } : { filter };
  const steps: Step[] = [
    ...planJoin(note.joinPaths),
    planOomScore(note.oomScoreAdj, note.oomScoreAdj >= 0),
    ...planExecLabels(note),
    { kind: 'joinNamespaces', name: 'join the namespaces' },
    ...(options.tty === true ? [planTerminal(options.size, false)] : []),
    ...planStandardInput(options.tty === true || options.stdin === true),
    ...planProgram({ ...options, ...note, ...rights, argv, init: false, enters: true }),
  ];
  return note.idMap === undefined ? steps : mapEnteringUsers(steps, note.idMap);
}

export function encodeNote(note: ContainerMetadata): Uint8Array {
  return utf8(JSON.stringify(note));
}

/** Returns the labels in a note; none when the note is unreadable. */
export function labelsOfNote(bytes: Uint8Array): SecurityLabels {
  return tryOr(() => decodeNote(bytes), NO_LABELS);
}

/** Decodes a note, adding the default umask to notes of the first release. Throws DATA_LOSS for an invalid note. */
export function decodeNote(bytes: Uint8Array): ContainerMetadata {
  let note: Partial<ContainerMetadata> | null;
  try {
    note = JSON.parse(new TextDecoder().decode(bytes));
  } catch (cause) {
    throw new SkepError('DATA_LOSS', 'cannot read the data that the keeper stored for the container', {
      cause,
    });
  }
  if (Array.isArray(note?.capabilities) && Array.isArray(note.joinPaths))
    return { umask: DEFAULT_UMASK, ...note } as ContainerMetadata;
  throw new SkepError('DATA_LOSS', 'the data that the keeper stored for the container is incomplete');
}
