import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process';
import { createHash, randomBytes } from 'node:crypto';
import { lookup } from 'node:dns/promises';
import { once } from 'node:events';
import { createReadStream, existsSync } from 'node:fs';
import { lstat, mkdir, rm } from 'node:fs/promises';
import { connect, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pipeline } from 'node:stream/promises';
import { describeError, SkepError } from '../../lib/errors.ts';
import { formatCommand, withoutInput } from '../../lib/text/shell-script.ts';
import { type ProgramResult, runUntilExit } from '../../platform/run-program.ts';
import { relayCommand, serveRelay } from './relay.ts';

/** The address of a server. Everything else, such as keys and jump hosts, is in the user's ssh configuration. */
export interface SshTarget {
  /** As the user wrote it, without `ssh://`. */
  readonly text: string;
  /** USER@HOST or HOST. */
  readonly destination: string;
  readonly port?: string;
}

const TARGET =
  /^(?:ssh:\/\/)?((?:[^@\s/:-][^@\s/:]*@)?(?:\[[0-9a-f:.]+\]|[^@\s/:[\]-][^@\s/:[\]]*))(?::(\d{1,5}))?\/?$/i;

/** Reads USER@HOST, USER@HOST:PORT and ssh://USER@HOST:PORT. */
export function parseSshTarget(text: string): SshTarget {
  const [, written, port] = TARGET.exec(text) ?? [];
  if (written === undefined) {
    throw new SkepError('INVALID_ARGUMENT', `invalid server "${text}"`, {
      help: 'use USER@HOST or USER@HOST:PORT',
    });
  }
  const destination = written.replaceAll(/[[\]]/g, '');
  return { text: text.replace(/^ssh:\/\/|\/$/g, ''), destination, ...(port === undefined ? {} : { port }) };
}

export interface SshOptions {
  readonly environment: Readonly<Record<string, string | undefined>>;
  /** Whether ssh may prompt for a password on the terminal. */
  readonly mayAsk: boolean;
  /** Whether the host key of an unknown server is accepted and stored. */
  readonly acceptsNewKeys: boolean;
  /** Ends the login and `forward`, but not what uses the connection later. */
  readonly signal?: AbortSignal;
}

/** A connection that all commands to one server share. */
export interface SshConnection {
  readonly target: SshTarget;
  /** Runs a shell script. The script is sent on standard input, because other users of the server can see arguments. */
  run(
    script: string,
    /** With `sudoPassword`, the script runs under sudo; null means that sudo needs no password. */
    options: { readonly timeoutMs: number; readonly sudoPassword?: string | null },
  ): Promise<ProgramResult>;
  /** Starts a script whose streams belong to the caller. Other users of the server can see the script. */
  start(script: string, options: { readonly sudoPassword?: string | null }): ChildProcessWithoutNullStreams;
  /** Copies a local file to a new file on the server. Returns its path. */
  upload(path: string): Promise<string>;
  /** Returns the path of a local socket that leads to a socket on the server. */
  forward(remotePath: string): Promise<string>;
  /** Like `forward`, for servers that forbid forwarding. It is slower, and ends with this process. */
  relay(remotePath: string): Promise<string>;
  /** Returns a local port that leads to a port of the server's loopback address. */
  forwardPort(remotePort: number): Promise<number>;
  close(): Promise<void>;
}

const CONNECT_TIMEOUT_S = 10;
/** The timeout for a request to a running connection. */
const CONTROL_TIMEOUT_MS = 10_000;
/** The timeout for logging in, which includes time to type a password. */
const LOGIN_TIMEOUT_MS = 120_000;
/** A connection without commands ends after this time. */
const IDLE_TIMEOUT_S = 600;
const MAX_OUTPUT_CHARACTERS = 200_000;

/** macOS allows 103 bytes for the path of a socket. Its name takes 25 of them, and ssh adds 17 while it creates it. */
const MAX_FOLDER_LENGTH = 61;

/** Returns the private folder for the sockets of ssh. Its path is short, because the length of socket paths is limited. */
export async function controlFolder(environment: SshOptions['environment']): Promise<string> {
  const userId = process.getuid?.() ?? 0;
  const runtime = environment.XDG_RUNTIME_DIR ?? '';
  // WSL may name a folder that does not exist.
  const usual = existsSync(runtime) ? join(runtime, 'skep-ssh') : join(tmpdir(), `skep-ssh-${userId}`);
  // Spaces, colons and percent signs have a meaning in the options of ssh.
  const isUsable = usual.length <= MAX_FOLDER_LENGTH && /^[\w./-]+$/.test(usual);
  const folder = isUsable
    ? usual
    : `/tmp/skep-ssh-${createHash('sha256').update(usual).digest('hex').slice(0, 8)}`;
  await mkdir(folder, { recursive: true, mode: 0o700 });
  const { uid, mode } = await lstat(folder);
  if (uid === userId && (mode & 0o077) === 0) return folder;
  throw new SkepError('PERMISSION_DENIED', `${folder} belongs to another user`, {
    help: 'remove it, or select another folder with XDG_RUNTIME_DIR',
  });
}

function isAnswering(path: string): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect(path);
    const end = (answers: boolean) => {
      socket.destroy();
      resolve(answers);
    };
    socket.once('connect', () => end(true));
    socket.once('error', () => end(false));
  });
}

async function findFreePort(): Promise<number> {
  const server = createServer().listen(0, '127.0.0.1');
  await once(server, 'listening');
  const address = server.address();
  server.close();
  await once(server, 'close');
  return typeof address === 'object' && address !== null ? address.port : 0;
}

/** Returns the reason of a failure: the last line of ssh that is not a warning. */
function reasonOf(stderr: string): string {
  const lines = stderr.split(/\r?\n/).map((line) => line.trim());
  return lines.findLast((line) => line !== '' && !line.startsWith('Warning:')) ?? 'no answer';
}

/** Returns the IPv4 address that the user's ssh configuration gives a server; undefined if this machine finds none. */
export async function findSshAddress(
  { destination, port }: SshTarget,
  env: SshOptions['environment'],
): Promise<string | undefined> {
  const words = ['-G', ...(port === undefined ? [] : ['-p', port]), destination];
  const settings = { env, timeoutMs: CONTROL_TIMEOUT_MS, maxCharacters: MAX_OUTPUT_CHARACTERS };
  const host = /^hostname (\S+)$/m.exec((await runUntilExit('ssh', words, settings)).stdout)?.[1];
  if (host === undefined) return undefined;
  // Behind a jump host, the name may only be known there.
  const found = await lookup(host, { family: 4 }).catch(() => undefined);
  return found?.family === 4 ? found.address : undefined;
}

/** sudo takes the first line of input as the password. -k makes it always ask, so the shell never gets that line. */
function shellFor(sudoPassword: string | null | undefined): { shell: string; firstInput: string } {
  if (sudoPassword === undefined) return { shell: 'sh', firstInput: '' };
  if (sudoPassword === null) return { shell: 'sudo -n sh', firstInput: '' };
  return { shell: "sudo -k -S -p '' sh", firstInput: `${sudoPassword}\n` };
}

/** Thrown when the server rejects the login, or its host key cannot be verified. */
export class LoginRefused extends SkepError {}

/** Connects with the system's ssh, and with the user's configuration, agent and keys. */
export async function connectSsh(target: SshTarget, options: SshOptions): Promise<SshConnection> {
  const folder = await controlFolder(options.environment);
  const { destination, port } = target;
  const env = { ...options.environment, LC_ALL: 'C' };
  const abort = options.signal === undefined ? {} : { signal: options.signal };
  const key = createHash('sha256')
    .update(`${destination} ${port ?? ''}`)
    .digest('hex')
    .slice(0, 16);
  const controlPath = join(folder, `${key}.control`);
  const sshArguments = (...more: readonly string[]): string[] => [
    ...['-o', `ControlPath=${controlPath}`, '-o', `ConnectTimeout=${CONNECT_TIMEOUT_S}`],
    ...['-o', 'ServerAliveInterval=10', '-o', 'ServerAliveCountMax=3', '-T'],
    ...(port === undefined ? [] : ['-p', port]),
    ...more,
  ];
  const control = (command: string, more: readonly string[] = [], ending: typeof abort = {}) =>
    runUntilExit('ssh', sshArguments('-O', command, ...more, destination), {
      env,
      ...ending,
      timeoutMs: CONTROL_TIMEOUT_MS,
    });

  async function logIn(): Promise<void> {
    // If a killed ssh left its socket, the new one would log in without sharing its connection.
    if (!(await isAnswering(controlPath))) await rm(controlPath, { force: true });
    const persistent = ['-o', 'ControlMaster=yes', '-o', `ControlPersist=${IDLE_TIMEOUT_S}`, '-N', '-f'];
    const batchMode = ['-o', `BatchMode=${options.mayAsk ? 'no' : 'yes'}`];
    const newKeys = options.acceptsNewKeys ? ['-o', 'StrictHostKeyChecking=accept-new'] : [];
    const loginArguments = sshArguments(...persistent, ...batchMode, ...newKeys, destination);
    const end = await runUntilExit('ssh', loginArguments, {
      env,
      ...abort,
      timeoutMs: LOGIN_TIMEOUT_MS,
      mayLeaveProcesses: true,
    }).catch((cause: unknown) => {
      throw new SkepError('FAILED_PRECONDITION', 'cannot start ssh', {
        cause,
        help: "install your system's SSH client, for example with apt-get install openssh-client",
      });
    });
    if (end.code === 0) return;
    const reason = reasonOf(end.stderr);
    const message = `cannot connect to ${target.text}: ${reason}`;
    // ssh has the same exit code for all failures, so only its message tells them apart.
    const isRefused = /permission denied|host key verification failed|too many authentication/i.test(
      end.stderr,
    );
    if (isRefused)
      throw new LoginRefused('UNAUTHENTICATED', message, {
        help: `check that this works: ssh ${destination}`,
      });
    throw new SkepError('UNAVAILABLE', message, { help: `check that this works: ssh ${destination}` });
  }

  if ((await control('check', [], abort)).code !== 0) await logIn();

  return {
    target,
    run(script, { timeoutMs, sudoPassword }) {
      const { shell, firstInput } = shellFor(sudoPassword);
      const input = firstInput + withoutInput(script);
      const settings = { env, input, timeoutMs, maxCharacters: MAX_OUTPUT_CHARACTERS };
      return runUntilExit('ssh', sshArguments('-o', 'BatchMode=yes', destination, `${shell} -s`), settings);
    },
    start(script, { sudoPassword }) {
      const { shell, firstInput } = shellFor(sudoPassword);
      const command = `${shell} -c ${formatCommand([script])}`;
      const child = spawn('ssh', sshArguments('-o', 'BatchMode=yes', destination, command), { env });
      // The exit code tells of a lost connection.
      child.stdin.on('error', () => undefined).write(firstInput);
      return child;
    },
    async upload(path) {
      const script = `file=$(mktemp) && cat > "$file" && mv "$file" "$file.deb" && echo "skep:file=$file.deb"`;
      const child = spawn('ssh', sshArguments('-o', 'BatchMode=yes', destination, `sh -c '${script}'`), {
        env,
        stdio: 'pipe',
      });
      const outputs = { stdout: '', stderr: '' };
      for (const name of ['stdout', 'stderr'] as const) {
        child[name].setEncoding('utf8').on('data', (text: string) => {
          outputs[name] += text;
        });
      }
      const ended = once(child, 'close');
      // Write errors are ignored: a lost connection is detected below, because the output then has no path.
      const file = createReadStream(path);
      const sent = pipeline(file, child.stdin).catch(() => undefined);
      await Promise.all([ended, sent]);
      const remotePath = /^skep:file=(.*)$/m.exec(outputs.stdout)?.[1];
      if (remotePath !== undefined && file.readableEnded) return remotePath;
      const reason = remotePath === undefined ? reasonOf(outputs.stderr) : describeError(file.errored);
      throw new SkepError('UNAVAILABLE', `cannot copy ${path} to ${target.text}: ${reason}`);
    },
    async forward(remotePath) {
      const name = createHash('sha256').update(remotePath).digest('hex').slice(0, 8);
      const localPath = join(folder, `${key}.${name}`);
      if (await isAnswering(localPath)) return localPath;
      await rm(localPath, { force: true });
      const { code, stderr } = await control(
        'forward',
        ['-o', 'StreamLocalBindMask=0177', '-L', `${localPath}:${remotePath}`],
        abort,
      );
      if (code === 0) return localPath;
      throw new SkepError(
        'UNAVAILABLE',
        `cannot forward ${remotePath} of ${target.text}: ${reasonOf(stderr)}`,
      );
    },
    async relay(remotePath) {
      const localPath = join(folder, `${key}.${randomBytes(4).toString('hex')}`);
      const words = sshArguments('-o', 'BatchMode=yes', destination, relayCommand(remotePath));
      await serveRelay(localPath, () => spawn('ssh', words, { env }));
      return localPath;
    },
    async forwardPort(remotePort) {
      const localPort = await findFreePort();
      const where = `127.0.0.1:${localPort}:127.0.0.1:${remotePort}`;
      const { code, stderr } = await control('forward', ['-L', where]);
      if (code === 0) return localPort;
      throw new SkepError(
        'UNAVAILABLE',
        `cannot forward port ${remotePort} of ${target.text}: ${reasonOf(stderr)}`,
      );
    },
    async close() {
      await control('exit');
    },
  };
}
