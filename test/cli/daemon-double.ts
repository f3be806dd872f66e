import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Terminal } from '../../cli/context.ts';
import { runCommandLine } from '../../cli/program.ts';
import { SkepError } from '../../lib/errors.ts';
import { admit, guard } from '../../proto/gate.ts';
import { createLocalServer } from '../../proto/local/local-server.ts';
import type { TerminalSize } from '../../proto/messages.ts';
import type { Arrival } from '../../proto/method.ts';
import type { Handlers, MethodTable } from '../../proto/rpc.ts';
import {
  containerMethods,
  controlMethods,
  holdingsMethods,
  imageMethods,
  localMethods,
  nodeNetworksMethods,
} from '../../proto/services.ts';
import { ADMINISTRATOR } from '../samples/call.ts';
import { THEN_MS } from './sample-objects.ts';

export interface Answers {
  readonly control?: Partial<Handlers<typeof controlMethods>>;
  readonly local?: Partial<Handlers<typeof localMethods>>;
  readonly containers?: Partial<Handlers<typeof containerMethods>>;
  readonly images?: Partial<Handlers<typeof imageMethods>>;
  readonly networks?: Partial<Handlers<typeof nodeNetworksMethods>>;
  readonly holdings?: Partial<Handlers<typeof holdingsMethods>>;
}

function completed<Table extends MethodTable>(
  table: Table,
  handlers: Partial<Handlers<Table>>,
): Handlers<Table, Arrival> {
  const refuse = (name: string) => () => {
    throw new SkepError('UNIMPLEMENTED', `${name} is not part of this test`);
  };
  const given = handlers as Readonly<Record<string, unknown>>;
  const entries = Object.keys(table).map((name) => [name, given[name] ?? refuse(name)]);
  return admit(table, guard(table, Object.fromEntries(entries) as Handlers<Table>), () => ADMINISTRATOR);
}

export interface CommandOutcome {
  readonly exitCode: number;
  readonly stdout: string;
  readonly stderr: string;
  /** The bytes written to standard output. */
  readonly bytes: Buffer;
  /** The bytes written to standard error. */
  readonly errorBytes: Buffer;
  /** How often raw mode was entered and left. */
  readonly rawMode: { readonly entered: number; readonly left: number };
}

export interface RunOptions {
  /** The content of standard input; a terminal if absent. */
  readonly input?: string | Uint8Array;
  /** Input that is typed in pieces at a terminal. */
  readonly typed?: AsyncIterable<Uint8Array>;
  /** The terminal size; absent if the output is not a terminal. */
  readonly size?: () => TerminalSize;
  /** Receives a function that signals a new terminal size. */
  readonly onResizable?: (resize: () => void) => void;
  /** Receives a function that sends a signal, for each signal listener. */
  readonly onSignals?: (send: (name: NodeJS.Signals) => void) => void;
  /** Receives the bytes of standard output instead of `CommandOutcome.bytes`. */
  readonly takeBytes?: (bytes: Uint8Array) => Promise<void>;
  /** The answer to a prompt for a password. */
  readonly secret?: string;
  /** The answer to other prompts. */
  readonly line?: string;
  readonly environment?: Readonly<Record<string, string>>;
  readonly interactive?: boolean;
  readonly errorIsInteractive?: boolean;
  /** Receives a function that acts as Ctrl-C. */
  readonly onListen?: (interrupt: () => void) => void;
  /** Receives all output so far, and functions that act as Ctrl-C and as another key. */
  readonly onOutput?: (stdout: string, interrupt: () => void, press: (key: string) => void) => void;
}

/** Runs a command line in this process, and returns its output. */
export async function runSkep(argv: readonly string[], options: RunOptions = {}): Promise<CommandOutcome> {
  let [stdout, stderr] = ['', ''];
  let interrupt: () => void = () => undefined;
  let press: (key: string) => void = () => undefined;
  const bytes: Uint8Array[] = [];
  const errorBytes: Uint8Array[] = [];
  const rawMode = { entered: 0, left: 0 };
  const startedAtMs = performance.now();
  const terminal: Terminal = {
    writeOut: (text) => {
      stdout += text;
      options.onOutput?.(
        stdout,
        () => interrupt(),
        (key) => press(key),
      );
    },
    writeError: (text) => {
      stderr += text;
    },
    writeBytes: async (part) => {
      if (options.takeBytes === undefined) bytes.push(part);
      else await options.takeBytes(part);
    },
    writeErrorBytes: async (part) => {
      errorBytes.push(part);
    },
    readInput: async function* () {
      if (options.typed !== undefined) yield* options.typed;
      else yield Buffer.from(options.input ?? '');
    },
    releaseInput: () => undefined,
    enterRawMode: () => {
      rawMode.entered++;
      return () => {
        rawMode.left++;
      };
    },
    onKeys: (callback) => {
      press = callback;
      rawMode.entered++;
      return () => {
        rawMode.left++;
      };
    },
    size: () => options.size?.(),
    onResize: (callback) => {
      options.onResizable?.(callback);
      return () => undefined;
    },
    onSignals: (names, callback) => {
      options.onSignals?.((name) => {
        if (names.includes(name)) callback(name);
      });
      return () => undefined;
    },
    onOutputLost: () => undefined,
    readSecret: async (prompt) => {
      stderr += prompt;
      return options.secret ?? '';
    },
    readLine: async (prompt) => {
      stderr += prompt;
      return options.line ?? '';
    },
    inputIsTerminal: options.input === undefined,
    outputIsTerminal: options.interactive ?? false,
    interactive: options.interactive ?? false,
    errorIsInteractive: options.errorIsInteractive ?? false,
    columns: () => 100,
    // Uses the time of the sample objects, so that ages are the same in every run.
    nowMs: () => THEN_MS + performance.now() - startedAtMs,
    environment: options.environment ?? {},
    onInterrupt: (callback) => {
      interrupt = callback;
      options.onListen?.(callback);
      return () => undefined;
    },
  };
  const exitCode = await runCommandLine(argv, terminal);
  return {
    exitCode,
    stdout,
    stderr,
    bytes: Buffer.concat(bytes),
    errorBytes: Buffer.concat(errorBytes),
    rawMode,
  };
}

export interface DaemonDouble {
  readonly run: (argv: readonly string[], options?: RunOptions) => Promise<CommandOutcome>;
  readonly folder: string;
}

/** Serves these handlers on a unix socket, and returns a function that stops the server. */
export async function serveDaemon(socket: string, answers: Answers): Promise<() => void> {
  const server = createLocalServer();
  server.serve(controlMethods, completed(controlMethods, answers.control ?? {}));
  server.serve(localMethods, completed(localMethods, answers.local ?? {}));
  server.serve(containerMethods, completed(containerMethods, answers.containers ?? {}));
  server.serve(imageMethods, completed(imageMethods, answers.images ?? {}));
  server.serve(nodeNetworksMethods, completed(nodeNetworksMethods, answers.networks ?? {}));
  server.serve(holdingsMethods, completed(holdingsMethods, answers.holdings ?? {}));
  await new Promise<void>((resolve) => server.listener.listen(socket, resolve));
  return () => server.close();
}

/** Runs command lines with a daemon that has these handlers. */
export async function withDaemon(
  answers: Answers,
  use: (daemon: DaemonDouble) => Promise<void>,
): Promise<void> {
  const folder = await mkdtemp(join(tmpdir(), 'skep-cli-test-'));
  const socket = join(folder, 'skep.sock');
  let close: () => void = () => undefined;
  try {
    close = await serveDaemon(socket, answers);
    await use({ folder, run: (argv, options) => runSkep(['-H', `unix://${socket}`, ...argv], options) });
  } finally {
    close();
    await rm(folder, { recursive: true, force: true });
  }
}
