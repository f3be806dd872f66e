// What tailscaled 1.98 sets up in the kernel of a node. A VXLAN device stands in for its tunnel.
import assert from 'node:assert/strict';
import { CLIENT_HOST } from '../../playground/core/names.ts';
import { execInHost } from '../../playground/playground.ts';
import { awaitUp, requireSkep, serviceOf, skep, type TestCluster } from './test-cluster.ts';

const ROUTING = `
echo 1 >/proc/sys/net/ipv4/conf/all/src_valid_mark
ip rule add pref 5210 fwmark 0x80000/0xff0000 lookup main
ip rule add pref 5230 fwmark 0x80000/0xff0000 lookup default
ip rule add pref 5250 fwmark 0x80000/0xff0000 unreachable
ip rule add pref 5270 lookup 52`;

/** The rules of its nftables mode. Unlike those for iptables, they overwrite all bits of a packet's mark. */
const NETFILTER = `nft -f - <<END
table ip tailscale {
  chain restore { type filter hook prerouting priority mangle;
    ct state established,related ct mark & 0xff0000 != 0 meta mark set ct mark & 0xff0000
  }
  chain save { type route hook output priority mangle;
    ct state new meta mark & 0xff0000 != 0 ct mark set meta mark & 0xff0000
  }
  chain input { type filter hook input priority filter;
    iifname != { "lo", "tailscale0" } ip saddr 100.64.0.0/10 drop
  }
  chain forward { type filter hook forward priority filter;
    iifname "tailscale0" meta mark set meta mark & 0xff00ffff | 0x40000 accept
    oifname "tailscale0" ip saddr 100.64.0.0/10 drop
  }
  chain postrouting { type nat hook postrouting priority srcnat;
    meta mark & 0xff0000 == 0x40000 masquerade
  }
}
END`;

/** Runs a script on a host, and returns its output. Throws if it fails. */
export async function shell({ name }: TestCluster, host: string, script: string): Promise<string> {
  const { exitCode, stdout, stderr } = await execInHost(name, host, ['sh', '-ec', script]);
  assert.equal(exitCode, 0, stderr);
  return stdout;
}

function tailnetAddress({ state }: TestCluster, host: string): string {
  return `100.64.0.${state.hosts.findIndex((each) => each.host === host) + 1}`;
}

/** Puts all hosts into one tailnet, also the client. */
export async function joinTailnet(cluster: TestCluster): Promise<void> {
  for (const { host } of cluster.state.hosts) {
    const peers = cluster.state.hosts.filter((each) => each.host !== host);
    const script = [
      'ip link add tailscale0 mtu 1280 up type vxlan id 52 dstport 41641',
      `ip address add ${tailnetAddress(cluster, host)}/32 dev tailscale0`,
      ...peers.flatMap((peer) => [
        `bridge fdb append 00:00:00:00:00:00 dev tailscale0 dst ${peer.address}`,
        `ip route add ${tailnetAddress(cluster, peer.host)} dev tailscale0 table 52`,
      ]),
      ROUTING,
      NETFILTER,
    ];
    await shell(cluster, host, script.join('\n'));
  }
}

/** Starts `near` on h1, and `far` with a published port on h2, in one network. `flags` are for `far`. */
export async function startPair(cluster: TestCluster, ...flags: string[]): Promise<void> {
  await requireSkep(cluster, 'h1', 'network', 'create', '--driver=overlay', 'back');
  const create = (...words: string[]) =>
    requireSkep(cluster, 'h1', 'service', 'create', '--detach', '--network=back', ...words, 'hello-web:1');
  await create('--name=near', '--constraint=node.hostname==h1');
  await create('--name=far', '--constraint=node.hostname==h2', '--publish=8000:8080', ...flags);
  for (const name of ['near', 'far']) await awaitUp(cluster, name, 1);
}

/** Returns the names of the ways on which `far` does not answer. */
export async function brokenWays(cluster: TestCluster): Promise<string> {
  const [task] = await awaitUp(cluster, 'far', 1);
  const { endpoint } = await serviceOf(cluster, 'far');
  const fromTask = (address = '') =>
    skep(
      cluster,
      'h1',
      'exec',
      'near.1',
      'sh',
      '-c',
      `printf 'GET /healthz HTTP/1.0\\r\\n\\r\\n' | nc -w 3 ${address} 8080`,
    );
  const fromClient = (address = '') =>
    execInHost(cluster.name, CLIENT_HOST, [
      'curl',
      '-sm3',
      '--noproxy',
      '*',
      `http://${address}:8000/healthz`,
    ]);
  const ways = {
    task: fromTask(task?.attachments[0]?.address),
    VIP: fromTask(endpoint?.vips[0]?.address),
    port: fromClient(cluster.state.hosts.find(({ host }) => host === 'h1')?.address),
    'tailnet to h1': fromClient(tailnetAddress(cluster, 'h1')),
    'tailnet to h2': fromClient(tailnetAddress(cluster, 'h2')),
  };
  const answers = await Promise.all(Object.values(ways));
  return Object.keys(ways)
    .filter((_, place) => !answers[place]?.stdout.endsWith('ok\n'))
    .join(', ');
}
