import { DEFAULT_CLUSTER_SPEC } from '../../../lib/defaults.ts';
import type { Network, Node, NodeDescription, NodeImage, StoreObject } from '../../../lib/domain/objects.ts';
import { initialNetworks } from '../../../manager/allocator/initial-networks.ts';
import { LOG_FORMAT } from '../../../proto/log-format.ts';
import { clusterSample } from '../../samples/cluster.ts';

const ADDRESS_POOL_6 = 'fd00:5c3e:1::/48';
const META = { version: 0, createdAtMs: 0, updatedAtMs: 0 } as const;
export const REGISTER_KEYS: readonly string[] = ['a', 'b'];
/** The label of a network that stores the value of a register. */
const VALUE_LABEL = 'value';

/** The memory of a machine, unless a fault reduces it. */
export const MEMORY_BYTES = 2 ** 33;

/** Values of the label `disk` of nodes. */
export const DISKS: readonly string[] = ['ssd', 'ssd', 'hdd'];

/** The images that every node has. */
export const IMAGES: readonly NodeImage[] = [0, 1, 2, 3].map((place) => ({
  imageId: `sha256:${String(place).repeat(64)}`,
  references: [`image:${place}`],
  digests: [],
  localReferences: [`image:${place}`],
  localNamedAtMs: [],
  sizeBytes: 1_000_000,
}));

const cluster = clusterSample({
  spec: { ...DEFAULT_CLUSTER_SPEC, taskHistoryLimit: 2, defaultAddressPool6: ADDRESS_POOL_6 },
  lastRaftId: 9,
});

/** Returns the initial objects. `newId` creates IDs, and `beat` is the factor for the time between heartbeats. */
export function firstObjects(
  agentNames: readonly string[],
  { newId, beat }: { readonly newId: () => string; readonly beat: number },
): readonly StoreObject[] {
  const heartbeatPeriodMs = DEFAULT_CLUSTER_SPEC.heartbeatPeriodMs * beat;
  return [
    { ...cluster, spec: { ...cluster.spec, heartbeatPeriodMs } },
    ...initialNetworks({ nowMs: 0, newId }, undefined, ADDRESS_POOL_6),
    ...agentNames.map(nodeOf),
    ...REGISTER_KEYS.map((key) => registerOf(key, '')),
  ];
}

/** The first node is a manager. Entries can contain edits after its agent has reported this. */
export function nodeOf(name: string, place: number): Node {
  return {
    ...META,
    kind: 'node',
    id: name,
    spec: { role: place === 0 ? 'manager' : 'worker', availability: 'active', labels: labelsOf(place) },
    status: { state: 'unknown', message: '', address: '' },
    routerAddress: '',
    certificateExpiresAtMs: 0,
  };
}

/** Returns labels for three zones, fast disks in two thirds of the nodes, and a small rack with every fourth node. */
function labelsOf(place: number): Readonly<Record<string, string>> {
  const rack = place % 4 === 1 ? 'small' : 'large';
  return { zone: `z${place % 3}`, disk: DISKS[Math.floor(place / 3) % DISKS.length] ?? '', rack };
}

/** Returns the description that an agent sends for its node. */
export function describeNode(hostname: string): NodeDescription {
  return {
    hostname,
    os: 'linux',
    architecture: 'x86_64',
    nanoCpus: 4e9,
    memoryBytes: MEMORY_BYTES,
    engineVersion: '0.1.0',
    logFormat: LOG_FORMAT,
    engineLabels: {},
    images: IMAGES,
    dataPathAddress: '192.0.2.1',
  };
}

/** Returns a register for clients. It is a network with the driver `host`, which controllers ignore. */
export function registerOf(key: string, value: string): Network {
  const spec = { labels: { [VALUE_LABEL]: value }, internal: false, attachable: false };
  return {
    ...META,
    kind: 'network',
    id: `register-${key}`,
    spec: { ...spec, name: `register-${key}`, driver: 'host', ingress: false },
    subnet: '',
  };
}

/** Returns the value of a register. */
export function registerValue(network: Network | undefined): string {
  return network?.spec.labels[VALUE_LABEL] ?? '';
}
