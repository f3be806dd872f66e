import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { copyFile, mkdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, before, describe, it } from 'node:test';
import { projectRoot } from '../../platform/project.ts';
import { requireCommand } from '../../playground/command.ts';
import { CLIENT_HOST } from '../../playground/core/names.ts';
import { execInHost } from '../../playground/playground.ts';
import { seriesOf } from '../docker-clients/prometheus.ts';
import { makeFolder } from '../harness/folder.ts';
import { type ExampleImages, prepareExamples } from './example-images.ts';
import {
  awaitUp,
  bringUp,
  eventually,
  isUp,
  skip as needsRoot,
  pause,
  requireSkep,
  serviceOf,
  type TestCluster,
  tasksOf,
} from './test-cluster.ts';

const SERVERS = ['nginx-light', 'redis-server', 'postgresql-15', 'dnsmasq-base', 'prometheus'];
const hasPackages = spawnSync('apt-cache', ['show', ...SERVERS]).status === 0;
const hasDig = spawnSync('dig', ['-v']).error === undefined;
const skip = needsRoot || (hasPackages && hasDig ? false : 'needs dig, apt and its list of Debian packages');

const PSQL = ['/usr/lib/postgresql/15/bin/psql', '-U', 'postgres', '-tA'];
/** Nodes must remember an idle connection for longer than this time. */
const LEAST_IDLE_SECONDS = 30 * 60;

const DNS_DOCKERFILE = `FROM unpacker:12 AS packages
RUN --mount=type=bind,source=packages,target=/packages lay-out /packages /out
FROM scratch
COPY --from=packages /out/ /
RUN echo 'root:x:0:0:root:/root:/bin/sh' > /etc/passwd
`;
const DNS_PORT = 5353;
const DNS_ANSWER = '192.0.2.7';
const MIN_REQUESTS = 30;
const CONCURRENT_CLIENTS = 3;
const DNSMASQ = [
  ...['/usr/sbin/dnsmasq', '--keep-in-foreground', '--user=root', '--no-resolv', '--no-hosts', '--port=53'],
  ...[`--address=/example.test/${DNS_ANSWER}`, '--pid-file=', '--log-facility=-'],
];

/** Images are built on the first host; most servers run on the second. */
const ON_FIRST = ['--constraint', 'node.hostname==h1'];
const ON_SECOND = ['--constraint', 'node.hostname==h2'];
/** The command of tasks in which the test runs other commands. */
const IDLE = ['sh', '-c', 'while sleep 1000; do :; done'];

let cluster: TestCluster;
let examples: ExampleImages;
let metricsFiles: string;

/** Creates the token and certificate for Prometheus with the commands of the example. */
async function makeMetricsFiles(): Promise<string> {
  const folder = makeFolder();
  const readme = await readFile(join(projectRoot(), 'cluster-examples', 'monitoring', 'README.md'), 'utf8');
  const commands = readme.match(/^ {4}.*openssl (?:.*\\\n)*.*$/gm) ?? [];
  assert.equal(commands.length, 2, 'the README tells how to make a token and a certificate');
  await requireCommand(['sh', '-ec', `cd "$0"; ${commands.join('\n')}`, folder]);
  return folder;
}

function metricsOptions(folder: string): readonly string[] {
  const files = { cert: 'metrics.crt', key: 'metrics.key', 'token-file': 'metrics.token' };
  const options = Object.entries(files).flatMap(([name, file]) => [`--metrics-${name}`, join(folder, file)]);
  return ['--metrics', '0.0.0.0:9323', ...options];
}

/** Makes Prometheus read metrics every second and raise alerts after a second. */
async function useShortIntervals(example: string): Promise<void> {
  const everySecond = { 'prometheus.yml': /\b15s\b/g, 'alerts.yml': /(?<=for: )\w+/g };
  for (const [file, pause] of Object.entries(everySecond)) {
    const path = join(examples.folderOf(example), file);
    const text = await readFile(path, 'utf8');
    assert.match(text, pause);
    await writeFile(path, text.replace(pause, '1s'));
  }
}

const hostAddress = (host: string): string =>
  cluster.state.hosts.find((candidate) => candidate.host === host)?.address ?? '';
/** Prepares an image of a DNS server that has one name. */
async function prepareDnsServer(): Promise<void> {
  await mkdir(examples.folderOf('dnsmasq'));
  await writeFile(join(examples.folderOf('dnsmasq'), 'Dockerfile'), DNS_DOCKERFILE);
  const leftOut = 'perl-base,debconf,adduser,passwd,init-system-helpers';
  examples.fetch(
    'dnsmasq',
    `../from-debian/fetch-packages.sh --leave-out ${leftOut} packages dnsmasq-base busybox-static`,
  );
}

function service(...words: string[]): Promise<string> {
  return requireSkep(cluster, 'h1', 'service', 'create', '--quiet', ...words);
}

/** Runs a program in the running task of a service. */
function runInTask(task: string, ...words: readonly string[]): Promise<string> {
  return requireSkep(cluster, 'h1', 'exec', task, ...words);
}

async function runningTask(name: string): Promise<string> {
  const [task, ...others] = (await tasksOf(cluster, name)).filter(isUp);
  assert.ok(task !== undefined && others.length === 0, `one task of ${name} runs`);
  return task.id;
}

/** Returns the connections to a port that the kernel of a host tracks. */
async function tracked(host: string, port: number): Promise<readonly string[]> {
  const { stdout } = await execInHost(cluster.name, host, ['cat', '/proc/net/nf_conntrack']);
  return stdout.split('\n').filter((line) => line.includes(`dport=${port} `) && line.includes('ESTABLISHED'));
}

describe('servers from Debian packages', { skip }, () => {
  before(async () => {
    metricsFiles = await makeMetricsFiles();
    const daemonOptions = metricsOptions(metricsFiles);
    cluster = await bringUp('examples', { managers: 1, workers: 2, daemonOptions });
    examples = await prepareExamples(cluster);
    for (const name of ['nginx', 'redis', 'postgresql', 'node-web', 'monitoring'])
      await examples.fetchOne(name);
    await prepareDnsServer();
    await requireSkep(cluster, 'h1', 'network', 'create', '--driver', 'overlay', 'back');
    await examples.buildUnpacker();
  });
  after(async () => {
    await examples?.settled();
    await cluster?.close();
  });

  it('nginx logs the client address for requests through any node', async () => {
    await examples.buildOne('nginx', 'nginx:1');
    await service('--name', 'web', '--publish', '80:80', ...ON_SECOND, 'nginx:1');
    for (const host of cluster.hosts) {
      const url = `http://${hostAddress(host)}/whoami?through=${host}`;
      const { stdout } = await execInHost(cluster.name, CLIENT_HOST, ['curl', '-s', url]);
      assert.match(stdout, new RegExp(`^client=${hostAddress(CLIENT_HOST)} server=`), `through ${host}`);
    }
    await eventually('the log of nginx', async () => {
      const log = await requireSkep(cluster, 'h1', 'service', 'logs', '--raw', 'web');
      const seen = cluster.hosts.map((host) => new RegExp(`^(\\S+) .*through=${host} `, 'm').exec(log)?.[1]);
      return seen.every((address) => address === hostAddress(CLIENT_HOST)) ? '' : seen.join();
    });
  });

  it('Redis stores values from a task on another node, which finds it by its service name', async () => {
    await examples.buildOne('redis', 'redis:7');
    await service('--name', 'cache', '--network', 'back', ...ON_SECOND, 'redis:7');
    await service(
      '--name',
      'client',
      '--network',
      'back',
      '--no-healthcheck',
      ...ON_FIRST,
      'redis:7',
      ...IDLE,
    );
    const ask = (...words: string[]) => runInTask('client.1', 'redis-cli', '-h', 'cache', ...words);
    assert.equal((await ask('set', 'greeting', 'hello')).trim(), 'OK');
    assert.equal((await ask('get', 'greeting')).trim(), 'hello');
    assert.equal((await runInTask('cache.1', 'redis-cli', 'get', 'greeting')).trim(), 'hello');
  });

  it('PostgreSQL keeps its data in a named volume after a restart', async () => {
    await examples.buildOne('postgresql', 'postgresql:15');
    await service(
      ...['--name', 'database', '--network', 'back', '--env', 'POSTGRES_PASSWORD=secret', ...ON_SECOND],
      ...['--mount', 'type=volume,source=database,target=/var/lib/postgresql/data', 'postgresql:15'],
    );
    const first = await runningTask('database');
    await runInTask(
      'database.1',
      ...PSQL,
      '-c',
      'create table kept (value int)',
      '-c',
      'insert into kept values (42)',
    );
    await requireSkep(cluster, 'h1', 'service', 'update', '--quiet', '--force', 'database');
    assert.notEqual(await runningTask('database'), first);
    assert.equal((await runInTask('database.1', ...PSQL, '-c', 'select value from kept')).trim(), '42');
  });

  it('PostgreSQL keeps an idle connection through its virtual address', async () => {
    await service(
      '--name',
      'psql',
      '--network',
      'back',
      '--no-healthcheck',
      ...ON_FIRST,
      'postgresql:15',
      ...IDLE,
    );
    const vip = (await serviceOf(cluster, 'database')).endpoint?.vips[0]?.address ?? '';
    assert.notEqual(vip, '');
    // Sends a query, stays idle until the test creates a file, and sends it again with the same connection.
    const script = `(echo 'select pg_backend_pid();'; while [ ! -e /tmp/go ]; do sleep 0.1; done;
      echo 'select pg_backend_pid();') | PGPASSWORD=secret /usr/lib/postgresql/15/bin/psql -h database -U postgres -tA -v ON_ERROR_STOP=1`;
    const session = requireSkep(cluster, 'h1', 'exec', 'psql.1', 'sh', '-c', script);
    const entries = async () => ({ client: await tracked('h1', 5432), server: await tracked('h2', 5432) });
    await eventually('both nodes report the connection', async () => {
      const { client, server } = await entries();
      return client.length > 0 && server.length > 0 ? '' : JSON.stringify({ client, server });
    });
    await pause(2_000);
    const { client, server } = await entries();
    assert.ok(
      client.every((line) => line.includes(`dst=${vip} `)),
      'the connection goes through the virtual address',
    );
    for (const line of [...client, ...server]) {
      // Such as "ipv4 2 tcp 6 431998 ESTABLISHED …", with the remaining seconds of an idle connection.
      const seconds = Number(line.trim().split(/\s+/)[4]);
      assert.ok(seconds > LEAST_IDLE_SECONDS, `${seconds} s are left of ${line}`);
    }
    await requireSkep(cluster, 'h1', 'exec', 'psql.1', 'sh', '-c', ': >/tmp/go');
    const [first, second, ...others] = (await session).trim().split('\n');
    assert.equal(others.length, 0);
    assert.equal(second, first, 'the same backend answered after the idle time');
    assert.match(first ?? '', /^\d+$/);
  });

  it('a Node.js service responds, and exits with 0 when it is stopped', async () => {
    await examples.buildOne('node-web', 'node-web:1');
    await service('--name', 'node-web', '--network', 'back', ...ON_FIRST, 'node-web:1');
    const ask = ['wget', '-q', '-O', '-', 'http://node-web:8080/'];
    assert.equal(JSON.parse(await runInTask('node-web.1', ...ask)).answers, 1);
    const id = await runningTask('node-web');
    await requireSkep(cluster, 'h1', 'service', 'scale', '--detach=false', 'node-web=0');
    const ended = (await tasksOf(cluster, 'node-web')).find((task) => task.id === id);
    assert.equal(ended?.status.container?.exitCode ?? 0, 0);
  });

  it('the example stacks work: a voting app, a reverse proxy and an agent on each node', async () => {
    const images = [
      ...[['node-web', 'node-web:1'] as const, ['nginx', 'nginx:1'] as const],
      ...[['redis', 'redis:7'] as const, ['postgresql', 'postgresql:15'] as const],
    ];
    for (const [name, reference] of images) await examples.buildOne(name, reference);
    await writeFile(join(examples.folderOf('voting-app'), 'password.txt'), 'swordfish\n');
    const stacks = { votes: 'voting-app', edge: 'reverse-proxy', agents: 'node-agent' };
    for (const [stack, example] of Object.entries(stacks)) {
      const file = join(examples.folderOf(example), 'stack.yml');
      await requireSkep(cluster, 'h1', 'stack', 'deploy', '--quiet', '-c', file, stack);
    }
    const fetchFrom = async (host: string, path: string, ...words: readonly string[]) => {
      const argv = ['curl', '-sS', '--fail', ...words, `http://${hostAddress(host)}:${path}`];
      return (await execInHost(cluster.name, CLIENT_HOST, argv)).stdout;
    };
    for (const choice of ['cats', 'dogs', 'cats']) {
      assert.match(
        await fetchFrom('h2', '5000/', '-d', `choice=${choice}`),
        new RegExp(`voted for ${choice}`),
      );
    }
    await eventually('the votes are counted', async () => {
      const result = (await fetchFrom('h3', '5001/')).trim();
      return result === '{"cats":2,"dogs":1}' ? '' : result;
    });
    assert.equal(JSON.parse(await fetchFrom('h2', '8088/app/')).answers, 1);
    for (const host of cluster.hosts) {
      assert.match(await fetchFrom(host, '9100/metrics'), new RegExp(`node_load1\\{node="${host}"\\} \\d`));
    }
    await requireSkep(cluster, 'h1', 'stack', 'rm', ...Object.keys(stacks));
  });

  it('Prometheus finds all nodes, and raises an alert for a missing task', async () => {
    await examples.buildOne('monitoring', 'prometheus:2');
    await useShortIntervals('monitoring');
    const folder = examples.folderOf('monitoring');
    for (const file of ['metrics.token', 'metrics.crt'])
      await copyFile(join(metricsFiles, file), join(folder, file));
    await requireSkep(
      cluster,
      'h1',
      'stack',
      'deploy',
      '--quiet',
      '-c',
      join(folder, 'stack.yml'),
      'monitoring',
    );
    const configuration = ['check', 'config', '/etc/prometheus/prometheus.yml'];
    await runInTask('monitoring_prometheus.1', '/usr/bin/promtool', ...configuration);
    const address = `${hostAddress('h1')}:9090`;
    await eventually('every node is scraped', async () => {
      const up = (await seriesOf(address, 'up == 1')).map(({ node }) => node).sort();
      return up.join() === cluster.hosts.join() ? '' : up.join();
    });
    await service('--detach', '--name', 'lacking', '--constraint', 'node.hostname==nowhere', 'prometheus:2');
    const firing = 'ALERTS{alertname="SkepServiceBelowWanted",alertstate="firing"}';
    await eventually('the alert', async () => {
      const about = (await seriesOf(address, firing)).map(({ service: name }) => name);
      return about.includes('lacking') ? '' : `alerts about ${about.join()}`;
    });
    assert.match(await (await fetch(`http://${address}/consoles/skep.html`)).text(), /<title>Skep<\/title>/);
    await requireSkep(cluster, 'h1', 'service', 'rm', 'lacking');
    await requireSkep(cluster, 'h1', 'stack', 'rm', 'monitoring');
  });

  it('an update of a DNS server loses no requests', async (t) => {
    await examples.build('dnsmasq', 'dnsmasq:2');
    await service(
      ...['--name', 'names', '--replicas', '3', '--publish', `${DNS_PORT}:53/udp`],
      ...['--update-monitor', '100ms', '--drain', '1s', '--stop-grace-period', '2s', 'dnsmasq:2', ...DNSMASQ],
    );
    const before = new Set((await awaitUp(cluster, 'names', 3)).map(({ id }) => id));
    const ended = join(cluster.folder, 'rolled');
    // Prints a word for each request: answered the first time, the second time, or never.
    const script = `while [ ! -e ${ended} ]; do for server in ${cluster.hosts.map(hostAddress).join(' ')}; do
      ask() { dig @$server -p ${DNS_PORT} +short +time=3 +tries=1 www.example.test; }
      first=$(ask)
      if [ "$first" = ${DNS_ANSWER} ]; then echo first
      elif [ "$(ask)" = ${DNS_ANSWER} ]; then echo second
      else echo "lost at $server: $first"; fi
      sleep 0.04; done; done`;
    const clients = Array.from({ length: CONCURRENT_CLIENTS }, () =>
      execInHost(cluster.name, CLIENT_HOST, ['sh', '-c', script], { timeoutMs: 120_000 }),
    );
    try {
      await requireSkep(cluster, 'h1', 'service', 'update', '--quiet', '--force', 'names');
    } finally {
      await writeFile(ended, '');
    }
    const words = (await Promise.all(clients)).flatMap(({ stdout }) => stdout.trim().split('\n'));
    const count = (wanted: string) => words.filter((word) => word === wanted).length;
    t.diagnostic(
      `${words.length} questions: ${count('first')} answered first time, ${count('second')} second time`,
    );
    const tasks = (await awaitUp(cluster, 'names', 3)).filter(({ id }) => before.has(id));
    assert.deepEqual(tasks, [], 'every task was replaced');
    assert.deepEqual(
      words.filter((word) => word !== 'first' && word !== 'second'),
      [],
    );
    assert.ok(words.length > MIN_REQUESTS, `only ${words.length} questions were asked`);
    assert.ok(count('second') * 10 <= words.length, `${count('second')} needed a second question`);
  });
});
