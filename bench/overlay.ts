import { join } from 'node:path';
import { spawnInHost, status } from '../playground/playground.ts';
import { throughput } from './mesh/load.ts';
import { makeWebImage, WEB_IMAGE } from './mesh/web-server.ts';
import { startDockerPath } from './overlay/docker-path.ts';
import { type DockerSwarm, startDockerSwarm } from './overlay/docker-swarm.ts';
import { endChild, isInstalled } from './peer-programs.ts';
import { BENCH_PLAYGROUND, skepIn, untilRunning, withBenchCluster } from './playground-hosts.ts';
import { median, summarize } from './statistics.ts';

const ROUNDS = 7;
const HOST_PORT = 5202;

async function startTasks(): Promise<void> {
  await skepIn('h1', ['network', 'create', '--driver', 'overlay', 'bench']);
  for (const [name, host] of [
    ['receiver', 'h1'],
    ['sender', 'h2'],
  ] as const) {
    await skepIn('h1', [
      ...['service', 'create', '-d', '--name', name, '--network', 'bench'],
      ...['--constraint', `node.hostname==${host}`, WEB_IMAGE, 'iperf3', '--server'],
    ]);
    await untilRunning(name, 1);
  }
}

async function compare(paths: ReadonlyMap<string, () => Promise<number>>): Promise<void> {
  const rates = new Map<string, number[]>([...paths.keys()].map((path) => [path, []]));
  for (let round = 0; round < ROUNDS; round++) {
    for (const [path, measure] of paths) rates.get(path)?.push(await measure());
  }
  console.log(
    `TCP throughput between two hosts, Gbit/s, ${ROUNDS} alternating rounds; MTU 1500, in overlays 1450`,
  );
  for (const [path, figures] of rates) {
    console.log(
      `  ${path.padEnd(20)} ${summarize(
        figures.map((rate) => rate / 1e9),
        2,
      )}`,
    );
  }
  const ratio = (path: string, peer: string) =>
    (median(rates.get(path) ?? []) / median(rates.get(peer) ?? [])).toFixed(2);
  console.log(`  task to task / host to host          ${ratio('task to task', 'host to host')}   goal: 0.6`);
  console.log(
    `  task to task / Docker's overlay      ${ratio('task to task', "Docker's overlay")}   goal: 1.0`,
  );
}

/** Prints the throughput of the overlay network, and ratios to a direct connection and to Docker's overlay. */
export async function benchOverlay(): Promise<void> {
  if (!isInstalled('iperf3'))
    return console.log('iperf3 is not installed, so the throughput cannot be measured');
  await withBenchCluster(1, 1, async (folder) => {
    await makeWebImage();
    await startTasks();
    const hasDocker = isInstalled('dockerd');
    if (!hasDocker)
      console.log('dockerd is not installed: its overlay is replaced by the same network devices');
    const peer = hasDocker ? await startDockerSwarm(join(folder, 'web.tar')) : await startDockerPath();
    try {
      await measure(peer);
    } finally {
      await peer.close();
    }
  });
}

async function measure(peer: DockerSwarm): Promise<void> {
  const { hosts } = await status(BENCH_PLAYGROUND);
  const address = hosts.find(({ host }) => host === 'h1')?.address ?? '';
  const server = await spawnInHost(BENCH_PLAYGROUND, 'h1', [
    'iperf3',
    '--server',
    '--port',
    String(HOST_PORT),
  ]);
  const toHost = ['sh', '-c', `exec "$@" --port ${HOST_PORT}`, 'sh'];
  const inTask = ['skep', 'exec', 'sender.1'];
  // Uses the address of the task, not of the service, like the benchmark of Docker.
  const toTask = () => throughput('h1', inTask, 'tasks.receiver');
  try {
    await compare(
      new Map([
        ['task to task', toTask],
        ['through the VIP', () => throughput('h1', inTask, 'receiver')],
        ['host to host', () => throughput('h2', toHost, address)],
        ["Docker's overlay", () => peer.throughput()],
      ]),
    );
  } finally {
    await endChild(server);
  }
}
