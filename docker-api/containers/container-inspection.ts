import type { ContainerSpec, Mount, SelinuxLabel } from '../../lib/domain/container-spec.ts';
import type { LocalContainerSpec, PortBinding } from '../../lib/domain/local-container.ts';
import { shortId } from '../../lib/identifiers.ts';
import { portsOfBothFamilies } from '../../lib/network/ports.ts';
import { allExposedPorts } from '../../lib/specification/exposed-ports.ts';
import { isRecord } from '../../lib/text/json-fields.ts';
import { MS_PER_SECOND } from '../../lib/text/units.ts';
import type { ImageMessage, LocalContainerMessage } from '../../proto/messages.ts';
import { healthJson } from '../json/health-json.ts';
import { orNull } from '../json/json-text.ts';
import { timeText } from '../json/time-text.ts';
import { type ContainerContext, containerLabels, mountPoints, sizesOf } from './container-summary.ts';
import { endpointsJson } from './endpoint-json.ts';
import { RUNTIME } from './rows.ts';
import { writtenPart } from './written-container.ts';

const DEFAULT_SHM_BYTES = 67_108_864;

function healthOf(container: LocalContainerMessage) {
  if (container.health === '') return {};
  const failures = [...container.healthLog].reverse().findIndex(({ exitCode }) => exitCode === 0);
  return {
    Health: {
      Status: container.health,
      FailingStreak: failures < 0 ? container.healthLog.length : failures,
      Log: container.healthLog.map((probe) => ({
        Start: timeText(probe.startedAtMs),
        End: timeText(probe.endedAtMs),
        ExitCode: probe.exitCode,
        Output: probe.output,
      })),
    },
  };
}

function stateOf(container: LocalContainerMessage) {
  const { state } = container;
  return {
    Status: state,
    Running: state === 'running' || state === 'paused' || state === 'restarting',
    Paused: state === 'paused',
    Restarting: state === 'restarting',
    OOMKilled: container.oomKilled,
    Dead: state === 'dead',
    Pid: container.pid,
    ExitCode: container.exitCode,
    Error: container.error,
    StartedAt: timeText(container.startedAtMs),
    FinishedAt: timeText(container.finishedAtMs),
    ...healthOf(container),
  };
}

/** Null for a port that is exposed but not published. */
type PortMap = Readonly<
  Record<string, readonly { readonly HostIp: string; readonly HostPort: string }[] | null>
>;

function portMap(ports: readonly PortBinding[], defaultAddress: string): PortMap {
  const map: Record<string, { HostIp: string; HostPort: string }[]> = {};
  for (const { containerPort, protocol, hostAddress, hostPort, lastHostPort } of ports) {
    const key = `${containerPort}/${protocol}`;
    map[key] = [
      ...(map[key] ?? []),
      {
        HostIp: hostAddress === '' ? defaultAddress : hostAddress,
        HostPort: hostPort === 0 ? '' : [hostPort, lastHostPort ?? []].flat().join('-'),
      },
    ];
  }
  return map;
}

function tmpfsText({ readOnly, sizeBytes, mode, options }: Extract<Mount, { kind: 'tmpfs' }>): string {
  const words = [
    readOnly ? 'ro' : undefined,
    sizeBytes === undefined ? undefined : `size=${sizeBytes}`,
    mode === undefined ? undefined : `mode=${mode.toString(8)}`,
    options,
  ];
  return words.filter((word) => word !== undefined).join(',');
}

function bindText(mount: Mount): readonly string[] {
  if (mount.kind === 'tmpfs' || mount.source === '') return [];
  const relabel = mount.kind === 'bind' ? mount.relabel : undefined;
  const options: string[] = mount.readOnly ? ['ro'] : [];
  if (relabel !== undefined) options.push(relabel === 'shared' ? 'z' : 'Z');
  const text = `${mount.source}:${mount.target}`;
  return [options.length === 0 ? text : `${text}:${options.join(',')}`];
}

function resourceFields({ spec }: LocalContainerMessage) {
  const { controlGroup } = spec.container;
  const rates = (list: readonly { path: string; rate: number }[] = []) =>
    list.map(({ path, rate }) => ({ Path: path, Rate: rate }));
  return {
    NanoCpus: spec.limits.nanoCpus ?? 0,
    CpuShares: controlGroup?.cpuShares ?? 0,
    CpuQuota: controlGroup?.cpuQuotaUs ?? 0,
    CpuPeriod: controlGroup?.cpuPeriodUs ?? 0,
    CpusetCpus: controlGroup?.cpusetCpus ?? '',
    CpusetMems: controlGroup?.cpusetMems ?? '',
    Memory: spec.limits.memoryBytes ?? 0,
    MemoryReservation: spec.reservations.memoryBytes ?? 0,
    // The total of memory and swap; the default is twice the memory.
    MemorySwap: controlGroup?.memorySwapBytes ?? 2 * (spec.limits.memoryBytes ?? 0),
    MemorySwappiness: controlGroup?.memorySwappiness ?? null,
    OomKillDisable: controlGroup?.oomKillDisable ?? false,
    PidsLimit: spec.limits.pids ?? null,
    BlkioWeight: controlGroup?.blockWeight ?? 0,
    BlkioWeightDevice: (controlGroup?.deviceWeights?.items ?? []).map(({ path, rate }) => ({
      Path: path,
      Weight: rate,
    })),
    BlkioDeviceReadBps: rates(controlGroup?.readBytesPerSecond),
    BlkioDeviceWriteBps: rates(controlGroup?.writeBytesPerSecond),
    BlkioDeviceReadIOps: rates(controlGroup?.readOperationsPerSecond),
    BlkioDeviceWriteIOps: rates(controlGroup?.writeOperationsPerSecond),
  };
}

/** Formats SELinux options for `--security-opt`. */
function labelOptions({ disabled, fileType, ...parts }: SelinuxLabel = {}): readonly string[] {
  if (disabled === true) return ['label=disable'];
  const settings = Object.entries({ ...parts, ...(fileType === undefined ? {} : { filetype: fileType }) });
  return settings.map(([part, value]) => `label=${part}:${value}`);
}

function securityOptions({
  noNewPrivileges,
  seccompProfile,
  apparmorProfile,
  selinux,
}: ContainerSpec): readonly string[] | null {
  return orNull([
    ...(noNewPrivileges === true ? ['no-new-privileges'] : []),
    ...(seccompProfile === undefined ? [] : [`seccomp=${seccompProfile}`]),
    ...(apparmorProfile === undefined ? [] : [`apparmor=${apparmorProfile}`]),
    ...labelOptions(selinux),
  ]);
}

/** Converts lines of /etc/hosts, which start with the address, to `name:address`. */
function extraHosts(lines: readonly string[]): readonly string[] {
  return lines.flatMap((line) => {
    const [address = '', ...names] = line.split(/\s+/);
    return names.map((name) => `${name}:${address}`);
  });
}

/**
 * Docker's defaults for fields that Skep does not support. Tools pass the output of `inspect` to `create` to
 * recreate a container, so `create` must accept all of these values.
 */
const DEFAULTS = {
  ContainerIDFile: '',
  VolumeDriver: '',
  Cgroup: '',
  Runtime: RUNTIME,
  ConsoleSize: [0, 0],
  DeviceRequests: null,
  Isolation: '',
  CpuCount: 0,
  CpuPercent: 0,
  CpuRealtimePeriod: 0,
  CpuRealtimeRuntime: 0,
  IOMaximumIOps: 0,
  IOMaximumBandwidth: 0,
};

/** Formats the links. On the default bridge, Docker's format includes the container's name: `/db:/web/alias`. */
function linksJson({ name, spec: { network, links = [] } }: LocalContainerMessage): readonly string[] | null {
  if (links.length === 0) return null;
  if (network !== '' && network !== 'bridge') return links;
  return links.map((link) => `/${link.replace(':', `:/${name}/`)}`);
}

function hostConfigOf(container: LocalContainerMessage) {
  const { spec } = container;
  const containerSpec = spec.container;
  return {
    ...DEFAULTS,
    Links: linksJson(container),
    Binds: containerSpec.mounts.flatMap(bindText),
    Tmpfs: Object.fromEntries(
      containerSpec.mounts.flatMap((mount) =>
        mount.kind === 'tmpfs' ? [[mount.target, tmpfsText(mount)]] : [],
      ),
    ),
    NetworkMode: spec.network === '' ? 'bridge' : spec.network,
    PortBindings: portMap(spec.ports, ''),
    PublishAllPorts: spec.publishAll,
    RestartPolicy: { Name: spec.restart.name, MaximumRetryCount: spec.restart.maxRetries },
    AutoRemove: spec.autoRemove,
    LogConfig: {
      Type: containerSpec.logDriver?.name ?? 'json-file',
      Config: containerSpec.logDriver?.options ?? {},
    },
    CapAdd: orNull(containerSpec.capabilityAdd),
    CapDrop: orNull(containerSpec.capabilityDrop),
    Dns: containerSpec.dns,
    DnsSearch: containerSpec.dnsSearch,
    DnsOptions: containerSpec.dnsOptions,
    ExtraHosts: extraHosts(containerSpec.hosts),
    GroupAdd: containerSpec.groups,
    PidMode: containerSpec.pidMode ?? '',
    IpcMode: containerSpec.ipcMode ?? 'private',
    UTSMode: containerSpec.utsMode ?? '',
    UsernsMode: containerSpec.usernsMode ?? '',
    Privileged: containerSpec.privileged === true,
    ReadonlyRootfs: containerSpec.readOnlyRoot,
    Init: containerSpec.init,
    SecurityOpt: securityOptions(containerSpec),
    ShmSize: containerSpec.shmSizeBytes ?? DEFAULT_SHM_BYTES,
    Sysctls: containerSpec.sysctls,
    OomScoreAdj: containerSpec.oomScoreAdj ?? 0,
    Ulimits: containerSpec.ulimits.map(({ name, soft, hard }) => ({ Name: name, Soft: soft, Hard: hard })),
    Devices: (containerSpec.devices?.mappings ?? []).map((device) => ({
      PathOnHost: device.pathOnHost,
      PathInContainer: device.pathInContainer,
      CgroupPermissions: device.permissions,
    })),
    DeviceCgroupRules: containerSpec.devices?.rules ?? null,
    CgroupParent: spec.cgroupParent ?? '',
    CgroupnsMode: spec.cgroupnsMode ?? 'private',
    Annotations: spec.annotations ?? {},
    VolumesFrom: orNull(spec.volumesFrom),
    MaskedPaths: spec.showsMaskedPaths === true ? [] : null,
    ReadonlyPaths: spec.hasWritableProc === true ? [] : null,
    ...resourceFields(container),
    ...writtenPart(spec, 'HostConfig'),
  };
}

/** Returns the container's entrypoint and command, or those of the image. */
function programOf({ container, dropsEntrypoint }: LocalContainerSpec, image: ImageMessage | undefined) {
  const { command, args } = container;
  if (dropsEntrypoint === true) return { Cmd: [...command, ...args], Entrypoint: [] };
  if (command.length > 0) return { Cmd: orNull(args), Entrypoint: command };
  const { cmd = [], entrypoint = [] } = image?.config ?? {};
  return { Cmd: orNull(args.length === 0 ? cmd : args), Entrypoint: orNull(entrypoint) };
}

/** Returns the variables of a container, then those of its image that it does not replace. */
export function environmentOf({ env }: ContainerSpec, image: ImageMessage | undefined): readonly string[] {
  const settings = new Set(env.map((line) => line.split('=', 1)[0]));
  return [...env, ...(image?.config.env ?? []).filter((line) => !settings.has(line.split('=', 1)[0]))];
}

function exposedPorts(
  { ports, spec }: LocalContainerMessage,
  image: ImageMessage | undefined,
): readonly string[] {
  return [
    ...allExposedPorts(image?.config.exposedPorts ?? [], spec.exposedPorts),
    ...[...spec.ports, ...ports].map(({ containerPort, protocol }) => `${containerPort}/${protocol}`),
  ];
}

/** Returns the paths of the anonymous volumes that the image and the client declare. */
function volumesOf(spec: LocalContainerSpec, image: ImageMessage | undefined) {
  const { Volumes: written } = writtenPart(spec, 'Config');
  const paths = [...(image?.config.volumes ?? []), ...(isRecord(written) ? Object.keys(written) : [])];
  return paths.length === 0 ? null : Object.fromEntries(paths.map((path) => [path, {}]));
}

function configOf(container: LocalContainerMessage, context: ContainerContext) {
  const { spec } = container;
  const { image } = context;
  const containerSpec = spec.container;
  const exposed = exposedPorts(container, image);
  const health = containerSpec.health ?? image?.config.health;
  return {
    Hostname: containerSpec.hostname ?? shortId(container.id),
    Domainname: spec.domainname ?? '',
    User: containerSpec.user ?? image?.config.user ?? '',
    AttachStdin: false,
    AttachStdout: true,
    AttachStderr: true,
    ...writtenPart(spec, 'Config'),
    Tty: containerSpec.tty,
    OpenStdin: containerSpec.openStdin === true,
    StdinOnce: spec.stdinOnce === true,
    Env: environmentOf(containerSpec, image),
    ...programOf(spec, image),
    Image: containerSpec.image,
    Volumes: volumesOf(spec, image),
    WorkingDir: containerSpec.workdir ?? image?.config.workingDir ?? '',
    ...(exposed.length === 0 ? {} : { ExposedPorts: Object.fromEntries(exposed.map((port) => [port, {}])) }),
    ...(spec.macAddress === undefined ? {} : { MacAddress: spec.macAddress }),
    OnBuild: null,
    Labels: containerLabels(container, context),
    ...(containerSpec.stopSignal === undefined ? {} : { StopSignal: containerSpec.stopSignal }),
    StopTimeout: containerSpec.stopGracePeriodMs / MS_PER_SECOND,
    ...(health === undefined ? {} : { Healthcheck: healthJson(health) }),
  };
}

function portsOf(container: LocalContainerMessage, image: ImageMessage | undefined): PortMap {
  if (container.pid === 0) return {};
  const exposed = exposedPorts(container, image).map((port) => [port, null] as const);
  return { ...Object.fromEntries(exposed), ...portMap(portsOfBothFamilies(container), '0.0.0.0') };
}

function networkSettingsOf(container: LocalContainerMessage, { networks, image }: ContainerContext) {
  const endpoints = endpointsJson(container, networks);
  const { bridge } = endpoints;
  return {
    Bridge: '',
    SandboxID: '',
    SandboxKey: processPath(container, 'ns/net'),
    HairpinMode: false,
    LinkLocalIPv6Address: '',
    LinkLocalIPv6PrefixLen: 0,
    SecondaryIPAddresses: null,
    SecondaryIPv6Addresses: null,
    Ports: portsOf(container, image),
    IPAddress: container.address,
    // Docker sets the following fields only for the default bridge.
    Gateway: bridge?.Gateway ?? '',
    IPPrefixLen: bridge?.IPPrefixLen ?? 0,
    MacAddress: bridge?.MacAddress ?? '',
    EndpointID: '',
    GlobalIPv6Address: bridge?.GlobalIPv6Address ?? '',
    GlobalIPv6PrefixLen: bridge?.GlobalIPv6PrefixLen ?? 0,
    IPv6Gateway: bridge?.IPv6Gateway ?? '',
    Networks: endpoints,
  };
}

/** Returns a path below /proc/PID, which exists only while the container runs. */
function processPath({ pid }: LocalContainerMessage, path: string): string {
  return pid === 0 ? '' : `/proc/${pid}/${path}`;
}

const EMPTY_CONTEXT: ContainerContext = { image: undefined, task: undefined, networks: [] };

export function containerInspection(
  container: LocalContainerMessage,
  context: ContainerContext = EMPTY_CONTEXT,
) {
  const [path = '', ...args] = container.argv;
  return {
    Id: container.id,
    Created: timeText(container.createdAtMs),
    Path: path,
    Args: args,
    State: stateOf(container),
    Image: container.imageId,
    ResolvConfPath: processPath(container, 'root/etc/resolv.conf'),
    HostnamePath: processPath(container, 'root/etc/hostname'),
    HostsPath: processPath(container, 'root/etc/hosts'),
    LogPath: container.logPath,
    Name: `/${container.name}`,
    RestartCount: container.restartCount,
    Driver: 'overlay',
    Platform: 'linux',
    MountLabel: container.mountLabel ?? '',
    ProcessLabel: container.processLabel ?? '',
    AppArmorProfile: container.apparmorProfile ?? '',
    HostConfig: hostConfigOf(container),
    GraphDriver: {
      Name: 'overlay',
      Data: container.pid === 0 ? null : { MergedDir: processPath(container, 'root') },
    },
    ...sizesOf(container, context),
    Mounts: mountPoints(container),
    Config: configOf(container, context),
    NetworkSettings: networkSettingsOf(container, context),
  };
}
