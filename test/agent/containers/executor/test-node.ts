import assert from 'node:assert/strict';
import { execFileSync, spawnSync } from 'node:child_process';
import {
  chmodSync,
  copyFileSync,
  cpSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { dirname, join } from 'node:path';
import {
  additionalCgroupFolders,
  cgroupFolders,
  readCgroupLayout,
} from '../../../../agent/containers/executor/core/cgroup-plan.ts';
import type { ContainerRequest, ContainerState } from '../../../../agent/containers/executor/executor.ts';
import { createExecutor, type NodeExecutor } from '../../../../agent/containers/executor/executor-factory.ts';
import { DEFAULT_CAPABILITIES } from '../../../../lib/containers/default-capabilities.ts';
import { projectRoot } from '../../../../platform/project.ts';
import { removeGroups } from '../../../harness/control-groups.ts';
import { closeInAnyCase } from '../../../harness/ended-early.ts';
import { eventually } from '../../../harness/eventually.ts';
import { makeFolder } from '../../../harness/folder.ts';
import { containerRequest } from '../../../samples/container.ts';

/** SKEP_TEST_KEEPER can contain the path of another keeper for all tests, such as one with sanitizers. */
export const keeperBinaryPath = process.env.SKEP_TEST_KEEPER ?? join(projectRoot(), 'build/skep-keeper');

/** Returns why tests with the kernel cannot run on this machine, or false. */
export const skipReason: string | false =
  process.getuid?.() !== 0
    ? 'needs root'
    : existsSync('/bin/busybox') || existsSync('/usr/bin/busybox')
      ? false
      : 'needs busybox-static';

/** Returns why tests that compile a keeper cannot run on this machine, or false. */
export const compilerSkipReason: string | false =
  skipReason !== false ? skipReason : spawnSync('gcc', ['-dumpversion']).status === 0 ? false : 'needs gcc';

/** Returns the arguments for a shell command. */
export const sh = (command: string): readonly string[] => ['sh', '-c', command];

export interface TestNode {
  readonly folder: string;
  readonly layer: string;
  readonly cgroupParent: string;
  readonly socketPath: string;
  readonly stateFolder: string;
  readonly executor: NodeExecutor;
  /** Connects another client to the same keeper. */
  connect(): Promise<NodeExecutor>;
  request(id: string, argv: readonly string[], extra?: Partial<ContainerRequest>): ContainerRequest;
  /** Runs a command until it exits. */
  run(id: string, command: string, extra?: Partial<ContainerRequest>): Promise<FinishedRun>;
  ended(id: string): Promise<ContainerState>;
  /** Kills and removes running containers. */
  end(...ids: readonly string[]): Promise<void>;
  records(id: string): LogRecord[];
  /** The complete standard output, followed by standard error, as their order is unknown. */
  output(id: string): string;
  /** Returns the existing control group folders of a container. */
  cgroups(id: string): string[];
  close(): Promise<void>;
}

export interface LogRecord {
  readonly log: string;
  readonly stream: string;
  readonly time: string;
}

export interface FinishedRun {
  readonly state: ContainerState;
  readonly exitCode: number;
  readonly output: string;
}

let isBuilt = false;

/** Builds the keeper if it is missing or outdated. */
function buildKeeper(): void {
  if (isBuilt) return;
  execFileSync('make', ['-s', '-C', join(projectRoot(), 'agent/containers/keeper')]);
  isBuilt = true;
}

/** Starts a node whose keeper is compiled with additional flags, which apply only to sources that match `concerned`. */
export async function startNodeWithKeeper(flags: string, affected: RegExp): Promise<TestNode> {
  const folder = makeFolder();
  const source = join(projectRoot(), 'agent/containers/keeper');
  buildKeeper();
  const objects = join(folder, 'keeper');
  cpSync(join(projectRoot(), 'build/keeper'), objects, { recursive: true, preserveTimestamps: true });
  for (const file of readdirSync(source, { recursive: true, encoding: 'utf8' })) {
    if (file.endsWith('.c') && affected.test(readFileSync(join(source, file), 'utf8')))
      rmSync(join(objects, file.replace(/c$/, 'o')), { force: true });
  }
  execFileSync('make', ['-s', '-C', source, `BUILD=${folder}`, `CFLAGS=-O0 ${flags}`], { stdio: 'pipe' });
  return startTestNode(join(folder, 'skep-keeper'));
}

/** Creates a layer with busybox, its commands, and two users. */
export function buildLayer(layer: string): void {
  mkdirSync(join(layer, 'bin'), { recursive: true });
  mkdirSync(join(layer, 'etc'));
  mkdirSync(join(layer, 'tmp'));
  chmodSync(join(layer, 'tmp'), 0o1777);
  copyFileSync('/bin/busybox', join(layer, 'bin/busybox'));
  chmodSync(join(layer, 'bin/busybox'), 0o755);
  const commands = execFileSync('/bin/busybox', ['--list'], { encoding: 'utf8' }).trim().split('\n');
  for (const command of commands) {
    if (command !== 'busybox') symlinkSync('busybox', join(layer, 'bin', command));
  }
  writeFileSync(
    join(layer, 'etc/passwd'),
    'root:x:0:0:root:/root:/bin/sh\nbee:x:1000:1001:Bee:/home/bee:/bin/sh\n',
  );
  writeFileSync(join(layer, 'etc/group'), 'root:x:0:\nbees:x:1001:\nhive:x:1500:bee,other\nwax:x:1600:\n');
}

/** A dynamically linked keeper needs its libraries in the container to run as init process. */
function addLibraries(layer: string): void {
  const libraries = execFileSync('ldd', [keeperBinaryPath], { encoding: 'utf8' });
  for (const [, path] of libraries.matchAll(/(?:=> |^\s*)(\/\S+) \(0x/gm)) {
    if (path === undefined) continue;
    mkdirSync(join(layer, dirname(path)), { recursive: true });
    copyFileSync(path, join(layer, path));
  }
}

async function isRunning(executor: NodeExecutor, id: string): Promise<boolean> {
  return (await executor.list()).some((state) => state.id === id && state.exit === null);
}

let lastNode = 0;

/**
 * Starts a keeper with an executor in a temporary folder and separate control groups. `keeperBinary` can be another
 * build.
 */
export async function startTestNode(keeperBinary: string = keeperBinaryPath): Promise<TestNode> {
  buildKeeper();
  const folder = makeFolder();
  const layer = join(folder, 'layer');
  buildLayer(layer);
  if (process.env.SKEP_TEST_KEEPER !== undefined) addLibraries(layer);
  lastNode++;
  const cgroupParent = `/skep-test-${process.pid}-${lastNode}`;
  const socketPath = join(folder, 'keeper.sock');
  const stateFolder = join(folder, 'state');
  const layout = readCgroupLayout(readFileSync('/proc/self/mountinfo', 'utf8'));
  const parents = [...cgroupFolders(layout, cgroupParent), ...additionalCgroupFolders(layout, cgroupParent)];
  const clients: NodeExecutor[] = [];
  const connect = async (): Promise<NodeExecutor> => {
    const client = await createExecutor({
      keeperSocketPath: socketPath,
      keeperBinaryPath: keeperBinary,
      stateFolder,
      cgroupParent,
      log: () => {},
    });
    clients.push(client);
    return client;
  };
  const executor = await connect();
  const ends = new Map<string, ContainerState>();
  executor.onExit((state) => ends.set(state.id, state));

  const node: TestNode = {
    folder,
    layer,
    cgroupParent,
    socketPath,
    stateFolder,
    executor,
    connect,
    request: (id, argv, extra = {}) =>
      containerRequest({
        id,
        layers: [layer],
        argv,
        env: ['PATH=/bin'],
        workdir: '/',
        hostname: 'box',
        capabilities: DEFAULT_CAPABILITIES,
        logPath: join(folder, 'logs', `${id}.json`),
        ...extra,
      }),
    run: async (id, command, extra) => {
      await executor.start(node.request(id, ['sh', '-c', command], extra));
      const state = await node.ended(id);
      return { state, exitCode: state.exit?.exitCode ?? -1, output: node.output(id) };
    },
    ended: (id) => eventually(`the end of ${id}`, () => ends.get(id)),
    end: async (...ids) => {
      for (const id of ids) {
        await executor.kill(id);
        await node.ended(id);
        await executor.remove(id);
      }
    },
    records: (id) =>
      readFileSync(join(folder, 'logs', `${id}.json`), 'utf8')
        .split('\n')
        .filter((line) => line !== '')
        .map((line) => JSON.parse(line) as LogRecord),
    output: (id) => {
      const records = node.records(id);
      return ['stdout', 'stderr']
        .flatMap((stream) => records.filter((record) => record.stream === stream))
        .map((record) => record.log)
        .join('');
    },
    cgroups: (id) => parents.map((parent) => join(parent, id)).filter((path) => existsSync(path)),
    close: closeInAnyCase(async () => {
      // A client that is still connected would start another keeper.
      for (const client of clients) if (client !== executor) client.close();
      try {
        for (const { id, exit } of await executor.list()) {
          if (exit === null) await executor.kill(id);
          await eventually(`the end of ${id}`, async () => !(await isRunning(executor, id)));
          await executor.remove(id);
        }
      } finally {
        await executor.shutdownKeeper();
        await removeGroups(parents);
      }
      assert.doesNotMatch(readFileSync(`${socketPath}.log`, 'utf8'), /Sanitizer|runtime error/);
    }),
  };
  return node;
}
