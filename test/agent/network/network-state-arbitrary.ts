import * as fc from 'fast-check';
import type { NetworkState } from '../../../lib/domain/assignment.ts';

const NODES = ['n1', 'n2', 'n3', 'n4'];
const NETWORKS = ['ingress', 'one', 'two'];

const attachmentArbitrary = (task: number) =>
  fc.subarray(NETWORKS, { minLength: 0 }).map((ids) =>
    ids.map((networkId) => ({
      networkId,
      address: `10.50.${NETWORKS.indexOf(networkId)}.${10 + task}`,
      // Two of the networks have IPv6, one with another notation than in the kernel.
      ...(networkId === 'ingress'
        ? {}
        : { address6: `fd50:0:0:${NETWORKS.indexOf(networkId)}::${(10 + task).toString(16).toUpperCase()}` }),
      aliases: [],
    })),
  );

const backendArbitrary = (task: number) =>
  fc.record({
    kind: fc.constant('backend' as const),
    id: fc.constant(`task${task}`),
    serviceId: fc.constantFrom('s1', 's2'),
    nodeId: fc.constantFrom(...NODES),
    taskName: fc.constant(`x.${task}.task${task}`),
    attachments: attachmentArbitrary(task),
    ready: fc.boolean(),
    weight: fc.integer({ min: 1, max: 4 }),
  });

const policyArbitrary = fc.constantFrom(
  'spread' as const,
  'source-hash' as const,
  'prefer-local' as const,
  'local-only' as const,
);

/** Network states of up to four nodes, three networks, two services and eight tasks. Tests use the view of `n1`. */
export const networkStateArbitrary: fc.Arbitrary<NetworkState> = fc.record({
  peers: fc
    .subarray(NODES)
    .chain((ids) => fc.tuple(fc.constant(ids), fc.boolean()))
    .map(([ids, moved]) =>
      ids.map((id) => ({
        kind: 'peer' as const,
        id,
        hostname: id,
        dataPathAddress: `192.0.2.${NODES.indexOf(id) + (moved ? 101 : 1)}`,
        routerAddress: `10.255.0.${NODES.indexOf(id) + (moved ? 101 : 1)}`,
      })),
    ),
  networks: fc.tuple(fc.subarray(NETWORKS), fc.boolean(), fc.boolean()).map(([ids, ipv6, grown]) =>
    ids.map((id) => ({
      kind: 'network' as const,
      id,
      name: id,
      subnet: `10.50.${NETWORKS.indexOf(id)}.0/24`,
      internal: id === 'two',
      ingress: id === 'ingress',
      ...(ipv6 && id !== 'ingress' ? { subnet6: `fd50:0:0:${NETWORKS.indexOf(id)}::/64` } : {}),
      ...(grown ? { moreSubnets: [`10.60.${NETWORKS.indexOf(id)}.0/24`] } : {}),
    })),
  ),
  balancers: fc.tuple(fc.subarray(['s1', 's2']), policyArbitrary).map(([ids, policy]) =>
    ids.map((id) => ({
      kind: 'balancer' as const,
      id,
      name: id,
      mode: 'vip' as const,
      vips: NETWORKS.map((networkId, place) => ({
        networkId,
        address: `10.50.${place}.${id === 's1' ? 2 : 3}`,
        ...(networkId === 'ingress' ? {} : { address6: `fd50:0:0:${place}::${id === 's1' ? 2 : 3}` }),
      })),
      ports: [
        {
          protocol: 'tcp' as const,
          targetPort: 80,
          publishedPort: id === 's1' ? 8080 : 8081,
          publishMode: 'ingress' as const,
          policy,
        },
      ],
    })),
  ),
  backends: fc
    .uniqueArray(fc.integer({ min: 0, max: 7 }), { maxLength: 8 })
    .chain((tasks) => fc.tuple(...tasks.map(backendArbitrary))),
});
