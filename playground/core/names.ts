import { UsageError } from '../../lib/errors.ts';

export const DEFAULT_PLAYGROUND = 'default';
export const CLIENT_HOST = 'client';
/** A sanity limit, because every test host runs a daemon. */
export const MAX_HOSTS = 128;

/** Data and logs of all playgrounds. */
export const DATA_ROOT = '/var/lib/skep-playground';
/** Sockets and control files of all playgrounds. */
export const RUN_ROOT = '/run/skep-playground';
/** The parent group of all playgrounds in every cgroup hierarchy. */
export const CGROUP_ROOT = 'skep-playground';

/** The third byte of the default playground's subnet; others follow. */
export const FIRST_SUBNET = 88;
export const LAST_SUBNET = 250;
const FIRST_HOST_ADDRESS = 10;
const CLIENT_ADDRESS = 200;
export const SUBNET_PREFIX_LENGTH = 24;

const NAME_PATTERN = /^[a-z0-9](?:[a-z0-9-]{0,28}[a-z0-9])?$/;

/** Throws UsageError unless the text is a valid playground name, which becomes a directory and a cgroup. */
export function requirePlaygroundName(name: string): void {
  if (!NAME_PATTERN.test(name)) {
    throw new UsageError(
      `invalid playground name "${name}"`,
      'use up to 30 lowercase letters, digits and hyphens, starting and ending with a letter or digit',
    );
  }
}

/** Returns the names of the test hosts: managers, workers, and the client outside the cluster. */
export function hostNames(hosts: number): readonly string[] {
  return [...Array.from({ length: hosts }, (_, index) => `h${index + 1}`), CLIENT_HOST];
}

const BATCH_HOSTS = 10;

/** Splits hosts into those that start or join together, so that each is done in time on a small machine. */
export function inBatches(hosts: readonly string[]): readonly (readonly string[])[] {
  return Array.from({ length: Math.ceil(hosts.length / BATCH_HOSTS) }, (_, index) =>
    hosts.slice(index * BATCH_HOSTS, (index + 1) * BATCH_HOSTS),
  );
}

/** Returns the number of a test host, 1 for `h1`; undefined for the client and other names. */
export function hostNumber(host: string): number | undefined {
  const match = /^h([1-9]\d{0,2})$/.exec(host);
  return match === null || Number(match[1]) > MAX_HOSTS ? undefined : Number(match[1]);
}

/** Returns the address of a test host; `subnet` is the third byte. */
export function hostAddress(subnet: number, host: string): string {
  const number = hostNumber(host);
  return `172.30.${subnet}.${number === undefined ? CLIENT_ADDRESS : FIRST_HOST_ADDRESS + number}`;
}

/** Returns an address of the subnet that no host gets. */
export function spareAddress(subnet: number): string {
  return `172.30.${subnet}.5`;
}

/** Returns the machine's address in the subnet, the gateway of the test hosts. */
export function gatewayAddress(subnet: number): string {
  return `172.30.${subnet}.1`;
}

/** Hashes the name (FNV-1a), because interface names have at most 15 characters. */
function shortHash(name: string): string {
  let hash = 0x811c9dc5;
  for (const character of name) {
    hash = Math.imul(hash ^ (character.codePointAt(0) ?? 0), 0x01000193) >>> 0;
  }
  return hash.toString(16).padStart(8, '0');
}

export function linkNames(name: string) {
  const prefix = `spg${shortHash(name)}`;
  return {
    /** The name of the network namespace with the bridge, and of the bridge itself. */
    switchName: prefix,
    /** The machine's end of the link to the bridge, and the bridge's end. */
    uplink: `${prefix}u`,
    uplinkPort: `${prefix}p`,
    /** The network namespace of the router of a host. */
    routerOf: (host: string) => `${prefix}r${host}`,
    portOf: (host: string) => `${prefix}${host === CLIENT_HOST ? 'c' : host}`,
  };
}

export interface HostPaths {
  /** The folder that the test host sees as /var/lib/skep. */
  readonly data: string;
  /** The folder that the test host sees as /run/skep. */
  readonly run: string;
  readonly socket: string;
  /** The folder that the test host sees as /run/playground, with the files that control its init. */
  readonly control: string;
  readonly log: string;
  /** The path in every cgroup hierarchy, without a leading slash. */
  readonly cgroup: string;
}

export function hostPaths(name: string, host: string): HostPaths {
  return {
    data: `${DATA_ROOT}/${name}/${host}`,
    run: `${RUN_ROOT}/${name}/${host}`,
    socket: `${RUN_ROOT}/${name}/${host}/skep.sock`,
    control: `${RUN_ROOT}/${name}/.control/${host}`,
    log: `${DATA_ROOT}/${name}/log/${host}.log`,
    cgroup: `${CGROUP_ROOT}/${name}/${host}`,
  };
}
