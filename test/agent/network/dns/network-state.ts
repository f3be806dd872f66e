import type { BackendItem, NetworkState } from '../../../../lib/domain/assignment.ts';
import {
  embedAddress,
  formatAddress6,
  parseAddress,
  parseBlock6,
} from '../../../../lib/network/ip-address.ts';

const SUBNET6 = 'fd00:1::/64';

/** Returns the IPv6 address on `front` that belongs to an IPv4 address there. */
export function ip6Of(address: string): string {
  const [block, value] = [parseBlock6(SUBNET6), parseAddress(address)];
  if (block === undefined || value === undefined) throw new Error(`no address: ${address}`);
  return formatAddress6(embedAddress(block, value));
}

/**
 * A state in which `web` has a VIP on `front` (with IPv6), `db` has none and is on `shop_back`, and `shop` is on both.
 * A task and a standalone container are on the internal network `vault`, and `stranger` is on `other`.
 */
export function networkState(addresses: {
  readonly shop: string;
  readonly stranger: string;
  readonly vault?: string;
}): NetworkState {
  const on = (networkId: string, address: string, aliases: readonly string[] = []) => ({
    networkId,
    address,
    aliases,
    ...(networkId === 'f' ? { address6: ip6Of(address) } : {}),
  });
  const backend = { kind: 'backend', nodeId: 'node1', ready: true } as const;
  return {
    peers: [],
    networks: [
      {
        kind: 'network',
        id: 'f',
        name: 'front',
        subnet: '10.1.0.0/24',
        subnet6: SUBNET6,
        internal: false,
        ingress: false,
      },
      { kind: 'network', id: 'b', name: 'shop_back', subnet: '10.2.0.0/24', internal: false, ingress: false },
      { kind: 'network', id: 'o', name: 'other', subnet: '10.3.0.0/24', internal: false, ingress: false },
      { kind: 'network', id: 'v', name: 'vault', subnet: '10.4.0.0/24', internal: true, ingress: false },
      { kind: 'network', id: 'i', name: 'ingress', subnet: '10.5.0.0/24', internal: false, ingress: true },
    ],
    balancers: [
      {
        kind: 'balancer',
        id: 'web',
        name: 'web',
        mode: 'vip',
        vips: [
          { networkId: 'i', address: '10.5.0.2' },
          { networkId: 'f', address: '10.1.0.2', address6: ip6Of('10.1.0.2') },
        ],
        ports: [],
      },
      { kind: 'balancer', id: 'db', name: 'db', mode: 'dnsrr', vips: [], ports: [] },
      { kind: 'balancer', id: 'shop', name: 'shop', mode: 'dnsrr', vips: [], ports: [] },
    ],
    backends: [
      {
        ...backend,
        id: 'w1',
        serviceId: 'web',
        taskName: 'web.1.w1',
        attachments: [on('f', '10.1.0.11', ['www'])],
      },
      {
        ...backend,
        id: 'w2',
        serviceId: 'web',
        taskName: 'web.2.w2',
        attachments: [on('f', '10.1.0.12', ['www'])],
      },
      {
        ...backend,
        id: 'w3',
        serviceId: 'web',
        taskName: 'web.3.w3',
        ready: false,
        attachments: [on('f', '10.1.0.13')],
      },
      { ...backend, id: 'd1', serviceId: 'db', taskName: 'db.1.d1', attachments: [on('b', '10.2.0.11')] },
      {
        ...backend,
        id: 'd2',
        serviceId: 'db',
        taskName: 'db.2.d2',
        hostname: 'Replica',
        attachments: [on('b', '10.2.0.12')],
      },
      {
        ...backend,
        id: 's1',
        serviceId: 'shop',
        taskName: 'shop.1.s1',
        attachments: [on('i', '10.5.0.21'), on('f', addresses.shop), on('b', '10.2.0.21', ['till'])],
      },
      {
        ...backend,
        id: 'v1',
        serviceId: 'safe',
        taskName: 'safe.1.v1',
        attachments: [on('v', addresses.vault ?? '10.4.0.11', ['coins'])],
      },
      {
        ...backend,
        id: 'c0ffee0123456789c0ffee',
        serviceId: '',
        taskName: 'probe',
        attachments: [on('v', '10.4.0.12', ['coins', 'eye'])],
      },
      {
        ...backend,
        id: 'o1',
        serviceId: 'odd',
        taskName: 'odd.1.o1',
        attachments: [on('o', addresses.stranger)],
      },
    ],
  };
}

/** Returns the state with `count` additional tasks of the service `db`. */
export function withMoreOfDb(state: NetworkState, count: number): NetworkState {
  const more = Array.from({ length: count }, (_, place): BackendItem => {
    const attachments = [{ networkId: 'b', address: `10.2.0.${place + 50}`, aliases: [] }];
    const taskName = `db.${place + 10}.m${place}`;
    return {
      kind: 'backend',
      id: `m${place}`,
      serviceId: 'db',
      nodeId: 'node1',
      taskName,
      attachments,
      ready: true,
    };
  });
  return { ...state, backends: [...state.backends, ...more] };
}
