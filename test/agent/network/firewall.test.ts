import assert from 'node:assert/strict';
import { existsSync } from 'node:fs';
import { after, before, describe, it } from 'node:test';
import { createFirewall, firewallRemoval, firewallScript } from '../../../agent/network/firewall/firewall.ts';
import { eventually } from '../../harness/eventually.ts';
import {
  backendOf,
  balancerOf,
  createOverlay,
  fetchPage,
  inside,
  networkStateOf,
  skipReason,
  type TestOverlay,
} from './overlay-hosts.ts';

const needsIptables = !existsSync('/usr/sbin/iptables') && 'needs iptables';
const PORTS = { peers: ['10.0.0.2'], tcpPorts: [2377, 7946], dataPathPort: 4789 };
const OPEN = '-P INPUT ACCEPT\n-P FORWARD ACCEPT\n-P OUTPUT ACCEPT\n';
const CLOSED = '-P INPUT ACCEPT\n-P FORWARD DROP\n-P OUTPUT ACCEPT\n';

describe('the iptables rules of the network', () => {
  it('are not needed if the policies accept packets', () => {
    assert.equal(firewallScript('ip', OPEN, PORTS), null);
  });

  it('accept packets of tasks, and the ports of the swarm only from its nodes', () => {
    const script = firewallScript('ip', CLOSED, PORTS) ?? '';
    const input = script.split('\n').filter((line) => line.startsWith('-A SKEP-INPUT'));
    assert.deepEqual(input, [
      '-A SKEP-INPUT -d 169.254.1.1/32 -i skt+ -j ACCEPT',
      '-A SKEP-INPUT -i skep0 -p icmp -j ACCEPT',
      '-A SKEP-INPUT -s 10.0.0.2/32 -p tcp -m multiport --dports 2377,7946,27700:27899 -j ACCEPT',
      '-A SKEP-INPUT -s 10.0.0.2/32 -p udp -m udp --dport 4789:4791 -j ACCEPT',
    ]);
    assert.match(script, /^-I INPUT 1 -j SKEP-INPUT$/m);
    // Rules of the user come first.
    assert.match(script, /^-A FORWARD -j SKEP-FORWARD$/m);
  });

  it('accept other nodes inside WireGuard when the swarm encrypts', () => {
    const rule = /^-A SKEP-INPUT -s 247\.83\.0\.0\/16 -i skep-wg\+ -j ACCEPT$/m;
    assert.match(firewallScript('ip', CLOSED, { ...PORTS, encryptsAll: true }) ?? '', rule);
  });

  it('are removed when the policies accept packets again', () => {
    const rules = `${OPEN}-N SKEP-INPUT\n-N SKEP-FORWARD\n-A INPUT -j SKEP-INPUT\n-A FORWARD -j SKEP-FORWARD\n`;
    for (const script of [firewallScript('ip', rules, PORTS), firewallRemoval('ip', `${CLOSED}${rules}`)]) {
      assert.match(
        script ?? '',
        /-D INPUT -j SKEP-INPUT\n-D FORWARD -j SKEP-FORWARD\n-X SKEP-INPUT\n-X SKEP-FORWARD/,
      );
    }
  });
});

describe('iptables rules that cannot be written', () => {
  it('are reported once, and not retried until something changes', async () => {
    const warnings: string[] = [];
    const firewall = createFirewall({
      send: async (messages) => messages.map(() => ({ errno: 0, messages: [] })),
      iptables: {
        hasLegacyTable: async (family) => family === 'ip',
        list: async () => CLOSED,
        restore: () => Promise.reject(new Error('iptables-restore: no such table')),
      },
      log: (_level, message) => warnings.push(message),
    });
    const facts = { nodeId: 'n1', dataPathAddress: '10.0.0.1', dataPathPort: 4789 };
    await firewall.open({ peers: [], networks: [], balancers: [], backends: [] }, facts);
    assert.deepEqual([await firewall.isChanged(), warnings.length], [false, 1]);
  });
});

describe('a host where other programs change the network configuration', { skip: skipReason() }, () => {
  let overlay: TestOverlay;
  const web = balancerOf(
    'web',
    '10.77.1.100',
    [{ protocol: 'tcp', targetPort: 80, publishedPort: 8080 }],
    [{ networkId: 'ingress', address: '10.77.0.100' }],
  );

  before(async () => {
    overlay = createOverlay();
    const { hosts } = overlay;
    const give = async (tasks: Parameters<typeof networkStateOf>[2]) => {
      for (const { network } of hosts) network.apply(networkStateOf(overlay, [web], tasks));
      await Promise.all(hosts.map(({ network }) => network.applied()));
    };
    await give([]);
    // The client and the task use different hosts, so responses need the mark and the policy rule.
    const task = await overlay.addTask(hosts[1], 'web1', { front: '10.77.1.11', ingress: '10.77.0.11' });
    await give([backendOf(task, 'web')]);
    await overlay.serve(task, 80);
    await untilResponse('a response');
  });

  after(() => overlay.remove());

  const ask = () => fetchPage(overlay.client, `http://${overlay.hosts[0].address}:8080/cgi-bin/who`, 2);
  const untilResponse = (what: string) =>
    eventually(what, async () => (await ask()) === `web1 ${overlay.clientAddress}`);
  const undo = (command: string) =>
    Promise.all(overlay.hosts.map(({ namespace }) => inside(namespace, 'sh', '-c', command)));

  const CHANGES: Readonly<Record<string, string>> = {
    'systemd-networkd removed the policy rules':
      'for pref in 5190 5191 5193; do ip rule del pref $pref; done; while ip rule del pref 5192 2>/dev/null; do :; done',
    'sysctl --system reset the device settings':
      'sysctl -q -w net.ipv4.ip_forward=0; for each in /proc/sys/net/ipv4/conf/*/rp_filter; do echo 1 > $each; done',
    'Docker set the policy to drop forwarded packets': 'iptables -P FORWARD DROP',
    'another program flushed the rules and set all policies to drop':
      'iptables -F; iptables -P INPUT DROP; iptables -P FORWARD DROP',
  };
  for (const [what, command] of Object.entries(CHANGES)) {
    it(`responds again soon after ${what}`, {
      skip: command.includes('iptables') && needsIptables,
    }, async () => {
      await undo(command);
      // This is faster than the regular comparison each minute.
      await eventually('a response', async () => (await ask()).startsWith('web1'), 30_000);
    });
  }

  it('accepts only packets of the nodes', { skip: needsIptables }, async () => {
    const listing = await inside(overlay.hosts[0].namespace, 'iptables', '-S', 'SKEP-INPUT');
    const sources = [...listing.matchAll(/-s (\S+)/g)].map(([, source]) => source);
    assert.deepEqual([...new Set(sources)], ['198.18.0.2/32', '198.18.0.3/32']);
  });

  it('does not repair anything after everything is repaired', async () => {
    const [{ network, logged }] = overlay.hosts;
    await network.compare();
    const before = logged.length;
    await network.compare();
    assert.deepEqual(logged.slice(before), []);
  });
});
