import { cutHost, healHost } from '../../playground/playground.ts';
import { median } from '../statistics.ts';
import { measure, noDurations, printDurations } from './durations.ts';
import { type Peer, untilCount, untilEmpty } from './peer.ts';

const REPLICAS = Number(process.env.SKEP_BENCH_REPLICAS ?? 90);
const FIRST_REPLICAS = Math.ceil(REPLICAS / 3);
const SERVICE = 'changing';
const NETWORK = 'bench';
const LOST_HOST = 'h3';

/** A change that is measured with both peers, one after the other. */
interface Row {
  readonly what: string;
  /** Relative to the time of Docker. */
  readonly goal: number;
  work(peer: Peer): Promise<void>;
}

const ROWS: readonly Row[] = [
  {
    what: `${FIRST_REPLICAS} replicas are scaled to ${REPLICAS}`,
    goal: 0.1,
    work: async (peer) => {
      await peer.run('service', 'scale', '--detach', `${SERVICE}=${REPLICAS}`);
      await untilCount('running tasks', REPLICAS, () => peer.running(SERVICE));
    },
  },
  {
    what: `all ${REPLICAS} get another image, 10 at a time`,
    goal: 0.5,
    work: async (peer) => {
      const [, image] = peer.images;
      await peer.run('service', 'update', '--detach', '--no-resolve-image', '--image', image, SERVICE);
      await untilCount('updated tasks', REPLICAS, async () => {
        const tasks = await peer.tasks(SERVICE);
        return tasks.filter((task) => task.image === image).length;
      });
    },
  },
  {
    what: 'a host loses its network, until its tasks run on other hosts',
    goal: 0.8,
    work: async (peer) => {
      await cutHost(peer.playground, LOST_HOST);
      await untilCount('tasks on other hosts', REPLICAS, async () => {
        const tasks = await peer.tasks(SERVICE);
        return tasks.filter(({ host }) => host !== LOST_HOST).length;
      });
    },
  },
];

/** Creates the service without a virtual IP address, because Docker needs IPVS in the kernel for it. */
async function createService(peer: Peer): Promise<void> {
  await peer.run(
    ...['service', 'create', '--detach', '--no-resolve-image', '--name', SERVICE],
    ...['--replicas', String(FIRST_REPLICAS), '--network', NETWORK, '--endpoint-mode', 'dnsrr'],
    ...['--update-parallelism', '10', '--update-delay', '0s', '--update-monitor', '1s'],
    ...['--stop-grace-period', '1s', peer.images[0], 'sleep', '100000'],
  );
  await untilCount('running tasks', FIRST_REPLICAS, () => peer.running(SERVICE));
}

async function removeService(peer: Peer): Promise<void> {
  await healHost(peer.playground, LOST_HOST);
  await untilCount('ready hosts', peer.hosts.length, peer.readyHosts);
  await peer.run('service', 'rm', SERVICE);
  await untilEmpty(peer);
}

/** Compares scaling a service, updating it, and losing a host. */
export async function compareServiceChanges(skep: Peer, docker: Peer, rounds: number): Promise<void> {
  const peers = [skep, docker];
  const rows = ROWS.map((row) => ({ ...row, durations: { skep: noDurations(), docker: noDurations() } }));
  for (const peer of peers) await peer.run('network', 'create', '--driver', 'overlay', NETWORK);
  for (let round = 0; round < rounds; round++) {
    for (const peer of peers) await createService(peer);
    for (const { work, durations } of rows) {
      for (const peer of peers) await measure(peer, durations[peer.name], () => work(peer));
    }
    for (const peer of peers) await removeService(peer);
  }
  console.log(
    `${skep.hosts.length} test hosts each, ${rounds} alternating rounds, seconds, median (least–most)`,
  );
  for (const { what, goal, durations } of rows) {
    const ratio = median(durations.skep.clock) / median(durations.docker.clock);
    console.log(`  ${what}: ratio ${ratio.toFixed(3)}   goal: ${goal}`);
    for (const { name } of peers) printDurations(name, durations[name]);
  }
}
