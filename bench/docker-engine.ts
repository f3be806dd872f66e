import type { ChildProcess } from 'node:child_process';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { callsOver, type DockerCall } from './docker-calls.ts';
import { findProcesses, residentBytes } from './memory/processes.ts';
import {
  dropRunFolder,
  endChild,
  isInstalled,
  makeRunFolder,
  startApart,
  untilAnswers,
} from './peer-programs.ts';

/** A separate Docker Engine that is used over persistent API connections, without starting a client. */
export interface DockerEngine {
  /** Runs a container on the bridge network, and waits for its removal. */
  run(argv: readonly string[]): Promise<void>;
  /** Starts a container in the background, and returns its ID. */
  start(argv: readonly string[]): Promise<string>;
  /** Runs a program in a container. */
  exec(id: string, argv: readonly string[]): Promise<void>;
  /** The resident memory of all shims. Each container has one. */
  shimBytes(): Promise<number>;
  /** The resident memory of dockerd and its containerd. */
  daemonBytes(): Promise<number>;
  close(): Promise<void>;
}

const START_TIMEOUT_MS = 60_000;
const IMAGE = 'bench';

async function create(call: DockerCall, argv: readonly string[], autoRemove: boolean): Promise<string> {
  const spec = { Image: IMAGE, Cmd: argv, HostConfig: { AutoRemove: autoRemove } };
  return JSON.parse(await call('POST', '/containers/create', spec)).Id;
}

/** Starts an engine with an image of this root file system. Returns null if docker.io is not installed. */
export async function startDockerEngine(folder: string, rootfsTar: Uint8Array): Promise<DockerEngine | null> {
  if (!isInstalled('dockerd')) return null;
  const socket = join(folder, 'docker.sock');
  const execRoot = join(folder, 'exec');
  makeRunFolder(execRoot);
  const child: ChildProcess = startApart(
    [
      ...['dockerd', '--host', `unix://${socket}`, '--data-root', join(folder, 'data')],
      ...['--exec-root', execRoot, '--pidfile', join(folder, 'docker.pid')],
    ],
    join(folder, 'docker.log'),
  );
  const call = callsOver(socket);
  try {
    await untilAnswers(() => call('GET', '/_ping'), START_TIMEOUT_MS);
    await call('POST', `/images/create?fromSrc=-&repo=${IMAGE}`, rootfsTar);
  } catch (thrown) {
    await endChild(child);
    dropRunFolder(execRoot);
    const log = await readFile(join(folder, 'docker.log'), 'utf8');
    throw new Error(`the engine does not start: ${log.slice(-2_000)}`, { cause: thrown });
  }
  const started: string[] = [];
  return {
    run: async (argv) => {
      const id = await create(call, argv, true);
      const removed = call('POST', `/containers/${id}/wait?condition=removed`);
      await call('POST', `/containers/${id}/start`);
      await removed;
    },
    start: async (argv) => {
      const id = await create(call, argv, false);
      started.push(id);
      await call('POST', `/containers/${id}/start`);
      return id;
    },
    exec: async (id, argv) => {
      const spec = { Cmd: argv, AttachStdout: true, AttachStderr: true };
      const exec = JSON.parse(await call('POST', `/containers/${id}/exec`, spec)).Id;
      await call('POST', `/exec/${exec}/start`, { Detach: false, Tty: false });
      const { ExitCode: code } = JSON.parse(await call('GET', `/exec/${exec}/json`));
      if (code !== 0) throw new Error(`the program ended with ${code}`);
    },
    shimBytes: () => bytesOfProcesses(['containerd-shim', execRoot]),
    daemonBytes: async () =>
      (await bytesOfProcesses(['dockerd', execRoot])) +
      (await bytesOfProcesses(['containerd.toml', execRoot])),
    close: async () => {
      for (const id of started) await call('DELETE', `/containers/${id}?force=true`);
      await endChild(child);
      dropRunFolder(execRoot);
    },
  };
}

/** Adds up the resident memory of the processes with these words in their command line. */
async function bytesOfProcesses(words: readonly string[]): Promise<number> {
  const sizes = await Promise.all((await findProcesses(words)).map(residentBytes));
  return sizes.reduce((sum, bytes) => sum + bytes, 0);
}
