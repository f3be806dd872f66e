// The fields of Docker's answers that a migration looks at. Go writes an empty map or list as null, or omits it.

export type TextMap = Readonly<Record<string, string>>;

interface Stored<Spec> {
  readonly ID: string;
  readonly Version: { readonly Index: number };
  readonly Spec: Spec;
}

interface Named {
  readonly Name: string;
  readonly Labels?: TextMap | null;
}

export interface DockerMount {
  readonly Type?: string;
  readonly Source?: string;
  readonly Target: string;
  readonly ReadOnly?: boolean;
  readonly VolumeOptions?: {
    readonly Labels?: TextMap | null;
    readonly DriverConfig?: { readonly Name?: string; readonly Options?: TextMap };
  };
}

export interface DockerPort {
  readonly Protocol?: string;
  readonly TargetPort?: number;
  readonly PublishedPort?: number;
  readonly PublishMode?: string;
}

export interface DockerHealth {
  readonly Test?: readonly string[];
  readonly Interval?: number;
  readonly Timeout?: number;
  readonly Retries?: number;
  readonly StartPeriod?: number;
  readonly StartInterval?: number;
}

export interface DockerSpec extends Named {
  readonly Mode: {
    readonly Replicated?: { readonly Replicas?: number };
    readonly Global?: object;
    readonly ReplicatedJob?: object;
    readonly GlobalJob?: object;
  };
  readonly TaskTemplate: {
    /** Absent for a plugin. */
    readonly ContainerSpec?: {
      readonly Image: string;
      readonly Mounts?: readonly DockerMount[];
      readonly Secrets?: readonly { readonly SecretID: string }[];
      readonly Configs?: readonly { readonly ConfigID: string }[];
      readonly StopGracePeriod?: number;
      readonly Healthcheck?: DockerHealth;
    };
    readonly Networks?: readonly { readonly Target: string }[];
    readonly Placement?: { readonly Constraints?: readonly string[] };
    readonly RestartPolicy?: { readonly Condition?: string };
  };
  /** Where clients before API 1.25 put them. */
  readonly Networks?: readonly { readonly Target: string }[];
  readonly EndpointSpec?: { readonly Ports?: readonly DockerPort[] };
}

export interface DockerService extends Stored<DockerSpec> {
  /** Has the numbers that Docker chose. */
  readonly Endpoint?: {
    readonly VirtualIPs?: readonly { readonly Addr?: string }[];
    readonly Ports?: readonly DockerPort[];
  };
  readonly UpdateStatus?: { readonly State?: string };
}

export interface DockerTask {
  readonly ID: string;
  readonly ServiceID?: string;
  readonly NodeID?: string;
  readonly Slot?: number;
  readonly DesiredState: string;
  readonly Status: {
    readonly State: string;
    readonly Err?: string;
    readonly ContainerStatus?: { readonly ContainerID?: string; readonly PID?: number };
  };
  /** The only place that shows a network as it was requested, without the subnet that Docker chose. */
  readonly NetworksAttachments?: readonly {
    readonly Network: Stored<
      Named & { readonly IPAMOptions?: { readonly Configs?: readonly DockerSubnet[] | null } }
    >;
  }[];
}

export interface DockerNode
  extends Stored<{
    readonly Labels?: TextMap | null;
    readonly Role: 'manager' | 'worker';
    readonly Availability: 'active' | 'pause' | 'drain';
  }> {
  readonly Description: { readonly Hostname?: string };
  readonly Status: { readonly State: string; readonly Addr?: string };
  readonly ManagerStatus?: { readonly Addr: string };
}

export interface DockerSubnet {
  readonly Subnet?: string;
  readonly Gateway?: string;
  readonly IPRange?: string;
}

export interface DockerNetwork extends Named {
  readonly Id: string;
  readonly Scope: string;
  readonly Driver: string;
  readonly Ingress?: boolean;
  readonly Options?: TextMap | null;
  readonly IPAM?: { readonly Config?: readonly DockerSubnet[] | null };
}

/** A secret or a config. Only a config has `Data`, in base64. */
export type DockerFile = Stored<
  Named & {
    readonly Data?: string;
    readonly Driver?: { readonly Name?: string };
    readonly Templating?: { readonly Name?: string };
  }
>;

export interface DockerSwarm {
  readonly ID: string;
  readonly DefaultAddrPool?: readonly string[] | null;
  readonly SubnetSize?: number;
}

export interface DockerInfo {
  readonly DockerRootDir: string;
  readonly LoggingDriver: string;
  readonly SecurityOptions?: readonly string[] | null;
  readonly Swarm: { readonly NodeID: string; readonly ControlAvailable: boolean };
}

export interface DockerVolume extends Named {
  readonly Driver: string;
  readonly Mountpoint: string;
  readonly Options?: TextMap | null;
}

export interface DockerContainer {
  readonly Id: string;
  readonly Names: readonly string[];
  readonly ImageID: string;
  readonly State: string;
  readonly Labels?: TextMap | null;
  readonly Mounts: readonly {
    readonly Type: string;
    readonly Name?: string;
    readonly Source: string;
    readonly Destination: string;
    readonly RW: boolean;
  }[];
  readonly NetworkSettings?: { readonly Networks?: Readonly<Record<string, { readonly NetworkID: string }>> };
}

export interface DockerImage {
  readonly Id: string;
  readonly Architecture: string;
  readonly RepoDigests?: readonly string[] | null;
  readonly Config?: { readonly Healthcheck?: DockerHealth | null };
}
