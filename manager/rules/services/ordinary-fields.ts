// The settings that a deployer may use. A field that is not listed here is refused, so a new one cannot lead to root
// before somebody has looked at it. Whose secrets, volumes, networks, images and domains they name is checked elsewhere.

import { DEFAULT_CAPABILITIES } from '../../../lib/containers/default-capabilities.ts';
import {
  isTerminal,
  type NetworkSpec,
  type Service,
  type ServiceSpec,
  type TaskSpec,
} from '../../../lib/domain/objects.ts';
import { ownEntry } from '../../../lib/same-data.ts';
import { isReleasing } from '../../../lib/services/release.ts';
import { WEB_REQUEST_FIELDS } from '../../../lib/settings/web-requests.ts';
import type { StoreView } from '../../store/store.ts';

/** Returns what the value asks for if that is not ordinary. */
type Judge = (value: unknown) => string | undefined;

/** `true` allows any value; a table applies to a message, or to each message of a list. */
export type FieldRule = true | Judge | FieldTable;
export interface FieldTable {
  readonly [field: string]: FieldRule;
}

function free(fields: string): FieldTable {
  return Object.fromEntries(fields.split(' ').map((field) => [field, true]));
}

function isSet(value: unknown): boolean {
  if (typeof value === 'object' && value !== null) return Object.values(value).some(isSet);
  return value !== undefined && value !== false && value !== '';
}

function never(what: string): Judge {
  return (value) => (isSet(value) ? what : undefined);
}

function only<Value>(isOrdinary: (value: Value) => boolean, what: string): Judge {
  return (value) => (isOrdinary(value as Value) ? undefined : what);
}

function oneOf(words: readonly string[], what: string): Judge {
  return only<string>((word) => words.includes(word), what);
}

const TMPFS_OPTION =
  /^(?:(?:size|mode|uid|gid|nr_inodes)=\w+%?|r[ow]|(?:no)?exec|nosuid|nodev|(?:no|rel)atime|)$/;
const PRIVILEGED_LIMITS: readonly string[] = ['rtprio', 'nice'];

const MOUNT: FieldTable = {
  ...free('source target readOnly sizeBytes mode noCopy subpath'),
  kind: oneOf(['volume', 'tmpfs'], 'a path of the host'),
  options: only<string>(
    (text) => text.split(',').every((one) => TMPFS_OPTION.test(one)),
    'these options of a tmpfs',
  ),
  driver: {
    name: oneOf(['', 'local'], 'a driver of volumes'),
    options: only<object>(
      (all) => Object.keys(all).length === 0,
      'options of a volume, which can name a path of the host',
    ),
  },
  propagation: never('a path of the host'),
  recursive: never('a path of the host'),
  relabel: never('a path of the host'),
  createMountpoint: never('a path of the host'),
};

const FILES: FieldTable = { items: free('id name target uid gid mode version fixed onChange signal') };
const RESOURCES: FieldTable = {
  ...free('nanoCpus memoryBytes pids'),
  generic: never('generic resources, which can be devices'),
};

function isDefaultCapability(name: string): boolean {
  return DEFAULT_CAPABILITIES.includes(`CAP_${name.toUpperCase().replace(/^CAP_/, '')}`);
}

const CONTAINER: FieldTable = {
  ...free(
    'image imageId imagePolicy command args env labels workdir user groups hostname hosts dns dnsSearch dnsOptions',
  ),
  ...free(
    'stopSignal stopGracePeriodMs readOnlyRoot init tty openStdin capabilityDrop shmSizeBytes noNewPrivileges',
  ),
  mounts: MOUNT,
  secrets: FILES,
  configs: FILES,
  health: free('test intervalMs timeoutMs retries startPeriodMs startIntervalMs onUnhealthy'),
  ulimits: {
    ...free('soft hard'),
    name: only<string>(
      (name) => !PRIVILEGED_LIMITS.includes(name.toLowerCase()),
      'a higher priority of processes',
    ),
  },
  logDriver: {
    name: oneOf(['json-file', 'local', 'none'], 'a log driver that connects from the host'),
    options: true,
  },
  controlGroup: {
    ...free(
      'cpuQuotaUs cpuPeriodUs cpusetCpus cpusetMems memorySwapBytes memorySwappiness cpuShares blockWeight',
    ),
    oomKillDisable: never('protection from the OOM killer'),
    readBytesPerSecond: never('devices'),
    writeBytesPerSecond: never('devices'),
    readOperationsPerSecond: never('devices'),
    writeOperationsPerSecond: never('devices'),
    deviceWeights: never('devices'),
  },
  oomScoreAdj: only<number>((score) => score >= 0, 'protection from the OOM killer'),
  capabilityAdd: only<readonly string[]>((names) => names.every(isDefaultCapability), 'further capabilities'),
  privileged: never('privileged mode'),
  devices: never('devices'),
  sysctls: only<object>((all) => Object.keys(all).length === 0, 'sysctls'),
  seccompProfile: never('another seccomp profile'),
  apparmorProfile: never('another AppArmor profile'),
  selinux: never('SELinux labels'),
  pidMode: never('a namespace of the host'),
  utsMode: never('a namespace of the host'),
  ipcMode: oneOf(['private', 'shareable', 'none'], 'a namespace of the host'),
  usernsMode: oneOf(['private'], 'a namespace of the host'),
};

const TASK: FieldTable = {
  ...free('drainMs forceUpdate'),
  container: CONTAINER,
  sidecars: {
    items: { ...free('name startsAfter'), container: CONTAINER, limits: RESOURCES, reservations: RESOURCES },
  },
  limits: RESOURCES,
  reservations: RESOURCES,
  restart: free('condition delayMs maxAttempts windowMs'),
  networks: free('target aliases address address6 vip vip6'),
  placement: {
    ...free('constraints maxReplicasPerNode strategy'),
    preferences: { spread: true, bounds: { items: free('property maxSkew soft') } },
    affinity: free('rules'),
    antiAffinity: free('rules'),
  },
};

/** Allows any value at each of the paths. */
function freePaths(paths: readonly (readonly string[])[]): FieldTable {
  const entries = [...Map.groupBy(paths, ([field = '']) => field)].map(([field, own]) => {
    const below = own.map((path) => path.slice(1)).filter(({ length }) => length > 0);
    return [field, below.length === 0 || freePaths(below)];
  });
  return Object.fromEntries(entries);
}

const ROUTE_SETTINGS = freePaths(WEB_REQUEST_FIELDS.map((path) => path.split('.')));
const UPDATE = free('parallelism delayMs failureAction monitorMs maxFailureRatio order deadlineMs');
const COMMAND = free('command timeoutMs');

export const SERVICE_FIELDS: FieldTable = {
  ...free('name labels minAvailable rebalance updateGroup'),
  mode: free('kind replicas maxConcurrent'),
  task: TASK,
  update: UPDATE,
  rollback: UPDATE,
  endpoint: {
    mode: true,
    ports: {
      ...free('protocol targetPort publishedPort policy'),
      publishMode: oneOf(['ingress'], 'a port in host mode'),
      access: free('addresses clients'),
    },
  },
  priority: only<number>((priority) => priority <= 0, 'a priority, which evicts the tasks of others'),
  onPartition: free('action waitMs'),
  dependsOn: { items: free('service condition') },
  ingress: {
    ...ROUTE_SETTINGS,
    ...free('redirects maintenance keepsLabels'),
    routes: {
      ...free('host path port stripPath exactPath priority rewrite portSource'),
      settings: ROUTE_SETTINGS,
      move: free('fromServiceId untilMs isLeaving'),
    },
  },
  schedule: free('cron timeZone overlap deadlineMs history timeoutMs'),
  release: free('kind steps pauseMs promote successRate latencyMs keepMs'),
  autoscale: free('minReplicas maxReplicas cpu memory requests connections'),
  deployCommands: { before: COMMAND, after: COMMAND },
};

const ADDRESSES = 'addresses of its own choice, which can hide other machines from the nodes';

export const NETWORK_FIELDS: FieldTable = {
  ...free('name labels internal attachable ipv6 encrypted'),
  driver: oneOf(['overlay'], 'a driver other than overlay'),
  ingress: never('the ingress network'),
  subnet: never(ADDRESSES),
  subnet6: never(ADDRESSES),
  gateway: never(ADDRESSES),
  ipRange: never(ADDRESSES),
  auxAddresses: never(ADDRESSES),
  options: only<object>(
    (all) => Object.keys(all).every((key) => key === 'encrypted'),
    'options of the driver',
  ),
};

function firstRefused(rule: FieldRule, value: unknown): string | undefined {
  if (rule === true || value === undefined) return undefined;
  if (typeof rule === 'function') return rule(value);
  const isList = Array.isArray(value);
  for (const [field, inner] of Object.entries(value as object)) {
    const refused = firstRefused(
      isList ? rule : (ownEntry(rule, field) ?? never(`the setting ${field}`)),
      inner,
    );
    if (refused !== undefined) return refused;
  }
  return undefined;
}

/** Returns the first thing that a deployer may not use, such as `privileged mode`; undefined if there is none. */
export function specialSettingOf(spec: ServiceSpec): string | undefined {
  return firstRefused(SERVICE_FIELDS, spec);
}

export function specialSettingOfNetwork(spec: NetworkSpec): string | undefined {
  return firstRefused(NETWORK_FIELDS, spec);
}

/** Returns what would lead from a program in the task to the host; undefined if nothing does. */
export function wayToHost({ networks }: Pick<StoreView, 'networks'>, task: TaskSpec): string | undefined {
  const isOnHost = task.networks.some(({ target }) => networks.get(target)?.spec.driver === 'host');
  return isOnHost ? 'the network of the host' : firstRefused(TASK, task);
}

/** Returns the versions that a service runs or may run without a further check, as after an automatic rollback. */
export function versionsInPlay(view: StoreView, service: Service): readonly TaskSpec[] {
  const { spec, previousSpec, updateStatus } = service;
  const mayReturn =
    previousSpec !== undefined && (updateStatus?.state !== 'completed' || isReleasing(service));
  const running = view.tasksOfService(service.id).filter(({ status }) => !isTerminal(status.state));
  return [
    ...new Set([spec.task, ...(mayReturn ? [previousSpec.task] : []), ...running.map((task) => task.spec)]),
  ];
}

export function serviceWayToHost(view: StoreView, service: Service): string | undefined {
  return versionsInPlay(view, service)
    .map((task) => wayToHost(view, task))
    .find(Boolean);
}
