import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { pathMtu } from '../../../agent/network/running-network.ts';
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

  it('can be set by the user', () => {
    assert.deepEqual(pathMtu(underlay(1_500), '192.0.2.1', 1_400), { link: 1_400, encrypted: 1_370 });
  });
});
