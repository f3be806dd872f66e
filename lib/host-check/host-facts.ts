import type { ContainerContexts } from '../containers/security-modules.ts';
import type { NftTable } from './nft-verdict.ts';

/** Whether the kernel has a feature, built in or as a module. */
export type Presence = 'here' | 'missing' | 'unknown';

export type KernelFeature = 'overlay' | 'veth' | 'vxlan' | 'nftables' | 'wireguard';

export interface KernelFacts {
  /** The release from uname(2): `6.1.0-28-amd64`. */
  readonly release: string;
  readonly features: Readonly<Record<KernelFeature, Presence>>;
  /** False if the disk only has the modules of another kernel, as after an upgrade without a reboot. */
  readonly hasModules: boolean;
}

export interface ControlGroupFacts {
  /** Null if cgroups are not mounted; 1 if both versions are mounted. */
  readonly version: 1 | 2 | null;
  /** The names of the controllers, which depend on the version: `io` is `blkio` in version 1. */
  readonly controllers: readonly string[];
}

export interface DiskFacts {
  readonly folder: string;
  /** `ext4`, `tmpfs`; empty when unknown. */
  readonly fileSystem: string;
  readonly isReadOnly: boolean;
  readonly sizeBytes: number;
  readonly freeBytes: number;
  /** The number of inodes; 0 for file systems without a fixed number. */
  readonly files: number;
  readonly freeFiles: number;
}

/** A listening socket on a port that Skep uses. */
export interface PortHolder {
  readonly protocol: 'tcp' | 'udp';
  readonly port: number;
  /** The local address; empty for all addresses. */
  readonly address: string;
  /** Null for a socket of the kernel, or if the owner cannot be read without root. */
  readonly pid: number | null;
  /** Empty for a socket of the kernel. */
  readonly program: string;
  /** True if the command line of the process contains the name of Skep's daemon. */
  readonly isSkep: boolean;
}

/** The addresses of a machine's interfaces, except for those of Skep and the usual ones of the loopback. */
export interface MachineAddresses {
  readonly addresses: readonly { readonly link: string; readonly address: string }[];
  /** The interface of the default route for IPv4; empty without one. */
  readonly defaultLink: string;
}

/** A netfilter base chain. */
export interface FilterChain {
  readonly family: string;
  readonly table: string;
  readonly name: string;
  readonly hook: 'input' | 'forward';
  /** The default action for packets. */
  readonly policy: 'accept' | 'drop';
  /** Its table; only read for chains in which Skep has no rules. */
  readonly content?: NftTable;
}

export interface FirewallFacts {
  /** The version of `nft`; empty when unknown, null when it cannot be run. */
  readonly nftVersion: string | null;
  readonly hasIptables: boolean;
  /** Null if the chains cannot be read: without root, or without nft. */
  readonly chains: readonly FilterChain[] | null;
  readonly hasUfw: boolean;
  /** The ranges of TCP ports that the user's rules of iptables or ufw accept; absent = their policy accepts all. */
  readonly openPorts?: readonly (readonly [number, number])[];
}

/** Programs that manage the same parts of the machine. */
export interface OtherProgramFacts {
  /** True when Docker's daemon runs. */
  readonly docker: boolean;
  /** True when `systemd-networkd` runs and removes policy rules of other programs. */
  readonly networkdRemovesRules: boolean;
  /** True when `NetworkManager` runs and manages interfaces of other programs. */
  readonly networkManagerTakesInterfaces: boolean;
}

export interface AppArmorFacts {
  /** True when apparmor_parser can be run. */
  readonly hasLoader: boolean;
}

/** Facts about a machine with SELinux enabled, enforcing or not. */
export interface SelinuxFacts {
  /** Null if the policy defines no contexts for containers. */
  readonly contexts: ContainerContexts | null;
  /** True when the policy allows this process to start programs with the contexts. */
  readonly canStart: boolean;
}

/** Facts about a machine, collected without changing it. */
export interface HostFacts {
  readonly isRoot: boolean;
  readonly kernel: KernelFacts;
  readonly controlGroups: ControlGroupFacts;
  /** Null when unknown. */
  readonly isClockSynchronized: boolean | null;
  readonly disk: DiskFacts;
  readonly portHolders: readonly PortHolder[];
  readonly firewall: FirewallFacts;
  readonly otherPrograms: OtherProgramFacts;
  /** Null when AppArmor is off. */
  readonly appArmor: AppArmorFacts | null;
  /** Null when SELinux is off. */
  readonly selinux: SelinuxFacts | null;
  /** The version of HAProxy; empty when unknown, null when it cannot be run. */
  readonly haproxyVersion: string | null;
  readonly hasRsync: boolean;
  readonly hasRestic: boolean;
  /** The subnets of the machine's routes, except those of Skep. */
  readonly routes: readonly string[];
}
