import { spawn } from 'node:child_process';
import { readFile, readlink } from 'node:fs/promises';
import { connect, type Socket } from 'node:net';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { failedPrecondition, tryOr } from '../../../lib/errors.ts';
import { readPids } from '../../../platform/host-facts/port-holders.ts';
import { projectRoot } from '../../../platform/project.ts';
import { jailFolder } from './table-file.ts';

const PROGRAM = 'skep-dns';
const START_TIMEOUT_MS = 20_000;
const ANSWER_TIMEOUT_MS = 2_000;
const END_POLL_MS = 10;
const MAX_END_POLLS = 200;

export interface ServerOptions {
  readonly runRoot: string;
  readonly address: string;
  readonly port: number;
  readonly binaryPath?: string;
  /** Also gets the failures from which the server recovers by itself. */
  readonly onFailure?: (reason: string) => void;
}

export interface StartedServer {
  /** Of the parent of the process that answers, and of the process group of both. */
  readonly pid: number;
  /** Resolves with the reason. */
  readonly ended: Promise<string>;
}

/** Starts a server that outlives the daemon. It takes over from one that runs. The table has to exist. */
export function startServer(options: ServerOptions): Promise<StartedServer> {
  const { runRoot, address, port, binaryPath = join(projectRoot(), 'build', PROGRAM) } = options;
  const child = spawn(binaryPath, [runRoot, address, String(port)], {
    argv0: PROGRAM,
    detached: true,
    stdio: ['ignore', 'pipe', 'pipe'],
    env: {},
  });
  let errors = '';
  const ended = new Promise<string>((resolve) => {
    child.on('error', ({ message }) => resolve(message));
    child.on('close', (code, signal) => resolve(errors.trim() || (signal ?? `exit code ${code}`)));
  });
  child.stderr.on('data', (chunk: Buffer) => {
    errors ||= chunk.toString();
    options.onFailure?.(chunk.toString().trim());
  });
  for (const handle of [child, child.stdout as Socket, child.stderr as Socket]) handle.unref();
  // A daemon that was paused reads the report of the start first.
  let killing: NodeJS.Immediate | undefined;
  const timer = setTimeout(() => {
    killing = setImmediate(() => child.kill('SIGKILL'));
  }, START_TIMEOUT_MS);
  return new Promise<StartedServer>((resolve, reject) => {
    child.stdout.once('data', () => resolve({ pid: child.pid ?? 0, ended }));
    void ended.then((reason) =>
      reject(
        failedPrecondition(`cannot listen for DNS on ${address}:${port}: ${reason}`, {
          help: 'stop other DNS servers that use this address',
        }),
      ),
    );
  }).finally(() => {
    clearTimeout(timer);
    clearImmediate(killing);
  });
}

type ServerState = 'alive' | 'hanging' | 'absent';

export async function probeServer(runRoot: string): Promise<ServerState> {
  const ask = () => {
    const socket = connect(join(jailFolder(runRoot), 'socket'));
    return new Promise<ServerState>((resolve) => {
      socket.setTimeout(ANSWER_TIMEOUT_MS, () => resolve('hanging'));
      socket.on('data', () => resolve('alive'));
      for (const event of ['error', 'close']) socket.on(event, () => resolve('absent'));
    }).finally(() => socket.destroy());
  };
  const state = await ask();
  // The time also runs out if the daemon itself was paused.
  return state === 'hanging' ? ask() : state;
}

/** Ends the servers of this node, also those of earlier daemons. */
export async function killServers(runRoot: string): Promise<void> {
  const namespaceOf = (pid: number) => readlink(`/proc/${pid}/ns/net`).catch(() => null);
  const own = await namespaceOf(process.pid);
  for (const pid of await readPids()) {
    const commandLine = await readFile(`/proc/${pid}/cmdline`, 'utf8').catch(() => '');
    if (!commandLine.startsWith(`${PROGRAM}\0${runRoot}\0`)) continue;
    // Test hosts have the same paths in other namespaces. A process that has ended has no namespace.
    for (let polls = 0; polls < MAX_END_POLLS && (await namespaceOf(pid)) === own; polls++) {
      tryOr(() => process.kill(pid, 'SIGKILL'), false);
      await sleep(END_POLL_MS);
    }
  }
}
