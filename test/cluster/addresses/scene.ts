// A site on all hosts, and what the kernels and a visitor say about an address.

import assert from 'node:assert/strict';
import { CLIENT_HOST } from '../../../playground/core/names.ts';
import { execInHost } from '../../../playground/playground.ts';
import { ask, eventually, requireSkep, type TestCluster } from '../test-cluster.ts';

export const DOMAIN = 'web.localhost';

export async function sh({ name }: TestCluster, host: string, script: string): Promise<string> {
  const { exitCode, stdout, stderr } = await execInHost(name, host, ['sh', '-ec', script]);
  assert.equal(exitCode, 0, `${script}: ${stderr}`);
  return stdout.trim();
}

export async function deploySite(cluster: TestCluster): Promise<void> {
  const line = `service create --quiet --no-resolve-image --name web --mode global -p 8080:8080 --domain ${DOMAIN}:8080`;
  // The image's own command only listens on IPv4.
  await requireSkep(
    cluster,
    'h1',
    ...`${line} --stop-signal KILL hello-web:1 httpd -f -p 8080 -h /www`.split(' '),
  );
}

/** Returns the hosts whose kernels have the address. */
export async function holdersOf(cluster: TestCluster, address: string): Promise<readonly string[]> {
  const found = await Promise.all(
    cluster.hosts.map((host) => sh(cluster, host, `ip -o address show to ${address}`).catch(() => '')),
  );
  return cluster.hosts.filter((_, place) => found[place] !== '');
}

/** Requests the domain and the published port. */
export async function visit(cluster: TestCluster, address: string): Promise<string> {
  const host = address.includes(':') ? `[${address}]` : address;
  const curl = "curl -gksSf -m 2 --noproxy '*' -o /dev/null";
  return sh(cluster, CLIENT_HOST, `${curl} -H Host:${DOMAIN} https://${host}/; ${curl} http://${host}:8080/`);
}

export async function rowOf(cluster: TestCluster, address: string, host = 'h1') {
  const { addresses } = await ask(cluster, (call) => call.listAddresses({}), host);
  return addresses.find((row) => row.address === address) ?? assert.fail(`${address} is not listed`);
}

export function untilAllStandBy(cluster: TestCluster, address: string): Promise<void> {
  return eventually('all nodes can take the address', async () => {
    const row = await rowOf(cluster, address);
    return row.state === 'ready' && row.standbyNames.length === cluster.hosts.length - 1
      ? ''
      : JSON.stringify(row);
  });
}
