import { type ChildProcess, spawn } from 'node:child_process';
import type { IncomingHttpHeaders } from 'node:http';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import type { IngressState } from '../../../../lib/domain/assignment.ts';
import type { WebProblem } from '../../../../lib/domain/objects.ts';
import type { IngressOutcome } from '../../../../proto/messages.ts';

export interface WebRequest {
  readonly scheme: 'http' | 'https';
  readonly host: string;
  readonly path?: string;
  readonly method?: string;
  readonly body?: string;
  readonly headers?: Readonly<Record<string, string>>;
  /** The address of the client. */
  readonly from?: string;
  readonly keepsConnection?: boolean;
}

export interface WebAnswer {
  readonly status: number;
  readonly headers: IncomingHttpHeaders;
  readonly body: string;
  /** The common name in the certificate of the server. */
  readonly certificate: string;
  /** True if the connection has carried an earlier request. */
  readonly isReused: boolean;
}

export type TaskProtocol = 'http' | 'https' | 'h2c' | 'grpc';

export type HostRequest =
  | {
      readonly kind: 'serve';
      readonly address: string;
      readonly port: number;
      readonly protocol: TaskProtocol;
      /** The key and certificate for `https`; absent = new ones. */
      readonly pem?: string | undefined;
    }
  | {
      readonly kind: 'grpc';
      readonly host: string;
      readonly certificatePem: string;
      readonly messages: readonly string[];
    }
  | { readonly kind: 'apply'; readonly state: IngressState }
  | { readonly kind: 'problems' }
  | { readonly kind: 'upgrade'; readonly version: string }
  | { readonly kind: 'ask'; readonly request: WebRequest }
  | { readonly kind: 'wake'; readonly request: WebRequest; readonly states: readonly IngressState[] }
  | { readonly kind: 'open'; readonly service: string; readonly host: string }
  | { readonly kind: 'send'; readonly text: string };

export interface HostAnswer {
  readonly answer?: WebAnswer;
  readonly received?: string;
  readonly open?: readonly (readonly [task: string, count: number])[];
  readonly messages?: readonly string[];
  readonly outcome?: IngressOutcome;
  readonly problems?: readonly WebProblem[];
  readonly error?: string;
}

/** A node with HAProxy in a network namespace, where the ports 80 and 443 are free. */
export interface IngressHost {
  readonly pid: number;
  /** Starts the web server of a task. */
  serve(address: string, port: number, protocol?: TaskProtocol, pem?: string): Promise<void>;
  /** Sends messages to a gRPC service over HTTPS, and resolves with the responses and the status. */
  callGrpc(host: string, certificatePem: string, messages: readonly string[]): Promise<readonly string[]>;
  /** Resolves with the logged errors after HAProxy has applied the state. */
  apply(state: IngressState): Promise<readonly string[]>;
  outcome(): Promise<IngressOutcome | undefined>;
  problems(): Promise<readonly WebProblem[]>;
  /** Reports that this version of HAProxy is installed now. */
  upgrade(version: string): Promise<void>;
  ask(request: WebRequest): Promise<WebAnswer>;
  /** Sends text to port 80, and resolves with the response when the connection is closed. */
  send(text: string): Promise<string>;
  /** Applies states while a request waits. Resolves with the IDs of needed services, and the response. */
  wake(
    request: WebRequest,
    ...states: readonly IngressState[]
  ): Promise<readonly [needed: string, answer: WebAnswer | undefined]>;
  /** Resolves with the open requests of a service by task while a request for the host is open. */
  openRequests(service: string, host: string): Promise<Readonly<Record<string, number>>>;
  /** Runs a program in the namespace and in a new session, like HAProxy. */
  run(program: string, ...words: readonly string[]): ChildProcess;
  close(): Promise<void>;
}

export function startIngressHost(folder: string, ...options: readonly 'proxy-protocol'[]): IngressHost {
  const extension = import.meta.url.endsWith('.ts') ? 'ts' : 'js';
  const script = fileURLToPath(new URL(`./ingress-host.${extension}`, import.meta.url));
  const command = [process.execPath, ...process.execArgv, script, folder, ...options];
  const words = ['-n', 'sh', '-c', 'ip link set lo up && exec "$@"', 'sh', ...command];
  const child = spawn('unshare', words, { stdio: ['pipe', 'pipe', 'inherit'] });
  const lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]();
  const sendRequest = async (request: HostRequest): Promise<HostAnswer> => {
    child.stdin.write(`${JSON.stringify(request)}\n`);
    const line = await lines.next();
    if (line.done === true) throw new Error('the host has ended');
    const answer = JSON.parse(line.value) as HostAnswer;
    if (answer.error !== undefined) throw new Error(answer.error);
    return answer;
  };
  return {
    pid: child.pid ?? 0,
    serve: async (address, port, protocol = 'http', pem) =>
      void (await sendRequest({ kind: 'serve', address, port, protocol, pem })),
    callGrpc: async (name, certificatePem, messages) =>
      (await sendRequest({ kind: 'grpc', host: name, certificatePem, messages })).messages ?? [],
    apply: async (state) => (await sendRequest({ kind: 'apply', state })).messages ?? [],
    outcome: async () => (await sendRequest({ kind: 'problems' })).outcome,
    problems: async () => (await sendRequest({ kind: 'problems' })).problems ?? [],
    upgrade: async (version) => void (await sendRequest({ kind: 'upgrade', version })),
    ask: async (request) => {
      const { answer } = await sendRequest({ kind: 'ask', request });
      if (answer === undefined) throw new Error('the host did not answer');
      return answer;
    },
    send: async (text) => (await sendRequest({ kind: 'send', text })).received ?? '',
    wake: async (request, ...states) => {
      const { open = [], answer } = await sendRequest({ kind: 'wake', request, states });
      return [open.map(([serviceId]) => serviceId).join(), answer];
    },
    openRequests: async (service, name) =>
      Object.fromEntries((await sendRequest({ kind: 'open', service, host: name })).open ?? []),
    run: (program, ...rest) =>
      spawn('nsenter', ['-t', String(child.pid), '-n', program, ...rest], { detached: true }),
    close: () =>
      new Promise((resolve) => {
        child.once('close', () => resolve());
        child.stdin.end();
      }),
  };
}
