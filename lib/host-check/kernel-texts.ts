import type { ControlGroupFacts, KernelFacts, KernelFeature, Presence } from './host-facts.ts';

/** The contents of the files that describe the kernel; null for a missing file. */
export interface KernelTexts {
  readonly release: string;
  /** The kernel's configuration: `CONFIG_VXLAN=m`. */
  readonly config: string | null;
  /** `modules.dep` and `modules.builtin` of the running kernel. */
  readonly modules: string | null;
  readonly builtin: string | null;
  /** /proc/modules and /proc/filesystems. */
  readonly loaded: string;
  readonly fileSystems: string;
}

const MODULES: Readonly<Record<KernelFeature, { readonly module: string; readonly option: string }>> = {
  overlay: { module: 'overlay', option: 'CONFIG_OVERLAY_FS' },
  veth: { module: 'veth', option: 'CONFIG_VETH' },
  vxlan: { module: 'vxlan', option: 'CONFIG_VXLAN' },
  nftables: { module: 'nf_tables', option: 'CONFIG_NF_TABLES' },
  wireguard: { module: 'wireguard', option: 'CONFIG_WIREGUARD' },
};

function presenceOf(feature: KernelFeature, texts: KernelTexts): Presence {
  const { module, option } = MODULES[feature];
  const { config, modules, builtin, loaded, fileSystems } = texts;
  const isInUse =
    new RegExp(`^${module} `, 'm').test(loaded) || new RegExp(`\\t${module}$`, 'm').test(fileSystems);
  const onDisk = new RegExp(`/${module}\\.ko`).test(`${modules ?? ''}\n${builtin ?? ''}`);
  if (isInUse || onDisk) return 'here';
  const configValue =
    config === null ? undefined : (new RegExp(`^${option}=([ym])`, 'm').exec(config)?.[1] ?? 'n');
  if (configValue === 'y') return 'here';
  return configValue === undefined && modules === null ? 'unknown' : 'missing';
}

export function kernelFactsOf(texts: KernelTexts): KernelFacts {
  const features = Object.keys(MODULES) as KernelFeature[];
  const presences = features.map((feature) => [feature, presenceOf(feature, texts)]);
  return {
    release: texts.release,
    features: Object.fromEntries(presences) as KernelFacts['features'],
    hasModules: texts.modules !== null || !/=m$/m.test(texts.config ?? ''),
  };
}

/** Parses the control groups in /proc/self/mountinfo; `unified` is `cgroup.controllers` at the root of version 2. */
export function controlGroupsOf(mountinfo: string, unified: string | null): ControlGroupFacts {
  const mounted = mountinfo.split('\n').flatMap((line) => {
    const [type = '', , options = ''] = line.split(' - ')[1]?.split(' ') ?? [];
    return type === 'cgroup' ? options.split(',') : [];
  });
  // Machines with both versions have the controllers in version 1.
  if (mounted.includes('cpu') || mounted.includes('memory')) return { version: 1, controllers: mounted };
  if (unified === null) return { version: null, controllers: [] };
  return { version: 2, controllers: unified.trim().split(/\s+/) };
}
