import { setTimeout as sleep } from 'node:timers/promises';
import { TRANSIT_MS } from '../../agent/swarm/worker/core/drain-step.ts';
import { cutHost, healHost } from '../../playground/playground.ts';
import { median } from '../statistics.ts';
import { type Durations, measure, noDurations, printDurations } from './durations.ts';
import { type Peer, TIMEOUT_MS, untilCount, untilEmpty } from './peer.ts';

const REPLICAS = Number(process.env.SKEP_BENCH_REPLICAS ?? 90);
const FIRST_REPLICAS = Math.ceil(REPLICAS / 3);
const SERVICE = 'changing';
const NETWORK = 'bench';
const LOST_HOST = 'h3';
const PARALLELISM = 10;
const MONITOR_MS = 1_000;
const GRACE_MS = 1_000;
/** How long clients may use a task's address from a DNS answer. */
const ADDRESS_LIFETIME_MS = 1_000;
/** The managers record the end of an update, so the pause between requests does not change the figure. */
const UPDATE_POLL_MS = 500;
/** A list of all tasks is expensive, and the replacement of a lost host takes many seconds. */
const TASKS_POLL_MS = 200;

/** As the first process of a container, it ignores the stop signal, so each stop takes the grace period. */
const SLEEP = ['sleep', '100000'];
/** Ends at the stop signal. */
const WEB_SERVER = ['sh', '-c', 'trap exit TERM; busybox httpd -f -p 80 & wait'];

/** A change that is measured with all peers, one after the other. */
interface Row {
  readonly what: string;
  /** Relative to the time of Docker. */
  readonly goal: number;
  /** The time for which Skep has to wait with these settings, if the machine took no time. */
  readonly demandedMs?: number;
  /** Returns the time of its end, by the clock of the machine. */
  work(peer: Peer): Promise<number>;
}

/** Each batch waits for the stop of its old tasks; only the last one for the monitor time. */
const updateMs = (stopMs: number): number => Math.ceil(REPLICAS / PARALLELISM) * stopMs + MONITOR_MS;

async function update(peer: Peer, image: string): Promise<number> {
  const startedAtMs = Date.now();
  await peer.run('service', 'update', '--detach', '--no-resolve-image', '--image', image, SERVICE);
  while (Date.now() < startedAtMs + TIMEOUT_MS) {
    await sleep(UPDATE_POLL_MS);
    const completedAtMs = await peer.updatedAtMs(SERVICE);
    if (completedAtMs !== undefined && completedAtMs > startedAtMs) return completedAtMs;
  }
  throw new Error(`the update of ${peer.name} does not complete`);
}

const SCALE: Row = {
  what: `${FIRST_REPLICAS} replicas are scaled to ${REPLICAS}`,
  goal: 0.1,
  work: async (peer) => {
    await peer.run('service', 'scale', '--detach', `${SERVICE}=${REPLICAS}`);
    await untilCount('running tasks', REPLICAS, () => peer.running(SERVICE));
    return Date.now();
  },
};

const UPDATE_WORKERS: Row = {
  what: `${REPLICAS} tasks without a port that ignore the stop signal get another image, ${PARALLELISM} at a time`,
  goal: 0.25,
  demandedMs: updateMs(TRANSIT_MS + GRACE_MS),
  work: (peer) => update(peer, peer.images[1]),
};

const UPDATE_SERVERS: Row = {
  what: `${REPLICAS} web servers get another image, ${PARALLELISM} at a time`,
  goal: 0.25,
  demandedMs: updateMs(ADDRESS_LIFETIME_MS),
  work: (peer) => update(peer, peer.images[1]),
};

const LOSE_HOST: Row = {
  what: 'a host loses its network, until its tasks run on other hosts',
  goal: 0.8,
  work: async (peer) => {
    await cutHost(peer.playground, LOST_HOST);
    const count = async () => (await peer.tasks(SERVICE)).filter(({ host }) => host !== LOST_HOST).length;
    await untilCount('tasks on other hosts', REPLICAS, count, TASKS_POLL_MS);
    return Date.now();
  },
};

/** A new service, and the changes that it goes through. */
export interface Course {
  readonly replicas: number;
  readonly command: readonly string[];
  readonly rows: readonly Row[];
}

export const SCALING: readonly Course[] = [
  { replicas: FIRST_REPLICAS, command: SLEEP, rows: [SCALE, LOSE_HOST] },
];

export const UPDATES: readonly Course[] = [
  { replicas: REPLICAS, command: SLEEP, rows: [UPDATE_WORKERS] },
  { replicas: REPLICAS, command: WEB_SERVER, rows: [UPDATE_SERVERS] },
];

/** Creates the service without a virtual IP address, because Docker needs IPVS in the kernel for it. */
async function createService(peer: Peer, { replicas, command }: Course): Promise<void> {
  await peer.run(
    ...['service', 'create', '--detach', '--no-resolve-image', '--name', SERVICE],
    ...['--replicas', String(replicas), '--network', NETWORK, '--endpoint-mode', 'dnsrr'],
    ...['--update-parallelism', String(PARALLELISM), '--update-delay', '0s'],
    ...['--update-monitor', `${MONITOR_MS}ms`, '--stop-grace-period', `${GRACE_MS}ms`],
    ...[peer.images[0], ...command],
  );
  await untilCount('running tasks', replicas, () => peer.running(SERVICE));
}

async function removeService(peer: Peer): Promise<void> {
  await healHost(peer.playground, LOST_HOST);
  await untilCount('ready hosts', peer.hosts.length, peer.readyHosts);
  await peer.run('service', 'rm', SERVICE);
  await untilEmpty(peer);
}

function printRow({ what, goal, demandedMs }: Row, skep: Durations, docker: Durations): void {
  const seconds = median(skep.clock);
  console.log(`  ${what}`);
  printDurations('skep', skep);
  if (demandedMs !== undefined) {
    const ratio = ((seconds * 1_000) / demandedMs).toFixed(2);
    console.log(`    the settings demand ${(demandedMs / 1_000).toFixed(1)}, ratio ${ratio}   goal: 1.2`);
  }
  if (docker.clock.length === 0) return;
  printDurations('docker', docker);
  console.log(`    ratio ${(seconds / median(docker.clock)).toFixed(3)}   goal: ${goal}`);
}

export async function compareServiceChanges(
  peers: readonly Peer[],
  courses: readonly Course[],
  rounds: number,
): Promise<void> {
  for (const peer of peers) await peer.run('network', 'create', '--driver', 'overlay', NETWORK);
  console.log(
    `${peers[0]?.hosts.length} test hosts each, ${rounds} alternating rounds, seconds, median (least–most)`,
  );
  for (const course of courses) {
    const rows = course.rows.map((row) => ({ row, skep: noDurations(), docker: noDurations() }));
    for (let round = 0; round < rounds; round++) {
      for (const peer of peers) {
        await createService(peer, course);
        for (const entry of rows) await measure(peer, entry[peer.name], () => entry.row.work(peer));
        await removeService(peer);
      }
    }
    for (const { row, skep, docker } of rows) printRow(row, skep, docker);
  }
}
