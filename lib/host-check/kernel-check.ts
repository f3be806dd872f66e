import { errorFinding, type Finding, okFinding, warningFinding } from './finding.ts';
import { isOlderThan } from './firewall-check.ts';
import type { ControlGroupFacts, KernelFacts, KernelFeature } from './host-facts.ts';

/** The first kernel with mount_setattr(2), which every mount of a container needs. */
const OLDEST_KERNEL = [5, 12] as const;
/** The first kernel that supports ID-mapped mounts in overlayfs. */
const MAPPED_OVERLAY_KERNEL = [5, 19] as const;

const NEWER_KERNEL = 'apt-get install linux-image-amd64 && reboot';
/** Recommends a newer distribution, because the current distribution may have no newer kernel. */
const NEWER_SYSTEM = 'upgrade to Debian 12, or boot a kernel 6.1 or newer';

export function versionFinding(release: string): Finding {
  if (isOlderThan(release, OLDEST_KERNEL)) {
    const text = `${release} is older than ${OLDEST_KERNEL.join('.')} and cannot mount the file systems of containers`;
    return errorFinding('kernel', text, NEWER_SYSTEM);
  }
  if (isOlderThan(release, MAPPED_OVERLAY_KERNEL)) {
    const text = `${release}: containers with mapped users start slowly, because their files are copied`;
    return warningFinding('kernel', text, NEWER_SYSTEM);
  }
  return okFinding('kernel', release);
}

/** The consequences of a missing feature. Skep needs all features that are not `optional`. */
const FEATURES: Readonly<
  Record<KernelFeature, { readonly consequence: string; readonly module: string; optional?: true }>
> = {
  overlay: { consequence: 'containers have no root file system', module: 'overlay' },
  veth: { consequence: 'containers have no network', module: 'veth' },
  nftables: {
    consequence: 'ports cannot be published, and services have no virtual address',
    module: 'nf_tables',
  },
  vxlan: { consequence: 'tasks cannot reach tasks on other nodes', module: 'vxlan' },
  wireguard: {
    consequence: 'tasks on encrypted networks run on other nodes',
    module: 'wireguard',
    optional: true,
  },
};

function featureFinding(feature: KernelFeature, { features, hasModules, release }: KernelFacts): Finding {
  const { consequence, module, optional } = FEATURES[feature];
  const presence = features[feature];
  if (presence === 'here') return okFinding(feature, 'available');
  if (presence === 'unknown') return okFinding(feature, 'cannot tell whether the kernel supports it');
  const text = hasModules
    ? `the kernel has no module ${module}: ${consequence}`
    : `the modules of kernel ${release} are no longer on the disk: ${consequence}`;
  const remedy = hasModules ? NEWER_KERNEL : 'reboot';
  return optional ? warningFinding(feature, text, remedy) : errorFinding(feature, text, remedy);
}

export function kernelFindings(kernel: KernelFacts): readonly Finding[] {
  const features: readonly KernelFeature[] = ['overlay', 'veth', 'nftables', 'vxlan', 'wireguard'];
  return [versionFinding(kernel.release), ...features.map((feature) => featureFinding(feature, kernel))];
}

/** The cgroup controllers, with their names in v2 and v1, and the flags that have no effect without them. */
const CONTROLLERS: readonly (readonly [names: readonly string[], consequence: string, needed: boolean])[] = [
  [['cpu'], '--limit-cpu and --cpus', true],
  [['memory'], '--limit-memory and --memory', true],
  [['pids'], '--limit-pids', true],
  [['cpuset'], '--cpuset-cpus', false],
  [['io', 'blkio'], '--blkio-weight and device limits', false],
];

const ENABLE_MEMORY =
  'add cgroup_enable=memory to GRUB_CMDLINE_LINUX in /etc/default/grub, then update-grub && reboot';

/** Checks whether containers can be limited. */
export function controlGroupFinding({ version, controllers }: ControlGroupFacts): Finding {
  const subject = 'control groups';
  if (version === null) {
    return errorFinding(
      subject,
      'not mounted: containers cannot start',
      'mount -t cgroup2 cgroup2 /sys/fs/cgroup',
    );
  }
  const missing = CONTROLLERS.filter(([names]) => !names.some((name) => controllers.includes(name)));
  if (missing.length === 0)
    return okFinding(subject, `version ${version}, with all the controllers that limits need`);
  const names = missing.map(([[name]]) => name).join(', ');
  const text = `version ${version} without ${names}: ${missing.map(([, consequence]) => consequence).join(', ')} have no effect`;
  const remedy = names.includes('memory') ? ENABLE_MEMORY : '';
  // A missing `needed` controller prevents containers from starting with cgroup v1, but not with v2.
  const isNeeded = missing.some(([, , needed]) => needed);
  return isNeeded && version === 1
    ? errorFinding(subject, text, remedy || NEWER_KERNEL)
    : warningFinding(subject, text, remedy);
}
