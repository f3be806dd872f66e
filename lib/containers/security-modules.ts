import type { ContainerSpec, SelinuxLabel } from '../domain/container-spec.ts';
import { failedPrecondition, SkepError } from '../errors.ts';
import { UNCONFINED } from './seccomp-profile.ts';

/** Reports whether a container changes the defaults of the kernel's security modules. */
export function changesSecurityModules({ apparmorProfile, selinux, mounts }: ContainerSpec): boolean {
  const isRelabelled = mounts.some((mount) => mount.kind === 'bind' && mount.relabel !== undefined);
  return (apparmorProfile ?? selinux) !== undefined || isRelabelled;
}

/** Skep's default AppArmor profile for containers. */
export const SKEP_PROFILE = 'skep-default';
/** Docker's default AppArmor profile, which Skep treats as the same as its default profile. */
export const DOCKER_PROFILE = 'docker-default';

interface ProfileRequest {
  readonly privileged?: boolean;
  /** `unconfined` or the name of a profile. */
  readonly apparmorProfile?: string;
}

/** Returns the name of the profile that a container runs under. */
export function wantedProfile({ privileged, apparmorProfile }: ProfileRequest): string {
  return apparmorProfile ?? (privileged === true ? UNCONFINED : SKEP_PROFILE);
}

/** Returns the names of the loaded profiles from the kernel's `profiles` file, with a name and a mode per line. */
export function loadedProfiles(listing: string): ReadonlySet<string> {
  const names = listing.split('\n').map((line) => /^(.+) \(\w+\)$/.exec(line)?.[1]);
  return new Set(names.flatMap((name) => name ?? []));
}

/** What to do with an AppArmor profile: use it, load it and check again, or run the container without a profile. */
type ProfileStep = 'enter' | 'load' | 'go-without';

/**
 * Decides how to apply a profile. `canLoad` is true if the node has apparmor_parser and no load has failed. Throws
 * FAILED_PRECONDITION for a custom profile that is not loaded.
 */
export function profileStep(wanted: string, loaded: ReadonlySet<string>, canLoad: boolean): ProfileStep {
  if (wanted === UNCONFINED || loaded.has(wanted)) return 'enter';
  if (wanted === SKEP_PROFILE) return canLoad ? 'load' : 'go-without';
  throw failedPrecondition(`the AppArmor profile "${wanted}" is not loaded on this node`, {
    help: 'load it with apparmor_parser --replace FILE on every node that may run the container',
  });
}

/** Returns the profile name from a process's label: `skepd (enforce)`. */
export function profileOfLabel(label: string): string {
  return label.trim().replace(/ \(\w+\)$/, '');
}

/** Returns the profiles, such as the daemon's, whose processes may send signals into containers. */
function foreignPeers(daemonProfile: string): readonly string[] {
  return daemonProfile === UNCONFINED || daemonProfile === ''
    ? [UNCONFINED]
    : [UNCONFINED, `"${daemonProfile}"`];
}

/**
 * Returns the default profile as a self-contained text for apparmor_parser. The profile allows everything except
 * changes to the node: mounts, and most of /proc and /sys. Patterns cannot express "all but this name", so exceptions
 * are spelled out letter by letter.
 */
export function ownProfileText(daemonProfile: string): string {
  const peers = foreignPeers(daemonProfile);
  return `profile ${SKEP_PROFILE} flags=(attach_disconnected,mediate_deleted) {
  capability,
  file,
  network,
  umount,
  deny mount,

${peers.map((peer) => `  signal (receive) peer=${peer},`).join('\n')}
  signal (send,receive) peer=${SKEP_PROFILE},
  ptrace (trace,read,tracedby,readby) peer=${SKEP_PROFILE},

  # /proc: processes may be written to, and shared memory may be set.
  deny /proc/* w,
  deny /proc/[^1-9s]*/** w,
  deny /proc/s[^y]*/** w,
  deny /proc/sys[^/]*/** w,
  deny /proc/sys/[^k]** w,
  deny /proc/sys/kernel/[^s]** w,
  deny /proc/sys/kernel/s[^h]** w,
  deny /proc/sys/kernel/sh[^m]** w,
  deny /proc/sysrq-trigger rwklx,
  deny /proc/kcore rwklx,

  # /sys: control groups alone.
  deny /sys/[^f]*/** wklx,
  deny /sys/f[^s]*/** wklx,
  deny /sys/fs/[^c]*/** wklx,
  deny /sys/fs/c[^g]*/** wklx,
  deny /sys/firmware/** rwklx,
  deny /sys/devices/virtual/powercap/** rwklx,
  deny /sys/kernel/security/** rwklx,
}
`;
}

/** An SELinux label: `system_u:system_r:container_t:s0:c1,c2`. */
export interface SelinuxContext {
  readonly user: string;
  readonly role: string;
  readonly type: string;
  /** Sensitivity and categories; empty when the policy has none. */
  readonly level: string;
}

/** The contexts that a node's policy defines for containers. */
export interface ContainerContexts {
  readonly program: SelinuxContext;
  readonly file: SelinuxContext;
  /** The context of files that all containers read and none writes. */
  readonly layer: SelinuxContext;
}

interface ContainerLabels {
  /** The label of the container's processes; absent = inherited from the process that starts them. */
  readonly program?: string;
  readonly file: string;
  /** The label of the container's image layers. */
  readonly layer: string;
}

/** Usual policies have the categories c0 to c1023. */
const CATEGORIES = 1_024;
/** The level of files that several containers may use. */
const SHARED_LEVEL = 's0';
/** The level for the files of unlabelled containers. Labelled containers cannot access these files. */
const UNLABELLED_LEVEL = `s0:c${CATEGORIES - 2},c${CATEGORIES - 1}`;

export function parseContext(text: string): SelinuxContext | undefined {
  const [user = '', role = '', type = '', ...level] = text.trim().replace(/\0$/, '').split(':');
  return user === '' || role === '' || type === '' ? undefined : { user, role, type, level: level.join(':') };
}

/** The contexts of Skep's policy module: `packaging/host/usr/share/selinux/packages/skep.cil`. */
export const SKEP_CONTEXTS: ContainerContexts = {
  program: { user: 'system_u', role: 'system_r', type: 'skep_container_t', level: 's0' },
  file: { user: 'system_u', role: 'object_r', type: 'skep_container_file_t', level: 's0' },
  layer: { user: 'system_u', role: 'object_r', type: 'skep_container_ro_file_t', level: 's0' },
};

export function contextText({ user, role, type, level }: SelinuxContext): string {
  return [user, role, type, ...(level === '' ? [] : [level])].join(':');
}

/** Parses a policy's `lxc_contexts`: `process = "system_u:…"`. */
export function contextsOf(text: string): ContainerContexts | undefined {
  const contextAt = (name: string) => {
    const [, value = ''] = new RegExp(`^\\s*${name}\\s*=\\s*"?([^"\\n]*)"?\\s*$`, 'm').exec(text) ?? [];
    return parseContext(value);
  };
  const [program, file] = [contextAt('process'), contextAt('file')];
  if (program === undefined || file === undefined) return undefined;
  return { program, file, layer: contextAt('ro_file') ?? file };
}

/** Returns the level with the pair of categories at an index: 0 is `s0:c0,c1`, 1 is `s0:c0,c2`. */
function levelAt(index: number): string {
  let first = 0;
  let rest = index;
  for (let width = CATEGORIES - 1; rest >= width; width--) {
    rest -= width;
    first++;
  }
  return `s0:c${first},c${first + 1 + rest}`;
}

const LEVELS = (CATEGORIES * (CATEGORIES - 1)) / 2;

/**
 * Returns a level whose category pair is unused on the node. The search starts at a hash of `id`, so that a container
 * usually gets the same pair again and can still use its privately labelled files.
 */
export function freeLevel(id: string, taken: ReadonlySet<string>): string {
  let index = 0;
  for (const letter of id) index = (index * 31 + (letter.codePointAt(0) ?? 0)) % LEVELS;
  for (let tries = 0; tries < LEVELS; tries++) {
    const level = levelAt((index + tries) % LEVELS);
    if (!taken.has(level) && level !== UNLABELLED_LEVEL) return level;
  }
  throw new SkepError('RESOURCE_EXHAUSTED', 'all SELinux levels are in use by containers on this node');
}

/** The settings of a container that determine its label. */
export interface LabelRequest {
  readonly selinux?: SelinuxLabel;
  readonly privileged?: boolean;
  /** True if the container shares the PID or IPC namespace of the node. */
  readonly isOnNode: boolean;
  /** The label of another container whose PID or IPC namespace this container shares. */
  readonly joined?: string;
}

/**
 * Reports whether labelling is off. As in Docker, it is off by default for privileged containers, and for containers
 * that share the PID or IPC namespace of the node.
 */
function isDisabled({ selinux, privileged, isOnNode }: LabelRequest): boolean {
  if (selinux !== undefined) return selinux.disabled === true;
  return privileged === true || isOnNode;
}

export function labelsOf(request: LabelRequest, contexts: ContainerContexts, level: string): ContainerLabels {
  const { selinux = {}, joined } = request;
  const fileOf = (fileLevel: string, user?: string, type?: string): string =>
    contextText({
      ...contexts.file,
      ...(user === undefined ? {} : { user }),
      ...(type === undefined ? {} : { type }),
      level: contexts.file.level === '' ? '' : fileLevel,
    });
  const layer = contextText(contexts.layer);
  if (isDisabled(request)) return { file: fileOf(UNLABELLED_LEVEL), layer };
  const defaults = (joined === undefined ? undefined : parseContext(joined)) ?? {
    ...contexts.program,
    level: contexts.program.level === '' ? '' : level,
  };
  const { user, role, type, level: requested, fileType } = selinux;
  const program = {
    user: user ?? defaults.user,
    role: role ?? defaults.role,
    type: type ?? defaults.type,
    level: requested ?? defaults.level,
  };
  return { program: contextText(program), file: fileOf(program.level, user, fileType), layer };
}

/** Returns the label for files that every container may use. */
export function sharedLabel(file: string): string {
  const context = parseContext(file);
  return context === undefined || context.level === ''
    ? file
    : contextText({ ...context, level: SHARED_LEVEL });
}

/**
 * Returns the `context=` option of the root mount in a process's mountinfo; empty if the files have individual labels.
 */
export function labelOfRoot(mountinfo: string): string {
  const root = mountinfo.split('\n').findLast((line) => line.split(' ')[4] === '/') ?? '';
  const [, quoted, plain] = /[ ,]context=(?:"([^"]*)"|([^,\s]*))/.exec(root) ?? [];
  return quoted ?? plain ?? '';
}

/** Directories that must not be relabelled, although their subdirectories may be. */
const SHARED_FOLDERS =
  '/ /etc /home /media /mnt /opt /root /run /srv /tmp /var /var/cache /var/lib /var/log /var/run /var/spool /var/tmp';
/** Directories in which nothing may be relabelled. */
const SYSTEM_FOLDERS = '/bin /boot /dev /lib /lib32 /lib64 /proc /sbin /sys /usr';

/** Throws FAILED_PRECONDITION if relabelling the directory would break the node. `path` must not contain symlinks. */
export function checkRelabel(path: string): void {
  const isShared = SHARED_FOLDERS.split(' ').includes(path);
  const isSystem = SYSTEM_FOLDERS.split(' ').some((folder) => `${path}/`.startsWith(`${folder}/`));
  if (!isShared && !isSystem) return;
  throw failedPrecondition(`cannot relabel ${path} for containers: the node needs it`, {
    help: 'bind a separate directory, or omit :z and :Z and use --security-opt label=disable',
  });
}
