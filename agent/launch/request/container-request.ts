import { type ImageVolumes, imageVolumeTargets } from '../../../lib/containers/anonymous-volumes.ts';
import type { ContainerSpec, LogDriver, Mount } from '../../../lib/domain/container-spec.ts';
import type { GenericResources, Resources, Task } from '../../../lib/domain/objects.ts';
import { SkepError } from '../../../lib/errors.ts';
import { shortId } from '../../../lib/identifiers.ts';
import { genericEnvironment } from '../../../lib/services/generic-resource.ts';
import { mainContainerOf } from '../../../lib/services/sidecars.ts';
import { expandTemplate } from '../../../lib/services/task-template.ts';
import { applyCapabilities } from '../../containers/executor/core/capabilities.ts';
import type {
  ContainerBind,
  ContainerFile,
  ContainerNetwork,
  ContainerRequest,
  ContainerTmpfs,
  ProcessSettings,
} from '../../containers/executor/executor.ts';
import { logSettings } from '../../containers/logs/core/log-settings.ts';
import { DEFAULT_PATH } from '../../images/store/image-config.ts';
import type { ContainerImage } from '../../images/store/image-store.ts';
import type { WantedVolume } from '../../volumes/core/wanted-volume.ts';
import { killScore } from './kill-order.ts';
import {
  type ContainerDefaults,
  confinementOf,
  type GenericDevices,
  NO_DEFAULTS,
  namespaceOptions,
  nodeOptions,
} from './node-options.ts';

export interface NodeFacts {
  readonly hostname: string;
  readonly resolverAddress: string;
  /** The node's resolv.conf, for tasks on the host's network. */
  readonly hostResolvConf: string;
  /** Absent = unknown. */
  readonly memoryBytes?: number;
  readonly logPath: string;
  /** The default log driver; absent = files of limited size. */
  readonly logDriver?: LogDriver;
  /** The node's folder of each volume, by target. */
  readonly volumeFolders?: ReadonlyMap<string, string>;
  readonly secretFiles?: readonly ContainerBind[];
  readonly genericDevices?: readonly GenericDevices[];
  /** The daemon's defaults for every container; absent = none. */
  readonly defaults?: ContainerDefaults;
}

/** A local container in the form of a task. */
export interface LocalSubject {
  readonly kind: 'local';
  readonly id: string;
  readonly spec: {
    readonly container: ContainerSpec;
    readonly limits: Resources;
    readonly reservations: Resources;
  };
  /** At most one; empty if the container uses the network of the node or of another container. */
  readonly attachments: readonly { readonly address: string }[];
  /** True if the container is in a network whose names the node's DNS resolves; absent = false. */
  readonly hasNames?: boolean;
  readonly assignedGeneric?: GenericResources;
  /** Appended to the host name for the full name. */
  readonly domainname?: string;
}
export type ContainerSubject = Task | LocalSubject;

const DEFAULT_TMPFS_MODE = 0o1777;
const NO_FOLDERS: ReadonlyMap<string, string> = new Map();

/** Returns the command from the specification, with missing parts from the image. */
export function argvOf(task: ContainerSubject, { image }: Pick<ContainerImage, 'image'>): readonly string[] {
  const { command, args } = mainContainerOf(task.spec);
  // A command replaces the image's entrypoint and its arguments.
  const defaults = command.length > 0 ? { entrypoint: command, cmd: [] } : image.config;
  const argv = [...defaults.entrypoint, ...(args.length > 0 ? args : defaults.cmd)];
  if (argv.length === 0) {
    throw new SkepError(
      'FAILED_PRECONDITION',
      `no command specified: image ${mainContainerOf(task.spec).image} has none`,
      { help: 'add a command after the image name, or import the image with --change "CMD …"' },
    );
  }
  return argv;
}

/** Merges variables: a later value replaces an earlier one in its place, and a name without a value removes it. */
export function mergeEnv(...lists: readonly (readonly string[])[]): readonly string[] {
  const merged = new Map<string, string>();
  for (const entry of lists.flat()) {
    const split = entry.indexOf('=');
    if (split > 0) merged.set(entry.slice(0, split), entry);
    else if (split < 0) merged.delete(entry);
  }
  return [...merged.values()];
}

/** Only services may use templates. */
function expanderOf(task: ContainerSubject, nodeHostname: string): (text: string) => string {
  return task.kind === 'task' ? (text) => expandTemplate(text, { task, nodeHostname }) : (text) => text;
}

function bindsOf(
  task: ContainerSubject,
  expand: (text: string) => string,
  volumeFolders: ReadonlyMap<string, string>,
  image: ImageVolumes,
): ContainerBind[] {
  const volumeAt = (target: string, readOnly: boolean, below?: string): ContainerBind => {
    const source = volumeFolders.get(target);
    if (source === undefined) throw new SkepError('INTERNAL', `the volume at ${target} was not prepared`);
    const bind = { source, target, readOnly, propagation: 'rprivate', isManaged: true } as const;
    return below === undefined ? bind : { ...bind, below };
  };
  const requested = mainContainerOf(task.spec).mounts.flatMap((mount): ContainerBind[] => {
    if (mount.kind === 'tmpfs') return [];
    const { target, readOnly } = mount;
    if (mount.kind === 'volume') return [volumeAt(target, readOnly, mount.subpath)];
    const { propagation = 'rprivate', recursive, relabel, createMountpoint } = mount;
    const bind = { source: expand(mount.source), target, readOnly, propagation };
    return [
      {
        ...bind,
        ...(recursive === undefined ? {} : { recursive }),
        ...(relabel === undefined ? {} : { relabel }),
        ...(createMountpoint === true ? { createMountpoint: true } : {}),
      },
    ];
  });
  return [
    ...requested,
    ...imageVolumeTargets(mainContainerOf(task.spec).mounts, image).map((target) => volumeAt(target, false)),
  ];
}

function tmpfsOf(task: ContainerSubject): ContainerTmpfs[] {
  const mounts = mainContainerOf(task.spec).mounts.filter((mount) => mount.kind === 'tmpfs');
  return mounts.map(({ target, readOnly, sizeBytes, mode, options }) => ({
    target,
    readOnly,
    sizeBytes: sizeBytes ?? null,
    mode: mode ?? DEFAULT_TMPFS_MODE,
    ...(options === undefined ? {} : { options }),
  }));
}

function hostsFile(task: ContainerSubject, hostname: string): string {
  const ownAddress = task.attachments[0]?.address ?? '127.0.1.1';
  const domain = task.kind === 'local' ? task.domainname : undefined;
  const names = domain === undefined ? hostname : `${hostname}.${domain} ${hostname}`;
  const lines = ['127.0.0.1 localhost', '::1 localhost ip6-localhost ip6-loopback', `${ownAddress} ${names}`];
  return `${[...lines, ...mainContainerOf(task.spec).hosts].join('\n')}\n`;
}

/** The node's DNS comes first, because only it knows the names in the task's networks. */
function nameServers(task: ContainerSubject, resolverAddress: string, isOnHost: boolean): readonly string[] {
  const { dns } = mainContainerOf(task.spec);
  if (dns.length === 0) return [resolverAddress];
  const hasNames = task.kind === 'task' ? task.attachments.length > 0 : task.hasNames === true;
  const needsNode = hasNames && !isOnHost;
  return needsNode ? [resolverAddress, ...dns] : dns;
}

function resolvConf(
  task: ContainerSubject,
  facts: Pick<NodeFacts, 'resolverAddress' | 'hostResolvConf'>,
  network: Pick<ContainerNetwork, 'kind'>,
): string {
  const { dns, dnsSearch, dnsOptions } = mainContainerOf(task.spec);
  const isOnHost = network.kind === 'host';
  if (isOnHost && dns.length === 0) return facts.hostResolvConf;
  const servers = nameServers(task, facts.resolverAddress, isOnHost);
  const spec = { nameServers: servers, search: dnsSearch, options: dnsOptions };
  return resolvConfText(spec, facts.hostResolvConf);
}

type ProcessOptionName = 'groups' | 'ulimits' | 'sysctls' | 'shmSizeBytes';

function processOptions(spec: ContainerSpec): Pick<ContainerRequest, ProcessOptionName> {
  const { groups, ulimits, sysctls, shmSizeBytes } = spec;
  return {
    groups,
    ulimits,
    sysctls,
    ...(shmSizeBytes === undefined ? {} : { shmSizeBytes }),
  };
}

function hostnameOf(task: ContainerSubject, nodeHostname: string): string {
  const { hostname, utsMode } = mainContainerOf(task.spec);
  if (utsMode === 'host') return nodeHostname;
  return hostname === undefined ? shortId(task.id) : expanderOf(task, nodeHostname)(hostname);
}

export function processSettingsOf(
  task: ContainerSubject,
  config: Pick<ContainerImage['image']['config'], 'env' | 'workingDir' | 'user'>,
  nodeHostname: string,
): ProcessSettings {
  const spec = mainContainerOf(task.spec);
  const specEnv = spec.env.map(expanderOf(task, nodeHostname));
  const resources = genericEnvironment(task.assignedGeneric?.items ?? []);
  const terminal = spec.tty ? ['TERM=xterm'] : [];
  const defaults = [DEFAULT_PATH, `HOSTNAME=${hostnameOf(task, nodeHostname)}`, ...terminal];
  const env = mergeEnv(defaults, config.env, specEnv, resources);
  return {
    env,
    workdir: spec.workdir ?? (config.workingDir || '/'),
    user: spec.user ?? config.user,
  };
}

/** Returns the files for host names and DNS that replace those of the image. */
export function networkFiles(
  task: ContainerSubject,
  network: Pick<ContainerNetwork, 'kind'>,
  facts: Pick<NodeFacts, 'hostname' | 'resolverAddress' | 'hostResolvConf'>,
): readonly ContainerFile[] {
  const hostname = hostnameOf(task, facts.hostname);
  return [
    { target: '/etc/hosts', content: hostsFile(task, hostname) },
    { target: '/etc/hostname', content: `${hostname}\n` },
    { target: '/etc/resolv.conf', content: resolvConf(task, facts, network) },
  ];
}

/** Builds the executor's request. Throws INVALID_ARGUMENT or FAILED_PRECONDITION if the specification cannot be met. */
export function containerRequest(
  task: ContainerSubject,
  image: ContainerImage,
  network: ContainerNetwork,
  facts: NodeFacts,
): ContainerRequest {
  const spec = mainContainerOf(task.spec);
  const expand = expanderOf(task, facts.hostname);
  const hostname = hostnameOf(task, facts.hostname);
  return {
    ...processSettingsOf(task, image.image.config, facts.hostname),
    id: task.id,
    layers: image.layerFolders,
    argv: argvOf(task, image),
    hostname,
    binds: [
      ...bindsOf(task, expand, facts.volumeFolders ?? NO_FOLDERS, image.image.config),
      ...(facts.secretFiles ?? []),
    ],
    tmpfs: tmpfsOf(task),
    files: networkFiles(task, network, facts),
    readOnlyRoot: spec.readOnlyRoot,
    init: spec.init,
    tty: spec.tty,
    openStdin: spec.openStdin ?? false,
    capabilities: applyCapabilities(spec.capabilityAdd, spec.capabilityDrop),
    ...confinementOf(spec, facts.defaults ?? NO_DEFAULTS),
    ...namespaceOptions(spec, facts.defaults ?? NO_DEFAULTS),
    network,
    ...nodeOptions(task, facts.genericDevices),
    ...processOptions(spec),
    // Only admins start containers without a service, so their setting is taken as it is.
    oomScoreAdj: killScore(task.spec, facts.memoryBytes),
    logPath: facts.logPath,
    log: logSettings(spec.logDriver, facts.logDriver).log,
  };
}

/**
 * Returns the volumes of the container's mounts, then an anonymous volume for each one that the image declares.
 * Anonymous names are derived from the container ID, so that a restarted daemon finds the volumes again.
 */
export function containerVolumes(
  id: string,
  mounts: readonly Mount[],
  image: ImageVolumes,
  expand: (text: string) => string = (text) => text,
): readonly WantedVolume[] {
  const requested = mounts.flatMap((mount, index) => {
    if (mount.kind !== 'volume') return [];
    // Under a plain name, all tasks of the node would get the device of the first one.
    const device = mount.source.includes('{{') ? mount.driver?.options.device : undefined;
    const options = { ...mount.driver?.options, ...(device && { device: expand(device) }) };
    return {
      name: mount.source === '' ? `${id}-${index}` : expand(mount.source),
      target: mount.target,
      copiesImage: mount.noCopy !== true && mount.subpath === undefined,
      anonymous: mount.source === '',
      ...(mount.driver === undefined ? {} : { driver: mount.driver.name, options }),
    };
  });
  const declared = imageVolumeTargets(mounts, image).map((target, index) => ({
    name: `${id}-image-${index}`,
    target,
    copiesImage: true,
    anonymous: true,
  }));
  return [...requested, ...declared];
}

/** The DNS settings of a container; empty lists = as on the node. */
interface ResolvConfSpec {
  readonly nameServers: readonly string[];
  /** A single `.` means no search domains. */
  readonly search: readonly string[];
  readonly options: readonly string[];
}

/**
 * Returns a container's resolv.conf as Docker writes it for its own networks: with the node's search domains and
 * options unless the container has its own, and `ndots:0` unless set, so that service names are looked up before search
 * domains are added.
 */
export function resolvConfText(spec: ResolvConfSpec, hostResolvConf: string): string {
  const search = spec.search.length > 0 ? spec.search : searchOf(hostResolvConf);
  const options = lastOfEach(spec.options.length > 0 ? spec.options : optionsOf(hostResolvConf));
  const domains = search.length === 1 && search[0] === '.' ? [] : search;
  const hasNdots = options.some((option) => option.startsWith('ndots:'));
  const lines = [
    ...spec.nameServers.map((server) => `nameserver ${server}`),
    ...(domains.length > 0 ? [`search ${domains.join(' ')}`] : []),
    `options ${[...options, ...(hasNdots ? [] : ['ndots:0'])].join(' ')}`,
  ];
  return `${lines.join('\n')}\n`;
}

/** Returns the words of each line except comments, which begin with `#` or `;`. */
function linesOf(resolvConf: string): readonly (readonly string[])[] {
  return resolvConf
    .split('\n')
    .map((line) => line.trim().split(/\s+/))
    .filter(([keyword = '', ...values]) => !/^[#;]/.test(keyword) && values.length > 0);
}

/** Returns the domains of the last `search` line. `domain` is the old keyword for a single domain. */
function searchOf(resolvConf: string): readonly string[] {
  const [keyword, ...domains] =
    linesOf(resolvConf).findLast(([word]) => word === 'search' || word === 'domain') ?? [];
  return keyword === 'domain' ? domains.slice(0, 1) : domains;
}

function optionsOf(resolvConf: string): readonly string[] {
  return linesOf(resolvConf).flatMap(([keyword, ...options]) => (keyword === 'options' ? options : []));
}

/** Keeps only the last value of each option, because with duplicates glibc uses the last and musl the first. */
function lastOfEach(options: readonly string[]): readonly string[] {
  const nameOf = (option: string) => option.split(':', 1)[0];
  return options.filter(
    (option, index) => !options.slice(index + 1).some((later) => nameOf(later) === nameOf(option)),
  );
}
