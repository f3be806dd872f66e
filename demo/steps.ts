import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import type { Task } from '../lib/domain/objects.ts';
import { SkepError } from '../lib/errors.ts';
import { projectRoot } from '../platform/project.ts';
import { requireCommand } from '../playground/command.ts';
import { CLIENT_HOST, spareAddress } from '../playground/core/names.ts';
import { connectControl } from '../playground/form.ts';
import { execInHost, type PlaygroundState, spawnInHost, stopHost } from '../playground/playground.ts';
import type { LoadSummary } from './core/answers.ts';
import type { Screen } from './screen.ts';

const PUBLISHED_PORT = 8080;
const DOMAIN = 'web.localhost';
/** Stands for the address of the swarm in lists of hosts. */
const SHARED = 'the shared address';
/** The time limit for a command, including convergence. */
const COMMAND_TIMEOUT_MS = 120_000;
const POLL_MS = 100;

/** The context that all steps of the demo share. */
export interface Stage {
  readonly screen: Screen;
  readonly playground: PlaygroundState;
  /** The directory of the image archives, with the same path on every host. */
  readonly folder: string;
  readonly signal: AbortSignal;
}

/** Ends the demo when a check fails. */
function requireThat(condition: boolean, failure: string): void {
  if (!condition) throw new SkepError('FAILED_PRECONDITION', failure);
}

/** Shows and runs a command on a host; returns its output, or ends the demo when it fails. */
async function runOn(stage: Stage, host: string, argv: readonly string[]): Promise<string> {
  stage.screen.command(argv);
  return runQuietlyOn(stage, host, argv);
}

async function runQuietlyOn(stage: Stage, host: string, argv: readonly string[]): Promise<string> {
  const result = await execInHost(stage.playground.name, host, argv, {
    timeoutMs: COMMAND_TIMEOUT_MS,
    signal: stage.signal,
  });
  const details = result.stderr.trim() || result.stdout.trim().split('\n').slice(-3).join(' | ');
  requireThat(result.exitCode === 0, `${argv.join(' ')} exited with ${result.exitCode}: ${details}`);
  return result.stdout;
}

/** Returns the names of the hosts that have a daemon, except the host `without`. */
function clusterHosts(stage: Stage, without = ''): readonly string[] {
  return stage.playground.hosts
    .filter(({ role, host }) => role !== 'client' && host !== without)
    .map(({ host }) => host);
}

/** Returns the path of the root certificate of the cluster's web sites. */
function rootPath({ folder }: Stage): string {
  return join(folder, 'root.pem');
}

function addressOf(stage: Stage, host: string): string {
  if (host === SHARED) return spareAddress(stage.playground.subnet);
  return stage.playground.hosts.find((candidate) => candidate.host === host)?.address ?? '';
}

function clientCommand(targets: readonly string[], perSecond: number, count: number | undefined): string[] {
  // The client is in this directory: client.ts in the sources, client.js in the build.
  const extension = import.meta.url.endsWith('.ts') ? 'ts' : 'js';
  const script = fileURLToPath(new URL(`./client.${extension}`, import.meta.url));
  const bound = count === undefined ? [] : [String(count)];
  return [process.execPath, ...process.execArgv, script, targets.join(','), String(perSecond), ...bound];
}

/** Sends `count` requests from the client through the hosts in turn, and summarizes the responses. */
export async function sendRequests(
  stage: Stage,
  hosts: readonly string[],
  perSecond: number,
  count: number,
): Promise<LoadSummary> {
  const targets = hosts.map((host) => `${addressOf(stage, host)}:${PUBLISHED_PORT}`);
  const argv = clientCommand(targets, perSecond, count);
  return JSON.parse(await runQuietlyOn(stage, CLIENT_HOST, argv)) as LoadSummary;
}

/**
 * Starts a steady load from the client through the hosts in turn. With `isSecure`, it uses HTTPS, and accepts only
 * certificates that the cluster has signed for the domain.
 */
export async function startLoad(stage: Stage, hosts: readonly string[], perSecond: number, isSecure = false) {
  const targets = hosts.map((host) => {
    const address = addressOf(stage, host);
    return isSecure ? `${DOMAIN}=${address}` : `${address}:${PUBLISHED_PORT}`;
  });
  const trust = isSecure ? ['env', `NODE_EXTRA_CA_CERTS=${rootPath(stage)}`] : [];
  const argv = [...trust, ...clientCommand(targets, perSecond, undefined)];
  const child = await spawnInHost(stage.playground.name, CLIENT_HOST, argv);
  let output = '';
  let errors = '';
  child.stdout?.setEncoding('utf8').on('data', (text: string) => {
    output += text;
  });
  child.stderr?.setEncoding('utf8').on('data', (text: string) => {
    errors += text;
  });
  child.stdin?.on('error', () => undefined);
  const ended = new Promise<void>((resolve) => {
    child.once('close', () => resolve());
    child.once('error', () => resolve());
  });
  return {
    stop: async (): Promise<LoadSummary> => {
      child.stdin?.end();
      await ended;
      requireThat(output !== '', `the load generator exited without a summary: ${errors.trim()}`);
      return JSON.parse(output) as LoadSummary;
    },
  };
}

async function tasksOf(stage: Stage, service: string): Promise<readonly Task[]> {
  const request = { serviceReferences: [service], nodeReferences: [], desiredRunning: false };
  return (await connectControl(stage.playground.name, 'h1').listTasks(request)).tasks;
}

/** Returns the IDs of nodes by host name. */
async function nodeIds(stage: Stage): Promise<Readonly<Record<string, string>>> {
  const { nodes } = await connectControl(stage.playground.name, 'h1').listNodes({});
  return Object.fromEntries(nodes.map((node) => [node.description?.hostname ?? node.id, node.id]));
}

/** Polls until `condition` is true, and returns the elapsed milliseconds. `what` begins the message of a timeout. */
async function waitFor(
  stage: Stage,
  what: string,
  timeoutMs: number,
  condition: () => Promise<boolean>,
): Promise<number> {
  const startedAtMs = performance.now();
  for (;;) {
    stage.signal.throwIfAborted();
    if (await condition()) return performance.now() - startedAtMs;
    requireThat(performance.now() - startedAtMs < timeoutMs, `${what} within ${timeoutMs / 1_000} s`);
    await new Promise((resolve) => setTimeout(resolve, POLL_MS));
  }
}

const SERVICE = 'web';
const FIRST_REPLICAS = 6;
const REPLICAS = 12;
/** The load during updates. */
const REQUESTS_PER_SECOND = 50;
/** Enough requests to reach each of twelve replicas through the load balancer. */
const PROBE_REQUESTS = 150;
const PROBE_PER_SECOND = 150;
/** Noticing a dead host takes up to three heartbeats; the rest is for starting tasks in place of its own. */
const RECOVERY_TIMEOUT_MS = 60_000;
/** How long the load runs before and after an update, so that it covers the whole update. */
const MARGIN_MS = 1_000;

function firstReasons(summary: LoadSummary): string {
  return Object.entries(summary.reasons)
    .slice(0, 3)
    .map(([reason, count]) => `${count} × ${reason}`)
    .join('; ');
}

async function showNodes(stage: Stage): Promise<void> {
  const output = await runOn(stage, 'h1', ['skep', 'node', 'ls']);
  const lines = output.trim().split('\n');
  for (const line of lines) stage.screen.detail(line);
  const ready = lines.filter((line) => / Ready /.test(line)).length;
  const hosts = clusterHosts(stage).length;
  requireThat(ready === hosts, `${ready} of ${hosts} nodes are ready`);
  stage.screen.success(`${hosts} hosts, one swarm, all nodes ready`);
}

async function importImages(stage: Stage): Promise<void> {
  const script = join(projectRoot(), 'cluster-examples', 'hello-web', 'build-rootfs.sh');
  for (const version of ['1', '2']) {
    const archive = join(stage.folder, `hello-web-${version}.tar`);
    await requireCommand(['sh', script, archive, version]);
    const argv = ['skep', 'image', 'import', archive, `hello-web:${version}`];
    const change = ['--change', 'CMD ["/bin/hello-web"]', '--change', 'EXPOSE 8080'];
    stage.screen.command([...argv, ...change]);
    const ids = await Promise.all(
      clusterHosts(stage).map((host) => runQuietlyOn(stage, host, [...argv, ...change])),
    );
    requireThat(new Set(ids).size === 1, `hello-web:${version} has different IDs on the hosts`);
    stage.screen.success(`hello-web:${version} is ${ids[0]?.trim().slice(0, 19)}… on every host`);
  }
}

/** Checks through every host that each replica responds and sees the client's address. */
async function probeEveryHost(stage: Stage, replicas: number, version: string, without = ''): Promise<void> {
  const client = addressOf(stage, CLIENT_HOST);
  for (const host of clusterHosts(stage, without)) {
    const summary = await sendRequests(stage, [host], PROBE_PER_SECOND, PROBE_REQUESTS);
    const tasks = Object.keys(summary.tasks).length;
    requireThat(
      summary.failures === 0,
      `${summary.failures} requests through ${host} failed: ${firstReasons(summary)}`,
    );
    requireThat(tasks === replicas, `only ${tasks} of ${replicas} replicas answered through ${host}`);
    const clients = Object.keys(summary.clients).join(', ');
    requireThat(clients === client, `replicas saw the client as ${clients} instead of ${client}`);
    const versions = Object.keys(summary.versions).join(', ');
    requireThat(versions === version, `version ${versions} answered instead of ${version}`);
    stage.screen.success(
      `${host}: ${summary.requests} requests, all ${tasks} replicas answered, client seen as ${client}`,
    );
  }
}

/** Creates the service and tests it through every host. */
async function createService(stage: Stage): Promise<void> {
  await runOn(stage, 'h1', [
    ...['skep', 'service', 'create', '--quiet', '--name', SERVICE, '--replicas', String(FIRST_REPLICAS)],
    ...['--publish', `${PUBLISHED_PORT}:8080`],
    ...['--env', 'TASK_NAME={{.Task.Name}}', '--env', 'NODE_HOSTNAME={{.Node.Hostname}}'],
    ...['--health-cmd', 'wget -q -O /dev/null http://127.0.0.1:8080/healthz', '--health-interval', '2s'],
    ...['--health-start-period', '5s', '--health-start-interval', '200ms', '--health-timeout', '2s'],
    ...['--update-order', 'start-first', '--update-parallelism', '3', '--update-monitor', '1s'],
    ...['--rollback-order', 'start-first', '--rollback-parallelism', '3', '--rollback-monitor', '1s'],
    'hello-web:1',
  ]);
  stage.screen.success(`${FIRST_REPLICAS} replicas are running and healthy`);
  await probeEveryHost(stage, FIRST_REPLICAS, '1');
}

async function scaleService(stage: Stage): Promise<void> {
  const startedAtMs = performance.now();
  await runOn(stage, 'h1', ['skep', 'service', 'scale', '--quiet', `${SERVICE}=${REPLICAS}`]);
  const seconds = ((performance.now() - startedAtMs) / 1_000).toFixed(1);
  stage.screen.success(
    `${REPLICAS} replicas after ${seconds} s, including a second to verify that they are stable`,
  );
  await probeEveryHost(stage, REPLICAS, '1');
}

/** Runs a command that replaces every replica under load, and checks that no request fails. */
async function underLoad(
  stage: Stage,
  argv: readonly string[],
  version: string,
  isSecure = false,
): Promise<void> {
  const load = await startLoad(stage, clusterHosts(stage), REQUESTS_PER_SECOND, isSecure);
  let summary: LoadSummary;
  const startedAtMs = performance.now();
  try {
    await pause(MARGIN_MS);
    await runOn(stage, 'h1', argv);
    await pause(MARGIN_MS);
  } finally {
    summary = await load.stop();
  }
  const seconds = (performance.now() - startedAtMs) / 1_000;
  const rate = Math.round(summary.requests / seconds);
  requireThat(
    summary.failures === 0,
    `${summary.failures} of ${summary.requests} requests failed: ${firstReasons(summary)}`,
  );
  stage.screen.success(
    `${summary.requests} requests in ${seconds.toFixed(1)} s (${rate}/s), none failed; ` +
      `median ${summary.medianMs.toFixed(1)} ms, slowest ${summary.slowestMs.toFixed(0)} ms`,
  );
  const shares = Object.entries(summary.versions).map(([name, count]) => `version ${name}: ${count}`);
  stage.screen.detail(`answered by ${shares.join(', ')}`);
  await probeEveryHost(stage, REPLICAS, version);
}

async function updateService(stage: Stage): Promise<void> {
  await underLoad(stage, ['skep', 'service', 'update', '--quiet', '--image', 'hello-web:2', SERVICE], '2');
}

/** Gives the service a domain, and waits until every host serves it. */
async function addDomain(stage: Stage): Promise<void> {
  const domain = ['--domain-add', `${DOMAIN}:8080`];
  await runOn(stage, 'h1', ['skep', 'service', 'update', '--quiet', ...domain, SERVICE]);
  await writeFile(rootPath(stage), await runOn(stage, 'h1', ['skep', 'certificate', 'ca']));
  await waitFor(stage, `https://${DOMAIN} was not served`, COMMAND_TIMEOUT_MS, async () => {
    const load = await startLoad(stage, clusterHosts(stage), REQUESTS_PER_SECOND, true);
    await pause(POLL_MS);
    return (await load.stop()).failures === 0;
  });
  stage.screen.success(`https://${DOMAIN} is served on every host, with a valid certificate`);
}

async function rollBackService(stage: Stage): Promise<void> {
  await underLoad(stage, ['skep', 'service', 'rollback', '--quiet', SERVICE], '1', true);
}

async function shareAddress(stage: Stage): Promise<void> {
  const [address, host = ''] = [addressOf(stage, SHARED), clusterHosts(stage).at(-1)];
  await runOn(stage, 'h1', ['skep', 'address', 'add', address]);
  await runOn(stage, 'h1', ['skep', 'address', 'move', address, '--to', host]);
  await probeSharedAddress(stage);
}

async function probeSharedAddress(stage: Stage): Promise<void> {
  const summary = await sendRequests(stage, [SHARED], PROBE_PER_SECOND, PROBE_REQUESTS);
  const address = addressOf(stage, SHARED);
  requireThat(
    summary.failures === 0,
    `${summary.failures} requests to ${address} failed: ${firstReasons(summary)}`,
  );
  const host = await runQuietlyOn(stage, 'h1', ['skep', 'address', 'ls', '--format', '{{.Node}}']);
  stage.screen.success(`${address} is on ${host.trim()}, and answered ${summary.requests} requests`);
}

/** Powers off the worker that has the address, and waits until the service has recovered. */
async function loseHost(stage: Stage): Promise<void> {
  const lostHost = clusterHosts(stage).at(-1) ?? '';
  const lostNodeId = (await nodeIds(stage))[lostHost];
  const lost = (await tasksOf(stage, SERVICE)).filter(
    (task) =>
      task.nodeId === lostNodeId && task.status.state === 'RUNNING' && task.desiredState === 'RUNNING',
  ).length;
  stage.screen.command(['skep', 'playground', 'stop', lostHost]);
  await stopHost(stage.playground.name, lostHost);
  const tookMs = await waitFor(stage, 'the service did not recover', RECOVERY_TIMEOUT_MS, async () => {
    const tasks = await tasksOf(stage, SERVICE);
    const alive = tasks.filter(
      (task) =>
        task.nodeId !== lostNodeId && task.status.state === 'RUNNING' && task.desiredState === 'RUNNING',
    );
    return alive.length === REPLICAS;
  });
  stage.screen.success(
    `${lostHost} lost power with ${lost} replicas; all ${REPLICAS} are running again on the other hosts after ` +
      `${(tookMs / 1_000).toFixed(1)} s`,
  );
  await probeSharedAddress(stage);
  await probeEveryHost(stage, REPLICAS, '1', lostHost);
}

export const STEPS: readonly (readonly [headline: string, act: (stage: Stage) => Promise<void>])[] = [
  ['One swarm', showNodes],
  ['Two versions of an image', importImages],
  ['Six replicas behind one port on every host', createService],
  ['Scale to twelve', scaleService],
  ['A domain with HTTPS', addDomain],
  ['Update to version 2 under 50 requests a second', updateService],
  ['Roll back under 50 HTTPS requests a second', rollBackService],
  ['One address for all hosts', shareAddress],
  ['Lose the host that has the address', loseHost],
];
