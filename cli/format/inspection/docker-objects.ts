import type { TemplateObject } from '../../../lib/go-template/values.ts';
import { type DockerType, type Fields, list, map, pointer, struct } from './docker-type.ts';
import { CompleteObject } from './inspected.ts';

// The Go types of Docker's API 1.50 (github.com/docker/docker/api/types), for templates. Every field that the JSON may
// omit must be listed here, so that a template prints its zero value.

const META: Fields = {
  ID: 'text',
  Version: struct({ Index: 'number' }),
  CreatedAt: 'time',
  UpdatedAt: 'time',
};

const HEALTHCHECK = pointer(
  struct({
    Test: list(),
    Interval: 'duration',
    Timeout: 'duration',
    StartPeriod: 'duration',
    StartInterval: 'duration',
    Retries: 'number',
  }),
);

const DRIVER: Fields = { Name: 'text', Options: map() };

const MOUNT = struct({
  Type: 'text',
  Source: 'text',
  Target: 'text',
  ReadOnly: 'boolean',
  Consistency: 'text',
  BindOptions: pointer(
    struct({
      Propagation: 'text',
      NonRecursive: 'boolean',
      CreateMountpoint: 'boolean',
      ReadOnlyNonRecursive: 'boolean',
      ReadOnlyForceRecursive: 'boolean',
    }),
  ),
  VolumeOptions: pointer(
    struct({ NoCopy: 'boolean', Labels: map(), Subpath: 'text', DriverConfig: pointer(struct(DRIVER)) }),
  ),
  TmpfsOptions: pointer(struct({ SizeBytes: 'number', Mode: 'number', Options: list(list()) })),
});

function fileReference(kind: 'Secret' | 'Config'): DockerType {
  const file = pointer(struct({ Name: 'text', UID: 'text', GID: 'text', Mode: 'number' }));
  return struct({ File: file, [`${kind}ID`]: 'text', [`${kind}Name`]: 'text' });
}

const CONTAINER_SPEC = struct({
  Image: 'text',
  Labels: map(),
  Command: list(),
  Args: list(),
  Hostname: 'text',
  Env: list(),
  Dir: 'text',
  User: 'text',
  Groups: list(),
  Privileges: pointer(
    struct({ NoNewPrivileges: 'boolean', Seccomp: pointer(struct({ Mode: 'text', Profile: 'bytes' })) }),
  ),
  Init: pointer('boolean'),
  StopSignal: 'text',
  TTY: 'boolean',
  OpenStdin: 'boolean',
  ReadOnly: 'boolean',
  Mounts: list(MOUNT),
  StopGracePeriod: pointer('duration'),
  Healthcheck: HEALTHCHECK,
  Hosts: list(),
  DNSConfig: pointer(struct({ Nameservers: list(), Search: list(), Options: list() })),
  Secrets: list(fileReference('Secret')),
  Configs: list(fileReference('Config')),
  Isolation: 'text',
  Sysctls: map(),
  CapabilityAdd: list(),
  CapabilityDrop: list(),
  Ulimits: list(struct({ Name: 'text', Hard: 'number', Soft: 'number' })),
  OomScoreAdj: 'number',
});

const GENERIC = list(
  struct({
    NamedResourceSpec: pointer(struct({ Kind: 'text', Value: 'text' })),
    DiscreteResourceSpec: pointer(struct({ Kind: 'text', Value: 'number' })),
  }),
);
const LIMITS = pointer(struct({ NanoCPUs: 'number', MemoryBytes: 'number', Pids: 'number' }));
const RESERVATIONS = pointer(
  struct({ NanoCPUs: 'number', MemoryBytes: 'number', GenericResources: GENERIC }),
);

const TASK_SPEC = struct({
  ContainerSpec: pointer(CONTAINER_SPEC),
  Resources: pointer(struct({ Limits: LIMITS, Reservations: RESERVATIONS })),
  RestartPolicy: pointer(
    struct({
      Condition: 'text',
      Delay: pointer('duration'),
      MaxAttempts: pointer('number'),
      Window: pointer('duration'),
    }),
  ),
  Placement: pointer(
    struct({
      Constraints: list(),
      Preferences: list(struct({ Spread: pointer(struct({ SpreadDescriptor: 'text' })) })),
      MaxReplicas: 'number',
      Platforms: list(struct({ Architecture: 'text', OS: 'text' })),
    }),
  ),
  Networks: list(struct({ Target: 'text', Aliases: list(), DriverOpts: map() })),
  LogDriver: pointer(struct(DRIVER)),
  ForceUpdate: 'number',
  Runtime: 'text',
});

const UPDATE_CONFIG = pointer(
  struct({
    Parallelism: 'number',
    Delay: 'duration',
    FailureAction: 'text',
    Monitor: 'duration',
    MaxFailureRatio: 'number',
    Order: 'text',
  }),
);

const PORTS = list(
  struct({
    Name: 'text',
    Protocol: 'text',
    TargetPort: 'number',
    PublishedPort: 'number',
    PublishMode: 'text',
  }),
);

const SERVICE_SPEC: Fields = {
  Name: 'text',
  Labels: map(),
  TaskTemplate: TASK_SPEC,
  Mode: struct({
    Replicated: pointer(struct({ Replicas: pointer('number') })),
    Global: pointer(struct({})),
    ReplicatedJob: pointer(struct({ MaxConcurrent: pointer('number'), TotalCompletions: pointer('number') })),
    GlobalJob: pointer(struct({})),
  }),
  UpdateConfig: UPDATE_CONFIG,
  RollbackConfig: UPDATE_CONFIG,
  Networks: list(struct({ Target: 'text', Aliases: list() })),
  EndpointSpec: pointer(struct({ Mode: 'text', Ports: PORTS })),
};

const SERVICE: Fields = {
  ...META,
  Spec: struct(SERVICE_SPEC),
  PreviousSpec: pointer(struct(SERVICE_SPEC)),
  Endpoint: struct({
    Spec: struct({ Mode: 'text', Ports: PORTS }),
    Ports: PORTS,
    VirtualIPs: list(struct({ NetworkID: 'text', Addr: 'text' })),
  }),
  UpdateStatus: pointer(
    struct({ State: 'text', StartedAt: pointer('time'), CompletedAt: pointer('time'), Message: 'text' }),
  ),
  ServiceStatus: pointer(
    struct({ RunningTasks: 'number', DesiredTasks: 'number', CompletedTasks: 'number' }),
  ),
  JobStatus: pointer(struct({ JobIteration: struct({ Index: 'number' }), LastExecution: 'time' })),
};

const NODE: Fields = {
  ...META,
  Spec: struct({ Name: 'text', Labels: map(), Role: 'text', Availability: 'text' }),
  Description: struct({
    Hostname: 'text',
    Platform: struct({ Architecture: 'text', OS: 'text' }),
    Resources: struct({ NanoCPUs: 'number', MemoryBytes: 'number', GenericResources: GENERIC }),
    Engine: struct({
      EngineVersion: 'text',
      Labels: map(),
      Plugins: list(struct({ Type: 'text', Name: 'text' })),
    }),
    TLSInfo: struct({ TrustRoot: 'text', CertIssuerSubject: 'bytes', CertIssuerPublicKey: 'bytes' }),
  }),
  Status: struct({ State: 'text', Message: 'text', Addr: 'text' }),
  ManagerStatus: pointer(struct({ Leader: 'boolean', Reachability: 'text', Addr: 'text' })),
};

const MEMBER = struct({
  Name: 'text',
  EndpointID: 'text',
  MacAddress: 'text',
  IPv4Address: 'text',
  IPv6Address: 'text',
});

const NETWORK: Fields = {
  Name: 'text',
  Id: 'text',
  Created: 'time',
  IPAM: struct({
    Driver: 'text',
    Options: map(),
    Config: list(struct({ Subnet: 'text', IPRange: 'text', Gateway: 'text', AuxiliaryAddresses: map() })),
  }),
  ConfigFrom: struct({ Network: 'text' }),
  Containers: map(MEMBER),
  Options: map(),
  Labels: map(),
  Peers: list(struct({ Name: 'text', IP: 'text' })),
  Services: map(),
};

const FILE: Fields = {
  ...META,
  Spec: struct({
    Name: 'text',
    Labels: map(),
    Data: 'bytes',
    Driver: pointer(struct(DRIVER)),
    Templating: pointer(struct(DRIVER)),
  }),
};

const VOLUME: Fields = {
  CreatedAt: 'text',
  Driver: 'text',
  Labels: map(),
  Mountpoint: 'text',
  Name: 'text',
  Options: map(),
  Scope: 'text',
  Status: map(),
  ClusterVolume: pointer(struct({})),
  UsageData: pointer(struct({ RefCount: 'number', Size: 'number' })),
};

/** The `Config` field of a container or an image (not a swarm config, which is a FILE). */
const CONFIG: Fields = {
  ExposedPorts: map(),
  Env: list(),
  Cmd: list(),
  Entrypoint: list(),
  OnBuild: list(),
  Volumes: map(),
  Labels: map(),
  Shell: list(),
  StopSignal: 'text',
  StopTimeout: pointer('number'),
  Healthcheck: HEALTHCHECK,
};

const IMAGE: Fields = {
  Config: pointer(struct(CONFIG)),
  Variant: 'text',
  OsVersion: 'text',
  Metadata: struct({ LastTagTime: 'time' }),
};

const ENDPOINT = struct({
  IPAMConfig: pointer(struct({ IPv4Address: 'text', IPv6Address: 'text' })),
  Links: list(),
  Aliases: list(),
  MacAddress: 'text',
  DriverOpts: map(),
  NetworkID: 'text',
  EndpointID: 'text',
  Gateway: 'text',
  IPAddress: 'text',
  IPPrefixLen: 'number',
  IPv6Gateway: 'text',
  GlobalIPv6Address: 'text',
  GlobalIPv6PrefixLen: 'number',
  DNSNames: list(),
});

const CONTAINER: Fields = {
  SizeRw: pointer('number'),
  SizeRootFs: pointer('number'),
  ExecIDs: list(),
  AppArmorProfile: 'text',
  ProcessLabel: 'text',
  MountLabel: 'text',
  State: pointer(struct({ Health: pointer(struct({ Status: 'text', FailingStreak: 'number' })) })),
  HostConfig: pointer(
    struct({
      Binds: list(),
      CapAdd: list(),
      CapDrop: list(),
      SecurityOpt: list(),
      DeviceCgroupRules: list(),
      VolumesFrom: list(),
      Links: list(),
      PidsLimit: pointer('number'),
      Init: pointer('boolean'),
      Runtime: 'text',
      Isolation: 'text',
      VolumeDriver: 'text',
      Mounts: list(MOUNT),
    }),
  ),
  Config: pointer(struct({ ...CONFIG, MacAddress: 'text', NetworkDisabled: 'boolean' })),
  Mounts: list(
    struct({
      Type: 'text',
      Name: 'text',
      Source: 'text',
      Destination: 'text',
      Driver: 'text',
      Mode: 'text',
      RW: 'boolean',
      Propagation: 'text',
    }),
  ),
  NetworkSettings: pointer(
    struct({
      Ports: map(list(struct({ HostIp: 'text', HostPort: 'text' }))),
      Networks: map(pointer(ENDPOINT)),
      IPAddress: 'text',
      MacAddress: 'text',
      Gateway: 'text',
      IPPrefixLen: 'number',
      GlobalIPv6Address: 'text',
      SandboxID: 'text',
      SandboxKey: 'text',
      EndpointID: 'text',
    }),
  ),
};

const INFO: Fields = {
  Warnings: list(),
  Labels: list(),
  SecurityOptions: list(),
  Swarm: struct({
    NodeID: 'text',
    NodeAddr: 'text',
    Error: 'text',
    RemoteManagers: list(struct({ NodeID: 'text', Addr: 'text' })),
    Nodes: 'number',
    Managers: 'number',
    Cluster: pointer(struct(META)),
  }),
};

const VERSION: Fields = { Client: struct({}), Server: pointer(struct({})) };

const EVENT: Fields = { status: 'text', id: 'text', from: 'text' };

/** The fields of each object type for `--format`. */
const DOCKER_OBJECTS = {
  service: SERVICE,
  node: NODE,
  network: NETWORK,
  file: FILE,
  volume: VOLUME,
  image: IMAGE,
  container: CONTAINER,
  info: INFO,
  version: VERSION,
  event: EVENT,
} as const;

type DockerObject = keyof typeof DOCKER_OBJECTS;

/** Combines a Skep object and its equivalent in Docker's JSON for `--format`. */
export function inspected(kind: DockerObject, skep: object, docker: object = skep): TemplateObject {
  return new CompleteObject({ ...docker }, DOCKER_OBJECTS[kind], { ...skep });
}
