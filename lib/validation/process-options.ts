import { ULIMIT_RESOURCES, UNLIMITED } from '../containers/ulimit.ts';
import type { ContainerSpec, Ulimit } from '../domain/container-spec.ts';
import { invalid, listOr, quote, requireInteger, requireText } from '../text/requirements.ts';

export const MAX_ADDITIONAL_GROUPS = 64;
export const MAX_SYSCTLS = 128;
const MAX_SYSCTL_VALUE_LENGTH = 4_000;
const OOM_SCORE_BOUNDS = { min: -1_000, max: 1_000 };

const GROUP_PATTERN = /^[a-zA-Z0-9_][a-zA-Z0-9_.-]*\$?$/;
const MAX_GROUP_ID = 2 ** 32 - 2;

/** Letters, digits, `_` and `-` separated by dots, so that the path cannot leave /proc/sys. */
const SYSCTL_PATTERN = /^[a-zA-Z0-9_-]+(?:\.[a-zA-Z0-9_-]+)+$/;
/** Settings of an IPC namespace (Docker's list, `opts.ValidateSysctl`). */
const IPC_SYSCTLS: ReadonlySet<string> = new Set([
  'kernel.msgmax',
  'kernel.msgmnb',
  'kernel.msgmni',
  'kernel.sem',
  'kernel.shmall',
  'kernel.shmmax',
  'kernel.shmmni',
  'kernel.shm_rmid_forced',
]);

function validateGroups(subject: string, groups: readonly string[]): void {
  if (groups.length > MAX_ADDITIONAL_GROUPS) {
    throw invalid(subject, `${groups.length} groups, more than the ${MAX_ADDITIONAL_GROUPS} allowed`);
  }
  for (const group of groups) {
    const isTooHigh = /^\d+$/.test(group) && Number(group) > MAX_GROUP_ID;
    if (isTooHigh || !GROUP_PATTERN.test(group))
      throw invalid(subject, `group ${quote(group)} is neither a name nor a GID`);
  }
}

function requireLimit(subject: string, name: string, value: number): void {
  requireInteger(subject, name, value, { min: UNLIMITED, max: Number.MAX_SAFE_INTEGER });
}

function formatLimit(limit: number): string {
  return limit === UNLIMITED ? 'unlimited' : String(limit);
}

function validateUlimit(subject: string, { name, soft, hard }: Ulimit): void {
  if (!ULIMIT_RESOURCES.has(name)) {
    const help = `use ${listOr([...ULIMIT_RESOURCES.keys()])}`;
    throw invalid(subject, `unknown ulimit ${quote(name)}`, help);
  }
  requireLimit(subject, `the soft limit of ulimit ${name}`, soft);
  requireLimit(subject, `the hard limit of ulimit ${name}`, hard);
  if (hard !== UNLIMITED && (soft === UNLIMITED || soft > hard)) {
    throw invalid(
      subject,
      `ulimit ${name}: the soft limit ${formatLimit(soft)} exceeds the hard limit ${hard}`,
    );
  }
}

function validateUlimits(subject: string, ulimits: readonly Ulimit[]): void {
  const names = new Set<string>();
  for (const limit of ulimits) {
    validateUlimit(subject, limit);
    if (names.has(limit.name)) throw invalid(subject, `ulimit ${limit.name} is given twice`);
    names.add(limit.name);
  }
}

/** Reports whether the setting belongs to the container's network; on the host's network it would change the node. */
export function isNetworkSysctl(name: string): boolean {
  return name.startsWith('net.');
}

export function isIpcSysctl(name: string): boolean {
  return IPC_SYSCTLS.has(name) || name.startsWith('fs.mqueue.');
}

function validateSysctls(subject: string, sysctls: Readonly<Record<string, string>>): void {
  const entries = Object.entries(sysctls);
  if (entries.length > MAX_SYSCTLS) {
    throw invalid(subject, `${entries.length} sysctls, more than the ${MAX_SYSCTLS} allowed`);
  }
  for (const [name, value] of entries) {
    const isNamespaced = isIpcSysctl(name) || isNetworkSysctl(name);
    if (!isNamespaced || !SYSCTL_PATTERN.test(name)) {
      throw invalid(
        subject,
        `sysctl ${quote(name)} is not namespaced and cannot be set in a container`,
        `use net.*, fs.mqueue.*, ${[...IPC_SYSCTLS].join(', ')}`,
      );
    }
    requireText(subject, `sysctl ${name}`, value);
    if (value.trim() === '') throw invalid(subject, `sysctl ${name} needs a value`);
    if (value.length > MAX_SYSCTL_VALUE_LENGTH || /[\r\n]/.test(value)) {
      throw invalid(
        subject,
        `sysctl ${name}: the value must be one line of at most ${MAX_SYSCTL_VALUE_LENGTH} characters`,
      );
    }
  }
}

/** Validates groups, resource limits, sysctls, OOM score and the size of /dev/shm. Throws INVALID_ARGUMENT. */
export function validateProcessOptions(subject: string, container: ContainerSpec): void {
  validateGroups(subject, container.groups);
  validateUlimits(subject, container.ulimits);
  validateSysctls(subject, container.sysctls);
  const { oomScoreAdj, shmSizeBytes } = container;
  if (oomScoreAdj !== undefined) requireInteger(subject, 'oom-score-adj', oomScoreAdj, OOM_SCORE_BOUNDS);
  if (shmSizeBytes !== undefined) {
    requireInteger(subject, 'shm-size', shmSizeBytes, { min: 1, max: Number.MAX_SAFE_INTEGER });
  }
}
