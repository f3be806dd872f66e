import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { controlGroupsOf, type KernelTexts, kernelFactsOf } from '../../../lib/host-check/kernel-texts.ts';
import {
  acceptedPorts,
  firewallOf,
  listeningSockets,
  mountOf,
  networkdKeepsRules,
  networkManagerIgnoresTasks,
} from '../../../lib/host-check/machine-texts.ts';

const MOUNTS = [
  '22 1 254:1 / / rw,relatime shared:1 - ext4 /dev/vda1 rw',
  '30 22 0:25 / /var/lib/skep rw,relatime - xfs /dev/vdb rw',
  '31 22 0:26 / /mnt/old\\040disk ro,relatime - ext4 /dev/vdc ro',
].join('\n');

const KERNEL: KernelTexts = {
  release: '6.1.0-28-amd64',
  config: null,
  modules: null,
  builtin: null,
  loaded: '',
  fileSystems: 'nodev\tproc\n',
};

describe('the parsers of system files', () => {
  it('find the file system of a folder by its innermost mount', () => {
    assert.deepEqual(mountOf(MOUNTS, '/var/lib/skep/image'), { fileSystem: 'xfs', isReadOnly: false });
    assert.deepEqual(mountOf(MOUNTS, '/var/lib/skeptic'), { fileSystem: 'ext4', isReadOnly: false });
    assert.deepEqual(mountOf(MOUNTS, '/mnt/old disk'), { fileSystem: 'ext4', isReadOnly: true });
  });

  it('find listening TCP sockets, and UDP sockets without a peer', () => {
    const table = [
      '  sl  local_address rem_address   st tx_queue rx_queue tr tm->when retrnsmt   uid  timeout inode',
      '   0: 00000000:0949 00000000:0000 0A 00000000:00000000 00:00000000 00000000     0        0 123 1 0',
      '   1: 0100007F:0949 0100007F:C350 01 00000000:00000000 00:00000000 00000000     0        0 124 1 0',
      '   2: 0100007F:094A 00000000:0000 0A 00000000:00000000 00:00000000 00000000     0        0 125 1 0',
    ].join('\n');
    assert.deepEqual(listeningSockets(table, 'tcp', [2377, 2378]), [
      { protocol: 'tcp', port: 2377, address: '', inode: '123' },
      { protocol: 'tcp', port: 2378, address: '127.0.0.1', inode: '125' },
    ]);
    assert.deepEqual(listeningSockets(table, 'tcp', [80]), []);
  });

  it('distinguish kernel features that are loaded, installed, built in or missing', () => {
    const vxlan = (texts: Partial<KernelTexts>) => kernelFactsOf({ ...KERNEL, ...texts }).features.vxlan;
    assert.equal(vxlan({}), 'unknown');
    assert.equal(vxlan({ loaded: 'vxlan 155648 0 - Live 0x0\n' }), 'here');
    assert.equal(
      vxlan({ modules: 'kernel/drivers/net/vxlan/vxlan.ko: kernel/net/ipv4/udp_tunnel.ko\n' }),
      'here',
    );
    assert.equal(vxlan({ config: 'CONFIG_VXLAN=y\n' }), 'here');
    assert.equal(vxlan({ config: '# CONFIG_VXLAN is not set\n' }), 'missing');
    assert.equal(vxlan({ modules: 'kernel/drivers/net/veth.ko:\n' }), 'missing');
    // The configuration has the module, but the disk does not, so the kernel was replaced.
    const replaced = kernelFactsOf({ ...KERNEL, config: 'CONFIG_VXLAN=m\n' });
    assert.equal(replaced.features.vxlan, 'missing');
    assert.equal(replaced.hasModules, false);
  });

  it('return the version of control groups, or 1 if both are mounted', () => {
    const mixed = '1 0 0:1 / /a rw - cgroup cgroup rw,cpu,cpuacct\n2 0 0:2 / /b rw - cgroup cgroup rw,memory';
    assert.deepEqual(controlGroupsOf(mixed, null).version, 1);
    assert.deepEqual(controlGroupsOf(MOUNTS, 'cpu io memory\n'), {
      version: 2,
      controllers: ['cpu', 'io', 'memory'],
    });
    assert.equal(controlGroupsOf(MOUNTS, null).version, null);
  });

  it('return the chains of the firewall, and the ports that iptables accepts', () => {
    const chain = (name: string, more: object = {}) => ({
      chain: { family: 'ip', table: 'filter', name, handle: 1, ...more },
    });
    const base = { type: 'filter', hook: 'forward', prio: 0, policy: 'drop' };
    const listing = { nftables: [{ metainfo: {} }, chain('FORWARD', base), chain('ufw-user-input')] };
    assert.deepEqual(firewallOf(JSON.stringify(listing)), {
      chains: [{ family: 'ip', table: 'filter', name: 'FORWARD', hook: 'forward', policy: 'drop' }],
      hasUfw: true,
    });
    const rules = [
      '-A ufw-user-input -s 192.0.2.0/24 -p tcp -m multiport --dports 2377:2378,7946 -j ACCEPT',
      '-A ufw-user-input -p tcp -m tcp --dport 80 -j DROP',
      '-A ufw-user-input -p udp -m udp --dport 443 -j ACCEPT',
      '-A SKEP-INPUT -s 192.0.2.2/32 -p tcp -m multiport --dports 2377 -j ACCEPT',
    ];
    assert.equal(acceptedPorts(rules.join('\n')).join(' '), '2377,2378 7946,7946');
  });

  it('return whether other programs ignore the objects of Skep, by their last setting', () => {
    assert.equal(networkdKeepsRules([]), false);
    assert.equal(networkdKeepsRules(['[Network]\n#ManageForeignRoutingPolicyRules=no\n']), false);
    assert.equal(networkdKeepsRules(['[Network]\nManageForeignRoutingPolicyRules=no\n']), true);
    const both = ['ManageForeignRoutingPolicyRules=no', 'ManageForeignRoutingPolicyRules=yes'];
    assert.equal(networkdKeepsRules(both), false);
    assert.equal(
      networkManagerIgnoresTasks(['[keyfile]\nunmanaged-devices=interface-name:skep*;interface-name:skt*']),
      true,
    );
    assert.equal(networkManagerIgnoresTasks(['# interface-name:skt*']), false);
  });
});
