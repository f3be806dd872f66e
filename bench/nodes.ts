// Real daemons in large numbers. SKEP_BENCH_NODES sets the larger size, and SKEP_BENCH_DOCKER_NODES that beside Docker.

import { readFile } from 'node:fs/promises';
import {
  groupFile,
  leaderOf,
  loseLeader,
  MANAGERS,
  type Outcome,
  restartDaemons,
  startTasks,
  starveManagers,
  stayIdle,
  updateTasks,
} from '../test/cluster/many-nodes/events.ts';
import { bringUp, pause, type TestCluster } from '../test/cluster/test-cluster.ts';
import { startDockerHosts } from './docker-hosts.ts';
import { DOCKER_HELP, isInstalled } from './peer-programs.ts';
import { summarize } from './statistics.ts';
import { DOCKER_PLAYGROUND } from './swarm/docker-peer.ts';

const FEW_NODES = 10;
/** Daemons collect the garbage of their start. */
const SETTLE_MS = 180_000;
const IDLE_MS = 120_000;
const READY_MS = 600_000;
const STARVED_MS = 120_000;

/** Returns the processor time of all processes that a host has had. */
async function usedMs(name: string, host: string): Promise<number> {
  const { path, version } = await groupFile(name, host, { 1: 'cpuacct.usage', 2: 'cpu.stat' });
  const text = await readFile(path, 'utf8');
  return version === 1 ? Number(text) / 1e6 : Number(/^usage_usec (\d+)/m.exec(text)?.[1]) / 1e3;
}

async function printIdleCosts(
  title: string,
  { name, hosts }: Pick<TestCluster, 'name' | 'hosts'>,
  leader: string,
): Promise<void> {
  const read = () => Promise.all([leader, ...hosts.slice(MANAGERS.length)].map((host) => usedMs(name, host)));
  await pause(SETTLE_MS);
  const before = await read();
  await pause(IDLE_MS);
  const [ofLeader = 0, ...ofWorkers] = (await read()).map(
    (ms, index) => (100 * (ms - (before[index] ?? 0))) / IDLE_MS,
  );
  console.log(
    `${title}, ${hosts.length} idle nodes, % of a core: worker ${summarize(ofWorkers, 2)}, leader ${ofLeader.toFixed(1)}`,
  );
}

function describe({ seconds, sessions, states }: Outcome): string {
  const others = Object.entries(states).map(([state, count]) => `, ${count} ${state} meanwhile`);
  return `all ready after ${seconds.toFixed(0)} s, ${sessions} new sessions${others.join('')}`;
}

/** Goes on after a failure, because the swarm took minutes to form. */
async function goThroughEvents(cluster: TestCluster): Promise<void> {
  const events = {
    'ten idle minutes': () => stayIdle(cluster, READY_MS).then(() => 'all stay ready'),
    'three tasks for each node': async () => `run after ${(await startTasks(cluster)).toFixed(0)} s`,
    'the leader loses power': () => loseLeader(cluster).then(describe),
    'all daemons restart': () => restartDaemons(cluster).then(describe),
    'the managers get a tenth of a core': () => starveManagers(cluster, STARVED_MS).then(describe),
    'a rolling update': async () => {
      const { seconds, answers } = await updateTasks(cluster);
      return `takes ${seconds.toFixed(0)} s, and loses none of ${answers} requests`;
    },
  };
  for (const [name, run] of Object.entries(events)) {
    const result = await run().catch((thrown: unknown) => {
      process.exitCode = 1;
      return `failed: ${thrown}`;
    });
    console.log(`${name}: ${result}`);
  }
}

export async function benchNodes(): Promise<void> {
  const most = Number(process.env.SKEP_BENCH_NODES ?? 100);
  const besideDocker = Number(process.env.SKEP_BENCH_DOCKER_NODES ?? most);
  for (const size of new Set([FEW_NODES, besideDocker, most])) {
    const cluster = await bringUp('nodes', { managers: MANAGERS.length, workers: size - MANAGERS.length });
    try {
      const measured = printIdleCosts('skep', cluster, await leaderOf(cluster));
      await Promise.all([measured, size === most && goThroughEvents(cluster)]);
    } finally {
      await cluster.close();
    }
  }
  if (!isInstalled('dockerd')) return console.log(DOCKER_HELP);
  const { hosts, close } = await startDockerHosts(DOCKER_PLAYGROUND, besideDocker - 1);
  await printIdleCosts('docker', { name: DOCKER_PLAYGROUND, hosts }, 'h1').finally(close);
}
