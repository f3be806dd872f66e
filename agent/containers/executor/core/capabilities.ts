import { DEFAULT_CAPABILITIES } from '../../../../lib/containers/default-capabilities.ts';
import { SkepError } from '../../../../lib/errors.ts';

/** The capabilities of linux/capability.h; the index is the bit number. */
export const CAPABILITY_NAMES: readonly string[] = [
  'CAP_CHOWN',
  'CAP_DAC_OVERRIDE',
  'CAP_DAC_READ_SEARCH',
  'CAP_FOWNER',
  'CAP_FSETID',
  'CAP_KILL',
  'CAP_SETGID',
  'CAP_SETUID',
  'CAP_SETPCAP',
  'CAP_LINUX_IMMUTABLE',
  'CAP_NET_BIND_SERVICE',
  'CAP_NET_BROADCAST',
  'CAP_NET_ADMIN',
  'CAP_NET_RAW',
  'CAP_IPC_LOCK',
  'CAP_IPC_OWNER',
  'CAP_SYS_MODULE',
  'CAP_SYS_RAWIO',
  'CAP_SYS_CHROOT',
  'CAP_SYS_PTRACE',
  'CAP_SYS_PACCT',
  'CAP_SYS_ADMIN',
  'CAP_SYS_BOOT',
  'CAP_SYS_NICE',
  'CAP_SYS_RESOURCE',
  'CAP_SYS_TIME',
  'CAP_SYS_TTY_CONFIG',
  'CAP_MKNOD',
  'CAP_LEASE',
  'CAP_AUDIT_WRITE',
  'CAP_AUDIT_CONTROL',
  'CAP_SETFCAP',
  'CAP_MAC_OVERRIDE',
  'CAP_MAC_ADMIN',
  'CAP_SYSLOG',
  'CAP_WAKE_ALARM',
  'CAP_BLOCK_SUSPEND',
  'CAP_AUDIT_READ',
  'CAP_PERFMON',
  'CAP_BPF',
  'CAP_CHECKPOINT_RESTORE',
];

const ALL = 'ALL';

/** Normalizes `net_admin` to `CAP_NET_ADMIN` and `all` to `ALL`. Throws INVALID_ARGUMENT for unknown names. */
export function normalizeCapability(name: string): string {
  const upper = name.trim().toUpperCase();
  if (upper === ALL || upper === 'CAP_ALL') return ALL;
  const full = upper.startsWith('CAP_') ? upper : `CAP_${upper}`;
  if (!CAPABILITY_NAMES.includes(full)) {
    throw new SkepError('INVALID_ARGUMENT', `unknown capability: ${name}`, {
      help: 'names are those of capabilities(7), for example CAP_NET_ADMIN, or ALL',
    });
  }
  return full;
}

/**
 * Applies `add` and `drop` to the defaults. If one list contains `ALL`, the other one names the exceptions. Otherwise
 * a capability that is in both lists is kept, as in Docker.
 */
export function applyCapabilities(add: readonly string[], drop: readonly string[]): string[] {
  const added = add.map(normalizeCapability);
  const dropped = drop.map(normalizeCapability);
  const wanted = (name: string): boolean => {
    if (added.includes(ALL)) return !dropped.includes(name);
    if (dropped.includes(ALL)) return added.includes(name);
    return added.includes(name) || (DEFAULT_CAPABILITIES.includes(name) && !dropped.includes(name));
  };
  return CAPABILITY_NAMES.filter(wanted);
}

/** Returns the bit mask of the capabilities. Throws INVALID_ARGUMENT for an unknown name. */
export function capabilityMask(names: readonly string[]): bigint {
  let mask = 0n;
  for (const name of names) {
    const normal = normalizeCapability(name);
    const bit = CAPABILITY_NAMES.indexOf(normal);
    mask |= normal === ALL ? (1n << BigInt(CAPABILITY_NAMES.length)) - 1n : 1n << BigInt(bit);
  }
  return mask;
}
