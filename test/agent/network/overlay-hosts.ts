import { type ChildProcess, execFile, execFileSync, spawn } from 'node:child_process';
import { chmodSync, existsSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { NetlinkAnswer } from '../../../agent/containers/executor/executor.ts';
import { iptablesPrograms } from '../../../agent/network/firewall/firewall.ts';
import type { SendNetlink } from '../../../agent/network/kernel-port.ts';
import { nftProgram } from '../../../agent/network/mesh/nft-command.ts';
import { createNetwork, type Network } from '../../../agent/network/network.ts';
import type { BackendItem, BalancerItem, NetworkItem, NetworkState } from '../../../lib/domain/assignment.ts';
import type { PortConfig } from '../../../lib/domain/objects.ts';
import { SkepError } from '../../../lib/errors.ts';
import type { NetlinkMessage } from '../../../lib/network/netlink-message.ts';
import { projectRoot } from '../../../platform/project.ts';
import { systemClock } from '../../../platform/system-clock.ts';
import { closeInAnyCase } from '../../harness/ended-early.ts';
import { eventually } from '../../harness/eventually.ts';
import { answerAt, sendFrames, startSender } from './netlink-sender.ts';

/** A simulated node in a network namespace, with its log. */
export interface TestHost {
  readonly nodeId: string;
  readonly namespace: string;
  readonly address: string;
  readonly network: Network;
  readonly logged: string[];
  readonly send: SendNetlink;
}

export interface TestTask {
  readonly id: string;
  readonly namespace: string;
  readonly host: TestHost;
  readonly attachments: BackendItem['attachments'];
}

/** Three hosts and an external client on one bridge, each in a network namespace. */
export interface TestOverlay {
  readonly hosts: readonly [TestHost, TestHost, TestHost];
  readonly client: string;
  readonly clientAddress: string;
  /** Creates a task, whose web server `serve` starts. The server returns the task and the client address. */
  addTask(host: TestHost, id: string, addresses: Readonly<Record<string, string>>): Promise<TestTask>;
  /** Creates a task with attachments, which can have IPv6 addresses. */
  attachTask(host: TestHost, id: string, attachments: BackendItem['attachments']): Promise<TestTask>;
  serve(task: TestTask, port: number): Promise<void>;
  /** Runs a program in a namespace until `remove`. Its input is empty unless it is a pipe. */
  start(namespace: string, argv: readonly string[], input?: 'pipe'): ChildProcess;
  stopTask(task: TestTask): void;
  remove(): Promise<void>;
}

const DATA_PATH_PORT = 4789;
/** More than a program in a namespace needs on a busy machine. */
const TIMEOUT_MS = 60_000;
let overlays = 0;

export const NETWORKS: readonly NetworkItem[] = [
  { kind: 'network', id: 'ingress', name: 'ingress', subnet: '10.77.0.0/24', internal: false, ingress: true },
  { kind: 'network', id: 'front', name: 'front', subnet: '10.77.1.0/24', internal: false, ingress: false },
  { kind: 'network', id: 'back', name: 'back', subnet: '10.77.2.0/24', internal: true, ingress: false },
];

/** Returns why these tests cannot run on this machine, or false. */
export function skipReason(): string | false {
  if (process.getuid?.() !== 0) return 'needs root';
  for (const program of ['/usr/sbin/nft', '/usr/bin/nsenter', '/usr/bin/gcc', '/usr/bin/busybox']) {
    if (!existsSync(program)) return `needs ${program}`;
  }
  return false;
}

/** Runs a program in a namespace. Returns its standard output, or throws its standard error. */
export function inside(namespace: string, ...argv: readonly string[]): Promise<string> {
  return new Promise((resolve, reject) => {
    execFile(
      'nsenter',
      [`--net=/run/netns/${namespace}`, ...argv],
      { timeout: TIMEOUT_MS },
      (error, stdout, stderr) => {
        if (error === null) resolve(stdout);
        else reject(new Error(`${argv.join(' ')}: ${stderr.trim() || error.message}`));
      },
    );
  });
}

/** Fetches a page with wget. Returns its text, or the error. */
export async function fetchPage(namespace: string, url: string, timeoutSeconds = 3): Promise<string> {
  try {
    const limit = ['busybox', 'timeout', String(timeoutSeconds)];
    return (await inside(namespace, ...limit, 'busybox', 'wget', '-q', '-O', '-', url)).trim();
  } catch (error) {
    return `failed: ${error instanceof Error ? error.message : String(error)}`;
  }
}

/** Compiles the sender of netlink messages, and returns its path. */
export function compileSender(folder: string): string {
  const program = join(folder, 'netlink-sender');
  execFileSync('gcc', ['-O1', '-o', program, join(projectRoot(), 'test/agent/network/netlink-sender.c')]);
  return program;
}

/** Creates a sender of netlink messages in a namespace. `containerNamespace` is for the peers of veth links. */
export function senderIn(program: string, namespace: string, containerNamespace: string | null): SendNetlink {
  const container = containerNamespace === null ? '-' : `/run/netns/${containerNamespace}`;
  return (messages) =>
    new Promise((resolve, reject) => {
      const child = execFile(
        'nsenter',
        [`--net=/run/netns/${namespace}`, program, container],
        { encoding: 'buffer', maxBuffer: 256 * 1024 * 1024 },
        (error, stdout) => (error === null ? resolve(readAnswers(stdout, messages.length)) : reject(error)),
      );
      child.stdin?.end(sendFrames(messages));
    });
}

/** Parses the output of the sender for `count` messages. */
export function readAnswers(output: Buffer, count: number): readonly NetlinkAnswer[] {
  let read = 0;
  return Array.from({ length: count }, () => {
    const found = answerAt(output, read);
    if (found === undefined) throw new Error('the sender of netlink messages returned too few responses');
    read = found.end;
    return found.answer;
  });
}

/** Returns the network state of three hosts with services and tasks. */
export function networkStateOf(
  overlay: TestOverlay,
  balancers: readonly BalancerItem[],
  backends: readonly BackendItem[],
  networks: readonly NetworkItem[] = NETWORKS,
): NetworkState {
  return {
    peers: overlay.hosts.map((host, place) => ({
      kind: 'peer',
      id: host.nodeId,
      hostname: host.nodeId,
      dataPathAddress: host.address,
      routerAddress: `10.255.0.${place + 1}`,
    })),
    networks,
    balancers,
    backends,
  };
}

/** Returns a service with a VIP on the network `front`, and more in `others`. */
export function balancerOf(
  id: string,
  address: string,
  ports: readonly Pick<PortConfig, 'protocol' | 'targetPort' | 'publishedPort'>[],
  others: BalancerItem['vips'] = [],
): BalancerItem {
  return {
    ...{ kind: 'balancer', id, name: id, mode: 'vip' },
    vips: [{ networkId: 'front', address }, ...others],
    ports: ports.map((port) => ({ ...port, publishMode: 'ingress' })),
  };
}

export function backendOf(task: TestTask, serviceId: string, ready = true): BackendItem {
  return {
    kind: 'backend',
    id: task.id,
    serviceId,
    nodeId: task.host.nodeId,
    taskName: `${serviceId}.1.${task.id}`,
    attachments: task.attachments,
    ready,
  };
}

/** Creates the namespaces. `remove` deletes all of them. */
export function createOverlay(clock = systemClock): TestOverlay {
  const prefix = `skn${process.pid}x${overlays++}`;
  const folder = mkdtempSync(join(tmpdir(), `${prefix}-`));
  const program = compileSender(folder);
  const namespaces: string[] = [];
  const children: { readonly child: ChildProcess; readonly namespace: string }[] = [];
  const addNamespace = (name: string) => {
    execFileSync('ip', ['netns', 'add', name]);
    namespaces.push(name);
    execFileSync('ip', ['-n', name, 'link', 'set', 'lo', 'up']);
    return name;
  };
  const containers = new Map<string, string>();
  const senders: ReturnType<typeof startSender>[] = [];
  const bridge = addNamespace(`${prefix}br`);
  execFileSync('ip', ['-n', bridge, 'link', 'add', 'br0', 'up', 'type', 'bridge']);
  const plug = (namespace: string, place: number, address: string) => {
    const commands = [
      `link add eth0 netns ${namespace} type veth peer name p${place} netns ${bridge}`,
      `-n ${bridge} link set p${place} master br0 up`,
      `-n ${namespace} addr add ${address}/24 dev eth0`,
      `-n ${namespace} link set eth0 up`,
    ];
    for (const command of commands) execFileSync('ip', command.split(' '));
  };
  const hosts = [1, 2, 3].map((place): TestHost => {
    const namespace = addNamespace(`${prefix}h${place}`);
    const address = `198.18.0.${place}`;
    plug(namespace, place, address);
    const logged: string[] = [];
    const own = startSender(['nsenter', `--net=/run/netns/${namespace}`, program, '-']);
    senders.push(own);
    const send: SendNetlink = (messages, containerId) => {
      if (containerId === undefined) return own.send(messages);
      const inner = containers.get(containerId);
      if (inner === undefined) throw new SkepError('NOT_FOUND', `no container ${containerId} runs`);
      return senderIn(program, inner, namespace)(messages);
    };
    const network = createNetwork({
      nodeId: `node${place}`,
      dataPathAddress: address,
      dataPathPort: DATA_PATH_PORT,
      tcpPorts: [7946],
      send,
      clock,
      log: (level, message, fields) => logged.push(`${level} ${message} ${JSON.stringify(fields ?? {})}`),
      runNft: nftProgram(['nsenter', `--net=/run/netns/${namespace}`, 'nft']),
      iptables: iptablesPrograms(['nsenter', `--net=/run/netns/${namespace}`]),
      settings: {
        read: async (path) =>
          (await inside(namespace, 'cat', `/proc/sys/${path}`).catch(() => null))?.trim() ?? null,
        write: async (path, value) => {
          await inside(namespace, 'sysctl', '-q', '-w', `${path.replaceAll('/', '.')}=${value}`);
        },
      },
    });
    return { nodeId: `node${place}`, namespace, address, network, logged, send };
  });
  const client = addNamespace(`${prefix}c`);
  plug(client, 9, '198.18.0.99');
  const [one, two, three] = hosts;
  if (one === undefined || two === undefined || three === undefined) throw new Error('three hosts expected');

  const remove = closeInAnyCase(async () => {
    for (const host of hosts) void host.network.close();
    for (const sender of senders) sender.close();
    for (const { child } of children) child.kill('SIGKILL');
    for (const namespace of namespaces.toReversed()) execFileSync('ip', ['netns', 'delete', namespace]);
    rmSync(folder, { recursive: true, force: true });
  });

  const attachTask: TestOverlay['attachTask'] = async (host, id, attachments) => {
    const namespace = addNamespace(`${prefix}t${namespaces.length}`);
    await host.network.applied();
    const link = host.network.linkFor({ id, attachments });
    if (link.kind !== 'link') throw new Error('a link expected');
    await sendStrictly(senderIn(program, host.namespace, namespace), link.hostMessages);
    await sendStrictly(senderIn(program, namespace, null), link.containerMessages);
    containers.set(id, namespace);
    return { id, namespace, host, attachments };
  };
  return {
    hosts: [one, two, three],
    client,
    clientAddress: '198.18.0.99',
    attachTask,
    addTask: (host, id, addresses) =>
      attachTask(
        host,
        id,
        Object.entries(addresses).map(([networkId, address]) => ({ networkId, address, aliases: [] })),
      ),
    serve: async (task, port) => {
      const home = join(folder, task.id);
      mkdirSync(join(home, 'cgi-bin'), { recursive: true });
      const script = join(home, 'cgi-bin', 'who');
      writeFileSync(
        script,
        `#!/bin/sh\necho\ncaller=\${REMOTE_ADDR#"[::ffff:"}\necho "${task.id} \${caller%]}"\n`,
      );
      chmodSync(script, 0o755);
      const argv = ['busybox', 'httpd', '-f', '-p', String(port), '-h', home];
      const child = spawn('nsenter', [`--net=/run/netns/${task.namespace}`, ...argv], { stdio: 'ignore' });
      children.push({ child, namespace: task.namespace });
      await eventually(`an answer of the server of ${task.id}`, async () =>
        (await fetchPage(task.namespace, `http://127.0.0.1:${port}/cgi-bin/who`)).startsWith(task.id),
      );
    },
    start: (namespace, argv, input) => {
      const child = spawn('nsenter', [`--net=/run/netns/${namespace}`, ...argv], {
        stdio: [input ?? 'ignore', 'pipe', 'ignore'],
      });
      children.push({ child, namespace });
      return child;
    },
    stopTask: (task) => {
      for (const { child, namespace } of children) if (namespace === task.namespace) child.kill('SIGKILL');
      execFileSync('ip', ['netns', 'delete', task.namespace]);
      namespaces.splice(namespaces.indexOf(task.namespace), 1);
    },
    remove,
  };
}

async function sendStrictly(send: SendNetlink, messages: readonly NetlinkMessage[]): Promise<void> {
  const answers = await send(messages);
  messages.forEach((message, place) => {
    const errno = answers[place]?.errno ?? 0;
    if (errno !== 0 && !message.tolerated.includes(errno)) {
      throw new Error(`${message.description}: errno ${errno}`);
    }
  });
}
