import { type ChildProcess, spawn } from 'node:child_process';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { requireCommand } from '../playground/command.ts';
import { status } from '../playground/playground.ts';
import {
  awaitUp,
  bringUp,
  containersOn,
  eventually,
  requireSkep,
  type TestCluster,
} from '../test/cluster/test-cluster.ts';
import { hasWireguard } from '../test/harness/wireguard.ts';
import { receivedRate, reportedRequestRate } from './mesh/load.ts';
import { endChild, isInstalled } from './peer-programs.ts';
import { median, summarize } from './statistics.ts';

const ROUNDS = 5;
/** A second of full load takes the emulator a quarter of a minute. */
const SECONDS = 1;
const PROGRAMS = ['iperf3', 'wrk', 'wg', 'haproxy'];
const WEB_PORT = 8000;
const WEB_SERVER = `defaults
  mode http
  timeout client 1m
frontend web
  bind :${WEB_PORT}
  http-request return status 200 content-type text/plain string ok
`;

/** Two ends of a connection, as processes in their network namespaces. */
interface Path {
  readonly clientPid: number;
  readonly serverPid: number;
  readonly address: string;
}

const inNetworkOf = (pid: number, argv: readonly string[]) => [
  'nsenter',
  `--target=${pid}`,
  '--net',
  ...argv,
];
const run = (pid: number, line: string) =>
  requireCommand(inNetworkOf(pid, line.split(' ')), { timeoutMs: 120_000 });

async function betweenTasks(cluster: TestCluster): Promise<Path> {
  await requireSkep(cluster, 'h1', 'network', 'create', '--driver', 'overlay', 'bench');
  const start = async (host: string) => {
    const place = ['--network', 'bench', '--constraint', `node.hostname==${host}`];
    await requireSkep(cluster, 'h1', 'service', 'create', '-d', '--name', host, ...place, 'hello-web:1');
    const [task] = await awaitUp(cluster, host, 1);
    const [container] = await containersOn(cluster, host);
    return { pid: container?.pid ?? 0, address: task?.attachments[0]?.address ?? '' };
  };
  const [server, client] = [await start('h1'), await start('h2')];
  return { clientPid: client.pid, serverPid: server.pid, address: server.address };
}

/** Connects the two hosts with a WireGuard device that Skep does not know. */
async function throughWireguard(cluster: TestCluster): Promise<Path> {
  const { hosts } = await status(cluster.name);
  const ends = [];
  for (const [place, name] of cluster.hosts.entries()) {
    const { pid = 0, address = '' } = hosts.find(({ host }) => host === name) ?? {};
    const keyPath = join(cluster.folder, `${name}.key`);
    await writeFile(keyPath, await requireCommand(['wg', 'genkey']), { mode: 0o600 });
    const inner = `192.0.2.${place + 1}`;
    await run(pid, 'ip link add wg0 type wireguard');
    await run(pid, `wg set wg0 listen-port 51820 private-key ${keyPath}`);
    await run(pid, `ip address add ${inner}/24 dev wg0`);
    await run(pid, 'ip link set wg0 up');
    ends.push({ pid, address, inner, key: (await run(pid, 'wg show wg0 public-key')).trim() });
  }
  const [server, client] = ends;
  if (server === undefined || client === undefined) throw new Error('two hosts are needed');
  for (const [from, to] of [
    [server, client],
    [client, server],
  ] as const)
    await run(from.pid, `wg set wg0 peer ${to.key} endpoint ${to.address}:51820 allowed-ips ${to.inner}`);
  return { clientPid: client.pid, serverPid: server.pid, address: server.inner };
}

/** Returns Mbit/s of one stream, and small requests a second on 16 connections. */
async function measure({ clientPid, address }: Path): Promise<readonly [number, number]> {
  const stream = await run(clientPid, `iperf3 --client ${address} --time ${SECONDS} --json`);
  const requests = await run(clientPid, `wrk -t 1 -c 16 -d ${SECONDS}s http://${address}:${WEB_PORT}/`);
  return [receivedRate(stream, '') / 1e6, reportedRequestRate(requests)];
}

async function compare(cluster: TestCluster, tasks: Path, wireguard: Path): Promise<void> {
  const plain: (readonly number[])[] = [];
  const encrypted: typeof plain = [];
  const peer: typeof plain = [];
  for (let round = 0; round < ROUNDS; round++) {
    plain.push(await measure(tasks));
    await requireSkep(cluster, 'h1', 'swarm', 'update', '--encrypt');
    encrypted.push(await measure(tasks));
    peer.push(await measure(wireguard));
    await requireSkep(cluster, 'h1', 'swarm', 'update', '--encrypt=false');
  }
  for (const [column, title] of ['One TCP stream, Mbit/s', 'Small requests a second'].entries()) {
    const of = (rounds: typeof plain) => rounds.map((figures) => figures[column] ?? 0);
    const ratio = (other: typeof plain) => (median(of(encrypted)) / median(of(other))).toFixed(2);
    console.log(`${title}, ${ROUNDS} alternating rounds`);
    console.log(`  task to task, encrypted    ${summarize(of(encrypted), 0)}`);
    console.log(
      `  task to task, plain        ${summarize(of(plain), 0)}   encrypted / plain ${ratio(plain)}`,
    );
    console.log(
      `  host to host, WireGuard    ${summarize(of(peer), 0)}   encrypted / WireGuard ${ratio(peer)}`,
    );
  }
}

/** Prints what the encryption between nodes costs, beside WireGuard alone. */
export async function benchEncryption(): Promise<void> {
  if (!hasWireguard())
    return console.log('this kernel has no WireGuard: npm run test:vm -- bench/encryption');
  const missing = PROGRAMS.filter((name) => !isInstalled(name));
  if (missing.length > 0) return console.log(`not installed: ${missing.join(', ')}`);
  const cluster = await bringUp('cost', { managers: 1, workers: 1 });
  const servers: ChildProcess[] = [];
  try {
    const paths = [await betweenTasks(cluster), await throughWireguard(cluster)] as const;
    const configuration = join(cluster.folder, 'haproxy.cfg');
    await writeFile(configuration, WEB_SERVER);
    for (const { serverPid, clientPid, address } of paths) {
      for (const argv of [
        ['iperf3', '--server'],
        ['haproxy', '-db', '-f', configuration],
      ])
        servers.push(spawn('nsenter', inNetworkOf(serverPid, argv).slice(1), { stdio: 'ignore' }));
      await eventually('the web server answers', () =>
        run(clientPid, `curl -sfo /dev/null ${address}:${WEB_PORT}`),
      );
    }
    await compare(cluster, ...paths);
  } finally {
    await Promise.all(servers.map(endChild));
    await cluster.close();
  }
}
