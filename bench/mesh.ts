// Requests through the mesh, compared with direct requests to the server, and with a proxy in user space.
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { CLIENT_HOST } from '../playground/core/names.ts';
import { execInHost, spawnInHost, status } from '../playground/playground.ts';
import { requestRate } from './mesh/load.ts';
import { makeWebImage, WEB_IMAGE, webFlags } from './mesh/web-server.ts';
import { endChild, isInstalled } from './peer-programs.ts';
import { BENCH_PLAYGROUND, skepIn, untilRunning, withBenchCluster } from './playground-hosts.ts';
import { median } from './statistics.ts';

const ROUNDS = 5;
const MESH_PORT = 8080;
const HOST_PORT = 8081;
const PROXY_PORT = 8082;

function proxyConfiguration(server: string): string {
  return `global
  nbthread 2
  maxconn 4096
defaults
  mode tcp
  timeout connect 5s
  timeout client 60s
  timeout server 60s
listen web
  bind :${PROXY_PORT}
  server web ${server}:${HOST_PORT}
`;
}

async function startServices(folder: string): Promise<void> {
  await makeWebImage();
  const onWorker = ['service', 'create', '-d', '--constraint', 'node.hostname==h2'];
  await skepIn('h1', [
    ...[...onWorker, '--name', 'mesh', '-p', `${MESH_PORT}:${MESH_PORT}`],
    ...[...(await webFlags(folder, MESH_PORT)), WEB_IMAGE, '/usr/sbin/nginx'],
  ]);
  await skepIn('h1', [
    ...[...onWorker, '--name', 'direct', '--network', 'host'],
    ...[...(await webFlags(folder, HOST_PORT)), WEB_IMAGE, '/usr/sbin/nginx'],
  ]);
  await Promise.all([untilRunning('mesh', 1), untilRunning('direct', 1)]);
}

async function addressOf(host: string): Promise<string> {
  const { hosts } = await status(BENCH_PLAYGROUND);
  return hosts.find((candidate) => candidate.host === host)?.address ?? '';
}

async function run(host: string, argv: readonly string[]): Promise<string> {
  const { exitCode, stdout, stderr } = await execInHost(BENCH_PLAYGROUND, host, argv);
  if (exitCode !== 0) throw new Error(stderr);
  return stdout;
}

/**
 * Gives the client a second address for requests through the other node. With the same address, the task would get packets
 * with different TCP timestamps from two nodes, and drop new connections that reuse a port (RFC 7323, section 5.3).
 */
async function addClientAddress(): Promise<void> {
  const [h1, own] = [await addressOf('h1'), await addressOf(CLIENT_HOST)];
  const other = own.replace(/\d+$/, (last) => String(Number(last) + 1));
  await run(CLIENT_HOST, ['ip', 'address', 'add', `${other}/24`, 'dev', 'eth0']);
  await run(CLIENT_HOST, ['ip', 'route', 'add', `${h1}/32`, 'dev', 'eth0', 'src', other]);
}

async function compare(keepsAlive: boolean): Promise<void> {
  const [h1, h2] = [await addressOf('h1'), await addressOf('h2')];
  const proxied = 'haproxy on another node';
  const urls: Readonly<Record<string, string>> = {
    'direct to the host': `http://${h2}:${HOST_PORT}/`,
    "mesh, task's node": `http://${h2}:${MESH_PORT}/`,
    'mesh, another node': `http://${h1}:${MESH_PORT}/`,
    ...(isInstalled('haproxy') ? { [proxied]: `http://${h1}:${PROXY_PORT}/` } : {}),
  };
  const rates = new Map<string, number[]>(Object.keys(urls).map((path) => [path, []]));
  for (let round = 0; round < ROUNDS; round++) {
    for (const [path, url] of Object.entries(urls)) {
      rates.get(path)?.push(await requestRate(CLIENT_HOST, url, keepsAlive));
    }
  }
  const direct = median(rates.get('direct to the host') ?? []);
  const other = median(rates.get('mesh, another node') ?? []);
  console.log(
    keepsAlive ? 'requests per second, persistent connections' : 'requests per second, one per connection',
  );
  for (const [path, figures] of rates) {
    const rate = median(figures);
    console.log(
      `  ${path.padEnd(24)} ${rate.toFixed(0).padStart(7)}   relative to direct: ${(rate / direct).toFixed(2)}`,
    );
  }
  const proxy = rates.get(proxied);
  if (proxy !== undefined)
    console.log(`  mesh through another node, relative to haproxy: ${(other / median(proxy)).toFixed(2)}`);
}

/**
 * Prints request rates through the node of the task and through another node.
 * Goals relative to direct requests: 0.8; with persistent connections through another node 0.45, and 1.5 times haproxy.
 */
export async function benchMesh(): Promise<void> {
  if (!isInstalled('wrk')) return console.log('wrk is not installed, so the mesh cannot be measured');
  await withBenchCluster(1, 1, async (folder) => {
    await startServices(folder);
    await addClientAddress();
    const configuration = join(folder, 'haproxy.cfg');
    await writeFile(configuration, proxyConfiguration(await addressOf('h2')));
    const proxy = isInstalled('haproxy')
      ? await spawnInHost(BENCH_PLAYGROUND, 'h1', ['haproxy', '-f', configuration])
      : null;
    try {
      await compare(true);
      await compare(false);
    } finally {
      if (proxy !== null) await endChild(proxy);
    }
  });
}
