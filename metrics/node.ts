import { MS_PER_SECOND } from '../lib/text/units.ts';
import { each, type Family, type FamilyDefinition, single } from './family.ts';

export interface NodeFacts {
  readonly version: string;
  readonly hostname: string;
  /** Outside a swarm, the node ID and the role are empty, and the certificate expiry is undefined. */
  readonly nodeId: string;
  readonly role: string;
  readonly certificateExpiresAtMs: number | undefined;
  readonly dataSizeBytes: number | undefined;
  readonly dataAvailableBytes: number | undefined;
  readonly cpuSeconds: number;
  readonly residentBytes: number;
  readonly startedAtMs: number;
  readonly imageBytes: readonly {
    readonly peer: string;
    readonly direction: string;
    readonly bytes: number;
  }[];
  /** Tracked connections and their limit; undefined without connection tracking. */
  readonly connections: number | undefined;
  readonly maxConnections: number | undefined;
  readonly serviceConnections: readonly { readonly service: string; readonly connections: number }[];
  readonly networkItems: readonly { readonly kind: string; readonly count: number }[];
}

const OF_NODE = { labels: [], reportedBy: 'node' } as const;

const NODE: FamilyDefinition = {
  ...OF_NODE,
  name: 'skep_node',
  type: 'info',
  help: 'The node and its version of Skep. Outside a swarm, it has no node_id and no role.',
  labels: ['version', 'hostname', 'node_id', 'role'],
};
const CERTIFICATE: FamilyDefinition = {
  ...OF_NODE,
  name: 'skep_node_certificate_expiry_timestamp_seconds',
  type: 'gauge',
  help: 'Expiry time of the node certificate, in seconds since 1970. It is renewed long before.',
};
const DATA_SIZE: FamilyDefinition = {
  ...OF_NODE,
  name: 'skep_data_filesystem_size_bytes',
  type: 'gauge',
  help: 'Size of the file system with images, state, volumes and logs.',
};
const DATA_AVAILABLE: FamilyDefinition = {
  ...OF_NODE,
  name: 'skep_data_filesystem_available_bytes',
  type: 'gauge',
  help: 'Free space in the file system with images, state, volumes and logs.',
};
const IMAGES: FamilyDefinition = {
  ...OF_NODE,
  name: 'skep_image_transfer_bytes',
  type: 'counter',
  help: 'Transferred bytes of image layers. `peer` is node or registry, `direction` is sent or received.',
  labels: ['peer', 'direction'],
};
const NETWORK: FamilyDefinition = {
  ...OF_NODE,
  name: 'skep_network_items',
  type: 'gauge',
  help: 'Entries in the network state of the node, by kind: nodes, networks, services, tasks, and ready_tasks, which receive connections.',
  labels: ['kind'],
};
const CONNECTIONS: FamilyDefinition = {
  ...OF_NODE,
  name: 'skep_network_connections',
  type: 'gauge',
  help: 'Connections that the kernel of the node tracks, for all services and programs.',
};
const MAX_CONNECTIONS: FamilyDefinition = {
  ...OF_NODE,
  name: 'skep_network_connections_limit',
  type: 'gauge',
  help: 'Maximum number of tracked connections. Beyond it, the kernel drops new connections.',
};
const SERVICE_CONNECTIONS: FamilyDefinition = {
  ...OF_NODE,
  name: 'skep_service_connections',
  type: 'counter',
  help: 'Connections (for UDP, flows) that this node accepted for a published port or virtual IP address of a service. Services without connections are omitted.',
  labels: ['service'],
};
const CPU: FamilyDefinition = {
  ...OF_NODE,
  name: 'process_cpu_seconds',
  type: 'counter',
  help: 'Processor time of skepd.',
};
const RESIDENT: FamilyDefinition = {
  ...OF_NODE,
  name: 'process_resident_memory_bytes',
  type: 'gauge',
  help: 'Resident memory of skepd.',
};
const STARTED: FamilyDefinition = {
  ...OF_NODE,
  name: 'process_start_time_seconds',
  type: 'gauge',
  help: 'Start time of skepd, in seconds since 1970.',
};

export const NODE_DEFINITIONS = [
  ...[NODE, CERTIFICATE, DATA_SIZE, DATA_AVAILABLE, IMAGES, NETWORK],
  ...[CONNECTIONS, MAX_CONNECTIONS, SERVICE_CONNECTIONS],
  ...[CPU, RESIDENT, STARTED],
];

function seconds(ms: number | undefined): number | undefined {
  return ms === undefined ? undefined : ms / MS_PER_SECOND;
}

export function nodeFamilies(facts: NodeFacts): readonly Family[] {
  const { version, hostname, nodeId, role } = facts;
  return [
    { definition: NODE, samples: [{ labels: [version, hostname, nodeId, role], value: 1 }] },
    single(CERTIFICATE, seconds(facts.certificateExpiresAtMs)),
    single(DATA_SIZE, facts.dataSizeBytes),
    single(DATA_AVAILABLE, facts.dataAvailableBytes),
    each(IMAGES, facts.imageBytes, ({ peer, direction, bytes }) => ({
      labels: [peer, direction],
      value: bytes,
    })),
    each(NETWORK, facts.networkItems, ({ kind, count }) => ({ labels: [kind], value: count })),
    single(CONNECTIONS, facts.connections),
    single(MAX_CONNECTIONS, facts.maxConnections),
    each(SERVICE_CONNECTIONS, facts.serviceConnections, ({ service, connections }) => ({
      labels: [service],
      value: connections,
    })),
    single(CPU, facts.cpuSeconds),
    single(RESIDENT, facts.residentBytes),
    single(STARTED, seconds(facts.startedAtMs)),
  ];
}
