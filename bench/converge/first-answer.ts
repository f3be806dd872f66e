// The time from the first successful health check of a task to the first response through its port on each of five nodes.
import { readFile, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { projectRoot } from '../../platform/project.ts';
import { requireCommand } from '../../playground/command.ts';
import { CLIENT_HOST } from '../../playground/core/names.ts';
import { execInHost, status } from '../../playground/playground.ts';
import { BENCH_PLAYGROUND, skepIn, withBenchCluster } from '../playground-hosts.ts';
import { median, summarize } from '../statistics.ts';

const ROUNDS = 10;
const PORT = 8080;
const NAME = 'web';
const HEALTHY_FILE = 'healthy';

/**
 * The server has a delay after its start, so that all nodes already know the task. The health check stores the uptime of the
 * machine at its first success, where the measurement starts.
 */
const SERVER = 'sleep 0.7; exec httpd -f -p 0.0.0.0:8080 -h /www';
const CHECK = `wget -q -O /dev/null http://127.0.0.1:8080/healthz && { [ -e /tmp/seen ] || { touch /tmp/seen; cat /proc/uptime >/out/${HEALTHY_FILE}; }; }`;

async function createService(folder: string): Promise<void> {
  const archive = join(folder, 'web.tar');
  await requireCommand([
    ...['sh', join(projectRoot(), 'cluster-examples', 'hello-web', 'build-rootfs.sh'), archive, '1'],
  ]);
  const hosts = ['h1', 'h2', 'h3', 'h4', 'h5'];
  await Promise.all(hosts.map((host) => skepIn(host, ['image', 'import', archive, 'hello-web:1'])));
  await skepIn('h1', [
    ...['service', 'create', '-d', '--name', NAME, '--replicas', '0', '-p', `${PORT}:${PORT}`],
    ...['--mount', `type=bind,source=${folder},target=/out`, '--health-cmd', CHECK, '--drain', '0s'],
    ...['--health-interval', '1s', '--health-start-interval', '100ms', '--health-start-period', '10s'],
    ...['--stop-signal', 'SIGKILL', 'hello-web:1', 'sh', '-c', SERVER],
  ]);
}

/** Returns the milliseconds from healthy to the first response through each node. */
async function round(folder: string, addresses: readonly string[]): Promise<readonly number[]> {
  const prober = join(import.meta.dirname, 'probe-ports.js');
  const argv = [process.execPath, prober, String(PORT), ...addresses];
  const probing = execInHost(BENCH_PLAYGROUND, CLIENT_HOST, argv, { timeoutMs: 60_000 });
  await skepIn('h1', ['service', 'scale', '-d', `${NAME}=1`]);
  const { stdout, stderr } = await probing;
  const answered: readonly number[] = JSON.parse(stdout === '' ? '[]' : stdout);
  if (answered.length !== addresses.length) throw new Error(`not all nodes responded: ${stdout} ${stderr}`);
  const [uptimeSeconds = ''] = (await readFile(join(folder, HEALTHY_FILE), 'utf8')).split(' ');
  await skepIn('h1', ['service', 'scale', '--detach=false', `${NAME}=0`]);
  await rm(join(folder, HEALTHY_FILE));
  return answered.map((uptimeMs) => uptimeMs - Number(uptimeSeconds) * 1_000);
}

/** Prints the median of all nodes, and durations until the last node responds. */
export async function benchFirstAnswer(): Promise<void> {
  await withBenchCluster(3, 2, async (folder) => {
    await createService(folder);
    const { hosts } = await status(BENCH_PLAYGROUND);
    const nodes = hosts.filter(({ role }) => role !== 'client').map(({ address }) => address);
    const slowest: number[] = [];
    const all: number[] = [];
    for (let count = 0; count < ROUNDS; count++) {
      const figures = await round(folder, nodes);
      slowest.push(Math.max(...figures));
      all.push(...figures);
    }
    console.log(
      `from healthy to the first response, ${ROUNDS} tasks, ${nodes.length} nodes, ms (resolution 10 ms)`,
    );
    console.log(`  all nodes, median     ${median(all).toFixed(0)}`);
    console.log(`  the last node         ${summarize(slowest, 0)}   goal: 300`);
  });
}
