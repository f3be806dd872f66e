import type { ContainerSpec } from './container-spec.ts';
import type { Labels, PortProtocol, Resources } from './objects.ts';

export type RestartRuleName = 'no' | 'always' | 'on-failure' | 'unless-stopped';

export interface RestartRule {
  readonly name: RestartRuleName;
  /** For `on-failure`; 0 = unlimited. */
  readonly maxRetries: number;
}

export interface PortBinding {
  readonly protocol: PortProtocol;
  /** Empty = all addresses of the node; `0.0.0.0` or `::` = all of one family. */
  readonly hostAddress: string;
  /** 0 in a specification = any free port. */
  readonly hostPort: number;
  readonly containerPort: number;
  /** Only in a specification: the container gets one free port from `hostPort` to this one. */
  readonly lastHostPort?: number;
}

/** A network of the node, or an attachable network of the cluster, that a container joins. */
export interface LocalNetworkSpec {
  /** Name or ID. */
  readonly network: string;
  readonly aliases: readonly string[];
  /** Absent = any free address. */
  readonly address?: string;
  readonly address6?: string;
  /** Names for other containers on the network, as `NAME:ALIAS`. */
  readonly links?: readonly string[];
  /** Only shown by inspect. */
  readonly driverOpts?: Labels;
  /** The network with the highest one has the default route and the published ports; absent = 0. */
  readonly gatewayPriority?: number;
}

/** A container of one node, independent of the cluster. */
export interface LocalContainerSpec {
  /** Empty in a request = generated. */
  readonly name: string;
  readonly container: ContainerSpec;
  readonly limits: Resources;
  readonly reservations: Resources;
  readonly restart: RestartRule;
  /** The network mode: `bridge`, `host`, `none`, `container:NAME`, or the first of `networks`; empty = `bridge`. */
  readonly network: string;
  /** The user-defined networks that the container joins. If absent or empty, only `network` applies. */
  readonly networks?: readonly LocalNetworkSpec[];
  /** Set by the node after the container has joined or left the default bridge; absent = as `network` says. */
  readonly isOnBridge?: boolean;
  readonly ports: readonly PortBinding[];
  /** Publishes every port that the image exposes on a free port of the node. */
  readonly publishAll: boolean;
  readonly autoRemove: boolean;
  /** The parent control group; absent = the daemon's. */
  readonly cgroupParent?: string;
  /** The cgroup namespace: `host`; absent = private. */
  readonly cgroupnsMode?: string;
  /** The domain part of the container's host name, also used as its NIS domain. */
  readonly domainname?: string;
  /** The MAC address of the container's only interface, which serves all its networks; absent = generated. */
  readonly macAddress?: string;
  readonly annotations?: Labels;
  /** Absent = 022. */
  readonly umask?: number;
  /** Containers whose volumes and bind mounts this container shares, as `NAME[:ro]`. */
  readonly volumesFrom?: readonly string[];
  /** Closes stdin when the first attached client disconnects; absent = clients can attach again. */
  readonly stdinOnce?: boolean;
  /** Names for other containers, as `NAME:ALIAS`. */
  readonly links?: readonly string[];
  /** Ports that the container declares in addition to those of its image, as `80/tcp`. */
  readonly exposedPorts?: readonly string[];
  /** True if no path of /proc and /sys is hidden. */
  readonly showsMaskedPaths?: boolean;
  /** True if no path of /proc is made read-only. */
  readonly hasWritableProc?: boolean;
  /** True if the entrypoint of the image is not used. Without a command, the container runs the image's CMD. */
  readonly dropsEntrypoint?: boolean;
  /** JSON with fields as a Docker client wrote them. Only shown by inspect. */
  readonly writtenForm?: string;
}

export type LocalContainerState =
  'created' | 'running' | 'paused' | 'restarting' | 'removing' | 'exited' | 'dead';
