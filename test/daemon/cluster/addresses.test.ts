import assert from 'node:assert/strict';
import type { NetworkInterfaceInfo } from 'node:os';
import { describe, it } from 'node:test';
import {
  advertiseAddress,
  currentAddresses,
  type Interfaces,
  resolveNodeAddresses,
} from '../../../daemon/cluster/addresses.ts';
import { splitHostPort } from '../../../lib/network/host-port.ts';

function ipv4(address: string, internal = false): NetworkInterfaceInfo {
  return { address, netmask: '255.255.255.0', family: 'IPv4', mac: '', internal, cidr: null };
}

const ONE = { lo: [ipv4('127.0.0.1', true)], eth0: [ipv4('192.0.2.10')] };
const TWO = { ...ONE, eth1: [ipv4('198.51.100.7')] };
const ANY = '0.0.0.0:2377';

describe('the advertised address of a node', () => {
  it('is the only address of the machine', () => {
    assert.deepEqual(advertiseAddress('', ANY, ONE), { host: '192.0.2.10', port: 2377 });
  });

  it('is never an address of the overlay', () => {
    const interfaces = { ...ONE, skep0: [ipv4('10.255.0.4')] };
    assert.deepEqual(advertiseAddress('', ANY, interfaces), { host: '192.0.2.10', port: 2377 });
  });

  it('must be given if there are several, which the error lists', () => {
    assert.throws(
      () => advertiseAddress('', ANY, TWO),
      /this node has 2 addresses \(192\.0\.2\.10 on eth0, 198\.51\.100\.7 on eth1\)/,
    );
  });

  it('must be given if there is none', () => {
    assert.throws(() => advertiseAddress('', ANY, { lo: ONE.lo }), /only loopback addresses/);
  });

  it('can be given as an interface and port', () => {
    assert.deepEqual(advertiseAddress('eth1:4000', ANY, TWO), { host: '198.51.100.7', port: 4000 });
  });

  it('equals a specific listen address', () => {
    assert.deepEqual(advertiseAddress('', '198.51.100.7:2400', TWO), { host: '198.51.100.7', port: 2400 });
  });

  it('is refused if it is neither an address nor an interface', () => {
    assert.throws(() => advertiseAddress('eth9', ANY, ONE), /neither an IP address nor a network interface/);
    for (const bad of ['', '1.2.3.4:0', '1.2.3.4:70000', '1.2.3.4:x'])
      assert.throws(() => splitHostPort(bad, 1), bad);
  });
});

describe('the advertised address after a restart', () => {
  const PRIVATE = { eth0: [ipv4('10.0.0.5')] };
  const chosen = (address: string, interfaces: Interfaces) => {
    const requested = { listenAddress: ANY, advertiseAddress: address, dataPathAddress: '' };
    return resolveNodeAddresses(requested, requested, interfaces);
  };

  it("follows the machine's only address", () => {
    const { advertiseAddress, dataPathAddress } = currentAddresses(chosen('', PRIVATE), '', {
      eth0: [ipv4('10.0.0.6')],
    });
    assert.deepEqual([advertiseAddress, dataPathAddress], ['10.0.0.6:2377', '10.0.0.6']);
  });

  it('stays behind NAT, also between two private networks', () => {
    const stored = chosen('172.16.0.5', PRIVATE);
    assert.equal(currentAddresses(stored, '', PRIVATE), stored);
  });

  it('stays if its VPN is not up yet', () => {
    const stored = chosen('wg0', { ...PRIVATE, wg0: [ipv4('100.64.0.1')] });
    assert.equal(currentAddresses(stored, '', PRIVATE), stored);
  });

  it('stays public on a node that an earlier release joined', () => {
    const { keepsAddress: _, ...stored } = chosen('192.0.2.10', PRIVATE);
    assert.equal(currentAddresses(stored, '', PRIVATE), stored);
  });

  it('is that of the option, and stays when the option is removed', () => {
    const changed = currentAddresses(chosen('', PRIVATE), '172.16.0.5', PRIVATE);
    assert.equal(currentAddresses(changed, '', PRIVATE).dataPathAddress, '172.16.0.5');
  });
});
