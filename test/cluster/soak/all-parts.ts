import { once } from 'node:events';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { openRuns } from '../../../lib/schedules/runs.ts';
import { SCALE_DOWN_WINDOW_MS } from '../../../manager/orchestrator/autoscale.ts';
import { CLIENT_HOST } from '../../../playground/core/names.ts';
import { execInHost, spawnInHost } from '../../../playground/playground.ts';
import { placeOf } from '../counting-service.ts';
import type { TrialEvent } from '../network-verdict.ts';
import { awaitUp, eventually, pause, requireSkep, serviceOf, type TestCluster } from '../test-cluster.ts';
import { scheduleProblems } from './scheduled-runs.ts';
import { missingLines, readLines, removeVolumes, WRITE_LINE } from './volume-writes.ts';

/** Scales itself, and has a domain and a volume on each node. */
const SHOP = 'shop';
const DOMAIN = 'shop.internal';
/** Has one task, which continuously writes to its volume. */
const JOURNAL = 'journal';
/** Runs every minute. */
const REPORT = 'report';
const MAX_REPLICAS = 4;
/** With these settings, the requests of the client need all replicas. */
const SCALING = ['--max-replicas', String(MAX_REPLICAS), '--target-requests', '20/m'];
/** The settings that leave one replica. The load only does so after five minutes without a fault. */
const SCALE_DOWN = { load: ['--target-requests', '100/s'], limit: ['--max-replicas', '1'] };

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

/** What has been checked, in all lifetimes of the services. */
export function newPartCounts() {
  return { writes: 0, lostWrites: 0, moves: 0, runs: 0, succeededRuns: 0, scaledDown: { load: 0, limit: 0 } };
}
type PartCounts = ReturnType<typeof newPartCounts>;

export function formatPartCounts(counts: PartCounts): string {
  const { writes, lostWrites, moves, runs, succeededRuns, scaledDown } = counts;
  return [
    `volumes: ${writes} acknowledged writes, ${lostWrites} lost; ${moves} moves`,
    `schedule: ${runs} runs, ${succeededRuns} succeeded`,
    `autoscaling: down and up again ${scaledDown.load} times for the load, ${scaledDown.limit} times for a limit`,
  ].join('\n');
}

/** Services that use volumes, domains, schedules and autoscaling, and a client that sends requests to the domain. */
export interface AllParts {
  /** Moves the service with one task to the next host, while it writes. */
  move(): Promise<void>;
  /** Lets the autoscaled service shrink to one task and grow again, while it gets requests. */
  scaleDownAndUp(cause: keyof typeof SCALE_DOWN): Promise<void>;
  /** Checks and removes the services and their volumes, and returns problems. */
  remove(faults: readonly TrialEvent[]): Promise<readonly string[]>;
  close(): void;
}

/** Tasks record what they have done in the folder `records`, which is outside of the hosts. */
async function createServices(cluster: TestCluster, records: string): Promise<void> {
  // Another network would cause a permanent bridge on each node.
  const common = ['--detach', '--network', 'front', '--mount', `type=bind,source=${records},target=/records`];
  const create = (name: string, flags: readonly string[], script: string) =>
    requireSkep(
      cluster,
      'h1',
      'service',
      'create',
      '--name',
      name,
      ...common,
      ...flags,
      'hello-web:1',
      'sh',
      '-c',
      script,
    );
  const shop = [
    ...SCALING,
    ...['--mount', `source=${SHOP},target=/data`, '--env', 'ACKNOWLEDGED=/records/{{.Node.Hostname}}'],
    ...['--health-cmd', 'wget -q -O /dev/null http://127.0.0.1:8080/', '--health-start-interval', '200ms'],
    ...['--domain', `${DOMAIN}:8080`],
  ];
  const journal = [
    ...['--mount', `source=${JOURNAL},target=/data`, '--env', `ACKNOWLEDGED=/records/${JOURNAL}`],
    ...['--stop-signal', 'SIGKILL'],
  ];
  const report = ['--schedule', '* * * * *', '--schedule-history', '100'];
  await create(SHOP, shop, `${WRITE_LINE}; exec /bin/hello-web`);
  await create(JOURNAL, journal, `while :; do ${WRITE_LINE}; sleep 0.2; done`);
  await create(REPORT, report, `date +%s >>/records/${REPORT}`);
}

async function checkVolumes(
  cluster: TestCluster,
  records: string,
  counts: PartCounts,
): Promise<readonly string[]> {
  const volumes = [
    { volume: JOURNAL, host: await placeOf(cluster, JOURNAL), record: JOURNAL },
    ...cluster.hosts.map((host) => ({ volume: SHOP, host, record: host })),
  ];
  const problems: string[] = [];
  for (const { volume, host, record } of volumes) {
    const acknowledged = await readLines(join(records, record));
    const { length: lost } = await missingLines(cluster, host, volume, acknowledged);
    counts.writes += acknowledged.length;
    counts.lostWrites += lost;
    if (lost > 0) problems.push(`volume ${volume} on ${host} lost ${lost} of ${acknowledged.length} writes`);
    if (volume === JOURNAL && acknowledged.length === 0) problems.push(`nothing was written to ${volume}`);
  }
  return problems;
}

async function checkRuns(
  cluster: TestCluster,
  records: string,
  counts: PartCounts,
  faults: readonly TrialEvent[],
): Promise<readonly string[]> {
  let service = await serviceOf(cluster, REPORT);
  await eventually('the scheduled runs have ended', async () => {
    service = await serviceOf(cluster, REPORT);
    const { items = [], nextAtMs = 0 } = service.runs ?? {};
    // Even a short trial needs one run that is not excused by a fault.
    const hasSuccess = counts.succeededRuns > 0 || items.some(({ state }) => state === 'succeeded');
    const isIdle = openRuns(service).length === 0 && nextAtMs > Date.now();
    return hasSuccess && isIdle ? '' : `they are ${JSON.stringify(service.runs)}`;
  });
  const { createdAtMs, runs = { plannedBy: '', items: [] } } = service;
  const executionsMs = (await readLines(join(records, REPORT))).map((seconds) => Number(seconds) * 1_000);
  counts.runs += runs.items.length;
  counts.succeededRuns += runs.items.filter(({ state }) => state === 'succeeded').length;
  return scheduleProblems({ createdAtMs, runs, executionsMs, faults });
}

/** The first task can be running before HAProxy has started on all nodes. */
async function awaitDomain(cluster: TestCluster): Promise<void> {
  for (const { host, address } of cluster.state.hosts.filter(({ host }) => host !== CLIENT_HOST)) {
    const curl = ['curl', '--silent', '--fail', '--insecure', '--resolve', `${DOMAIN}:443:${address}`];
    await eventually(`${host} answers for ${DOMAIN}`, async () => {
      const { exitCode } = await execInHost(cluster.name, CLIENT_HOST, [...curl, `https://${DOMAIN}/`]);
      return exitCode === 0 ? '' : `curl ended with ${exitCode}`;
    });
  }
}

/** Creates the services, and waits until the load has scaled one of them. */
export async function createAllParts(
  cluster: TestCluster,
  pauseMs: number,
  counts: PartCounts,
): Promise<AllParts> {
  const manage = (...words: readonly string[]) => requireSkep(cluster, 'h1', 'service', ...words);
  const records = await mkdtemp(join(cluster.folder, 'records-'));
  await createServices(cluster, records);
  await awaitUp(cluster, JOURNAL, 1);
  await awaitUp(cluster, SHOP, 1);
  await awaitDomain(cluster);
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
    move: async () => {
      const { hosts } = cluster;
      const next = hosts[(hosts.indexOf(await placeOf(cluster, JOURNAL)) + 1) % hosts.length] ?? '';
      await manage('move', JOURNAL, '--to', next);
      const host = await placeOf(cluster, JOURNAL);
      if (host !== next) throw new Error(`${JOURNAL} runs on ${host} after its move to ${next}`);
      counts.moves++;
    },
    scaleDownAndUp: async (cause) => {
      await manage('update', '--detach', ...SCALE_DOWN[cause], SHOP);
      if (cause === 'load') await pause(SCALE_DOWN_WINDOW_MS);
      await awaitUp(cluster, SHOP, 1);
      await manage('update', '--detach', ...SCALING, SHOP);
      await awaitUp(cluster, SHOP, MAX_REPLICAS);
      counts.scaledDown[cause]++;
    },
    remove: async (faults) => {
      // Killing the client would leave its shell, which runs in the namespaces of the host.
      await writeFile(`${log}.stop`, '');
      await ended;
      await rm(`${log}.stop`);
      const wrongRuns = await checkRuns(cluster, records, counts, faults);
      const lostWrites = await checkVolumes(cluster, records, counts);
      await manage('rm', SHOP, JOURNAL, REPORT);
      await removeVolumes(cluster, [SHOP, JOURNAL]);
      return [...wrongRuns, ...lostWrites];
    },
    close: () => void client.kill(),
  };
}
