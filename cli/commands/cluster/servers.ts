import type { ChildProcessWithoutNullStreams } from 'node:child_process';
import { describeError, SkepError } from '../../../lib/errors.ts';
import type { ProgramResult } from '../../../platform/run-program.ts';
import { createSerialQueue } from '../../../platform/slots.ts';
import { type Context, createContext } from '../../context.ts';
import {
  connectSsh,
  findSshAddress,
  LoginRefused,
  parseSshTarget,
  type SshConnection,
  type SshTarget,
} from '../../remote/ssh.ts';
import { FAILURE_EXIT_CODE } from '../../usage.ts';
import { readPasswordInput } from '../../user-file.ts';
import {
  FACTS_SCRIPT,
  FIRST_SCRIPT,
  markedLines,
  type RootAccess,
  readServerFacts,
  type ServerFacts,
} from './core/server-facts.ts';

const SCRIPT_TIMEOUT_MS = 30_000;
const MAX_PASSWORD_ATTEMPTS = 3;

/** A server that commands can run on as root. */
export interface Server {
  /** The SSH address, as written by the user. */
  readonly name: string;
  readonly facts: ServerFacts;
  /** The port at which sshd accepted the connection. */
  readonly sshPort: string;
  /** The IPv4 address to which ssh connected, if this machine knows it. */
  readonly sshAddress: string | undefined;
  /** Runs a shell script as root; returns its standard output. */
  run(script: string, timeoutMs?: number): Promise<string>;
  /** Like `run`, but also returns after a failure. */
  attempt(script: string): Promise<ProgramResult>;
  /** Starts a script as root. Other users of the server can see it. */
  start(script: string): ChildProcessWithoutNullStreams;
  upload(path: string): Promise<string>;
  /** Logs in again, because membership in the group skep takes effect only at the next login. */
  reconnect(): Promise<void>;
  /** Logs in again if the connection has ended, as after a reboot. */
  resume(): Promise<void>;
  /** The context for calls to the daemon of this server. */
  readonly node: Context;
}

/** The user's sudo passwords. Passwords that worked on one server are tried first, because servers often share them. */
export interface Passwords {
  readonly known: string[];
  /** Asks the user; undefined without a terminal. */
  readonly ask: ((server: string) => Promise<string>) | undefined;
  /** Serializes password prompts, because all servers are set up concurrently. */
  readonly runSerially: ReturnType<typeof createSerialQueue>;
}

async function findPassword(connection: SshConnection, { known, ask }: Passwords): Promise<string> {
  const name = connection.target.text;
  const isAccepted = async (sudoPassword: string) => {
    const { code } = await connection.run('exit 0', { timeoutMs: SCRIPT_TIMEOUT_MS, sudoPassword });
    return code === 0;
  };
  for (const password of known) if (await isAccepted(password)) return password;
  for (let attempt = 0; ask !== undefined && attempt < MAX_PASSWORD_ATTEMPTS; attempt++) {
    const password = await ask(name);
    if (!(await isAccepted(password))) continue;
    known.push(password);
    return password;
  }
  throw new SkepError('PERMISSION_DENIED', `sudo on ${name} does not accept the password`, {
    help: 'run this in a terminal, or pass the password with --sudo-password-stdin',
  });
}

export async function openServer(context: Context, target: SshTarget, passwords: Passwords): Promise<Server> {
  const { terminal } = context;
  const firstConnection = await logIn(context, target, passwords);
  const name = target.text;
  let connection = firstConnection;
  const { stdout, stderr } = await firstConnection.run(FIRST_SCRIPT, { timeoutMs: SCRIPT_TIMEOUT_MS });
  const access = markedLines(stdout).get('access')?.[0] as RootAccess | undefined;
  if (access === undefined) {
    throw new SkepError(
      'UNAVAILABLE',
      `cannot run commands on ${name}: ${stderr.trim().split('\n').at(-1) || 'no answer'}`,
    );
  }
  if (access === 'none') {
    throw new SkepError('PERMISSION_DENIED', `the user of ${name} is not root, and sudo is not installed`, {
      help: 'connect as root, or install sudo there',
    });
  }
  const password =
    access === 'password'
      ? await passwords.runSerially(() => findPassword(firstConnection, passwords))
      : null;
  const sudo = access === 'is-root' ? {} : { sudoPassword: password };
  const run = async (script: string, timeoutMs = SCRIPT_TIMEOUT_MS) => {
    const result = await connection.run(script, { timeoutMs, ...sudo });
    if (result.code === 0) return result.stdout;
    const lines = `${result.stdout}\n${result.stderr}`.split(/\r?\n/).filter((line) => line.trim() !== '');
    const reason = result.code === null ? 'it took too long' : lines.slice(-4).join('\n    ');
    throw new SkepError('INTERNAL', `a command on ${name} failed: ${reason}`);
  };
  const facts = readServerFacts(access === 'password' ? await run(FACTS_SCRIPT) : stdout);
  if (facts === undefined) throw new SkepError('INTERNAL', `cannot detect the operating system of ${name}`);
  return {
    name,
    facts,
    sshPort: markedLines(stdout).get('sshPort')?.[0] || (target.port ?? '22'),
    sshAddress: await findSshAddress(target, terminal.environment),
    run,
    attempt: (script) => connection.run(script, { timeoutMs: SCRIPT_TIMEOUT_MS, ...sudo }),
    start: (script) => connection.start(script, sudo),
    upload: (path) => connection.upload(path),
    async reconnect() {
      if (access === 'is-root') return;
      await connection.close();
      connection = await connectSsh(target, {
        environment: terminal.environment,
        mayAsk: true,
        acceptsNewKeys: true,
      });
    },
    async resume() {
      connection = await logIn(context, target, passwords);
    },
    node: createContext(
      terminal,
      () => `ssh://${name}`,
      () => undefined,
    ),
  };
}

/** Prints an error about one of several servers, and sets the exit code. */
export function reportServerError(context: Context, name: string, thrown: unknown): void {
  context.terminal.writeError(`${name}: ${describeError(thrown)}\n`);
  context.exitWith(FAILURE_EXIT_CODE);
}

/** Runs `act` for all servers concurrently. Reports failures, and returns the successful results. */
export async function forEachServer<Each extends Server, Result>(
  context: Context,
  servers: readonly Each[],
  act: (server: Each) => Promise<Result>,
): Promise<readonly { readonly server: Each; readonly result: Result }[]> {
  const attempts = servers.map(async (server) => {
    try {
      return [{ server, result: await act(server) }];
    } catch (thrown) {
      reportServerError(context, server.name, thrown);
      return [];
    }
  });
  return (await Promise.all(attempts)).flat();
}

/** Reads the password from standard input with `--sudo-password-stdin`; otherwise prepares prompts on the terminal. */
export async function readPasswords({ terminal }: Context, fromInput: boolean): Promise<Passwords> {
  if (!fromInput) {
    const ask = (name: string) => terminal.readSecret(`Password for sudo on ${name}: `);
    return { known: [], ask: terminal.inputIsTerminal ? ask : undefined, runSerially: createSerialQueue() };
  }
  return { known: [await readPasswordInput(terminal)], ask: undefined, runSerially: createSerialQueue() };
}

/** Logs in to a server. ssh asks for a password only if keys are not accepted. */
async function logIn(
  { terminal }: Context,
  target: SshTarget,
  { runSerially }: Passwords,
): Promise<SshConnection> {
  const options = { environment: terminal.environment, acceptsNewKeys: true };
  try {
    return await connectSsh(target, { ...options, mayAsk: false });
  } catch (thrown) {
    if (!(thrown instanceof LoginRefused && terminal.inputIsTerminal)) throw thrown;
    return runSerially(() => connectSsh(target, { ...options, mayAsk: true }));
  }
}

/** Connects to servers, and reports those that cannot be used. */
export async function openServers(
  context: Context,
  texts: readonly string[],
  passwords: Passwords,
): Promise<readonly Server[]> {
  const attempts = texts.map(parseSshTarget).map(async (target) => {
    try {
      return [await openServer(context, target, passwords)];
    } catch (thrown) {
      reportServerError(context, target.text, thrown);
      return [];
    }
  });
  return (await Promise.all(attempts)).flat();
}
