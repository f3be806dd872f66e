import assert from 'node:assert/strict';
import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { CLIENT_HOST, hostAddress } from '../../../playground/core/names.ts';
import { execInHost, spawnInHost } from '../../../playground/playground.ts';
import type { ServerHost, TestStorage } from '../../agent/volumes/storages.ts';
import { type Authority, startAuthority } from '../authority.ts';
import { eventually, type TestCluster } from '../test-cluster.ts';

const COMMAND_TIMEOUT_MS = 900_000;
const RECEIVER_PORT = 9000;

/** Prints the path of each request. */
const RECEIVER = `
require('node:http').createServer((request, response) => {
  console.log(request.url);
  request.resume().on('end', () => response.end());
}).listen(${RECEIVER_PORT}, () => console.log('ready'));
`;

export type StartStorage = (folder: string, host: ServerHost) => Promise<TestStorage>;

/** The test hosts, and the servers on the client's host, which outlive both swarms. */
export interface Scene {
  /** Its `hosts` are those of the old swarm. */
  readonly cluster: TestCluster;
  readonly authority: Authority;
  /** The folder in which the S3 server keeps the bucket. */
  readonly bucketFolder: string;
  /** Returns how often `$RECEIVER` was asked for a path. */
  requestCount(path: string): number;
  /**
   * Runs a line of the shell in the folder of the cluster, and returns its standard output. Throws if it fails. The line
   * can use `$BUCKET`, `$RECEIVER` and the credentials in `keys.env`.
   */
  run(host: string, line: string): Promise<string>;
}

export async function setScene(cluster: TestCluster, startStorage: StartStorage): Promise<Scene> {
  const address = hostAddress(cluster.state.subnet, CLIENT_HOST);
  const spawn = (argv: readonly string[]) => spawnInHost(cluster.name, CLIENT_HOST, argv);
  const folder = join(cluster.folder, 'storage');
  await mkdir(folder);
  const storage = await startStorage(folder, { address, spawn });
  const credentials = Object.entries(storage.environment).map(([name, value]) => `${name}=${value}\n`);
  await writeFile(join(cluster.folder, 'keys.env'), credentials.join(''));

  const paths: string[] = [];
  const { stdout } = await spawn([process.execPath, '-e', RECEIVER]);
  createInterface(stdout ?? assert.fail()).on('line', (path) => paths.push(path));
  await eventually('the receiver listens', async () => (paths.length > 0 ? '' : 'not yet'));

  const environment = { BUCKET: storage.to, RECEIVER: `http://${address}:${RECEIVER_PORT}`, no_proxy: '*' };
  return {
    cluster,
    authority: await startAuthority(cluster, cluster.hosts[0] ?? ''),
    bucketFolder: join(folder, 's3', 'bucket'),
    requestCount: (wanted) => paths.filter((path) => path === wanted).length,
    async run(host, line) {
      const argv = ['sh', '-ec', `cd "$0"\n${line}`, cluster.folder];
      const ended = await execInHost(cluster.name, host, argv, {
        environment,
        timeoutMs: COMMAND_TIMEOUT_MS,
      });
      if (ended.exitCode === 0) return ended.stdout;
      throw new Error(`on ${host}, ${line} ended with ${ended.exitCode}: ${ended.stdout}${ended.stderr}`);
    },
  };
}

/** Makes a swarm of managers. `skep cluster up` needs servers with systemd and packages, which test hosts are not. */
export async function formSwarm({ cluster, run }: Scene, [first = '', ...others]: readonly string[]) {
  const address = hostAddress(cluster.state.subnet, first);
  await run(first, `skep swarm init --advertise-addr ${address}`);
  const token = (await run(first, 'skep swarm join-token --quiet manager')).trim();
  for (const host of others) await run(host, `skep swarm join --token ${token} ${address}:2377`);
  await eventually('all managers vote', async () => {
    const nodes = await run(first, 'skep node ls');
    return nodes.match(/Ready +Active +(Leader|Reachable)/g)?.length === others.length + 1 ? '' : nodes;
  });
}
