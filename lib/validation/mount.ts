import type { BindRecursion, Mount, MountPropagation } from '../domain/container-spec.ts';
import { requireVolumeName } from '../text/names.ts';
import { normalizePath } from '../text/normalize-path.ts';
import {
  invalid,
  quote,
  requireInteger,
  requireOneOf,
  requireShortList,
  requireText,
} from '../text/requirements.ts';
import { validateVolumeDriver } from './volume-driver.ts';

/** How mounts below a bind mount propagate between node and container. */
export const PROPAGATIONS: readonly MountPropagation[] = [
  'private',
  'rprivate',
  'shared',
  'rshared',
  'slave',
  'rslave',
];
/** How mounts below the source of a bind mount are included. */
export const RECURSIONS: readonly BindRecursion[] = ['enabled', 'disabled', 'writable', 'readonly'];
const MAX_MODE_BITS = 0o7777;
/** The path limit of the native helpers. */
const MAX_SUBPATH_BYTES = 4_000;
/** The keeper's limit for the length of mount options, minus the space for `size` and `mode`. */
const MAX_OPTION_BYTES = 400;

/** Checks Docker's rule that `bind-recursive=readonly` and `bind-recursive=writable` need a read-only bind mount. */
function validateRecursion(subject: string, mount: Extract<Mount, { kind: 'bind' }>): void {
  const { recursive, readOnly, propagation } = mount;
  if (recursive === undefined) return;
  requireOneOf(subject, 'bind-recursive', recursive, RECURSIONS);
  const isRecursivelyReadOnly = recursive === 'readonly';
  if ((isRecursivelyReadOnly || recursive === 'writable') && !readOnly) {
    throw invalid(subject, `bind-recursive=${recursive} works only with a read-only bind mount`);
  }
  if (isRecursivelyReadOnly && propagation !== undefined && propagation !== 'rprivate') {
    throw invalid(
      subject,
      'bind-recursive=readonly needs bind-propagation=rprivate: otherwise new mounts would be writable',
    );
  }
}

function helpWithPath(source: string): string {
  return /^~(?:\/|$)/.test(source)
    ? 'the shell did not expand the ~: use $HOME instead'
    : `use ./${source} for a path relative to the current directory`;
}

/** Reports whether a relative path uses `..` to escape from its base directory. */
function climbsOut(path: string): boolean {
  let depth = 0;
  for (const part of path.split('/')) {
    if (part === '..') depth--;
    else if (part !== '' && part !== '.') depth++;
    if (depth < 0) return true;
  }
  return false;
}

/** Returns what is wrong with a subpath, if anything. The kernel checks symbolic links later, at mount time. */
function faultOfSubpath(volume: string, subpath: string): string | undefined {
  if (volume === '') return 'works only with named volumes, because an anonymous volume is empty';
  if (subpath === '') return 'is empty';
  if (subpath.startsWith('/')) return 'must be a relative path, without a leading slash';
  if (climbsOut(subpath)) return 'must not leave the volume';
  const bytes = new TextEncoder().encode(subpath).length;
  return bytes > MAX_SUBPATH_BYTES ? `is longer than ${MAX_SUBPATH_BYTES} bytes` : undefined;
}

function validateTmpfs(subject: string, mount: Extract<Mount, { kind: 'tmpfs' }>): void {
  if (mount.sizeBytes !== undefined)
    requireInteger(subject, 'tmpfs-size', mount.sizeBytes, { min: 0, max: Number.MAX_SAFE_INTEGER });
  if (mount.mode !== undefined)
    requireInteger(subject, 'tmpfs-mode', mount.mode, { min: 0, max: MAX_MODE_BITS });
  if (mount.options === undefined) return;
  if (mount.options.length > MAX_OPTION_BYTES)
    throw invalid(
      subject,
      `the options of the tmpfs at ${quote(mount.target)} are longer than ${MAX_OPTION_BYTES} characters`,
    );
  for (const word of mount.options.split(',')) {
    const fault = faultOfTmpfsOption(word);
    if (fault !== undefined) throw invalid(subject, `the tmpfs at ${quote(mount.target)}: ${fault}`);
  }
}

function validateBind(subject: string, mount: Extract<Mount, { kind: 'bind' }>): void {
  const { source, target, propagation, relabel } = mount;
  if (!source) throw invalid(subject, `the bind mount at ${quote(target)} needs a source`);
  requireText(subject, 'mount source', source);
  if (!source.startsWith('/')) {
    throw invalid(subject, `bind source ${quote(source)} is not an absolute path`, helpWithPath(source));
  }
  if (propagation !== undefined) requireOneOf(subject, 'bind-propagation', propagation, PROPAGATIONS);
  if (relabel !== undefined)
    requireOneOf(subject, 'the SELinux label of a bind mount', relabel, ['private', 'shared']);
  validateRecursion(subject, mount);
}

function validateVolume(subject: string, mount: Extract<Mount, { kind: 'volume' }>): void {
  const { source, subpath, driver } = mount;
  requireText(subject, 'mount source', source);
  // A name with a template is checked on the node, after the template has been expanded.
  if (source !== '' && !source.includes('{{')) requireVolumeName(subject, source);
  if (subpath !== undefined) {
    requireText(subject, 'volume-subpath', subpath);
    const fault = faultOfSubpath(source, subpath);
    if (fault !== undefined) throw invalid(subject, `volume-subpath ${quote(subpath)} ${fault}`);
  }
  if (driver !== undefined) validateVolumeDriver(subject, driver);
}

function validateMount(subject: string, mount: Mount): void {
  requireOneOf(subject, 'mount type', mount.kind, ['bind', 'tmpfs', 'volume']);
  if (!mount.target) throw invalid(subject, `a ${mount.kind} mount needs a target`);
  requireText(subject, 'mount target', mount.target);
  if (!mount.target.startsWith('/')) {
    throw invalid(subject, `mount target ${quote(mount.target)} is not an absolute path`);
  }
  if (normalizePath(mount.target) === '/')
    throw invalid(subject, 'invalid mount target: the root directory of the container cannot be replaced');
  if (mount.kind === 'bind') validateBind(subject, mount);
  else if (mount.kind === 'volume') validateVolume(subject, mount);
  else validateTmpfs(subject, mount);
}

/** Validates mounts, including duplicate targets. Throws INVALID_ARGUMENT. */
export function validateMounts(subject: string, mounts: readonly Mount[]): void {
  requireShortList(subject, 'mounts', mounts);
  const targets = new Set<string>();
  for (const mount of mounts) {
    validateMount(subject, mount);
    const target = normalizePath(mount.target);
    if (targets.has(target)) throw invalid(subject, `two mounts have the target ${quote(target)}`);
    targets.add(target);
  }
}

/** Options of a tmpfs without a value, as in mount(8), with the setting that each changes. */
const TMPFS_FLAGS: Readonly<Record<string, string>> = {
  exec: 'exec',
  noexec: 'exec',
  suid: 'suid',
  nosuid: 'suid',
  dev: 'dev',
  nodev: 'dev',
  atime: 'atime',
  noatime: 'atime',
  relatime: 'atime',
  strictatime: 'atime',
  diratime: 'diratime',
  nodiratime: 'diratime',
};
/** Docker's default mount options for tmpfs. */
const TMPFS_DEFAULTS = ['noexec', 'nosuid', 'nodev', 'relatime', 'diratime'];
/** Docker's options that have no effect on files in memory. */
const WITHOUT_EFFECT =
  'defaults async sync dirsync mand nomand norelatime nostrictatime private rprivate'.split(' ');
const COUNT = /^\d{1,15}[kmg]?$/i;
const COUNT_FORM = 'a number, optionally followed by k, m or g';
/** Options of a tmpfs with a value, and the allowed values. */
const TMPFS_VALUES: Readonly<Record<string, { readonly pattern: RegExp; readonly form: string }>> = {
  uid: { pattern: /^\d{1,9}$/, form: 'a number' },
  gid: { pattern: /^\d{1,9}$/, form: 'a number' },
  size: {
    pattern: /^(?:100|[1-9]\d?)%$/,
    form: 'a number of bytes, or 1% to 100% of the memory of the node',
  },
  nr_inodes: { pattern: COUNT, form: COUNT_FORM },
  nr_blocks: { pattern: COUNT, form: COUNT_FORM },
  mpol: {
    pattern: /^[a-z]+(?:=(?:static|relative))?(?::[\d-]+)?$/,
    form: 'a policy such as interleave:0-3',
  },
};

export function faultOfTmpfsOption(word: string): string | undefined {
  if (Object.hasOwn(TMPFS_FLAGS, word)) return undefined;
  const equals = word.indexOf('=');
  const name = equals < 0 ? word : word.slice(0, equals);
  const allowed = Object.hasOwn(TMPFS_VALUES, name) ? TMPFS_VALUES[name] : undefined;
  if (allowed === undefined) return `the option "${name}" is not supported`;
  const isValid = equals > 0 && allowed.pattern.test(word.slice(equals + 1));
  return isValid ? undefined : `${name} must be ${allowed.form}`;
}

/** Keeps the last option for each setting, unless it is a default or has no effect. Undefined when none is left. */
export function plainTmpfsOptions(words: readonly string[]): string | undefined {
  const last = new Map<string, string>();
  for (const word of words) {
    const setting = TMPFS_FLAGS[word] ?? word.split('=', 1)[0] ?? '';
    last.delete(setting);
    last.set(setting, word);
  }
  const remaining = [...last.values()].filter(
    (word) => !TMPFS_DEFAULTS.includes(word) && !WITHOUT_EFFECT.includes(word),
  );
  return remaining.length === 0 ? undefined : remaining.join(',');
}

/** Reports whether the option is valid but has no effect on files in memory. */
export function isTmpfsOptionWithoutEffect(word: string): boolean {
  return WITHOUT_EFFECT.includes(word);
}
