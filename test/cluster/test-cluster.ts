import { cp, mkdtemp, readdir, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { specOfCreate } from '../../cli/commands/service/core/service-flags.ts';
import type { Flags } from '../../cli/flag-values.ts';
import type { Node, Service, ServiceSpec, Task } from '../../lib/domain/objects.ts';
import { projectRoot } from '../../platform/project.ts';
import { readHierarchies } from '../../playground/cgroup.ts';
import { type CommandResult, requireCommand } from '../../playground/command.ts';
import { CLIENT_HOST, DATA_ROOT, hostPaths, inBatches } from '../../playground/core/names.ts';
import type { Routers } from '../../playground/core/nat.ts';
import { connectControl } from '../../playground/form.ts';
import {
  down,
  execInHost,
  type PlaygroundState,
  stopHost,
  type UpOptions,
  up,
} from '../../playground/playground.ts';
import { closeInAnyCase } from '../harness/ended-early.ts';
import { PATIENCE } from '../harness/patience.ts';

/** Test hosts are namespaces, which only root can create. */
export const skip = process.getuid?.() === 0 ? false : 'needs root';

/** A longer wait would not help, even on a busy machine. */
const WAIT_TIMEOUT_MS = 120_000 * PATIENCE;
const WAIT_POLL_MS = 100 * PATIENCE;
const MAX_WAIT_POLL_MS = 1_000 * PATIENCE;
const COMMAND_TIMEOUT_MS = 120_000 * PATIENCE;

/** A cluster of test hosts for one test file. */
export interface TestCluster {
  readonly name: string;
  readonly state: PlaygroundState;
  /** Test hosts with a daemon, managers first. */
  readonly hosts: readonly string[];
  /** Has the same path on every host. */
  readonly folder: string;
  close(): Promise<void>;
}

/** Repeats `up` after a timeout, which continues where it stopped. */
async function bringUpPatiently(options: UpOptions): Promise<PlaygroundState> {
  for (let attempts = 1; ; attempts++) {
    try {
      return await up(options);
    } catch (thrown) {
      if (attempts >= PATIENCE) throw thrown;
    }
  }
}

/** Starts a cluster with a unique name and `hello-web:1` on every node. */
export async function bringUp(
  purpose: string,
  shape: {
    readonly managers: number;
    readonly workers: number;
    readonly dataLimitBytes?: number;
    readonly hasDisks?: boolean;
    readonly nat?: Routers;
    readonly formsSwarm?: boolean;
    readonly daemonOptions?: readonly string[];
    /** The swarm's `--replace-after`, for tests that would otherwise wait for a lost node. */
    readonly replaceAfter?: string;
  },
): Promise<TestCluster> {
  const name = `t-${purpose}-${process.pid}`;
  const folder = await mkdtemp(join(tmpdir(), `skep-${name}-`));
  const close = closeInAnyCase(async () => {
    // Keeps the logs of the daemons for debugging, which would otherwise be removed with the hosts.
    const keep = process.env.SKEP_TEST_LOGS;
    if (keep !== undefined) await cp(join(DATA_ROOT, name, 'log'), join(keep, name), { recursive: true });
    await down(name);
    await rm(folder, { recursive: true, force: true });
  });
  try {
    const state = await bringUpPatiently({ name, isOffline: true, ...shape });
    const hosts = state.hosts.map(({ host }) => host).filter((host) => host !== CLIENT_HOST);
    const cluster = { name, state, hosts, folder, close };
    if (shape.replaceAfter !== undefined)
      await requireSkep(cluster, 'h1', 'swarm', 'update', '--replace-after', shape.replaceAfter);
    await importHelloWeb(cluster, '1');
    return cluster;
  } catch (thrown) {
    await close();
    throw thrown;
  }
}

/** Starts one host with a custom command for the daemon, and without a swarm. */
export async function bringUpBare(
  purpose: string,
  daemon: (name: string) => readonly string[],
): Promise<TestCluster> {
  const name = `t-${purpose}-${process.pid}`;
  const folder = await mkdtemp(join(tmpdir(), `skep-${name}-`));
  const close = closeInAnyCase(async () => {
    await down(name);
    await rm(folder, { recursive: true, force: true });
  });
  try {
    const state = await up({ name, isOffline: true, managers: 1, workers: 0, daemon: daemon(name) });
    const cluster = { name, state, hosts: ['h1'], folder, close };
    await eventually('the daemon answers', async () => {
      const { exitCode, stderr } = await skep(cluster, 'h1', 'info');
      return exitCode === 0 ? '' : stderr;
    });
    return cluster;
  } catch (thrown) {
    await close();
    throw thrown;
  }
}

/** Powers a host off, and deletes its disk. `startHost` then boots it as a new machine. */
export async function destroyHost({ name }: TestCluster, host: string): Promise<void> {
  await stopHost(name, host);
  await rm(hostPaths(name, host).data, { recursive: true });
}

/** Imports hello-web as `hello-web:VERSION` on every node. */
export async function importHelloWeb(cluster: TestCluster, version: string): Promise<void> {
  const archive = join(cluster.folder, `hello-web-${version}.tar`);
  const script = join(projectRoot(), 'cluster-examples', 'hello-web', 'build-rootfs.sh');
  await requireCommand(['sh', script, archive, version]);
  await importArchive(cluster, archive, `hello-web:${version}`, 'CMD ["/bin/hello-web"]');
}

/** Imports an archive on every node. */
export async function importArchive(
  cluster: TestCluster,
  archive: string,
  reference: string,
  change: string,
): Promise<void> {
  for (const batch of inBatches(cluster.hosts))
    await Promise.all(
      batch.map((host) =>
        requireSkep(cluster, host, 'image', 'import', archive, reference, '--change', change),
      ),
    );
}

/** Runs `skep` on a host, and returns its result even if it fails. */
export function skep(cluster: TestCluster, host: string, ...words: string[]): Promise<CommandResult> {
  return execInHost(cluster.name, host, ['skep', ...words], { timeoutMs: COMMAND_TIMEOUT_MS });
}

/** Runs `skep` on a host, and returns its output. Throws if it fails. */
export async function requireSkep(cluster: TestCluster, host: string, ...words: string[]): Promise<string> {
  const { exitCode, stdout, stderr } = await skep(cluster, host, ...words);
  if (exitCode === 0) return stdout;
  const text = stderr.trim() || stdout.trim().split('\n').slice(-3).join(' | ');
  throw new Error(`on ${host}, skep ${words.join(' ')} ended with ${exitCode}: ${text}`);
}

type ControlCalls = ReturnType<typeof connectControl>;

/** Sends requests to a manager. */
export function ask<Answer>(
  cluster: TestCluster,
  question: (call: ControlCalls) => Promise<Answer>,
  host = 'h1',
): Promise<Answer> {
  return question(connectControl(cluster.name, host));
}

/** Returns the specification of `skep service create` with these flags. */
export function specOf(image: string, args: readonly string[], flags: Flags): ServiceSpec {
  return specOfCreate(image, args, flags, { environment: {}, files: {} });
}

export function tasksOf(cluster: TestCluster, ...services: string[]): Promise<readonly Task[]> {
  const request = { serviceReferences: services, nodeReferences: [], desiredRunning: false };
  return ask(cluster, async (call) => (await call.listTasks(request)).tasks);
}

export function serviceOf(cluster: TestCluster, reference: string): Promise<Service> {
  return ask(cluster, (call) => call.getService({ reference }));
}

/** Returns the log of a task through the API, which is faster than the command line. */
export function logOf(cluster: TestCluster, taskId: string): Promise<string> {
  return ask(cluster, async (call) => {
    const selector = { serviceIds: [], taskIds: [taskId] };
    let text = '';
    for await (const { lines } of call.logs({ selector, options: { follow: false, tail: -1 } })) {
      for (const { data } of lines) text += Buffer.from(data).toString();
    }
    return text;
  });
}

/** Returns the node of a test host. */
export async function nodeOf(cluster: TestCluster, host: string): Promise<Node> {
  const { nodes } = await ask(cluster, (call) => call.listNodes({}));
  const node = nodes.find(({ description }) => description?.hostname === host);
  if (node === undefined) throw new Error(`no node is called ${host}`);
  return node;
}

/** Returns whether a task should run and does. */
export function isUp(task: Task): boolean {
  return task.desiredState === 'RUNNING' && task.status.state === 'RUNNING';
}

export function pause(durationMs: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, durationMs));
}

/**
 * Polls until `problem` returns an empty string. After a timeout, throws an error with the last problem.
 * `delayMs` is a time that Skep waits on purpose, and which is added to the timeout.
 */
export async function eventually(what: string, problem: () => Promise<string>, delayMs = 0): Promise<void> {
  const timeoutMs = delayMs + WAIT_TIMEOUT_MS;
  const deadlineMs = Date.now() + timeoutMs;
  for (;;) {
    const polledAtMs = Date.now();
    const text = await problem().catch((thrown: unknown) => String(thrown));
    if (text === '') return;
    if (Date.now() > deadlineMs) {
      throw new Error(`timeout: ${what}, after ${timeoutMs / 1_000} s: ${text}`);
    }
    // Polls less often if `problem` is slow, because it competes for the processors with what the test waits for.
    await pause(Math.min(MAX_WAIT_POLL_MS, Math.max(WAIT_POLL_MS, Date.now() - polledAtMs)));
  }
}

/** Waits until a service has exactly this number of running tasks. */
export async function awaitUp(
  cluster: TestCluster,
  service: string,
  replicas: number,
): Promise<readonly Task[]> {
  let found: readonly Task[] = [];
  await eventually(`${replicas} running tasks of ${service}`, async () => {
    const tasks = await tasksOf(cluster, service);
    found = tasks.filter(isUp);
    return found.length === replicas ? '' : `${found.length} are; ${tasks.map(formatTask).join('; ')}`;
  });
  return found;
}

/** Creates a service, calls `use`, and removes the service with its containers. */
export async function withServiceOn(
  cluster: TestCluster,
  name: string,
  words: readonly string[],
  use: () => Promise<void>,
): Promise<void> {
  const manage = (...line: string[]) => requireSkep(cluster, 'h1', 'service', ...line);
  await manage('create', '--quiet', '--name', name, ...words);
  try {
    await use();
  } finally {
    const ids = new Set((await tasksOf(cluster, name)).map(({ id }) => id));
    await manage('rm', name);
    await eventually(`every container of ${name} has ended`, async () =>
      (await containersOf(cluster))
        .filter(({ id }) => ids.has(id))
        .map(formatContainer)
        .join('; '),
    );
  }
}

/** Creates the service `web`, and waits until all replicas are running. */
export async function createWeb(
  cluster: TestCluster,
  replicas: number,
  host = 'h1',
): Promise<readonly Task[]> {
  const flags = ['--detach', '--name', 'web', '--replicas', String(replicas)];
  await requireSkep(cluster, host, 'service', 'create', ...flags, 'hello-web:1');
  return awaitUp(cluster, 'web', replicas);
}

/** Describes a task for messages. */
export function formatTask({ serviceName, slot, desiredState, status }: Task): string {
  return `${serviceName}.${slot} ${status.state} (wanted ${desiredState}) ${status.error ?? status.message}`;
}

/** A container, according to the kernel. */
export interface RunningContainer {
  /** Equals the ID of its task. */
  readonly id: string;
  readonly host: string;
  /** The machine's PID of the first process, and its start time in ticks since boot. */
  readonly pid: number;
  readonly startTime: string;
}

/** Returns the first process of a container, which has PID 1 in a namespace below that of the host. */
async function firstProcess(
  pids: readonly number[],
): Promise<{ pid: number; startTime: string } | undefined> {
  for (const pid of pids) {
    const status = await readFile(`/proc/${pid}/status`, 'utf8').catch(() => '');
    const numbers = /^NSpid:\s+(.*)$/m.exec(status)?.[1]?.split(/\s+/) ?? [];
    const stat = await readFile(`/proc/${pid}/stat`, 'utf8').catch(() => '');
    const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
    if (numbers.length === 3 && numbers[2] === '1' && !['Z', 'X', ''].includes(fields[0] ?? '')) {
      return { pid, startTime: fields[19] ?? '' };
    }
  }
  return undefined;
}

/** Returns the running containers of a host. Reads only cgroups and processes, and not what Skep reports. */
export async function containersOn(cluster: TestCluster, host: string): Promise<readonly RunningContainer[]> {
  const [hierarchy] = (await readHierarchies()).filter(({ hasCpuset }) => !hasCpuset);
  if (hierarchy === undefined) throw new Error('no control group hierarchy is mounted');
  const memory = hierarchy.version === 1 ? '/sys/fs/cgroup/memory' : hierarchy.mountPoint;
  const parent = join(memory, hostPaths(cluster.name, host).cgroup, 'containers');
  const ids = await readdir(parent, { withFileTypes: true }).catch(() => []);
  const found = ids
    .filter((entry) => entry.isDirectory())
    .map(async ({ name: id }) => {
      const procs = await readFile(join(parent, id, 'cgroup.procs'), 'utf8').catch(() => '');
      const first = await firstProcess(procs.trim().split('\n').filter(Boolean).map(Number));
      return first === undefined ? [] : [{ id, host, ...first }];
    });
  return (await Promise.all(found)).flat();
}

/** Returns the running containers of all hosts. */
export async function containersOf(cluster: TestCluster): Promise<readonly RunningContainer[]> {
  return (await Promise.all(cluster.hosts.map((host) => containersOn(cluster, host)))).flat();
}

/** Describes a container. Equal texts mean that the container was not restarted. */
export function formatContainer({ id, host, pid, startTime }: RunningContainer): string {
  return `${id} on ${host}: pid ${pid} since ${startTime}`;
}
