import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { PLAIN_ROUTE } from '../../../agent/network/core/kernel-state.ts';
import { pathMtu } from '../../../agent/network/core/underlay.ts';
import { EMPTY_STATE } from './model-kernel.ts';

function underlay(mtu: number) {
  const link = { index: 2, name: 'eth0', mac: '', mtu, up: true, vxlan: null };
  const other = { ...link, index: 3, name: 'eth1', mtu: 576 };
  return {
    ...EMPTY_STATE,
    links: [other, link],
    addresses: [
      { linkIndex: 3, address: '192.0.2.9', prefixLength: 24 },
      { linkIndex: 2, address: '192.0.2.1', prefixLength: 24 },
    ],
  };
}

describe('the path MTU', () => {
  it('is the MTU of the device with the data path address, without the overhead of the overlay', () => {
    assert.deepEqual(pathMtu(underlay(1_500), '192.0.2.1'), { link: 1_450, encrypted: 1_420 });
    assert.deepEqual(pathMtu(underlay(9_000), '192.0.2.1'), { link: 8_950, encrypted: 8_920 });
  });

  it('is based on that of Ethernet if the address is unknown', () => {
    assert.equal(pathMtu(null, '192.0.2.1').link, 1_450);
    assert.equal(pathMtu(underlay(1_400), '192.0.2.77').link, 1_450);
  });

  it('is at least the minimum of IPv6, and at most that of jumbo frames for a loopback device', () => {
    assert.deepEqual(pathMtu(underlay(1_300), '192.0.2.1'), { link: 1_280, encrypted: 1_280 });
    assert.equal(pathMtu(underlay(65_536), '192.0.2.1').link, 9_166);
  });

  it('follows the default route behind one-to-one NAT, but has no jumbo frames there', () => {
    const routes = [{ ...PLAIN_ROUTE, destination: '0.0.0.0/0', linkIndex: 2 }];
    assert.equal(pathMtu({ ...underlay(1_460), routes }, '203.0.113.7').link, 1_410);
    assert.equal(pathMtu({ ...underlay(9_001), routes }, '203.0.113.7').link, 1_450);
  });

  it('leaves room for WireGuard as soon as the swarm begins to encrypt', () => {
    for (const stage of ['accepted', 'used', 'required'] as const)
      assert.deepEqual(pathMtu(underlay(1_500), '192.0.2.1', undefined, stage), {
        link: 1_370,
        encrypted: 1_420,
      });
  });

  it('can be set by the user', () => {
    assert.deepEqual(pathMtu(underlay(1_500), '192.0.2.1', 1_400), { link: 1_400, encrypted: 1_370 });
  });
});
