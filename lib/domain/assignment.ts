import type {
  EncryptionKey,
  EndpointMode,
  Ingress,
  PortConfig,
  Task,
  TaskAttachment,
  VirtualAddress,
  WebRoutes,
  WebTarget,
} from './objects.ts';

/** The addresses of another node, on the underlying network and in the overlay. */
export interface PeerItem {
  readonly kind: 'peer';
  /** Node ID. */
  readonly id: string;
  readonly hostname: string;
  readonly dataPathAddress: string;
  readonly routerAddress: string;
  /** Newest first; absent when the node's kernel cannot encrypt. */
  readonly encryptionKeys?: readonly EncryptionKey[];
  /** The swarm's stage, in every peer; a node follows that of its own item. Absent = `off`. */
  readonly encryptionStage?: string;
  /** The IPv4 address from which the node reaches the leader, if NAT makes it another than `dataPathAddress`. */
  readonly seenAddress?: string;
  /** True if its firewall drops the packets of its tasks. Absent = no. */
  readonly dropsPackets?: boolean;
}

export interface NetworkItem {
  readonly kind: 'network';
  readonly id: string;
  readonly name: string;
  readonly subnet: string;
  readonly subnet6?: string;
  readonly moreSubnets?: readonly string[];
  readonly internal: boolean;
  readonly ingress: boolean;
  readonly encrypted?: boolean;
  /** True for a network of this node only; managers never send one. */
  readonly local?: boolean;
  /** Only in local networks: the largest packets; absent = those of the link. */
  readonly mtu?: number;
  /** Only in local networks: true when the members cannot reach each other. */
  readonly separatesMembers?: boolean;
}

/** The DNS, VIP and routing mesh data of a service. */
export interface BalancerItem {
  readonly kind: 'balancer';
  /** Service ID. */
  readonly id: string;
  readonly name: string;
  /** In lower case; absent = none, or the leader is of 0.4.0. */
  readonly stack?: string;
  /** The names that mean no others within its stack, in lower case. */
  readonly names?: readonly string[];
  readonly mode: EndpointMode;
  readonly vips: readonly VirtualAddress[];
  /** The service's public ports, with their allocated published port numbers. */
  readonly ports: readonly PortConfig[];
  /** Its ports with a restriction. They are apart, so that a node of 0.3.0 leaves them closed. Absent = none. */
  readonly privatePorts?: readonly PortConfig[];
  /** The ports that are closed, but that an automatic rollback would publish again. Absent = none. */
  readonly heldPorts?: readonly PortConfig[];
  /** The service's web requests; absent = it gets none, or the leader is of 0.3.0. */
  readonly web?: WebRoutes;
  /** The web requests as 0.3.0 describes them. It only counts if `web` is absent. */
  readonly routing?: Ingress;
  /** Present when an update can divide the web requests between two versions. */
  readonly split?: TrafficSplit;
  /** True if the service can scale to zero and is woken by a web request. */
  readonly sleeps?: boolean;
  /** True while a canary or blue-green update depends on the answers of the tasks. */
  readonly isJudged?: boolean;
}

export function allPortsOf({ ports, privatePorts }: BalancerItem): readonly PortConfig[] {
  return privatePorts === undefined ? ports : [...ports, ...privatePorts];
}

/** How web requests are divided between two versions of a service. */
export interface TrafficSplit {
  /** Identifies the release in the cookies of visitors; empty = none is in progress. */
  readonly release: string;
  /** The share of the new version in percent. */
  readonly share: number;
}

/** A certificate for web sites. */
export interface CertificateItem {
  readonly kind: 'certificate';
  readonly id: string;
  /** Host names, with `*.example.com` for all names one level below. */
  readonly names: readonly string[];
  /** The private key and the certificate chain. */
  readonly pem: string;
}

/** The response to an ACME HTTP challenge, with which a certificate authority validates a host name. */
export interface ChallengeItem {
  readonly kind: 'challenge';
  /** The token in the path of the request. */
  readonly id: string;
  readonly answer: string;
}

/** The domain of the dashboard, and the manager that serves it over TLS. */
export interface DashboardSite {
  readonly host: string;
  /** At most one, because a session is only valid on one manager. */
  readonly addresses: readonly string[];
  readonly port: number;
  /** Proves to the dashboard that a node reports the address of the client. */
  readonly proxyKey: string;
  /** The root of the manager's certificate. Absent = nobody can log in yet, or the manager has release 0.4.0. */
  readonly rootPem?: string;
}

/** The settings of the swarm that nodes apply to web requests. */
export interface IngressItem {
  readonly kind: 'ingress';
  readonly id: string;
  readonly trustedProxies: readonly string[];
  readonly dashboard?: DashboardSite;
}

/**
 * A task with addresses. Nodes keep routes to it while this item exists, and send it new connections while `ready`. A
 * standalone container that joined a network is also a backend, without a service.
 */
export interface BackendItem {
  readonly kind: 'backend';
  /** Task ID or container ID. */
  readonly id: string;
  /** Empty for a container that is not a task. */
  readonly serviceId: string;
  readonly nodeId: string;
  /** `web.3.<task id>` or the name of the container. */
  readonly taskName: string;
  readonly attachments: readonly TaskAttachment[];
  /** The host name set with `--hostname`; absent = the first twelve characters of the ID. */
  readonly hostname?: string;
  /** The slot that has the host name, ready or not; absent = the replicas share it. Nodes up to 0.4.0 ignore this. */
  readonly hostnameSlot?: string;
  /** Absent = started. Nodes up to 0.4.0 ignore this. */
  readonly presence?: Presence;
  /** True if both the actual and the desired state of the task are RUNNING, and its node is up. */
  readonly ready: boolean;
  /**
   * The task's share of new connections, relative to the other tasks of the service; absent = 4. The weight is lower
   * while health checks fail intermittently, and differs between two versions that split the traffic. Earlier versions
   * of Skep cap it at 4.
   */
  readonly weight?: number;
  /** True when the task belongs to the new version of a {@link TrafficSplit}. */
  readonly isNew?: boolean;
  /** Absent or empty if the task listens where the routes of its service say. Nodes up to 0.4.0 ignore this. */
  readonly ownTargets?: readonly OwnTarget[];
  /** The published ports that have another target in the task's version. Nodes up to 0.4.0 ignore this. */
  readonly ownPorts?: readonly PortConfig[];
  /** Aliases for other containers, as `NAME:ALIAS`; absent = none. Known only to the container's node. */
  readonly links?: readonly string[];
  /** The MAC address set by the user; absent = generated. Known only to the node itself. */
  readonly macAddress?: string;
}

/** The port and protocol of routes, and those that a task of another version has in their place. */
export interface OwnTarget extends Pick<WebTarget, 'port' | 'protocol'> {
  readonly ownPort: number;
  readonly ownProtocol: WebTarget['protocol'];
  /** The name of the only route that is meant; absent = all with this target. */
  readonly route?: string;
}

export interface TaskItem {
  readonly kind: 'task';
  readonly id: string;
  readonly task: Task;
  /** True when the task is leaving and no node sends it new connections; only its open connections remain. */
  readonly withdrawn?: boolean;
}

/** The data that managers send to one agent: its tasks, and the network state shared by all. */
export type AssignmentItem =
  | TaskItem
  | PeerItem
  | NetworkItem
  | BalancerItem
  | BackendItem
  | CertificateItem
  | ChallengeItem
  | IngressItem;
export type AssignmentItemKind = AssignmentItem['kind'];

/**
 * Whether a program is behind the address of a task, the most likely first. A task is `started` once its node may start
 * it, so that it has its names before its first instruction. One that is `unreachable` is still wanted on a silent
 * node; one that is `abandoned` is not wanted, and is on such a node or has never started.
 */
export const PRESENCES = ['started', 'stopping', 'unreachable', 'waiting', 'abandoned'] as const;
export type Presence = (typeof PRESENCES)[number];

export interface AssignmentKey {
  readonly kind: AssignmentItemKind;
  readonly id: string;
}

/** A message of the assignments stream. `appliesTo` must equal the last `resultsIn`, or the stream is reopened. */
export interface AssignmentMessage {
  readonly kind: 'complete' | 'incremental';
  /** Empty for a complete set. */
  readonly appliesTo: string;
  readonly resultsIn: string;
  readonly updates: readonly AssignmentItem[];
  readonly removals: readonly AssignmentKey[];
  /** True when the agent must report (`Dispatcher.Confirm`) that its kernel has applied everything up to here. */
  readonly confirm?: boolean;
}

/** The network part of the assignments. */
export interface NetworkState {
  readonly peers: readonly PeerItem[];
  readonly networks: readonly NetworkItem[];
  readonly balancers: readonly BalancerItem[];
  readonly backends: readonly BackendItem[];
}

/** The part of the assignments that routes web requests. */
export interface IngressState {
  /** The network in which nodes reach the tasks of `backends`; empty = there is none. */
  readonly networkId: string;
  /** The balancers with `web` or `routing`. */
  readonly balancers: readonly BalancerItem[];
  /** The tasks of these services, and others in that network: of login services, and of those that lost a route. */
  readonly backends: readonly BackendItem[];
  readonly certificates: readonly CertificateItem[];
  readonly challenges: readonly ChallengeItem[];
  /** The networks of the swarm's trusted proxies, in addition to those of the daemon. */
  readonly trustedProxies?: readonly string[];
  /** The names of the judged services for which this node has seen calls of gRPC. */
  readonly judgedGrpcServices?: readonly string[];
  /** The names of tasks that this node avoids, but that keep the clients which a cookie ties to them. */
  readonly stickyOnlyTasks?: readonly string[];
  readonly dashboard?: DashboardSite;
  /** Absent = `ok`. */
  readonly health?: HealthPathState;
  /** A port for the health path alone, which is open even without sites. */
  readonly healthPort?: number | undefined;
}

export type HealthPathState = 'ok' | 'starting' | 'drained' | 'rebooting' | 'cut-off' | 'stopping';
