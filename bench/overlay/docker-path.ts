import { down, execInHost, spawnInHost, up } from '../../playground/playground.ts';
import { receivedRate, SECONDS } from '../mesh/load.ts';
import { endChild } from '../peer-programs.ts';
import type { DockerSwarm } from './docker-swarm.ts';

const NAME = 'bench-docker';
const HOSTS = ['h1', 'h2'] as const;
const FIRST_ADDRESS = '10.9.0.11';
const CONTAINER = 'container';

/**
 * Creates the same devices as Docker's overlay driver for one container: a bridge with a VXLAN device in a separate
 * namespace, and a veth pair to the container. Both the container and the host track connections, because Docker uses
 * address translation in both.
 */
const SCRIPT = `set -e
own=$1 other=$2 remote=$3
track() { "$@" nft 'add table ip nat; add chain ip nat out { type nat hook postrouting priority srcnat; }'; }
track
ip netns add sandbox
ip netns add ${CONTAINER}
ip link add vxlan0 type vxlan id 4097 dstport 4789 learning proxy l2miss l3miss
ip link set vxlan0 netns sandbox
ip -n sandbox link add br0 type bridge
ip -n sandbox link set vxlan0 mtu 1450 master br0 up
ip -n sandbox link add veth0 mtu 1450 type veth peer name eth0 mtu 1450 netns ${CONTAINER}
ip -n sandbox link set veth0 master br0 up
ip -n sandbox link set br0 up
ip -n ${CONTAINER} link set lo up
ip -n ${CONTAINER} link set eth0 address 02:42:0a:09:00:$own up
ip -n ${CONTAINER} address add 10.9.0.$own/24 dev eth0
ip -n sandbox neighbour add 10.9.0.$other lladdr 02:42:0a:09:00:$other dev vxlan0 nud permanent
bridge -n sandbox fdb append 02:42:0a:09:00:$other dev vxlan0 dst $remote self permanent
track ip netns exec ${CONTAINER}
`;

const inContainer = (argv: readonly string[]) => ['ip', 'netns', 'exec', CONTAINER, ...argv];

/** Replaces Docker's overlay network between two containers on machines without Docker. */
export async function startDockerPath(): Promise<DockerSwarm> {
  await down(NAME);
  const { hosts } = await up({ name: NAME, managers: 1, workers: 1, daemon: ['sleep', 'infinity'] });
  try {
    const addressOf = (name: string) => hosts.find(({ host }) => host === name)?.address ?? '';
    for (const [place, host] of HOSTS.entries()) {
      const remote = addressOf(HOSTS[1 - place] ?? '');
      const numbers = [String(11 + place), String(12 - place), remote];
      const { exitCode, stderr } = await execInHost(NAME, host, ['sh', '-c', SCRIPT, 'sh', ...numbers]);
      if (exitCode !== 0) throw new Error(`the path of Docker's overlay: ${stderr}`);
    }
    const server = await spawnInHost(NAME, 'h1', inContainer(['iperf3', '--server']));
    const client = ['iperf3', '--client', FIRST_ADDRESS, '--time', String(SECONDS), '--json'];
    return {
      throughput: async () => {
        const { stdout, stderr } = await execInHost(NAME, 'h2', inContainer(client));
        return receivedRate(stdout, stderr);
      },
      close: async () => {
        await endChild(server);
        await down(NAME);
      },
    };
  } catch (thrown) {
    await down(NAME);
    throw thrown;
  }
}
