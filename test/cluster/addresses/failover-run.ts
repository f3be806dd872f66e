// How long a visitor waits after the holder of an address loses power: `node dist/test/cluster/addresses/failover-run.js
// [ROUNDS]`. keepalived, with its defaults, has a second address on the same host.

import assert from 'node:assert/strict';
import { writeFile } from 'node:fs/promises';
import { get } from 'node:http';
import { join } from 'node:path';
import { projectRoot } from '../../../platform/project.ts';
import { CLIENT_HOST, spareAddress } from '../../../playground/core/names.ts';
import { cutHost, startHost, stopHost } from '../../../playground/playground.ts';
import { obtainPackage } from '../../vm/packages.ts';
import { awaitUp, bringUp, eventually, nodeOf, pause, type TestCluster } from '../test-cluster.ts';
import { deploySite, holdersOf, sh, untilAllStandBy } from './scene.ts';

const PACKAGES = [
  'keepalived',
  'libnl-3-200',
  'libnl-genl-3-200',
  'libsnmp40',
  'libsensors5',
  'libpci3',
  'libwrap0',
];
const VISIT_MS = 16_000;
const REQUEST_PERIOD_MS = 50;
const REQUEST_TIMEOUT_MS = 900;

/** Runs on the client. Returns when the last request that failed was sent. */
async function lastFailureMs(address: string): Promise<number> {
  let lastMs = 0;
  for (const endMs = Date.now() + VISIT_MS; Date.now() < endMs; await pause(REQUEST_PERIOD_MS)) {
    const sentMs = Date.now();
    const fail = () => {
      lastMs = Math.max(lastMs, sentMs);
    };
    const options = { agent: false, signal: AbortSignal.timeout(REQUEST_TIMEOUT_MS) };
    get(
      `http://${address}:8080/healthz`,
      options,
      (answer) => answer.resume().statusCode === 200 || fail(),
    ).on('error', fail);
  }
  await pause(REQUEST_TIMEOUT_MS);
  return lastMs;
}

async function startKeepalived(
  cluster: TestCluster,
  host: string,
  address: string,
  priority: number,
): Promise<string> {
  const folders = PACKAGES.map((name) => obtainPackage(join(projectRoot(), 'build/vm'), name)).map((found) =>
    typeof found === 'string' ? found : assert.fail(found.why),
  );
  const file = join(cluster.folder, `keepalived-${host}`);
  const settings = [
    'interface eth0',
    'virtual_router_id 1',
    `priority ${priority}`,
    'virtual_ipaddress {',
    address,
    '}',
  ];
  await writeFile(file, `vrrp_instance site {\n${settings.join('\n')}\n}\n`);
  return sh(
    cluster,
    host,
    `export LD_LIBRARY_PATH=$(find ${folders.join(' ')} -type d -name '*-linux-gnu' -printf %p:)
    rm -f ${file}.*
    ${folders[0]}/usr/sbin/keepalived --version
    setsid ${folders[0]}/usr/sbin/keepalived --vrrp -n -f ${file} -p ${file}.pid -r ${file}.vrrp >/dev/null 2>&1 &
    echo $!`,
  );
}

/** Returns the seconds for Skep and for keepalived. */
async function round(cluster: TestCluster, address: string, isLeader: boolean): Promise<readonly number[]> {
  const { name, hosts } = cluster;
  const other = address.replace(/\d+$/, (last) => String(Number(last) + 1));
  await untilAllStandBy(cluster, address);
  await awaitUp(cluster, 'web', hosts.length);
  const nodes = await Promise.all(hosts.map((host) => nodeOf(cluster, host)));
  const lost = hosts[nodes.findIndex(({ manager }) => manager?.leader === isLeader)] ?? assert.fail();
  await sh(cluster, 'h1', `skep address move ${address} --to ${lost}`);
  const pids = await Promise.all(
    hosts.map((host) => startKeepalived(cluster, host, other, host === lost ? 150 : 100)),
  );
  await eventually('keepalived has its address', async () =>
    (await holdersOf(cluster, other)).join() === lost ? '' : 'not yet',
  );
  const visits = sh(
    cluster,
    CLIENT_HOST,
    `${process.execPath} ${import.meta.filename} visit ${address} ${other}`,
  );
  await pause(3_000 + Math.random() * 1_000);
  const lostAtMs = Date.now();
  // The cable goes first, because dying processes would still close their connections.
  await cutHost(name, lost);
  await stopHost(name, lost);
  const seconds = (JSON.parse(await visits) as number[]).map(
    (atMs) => (atMs + REQUEST_PERIOD_MS - lostAtMs) / 1_000,
  );
  assert.equal((await holdersOf(cluster, address)).length, 1);
  for (const [place, host] of hosts.entries())
    if (host !== lost) await sh(cluster, host, `kill ${pids[place]}`);
  await startHost(name, lost);
  return seconds;
}

async function measure(rounds: number): Promise<void> {
  const cluster = await bringUp('failover', { managers: 3, workers: 0 });
  try {
    const address = spareAddress(cluster.state.subnet);
    await deploySite(cluster);
    await sh(cluster, 'h1', `skep address add ${address}`);
    for (const isLeader of [false, true]) {
      const results = [];
      for (let count = 0; count < rounds; count++) results.push(await round(cluster, address, isLeader));
      for (const [place, program] of ['Skep', 'keepalived'].entries()) {
        const sorted = results.map((seconds) => seconds[place] ?? 0).sort((left, right) => left - right);
        console.log(
          `${isLeader ? 'leader' : 'follower'} lost, ${program}: ${sorted.map((one) => one.toFixed(1)).join(' ')} s`,
        );
      }
    }
  } finally {
    await cluster.close();
  }
}

const [first = '5', ...addresses] = process.argv.slice(2);
if (first === 'visit') console.log(JSON.stringify(await Promise.all(addresses.map(lastFailureMs))));
else await measure(Number(first));
