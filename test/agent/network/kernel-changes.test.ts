import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { it } from 'node:test';
import { promisify } from 'node:util';
import { projectRoot } from '../../../platform/project.ts';

/** Prints for each command whether it counts as a change. */
const PROGRAM = `
const { execSync } = await import('node:child_process');
const changes = (await import(process.argv[1])).followKernelChanges();
const version = () => changes.version([{ index: 20, name: 'skep0' }, { index: 21, name: 'eth0' }]);
console.log(JSON.stringify(process.argv.slice(2).map((command) => {
  const before = version();
  execSync(command);
  return [command, version() > before];
})));
`;

// The links stay down, because the kernel announces a carrier later.
const CASES: readonly (readonly [string, boolean])[] = [
  ['ip link add skep0 index 20 type vxlan id 1 dstport 4789', true],
  ['ip link add eth0 index 21 type vxlan id 2 dstport 4789', true],
  ['ip route; ip rule; nft list ruleset', false],
  ['ip link set eth0 mtu 1400', true],
  ['ip address add 192.0.2.1/24 dev eth0', true],
  ['ip route add prohibit 10.0.0.0/24', true],
  ['ip rule add pref 5 lookup 7', true],
  ['ip -6 rule add pref 5 lookup 7', true],
  ['ip neighbour add 10.0.0.2 lladdr 02:00:00:00:00:02 dev skep0', true],
  ['ip neighbour del 10.0.0.2 dev skep0', true],
  ['ip neighbour add 192.0.2.2 lladdr 02:00:00:00:00:02 dev eth0', false],
  ['bridge fdb add 02:00:00:00:00:02 dev skep0 dst 192.0.2.2', true],
  ['bridge fdb del 02:00:00:00:00:02 dev skep0', true],
  ['for value in 1 0; do echo $value >/proc/sys/net/ipv4/ip_forward; done', true],
  ['for value in 2 1; do echo $value >/proc/sys/net/ipv4/conf/skep0/rp_filter; done', true],
  ['nft add table ip filter', true],
  ['nft flush ruleset', true],
  // More notices than the socket holds.
  ['seq -f "rule add pref %g lookup 7" 100 2100 | ip -batch -', true],
  ['true', false],
  ['ip rule del pref 5', true],
];

it('the kernel announces all that a node repairs', { skip: process.getuid?.() !== 0 }, async () => {
  const module = join(projectRoot(), 'dist', 'agent', 'network', 'kernel-changes.js');
  const argv = ['--input-type=module', '--eval', PROGRAM, module, ...CASES.map(([command]) => command)];
  const { stdout } = await promisify(execFile)('unshare', ['--net', process.execPath, ...argv]);
  assert.deepEqual(JSON.parse(stdout), CASES);
});
