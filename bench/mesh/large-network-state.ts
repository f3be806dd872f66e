import type {
  BackendItem,
  BalancerItem,
  NetworkItem,
  NetworkState,
  PeerItem,
} from '../../lib/domain/assignment.ts';
import { SkepError } from '../../lib/errors.ts';

const NODES = 20;
const FIRST_PORT = 10_000;

/** Returns the address `10.<second>.0.0` plus `offset`. */
function addressAt(second: number, offset: number): string {
  if (offset >= 2 ** 16) throw new SkepError('INTERNAL', `10.${second}.0.0/16 has no address ${offset}`);
  return `10.${second}.${offset >> 8}.${offset & 255}`;
}

const NETWORKS: readonly NetworkItem[] = [
  { kind: 'network', id: 'net', name: 'net', subnet: '10.1.0.0/16', internal: false, ingress: false },
  { kind: 'network', id: 'ingress', name: 'ingress', subnet: '10.2.0.0/16', internal: false, ingress: true },
];

function peer(index: number): PeerItem {
  return {
    kind: 'peer',
    id: index === 0 ? 'self' : `node-${index}`,
    hostname: `h${index}`,
    dataPathAddress: index === 0 ? '127.0.0.1' : `192.168.0.${index}`,
    routerAddress: addressAt(255, index + 2),
  };
}

function balancer(index: number): BalancerItem {
  return {
    kind: 'balancer',
    id: `service-${index}`,
    name: `service-${index}`,
    mode: 'vip',
    vips: [
      { networkId: 'net', address: addressAt(1, 2 + index) },
      { networkId: 'ingress', address: addressAt(2, 2 + index) },
    ],
    ports: [{ protocol: 'tcp', targetPort: 80, publishedPort: FIRST_PORT + index, publishMode: 'ingress' }],
  };
}

function backend(service: number, place: number, each: number, services: number): BackendItem {
  const index = service * each + place;
  const offset = 2 + services + index;
  return {
    kind: 'backend',
    id: `task-${index}`,
    serviceId: `service-${service}`,
    nodeId: index % NODES === 0 ? 'self' : `node-${index % NODES}`,
    taskName: `service-${service}.${place + 1}.task-${index}`,
    attachments: [
      { networkId: 'net', address: addressAt(1, offset), aliases: [] },
      { networkId: 'ingress', address: addressAt(2, offset), aliases: [] },
    ],
    ready: true,
  };
}

/** Creates the state of one of twenty nodes. Each service has `each` tasks, a VIP and a published port. */
export function largeNetworkState(services: number, each: number): NetworkState {
  const all = Array.from({ length: services }, (_, index) => index);
  return {
    peers: Array.from({ length: NODES }, (_, index) => peer(index)),
    networks: NETWORKS,
    balancers: all.map(balancer),
    backends: all.flatMap((service) =>
      Array.from({ length: each }, (_, place) => backend(service, place, each, services)),
    ),
  };
}

/** Changes the readiness of one task. */
export function withReadiness(networkState: NetworkState, place: number, ready: boolean): NetworkState {
  const backends = networkState.backends.map((item, index) => (index === place ? { ...item, ready } : item));
  return { ...networkState, backends };
}
