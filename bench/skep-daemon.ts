import { type ChildProcess, execFile } from 'node:child_process';
import { existsSync, readFileSync, rmdirSync } from 'node:fs';
import { mkdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { credentials } from '@grpc/grpc-js';
import { cgroupFolders, readCgroupLayout } from '../agent/containers/executor/core/cgroup-plan.ts';
import { createExecutor } from '../agent/containers/executor/executor-factory.ts';
import { connect } from '../proto/rpc.ts';
import { localMethods } from '../proto/services.ts';
import { measuredProgram } from './measured-programs.ts';
import { findProcesses } from './memory/processes.ts';
import {
  dropRunFolder,
  endChild,
  makeRunFolder,
  startApart,
  startProgram,
  untilAnswers,
} from './peer-programs.ts';

const START_TIMEOUT_MS = 30_000;
const run = promisify(execFile);

/** A daemon without a swarm. */
export interface SkepDaemon {
  readonly pid: number;
  readonly runRoot: string;
  /** The address of its socket for gRPC. */
  readonly address: string;
  /** Runs a `skep` command with this daemon, and returns its output. */
  skep(...argv: readonly string[]): Promise<string>;
  close(): Promise<void>;
}

/** Starts a daemon with a new data root, and in a new network namespace if `isSeparate` is true. */
export async function startSkepDaemon(folder: string, isSeparate: boolean): Promise<SkepDaemon> {
  const runRoot = join(folder, 'run');
  await mkdir(folder, { recursive: true });
  makeRunFolder(runRoot);
  const cgroupParent = `/skep-bench-${process.pid}`;
  const logPath = join(folder, 'skepd.log');
  const program = measuredProgram('bin/skepd');
  const options = [
    '--data-root',
    join(folder, 'data'),
    '--run-root',
    runRoot,
    '--cgroup-parent',
    cgroupParent,
  ];
  const child: ChildProcess = isSeparate
    ? startApart([program, ...options], logPath)
    : startProgram([program, ...options], logPath);
  const socket = join(runRoot, 'skep.sock');
  const address = `unix:${socket}`;
  const local = connect(localMethods, address, credentials.createInsecure());
  const environment = { ...process.env, SKEP_HOST: `unix://${socket}`, DOCKER_CONFIG: folder };
  const close = async (): Promise<void> => {
    local.close();
    await endChild(child);
    const executor = await createExecutor({
      keeperSocketPath: join(runRoot, 'keeper.sock'),
      keeperBinaryPath: measuredProgram('build/skep-keeper'),
      stateFolder: join(runRoot, 'containers'),
      cgroupParent,
      log: () => undefined,
    });
    for (const pid of await findProcesses(['skep-dns', runRoot])) process.kill(pid);
    await executor.shutdownKeeper();
    executor.close();
    const layout = readCgroupLayout(readFileSync('/proc/self/mountinfo', 'utf8'));
    for (const group of cgroupFolders(layout, cgroupParent)) if (existsSync(group)) rmdirSync(group);
    dropRunFolder(runRoot);
  };
  try {
    const { pid } = await untilAnswers(() => local.call.info({}), START_TIMEOUT_MS);
    return {
      pid,
      runRoot,
      address,
      skep: async (...argv) =>
        (await run(measuredProgram('bin/skep'), [...argv], { env: environment })).stdout,
      close,
    };
  } catch (thrown) {
    await close().catch(() => undefined);
    const text = await readFile(logPath, 'utf8');
    throw new Error(`the daemon does not start: ${text.slice(-2_000)}`, { cause: thrown });
  }
}
