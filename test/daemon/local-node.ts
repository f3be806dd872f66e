import { type ChildProcess, execFileSync, spawn } from 'node:child_process';
import { mkdirSync, mkdtempSync, readFileSync, readlinkSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { ChannelCredentials } from '@grpc/grpc-js';
import {
  additionalCgroupFolders,
  cgroupFolders,
  readCgroupLayout,
} from '../../agent/containers/executor/core/cgroup-plan.ts';
import { createExecutor } from '../../agent/containers/executor/executor-factory.ts';
import type { ContainerSpec } from '../../lib/domain/container-spec.ts';
import type { LocalContainerSpec } from '../../lib/domain/local-container.ts';
import { blankTaskSpec } from '../../lib/services/blank-service.ts';
import { projectRoot } from '../../platform/project.ts';
import type { StreamInput } from '../../proto/messages.ts';
import { type Connection, connect } from '../../proto/rpc.ts';
import { containerMethods, controlMethods, localMethods, nodeNetworksMethods } from '../../proto/services.ts';
import { buildLayer, keeperBinaryPath } from '../agent/containers/executor/test-node.ts';
import { removeGroups } from '../harness/control-groups.ts';
import { closeInAnyCase } from '../harness/ended-early.ts';

const READY_TIMEOUT_MS = 20_000;
const PATIENCE_MS = 60_000;
const POLL_MS = 20;
/** The addresses of the node and of the machine next to it. */
export const NODE_ADDRESS = '10.99.0.1';
export const OUTSIDE_ADDRESS = '10.99.0.2';

/** A real daemon with a separate network namespace, folders and cgroups, and the image `box`. */
export interface LocalNode {
  readonly folder: string;
  readonly dataRoot: string;
  /** The socket for Docker clients. */
  readonly dockerSocket: string;
  containers(): Connection<typeof containerMethods>['call'];
  local(): Connection<typeof localMethods>['call'];
  control(): Connection<typeof controlMethods>['call'];
  networks(): Connection<typeof nodeNetworksMethods>['call'];
  /** Kills the daemon, while containers keep running. */
  crash(): Promise<void>;
  /** Ends the keeper and all containers, like a shutdown of the machine. */
  loseKeeper(): Promise<void>;
  restart(): Promise<void>;
  /** The arguments of nsenter for the node's network namespace. */
  readonly enter: readonly string[];
  /** Runs a command in the node's network namespace. */
  inNetwork(command: string): string;
  /** Runs a command on the machine next to the node. */
  outside(command: string): string;
  close(): Promise<void>;
}

/** Polls until the condition holds. */
export async function until(what: string, holds: () => boolean | Promise<boolean>): Promise<void> {
  const deadlineMs = Date.now() + PATIENCE_MS;
  while (!(await holds())) {
    if (Date.now() > deadlineMs) throw new Error(`${what} did not happen in time`);
    await pause(POLL_MS);
  }
}

function ended(child: ChildProcess): Promise<void> {
  return new Promise((resolve) => {
    if (child.exitCode !== null || child.signalCode !== null) resolve();
    else child.on('exit', () => resolve());
  });
}

/** A network namespace with a process that keeps it open. */
interface Namespace {
  /** Runs a shell command in the namespace. */
  run(command: string): string;
  readonly pid: number;
  readonly enter: readonly string[];
  close(): Promise<void>;
}

async function makeNamespace(): Promise<Namespace> {
  const keeping = spawn('unshare', ['-n', 'sleep', 'infinity'], { stdio: 'ignore' });
  const pid = keeping.pid ?? 0;
  const enter = ['-t', String(pid), '-n'];
  const run = (command: string) =>
    execFileSync('nsenter', [...enter, 'sh', '-c', command], { encoding: 'utf8', timeout: PATIENCE_MS });
  await until(
    'a network namespace',
    () => readlinkSync(`/proc/${pid}/ns/net`) !== readlinkSync('/proc/self/ns/net'),
  );
  run('ip link set lo up');
  return {
    run,
    pid,
    enter,
    close: () => {
      keeping.kill('SIGKILL');
      return ended(keeping);
    },
  };
}

function joinNamespaces(node: Namespace, outside: Namespace): void {
  node.run(`ip link add eth0 type veth peer name eth0 netns ${outside.pid}`);
  node.run(`ip addr add ${NODE_ADDRESS}/24 dev eth0 && ip link set eth0 up`);
  outside.run(`ip addr add ${OUTSIDE_ADDRESS}/24 dev eth0 && ip link set eth0 up`);
  node.run(`ip route add default via ${OUTSIDE_ADDRESS}`);
}

let lastNode = 0;

/** Starts a node for one test file, with additional options for the daemon. */
export async function startLocalNode(options: readonly string[] = []): Promise<LocalNode> {
  const folder = mkdtempSync(join(tmpdir(), 'skep-local-'));
  const [dataRoot, runRoot] = [join(folder, 'data'), join(folder, 'run')];
  const cgroupParent = `/skep-local-${process.pid}-${++lastNode}`;
  // The namespaces must survive restarts of the daemon.
  const [network, outside] = [await makeNamespace(), await makeNamespace()];
  joinNamespaces(network, outside);
  let daemon: ChildProcess | null = null;
  let connections: { close(): void }[] = [];
  let calls: {
    containers: Connection<typeof containerMethods>['call'];
    local: Connection<typeof localMethods>['call'];
    control: Connection<typeof controlMethods>['call'];
    networks: Connection<typeof nodeNetworksMethods>['call'];
  } | null = null;

  async function start(): Promise<void> {
    const words = [
      '--data-root',
      dataRoot,
      '--run-root',
      runRoot,
      '--cgroup-parent',
      cgroupParent,
      ...options,
    ];
    const program = [join(projectRoot(), 'bin/skepd'), ...words];
    const logLevel = process.env.SKEP_TEST_DEBUG === undefined ? 'error' : 'debug';
    const started = spawn(
      'nsenter',
      [...network.enter, ...program, '--hostname', 'node', '--log-level', logLevel],
      {
        stdio: ['ignore', 'inherit', 'inherit'],
      },
    );
    daemon = started;
    const address = `unix:${join(runRoot, 'skep.sock')}`;
    const credentials = ChannelCredentials.createInsecure();
    const containers = connect(containerMethods, address, credentials);
    const local = connect(localMethods, address, credentials);
    const control = connect(controlMethods, address, credentials);
    const networks = connect(nodeNetworksMethods, address, credentials);
    connections = [containers, local, control, networks];
    calls = {
      containers: containers.call,
      local: local.call,
      control: control.call,
      networks: networks.call,
    };
    const answers = () =>
      local.call.info({}, { timeoutMs: READY_TIMEOUT_MS }).then(
        () => true,
        () => false,
      );
    // A start can take long on a busy machine, so wait until the daemon responds or has ended.
    while (!(await answers())) {
      if (started.exitCode !== null || started.signalCode !== null) {
        throw new Error(`the daemon ended with ${started.exitCode ?? started.signalCode}`);
      }
      await pause(POLL_MS);
    }
  }
  async function stop(signal: NodeJS.Signals): Promise<void> {
    for (const connection of connections.splice(0)) connection.close();
    daemon?.kill(signal);
    if (daemon !== null) await ended(daemon);
    daemon = null;
  }
  async function loseKeeper(): Promise<void> {
    const executor = await createExecutor({
      keeperSocketPath: join(runRoot, 'keeper.sock'),
      keeperBinaryPath,
      stateFolder: join(runRoot, 'containers'),
      cgroupParent,
      log: () => {},
    });
    await executor.shutdownKeeper();
  }
  function required() {
    if (calls === null) throw new Error('the daemon does not run');
    return calls;
  }

  const node: LocalNode = {
    folder,
    dataRoot,
    dockerSocket: join(runRoot, 'docker.sock'),
    containers: () => required().containers,
    local: () => required().local,
    control: () => required().control,
    networks: () => required().networks,
    crash: () => stop('SIGKILL'),
    loseKeeper,
    restart: start,
    enter: network.enter,
    inNetwork: network.run,
    outside: outside.run,
    close: closeInAnyCase(async () => {
      await stop('SIGTERM');
      await loseKeeper();
      await Promise.all([network.close(), outside.close()]);
      const layout = readCgroupLayout(readFileSync('/proc/self/mountinfo', 'utf8'));
      const parents = [
        ...cgroupFolders(layout, cgroupParent),
        ...additionalCgroupFolders(layout, cgroupParent),
      ];
      await removeGroups(parents);
      rmSync(folder, { recursive: true, force: true });
    }),
  };
  try {
    await start();
    await importBox(node);
    return node;
  } catch (thrown) {
    await node.close();
    throw thrown;
  }
}

/** Imports the image `box`, which contains BusyBox and its commands. */
async function importBox({ folder, local }: LocalNode): Promise<void> {
  const layer = join(folder, 'layer');
  mkdirSync(layer);
  buildLayer(layer);
  const archive = join(folder, 'box.tar');
  execFileSync('tar', ['-C', layer, '-cf', archive, '.']);
  async function* upload() {
    yield {
      header: { reference: 'box', changes: ['ENV PATH=/bin', 'CMD ["sh"]', 'EXPOSE 7070'], message: '' },
      data: readFileSync(archive),
    };
  }
  await local().importImage(upload());
}

/** Returns a container of `box` that runs a shell command. */
export function boxOf(
  command: string,
  changes: Partial<Omit<LocalContainerSpec, 'container'>> = {},
  container: Partial<ContainerSpec> = {},
): LocalContainerSpec {
  return {
    name: '',
    container: { ...blankTaskSpec('box').container, args: ['sh', '-c', command], ...container },
    limits: {},
    reservations: {},
    restart: { name: 'no', maxRetries: 0 },
    network: 'none',
    ports: [],
    publishAll: false,
    autoRemove: false,
    ...changes,
  };
}

/** Yields only the first message of a stream. */
export async function* header(first: Pick<StreamInput, 'attach' | 'exec'>): AsyncGenerator<StreamInput> {
  yield { ...first, data: new Uint8Array(0), end: false };
}
