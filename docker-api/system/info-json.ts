import type { Machine, OperatingSystem } from '../../lib/images/platform.ts';
import type { LocalContainerMessage, NodeInfo, RegistryRules } from '../../proto/messages.ts';
import { RUNTIME } from '../containers/rows.ts';
import { timeText } from '../json/time-text.ts';
import { machineOf } from '../swarm/node-json.ts';

export interface HostInfo {
  readonly machine: Machine;
  readonly system: OperatingSystem;
  /** Absent = unknown. */
  readonly registries?: RegistryRules;
  readonly nowMs: number;
}

function registriesJson({ mirrors, insecure }: RegistryRules) {
  const networks = insecure.filter((text) => text.includes('/'));
  const hosts = insecure.filter((text) => !text.includes('/'));
  const index = (name: string, isOfficial: boolean) => ({
    Name: name,
    Mirrors: isOfficial ? mirrors : [],
    Secure: isOfficial,
    Official: isOfficial,
  });
  return {
    AllowNondistributableArtifactsCIDRs: null,
    AllowNondistributableArtifactsHostnames: null,
    // Registries on the node itself are always insecure.
    InsecureRegistryCIDRs: ['127.0.0.0/8', '::1/128', ...networks],
    IndexConfigs: {
      'docker.io': index('docker.io', true),
      ...Object.fromEntries(hosts.map((host) => [host, index(host, false)])),
    },
    Mirrors: mirrors,
  };
}

const NO_COMMIT = { ID: '', Expected: '' };

/** Returns the response to `GET /info`. `swarm` becomes its `Swarm` field. */
export function infoJson(
  nodeInfo: NodeInfo,
  containers: readonly Pick<LocalContainerMessage, 'state'>[],
  swarm: unknown,
  { machine, system, registries, nowMs }: HostInfo,
) {
  const count = (state: string) => containers.filter((container) => container.state === state).length;
  const running = count('running');
  const paused = count('paused');
  return {
    ID: nodeInfo.nodeId,
    Containers: containers.length,
    ContainersRunning: running,
    ContainersPaused: paused,
    ContainersStopped: containers.length - running - paused,
    Images: nodeInfo.images,
    Driver: 'overlay',
    DriverStatus: null,
    Plugins: {
      Volume: ['local'],
      Network: ['bridge', 'host', 'macvlan', 'null', 'overlay'],
      Authorization: null,
      Log: ['json-file', 'none', 'syslog', 'tcp'],
    },
    MemoryLimit: true,
    SwapLimit: true,
    CpuCfsPeriod: true,
    CpuCfsQuota: true,
    CPUShares: true,
    CPUSet: true,
    PidsLimit: true,
    IPv4Forwarding: true,
    Debug: false,
    LoggingDriver: 'json-file',
    KernelVersion: machine.kernelRelease,
    OperatingSystem: system.name,
    OSVersion: system.version,
    CgroupDriver: 'cgroupfs',
    CgroupVersion: system.cgroupVersion,
    SystemTime: timeText(nowMs),
    OSType: 'linux',
    Architecture: machineOf(machine.architecture),
    NCPU: machine.processors,
    MemTotal: machine.memoryBytes,
    DockerRootDir: nodeInfo.dataRoot,
    Name: nodeInfo.hostname,
    ServerVersion: nodeInfo.version,
    Swarm: swarm,
    Runtimes: { [RUNTIME]: { path: RUNTIME } },
    DefaultRuntime: RUNTIME,
    InitBinary: 'skep-keeper',
    ContainerdCommit: NO_COMMIT,
    RuncCommit: NO_COMMIT,
    InitCommit: NO_COMMIT,
    // Containers keep running while the daemon is down.
    LiveRestoreEnabled: true,
    ExperimentalBuild: false,
    ...(registries === undefined ? {} : { RegistryConfig: registriesJson(registries) }),
    IndexServerAddress: 'https://index.docker.io/v1/',
    GenericResources: null,
    HttpProxy: '',
    HttpsProxy: '',
    NoProxy: '',
    Isolation: '',
    SecurityOptions: ['name=seccomp,profile=builtin'],
    Labels: [],
    Warnings: null,
  };
}
