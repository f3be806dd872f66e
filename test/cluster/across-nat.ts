import assert from 'node:assert/strict';
import { join } from 'node:path';
import { requireCommand } from '../../playground/command.ts';
import { CLIENT_HOST } from '../../playground/core/names.ts';
import { outerAddress } from '../../playground/core/nat.ts';
import { execInHost } from '../../playground/playground.ts';
import { PATIENCE } from '../harness/patience.ts';
import { awaitUp, eventually, logOf, requireSkep, type TestCluster } from './test-cluster.ts';

const MANAGER = 'h1';
const REQUEST_TIMEOUT_S = String(2 * PATIENCE);

/** Returns the port that the service of a host publishes. */
export function portOf(host: string): string {
  return String(8080 + Number(host.slice(1)));
}

/** Waits until the output of a command on a host contains the text. */
async function awaitOutput(cluster: TestCluster, host: string, argv: readonly string[], text: string) {
  await eventually(`${argv.join(' ')} on ${host}`, async () => {
    const { stdout, stderr } = await execInHost(cluster.name, host, argv, { timeoutMs: 30_000 * PATIENCE });
    return stdout.includes(text) ? '' : `no "${text}" in: ${stdout}${stderr}`;
  });
}

function request(address: string): readonly string[] {
  return [
    'busybox',
    'timeout',
    REQUEST_TIMEOUT_S,
    'busybox',
    'wget',
    '-q',
    '-O',
    '-',
    `http://${address}/name`,
  ];
}

/** Runs the service `on-HOST` on a host, from an image that only `source` has. It answers with its name. */
export async function startFromImageOf(cluster: TestCluster, host: string, source: string): Promise<void> {
  const name = `on-${host}`;
  const archive = join(cluster.folder, `${name}.tar`);
  const script = `mkdir -p "$0/bin" "$0/www"; cp /bin/busybox "$0/bin"; echo "$2" > "$0/www/name"; tar -C "$0" -cf "$1" .`;
  await requireCommand(['sh', '-ec', script, join(cluster.folder, name), archive, name]);
  await requireSkep(cluster, source, 'image', 'import', archive, `${name}:1`);
  await requireSkep(
    cluster,
    MANAGER,
    ...['service', 'create', '--detach', '--no-resolve-image', '--name', name, '--network', 'shop'],
    ...['--constraint', `node.hostname==${host}`, '--publish', `${portOf(host)}:80`],
    ...[`${name}:1`, 'busybox', 'sh', '-c', `echo started ${name}; exec busybox httpd -f -h /www`],
  );
  await awaitUp(cluster, name, 1);
}

/** Checks that the service of `target` answers on `entry`: to that node itself, and to the client if it can get there. */
export async function checkPublishedPort(cluster: TestCluster, entry: string, target: string): Promise<void> {
  const port = portOf(target);
  await awaitOutput(cluster, entry, request(`127.0.0.1:${port}`), `on-${target}`);
  if (cluster.state.nat?.[entry] === 'masquerade') return;
  await awaitOutput(
    cluster,
    CLIENT_HOST,
    request(`${outerAddress(cluster.state, entry)}:${port}`),
    `on-${target}`,
  );
}

/** Checks that `host` and its task reach the service of `target` at the public address of `entry`. */
export async function checkPublicAddress(cluster: TestCluster, host: string, entry: string, target: string) {
  const argv = request(`${outerAddress(cluster.state, entry)}:${portOf(target)}`);
  await awaitOutput(cluster, host, argv, `on-${target}`);
  await awaitOutput(cluster, MANAGER, ['skep', 'exec', `on-${host}.1`, ...argv], `on-${target}`);
}

/** Checks with `exec` that the task of `host` finds the service of `target` by its name. */
export async function checkNames(cluster: TestCluster, host: string, target: string): Promise<void> {
  const argv = ['skep', 'exec', `on-${host}.1`, ...request(`on-${target}`)];
  await awaitOutput(cluster, MANAGER, argv, `on-${target}`);
}

export async function checkLogs(cluster: TestCluster, host: string): Promise<void> {
  const [task] = await awaitUp(cluster, `on-${host}`, 1);
  await eventually(`the log of ${host}`, async () => {
    const log = await logOf(cluster, task?.id ?? '');
    return log === `started on-${host}\n` ? '' : `it is "${log}"`;
  });
}

/** Moves a volume from the first host through the others, and compares its content on each. */
export async function checkVolumeMoves(cluster: TestCluster, [first = '', ...others]: readonly string[]) {
  const file = '/var/lib/skep/volumes/data/data/file';
  const digestOn = async (host: string, before = ':') => {
    const { exitCode, stdout, stderr } = await execInHost(cluster.name, host, [
      'sh',
      '-ec',
      `${before}; md5sum ${file}`,
    ]);
    assert.equal(exitCode, 0, stderr);
    return stdout;
  };
  await requireSkep(cluster, MANAGER, 'volume', 'create', 'data', '--node', first);
  const digest = await digestOn(first, `head -c 300000 /dev/urandom > ${file}`);
  for (const host of others) {
    await requireSkep(cluster, MANAGER, 'volume', 'move', 'data', '--to', host);
    assert.equal(await digestOn(host), digest);
  }
}
