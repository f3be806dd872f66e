import { type ChildProcess, execFileSync, spawn, spawnSync } from 'node:child_process';
import { mkdirSync, openSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';

/** The variable with the folder of unpacked Docker packages, for machines without an installed Docker. */
const DOCKER_FOLDER = 'SKEP_BENCH_DOCKER';
export const DOCKER_HELP = `dockerd is not installed: apt-get install docker.io; or install iptables, apt-get download docker.io containerd runc, dpkg -x each to a folder and set ${DOCKER_FOLDER}=FOLDER`;

/** Adds unpacked Docker packages to PATH. */
export function findUnpackedDocker(): void {
  const { [DOCKER_FOLDER]: folder, PATH: path = '' } = process.env;
  if (folder === undefined) return;
  process.env.PATH = ['usr/sbin', 'usr/bin'].map((part) => `${join(folder, part)}:`).join('') + path;
}

export function isInstalled(program: string): boolean {
  const { error } = spawnSync(program, ['--version'], { stdio: 'ignore' });
  return error === undefined;
}

/** Starts a program in a new network namespace, with its output in a file. */
export function startApart(argv: readonly string[], logPath: string): ChildProcess {
  const log = openSync(logPath, 'a');
  const unshareArguments = ['--net', '--', 'sh', '-c', 'ip link set lo up && exec "$@"', 'sh', ...argv];
  return spawn('unshare', unshareArguments, { stdio: ['ignore', log, log] });
}

/** Starts a program with its output in a file. */
export function startProgram(argv: readonly string[], logPath: string): ChildProcess {
  const [program = '', ...rest] = argv;
  const log = openSync(logPath, 'a');
  return spawn(program, rest, { stdio: ['ignore', log, log] });
}

/** Creates a folder in memory, like /run on a server. */
export function makeRunFolder(path: string): void {
  mkdirSync(path, { recursive: true });
  execFileSync('mount', ['-t', 'tmpfs', '-o', 'mode=755', 'tmpfs', path]);
}

/** Unmounts a folder of {@link makeRunFolder}. */
export function dropRunFolder(path: string): void {
  execFileSync('umount', ['--lazy', path]);
}

/** Repeats `look` until it succeeds. Throws its last error after the timeout. */
export async function untilAnswers<T>(look: () => Promise<T>, timeoutMs: number): Promise<T> {
  const deadlineMs = Date.now() + timeoutMs;
  for (;;) {
    try {
      return await look();
    } catch (thrown) {
      if (Date.now() > deadlineMs) throw thrown;
    }
    await sleep(50);
  }
}

/** Stops a child process with SIGTERM, or with SIGKILL after 15 s. */
export async function endChild(child: ChildProcess): Promise<void> {
  if (child.exitCode !== null || child.signalCode !== null) return;
  const ended = new Promise<void>((resolve) => child.once('exit', () => resolve()));
  child.kill('SIGTERM');
  const timer = setTimeout(() => child.kill('SIGKILL'), 15_000);
  await ended;
  clearTimeout(timer);
}
