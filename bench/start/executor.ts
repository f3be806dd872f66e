// The duration of a container: from the request to the running program, and until its removal, compared with runc
// and crun.

import { execFileSync } from 'node:child_process';
import { mkdirSync, readFileSync, rmdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { cgroupFolders, readCgroupLayout } from '../../agent/containers/executor/core/cgroup-plan.ts';
import type { ContainerNetwork, ContainerRequest } from '../../agent/containers/executor/executor.ts';
import { createExecutor, type NodeExecutor } from '../../agent/containers/executor/executor-factory.ts';
import { createNetwork, type Network } from '../../agent/network/network.ts';
import { DEFAULT_CAPABILITIES } from '../../lib/containers/default-capabilities.ts';
import type { NetworkState } from '../../lib/domain/assignment.ts';
import { projectRoot } from '../../platform/project.ts';
import { systemClock } from '../../platform/system-clock.ts';
import { containerRequest } from '../../test/samples/container.ts';
import { networksOfOneNode } from '../own-network.ts';
import { isInstalled } from '../peer-programs.ts';
import { makeRootfs } from '../rootfs.ts';
import { median, summarize, timed } from '../statistics.ts';

const ROUNDS = 60;
const WARM_UP = 5;
const RUNTIMES = ['runc', 'crun'];
const CGROUP_PARENT = `/skep-bench-${process.pid}`;

const NETWORK_STATE = networksOfOneNode([
  { kind: 'network', id: 'net', name: 'net', subnet: '10.1.0.0/16', internal: false, ingress: false },
]);

/** Returns a request for a container that runs `/bin/true`. */
export function requestFor(
  id: string,
  layer: string,
  folder: string,
  network: ContainerNetwork,
): ContainerRequest {
  return containerRequest({
    id,
    layers: [layer],
    argv: ['/bin/true'],
    env: ['PATH=/bin'],
    workdir: '/',
    hostname: 'bench',
    capabilities: DEFAULT_CAPABILITIES,
    network,
    logPath: join(folder, `${id}.log`),
  });
}

function untilEnd(executor: NodeExecutor, id: string): Promise<void> {
  return new Promise((resolve) => {
    const unsubscribe = executor.onExit((state) => {
      if (state.id !== id) return;
      unsubscribe();
      resolve();
    });
  });
}

export interface ContainerDurations {
  readonly runningMs: number;
  readonly totalMs: number;
}

/** Runs a container, and measures the time until its program runs, and until the container is removed. */
export async function runContainer(
  executor: NodeExecutor,
  request: ContainerRequest,
): Promise<ContainerDurations> {
  let runningMs = 0;
  const totalMs = await timed(async () => {
    const ended = untilEnd(executor, request.id);
    runningMs = await timed(() => executor.start(request));
    await ended;
    await executor.remove(request.id);
  });
  return { runningMs, totalMs };
}

/** Creates a bundle with the same root file system, the default settings of the runtime, and no terminal. */
function makeBundle(runtime: string, folder: string, layer: string): string {
  const bundle = join(folder, `${runtime}-bundle`);
  mkdirSync(bundle);
  execFileSync(runtime, ['spec'], { cwd: bundle });
  const path = join(bundle, 'config.json');
  const config = JSON.parse(execFileSync('cat', [path], { encoding: 'utf8' }));
  config.process.terminal = false;
  config.process.args = ['/bin/true'];
  config.root = { path: layer, readonly: true };
  writeFileSync(path, JSON.stringify(config));
  return bundle;
}

/** `folder` must be empty. */
export function benchExecutor(folder: string): Promise<void> {
  return withNetwork(folder, NETWORK_STATE, compare);
}

/** Runs `work` with a separate keeper, a network with this state, and a layer, and removes everything afterwards. */
export async function withNetwork(
  folder: string,
  networkState: NetworkState,
  work: (executor: NodeExecutor, network: Network, layer: string, folder: string) => Promise<void>,
): Promise<void> {
  const layer = await makeRootfs(folder);
  const log = () => undefined;
  const executor = await createExecutor({
    keeperSocketPath: join(folder, 'keeper.sock'),
    keeperBinaryPath: join(projectRoot(), 'build', 'skep-keeper'),
    stateFolder: join(folder, 'state'),
    writableFolder: join(folder, 'changes'),
    cgroupParent: CGROUP_PARENT,
    log,
  });
  const network = createNetwork({
    nodeId: 'self',
    dataPathAddress: '127.0.0.1',
    dataPathPort: 4789,
    send: executor.netlink,
    clock: systemClock,
    log,
  });
  try {
    network.apply(networkState);
    await network.applied();
    await work(executor, network, layer, folder);
  } finally {
    await network.removeAll();
    await network.close();
    await executor.cleanLeftovers([]);
    await executor.shutdownKeeper();
    executor.close();
    removeCgroupParent();
  }
}

function removeCgroupParent(): void {
  const layout = readCgroupLayout(readFileSync('/proc/self/mountinfo', 'utf8'));
  for (const folder of cgroupFolders(layout, CGROUP_PARENT)) rmdirSync(folder);
}

async function compare(
  executor: NodeExecutor,
  network: Network,
  layer: string,
  folder: string,
): Promise<void> {
  const alone: ContainerDurations[] = [];
  const linked: ContainerDurations[] = [];
  const peers = RUNTIMES.filter(isInstalled).map((runtime) => ({
    runtime,
    bundle: makeBundle(runtime, folder, layer),
    durationsMs: [] as number[],
  }));
  for (let round = -WARM_UP; round < ROUNDS; round++) {
    const id = `bench${round + WARM_UP}`;
    const plain = await runContainer(executor, requestFor(`${id}a`, layer, folder, { kind: 'none' }));
    const attachments = [{ networkId: 'net', address: `10.1.1.${round + WARM_UP + 2}`, aliases: [] }];
    const link = network.linkFor({ id: `${id}b`, attachments });
    const withLink = await runContainer(executor, requestFor(`${id}b`, layer, folder, link));
    for (const { runtime, bundle, durationsMs } of peers) {
      const words = ['run', '--bundle', bundle, `skep-${process.pid}-${id}`];
      const durationMs = await timed(async () => execFileSync(runtime, words));
      if (round >= 0) durationsMs.push(durationMs);
    }
    if (round < 0) continue;
    alone.push(plain);
    linked.push(withLink);
  }
  const pick = (runs: readonly ContainerDurations[], key: keyof ContainerDurations) =>
    runs.map((life) => life[key]);
  console.log(`container start, ${ROUNDS} alternating rounds, milliseconds, median (least–most)`);
  console.log(`  no network:   request to running ${summarize(pick(alone, 'runningMs'))}`);
  console.log(`                complete run       ${summarize(pick(alone, 'totalMs'))}`);
  console.log(`  with network: request to running ${summarize(pick(linked, 'runningMs'))}`);
  console.log(`                complete run       ${summarize(pick(linked, 'totalMs'))}`);
  if (peers.length < RUNTIMES.length)
    console.error(`for all comparisons: apt-get install ${RUNTIMES.join(' ')}`);
  for (const { runtime, durationsMs } of peers) {
    console.log(`  ${runtime} run:     complete run       ${summarize(durationsMs)}`);
    const ratio = (runs: readonly ContainerDurations[]) =>
      (median(pick(runs, 'totalMs')) / median(durationsMs)).toFixed(2);
    console.log(
      `  complete run relative to ${runtime} run: ${ratio(alone)} without network, ${ratio(linked)} with`,
    );
  }
}
