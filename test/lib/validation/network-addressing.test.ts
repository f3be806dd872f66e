import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { DEFAULT_CLUSTER_SPEC } from '../../../lib/defaults.ts';
import type { NetworkSpec, ServiceSpec } from '../../../lib/domain/objects.ts';
import type { SkepError } from '../../../lib/errors.ts';
import { validateClusterSpec } from '../../../lib/validation/cluster-spec.ts';
import { validateNetworkSpec } from '../../../lib/validation/network-spec.ts';
import { validateServiceSpec } from '../../../lib/validation/service-spec.ts';
import { refusalOf } from '../../harness/refusal.ts';
import { network, serviceSpec, taskSpec } from '../../manager/api/cluster-samples.ts';

const SUBNET = { subnet: '10.1.0.0/24' };

function refusal(check: () => void): SkepError {
  const refused = refusalOf(check) ?? assert.fail('it is accepted');
  assert.equal(refused.code, 'INVALID_ARGUMENT');
  assert.doesNotMatch(refused.message, /\n/);
  return refused;
}

describe('the addresses in the specification of a network', () => {
  const refused: readonly (readonly [string, Partial<NetworkSpec>, RegExp])[] = [
    ['a gateway without a subnet', { gateway: '10.1.0.1' }, /gateway needs a subnet/],
    ['a range without a subnet', { ipRange: '10.1.0.0/28' }, /ip-range needs a subnet/],
    [
      'auxiliary addresses without a subnet',
      { auxAddresses: { a: '10.1.0.9' } },
      /aux-address needs a subnet/,
    ],
    ['a gateway outside', { ...SUBNET, gateway: '10.2.0.1' }, /gateway 10\.2\.0\.1 is not in the subnet/],
    ['the broadcast address as gateway', { ...SUBNET, gateway: '10.1.0.255' }, /first or last address/],
    ['an invalid gateway', { ...SUBNET, gateway: '10.1.0' }, /"10\.1\.0" is not an IPv4 address/],
    [
      'a range outside of the subnet',
      { ...SUBNET, ipRange: '10.1.1.0/28' },
      /the range 10\.1\.1\.0\/28 is not in the subnet 10\.1\.0\.0\/24/,
    ],
    [
      'a range that exceeds the subnet',
      { ...SUBNET, ipRange: '10.0.0.0/8' },
      /the range 10\.0\.0\.0\/8 is not in the subnet 10\.1\.0\.0\/24/,
    ],
    [
      'a range with host bits',
      { ...SUBNET, ipRange: '10.1.0.5/28' },
      /invalid address range "10\.1\.0\.5\/28"/,
    ],
    [
      'an auxiliary address outside of the subnet',
      { ...SUBNET, auxAddresses: { nas: '10.9.0.1' } },
      /the auxiliary address "nas" 10\.9\.0\.1 is not in the subnet/,
    ],
    [
      'the same address twice',
      { ...SUBNET, gateway: '10.1.0.9', auxAddresses: { nas: '10.1.0.9' } },
      /the gateway and the auxiliary address "nas" are both 10\.1\.0\.9/,
    ],
    [
      'no address for containers',
      { ...SUBNET, ipRange: '10.1.0.4/31', gateway: '10.1.0.4', auxAddresses: { a: '10.1.0.5' } },
      /no address is left for containers: all are reserved for the gateway/,
    ],
    [
      'a loopback subnet',
      { subnet: '127.0.0.0/8' },
      /the subnet 127\.0\.0\.0\/8 overlaps the reserved block 127\.0\.0\.0\/8/,
    ],
    [
      'a multicast subnet',
      { subnet: '239.1.0.0/16' },
      /the subnet 239\.1\.0\.0\/16 overlaps the reserved block 224\.0\.0\.0\/3/,
    ],
    ['an IPv6 subnet without IPv6', { subnet6: 'fd00::/64' }, /needs IPv6/],
    ['an invalid IPv6 subnet', { ipv6: true, subnet6: 'fd00::' }, /invalid IPv6 subnet "fd00::"/],
    [
      'an IPv6 subnet with host bits',
      { ipv6: true, subnet6: 'fd00::1/64' },
      /"fd00::1\/64" has host bits set/,
    ],
    ['an IPv6 subnet that is too small', { ipv6: true, subnet6: 'fd00::/112' }, /between \/8 and \/96/],
    [
      'an IPv6 subnet that is not in canonical form',
      { ipv6: true, subnet6: 'FD00::/64' },
      /"FD00::\/64" is not in canonical form/,
    ],
    [
      'a link-local IPv6 subnet',
      { ipv6: true, subnet6: 'fe80::/64' },
      /the subnet fe80::\/64 overlaps the reserved block fe80::\/10/,
    ],
    [
      'IPv6 on driver host',
      { driver: 'host', ipv6: true },
      /a network with the driver host cannot have a subnet/,
    ],
  ];
  for (const [title, spec, reason] of refused) {
    it(`with ${title} are refused`, () => {
      assert.match(refusal(() => validateNetworkSpec(network('web', spec).spec)).message, reason);
    });
  }
  it('with valid values are accepted', () => {
    const spec = {
      ...SUBNET,
      gateway: '10.1.0.254',
      ipRange: '10.1.0.128/25',
      auxAddresses: { nas: '10.1.0.3' },
    };
    validateNetworkSpec(network('web', { ...spec, ipv6: true, subnet6: 'fd00::/96' }).spec);
    validateNetworkSpec(network('web', { ipv6: true, auxAddresses: {} }).spec);
  });
});

describe('the fixed addresses of a service', () => {
  const attached = (change: object) => taskSpec({ networks: [{ target: 'net', aliases: [], ...change }] });
  const one = { kind: 'replicated', replicas: 1 } as const;
  const startFirst = { ...serviceSpec().update, order: 'start-first' } as const;
  const fixed = attached({ address: '10.1.0.5' });
  const refused: readonly (readonly [string, Partial<ServiceSpec>, RegExp])[] = [
    ['two tasks', { task: fixed }, /the fixed address 10\.1\.0\.5 needs a service with a single task, and/],
    ['a global service', { task: fixed, mode: { kind: 'global' } }, /this service is global/],
    [
      'start-first updates',
      { task: fixed, mode: one, update: startFirst },
      /start-first briefly runs two tasks/,
    ],
    [
      'start-first rollbacks',
      { task: fixed, mode: one, rollback: startFirst },
      /start-first briefly runs two tasks/,
    ],
    [
      'an IPv6 address for two tasks',
      { task: attached({ address6: 'fd00::5' }) },
      /the fixed address fd00::5 needs a service with a single task, and/,
    ],
    [
      'a virtual address without VIPs',
      { task: attached({ vip: '10.1.0.5' }), endpoint: { mode: 'dnsrr', ports: [] } },
      /10\.1\.0\.5 needs endpoint-mode vip, not dnsrr/,
    ],
  ];
  for (const [title, spec, reason] of refused) {
    it(`with ${title} are refused`, () => {
      assert.match(refusal(() => validateServiceSpec(serviceSpec(spec))).message, reason);
    });
  }
  it('are accepted for a single task with stop-first, and virtual ones for any number of tasks', () => {
    validateServiceSpec(serviceSpec({ task: fixed, mode: one }));
    validateServiceSpec(serviceSpec({ task: attached({ vip: '10.1.0.5', vip6: 'fd00::5' }) }));
  });
});

describe('the IPv6 pool of a cluster', () => {
  const check = (defaultAddressPool6: string) => () =>
    validateClusterSpec({ ...DEFAULT_CLUSTER_SPEC, defaultAddressPool6 });
  it('must contain at least one /64', () => {
    check('fd12:3456:789a::/48')();
    check('fd12:3456:789a::/64')();
    assert.match(refusal(check('fd12::/65')).message, /between \/8 and \/64/);
    assert.match(refusal(check('10.0.0.0/8')).message, /invalid IPv6 subnet "10\.0\.0\.0\/8"/);
  });
});
