import { UNCONFINED } from '../lib/containers/seccomp-profile.ts';
import type { ContainerSpec, Mount, VolumeDriver } from '../lib/domain/container-spec.ts';
import type {
  FileReferences,
  GenericResources,
  PortConfig,
  Resources,
  RestartPolicy,
  ServiceMode,
  ServiceSpec,
  TaskSpec,
  UpdatePolicy,
} from '../lib/domain/objects.ts';
import { fileIdOf } from '../lib/services/file-versions.ts';
import { mainContainerOf } from '../lib/services/sidecars.ts';
import { NANOSECONDS_PER_MS } from '../lib/text/units.ts';
import { LOCAL_DRIVER } from '../lib/validation/volume-driver.ts';
import { healthJson } from './json/health-json.ts';

// Converts service specifications to the JSON of Docker's API (ServiceSpec). Default values are included; empty lists
// and unset optional fields are omitted.

type Json = Readonly<Record<string, unknown>>;

/** Never returns a bigint, because the CLI also passes specifications to encoders that do not support bigints. */
function nanoseconds(durationMs: number): number {
  return Math.round(durationMs * NANOSECONDS_PER_MS);
}

/** Removes fields that are undefined, false, an empty string or an empty list, as Docker does. */
function withoutEmpty(fields: Json): Json {
  const isSet = (value: unknown): boolean =>
    value !== undefined && !(Array.isArray(value) && value.length === 0) && value !== false && value !== '';
  return Object.fromEntries(Object.entries(fields).filter(([, value]) => isSet(value)));
}

function driverJson({ name = LOCAL_DRIVER, options }: VolumeDriver): Json {
  return { Name: name, ...(Object.keys(options).length === 0 ? {} : { Options: options }) };
}

function mountJson(mount: Mount): Json {
  const common = { Type: mount.kind, Target: mount.target, ReadOnly: mount.readOnly };
  switch (mount.kind) {
    case 'bind': {
      const { propagation, recursive } = mount;
      const options = withoutEmpty({
        Propagation: propagation,
        NonRecursive: recursive === 'disabled',
        ReadOnlyNonRecursive: recursive === 'writable',
        ReadOnlyForceRecursive: recursive === 'readonly',
      });
      const isPlain = Object.keys(options).length === 0;
      return withoutEmpty({ ...common, Source: mount.source, BindOptions: isPlain ? undefined : options });
    }
    case 'volume': {
      const driver = mount.driver && driverJson(mount.driver);
      const options = withoutEmpty({ NoCopy: mount.noCopy, Subpath: mount.subpath, DriverConfig: driver });
      const isPlain = Object.keys(options).length === 0;
      return withoutEmpty({ ...common, Source: mount.source, VolumeOptions: isPlain ? undefined : options });
    }
    case 'tmpfs': {
      const words = mount.options?.split(',').map((word) => word.split('='));
      const options = withoutEmpty({ SizeBytes: mount.sizeBytes, Mode: mount.mode, Options: words });
      const isPlain = Object.keys(options).length === 0;
      return withoutEmpty({ ...common, TmpfsOptions: isPlain ? undefined : options });
    }
  }
}

/** Omits custom AppArmor profiles, because Docker's format can only express the default profile or none. */
function appArmorJson({ apparmorProfile }: ContainerSpec): Json {
  return apparmorProfile === UNCONFINED ? { AppArmor: { Mode: 'disabled' } } : {};
}

/** Omits the SELinux file type, for which Docker has no field. */
function selinuxJson({ selinux }: ContainerSpec): Json | null {
  if (selinux === undefined) return null;
  const { disabled = false, user = '', role = '', type = '', level = '' } = selinux;
  return { Disable: disabled, User: user, Role: role, Type: type, Level: level };
}

function privilegesJson(container: ContainerSpec): Json {
  const { noNewPrivileges = false, seccompProfile } = container;
  return {
    CredentialSpec: null,
    SELinuxContext: selinuxJson(container),
    NoNewPrivileges: noNewPrivileges,
    ...(seccompProfile === undefined ? {} : { Seccomp: seccompJson(seccompProfile) }),
    ...appArmorJson(container),
  };
}

function seccompJson(profile: string): Json {
  if (profile === UNCONFINED) return { Mode: 'unconfined' };
  return { Mode: 'custom', Profile: Buffer.from(profile).toString('base64') };
}

/** Clients see the same ID for every version of a secret or config. */
function filesJson(kind: 'Secret' | 'Config', { items }: FileReferences = { items: [] }): readonly Json[] {
  return items.map(({ id = '', name, target, uid, gid, mode }) => ({
    File: { Name: target, UID: uid, GID: gid, Mode: mode },
    [`${kind}ID`]: fileIdOf(id),
    [`${kind}Name`]: name,
  }));
}

function containerJson(container: ContainerSpec): Json {
  const { dns, dnsSearch, dnsOptions, ulimits, sysctls, health } = container;
  const hasDns = dns.length + dnsSearch.length + dnsOptions.length > 0;
  return withoutEmpty({
    Image: container.image,
    Labels: container.labels,
    Command: container.command,
    Args: container.args,
    Hostname: container.hostname,
    Env: container.env,
    Dir: container.workdir,
    User: container.user,
    Groups: container.groups,
    Privileges: privilegesJson(container),
    StopSignal: container.stopSignal,
    StopGracePeriod: nanoseconds(container.stopGracePeriodMs),
    Init: container.init,
    TTY: container.tty,
    OpenStdin: container.openStdin,
    ReadOnly: container.readOnlyRoot,
    Mounts: container.mounts.map(mountJson),
    Healthcheck: health === undefined ? undefined : healthJson(health, nanoseconds),
    Hosts: container.hosts,
    DNSConfig: hasDns
      ? withoutEmpty({ Nameservers: dns, Search: dnsSearch, Options: dnsOptions })
      : undefined,
    Secrets: filesJson('Secret', container.secrets),
    Configs: filesJson('Config', container.configs),
    Sysctls: Object.keys(sysctls).length === 0 ? undefined : sysctls,
    CapabilityAdd: container.capabilityAdd,
    CapabilityDrop: container.capabilityDrop,
    Ulimits: ulimits.map(({ name, soft, hard }) => ({ Name: name, Hard: hard, Soft: soft })),
    OomScoreAdj: container.oomScoreAdj,
  });
}

export function genericJson({ items }: GenericResources): readonly Json[] {
  return items.map(({ kind, name, count }) =>
    name === undefined
      ? { DiscreteResourceSpec: { Kind: kind, Value: count } }
      : { NamedResourceSpec: { Kind: kind, Value: name } },
  );
}

function resourcesJson({ nanoCpus, memoryBytes, pids, generic }: Resources): Json | undefined {
  const fields = withoutEmpty({
    NanoCPUs: nanoCpus,
    MemoryBytes: memoryBytes,
    Pids: pids,
    GenericResources: generic === undefined ? undefined : genericJson(generic),
  });
  return Object.keys(fields).length === 0 ? undefined : fields;
}

function restartJson({ condition, delayMs, maxAttempts, windowMs }: RestartPolicy): Json {
  return {
    Condition: condition,
    Delay: nanoseconds(delayMs),
    MaxAttempts: maxAttempts,
    Window: nanoseconds(windowMs),
  };
}

function policyJson(policy: UpdatePolicy): Json {
  return {
    Parallelism: policy.parallelism,
    Delay: nanoseconds(policy.delayMs),
    FailureAction: policy.failureAction,
    Monitor: nanoseconds(policy.monitorMs),
    MaxFailureRatio: policy.maxFailureRatio,
    Order: policy.order,
  };
}

export function taskSpecJson(task: TaskSpec): Json {
  const { limits, reservations, placement, networks } = task;
  const container = mainContainerOf(task);
  return {
    ContainerSpec: containerJson(container),
    Resources: withoutEmpty({ Limits: resourcesJson(limits), Reservations: resourcesJson(reservations) }),
    RestartPolicy: restartJson(task.restart),
    Placement: withoutEmpty({
      Constraints: placement.constraints,
      Preferences: placement.preferences?.spread.map((property) => ({
        Spread: { SpreadDescriptor: property },
      })),
      MaxReplicas: placement.maxReplicasPerNode === 0 ? undefined : placement.maxReplicasPerNode,
    }),
    Networks: networks.map(({ target, aliases }) => withoutEmpty({ Target: target, Aliases: aliases })),
    ForceUpdate: task.forceUpdate,
    ...(container.logDriver === undefined
      ? {}
      : { LogDriver: { Name: container.logDriver.name, Options: container.logDriver.options } }),
  };
}

function modeJson(mode: ServiceMode): Json {
  switch (mode.kind) {
    case 'replicated':
      return { Replicated: { Replicas: mode.replicas } };
    case 'global':
      return { Global: {} };
    case 'replicated-job':
      return {
        ReplicatedJob: {
          MaxConcurrent: mode.maxConcurrent ?? mode.replicas,
          TotalCompletions: mode.replicas,
        },
      };
    case 'global-job':
      return { GlobalJob: {} };
  }
}

export function portsJson(ports: readonly PortConfig[]): readonly Json[] {
  return ports.map(({ protocol, targetPort, publishedPort, publishMode }) => ({
    Protocol: protocol,
    TargetPort: targetPort,
    ...(publishedPort === 0 ? {} : { PublishedPort: publishedPort }),
    PublishMode: publishMode,
  }));
}

/** Returns a service specification in Docker's format, without fields that Docker does not have. */
export function serviceSpecJson(spec: ServiceSpec): Json {
  return {
    Name: spec.name,
    Labels: spec.labels,
    TaskTemplate: taskSpecJson(spec.task),
    Mode: modeJson(spec.mode),
    UpdateConfig: policyJson(spec.update),
    RollbackConfig: policyJson(spec.rollback),
    EndpointSpec: withoutEmpty({ Mode: spec.endpoint.mode, Ports: portsJson(spec.endpoint.ports) }),
  };
}
