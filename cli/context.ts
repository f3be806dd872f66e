import type { BuildRecord } from '../lib/domain/objects.ts';
import { SkepError } from '../lib/errors.ts';
import {
  auditCalls,
  containersCalls,
  controlCalls,
  holdingsCalls,
  imagesCalls,
  localCalls,
  nodeNetworksCalls,
} from '../proto/generated/calls.ts';
import {
  type CallTable,
  connectLocally,
  REPOSITORY_HEADER,
  REPOSITORY_VARIABLE,
  TOKEN_HEADER,
} from '../proto/local/local-call.ts';
import type { TerminalSize } from '../proto/messages.ts';
import type { MethodTable, RpcClient } from '../proto/method.ts';
import type { NodeServices } from '../proto/node-services.ts';
import type { auditMethods, holdingsMethods } from '../proto/services.ts';
import type { RemoteDaemon } from './remote/remote-socket.ts';

export const DEFAULT_HOST = 'unix:///run/skep/skep.sock';
/** For calls that wait for a container, or transfer any amount of data. */
export const NO_TIMEOUT = { timeoutMs: Number.POSITIVE_INFINITY };

/** The standard streams, signals, clock and environment variables that a command uses. */
export interface Terminal {
  writeOut(text: string): void;
  writeError(text: string): void;
  /** Writes bytes unchanged. Resolves when the stream accepts more data, and rejects when the reader has closed it. */
  writeBytes(bytes: Uint8Array): Promise<void>;
  writeErrorBytes(bytes: Uint8Array): Promise<void>;
  readInput(): AsyncIterable<Uint8Array>;
  /** Stops reading standard input, so that it does not keep the process running. */
  releaseInput(): void;
  /**
   * Switches the terminal to raw mode: keys arrive as typed, without echo and signals, and output is unchanged. The
   * mode is restored by the returned function, or when the process exits.
   */
  enterRawMode(): () => void;
  /** Calls `callback` for each key, without echo. Ctrl-C still interrupts. The returned function stops this. */
  onKeys(callback: (key: string) => void): () => void;
  /** Returns undefined when no output is a terminal. */
  size(): TerminalSize | undefined;
  /** Calls `callback` when the terminal size may have changed; the returned function stops listening. */
  onResize(callback: () => void): () => void;
  /** Replaces the default action of signals; the returned function restores it. */
  onSignals(names: readonly NodeJS.Signals[], callback: (name: NodeJS.Signals) => void): () => void;
  /** From now on, text that cannot be written is dropped and `callback` is called, instead of ending the process. */
  onOutputLost(callback: () => void): void;
  /** Reads a line from the terminal without echo. */
  readSecret(prompt: string): Promise<string>;
  readLine(prompt: string): Promise<string>;
  readonly inputIsTerminal: boolean;
  readonly outputIsTerminal: boolean;
  /** True when standard output is a terminal that can redraw lines. */
  readonly interactive: boolean;
  /** True when standard error is a terminal that can redraw lines. */
  readonly errorIsInteractive: boolean;
  columns(): number;
  nowMs(): number;
  readonly environment: Readonly<Record<string, string | undefined>>;
  /** Calls `callback` on the first Ctrl-C; the returned function stops listening. */
  onInterrupt(callback: () => void): () => void;
}

type NodeClients = { readonly [Name in keyof NodeServices]: () => RpcClient<NodeServices[Name]> } & {
  readonly holdings: () => RpcClient<typeof holdingsMethods>;
  readonly audit: () => RpcClient<typeof auditMethods>;
};

export type ControlClient = ReturnType<NodeClients['control']>;
export type ContainersClient = ReturnType<NodeClients['containers']>;

export interface Context extends NodeClients {
  readonly terminal: Terminal;
  /** Returns the address of the daemon as given by the user. */
  host(): string;
  /** Converts a URL of the daemon's loopback address to one that works on this machine. */
  localUrl(url: string): Promise<string>;
  /** Sets the exit code of a command that ends without an error. */
  exitWith(code: number): void;
  /** The real path of the files of a commit, in a deploy from git. It reads no other files, and no variables. */
  readonly checkout?: string;
  /** Gets the warnings about stack files, which are printed too. */
  readonly onWarning?: (text: string) => void;
  /** Gets the output of each build that has succeeded. */
  readonly onBuilt?: (imageId: string, build: BuildRecord) => void;
}

/** Returns the path in `unix:///run/x`. Rejects plain TCP, which does not identify the calling user. */
function socketPathOf(host: string): string {
  const path = /^unix:(?:\/\/)?(\/.+)$/.exec(host)?.[1] ?? (host.startsWith('/') ? host : undefined);
  if (path === undefined) {
    throw new SkepError('INVALID_ARGUMENT', `invalid address of a Skep daemon "${host}"`, {
      help: `use a unix socket or a server, for example ${DEFAULT_HOST}, ssh://root@server or https://server:8443`,
    });
  }
  return path;
}

export function isOverTls(host: string): boolean {
  return /^https:\/\//i.test(host);
}

export function isRemote(host: string): boolean {
  return host.startsWith('ssh://') || isOverTls(host);
}

/** Throws when the daemon is remote. For commands that inspect or change the local machine directly. */
export function requireLocalDaemon(context: Context, command: string): void {
  const host = context.host();
  if (!isRemote(host)) return;
  const [server = ''] = isOverTls(host) ? ['USER@HOST'] : host.slice('ssh://'.length).split(',');
  throw new SkepError('FAILED_PRECONDITION', `${command} only works on the machine of the daemon`, {
    help: `for the server: ssh ${server} ${command}; for this machine: skep --host ${DEFAULT_HOST} ${command.replace('skep ', '')}`,
  });
}

/** Returns the token in SKEP_TOKEN. An empty one is an error: a job that lacks its secret must not get all rights. */
export function tokenOf({ environment }: Pick<Terminal, 'environment'>): string | undefined {
  const token = environment.SKEP_TOKEN?.trim();
  if (token === undefined || /^[\x21-\x7e]{1,200}$/.test(token)) return token;
  throw new SkepError('UNAUTHENTICATED', `SKEP_TOKEN is ${token === '' ? 'set, but empty' : 'not a token'}`, {
    help: 'set it to the line that skep token create printed, or unset it',
  });
}

function headersOf(
  terminal: Terminal,
  isLocal: boolean,
): { readonly headers?: Readonly<Record<string, string>> } {
  const token = tokenOf(terminal);
  const repository = terminal.environment[REPOSITORY_VARIABLE];
  if (token !== undefined) return { headers: { [TOKEN_HEADER]: token } };
  return isLocal && repository ? { headers: { [REPOSITORY_HEADER]: repository } } : {};
}

async function openDaemon(host: string, { environment }: Terminal): Promise<RemoteDaemon> {
  if (isOverTls(host))
    return (await import('./remote/tls-daemon.ts')).openTlsDaemon(
      host,
      environment,
      tokenOf({ environment }),
    );
  return (await import('./remote/remote-socket.ts')).openRemoteDaemon(host, environment);
}

export function createContext(
  terminal: Terminal,
  host: () => string,
  exitWith: (code: number) => void,
): Context {
  let daemon: Promise<RemoteDaemon> | undefined;
  const openRemote = () => {
    daemon ??= openDaemon(host(), terminal).catch((thrown: unknown) => {
      // The next call tries again, because the daemon may be starting.
      daemon = undefined;
      throw thrown;
    });
    return daemon;
  };
  const lazily = <Table extends MethodTable>(table: CallTable<Table>): (() => RpcClient<Table>) => {
    let client: RpcClient<Table> | undefined;
    return () => {
      client ??= isRemote(host())
        ? connectLocally(table, host(), {
            openSocket: async () => (await openRemote()).openSocket(),
            // Over TLS, the token belongs to the connection.
            ...(isOverTls(host()) ? {} : headersOf(terminal, false)),
          })
        : connectLocally(table, `unix:${socketPathOf(host())}`, headersOf(terminal, true));
      return client;
    };
  };
  return {
    terminal,
    host,
    exitWith,
    localUrl: async (url) => (isRemote(host()) ? (await openRemote()).localUrl(url) : url),
    control: lazily<NodeServices['control']>(controlCalls),
    local: lazily<NodeServices['local']>(localCalls),
    containers: lazily<NodeServices['containers']>(containersCalls),
    images: lazily<NodeServices['images']>(imagesCalls),
    networks: lazily<NodeServices['networks']>(nodeNetworksCalls),
    holdings: lazily<typeof holdingsMethods>(holdingsCalls),
    audit: lazily<typeof auditMethods>(auditCalls),
  };
}
