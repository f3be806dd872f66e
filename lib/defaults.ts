import type { ClusterSpec, RestartPolicy, UpdatePolicy } from './domain/objects.ts';

/**
 * The address at which containers reach the node's programs and published ports. Docker calls this address
 * `host-gateway`, and uses the gateway of the network `bridge` for it.
 */
export const HOST_GATEWAY = '169.254.1.2';

export const DEFAULT_STOP_GRACE_PERIOD_MS = 10_000;
export const DEFAULT_DRAIN_MS = 2_000;

export const DEFAULT_RESTART_POLICY: RestartPolicy = {
  condition: 'any',
  delayMs: 5_000,
  maxAttempts: 0,
  windowMs: 0,
};

export const DEFAULT_UPDATE_POLICY: UpdatePolicy = {
  parallelism: 1,
  delayMs: 0,
  failureAction: 'pause',
  monitorMs: 5_000,
  maxFailureRatio: 0,
  order: 'stop-first',
};

/**
 * The longest wait for a task without a health check to listen on its web ports. After that time the task gets requests
 * anyway, because it may never listen, unless it replaces a version that did.
 */
export const MAX_LISTEN_WAIT_MS = 30_000;

/** The time that a new task of an update has to start, counted from its creation. */
export const DEFAULT_UPDATE_DEADLINE_MS = 10 * 60_000;

export const DEFAULT_HEALTH_INTERVAL_MS = 30_000;
export const DEFAULT_HEALTH_TIMEOUT_MS = 30_000;
export const DEFAULT_HEALTH_RETRIES = 3;
export const DEFAULT_HEALTH_START_INTERVAL_MS = 5_000;

export const DEFAULT_API_PORT = 2377;
/** Managers replicate on the port after their API port. */
export const RAFT_PORT_OFFSET = 1;
export const DEFAULT_DATA_PATH_PORT = 4789;

export const INGRESS_PORT_FIRST = 30_000;
export const INGRESS_PORT_LAST = 32_767;

export const INGRESS_NETWORK_NAME = 'ingress';
export const HOST_NETWORK_NAME = 'host';

export const DEFAULT_CLUSTER_SPEC: ClusterSpec = {
  name: 'default',
  taskHistoryLimit: 5,
  heartbeatPeriodMs: 1_000,
  certificateExpiryMs: 90 * 24 * 3_600_000,
  defaultAddressPools: ['10.0.0.0/8'],
  defaultAddressPoolMaskLength: 24,
  dataPathPort: DEFAULT_DATA_PATH_PORT,
  autolockManagers: false,
};

/** A node is silent after this many missed heartbeat periods. */
export const HEARTBEATS_BEFORE_SILENT = 3;

/** A silent node is down after this time, unless the swarm has another setting. */
export const DEFAULT_REPLACE_AFTER_MS = 15_000;

/** A node reports at most this many volumes to the managers. */
export const MAX_REPORTED_VOLUMES = 1_000;

/** A stored time that is further ahead of the leader's clock comes from a wrong clock, and is corrected. */
export const MAX_CLOCK_SKEW_MS = 60_000;

/** The lowest supported TLS version, as some Docker clients are old. */
export const MIN_TLS_VERSION = 'TLSv1.2';

/** How long a manager without a leader accepts contexts without a role. Such a manager hears of no revocation. */
export const CONTEXT_LEASE_MS = 60_000;
