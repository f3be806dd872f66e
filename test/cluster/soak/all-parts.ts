import { once } from 'node:events';
import { rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { CLIENT_HOST } from '../../../cli/playground/core/names.ts';
import { spawnInHost } from '../../../cli/playground/playground.ts';
import type { ServiceRun } from '../../../lib/domain/generated/objects.ts';
import type { TrialCluster } from '../network-changes.ts';
import { awaitUp, eventually, requireSkep, serviceOf, skep } from '../test-cluster.ts';

const SHOP = 'shop';
const DOMAIN = 'shop.internal';
const REPORT = 'report';
const MAX_REPLICAS = 4;
const MINUTE_MS = 60_000;
const RECORD_START = ['sh', '-c', 'echo started >>/data/starts; exec /bin/hello-web'];

/** Sends requests to all nodes until the file `$1.stop` exists. Writes a log like test/cluster/traffic/load.c. */
const SEND_REQUESTS = `log=$1; pause=$2; shift 2
while [ ! -e "$log.stop" ]; do
  for node in "$@"; do
    start=$(date +%s%3N)
    status=$(curl --silent --insecure --max-time 10 --output /dev/null --write-out '%{http_code}' \\
      --resolve "${DOMAIN}:443:\${node#*=}" "https://${DOMAIN}/") || status="ETIMEDOUT-curl-$?"
    [ "$status" = 200 ] || echo "F $start $(date +%s%3N) new \${node%=*} - $status" >>"$log"
  done
  sleep "$pause"
done`;

/** Services that use volumes, domains, schedules and autoscaling, and a client that sends requests to the domain. */
export interface AllParts {
  /** Removes the services and their volumes, and returns problems. */
  remove(): Promise<readonly string[]>;
  close(): void;
}

/** Creates the services, and waits until the load has scaled one of them. */
export async function createAllParts({ cluster }: TrialCluster, pauseMs: number): Promise<AllParts> {
  const create = (...words: readonly string[]) =>
    // Another network would cause a permanent bridge on each node.
    requireSkep(cluster, 'h1', 'service', 'create', '--detach', '--network', 'front', '--name', ...words);
  const scaling = [
    '--min-replicas',
    '1',
    '--max-replicas',
    String(MAX_REPLICAS),
    '--target-requests',
    '20/m',
  ];
  const mount = ['--mount', `type=volume,source=${SHOP},target=/data`];
  const health = [
    '--health-cmd',
    'wget -q -O /dev/null http://127.0.0.1:8080/',
    '--health-start-interval',
    '200ms',
  ];
  await create(
    SHOP,
    ...scaling,
    ...mount,
    ...health,
    '--domain',
    `${DOMAIN}:8080`,
    'hello-web:1',
    ...RECORD_START,
  );
  await create(REPORT, '--schedule', '* * * * *', 'hello-web:1', 'true');
  await awaitUp(cluster, SHOP, 1);
  const nodes = cluster.state.hosts
    .filter(({ host }) => host !== CLIENT_HOST)
    .map(({ host, address }) => `${host}=${address}`);
  const log = join(cluster.folder, 'logs', `${CLIENT_HOST}.domain`);
  const client = await spawnInHost(cluster.name, CLIENT_HOST, [
    'sh',
    '-c',
    SEND_REQUESTS,
    'sh',
    log,
    String(pauseMs / 1_000),
    ...nodes,
  ]);
  const ended = once(client, 'exit');
  await awaitUp(cluster, SHOP, MAX_REPLICAS);
  return {
    remove: async () => {
      // Killing the client would leave its shell, which runs in the namespaces of the host.
      await writeFile(`${log}.stop`, '');
      await ended;
      await rm(`${log}.stop`);
      const { runs } = await serviceOf(cluster, REPORT);
      await requireSkep(cluster, 'h1', 'service', 'rm', SHOP, REPORT);
      for (const host of cluster.hosts) {
        // A volume is in use until its last task has ended.
        await eventually(`the volume of ${host} is removed`, async () => {
          const { exitCode, stderr } = await skep(cluster, host, 'volume', 'rm', '--force', SHOP);
          // A manager without the volume lists the nodes that have it.
          return exitCode === 0 || stderr.includes('several nodes have') ? '' : stderr;
        });
      }
      return irregularRuns(runs?.items ?? []);
    },
    close: () => void client.kill(),
  };
}

/** Returns gaps in the schedule. There must be one run in each minute. */
function irregularRuns(runs: readonly ServiceRun[]): readonly string[] {
  const planned = runs.map(({ plannedAtMs }) => plannedAtMs);
  return planned.flatMap((timeMs, place) => {
    const sinceLastMs = timeMs - (planned[place - 1] ?? timeMs - MINUTE_MS);
    const time = new Date(timeMs).toISOString();
    return sinceLastMs === MINUTE_MS
      ? []
      : [`the run of ${time} is ${sinceLastMs / 1_000} s after the last one`];
  });
}
